/** Staged starts and messages take effect once and in order, and cost no more for many readers. In the simulator. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import type { System } from '../../src/system/system.ts'
import type { VirtualTransaction } from '../../src/simulator/engine/virtual-staging.ts'
import { donePrefix, refusedWrites } from '../../src/core/store/staged-rows.ts'
import { isThorough } from '../support/effort.ts'
import { absorbers, StagingWorld } from './fixtures/staging-world.ts'

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at)
const ascending = (left: number, right: number): number => left - right
const codeOf = (error: unknown): unknown => (error as { code?: string }).code
const play = async (director: (site: StagingWorld) => Promise<void>, seed = 1): Promise<void> =>
  assert.deepEqual(await StagingWorld.play(seed, director), [])

/** What keeps its order. A line with `key` gets messages, and the others get jobs with these options. */
const lines = [
  { queue: '/queues/one' },
  ...['ana', 'ben', 'cleo'].map((group) => ({ queue: '/queues/groups', group })),
  { key: 'first' },
  { key: 'second' },
] as const
type Line = (typeof lines)[number]

interface Call {
  readonly id: number
  readonly line: Line
  /** The calls that were committed before it was made, and the earlier ones of its transaction. */
  readonly follows: readonly Call[]
}

/** Draws calls from SQL, in transactions of TypeScript and without one, while the members that apply them crash. */
class Callers {
  readonly committed: Call[] = []
  readonly heldLines = new Set<Line>()
  readonly direct: Promise<unknown>[] = []
  readonly #site: StagingWorld
  readonly #freeKeys: string[]
  readonly #open: { readonly transaction: VirtualTransaction; readonly calls: Call[] }[] = []
  #count = 0

  constructor(site: StagingWorld, occupied: readonly string[]) {
    this.#site = site
    this.#freeKeys = [...occupied]
  }

  async next(): Promise<void> {
    const { random } = this.#site.world
    const kind = random.below(10)
    if (kind === 0) return this.#callDirectly()
    if (kind === 1) return await this.#crash()
    if (kind <= 4) return this.end(random.below(6) > 0)
    if (this.#open.length === 0 || (this.#open.length < 3 && random.below(2) === 0))
      this.#open.push({ transaction: this.#site.table.begin(), calls: [] })
    const open = this.#open[random.below(this.#open.length)]
    const count = random.below(12) === 0 ? 40 : 1 + random.below(3)
    for (const _ of range(count))
      if (open !== undefined) open.calls.push(await this.#stage(open.transaction, open.calls))
  }

  get hasOpen(): boolean {
    return this.#open.length > 0
  }

  /** Ends some open transaction. A reader then makes one of the members apply it, and a direct call may follow at once. */
  end(commits: boolean): void {
    const { world } = this.#site
    const [open] = this.#open.splice(world.random.below(this.#open.length || 1), 1)
    if (!commits) return open?.transaction.rollBack()
    open?.transaction.commit()
    this.committed.push(...(open?.calls ?? []))
    for (const name of absorbers.filter(() => world.random.below(2) === 0))
      world.on(name, (system) => system.runs.get('absent').describe()).catch(() => undefined)
    if (world.random.below(2) === 0) this.#callDirectly(open?.calls.at(-1)?.line)
  }

  #draw(earlier: readonly Call[], given?: Line): Call & { readonly padding: string } {
    const { random } = this.#site.world
    const line = given ?? (lines[random.below(lines.length)] as Line)
    const follows = [...this.committed, ...earlier].filter((call) => call.line === line)
    return { id: this.#count++, line, follows, padding: random.below(15) === 0 ? 'x'.repeat(70_000) : '' }
  }

  async #stage(transaction: VirtualTransaction, earlier: readonly Call[]): Promise<Call> {
    const { sql, work, world } = this.#site
    const call = this.#draw(earlier)
    const { id, line, padding } = call
    const isFromSql = world.random.below(3) > 0
    if ('key' in line) {
      if (isFromSql) sql.send(transaction, line.key, 'word', [id, padding])
      else await this.#site.call((system) => system.runs.get(line.key).send('word', [id, padding], { transaction }))
      return call
    }
    const key = world.random.below(25) === 0 ? this.#freeKeys.pop() : undefined
    if (key !== undefined) this.heldLines.add(line)
    // A job that is gone at its end would run again if its start were applied twice.
    const options = { ...line, retentionMs: 0, ...(key !== undefined && { key, replace: 'ended' as const }) }
    if (isFromSql) sql.start(transaction, 'desk', 'job', [id, padding], options)
    else
      await this.#site.call((system) =>
        system
          .open(work)
          .job.with({ ...options, transaction })
          .start(id, padding),
      )
    return call
  }

