/** A program that waits names the true cause, and continues when that has passed. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import { stuckProgramProblems } from '../../admin/problems/program-problems.ts'
import type { Executable } from '../../scenarios/pool/virtual-daemon.ts'
import { pauseWork, resumeWork } from '../../core/members/work-pause.ts'
import type { System } from '../../system/system.ts'
import { drainedKeyOf } from '../../core/members/drained-hosts.ts'
import { submitHold } from './client.ts'
import { SimulatedPool } from './fixtures/simulated-pool.ts'
import { queuePath } from './interface.ts'

const needs = { cores: 1 }
const pauses = {
  'all work': {
    reason: /All work is paused/,
    sweep: 'waiting',
    begin: (system: System) => pauseWork(system.internals.member),
    end: (system: System) => resumeWork(system.internals.member),
  },
  "the pool's queue": {
    reason: /The queue .* is paused/,
    sweep: 'running',
    begin: (system: System) => system.queue(queuePath).pause(),
    end: (system: System) => system.queue(queuePath).resume(),
  },
} as const

function problemsOf(pool: SimulatedPool): Promise<unknown[]> {
  return pool.on((system) => stuckProgramProblems(system, system.clock.wallMs()))
}

describe('a program that waits', notQuick, () => {
  for (const [what, pause] of Object.entries(pauses))
    it(`names a pause of ${what}, and starts only after it`, () => {
      const started: string[] = []
      const executable: Executable = async (process) => {
        started.push(process.run.key)
        await process.compute(process.run.key === 'first' ? 10_000 : 100)
      }
      return SimulatedPool.play(2, executable, async (pool) => {
        await pool.submit('first', { needs })
        await pool.submit('dependent', { needs, after: [{ name: 'first', acceptsFailure: false }] })
        await pool.reach('first', 'running')
        await pool.reach('dependent', 'waiting', /after first/)
        await pool.on<unknown>(pause.begin)
        await pool.world.sleep(1_000)
        const names = [
          await pool.submit('single', { needs }),
          await pool.submit('gang', { needs, gang: { parts: [{ file: 'gang', ranks: 2, args: [] }] } }),
          await pool.submit('sweep', { needs, items: 2 }),
          'dependent',
        ]
        const held = await pool.on((system) => submitHold(system, 'shell', {}, { needs, submitter: 'ana@laptop' }))
        await pool.reach('first', 'running')
        await pool.reach('first', 'done')
        await pool.world.sleep(20_000)
        assert.deepEqual(started, ['first'])
        for (const name of [...names, held])
          await pool.reach(name, name === 'sweep' ? pause.sweep : 'waiting', pause.reason)
        assert.deepEqual(await problemsOf(pool), [])
        await pool.on<unknown>(pause.end)
        for (const name of names) await pool.reach(name, 'done')
        await pool.reach(held, 'running')
      })
    })

  it('is not one that was running at a pause of all work and has retries left', async () => {
    for (const options of [{}, { needs }]) {
      let starts = 0
      const executable: Executable = async (process) => {
        await process.compute(10_000)
        return ++starts < 3 ? 1 : 0
      }
      await SimulatedPool.play(2, executable, async (pool) => {
        await pool.submit('flaky', { ...options, retries: 2 })
        await pool.reach('flaky', 'running')
        await pool.on<unknown>(pauses['all work'].begin)
        await pool.reach('flaky', 'done')
        assert.equal(starts, 3)
      })
    }
  })

  it('is a problem while no host can run it, unless one is away on purpose', () =>
    SimulatedPool.play(
      2,
      (process) => process.compute(Infinity),
      async (pool) => {
        await pool.submit('wide', { needs, gang: { parts: [{ file: 'wide', ranks: 4, args: [] }] } })
        await pool.reach('wide', 'running')
        pool.world.crash('m2')
        await pool.reach('wide', 'waiting', /its hosts do not offer/)
        await pool.world.sleep(15_000)
        assert.partialDeepStrictEqual(await problemsOf(pool), [{ kind: 'programs-stuck', example: 'wide' }])
        await pool.on(({ internals }) => internals.member.engine.put(drainedKeyOf('h2'), new Uint8Array()))
        assert.deepEqual(await problemsOf(pool), [])
        await pool.on(({ internals }) => internals.member.engine.delete(drainedKeyOf('h2')))
        await pool.world.restart('m2')
        await pool.reach('wide', 'running')
        assert.deepEqual(await problemsOf(pool), [])
      },
    ))
})
