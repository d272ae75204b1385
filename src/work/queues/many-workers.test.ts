/** Many workers that claim from one queue, in a simulated world and its virtual time. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough, slow } from '../../../test/support/effort.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../system/system.ts'
import { defineWork } from '../functions/interface.ts'

const workers = Array.from({ length: isThorough ? 50 : 20 }, (_, number) => `w${number}`)
const slots = 2
const durationsMs = Array.from({ length: 8 * workers.length }, (_, number) => 500 + ((number * 7_919) % 1_000))

for (const [kind, limits] of Object.entries({ without: {}, with: { concurrency: 200, perGroup: 4 } }))
  it(`${workers.length} workers keep their slots busy from a queue ${kind} limits`, slow, (context) => {
    const beginningsMs: number[] = []
    let failedClaims = 0
    return playOnHosts(
      async (world) => {
        const workOn = (system: System) =>
          defineWork('jobs', { job: (ms: number) => beginningsMs.push(world.nowMs) && system.sleep(ms) })
        await world.on('adder', async (system) => {
          const job = system.open(workOn(system)).job.with({ queue: system.queue('/queues/q', limits) })
          await system.queue('/queues/q').pause()
          await job.startMany(durationsMs, (_, number) => ({ group: String(number % 97) }))
        })
        for (const name of workers) {
          const { engine } = world.system(name).internals.member
          const transact = engine.transact.bind(engine)
          engine.transact = async (transaction) => {
            const result = await transact(transaction)
            if (!result.succeeded) failedClaims++
            return result
          }
          await world.on(name, (system) => system.serve(workOn(system), { concurrency: slots }))
        }
        await world.on('adder', (system) => system.queue('/queues/q').resume())
        await world.until(() => beginningsMs.length === durationsMs.length, { withinMs: 120_000 })
        const allSlots = workers.length * slots
        const idealMs = ((durationsMs.length - allSlots / 2) * 1_000) / allSlots
        const share = idealMs / (Math.max(...beginningsMs) - Math.min(...beginningsMs))
        const failures = failedClaims / durationsMs.length
        context.diagnostic(`${share.toFixed(2)} of the ideal rate, ${failures.toFixed(2)} failed claims for each job`)
        assert.ok(share > 0.85 && failures < 3, `${share} ${failures}`)
      },
      { members: [...workers, 'adder'], hosts: 1, sites: 1 },
    )
  })
