/** Failure handlers in a simulated world, and under `testRun`. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough, slow } from '../../../../test/support/effort.ts'
import type { CardumenError } from '../../../base/cardumen-error.ts'
import { step } from '../../node/imported-step.ts'
import { outcomeOfCancellation } from '../../model/execution-messages.ts'
import { memberScenario } from '../../../simulator/members/member-scenario.ts'
import type { World } from '../../../simulator/members/world.ts'
import { nodeSurroundings } from '../../../simulator/node/surroundings.ts'
import { testRun } from '../../testing/test-run.ts'
import type { System } from '../../../system/system.ts'
import { defineWork, type FailedRun } from '../../functions/interface.ts'
import { updateOf } from '../state/run-transactions.ts'
import { existingRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'

function newShop() {
  /** By the key of each handler's run, since a crash may repeat its step. */
  const calls = new Map<string, FailedRun & { readonly code: string }>()
  const functions = {
    fail(this: void, text: string): void {
      throw new Error(text)
    },
    sleep: (_: string): Promise<void> => step.sleep('long', 1e9),
    async call(text: string): Promise<void> {
      await step.call('child', functions.fail, text).catch(() => undefined)
    },
    continued: (text: string): Promise<void> => step.continueAs(functions.fail, `${text} again`),
    async handle({ code }: CardumenError, run: FailedRun & { args: [string] }): Promise<void> {
      await step.sleep('pause', 100)
      await step('note', () => void calls.set(step.run.key, { ...run, code }))
      await step.call('child', functions.fail, 'in the handler')
    },
  }
  const work = defineWork('shop', functions, { defaults: { onFailure: 'handle' } })
  const handled = (): string[] => Array.from(calls.values(), ({ key }) => key).toSorted()
  return { work, functions, calls, handled, named: defineWork<typeof functions>('shop') }
}

async function inWorld(seed: number, direct: (world: World, system: System) => Promise<void>): Promise<void> {
  const scenario = memberScenario({ name: 'handlers', members: 4 }, (world) =>
    world.on('m4', (system) => direct(world, system)),
  )
  const report = await scenario.run({ seed, members: 4, durationMs: 200_000, faults: [] }, nodeSurroundings())
  assert.deepEqual(report.violations, [])
}

it('each final failure starts one handler, whenever workers crash', slow, async () => {
  for (let seed = 1; seed <= (isThorough ? 40 : 2); seed++)
    await inWorld(seed, async (world, system) => {
      const { work, named, calls, handled } = newShop()
      for (const member of ['m1', 'm2', 'm3']) await world.on(member, (each) => each.serve(work))
      await system.queue('/queues/paused').pause()
      const shop = system.open(seed % 2 === 0 ? work : named)
      const failed = (run: Promise<unknown>): Promise<void> => assert.rejects(run)
      const ways: Record<string, (options: { key: string; carried: string }) => Promise<unknown>> = {
        attempts: (options) => failed(shop.fail.with({ ...options, attempts: 3 })('a')),
        queued: (options) => failed(shop.fail.with({ ...options, queue: '/queues/paused', deadlineMs: 50 })('a')),
        late: (options) => failed(shop.sleep.with({ ...options, deadlineMs: 100 })('a')),
        parent: (options) => shop.call.with(options)('a'),
        continued: (options) => failed(shop.continued.with(options)('a')),
        async reused(options) {
          await failed(shop.fail.with({ ...options, retentionMs: 0 })('a'))
          await failed(shop.fail.with({ ...options, retentionMs: 0 })('a'))
        },
        async retried(options) {
          await failed(shop.fail.with(options)('a'))
          await system.runs.get(options.key).retry()
        },
        cancelled: async (options) => (await shop.sleep.with(options).start('a')).cancel({ force: seed % 2 === 0 }),
      }
      const crashes = ['m1', 'm2'].map(async (member) => {
        await world.sleep(world.random.below(200))
        world.inject({ kind: 'crash', member, how: 'process', atMs: 0 })
      })
      const runs = Object.entries(ways).map(async ([key, way]) => {
        await world.sleep(world.random.below(100))
        await way({ key, carried: 'acme' })
      })
      await Promise.all([...crashes, ...runs])
      await world.sleep(30_000)
      assert.deepEqual(handled(), [
        'attempts',
        'continued',
        'late',
        'parent/child',
        'queued',
        'retried',
        'retried',
        'reused',
        'reused',
      ])
      for (const { key, args, carried, code } of calls.values())
        assert.deepEqual(
          [args, carried, code],
          [['a'], 'acme', ['late', 'queued'].includes(key) ? 'timed-out' : 'handler-failed'],
        )
    })
})

it('a failure that was stored without its handler gets it later, once', slow, async () => {
  await inWorld(1, async (world, system) => {
    const { work, named, handled } = newShop()
    const { fail } = system.open(named)
    await assert.rejects(fail.with({ key: 'early', deadlineMs: 10 })('a'), { code: 'timed-out' })
    await world.sleep(40_000)
    for (const member of ['m1', 'm2']) await world.on(member, (each) => each.serve(work))
    await fail.with({ key: 'old', delayMs: 1e9, retentionMs: 0 }).start('a')
    await world.sleep(12_000)
    const { engine, clock } = system.internals.member
    const state = enter.ended('abort', clock.wallMs(), outcomeOfCancellation('old', 'timed-out'))
    await engine.transact(updateOf(await existingRun(engine, 'old'), { state }))
    await world.sleep(20_000)
    assert.deepEqual(handled(), ['early', 'old'])
  })
})

it('a new handler gets no earlier failure, takes large values, and is deleted with its run', slow, async () => {
  await inWorld(1, async (world, system) => {
    const { work, functions, calls, handled } = newShop()
    const { fail } = system.open(work)
    const earlier = await system.serve(defineWork('shop', functions))
    await assert.rejects(fail.with({ key: 'before' })('a'))
    await earlier.close()
    await system.serve(work)
    const text = 'x'.repeat(100_000)
    await assert.rejects(fail.with({ key: 'large' })(text))
    await world.sleep(12_000)
    assert.deepEqual(handled(), ['large'])
    assert.ok([...calls.values()][0]?.args[0] === text)
    assert.deepEqual(await system.runs.delete('large'), { deleted: 3, kept: [] })
  })
})

it('testRun lets the handlers of a run and of its children finish, or replaces them', async () => {
  const { work, handled } = newShop()
  await assert.rejects(testRun(work.fail, ['a'], { attempts: 2 }).result())
  await testRun(work.call, ['a']).result()
  await testRun(work.sleep, ['a'], { key: 'cancelled' }).cancel()
  const codes: string[] = []
  const steps = { handle: ({ code }: CardumenError) => codes.push(code) }
  await assert.rejects(testRun(work.sleep, ['a'], { key: 'mocked', deadlineMs: 5, steps }).result())
  assert.deepEqual([handled(), codes], [['test', 'test/child'], ['timed-out']])
})
