/** Whose a program is, for the commands that reach it by its key or its process id. */
import { someOf } from '../../admin/units.ts'
import { oneLine } from '../../base/safe-text.ts'
import { personName } from '../../os/user-name.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import type { Detached } from '../../compute/detached/inspect.ts'
import { personOf, workName } from '../../compute/detached/interface.ts'
import type { RunSummary } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import { note, styledError } from '../shell/terminal.ts'

export function isColleague(person: string | undefined): person is string {
  return person !== undefined && person !== '' && person !== personName()
}

function noteOwner({ name, program, sweep }: Detached): void {
  noteColleague(name, sweep === undefined ? 'program' : 'sweep', personOf(program))
}

export function noteColleague(name: string, kind: string, person: string | undefined): void {
  if (isColleague(person)) note(styledError('yellow', oneLine(`${name} is a ${kind} of ${person}.`)))
}

/**
 * Like `noteOwner`, for names that may not be those of programs. Each colleague gets one line.
 * @returns whether any of them is a colleague's.
 */
export async function noteOwners(system: System, names: readonly string[]): Promise<boolean> {
  const { findDetached } = await import('../../compute/detached/inspect.ts')
  const programs: Detached[] = []
  for (const name of new Set(names)) {
    // The command itself reports a run that cannot be read.
    const found = await findDetached(system, name).catch(() => undefined)
    if (found !== undefined) programs.push(found)
  }
  for (const [person, theirs] of Map.groupBy(programs, ({ program }) => personOf(program))) {
    const [first, second] = theirs
    if (first !== undefined && second === undefined) noteOwner(first)
    else if (isColleague(person))
      note(styledError('yellow', oneLine(`${someOf(theirs.map(({ name }) => name))} are programs of ${person}.`)))
  }
  return programs.some(({ program }) => isColleague(personOf(program)))
}

/** The name of the detached program that a run is, or whose item or child it is. */
export function programNameOf({ key, module, parent, tags }: RunSummary): string | undefined {
  if (module !== workModuleOf(workName)) return undefined
  return parent === undefined && tags?.includes(workName) === true ? key : (parent ?? key).replace(/\/\d+$/, '')
}
