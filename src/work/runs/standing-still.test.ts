/** Keys that are used again, deadlines in queues, stuck children, damaged rows and pages of steps, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { readRow, writeRow } from '../../../test/support/stored-runs.ts'
import { encode } from '../../base/codec/codec.ts'
import { objectOf, wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Engine } from '../../platform/engine.ts'
import { prefixes } from '../../run-store/keyed-runs/run-key-layout.ts'
import { rowNameOf } from '../../platform/run-store.ts'
import { stoppingOf } from '../../scenarios/durable/stopped-run.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { ModuleFactory } from '../../simulator/running/virtual-worker.ts'
import { listTopics } from '../../coordination/topics/client.ts'
import { topicTable } from '../../coordination/topics/inspect.ts'
import type { System } from '../../system/system.ts'
import { listObjects } from '../objects/inspect.ts'
import type { Step } from '../replay/step.ts'
import type { RunHandle, StartedRun, StartOptions, StepDescription } from '../run-types.ts'
import { removeDamagedRow, unreadableRows } from './read/inspect.ts'
import { pagePartOf } from './state/run-parts.ts'
import { sweepEveryMs } from './end/retention.ts'
import { existingRun } from './state/rows.ts'

const queue = '/queues/q'
const routes: Record<string, StartOptions> = { 'a plain start': {}, 'a queued job': { queue } }
const Starter = defineService('starter', { last: { input: wholeNumber() }, late: {} }, { state: objectOf({}) })
const garbage = Uint8Array.of(0xc1)
const laterRow = encode([2, {}])

type Name = 'echo' | 'wait' | 'fail' | 'receive' | 'undo' | 'nest' | 'many'

interface Stage {
  readonly world: World
  readonly system: System
  readonly engine: Engine
  readonly calls: unknown[]
  readonly start: (name: Name, input?: unknown, options?: StartOptions) => Promise<StartedRun>
  readonly reaches: (run: RunHandle, state: string) => Promise<void>
}

function moduleOf(calls: unknown[]): ModuleFactory {
  return ({ clock, durableStep, jobSignal }) => {
    const currentStep = (): Step => (durableStep as () => Step)()
    const echo = (input: unknown): unknown => calls.push(input) && input
    const nest = (depth: number): Promise<unknown> =>
      depth > 0 ? currentStep().call('down', nest, depth - 1) : currentStep().with({ queue }).call('leaf', echo, 'leaf')
    return {
      echo,
      nest,
      wait: (ms: number) => calls.push(ms) && sleep(clock, ms, jobSignal()),
      fail: () => assert.fail(`failure ${calls.push('fail')}`),
      receive: () => currentStep().receive('number', wholeNumber()),
      async undo() {
        const step = currentStep()
        try {
          await step.sleep('nap', 2_000)
        } finally {
          await step.cleanup(async () => {
            const cleanup = currentStep()
            await cleanup('undo', () => calls.push('undo'))
            await cleanup.sleep('rest', 2_000)
            await cleanup('undone', () => calls.push('undone'))
          })
        }
      },
      async many(count: number) {
        const step = currentStep()
        const late = step.receive('number', wholeNumber())
        for (let n = 0; n < count; n++) await step(n % 2 === 0 ? 'even' : `odd ${n}`, () => calls.push(n) && n)
        return await late
      },
    }
  }
}

/** The test runs on m2, which takes no runs. */
function play(test: (stage: Stage) => Promise<void>): Promise<void> {
  const calls: unknown[] = []
  return playOnHosts(
    (world) =>
      world.on('m2', (system) => {
        const work = system.import<Record<Name, (input: unknown) => unknown>>('file:///work.ts')
        return test({
          ...{ world, system, calls, engine: system.internals.member.engine },
          start: (name, input, options = {}) => work[name].with(options).start(input),
          async reaches(run, state) {
            while ((await run.describe({ stepsLimit: 0 }).catch(() => undefined))?.state !== state)
              await world.sleep(50)
          },
        })
      }),
    {
      members: 2,
      program: async (system) => void (system.name === 'm1' && (await system.offerRun({ threads: 1 }))),
      modules: { 'work.ts': moduleOf(calls) },
    },
  )
}

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

