/** Submits a program from this process. It adds what the pure client cannot know: the person, and the local files. */
import { hostname } from 'node:os'
import { personName } from '../../../os/user-name.ts'
import { detach, type DetachOptions, type ScriptSource } from '../../detached/client.ts'
import type { System } from '../../../system/system.ts'
import { resolvedGang } from './mpi/mpi-request.ts'
import { prepareOutput } from './output-pattern.ts'

/** Like `detach`. */
export async function detachFromHere(
  system: System,
  file: string,
  given: Omit<DetachOptions, 'submitter'>,
  readScript: ScriptSource,
): Promise<string> {
  const gang = given.gang && (await resolvedGang(system, given.gang, given))
  return await detach(
    system,
    file,
    { ...given, gang, submitter: submitterOf(system) },
    { readScript, prepare: (program) => prepareOutput(system, program, given) },
  )
}

export function submitterOf(system: System): string {
  const { host = hostname() } =
    system.members().find(({ address }) => address === system.internals.member.address) ?? {}
  return `${personName()}@${host}`
}
