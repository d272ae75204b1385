/**
 * What an owner tells an execution about its code, and how cancellations and deadlines reach runs whose code is gone.
 * In a simulated world, `m1` and `m3` may serve a work, and `m2` steers its runs.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineWork, pinned, type RunHandle, type StartOptions, step, type System } from 'cardumen'
import { simulate, type World } from 'cardumen/simulate'
import { z } from 'zod'
import type { ExecutionRequest } from '../../src/work/model/journal.ts'
import { WorkExecutor } from '../../src/work/functions/server.ts'
import { enter, updateOf } from '../../src/work/runs/client.ts'
import { existingRun } from '../../src/work/runs/state/rows.ts'

type Flow = () => Promise<unknown>

class Stage {
  /** For each execution, how its code relates to the run's, and whether the last was cut off. */
  readonly told: string[] = []
  readonly log: string[] = []
  readonly world: World
  readonly #system: System

  constructor(world: World, system: System) {
    this.world = world
    this.#system = system
  }

  /** The work has the same digest whatever `flow` does, as if a helper had changed. */
  serve(member: string, flow: Flow, release?: string) {
    const functions = { flow: () => flow(), fixed: pinned(() => flow()), child: () => this.guarded(() => this.nap()) }
    return this.world.on(member, (system) => {
      system.internals.work.versions.release = release
      return system.serve(defineWork('shop', functions))
    })
  }

  get shop() {
    return this.#system.open(defineWork<Record<'flow' | 'fixed' | 'child', Flow>>('shop'))
  }

  async start(name: 'flow' | 'fixed', options: StartOptions = {}): Promise<RunHandle> {
    const run = await this.shop[name].with({ key: 'k', ...options }).start()
    await this.world.sleep(1_000)
    return run
  }

  async go(run: RunHandle): Promise<void> {
    await run.send('go', true)
    await this.world.sleep(1_000)
  }

  async stateOf(key: string): Promise<string> {
    return (await this.#system.runs.get(key).describe()).state
  }

  nap(): Promise<void> {
    return step.sleep('nap', 1e9)
  }

  async guarded(flow: Flow): Promise<void> {
    try {
      await flow()
    } finally {
      await step.cleanup(() => step('undo', () => this.log.push(`undo ${step.run.key}`)))
    }
  }
}

function play(name: string, director: (stage: Stage) => Promise<void>): void {
  it(name, async ({ mock }) => {
    await simulate({ members: 3, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', async (system) => {
        const stage = new Stage(world, system)
        const execute: WorkExecutor['execute'] = Reflect.get(WorkExecutor.prototype, 'execute')
        const spy = mock.method(
          WorkExecutor.prototype,
          'execute',
          function (this: WorkExecutor, run: ExecutionRequest, events: Parameters<typeof execute>[1]) {
            stage.told.push(run.wasCutOff === true ? `${run.code}, cut off` : run.code)
            return execute.call(this, run, events)
          },
        )
        await director(stage).finally(() => spy.mock.restore())
      }),
    )
  })
}

async function receiveThrice(): Promise<void> {
  for (let round = 0; round < 3; round++) await step.receive('go', z.boolean())
}

describe('the code of a work', () => {
  const cases = [
    ['is unknown to a later serving in the same process', undefined, 'm1', undefined, 'unknown'],
    ['is unknown to another process', undefined, 'm3', undefined, 'unknown'],
    ['is the same in another process of the release', '2', 'm3', '2', 'same'],
    ['has changed in a later release', '2', 'm3', '3', 'changed'],
    ['is older in a rollback', '2', 'm3', '1', 'older'],
  ] as const
  for (const [fact, release, member, nextRelease, relation] of cases)
    play(fact, async (stage) => {
      const first = await stage.serve('m1', receiveThrice, release)
      const run = await stage.start('flow')
      await stage.go(run)
      await stage.world.on('m1', () => first.close())
      await stage.serve(member, receiveThrice, nextRelease)
      await stage.go(run)
      assert.deepEqual(stage.told, ['same', 'same', relation])
    })

  play('stays unknown once two servings have recorded steps', async (stage) => {
    await stage.serve('m1', receiveThrice)
    const run = await stage.start('flow')
    const second = await stage.serve('m1', receiveThrice)
    await stage.go(run)
    await stage.world.on('m1', () => second.close())
    await stage.go(run)
    assert.deepEqual(stage.told, ['same', 'unknown', 'unknown'])
  })

  for (const options of [{}, { queue: '/queues/q' }])
    play(`that diverges from itself fails its run, with ${JSON.stringify(options)}`, async (stage) => {
      let calls = 0
      await stage.serve('m1', async () => {
        await step(`charge ${calls++}`, () => stage.log.push('charged'))
        await step.sleep('pause', 5_000)
      })
      await assert.rejects((await stage.start('flow', options)).result(), { code: 'run-diverged' })
      assert.deepEqual(stage.log, ['charged'])
    })

  for (const release of ['2', undefined])
    play(
      `that does not fit is not tried at once by a new process ${release ? 'of its release' : 'without a release'}`,
      async (stage) => {
        const first = await stage.serve('m1', receiveThrice, release && '1')
        const run = await stage.start('flow')
        await stage.world.on('m1', () => first.close())
        await stage.serve('m1', () => Promise.resolve(), release)
        await stage.go(run)
        await stage.serve('m3', () => Promise.resolve(), release)
        await stage.world.sleep(5_000)
        assert.deepEqual([await stage.stateOf('k'), stage.told.length], ['stopped', 2])
      },
    )
})

