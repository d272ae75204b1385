/**
 * The scenario `engine`: programs use the engine directly. They read, write, compare-and-set, delete, list and watch
 * keys, and hold leases.
 *
 * Keys must be linearizable. A transaction must be visible completely or not at all. Acknowledged writes must survive
 * every crash of the engine. Watchers that resume must see all changes once and in order. A key under a lease must
 * disappear with it. This tests the virtual engine, and shows what programs can expect of any engine.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { revision } from '../../base/identifiers.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import type { Engine, Lease } from '../../platform/engine.ts'
import type { System } from '../../system/system.ts'
import { checkDurability, type WriteRecord } from '../../simulator/checkers/durability.ts'
import { pairEvents } from '../../simulator/checkers/read-history.ts'
import { checkLinearizable } from '../../simulator/checkers/linearizable.ts'
import { kv } from '../../simulator/checkers/models/kv-model.ts'
import { checkOrderedDelivery } from '../../simulator/checkers/ordered-delivery.ts'
import type { Life } from '../../simulator/members/world.ts'
import { engineOf, type EngineVariant } from './engine-faulty.ts'
import { casOf } from '../kernel/register-service.ts'
import { scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'

const keys = ['a', 'b', 'c'] as const
const pair = ['pair/left', 'pair/right'] as const
const ttlMs = 1_000
/** Time after the last fault for leases to end and for watches to catch up. */
const settledWithinMs = 30_000

export const engineScenario = scenarioFactory(() => EngineRun, {
  name: 'engine',
  about: 'the engine is linearizable, loses nothing that it acknowledged, and tells watchers every change once',
  members: 3,
  durationMs: 10_000,
})

interface LeaseUse {
  readonly key: string
  readonly lease: Lease
  isRevoked: boolean
}

class EngineRun extends SystemRun<EngineVariant> {
  readonly #watchers: Seen[] = []
  /** The watcher of each member's current life. */
  readonly #present = new Map<string, Seen>()
  readonly #lastSeen = new Map<string, string | undefined>()
  readonly #writes: WriteRecord[] = []
  readonly #leases: LeaseUse[] = []
  /** The engine of each life, so that a faulty variant's memory ends with the life. */
  readonly #engines = new Map<System, Engine>()
  #values = 0

  protected override program(system: System, { name, number }: Life): void {
    const seen = { member: `${name}, life ${number}`, delivered: [], revision: 0 }
    this.#watchers.push(seen)
    this.#present.set(name, seen)
    void watchAll(system, engineOf(system.internals.member.engine, this.variant), seen)
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 3, gapMsMax: 300 }, ({ name, member }) => this.#operate(name, member))
    for (const member of world.names)
      for (const key of keys)
        await this.expectSuccess(`a get of ${key} on ${member}`, () => this.#get(`${member}, last`, member, key))
    world.check(checkLinearizable(pairEvents(this.history.events, kv), kv))
    await this.#checkWatchers()
    await this.#checkFinal()
  }