  #callDirectly(given?: Line): void {
    const call = this.#draw([], given)
    const { id, line, padding } = call
    const timeoutMs = Infinity
    const act = (system: System): Promise<unknown> =>
      'key' in line
        ? system.runs.get(line.key).send('word', [id, padding], { timeoutMs })
        : system
            .open(this.#site.work)
            .job.with({ ...line, timeoutMs })
            .start(id, padding)
    this.direct.push(this.#site.call(act).then(() => this.committed.push(call)))
  }

  async #crash(): Promise<void> {
    const { world } = this.#site
    const name = absorbers[world.random.below(absorbers.length)] as string
    await world.sleep(world.random.below(12))
    if (!world.isUp(name)) return
    world.crash(name)
    world.restart(name).catch(() => undefined)
  }
}

describe('generated starts and messages', () => {
  for (const seed of range(Number(process.env['SEEDS'] ?? (isThorough ? 40 : 3))))
    it(`take effect once and in order, and only those behind a cleanup wait (seed ${seed + 1})`, () =>
      play(async (site) => {
        const { world, seen } = site
        const occupied = ['old 1', 'old 2']
        await site.occupy(occupied)
        await site.call((system) => system.open(site.work).listen.startMany(['first', 'second'], (key) => ({ key })))
        const callers = new Callers(site, occupied)
        for (const _ of range(isThorough ? 120 : 60)) await callers.next()
        while (callers.hasOpen) callers.end(true)
        const untilSeen = (isMeant: (call: Call) => boolean, what: string): Promise<void> =>
          world.until(() => callers.committed.every((call) => !isMeant(call) || seen.includes(call.id)), {
            withinMs: 60_000,
            what,
          })
        await untilSeen(({ line }) => !callers.heldLines.has(line), 'the lines without a held start are done')
        await site.free(occupied)
        await Promise.all(callers.direct)
        await untilSeen(() => true, 'all calls have taken effect')
        await world.until(() => site.table.rows.length === 0, { withinMs: 10_000 })
        await world.sleep(1_000)

        const ids = callers.committed.map(({ id }) => id)
        assert.deepEqual(seen.toSorted(ascending), ids.toSorted(ascending))
        // Most writes also recognise their own repetition, which would hide a second commit.
        const { entries } = await world.system('caller').internals.member.engine.list(donePrefix)
        assert.ok(entries.length > 0 && entries.every(({ revision, createdRevision }) => revision === createdRevision))
        const places = new Map(seen.map((id, place) => [id, place]))
        for (const { id, line, follows } of callers.committed)
          for (const earlier of follows)
            assert.ok(
              Number(places.get(earlier.id)) < Number(places.get(id)),
              `${id} has overtaken ${earlier.id} in ${JSON.stringify(line)}`,
            )
      }, seed + 1))
})

describe('a bulk of starts', () => {
  it('is read about once, however many readers wait in several members', () =>
    play(async (site) => {
      const count = 320
      site.table.isHeld = true
      site.commitStarts(range(count).map((id) => ({ key: `k${id}`, delayMs: 3_600_000 })))
      const read = site.countReads(absorbers)
      const describeSome = (system: System) =>
        Promise.all(range(20).map((id) => system.runs.get(`k${count - 1 - id}`).describe()))
      await Promise.all(absorbers.map((name) => site.world.on(name, describeSome)))
      assert.ok(read.rows < 1.5 * count, `${read.rows} rows were read`)
    }))

  it('holds up a direct start of its group, and no other', () =>
    play(async (site) => {
      const options = { queue: '/queues/groups', group: 'ana', delayMs: 3_600_000 }
      site.table.isHeld = true
      site.commitStarts(range(400).map(() => options))
      const leftAfterStart = (member: string, group: string): Promise<number> =>
        site.world.on(member, async (system) => {
          await system
            .open(site.work)
            .job.with({ ...options, group })
            .start(0)
          return site.table.rows.length
        })
      const [related, unrelated] = await Promise.all([leftAfterStart('a1', 'ana'), leftAfterStart('a2', 'ben')])
      assert.deepEqual([related, unrelated > 0], [0, true])
    }))

  it('leaves no applied records, and no old refusals, if all workers are short-lived', () =>
    play(async (site) => {
      const { world, table, sql } = site
      const { engine } = world.system('caller').internals.member
      table.isHeld = true
      site.commitStarts(range(40).map(() => ({})))
      const transaction = table.begin()
      sql.send(transaction, 'absent', 'word', null)
      transaction.commit()
      const workOffAfter = async (passedMs: number): Promise<void> => {
        await world.on('a1', async (system) => {
          const { clock } = system.internals.member
          const wallMs = clock.wallMs.bind(clock)
          Object.assign(clock, { wallMs: () => wallMs() + passedMs })
          await system.serve(site.work)
          await system.workOff({ forMs: 10_000 })
        })
        world.crash('a1')
        await world.restart('a1')
      }
      for (const minutes of [0, 2, 4]) await workOffAfter(minutes * 60_000)
      assert.deepEqual((await engine.list(donePrefix)).entries, [])
      assert.equal((await Array.fromAsync(refusedWrites(engine))).length, 1)
      await workOffAfter(31 * 86_400_000)
      assert.deepEqual(await Array.fromAsync(refusedWrites(engine)), [])
    }))
})