/** Overwrites a row, and returns the function that restores it. */
async function spoil(engine: Engine, key: string, value: Uint8Array = garbage): Promise<() => Promise<unknown>> {
  const before = await readRow(engine, key)
  assert.ok(before !== undefined, key)
  await writeRow(engine, key, value)
  return () => writeRow(engine, key, before)
}

for (const [route, options] of Object.entries(routes))
  describe(`the key of ${route}`, () => {
    it('is free when its retention is over, and each caller gets the result of its own run', () =>
      play(async ({ world, start }) => {
        const keyed = { ...options, key: 'k', retentionMs: 2_000 }
        const [first, twin] = await Promise.all([start('echo', 1, keyed), start('echo', 1, keyed)])
        assert.equal(Number(first.isNew) + Number(twin.isNew), 1)
        await first.result()
        await assert.rejects(start('echo', 2, keyed), { code: 'run-exists' })
        await world.sleep(2_100)
        const second = await start('echo', 2, keyed)
        assert.deepEqual([second.isNew, await second.result(), await twin.result()], [true, 2, 1])
      }))

    it('goes to a start that replaces a run in that state, and never one that has begun', () =>
      play(async ({ world, start, calls, engine }) => {
        const keyed = (replace: StartOptions['replace']): StartOptions => ({ ...options, key: 'k', replace })
        await assert.rejects((await start('fail', 0, keyed('failed'))).result())
        await (await start('echo', 'a', keyed('failed'))).result()
        assert.equal((await start('echo', 'a', keyed(['failed', 'pending']))).isNew, false)
        const busy = await start('wait', 50, keyed('ended'))
        while (!calls.includes(50)) await world.sleep(1)
        await assert.rejects(start('echo', 'b', keyed(['pending', 'ended'])), { code: 'run-exists' })
        await busy.result()
        assert.deepEqual(calls, ['fail', 'a', 50])
        await world.sleep(60_000 + 2 * sweepEveryMs)
        assert.equal((await engine.list('durable/ended/')).entries.length, 0)
      }))

    it('goes to the last of the starts that replace a pending run, with its messages; the others are told', () =>
      play(async ({ start, calls }) => {
        const keyed = { ...options, key: 'k', replace: 'pending', delayMs: 5_000 } as const
        const first = await start('echo', 0, keyed)
        const told = assert.rejects(first.result(), { code: 'cancelled', message: /replaced/ })
        await first.send('number', 7)
        const runs = await Promise.all([start('echo', 1, keyed), start('echo', 2, keyed), start('receive', 3, keyed)])
        await told
        await assert.rejects(runs[1].result(), { code: 'cancelled' })
        assert.deepEqual([runs.map(({ isNew }) => isNew), await runs[2].result(), calls], [[true, true, true], 7, []])
      }))
  })

describe('a start that replaces', () => {
  it('needs a key and a known state', () =>
    play(async ({ start }) => {
      await assert.rejects(start('echo', 0, { replace: 'ended' }), { code: 'option-invalid', message: /"key"/ })
      await assert.rejects(start('echo', 0, { key: 'k', replace: true as never }), {
        message: /pending, failed, ended/,
      })
    }))

  it('works from an object, which can also start as many jobs with deadlines as without', () =>
    play(async ({ world, system, calls }) => {
      const { echo } = system.import<{ echo(input: number): number }>('file:///work.ts')
      await system.serve(Starter, {
        last(n, { start }) {
          for (const input of [0, n]) start(echo.with({ key: 'k', delayMs: 500, replace: ['pending', 'ended'] }), input)
        },
        late(_, { start }) {
          for (let n = 0; n < 50; n++) start(echo.with({ queue, deadlineMs: 500 }), n)
        },
      })
      const starter = system.open(Starter, '/starter')
      for (const burst of [[1, 2], [3]]) {
        for (const n of burst) await starter.last(n)
        await system.runs.get('k').result()
      }
      await system.queue(queue).pause()
      await starter.late()
      await world.sleep(1_000)
      assert.deepEqual([calls, (await system.queue(queue).describe()).failed], [[2, 3], 50])
    }))

  it('gets no steps, messages or children of the run before', () =>
    play(async ({ start, calls }) => {
      for (const number of [1, 2]) {
        await (await start('nest', 1, { key: 'parent', replace: 'ended' })).result()
        const run = await start('many', 30, { key: 'long', replace: 'ended' })
        await run.send('other', number)
        await run.send('number', number, { key: 'once' })
        assert.deepEqual([await run.result(), (await run.describe()).messages.length], [number, 1])
        assert.equal(calls.length, 31 * number)
      }
    }))
})

