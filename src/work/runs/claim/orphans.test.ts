/** What becomes of the runs of an owner that closes or is gone. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../../test/support/effort.ts'
import type { Signal } from '../../../base/signal.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../../system/system.ts'
import { step } from '../../node/imported-step.ts'
import type { RunHandle, StartOptions } from '../../run-types.ts'
import { defineWork } from '../../functions/interface.ts'
import { stuckRuns } from '../read/run-survey.ts'

interface Bed {
  readonly system: System
  readonly run: RunHandle
  /** Starts a worker, and closes it or its work in the middle of the step. */
  readonly cutOff: (what?: 'system' | 'work') => Promise<void>
  /** Starts a worker on which the step ends after a second. */
  readonly serve: () => Promise<unknown>
}

function play(options: StartOptions, once: boolean, director: (bed: Bed) => Promise<void>): Promise<void> {
  let begun = 0
  const workOn = (system: System, ms: number) => {
    const encode = ({ signal }: { signal: Signal }): Promise<void> => {
      begun++
      return system.sleep(ms, { signal })
    }
    return defineWork('films', {
      render: () => step('encode', encode, { once }),
    })
  }
  return playOnHosts(
    (world) =>
      world.on('m2', async (system) => {
        const run = await system.open(workOn(system, 0)).render.with(options).start()
        const cutOff: Bed['cutOff'] = async (what = 'system') => {
          const before = begun
          const served = await world.on('m1', (own) => own.serve(workOn(own, 600_000)))
          await world.until(() => begun > before, { withinMs: 5_000, what: 'the step begins' })
          if (what === 'work') await world.on('m1', () => served.close({ timeoutMs: 0 }))
          await world.on('m1', (own) => own.close({ timeoutMs: what === 'work' ? 1_000 : 0 }))
          world.crash('m1')
          await world.restart('m1')
        }
        await director({ system, run, cutOff, serve: () => system.serve(workOn(system, 1_000)) })
      }),
    { members: 2 },
  )
}

describe('a close in the middle of a step', notQuick, () => {
  for (const what of ['system', 'work'] as const)
    it(`of the ${what} stops no run, and is reported if it repeats`, () =>
      play({ crashes: 2, queue: '/queues/films' }, false, async ({ system, run, cutOff, serve }) => {
        for (let count = 1; count <= 6; count++) {
          await cutOff(what)
          assert.equal((await run.describe()).state, 'ready')
          const stuck = await stuckRuns(system.internals.member.engine, Infinity, () => Promise.resolve(undefined))
          assert.equal(stuck.length, Number(count >= 5 && what === 'system'))
        }
        await serve()
        assert.match((await run.describe()).problem ?? '', /cut off 6 times/)
        await run.result()
        assert.equal((await run.describe()).problem, undefined)
      }))

  it('is not among the problems of the system while the run would survive as many crashes', () =>
    play({ crashes: Infinity }, false, async ({ system, cutOff }) => {
      for (let count = 0; count < 5; count++) await cutOff()
      assert.deepEqual(await stuckRuns(system.internals.member.engine, Infinity, () => Promise.resolve(undefined)), [])
    }))

  it('stops a run with "crashes: 1"', () =>
    play({ crashes: 1 }, false, async ({ run, cutOff, serve }) => {
      await cutOff()
      await serve()
      await assert.rejects(run.result(), { code: 'run-stopped' })
    }))

  it('counts as a crash for the run that has caused it, and for no other', () => {
    const workOn = (system: System, isFatal: boolean) =>
      defineWork('films', {
        render: (isBad: boolean) =>
          step('encode', async ({ signal }) => {
            await system.sleep(1_000)
            if (isBad) void system.close({ timeoutMs: 0 })
            if (isFatal) await system.sleep(600_000, { signal })
          }),
      })
    return playOnHosts(
      (world) =>
        world.on('m2', async (system) => {
          const render = system.open(workOn(system, false)).render.with({ crashes: 2 })
          const [bad, good] = [await render.start(true), await render.start(false)]
          for (let count = 0; count < 2; count++) {
            await world.on('m1', (own) => own.serve(workOn(own, true)))
            await system.sleep(30_000)
            world.crash('m1')
            await world.restart('m1')
          }
          await system.serve(workOn(system, false))
          await assert.rejects(bad.result(), { code: 'run-stopped' })
          await good.result()
        }),
      { members: 2 },
    )
  })

  it('does not repeat a step that is marked once', () =>
    play({}, true, async ({ run, cutOff, serve }) => {
      await cutOff()
      await serve()
      await assert.rejects(run.result(), /cut off|interrupted/)
    }))
})
