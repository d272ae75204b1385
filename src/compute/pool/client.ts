/** What the runs of detached programs, their supervisors and the commands use of the pool. */
import type { System } from '../../system/system.ts'
import type { PoolProgram, Where } from './interface.ts'
import { timesIn } from './allocate-hosts.ts'
import { ableDaemons, survey } from './host-survey.ts'

export { awaitRoom, requestIdOf, requestOf, reserveAtOnce } from './admission.ts'
export {
  leaveLine,
  readLedger,
  readLine,
  readReservation,
  release,
  type Request,
  type Reservation,
  type Ticket,
} from './reservations.ts'
export { type Amounts, amountsText, freeOn } from './allocate-hosts.ts'
export { ableDaemons, offersOf, preferring, sharedSurvey } from './host-survey.ts'
export { TimeSlices } from './time-slices.ts'
export { takeTurn } from './turns.ts'

/**
 * Refuses a program that the hosts could not run even if they were idle. Resolves to how often it fits into them.
 * @throws CardumenError `executable-unavailable`, `name-unknown`.
 */
export async function checkPlaceable(system: System, program: PoolProgram, where: Where): Promise<number> {
  if (program.needs === undefined) {
    await ableDaemons(system, program, where)
    return Infinity
  }
  const { demand, capacities } = await survey(system, program, where)
  return [...capacities.values()].reduce((sum, capacity) => sum + timesIn(demand.needs, capacity), 0)
}
