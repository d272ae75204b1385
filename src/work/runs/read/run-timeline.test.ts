/** The timeline of a run, in a simulated world, where times are exact. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../../test/support/effort.ts'
import { writeRow } from '../../../../test/support/stored-runs.ts'
import { messageOf } from '../../../base/thrown.ts'
import { wholeNumber } from '../../../kernel/schemas.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { ModuleFactory } from '../../../simulator/running/virtual-worker.ts'
import type { Step } from '../../replay/step.ts'
import type { RunHandle, StartedRun, StartOptions } from '../../run-types.ts'
import { pagePartOf } from '../state/run-parts.ts'
import { existingRun } from '../state/rows.ts'
import { type StepChoice, type TimedStep, Timeline, type TimelinePage } from './run-timeline.ts'

type Name = 'order' | 'many' | 'flaky' | 'job' | 'nested' | 'listen'

interface Stage {
  readonly engine: Engine
  readonly start: (name: Name, input?: number, options?: StartOptions) => Promise<StartedRun>
  readonly reaches: (run: RunHandle, state: string) => Promise<void>
  /** Always with the same timeline. */
  readonly read: (choice?: Partial<StepChoice>) => Promise<TimelinePage>
}

const work: ModuleFactory = ({ clock, durableStep }) => {
  const currentStep = (): Step => (durableStep as () => Step)()
  const job = (): never => assert.fail('no stock')
  const listen = (): Promise<number> => currentStep().receive('number', wholeNumber())
  return {
    job,
    listen,
    nested: () => currentStep().call('inner', job),
    flaky: (attempts: number) => currentStep()('try', job, { attempts, backoff: { initialMs: 1, maxMs: 1 } }),
    async order() {
      const step = currentStep()
      const charge = async ({ attempt }: { attempt: number }): Promise<void> => {
        await sleep(clock, 100 * attempt, undefined)
        if (attempt === 1) throw new Error('declined')
      }
      await Promise.all([step('charge', charge, { attempts: 2 }), step('reserve', () => sleep(clock, 300, undefined))])
      await step.sleep('rest', 5_000)
    },
    async many(count: number) {
      const step = currentStep()
      const first = listen()
      for (let at = 0; at < count; at++) await step(`item ${at}`, () => at)
      await first
      for (let at = 0; at < count; at++) await step('again', () => at)
    },
  }
}

function play(test: (stage: Stage) => Promise<void>): Promise<void> {
  return playOnHosts(
    (world) =>
      world.on('m2', (system) => {
        const functions = system.import<Record<Name, (input: unknown) => unknown>>('file:///work.ts')
        const { engine } = system.internals.member
        let timeline: Timeline | undefined
        return test({
          engine,
          start: (name, input, options) => functions[name].with({ key: 'k', ...options }).start(input),
          async reaches(run, state) {
            while ((await run.describe({ stepsLimit: 0 })).state !== state) await world.sleep(50)
          },
          async read(choice) {
            const run = await existingRun(engine, 'k')
            timeline ??= new Timeline(engine, run)
            return await timeline.read(run, { limit: 30, page: 1, ...choice }, () => Promise.resolve())
          },
        })
      }),
    {
      members: 2,
      program: async (system) => void (system.name === 'm1' && (await system.offerRun({ threads: 1 }))),
      modules: { 'work.ts': work },
    },
  )
}

function shapeOf(step: TimedStep | undefined): string[] | undefined {
  return step?.spans.map(({ kind, state }) => `${kind} ${state}`)
}

