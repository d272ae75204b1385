/** The rule: a watcher gets the current status at once and the latest after each change, and never a history. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import {
  defineWork,
  reportProgress,
  RetryAfterError,
  type RunHandle,
  type RunStatus,
  step,
} from '../../src/cardumen.ts'
import { eventsResponse } from '../../src/http.ts'
import { fc } from '../support/seeded-properties.ts'
import { simulated } from './fixtures/start-routes.ts'

const moves = ['work', 'report', 'sleep', 'receive', 'fail once'] as const
type Move = (typeof moves)[number]
/** Longer than the pauses of a watcher and of the stored progress together. */
const settleMs = 3_000
const holdMs = 60_000

const imports = defineWork('imports', {
  async run(plan: readonly Move[], fails = false) {
    for (const [index, move] of plan.entries()) {
      if (move === 'report') reportProgress({ done: index })
      else if (move === 'sleep') await step.sleep('pause', holdMs)
      else if (move === 'receive') await step.receive('go', z.unknown())
      else if (move === 'work') await step('work', ({ system }) => system.sleep(holdMs))
      else
        await step('try', ({ attempt }) => assert.ok(attempt > 1, 'a secret'), {
          attempts: 2,
          backoff: { initialMs: holdMs },
        })
    }
    assert.ok(!fails, 'a secret')
  },
  postpone: () => step('ask', () => Promise.reject(new RetryAfterError('a secret', holdMs, { usesAttempt: false }))),
  call: async () => await step.waitForToken('paid', await step.createToken('link'), z.unknown()),
  async hurry(count: number) {
    for (let index = 0; index < count; index++) await step('part', ({ system }) => system.sleep(10))
  },
})

async function describedStatusOf(run: RunHandle): Promise<RunStatus> {
  const { state, startedAtMs, endedAtMs, wakeAtMs, attempt, attempts, awaiting, progress } = await run.describe()
  const fields = Object.entries({ state, startedAtMs, endedAtMs, wakeAtMs, attempt, attempts, awaiting, progress })
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined)) as never
}

async function firstOf(run: RunHandle): Promise<RunStatus | undefined> {
  for await (const status of run.watch()) return status
  return undefined
}