describe('a run was cut off', () => {
  const slowly = (stage: Stage) => async (): Promise<void> => {
    await step('slow', () => stage.world.sleep(stage.log.push('begun') === 1 ? 8_000 : 10))
    await receiveThrice()
  }
  const endings: Record<string, (stage: Stage, close: (timeoutMs: number) => Promise<void>) => unknown> = {
    'if its member has crashed': ({ world }) => world.crash('m1'),
    'if its work was closed too soon': (_, close) => close(100),
    'if its system was closed too soon': ({ world }) =>
      void world.on('m1', (system) => system.close({ timeoutMs: 100 })).catch(() => undefined),
  }
  for (const [when, end] of Object.entries(endings))
    play(`${when}, until it records a step`, async (stage) => {
      const first = await stage.serve('m1', slowly(stage), '1')
      const run = await stage.start('flow')
      await end(stage, (timeoutMs) => stage.world.on('m1', () => first.close({ timeoutMs })))
      await stage.serve('m3', slowly(stage), '1')
      while ((await stage.stateOf('k')) !== 'waiting') await stage.world.sleep(500)
      await stage.go(run)
      assert.deepEqual(stage.told, ['same', 'unknown, cut off', 'same'])
    })

  play('also after a later owner has given it up without a record', async (stage) => {
    const flow = async (): Promise<void> => {
      await step('first', () => true)
      await slowly(stage)()
    }
    await stage.serve('m1', flow, '1')
    await stage.start('flow')
    stage.world.crash('m1')
    await stage.serve('m3', () => Promise.resolve(), '2')
    while ((await stage.stateOf('k')) !== 'stopped') await stage.world.sleep(500)
    await stage.serve('m2', flow, '3')
    await stage.world.sleep(1_000)
    assert.deepEqual(stage.told, ['same', 'changed, cut off', 'changed, cut off'])
  })

  play('not if its step could finish before the close', async (stage) => {
    const first = await stage.serve('m1', slowly(stage), '1')
    await stage.start('flow')
    await stage.world.on('m1', () => first.close({ timeoutMs: 20_000 }))
    await stage.serve('m3', slowly(stage), '1')
    await stage.world.sleep(1_000)
    assert.deepEqual(stage.told, ['same', 'same'])
  })
})

for (const code of ['cancelled', 'timed-out'])
  describe(code === 'cancelled' ? 'a cancellation' : 'a deadline', () => {
    const deadlineMs = code === 'cancelled' ? Infinity : 20_000
    const parent = (stage: Stage) => () => stage.guarded(() => step.call('child', stage.shop.child))

    /** Starts a parent and its child on release 1, which then goes away. */
    async function orphaned(stage: Stage, name: 'flow' | 'fixed', options?: StartOptions): Promise<RunHandle> {
      const first = await stage.serve('m1', parent(stage), '1')
      const run = await stage.start(name, { deadlineMs, ...options })
      await stage.world.on('m1', () => first.close())
      return run
    }

    for (const options of [{}, { queue: '/queues/q' }])
      play(
        `ends a pinned run and its child when only other code is alive, with ${JSON.stringify(options)}`,
        async (stage) => {
          const run = await orphaned(stage, 'fixed', options)
          await stage.serve('m3', parent(stage), '2')
          if (code === 'cancelled') await run.cancel()
          await assert.rejects(run.result({ timeoutMs: 40_000 }), { code, message: /could not clean up.*release 1/ })
          await stage.world.sleep(10_000)
          assert.deepEqual([await stage.stateOf('k/child'), stage.log], ['cancelled', []])
        },
      )

    for (const name of ['flow', 'fixed'] as const)
      play(
        `waits with the cleanup of ${name} while no code is alive, and for a release that restarts`,
        async (stage) => {
          const run = await orphaned(stage, name)
          if (code === 'cancelled') await run.cancel()
          await stage.world.sleep(100_000)
          await stage.serve('m3', parent(stage), '2')
          await stage.world.sleep(2_000)
          await stage.serve('m1', parent(stage), '1')
          await assert.rejects(run.result({ timeoutMs: 40_000 }), { code })
          assert.deepEqual(stage.log, ['undo k/child', 'undo k'])
        },
      )

    play('ends a pinned run whose older row is set aside', async (stage) => {
      const run = await orphaned(stage, 'fixed')
      if (code === 'cancelled') await run.cancel()
      await stage.world.on('m2', async ({ internals: { member } }) => {
        const state = enter.waiting('delay', undefined, { trouble: 'It is pinned.', isMisfit: true })
        await member.engine.transact(updateOf(await existingRun(member.engine, 'k'), { state }))
      })
      await stage.serve('m3', parent(stage), '2')
      await assert.rejects(run.result({ timeoutMs: 40_000 }), { code, message: /could not clean up/ })
    })

    play('ends a stopped run, whose child cleans up', async (stage) => {
      const first = await stage.serve('m1', () => Promise.all([parent(stage)(), step.sleep('short', 3_000)]), '1')
      const run = await stage.start('flow', { deadlineMs })
      await stage.world.on('m1', () => first.close())
      await stage.serve('m3', () => Promise.resolve(), '2')
      await assert.rejects(run.result(), { code: 'run-stopped' })
      if (code === 'cancelled') await run.cancel()
      await stage.world.sleep(30_000)
      await assert.rejects(run.result(), { code, message: /clean/ })
      assert.deepEqual([await stage.stateOf('k/child'), stage.log], ['cancelled', ['undo k/child']])
    })
  })

