/** The workload of `world.clients`: clients that act side by side, and one history of what they did. */
import { checkNumber } from '../../base/option-checks.ts'
import { invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { textOf } from '../../base/thrown.ts'
import type { HistoryRecorder } from '../checkers/history-recorder.ts'
import type { World, WorldClient } from './world.ts'

const pauseMsMaxDefault = 50

export async function driveClients(world: World, clients: readonly WorldClient[]): Promise<HistoryRecorder> {
  if (!areClients(clients)) throw invalidOption('clients', textOf(clients), 'a list of { member, next }')
  const history = world.history()
  const drive = async (client: WorldClient, index: number): Promise<void> => {
    const { member, pauseMsMax = pauseMsMaxDefault } = client
    // Without pauses, virtual time would stand still while the member is down.
    checkNumber('pauseMsMax', pauseMsMax, {
      kind: 'duration',
      excludesLeast: true,
      allowsInfinity: true,
    })
    const name = `${member}.${clients.slice(0, index + 1).filter((each) => each.member === member).length}`
    await repeatOn(world, member, pauseMsMax, async () => {
      const operation = client.next()
      if (typeof operation?.run !== 'function' || typeof operation.f !== 'string')
        throw invalidOption(`The next operation of ${name}`, textOf(operation), 'an object with f and run')
      try {
        await history.record(name, operation, () => world.on(member, (system, life) => operation.run(system, life)))
      } catch (error) {
        if (!isCardumenError(error)) throw error
      }
    })
  }
  await Promise.all(clients.map(drive))
  return history
}

/** Acts after each random pause if the member is up, until the time for faults is over. */
export async function repeatOn(
  world: World,
  member: string,
  pauseMsMax: number,
  act: () => Promise<void>,
): Promise<void> {
  for (;;) {
    await world.sleep(world.random.next() * pauseMsMax)
    if (world.nowMs >= world.durationMs) return
    if (world.isUp(member)) await act()
  }
}

function areClients(given: unknown): boolean {
  return Array.isArray(given) && given.every((each?: Partial<WorldClient>) => typeof each?.next === 'function')
}