describe('a timeline', () => {
  it('has the time of each attempt and wait, and the error of an attempt that was repeated', () =>
    play(async ({ start, read }) => {
      await (await start('order')).result()
      const [charge, reserve, rest] = (await read()).steps
      const tenths = (step: TimedStep | undefined): number[] | undefined =>
        step?.spans.map(({ fromMs, toMs = NaN }) => Math.round((toMs - fromMs) / 100))
      assert.deepEqual(shapeOf(charge), ['attempt failed', 'backoff done', 'attempt done'])
      assert.deepEqual([tenths(charge)?.[0], tenths(charge)?.[2], tenths(reserve)], [1, 2, [3]])
      assert.equal(messageOf(charge?.spans[0]?.error), 'declined')
      assert.ok((reserve?.spans[0]?.fromMs ?? NaN) < (charge?.spans[0]?.toMs ?? NaN), 'the two overlap')
      assert.deepEqual(shapeOf(rest), ['wait done'])
      assert.ok((tenths(rest)?.[0] ?? 0) >= 50)
      assert.deepEqual((await read({ hasFailed: true })).steps, [charge])
    }))

  it('follows a growing journal, and reads again only the pages of the steps that it shows', slow, () =>
    play(async ({ engine, start, reaches, read }) => {
      const run = await start('many', 100)
      await reaches(run, 'waiting')
      assert.deepEqual(shapeOf((await read()).steps.find(({ name }) => name === 'number')), ['wait pending'])
      await run.send('number', 5)
      await run.result()
      const steps: TimedStep[] = []
      for (let page = 1; page <= 7; page++) steps.push(...(await read({ page })).steps)
      assert.partialDeepStrictEqual(steps, (await run.describe()).steps)
      assert.deepEqual([steps.length, steps.at(-1)?.tag, steps.at(-1)?.occurrence], [201, 'again#100', 100])
      assert.partialDeepStrictEqual(await read({ name: 'item 9' }), { total: 11, counts: { all: 201 } })
      await writeRow(engine, rowNameOf('k', pagePartOf(0)), Uint8Array.of(0xc1))
      const last = await read({ page: Infinity })
      assert.deepEqual([last.start, last.steps, last.problem], [180, steps.slice(180), undefined])
      assert.match((await read()).problem ?? '', /durable\/journal/)
    }),
  )

  it('keeps the latest of very many attempts', slow, () =>
    play(async ({ start, read }) => {
      await assert.rejects((await start('flaky', 25)).result())
      const [step] = (await read()).steps
      assert.deepEqual([step?.omitted, step?.spans[0]?.attempt, step?.spans.at(-1)?.attempt], [5, 6, 25])
    }),
  )

  it('ends a wait at a cancellation, and begins it again at a retry', () =>
    play(async ({ start, reaches, read }) => {
      const run = await start('listen')
      await reaches(run, 'waiting')
      await run.cancel()
      await reaches(run, 'cancelled')
      await run.retry()
      await reaches(run, 'waiting')
      const { steps, orders } = await read()
      assert.deepEqual(shapeOf(steps[0]), ['wait cancelled', 'wait pending'])
      assert.partialDeepStrictEqual(orders, [{ kind: 'cancelled' }, { kind: 'retried' }])
    }))
})

describe('a failed run', () => {
  it('says why without its key or that of its child', () =>
    play(async ({ start }) => {
      for (const [name, key, failure] of [
        ['job', 'a', 'no stock'],
        ['flaky', 'b"c', 'at step "try": no stock'],
        ['nested', 'd', 'at step.call "inner": no stock'],
      ] as const) {
        const run = await start(name, 1, { key })
        await assert.rejects(run.result())
        assert.equal((await run.describe()).failure, `${failure} (code ERR_ASSERTION)`)
      }
    }))

  it('keeps the errors of its last five earlier attempts', () =>
    play(async ({ engine, start }) => {
      await assert.rejects((await start('job', 0, { attempts: 8 })).result())
      assert.deepEqual(
        (await existingRun(engine, 'k')).row.failures?.latest?.map(({ attempt, failure }) => `${attempt} ${failure}`),
        [3, 4, 5, 6, 7].map((attempt) => `${attempt} no stock (code ERR_ASSERTION)`),
      )
    }))
})
