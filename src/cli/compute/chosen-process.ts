/** Finds the process that `cardumen kill` means. Only a process id selects a colleague's. */
import { usageError } from '../../admin/errors.ts'
import { type ListedProgram, locationOf, programName, programsOf } from '../../admin/running-programs.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { Detached } from '../../compute/detached/inspect.ts'
import { personOf } from '../../compute/detached/interface.ts'
import type { System } from '../../system/system.ts'
import { isProcessOf, stateText } from './detached.ts'
import { isColleague, noteColleague } from './program-owners.ts'

/**
 * @param wanted - a process id, `PID@MEMBER` or a file name.
 * @param namesake - the ended detached program with that name.
 * @throws CardumenError `process-unknown`, or `option-invalid` if several have the name.
 */
export async function chosenProcess(system: System, wanted: string, namesake?: Detached): Promise<ListedProgram> {
  const { listed } = await programsOf(system)
  const isRunning = ({ info }: ListedProgram): boolean => info.state !== 'ended'
  const byId = listed.filter((each) => isRunning(each) && [String(each.info.pid), locationOf(each)].includes(wanted))
  const byName = listed.filter((each) => programName(each) === wanted)
  const { listDetached } = await import('../../compute/detached/inspect.ts')
  const detached = byId.length + byName.length > 0 ? await listDetached(system, true) : []
  const personFor = (each: ListedProgram): string | undefined => {
    const known = detached.find((other) => !other.hasEnded && isProcessOf(other, each))
    return known === undefined ? each.info.person : personOf(known.program)
  }
  const own = byName.filter((each) => !isColleague(personFor(each)))
  const found = [...byId, ...own.filter(isRunning)]
  const [first, ...others] = found
  if (first === undefined) throw noProcess(wanted, namesake, byName.filter(isRunning))
  if (others.length > 0) throw severalProcesses(wanted, found)
  const person = personFor(first)
  noteColleague(`${programName(first)} (pid ${first.info.pid})`, 'program', person)
  return first
}

/** @param others - the colleagues' programs with that file name. */
function noProcess(wanted: string, namesake: Detached | undefined, others: readonly ListedProgram[]): CardumenError {
  const ended = namesake === undefined ? '' : ` ${stateText(namesake)}`
  if (others.length === 0)
    return new CardumenError('process-unknown', `No running program has the process id or name "${wanted}".${ended}`)
  return new CardumenError('process-unknown', `No running program of yours is named "${wanted}".${ended}`, {
    hint: oneLine(
      `A colleague runs a file of that name. To signal that, give its process id: ${others.map(locationOf).join(', ')}`,
    ),
  })
}

function severalProcesses(wanted: string, found: readonly ListedProgram[]): CardumenError {
  const isAmbiguous = new Set(found.map((program) => program.info.pid)).size < found.length
  const pids = found.map((program) => (isAmbiguous ? locationOf(program) : program.info.pid)).join(', ')
  return usageError(`${found.length} programs are named "${wanted}": ${pids}.`, 'Give one of the process ids.')
}