describe('a retry', () => {
  const charge = (stage: Stage): Promise<unknown> =>
    step('charge', () => (stage.log.includes('up') ? 'paid' : Promise.reject(new Error('The bank is away.'))))

  play('is refused after a cleanup, also with its parent, until it is forced', async (stage) => {
    const saga = (): Promise<void> => stage.guarded(() => step('book', () => 0).then(() => charge(stage)))
    const shop = defineWork('trips', {
      saga,
      middle: (): Promise<void> => step.call('saga', shop.saga),
      parent: (): Promise<void> => step.call('middle', shop.middle),
    })
    await stage.world.on('m1', (system) => system.serve(shop))
    await stage.world.on('m2', async (system) => {
      const parent = await system.open(shop).parent.with({ key: 'k' }).start()
      const child = system.runs.get('k/middle/saga')
      await assert.rejects(parent.result())
      await assert.rejects(child.result(), { hint: /may have undone/ })
      stage.log.push('up')
      assert.equal(await child.retry(), false)
      assert.equal(await parent.retry(), false)
      assert.equal(await system.runs.get('k/middle').retry({ force: true }), false)
      await assert.rejects(parent.result(), /The bank is away/)
      assert.equal(await child.retry({ force: true }), true)
      await child.result()
      assert.equal(await parent.retry(), true)
      await parent.result()
    })
  })

  for (const hasCleanup of [false, true])
    play(
      `of step.all ${hasCleanup ? 'leaves a child that has cleaned up' : 'continues a cancelled child'}`,
      async (stage) => {
        const stay = () => step('book', () => 0).then(() => step.sleep('stay', 5_000))
        const trips = defineWork('trips', { hotel: () => (hasCleanup ? stage.guarded(stay) : stay()) })
        await stage.world.on('m1', (system) => system.serve(trips))
        const pay = () => step.sleep('think', 500).then(() => charge(stage))
        await stage.serve('m1', () => step.all('trip', { hotel: () => step.call('it', trips.hotel), pay }))
        const run = await stage.start('flow')
        await assert.rejects(run.result(), /The bank is away/)
        stage.log.push('up')
        assert.equal(await run.retry(), !hasCleanup)
        assert.equal(await run.retry({ force: true }), false)
        await stage.world.sleep(10_000)
        assert.equal(await stage.stateOf('k/trip.hotel.it'), hasCleanup ? 'cancelled' : 'done')
      },
    )

  play('of a cancelled run leaves the child that had lost its race', async (stage) => {
    const trips = defineWork('trips', {
      hotel: () => stage.nap().catch(() => step.cleanup(() => step.sleep('cleanup', 5_000))),
    })
    await stage.world.on('m1', (system) => system.serve(trips))
    const late = () => step.sleep('limit', 500)
    await stage.serve('m1', () => step.race('trip', { hotel: () => step.call('it', trips.hotel), late }))
    const run = await stage.start('flow')
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.equal(await run.retry(), true)
    await run.result({ timeoutMs: 10_000 })
    assert.equal(await stage.stateOf('k/trip.hotel.it'), 'cancelled')
  })

  play('is false if the function only throws again, and true once its code is fixed', async (stage) => {
    let isFixed = false
    await stage.serve('m1', () => step('book', () => 0).then(() => assert.ok(isFixed)))
    const run = await stage.start('flow')
    assert.equal(await run.retry(), false)
    isFixed = true
    assert.equal(await run.retry(), true)
    await run.result()
  })

  play('is false for a run that only lacks a worker', async (stage) => {
    assert.equal(await (await stage.start('flow')).retry(), false)
  })
})
