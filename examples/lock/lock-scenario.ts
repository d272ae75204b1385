/**
 * The lock in a simulated world: three clients take numbers while processes pause and messages are delayed.
 *
 *     npm run cardumen -- simulate examples/lock/lock-scenario.ts --seeds 100
 *
 * The claim: no two of them ever get the same number.
 */
import { defineScenario, type Director, type FaultKind, type SimulateOptions, type World } from 'cardumen/simulate'
import { serveCounter, serveLock, type Store } from './servers.ts'
import { takeNumber } from './take-number.ts'

const clients = ['ann', 'bob', 'cid']
/** No member crashes here, because the counter is only in memory. With a counter on disk, add `crash`. */
const faultKinds: readonly FaultKind[] = ['pause', 'slow', 'delay', 'loss', 'break']

export function lockOptions(store: Store): SimulateOptions {
  return {
    name: `lock-${store}`,
    members: ['server', ...clients],
    membersMin: 3,
    durationMs: 5_000,
    faultKinds,
    // Runs when a member starts. Create all its state here, because all members would share module-level variables.
    program: async (system) => {
      if (system.name !== 'server') return
      await serveLock(system)
      await serveCounter(system, store)
    },
  }
}

/** The director makes the clients act while faults occur, and checks their results. */
export const takeNumbers: Director = async (world) => {
  const takers = new Map<number, string>()
  const present = clients.filter((client) => world.names.includes(client))
  await Promise.all(present.map((client) => keepTaking(world, client, takers)))
}

async function keepTaking(world: World, client: string, takers: Map<number, string>): Promise<void> {
  while (world.nowMs < world.durationMs) {
    const number = await world.on(client, takeNumber)
    const other = takers.get(number)
    world.expect(other === undefined, 'unique-numbers', `${client} got number ${number}, which ${other} had got before`)
    takers.set(number, client)
    await world.sleep(world.random.next() * 100)
  }
}

export const scenario = defineScenario(lockOptions('trusting'), takeNumbers)