describe('a job that waits in its queue', () => {
  it('fails at its deadline although the queue is paused', () =>
    play(async ({ world, system, engine, start, calls }) => {
      await system.queue(queue).pause()
      await Promise.all(Array.from({ length: 70 }, () => start('echo', 0, { queue, deadlineMs: 1_000 })))
      await world.sleep(1_500)
      const failed = await all(system.queue(queue).failed())
      assert.deepEqual(
        [failed.length, calls, await engine.runs.find({}, { by: 'deadlineMs', runsMax: 1 })],
        [70, [], []],
      )
      await assert.rejects(async () => await failed[0]?.result(), { code: 'timed-out' })
    }))

  it('fails for a caller that waits, if no worker acts on its deadline', () =>
    play(async ({ system, engine, start }) => {
      await system.queue(queue).pause()
      const job = await start('echo', 0, { queue, deadlineMs: 1_000 })
      const { key, version, facts, details } = (await engine.runs.read([job.key]))[0] ?? assert.fail()
      await engine.transact({
        then: [],
        runs: [{ key, ifVersion: version, put: { facts: { ...facts, deadlineMs: undefined }, details } }],
      })
      await assert.rejects(job.result(), { code: 'timed-out' })
    }))

  for (const code of ['timed-out', 'cancelled'])
    it(`cleans up without a slot when it is ${code}, and is retried in its queue`, () =>
      play(async ({ world, system, start, reaches, calls }) => {
        const job = await start('undo', 0, { queue, deadlineMs: code === 'timed-out' ? 4_000 : Infinity })
        await reaches(job, 'waiting')
        await system.queue(queue).pause()
        await reaches(job, 'ready')
        if (code === 'cancelled') await job.cancel()
        while (calls.length === 0) await world.sleep(50)
        assert.equal((await system.queue(queue).describe()).waiting, 1)
        await assert.rejects(job.result({ timeoutMs: 10_000 }), { code, message: /^The run/ })
        assert.deepEqual(calls, ['undo', 'undone'])
        assert.equal((await system.queue(queue).describe()).failed, code === 'timed-out' ? 1 : 0)
        await job.retry()
        await world.sleep(1_000)
        assert.equal((await system.queue(queue).describe()).ready, 1)
      }))
})

describe('a parent', () => {
  const leaf = 'top/down/leaf'
  async function parentsOfPausedLeaf({ system, start, reaches }: Stage): Promise<RunHandle> {
    await system.queue(queue).pause()
    const top = await start('nest', 1, { key: 'top' })
    for (const run of [top, system.runs.get('top/down')]) await reaches(run, 'waiting')
    return top
  }

  it('names the stopped run that it awaits at any depth, and continues when that does', () =>
    play(async (stage) => {
      const { system, engine } = stage
      const top = await parentsOfPausedLeaf(stage)
      assert.equal((await top.describe()).problem, undefined)
      await engine.transact(stoppingOf(await existingRun(engine, leaf), 'The code has changed.'))
      assert.match((await top.describe()).problem ?? '', /"top\/down\/leaf".*The code has changed/)
      assert.deepEqual(
        (await all(system.runs.list())).map(({ stuckChild }) => stuckChild),
        [leaf, leaf, undefined],
      )
      await system.runs.get(leaf).retry()
      assert.equal((await top.describe()).problem, undefined)
      await system.queue(queue).resume()
      assert.equal(await top.result(), 'leaf')
    }))

  it('names a damaged child, and gets an error when that is removed', () =>
    play(async (stage) => {
      const top = await parentsOfPausedLeaf(stage)
      await spoil(stage.engine, rowNameOf(leaf))
      assert.equal((await top.describe()).stuckChild, leaf)
      await stage.system.runs.get(leaf).cancel({ force: true })
      await assert.rejects(top.result(), { message: /was damaged/ })
    }))

  it('gets that error also if the key of its child does not begin with its own', () =>
    play(async ({ system, engine, start, reaches }) => {
      await system.queue(queue).pause()
      const top = await start('nest', 0, { key: 'pedido ñ' })
      await reaches(top, 'waiting')
      const child = 'pedido%20%C3%B1/leaf'
      await spoil(engine, rowNameOf(child))
      await system.runs.get(child).cancel({ force: true })
      await assert.rejects(top.result(), { message: /was damaged/ })
    }))

  it('that is damaged does not keep its child from ending, and continues when it is restored', () =>
    play(async (stage) => {
      const top = await parentsOfPausedLeaf(stage)
      const restore = await spoil(stage.engine, rowNameOf('top/down'))
      await stage.system.queue(queue).resume()
      assert.equal(await stage.system.runs.get(leaf).result(), 'leaf')
      await restore()
      assert.equal(await top.result(), 'leaf')
    }))
})

