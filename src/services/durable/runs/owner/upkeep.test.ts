/** Timers between workers whose clocks differ, in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { notQuick } from '../../../../../test/support/effort.ts'
import { truth } from '../../../../kernel/schemas.ts'
import { step } from '../../../../node/jobs/step.ts'
import { memberScenario } from '../../../../simulator/members/member-scenario.ts'
import type { World } from '../../../../simulator/members/world.ts'
import { nodeSurroundings } from '../../../../simulator/node/surroundings.ts'
import { defineWork, type ServeWorkOptions } from '../../work/interface.ts'

it('a run that is due by a fast clock waits for the clock of its worker, or for a message', notQuick, async () => {
  const work = defineWork('waits', { wait: () => step.receive('note', truth(), { timeoutMs: 30_000 }) })
  let executions = 0
  const around: ServeWorkOptions['around'] = () => executions++
  const direct = async (world: World): Promise<void> => {
    world.inject({ kind: 'clock-jump', member: 'm2', jumpMs: 60_000, atMs: 0 })
    await world.on('m2', (system) => system.serve(work, { queues: ['/queues/other'] }))
    await world.on('m1', async (system) => {
      await system.serve(work, { around })
      const run = await system.open(work).wait.with({ queue: '/queues/waits' }).start()
      await world.sleep(3_000)
      assert.deepEqual(
        [(await world.on('m2', ({ runs }) => runs.get(run.key).describe())).state, executions],
        ['ready', 1],
      )
      await run.send('note', true)
      assert.equal(await run.result({ timeoutMs: 2_000 }), true)
    })
  }
  const plan = { seed: 1, members: 2, durationMs: 10_000, faults: [] }
  const report = await memberScenario({ name: 'clocks', members: 2 }, direct).run(plan, nodeSurroundings())
  assert.deepEqual(report.violations, [])
})