  async #operate(client: string, member: string): Promise<void> {
    const key = this.pick(keys)
    const kind = this.pick(['get', 'get', 'put', 'cas', 'delete', 'list', 'pair', 'once', 'lease'])
    const operations = {
      get: () => this.#get(client, member, key),
      put: () => this.#put(client, member, key),
      cas: () => this.#compareAndSet(client, member, key),
      list: () => this.#listPair(member),
      pair: () => this.#putPair(member),
      once: () => this.#putOnce(member),
      lease: () => this.#holdLease(member),
    }
    if (kind === 'delete') {
      await this.history.record(client, { f: 'delete', key }, () =>
        this.#on(member, async (engine) => void (await engine.delete(`kv/${key}`))),
      )
      this.#lastSeen.set(key, undefined)
    } else await operations[kind]()
    this.count(kind)
  }

  async #get(client: string, member: string, key: string): Promise<void> {
    const found = await this.history.record(client, { f: 'get', key }, () =>
      this.#on(member, async (engine) => {
        const entry = await engine.get(`kv/${key}`)
        return entry === undefined ? null : fromUtf8Lenient(entry.value)
      }),
    )
    this.#lastSeen.set(key, found ?? undefined)
  }

  async #put(client: string, member: string, key: string): Promise<void> {
    const value = this.#nextValue()
    await this.history.record(client, { f: 'put', key, value }, () =>
      this.#on(member, async (engine) => void (await engine.put(`kv/${key}`, toUtf8(value)))),
    )
    this.#lastSeen.set(key, value)
  }

  async #compareAndSet(client: string, member: string, key: string): Promise<void> {
    const expected = this.#lastSeen.get(key)
    const next = this.#nextValue()
    const run = async (engine: Engine): Promise<void> => {
      const { succeeded } = await engine.transact(casOf(`kv/${key}`, expected, next))
      if (!succeeded) throw new CardumenError('option-invalid', 'It did not match.')
    }
    await this.history.record(client, { f: 'cas', key, value: [expected ?? null, next] }, () => this.#on(member, run))
    this.#lastSeen.set(key, next)
  }

  /** Writes both keys of the pair in one transaction. */
  async #putPair(member: string): Promise<void> {
    const value = toUtf8(this.#nextValue())
    await this.#on(member, (engine) =>
      engine.transact({ then: pair.map((key) => ({ kind: 'put' as const, key, value })) }),
    )
  }

  async #listPair(member: string): Promise<void> {
    const { entries } = await this.#on(member, (engine) => engine.list('pair/'))
    const values = new Set(entries.map((entry) => `${entry.revision} ${fromUtf8Lenient(entry.value)}`))
    const isWhole = entries.length === 0 || (entries.length === pair.length && values.size === 1)
    this.world.expect(isWhole, 'atomic', `a listing of what is written together shows ${[...values].join(', ')}`)
  }

  /** Writes a unique key, whose presence at the end shows whether a write was lost. */
  async #putOnce(member: string): Promise<void> {
    const value = this.#nextValue()
    const key = `once/${value}`
    const startedMs = this.world.nowMs
    try {
      await this.#on(member, (engine) => engine.put(key, toUtf8(value)))
      this.#writes.push({ key, value, startedMs, acknowledgedMs: this.world.nowMs })
    } catch (error) {
      if (isCardumenError(error) && error.executed === 'unknown') this.#writes.push({ key, value, startedMs })
      throw error
    }
  }

  /** Uses a lease within one life, since the next life cannot use it. */
  async #holdLease(member: string): Promise<void> {
    const key = `held/${this.#nextValue()}`
    const heldMs = this.world.random.next() < 0.5 ? undefined : this.world.random.next() * ttlMs
    await this.#on(member, async (engine, system) => {
      const lease = await engine.grantLease({ ttlMs })
      const use: LeaseUse = { key, lease, isRevoked: false }
      await engine.put(key, toUtf8(member), { lease: lease.id })
      this.#leases.push(use)
      if (heldMs === undefined) return
      await system.sleep(heldMs)
      await lease.revoke()
      use.isRevoked = true
    })
  }

  async #checkWatchers(): Promise<void> {
    const { world } = this
    const listing = await this.expectSuccess('a listing on m1', () => this.#on('m1', (engine) => engine.list('kv/')))
    const last = Math.max(0, ...(listing?.entries ?? []).map((entry) => entry.revision))
    const isCaughtUp = (): boolean => [...this.#present.values()].every((seen) => seen.revision >= last)
    await world.until(isCaughtUp, { withinMs: settledWithinMs, what: `all watchers to see revision ${last}` })
    world.check(checkOrderedDelivery(this.#watchers))
    world.check(checkOrderedDelivery([...this.#present.values()], { isComplete: true }))
  }

  async #checkFinal(): Promise<void> {
    const { world } = this
    // All leases that are no longer renewed have ended by then.
    await world.sleep(settledWithinMs)
    const all = await this.expectSuccess('the last listing on m1', () =>
      this.#on('m1', async (engine) => [
        ...(await engine.list('once/')).entries,
        ...(await engine.list('held/')).entries,
      ]),
    )
    const found = new Map((all ?? []).map((entry) => [entry.key, fromUtf8Lenient(entry.value)]))
    const once = [...found].filter(([key]) => key.startsWith('once/'))
    world.check(checkDurability(this.#writes, new Map(once)))
    for (const { key, lease, isRevoked } of this.#leases) {
      const isHeld = !isRevoked && lease.isLive()
      const text = `${key} is ${found.has(key) ? 'there' : 'gone'}, and its lease ${isHeld ? 'lives' : 'has ended'}`
      world.expect(found.has(key) === isHeld, 'lease', text)
    }
  }

  #on<Result>(member: string, run: (engine: Engine, system: System) => Promise<Result>): Promise<Result> {
    return this.world.on(member, (system) => {
      const known = this.#engines.getOrInsertComputed(system, () =>
        engineOf(system.internals.member.engine, this.variant),
      )
      return run(known, system)
    })
  }

  #nextValue(): string {
    return `v${++this.#values}`
  }
}

interface Seen {
  readonly member: string
  /** The changes as `revision key value`, in the order in which they arrived. */
  readonly delivered: string[]
  revision: number
}

/**
 * A watcher of the engine as a program would write it: it starts at the first revision and, after every failure,
 * continues after the last revision it saw. What it saw is stored outside its member.
 */
async function watchAll(system: System, engine: Engine, seen: Seen): Promise<void> {
  let isOver = false
  void system.ended.then(() => {
    isOver = true
  })
  while (!isOver) {
    try {
      for await (const batch of engine.watch('kv/', { from: revision(seen.revision + 1) })) {
        seen.revision = batch.revision
        for (const change of batch.changes) {
          const value = change.kind === 'put' ? fromUtf8Lenient(change.value) : 'deleted'
          seen.delivered.push(`${batch.revision} ${change.key} ${value}`)
        }
      }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.code === 'closed') return
      await system.sleep(100)
    }
  }
}