describe('a row that cannot be read', () => {
  for (const [what, value, code] of [
    ['damaged', garbage, 'state-damaged'],
    ['of another shape', encode([1, ['a']]), 'state-damaged'],
    ['of a later format', laterRow, 'state-newer'],
  ] as const)
    it(`is named, and holds up no other job, if it is ${what}`, () =>
      play(async ({ world, system, engine, start }) => {
        const jobs = system.queue(queue, { concurrency: 1 })
        await jobs.pause()
        const [bad, good] = [await start('echo', 1, { queue, key: 'a' }), await start('echo', 2, { queue, key: 'b' })]
        const told = assert.rejects(bad.result(), { code })
        await world.sleep(100)
        const restore = await spoil(engine, rowNameOf('a'), value)
        await jobs.resume()
        assert.equal(await good.result({ timeoutMs: 2_000 }), 2)
        await told
        const starts = await Promise.allSettled(['a', 'c'].map((key) => start('echo', 1, { queue, key })))
        assert.deepEqual(
          starts.map(({ status }) => status),
          ['rejected', 'fulfilled'],
        )
        assert.match((await all(system.runs.list({ state: 'stopped' })))[0]?.problem ?? '', /durable\/run\/a/)
        assert.deepEqual(await all(unreadableRows(system.internals.member)), [
          { row: rowNameOf('a'), holds: 'a run', code },
        ])
        if (code === 'state-newer') await assert.rejects(bad.cancel({ force: true }), { code })
        await restore()
        assert.equal(await bad.result(), 1)
      }))

  it('is removed by a forced cancellation with all rows of its run, and frees its key', () =>
    play(async ({ world, system, engine, start, reaches }) => {
      const run = await start('many', 40, { queue, key: 'bad' })
      await reaches(run, 'waiting')
      await run.send('other', 1)
      await spoil(engine, rowNameOf('bad'))
      await assert.rejects(run.cancel(), { code: 'state-damaged' })
      assert.equal(await run.cancel({ force: true }), true)
      await world.sleep(sweepEveryMs + 1_000)
      assert.deepEqual(
        (await engine.list('')).entries.map(({ key }) => key).filter((key) => /\bbad\b/.test(key)),
        [],
      )
      assert.equal(await (await start('echo', 1, { key: 'bad' })).result(), 1)
      assert.deepEqual(await all(unreadableRows(system.internals.member)), [])
    }))

  it('frees the slot of a running job', () =>
    play(async ({ system, engine, start, reaches }) => {
      const limited = system.queue(queue, { concurrency: 1 })
      await reaches(await start('wait', 3_000, { queue: limited, key: 'a' }), 'running')
      await spoil(engine, rowNameOf('a'))
      assert.equal(await (await start('echo', 2, { queue })).result({ timeoutMs: 2 * sweepEveryMs }), 2)
    }))

  for (const [index, options] of Object.entries({ timers: {}, 'the waiting jobs': { queue } }))
    it(`holds up nothing among ${index}`, () =>
      play(async ({ engine, start }) => {
        const keys = Array.from({ length: 40 }, (_, n) => `bad-${n}`)
        await Promise.all(keys.map((key) => start('echo', 0, { ...options, key, delayMs: 5_000 })))
        await Promise.all(keys.map((key) => spoil(engine, rowNameOf(key))))
        assert.equal(await (await start('echo', 1, { ...options, delayMs: 5_000 })).result({ timeoutMs: 6_000 }), 1)
      }))

  it('stops its run if it is in the inbox, and the run continues without it', () =>
    play(async ({ system, engine, start, reaches }) => {
      const run = await start('receive', 0, { key: 'k' })
      await reaches(run, 'waiting')
      await run.send('other', 1)
      const row = rowNameOf('k', 'inbox/m000000000')
      await spoil(engine, row)
      await run.send('number', 2)
      await assert.rejects(run.result(), { code: 'run-stopped' })
      assert.ok((await run.describe()).problem?.includes(row))
      assert.equal(await removeDamagedRow(system.internals, rowNameOf('k')), false)
      assert.equal(await removeDamagedRow(system.internals, row), true)
      await run.retry()
      assert.equal(await run.result(), 2)
    }))

  it('is named by describe if it is in the journal; no step is repeated, and the run can be cancelled', () =>
    play(async ({ engine, start, reaches, calls }) => {
      const run = await start('many', 60, { key: 'k' })
      await reaches(run, 'waiting')
      await spoil(engine, rowNameOf('k', pagePartOf(1)))
      assert.match((await run.describe()).problem ?? '', /00000001 is malformed/)
      await writeRow(engine, rowNameOf('k', pagePartOf(1)), undefined)
      assert.match((await run.describe()).problem ?? '', /00000001 is missing/)
      assert.equal(await run.cancel({ force: true }), true)
      assert.equal(calls.length, 60)
    }))

  it('makes no listing of objects or topics throw', () =>
    play(async ({ system, engine }) => {
      await engine.put(`${topicTable.prefix}id/`, garbage)
      assert.match((await all(listTopics(system.internals.member)))[0]?.path ?? '', /unreadable row/)
      await engine.put('object/row/id', garbage)
      const [listed] = (await all(listObjects(system.internals, () => true))).flat()
      assert.match(listed?.problem ?? '', /object\/row\/id is malformed/)
      assert.equal(await removeDamagedRow(system.internals, 'object/row/id'), true)
    }))

  it('makes no listing of queues throw', () =>
    play(async ({ system, engine, start }) => {
      await (await start('echo', 0, { queue: system.queue(queue, { concurrency: 1 }) })).result()
      const [registered] = (await engine.list('queues/')).entries
      await spoil(engine, registered?.key ?? '')
      const [[, listed] = []] = await system.internals.work.queues.byPath()
      assert.match((await listed?.describe())?.path ?? '', /unreadable row queues\//)
      for (const { key } of (await engine.list(prefixes.queue)).entries) await spoil(engine, key, laterRow)
      assert.match((await listed?.describe())?.problem ?? '', /until its limits are declared again/)
    }))
})

describe('describe', () => {
  it('gives the same steps in pages as whole, also those whose records are far apart', () =>
    play(async ({ engine, start, reaches }) => {
      const run = await start('many', 100, { key: 'k' })
      await reaches(run, 'waiting')
      await run.send('number', 5)
      await run.result()
      const whole = await run.describe()
      assert.deepEqual([whole.steps.length, whole.steps[0]?.result, whole.stepsCursor], [101, 5, undefined])
      for (const stepsLimit of [7, 100, 101]) {
        const steps: StepDescription[] = []
        let stepsAfter: string | undefined
        do {
          const page = await run.describe({ stepsLimit, stepsAfter })
          assert.ok(page.steps.length > 0 && page.steps.length <= stepsLimit)
          steps.push(...page.steps)
          stepsAfter = page.stepsCursor
        } while (stepsAfter !== undefined)
        assert.deepEqual(steps, whole.steps)
      }
      // A later page reads neither the beginning of the journal nor its end.
      const { stepsCursor } = await run.describe({ stepsLimit: 45 })
      for (const page of [0, 90]) await spoil(engine, rowNameOf('k', pagePartOf(page)))
      const { steps, problem } = await run.describe({ stepsLimit: 5, stepsAfter: stepsCursor })
      assert.deepEqual([steps, problem], [whole.steps.slice(45, 50), undefined])
      for (const options of [{ stepsLimit: -1 }, { stepsLimit: 1.5 }, { stepsAfter: '7' }])
        await assert.rejects(run.describe(options), { code: 'option-invalid' })
    }))
})