it('a member that was stopped within a start does not remove the run of a later one', () =>
  play(async (site) => {
    const { world, table } = site
    const options = { key: 'same', replace: 'ended' }
    const applyAndAwait = (): Promise<unknown> =>
      site.call(async (system) => {
        await system.internals.work.runs.committed.apply()
        await system.runs.get('same').result()
      })
    table.isHeld = true
    const { starts } = world.system('a1').internals.work.runs
    const changeFor = starts.changeFor.bind(starts)
    const [reached, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    starts.changeFor = (...given) => {
      reached.resolve()
      return resumed.promise.then(() => changeFor(...given))
    }
    site.commitStarts([options], 0)
    const stopped = world.on('a1', (system) => system.internals.work.runs.committed.apply())
    await reached.promise
    await applyAndAwait()
    site.commitStarts([options], 1)
    await applyAndAwait()
    resumed.resolve()
    await stopped
    assert.deepEqual(site.seen, [0, 1])
    assert.equal((await site.call((system) => system.runs.get('same').describe())).state, 'done')
  }))

describe('starts that are held up', () => {
  const keys = range(40).map((id) => `old ${id}`)
  const heldStarts = keys.map((key) => ({ key, replace: 'ended' }))
  const soon = { timeoutMs: 2_000 }

  it('are not read again for an unrelated read, start or control', () =>
    play(async (site) => {
      await site.occupy(keys)
      site.table.isHeld = true
      site.commitStarts(heldStarts)
      await site.call((system) => system.runs.cancel('other'))
      const read = site.countReads(['caller'])
      await site.call(async (system) => {
        assert.equal(await system.runs.get('other').describe().catch(codeOf), 'run-unknown')
        await system.open(site.work).job.with({ key: 'other', queue: '/queues/one' })(100)
        await system.runs.get('other').cancel()
        await system.runs.cancel({ tag: 'other' })
        await system.queue('/queues/one').empty()
      })
      assert.equal(read.rows, 0)
    }))

  it('keep every cancellation waiting that means the last of them, or one behind it', () =>
    play(async (site) => {
      await site.occupy([...keys, 'last'])
      const queue = '/queues/groups'
      const later = { queue, group: 'ana', delayMs: 3_600_000 }
      site.commitStarts([
        ...heldStarts,
        { ...later, key: 'last', replace: 'ended' },
        { ...later, key: 'behind', tags: ['mine'] },
      ])
      const controls: Record<string, (system: System) => Promise<unknown>> = {
        key: (system) => system.runs.cancel('last', soon),
        handle: (system) => system.runs.get('last').cancel(soon),
        'handle without a run': (system) => system.runs.get('behind').cancel({ ...soon, force: true }),
        prefix: (system) => system.runs.cancel({ prefix: 'beh' }, soon),
        tag: (system) => system.runs.cancel({ tag: 'mine' }, soon),
        functionName: (system) => system.runs.cancel({ functionName: 'job' }, soon),
        empty: (system) => system.queue(queue).empty(soon),
        remove: (system) => system.queue(queue).remove('behind', soon),
        describe: (system) => system.runs.get('behind').describe(soon),
        send: (system) => system.runs.get('last').send('word', null, soon),
      }
      for (const [name, control] of Object.entries(controls))
        assert.equal(await site.call(control).catch(codeOf), 'timed-out', name)
      const cancelling = site.call((system) => system.runs.cancel({ tag: 'mine' }))
      await site.free(['last'])
      assert.deepEqual((await cancelling).cancelled, ['behind'])
    }))
})

it("the system's first staged start is not overtaken by direct starts, which keep their own order", () =>
  play(async (site) => {
    const options = { queue: '/queues/one' }
    await site.call((system) => system.open(site.work).job.with(options).start(0))
    site.table.isHeld = true
    site.commitStarts([options], 1)
    await site.call(async (system) => {
      const starts = []
      for (const id of range(20)) {
        starts.push(
          system
            .open(site.work)
            .job.with(options)
            .start(2 + id),
        )
        if (id % 2 === 1) await system.sleep(1)
      }
      await Promise.all(starts)
    })
    await site.world.until(() => site.seen.length === 22, { withinMs: 10_000 })
    assert.deepEqual(site.seen, range(22))
  }))
