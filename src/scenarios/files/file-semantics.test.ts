/** The promises of open files and of transactions, while members and the engine fail. SEEDS=500 runs that many seeds. */
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { CardumenError, type Executed, isCardumenError } from '../../base/cardumen-error.ts'
import type { OpenFileOptions } from '../../files/storage/access/interface.ts'
import { pairEvents } from '../../simulator/checkers/read-history.ts'
import { checkLinearizable } from '../../simulator/checkers/linearizable.ts'
import { register } from '../../simulator/checkers/models/register-model.ts'
import { checkSerializable, type ListAccess, type TransactionRecord } from '../../simulator/checkers/serializable.ts'
import { assertFound, assertHolds } from '../fixtures/swarm.ts'
import { type Client, SystemRun, systemScenario, tolerate } from '../../simulator/runs/system-run.ts'

/** `stale` and `unvalidated` break the promise on purpose, to show that the checks can fail. */
type Variant = 'unix' | 'central' | 'session' | 'transaction' | 'stale' | 'unvalidated'

const lists = ['/x', '/y', '/z']
const path = '/shared'
const valueBytes = 6

class SemanticsRun extends SystemRun<Variant> {
  readonly #transactions: TransactionRecord[] = []
  #values = 0

  protected async direct(): Promise<void> {
    const { world, variant } = this
    const isTransaction = variant === 'transaction' || variant === 'unvalidated'
    await this.runClients({ perMember: 1, gapMsMax: 300 }, (client) =>
      (isTransaction ? this.#transact(client.member, this.#drawAccesses()) : this.#use(client)).catch(tolerate),
    )
    await world.calm()
    if (isTransaction) {
      const reads = lists.map((key) => ({ key, appends: false }))
      await this.expectSuccess('the last reads', () => this.#transact('m1', reads))
      return world.check(checkSerializable(this.#transactions))
    }
    await this.expectSuccess('the last use', () => this.#use({ name: 'last', member: 'm1' }))
    world.check(checkLinearizable(pairEvents(this.history.events, register), register))
  }

  #drawOptions(): OpenFileOptions {
    return {
      mode: 'write',
      transfer: this.pick(['whole', 'remote']),
      cache: this.pick(['none', 'server-memory', 'client-disk', 'client-memory']),
      blockBytes: 4,
      ...(this.variant === 'central' && { writes: 'central' }),
      ...(this.variant === 'stale' && { maxAgeMs: 1_000, accept: ['stale-reads'] }),
    }
  }

  #nextValue(): string {
    return String(++this.#values).padStart(valueBytes, '-')
  }

  #use(client: Client): Promise<void> {
    return this.variant === 'session' ? this.#useSession(client) : this.#useRanges(client)
  }

  /** Each of two ranges of one file is a register, so a write that undoes one in the other range is found. */
  async #useRanges({ name, member }: Client): Promise<void> {
    const { world, history } = this
    const mode = this.pick(['read', 'write'])
    const options = { ...this.#drawOptions(), mode: name === 'last' ? 'write' : mode } as const
    const system = world.system(member)
    const on = <Result>(run: () => Promise<Result>): Promise<Result> =>
      world.on(member, (now) => (now === system ? run() : Promise.reject(died())))
    const handle = await on(() => system.files.open(path, options))
    try {
      for (let step = 0; step < 4; step++) {
        const key = this.pick([0, 1])
        const offset = key * valueBytes
        if (mode === 'write' && this.pick([true, false])) {
          const value = this.#nextValue()
          await history.record(name, { f: 'write', key, value }, () => on(() => handle.write(offset, value)))
        } else
          await history.record(name, { f: 'read', key }, async () => {
            const text = String.fromCharCode(...(await on(() => handle.read({ offset, sizeBytes: valueBytes }))))
            return text.startsWith('-') ? text : null
          })
        await world.sleep(world.random.below(50))
      }
    } finally {
      await on(() => handle.close())
    }
  }

  /** A whole session is one operation on a register. A part of a session is a value that no operation wrote. */
  async #useSession({ name, member }: Client): Promise<void> {
    const options = { ...this.#drawOptions(), semantics: 'session' } as const
    const value = this.pick([true, false]) ? `${this.#nextValue()}!` : undefined
    await this.history.record(name, value === undefined ? { f: 'read' } : { f: 'write', value }, () =>
      this.world.on(member, async (system) => {
        if (value === undefined) {
          const opening = system.files.open(path, { ...options, mode: 'read' })
          await using handle = await opening.catch((error: unknown) => {
            if (!isCardumenError(error, 'name-unknown')) throw error
            return undefined
          })
          if (handle === undefined) return null
          const start = await handle.read({ sizeBytes: valueBytes - 1 })
          await system.sleep(50)
          return String.fromCharCode(...start, ...(await handle.read({ offset: valueBytes - 1 })))
        }
        const handle = await system.files.open(path, options)
        await handle.truncate()
        for (const character of value) await Promise.all([handle.append(character), system.sleep(10)])
        return await handle.close()
      }),
    )
  }

  #drawAccesses(): { key: string; appends: boolean }[] {
    return [0, 1, 2].map(() => ({ key: this.pick(lists), appends: this.pick([true, false]) }))
  }

  async #transact(member: string, steps: readonly { key: string; appends: boolean }[]): Promise<void> {
    const { world } = this
    const name = this.#nextValue()
    const startedMs = world.nowMs
    let accesses: ListAccess[] = []
    const note = (executed: Executed): void =>
      void this.#transactions.push({ name, executed, accesses, startedMs, endedMs: world.nowMs })
    const committed = world.on(member, (system) =>
      system.files.transaction(async (view) => {
        accesses = []
        for (const [index, { key, appends }] of steps.entries()) {
          const outside = this.variant === 'unvalidated' && !appends && accesses.every((each) => each.key !== key)
          const read = outside ? system.files.text(key) : view.text(key)
          const text = await read.catch((error: unknown) => {
            if (isCardumenError(error, 'name-unknown')) return ''
            throw error
          })
          const value = `${name}.${index}`
          if (appends) await view.put(key, `${text} ${value}`)
          accesses.push(
            appends ? { kind: 'append', key, value } : { kind: 'read', key, values: text.split(' ').slice(1) },
          )
          await system.sleep(20)
        }
      }),
    )
    try {
      await this.history.record(name, { f: 'transaction' }, () => committed)
      note('yes')
    } catch (error) {
      if (isCardumenError(error)) note(error.executed === 'no' ? 'no' : 'unknown')
      throw error
    }
  }
}

function died(): CardumenError {
  return new CardumenError('member-died', 'The handle belongs to an earlier life.')
}

const scenarioOf = (variant: Variant) =>
  systemScenario({ name: `file-${variant}`, members: 3, hosts: 3, durationMs: 5_000 }, () => new SemanticsRun(variant))

for (const [variant, promise] of [
  ['unix', 'UNIX semantics are linearizable'],
  ['central', 'central control is linearizable'],
  ['session', 'a session sees one closed version, the last before its open'],
  ['transaction', 'transactions are all or nothing, and strictly serialisable'],
] as const)
  it(`${promise} while members fail`, { ...slow, timeout: 600_000 }, () => assertHolds(scenarioOf(variant), 8))

it('the checks find stale reads', slow, () => assertFound(scenarioOf('stale'), ['linearizable'], 2))
it('the checks find reads that are not validated', slow, () =>
  assertFound(scenarioOf('unvalidated'), ['serializable'], 2),
)
