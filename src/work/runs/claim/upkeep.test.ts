/** Timers between workers whose clocks differ, in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { notQuick, slow } from '../../../../test/support/effort.ts'
import { truth } from '../../../kernel/schemas.ts'
import { step } from '../../node/imported-step.ts'
import { memberScenario } from '../../../simulator/members/member-scenario.ts'
import type { World } from '../../../simulator/members/world.ts'
import { nodeSurroundings } from '../../../simulator/node/surroundings.ts'
import { defineWork } from '../../functions/interface.ts'

it('a run that is due by a fast clock waits for the clock of its worker, or for a message', notQuick, async () => {
  let executions = 0
  const work = defineWork('waits', {
    wait() {
      executions++
      return step.receive('note', truth(), { timeoutMs: 30_000 })
    },
  })
  const direct = async (world: World): Promise<void> => {
    world.inject({ kind: 'clock-jump', member: 'm2', jumpMs: 60_000, atMs: 0 })
    await world.on('m2', (system) => system.serve(work, { queues: ['/queues/other'] }))
    await world.on('m1', async (system) => {
      await system.serve(work)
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

it('delays and sleeps last their time after the clock of the system has stepped either way', slow, async () => {
  const work = defineWork('naps', { nap: () => step.sleep('nap', 3_000) })
  const direct = async (world: World): Promise<void> => {
    for (const member of ['m1', 'm2']) await world.on(member, (system) => system.serve(work))
    await world.on('m3', async (system) => {
      const { nap } = system.open(work)
      const crossing = []
      for (const direction of [-1, 1, 1, -1]) {
        crossing.push(await nap.with({ delayMs: 1_000 }).start())
        await world.sleep(world.random.below(4_000))
        const jumpMs = direction * (2_000 + world.random.below(40_000))
        for (const member of world.names) world.inject({ kind: 'clock-jump', member, jumpMs, atMs: 0 })
        const beganMs = system.clock.now()
        await (await nap.with({ delayMs: 2_000 }).start()).result({ timeoutMs: 6_000 })
        assert.ok(system.clock.now() - beganMs > 4_990)
      }
      for (const run of crossing) await run.result({ timeoutMs: 50_000 })
    })
  }
  for (let seed = 1; seed <= 6; seed++) {
    const plan = { seed, members: 3, durationMs: 120_000, faults: [] }
    const report = await memberScenario({ name: 'steps', members: 3 }, direct).run(plan, nodeSurroundings())
    assert.deepEqual(report.violations, [])
  }
})