describe('a watcher', () => {
  it('has what a description says whenever the run stands still, and ends with the run', () =>
    fc.assert(
      fc.property(fc.array(fc.constantFrom(...moves), { maxLength: 5 }), fc.boolean(), (plan, fails) =>
        simulated(async (system) => {
          const run = await system.open(imports).run.with({ delayMs: 10_000, attempts: 2 }).start(plan, fails)
          const seen: RunStatus[] = []
          const watched = Array.fromAsync(run.watch(), (status) => seen.push(status))
          for (let round = 0; seen.at(-1)?.endedAtMs === undefined; round++) {
            // Before that, the run becomes ready without a write.
            if (round === 8) await system.serve(imports)
            const before = await describedStatusOf(run)
            await system.sleep(settleMs)
            const [early, late, now] = [seen.at(-1), await firstOf(run), await describedStatusOf(run)]
            if (JSON.stringify(before) === JSON.stringify(now)) assert.deepEqual([early, late], [now, now])
            if (now.awaiting?.messages?.includes('go') === true) await run.send('go')
          }
          await watched
          assert.equal(seen.at(-1)?.state, fails ? 'failed' : 'done')
          assert.deepEqual([seen[0]?.state, seen[1]?.state], ['waiting', 'ready'])
          for (const [index, status] of seen.entries()) assert.notDeepEqual(status, seen[index - 1])
          assert.doesNotMatch(JSON.stringify(seen), /secret|m1/)
        }),
      ),
      { numRuns: 15 },
    ))

  it('can tell a backoff from a sleep, and gets a callback by the name of its step', () =>
    simulated(async (system) => {
      await system.serve(imports)
      const { run, postpone, call } = system.open(imports)
      const runs = [
        await run.start(['sleep']),
        await run.with({ delayMs: holdMs }).start([]),
        await run.start(['fail once']),
        await run.with({ attempts: 2, backoff: { initialMs: holdMs } }).start([], true),
        await postpone.start(),
        await call.start(),
      ]
      await system.sleep(settleMs)
      const asleep = { messages: [], children: 0, isDelayed: false }
      assert.deepEqual(await Promise.all(runs.map(async (each) => (await firstOf(each))?.awaiting)), [
        asleep,
        { ...asleep, isDelayed: true },
        { ...asleep, isBackingOff: true },
        { ...asleep, isDelayed: true, isBackingOff: true },
        { ...asleep, isBackingOff: true },
        { ...asleep, callbacks: ['paid'] },
      ])
    }))

  it('that comes after a retry does not get the failure that a slow watcher still has to read', () =>
    simulated(async (system) => {
      const served = await system.serve(imports)
      const run = await system.open(imports).run.start([], true)
      await assert.rejects(run.result())
      const slow = run.watch()[Symbol.asyncIterator]()
      assert.equal(((await slow.next()).value as RunStatus).state, 'failed')
      await served.close()
      await run.retry()
      assert.equal((await firstOf(run))?.state, 'ready')
      await slow.return?.()
    }))

  for (const way of ['replaced', 'deleted'])
    it(`stays with its run if that is ${way}, and another takes the key`, () =>
      simulated(async (system) => {
        await system.serve(imports)
        const keyed = system.open(imports).run.with({ key: 'import', replace: 'any' })
        const run = await keyed.start(['receive'])
        const slow = run.watch()[Symbol.asyncIterator]()
        const { startedAtMs } = (await slow.next()).value as RunStatus
        await system.sleep(settleMs)
        if (way === 'deleted') {
          await run.cancel()
          await assert.rejects(run.result())
          await system.runs.delete(run.key)
        }
        await (await keyed.start([])).result()
        const rest = Array.fromAsync({ [Symbol.asyncIterator]: () => slow }, (last) => [last.state, last.startedAtMs])
        if (way === 'deleted') await assert.rejects(rest, { code: 'run-unknown' })
        else assert.deepEqual(await rest, [['cancelled', startedAtMs]])
      }))

  it('gets the cancellation of a job that is removed from its queue', () =>
    simulated(async (system) => {
      const queue = system.queue('/queues/imports')
      const run = await system.open(imports).run.with({ queue }).start([])
      const states = Array.fromAsync(run.watch(), ({ state }) => state)
      await system.sleep(settleMs)
      await queue.empty()
      assert.deepEqual(await states, ['ready', 'cancelled'])
    }))

  it('follows a debounced run through later starts', () =>
    simulated(async (system) => {
      await system.serve(imports)
      const debounced = system.open(imports).run.with({ debounce: { key: 'import', periodMs: holdMs } })
      const states = Array.fromAsync((await debounced.start([], true)).watch(), ({ state }) => state)
      await system.sleep(settleMs)
      await debounced.start([])
      assert.equal((await states).at(-1), 'done')
    }))

  it('in a page gets the end of its stream if another run takes the key, so that the page connects again', () =>
    simulated(async (system) => {
      await system.serve(imports)
      const keyed = system.open(imports).run.with({ key: 'import', replace: 'any' })
      await keyed.start(['receive'])
      const response = await eventsResponse(system.runs.get('import'), new Request('http://app/'), { status: true })
      const text = response.text()
      await system.sleep(settleMs)
      await keyed.start(['report', 'sleep'])
      assert.match(await text, /"state":"waiting"/)
      assert.doesNotMatch(await text, /"progress"|"state":"done"/)
    }))

  it('costs no more reads if a thousand others watch, and few for a run with quick steps', async () => {
    const readsFor = async (watchers: number): Promise<{ reads: number; seconds: number }> => {
      const counts = { reads: 0, seconds: 0 }
      await simulated(async (system) => {
        const store = system.internals.member.engine.runs
        const run = await system.open(imports).hurry.start(500)
        const read = store.read.bind(store)
        store.read = (keys) => (counts.reads++, read(keys))
        const beganMs = system.clock.now()
        const watches = Array.from({ length: watchers }, async (_, index) => {
          await system.sleep(index * 3)
          return (await Array.fromAsync(system.runs.get(run.key).watch())).at(-1)?.state
        })
        await system.serve(imports)
        await run.result()
        assert.deepEqual([...new Set(await Promise.all(watches))], watchers === 0 ? [] : ['done'])
        counts.seconds = (system.clock.now() - beganMs) / 1_000
      })
      return counts
    }
    const [none, many] = [await readsFor(0), await readsFor(1_000)]
    // Four times a second, the watch looks at the row, and the watchers read it.
    assert.ok(many.reads - none.reads <= 8 * many.seconds + 5, JSON.stringify({ none, many }))
  })

  it('is refused for an unknown run or option, and ends at its signal without disturbing others', () =>
    simulated(async (system) => {
      await assert.rejects(firstOf(system.runs.get('absent')), { code: 'run-unknown' })
      const run = await system.open(imports).run.start([])
      await assert.rejects(Array.fromAsync(run.watch({ follow: true } as never)), { code: 'option-invalid' })
      const left = new AbortController()
      const leaving = assert.rejects(Array.fromAsync(run.watch({ signal: left.signal })), { code: 'cancelled' })
      const staying = Array.fromAsync(run.watch(), ({ state }) => state)
      await system.sleep(settleMs)
      left.abort()
      await leaving
      await run.cancel()
      assert.deepEqual(await staying, ['ready', 'cancelled'])
    }))
})
