/**
 * Lets a command join the system as a member, for as long as it runs, with a random name and a tag that identifies it.
 *
 * So a command needs no daemon to talk to: it asks the members directly. Commands that only read do not create a system
 * that does not exist yet.
 */
import type { MemberEntry } from '../kernel/membership.ts'
import { CardumenError } from '../base/cardumen-error.ts'
import { hasState, stateFolderOf, locationOf } from '../node/state-folder.ts'
import type { System } from '../services/system.ts'
import type { StandardOptions } from './command.ts'

export const commandTag = 'command'

/** @throws CardumenError `system-absent`, `state-unwritable`, and the errors of `join`. */
export function joinExisting(options: StandardOptions): Promise<System> {
  const folder = stateFolderOf(options)
  if (!hasState(folder)) throw absent(folder)
  return joinAs(options)
}

/** Also throws `system-absent` if this command is the only member. */
export async function joinRunning(options: StandardOptions): Promise<System> {
  const system = await joinExisting(options)
  if (membersOf(system).length > 0) return system
  await system.close()
  throw absent(system.stateFolder)
}

export async function joinAs(options: StandardOptions): Promise<System> {
  const { join } = await import('../node/join.ts')
  return await join({ ...locationOf(options), tags: { [commandTag]: options.command } })
}

/** The members that are not commands, sorted by name: m2 before m10. */
export function membersOf(system: System): readonly MemberEntry[] {
  return system
    .members()
    .filter((entry) => entry.tags[commandTag] === undefined)
    .toSorted((left, right) => byName({ name: left.id }, { name: right.id }))
}

/** The service names in use, except those that only short-lived commands serve. */
export function namesOf(system: System): readonly string[] {
  const lasting = new Set(membersOf(system).map((entry) => entry.address))
  const { member } = system
  return member.names().filter((name) => member.servers(name).some((server) => lasting.has(server.address)))
}

export function byName(left: { readonly name: string }, right: { readonly name: string }): number {
  return left.name.localeCompare(right.name, 'en', { numeric: true })
}

export function unknownMember(name: string | undefined): CardumenError {
  return new CardumenError('name-unknown', `No member is named "${name}".`, { hint: '"cardumen status" lists them.' })
}

export function absent(folder: string): CardumenError {
  return new CardumenError('system-absent', `Nothing is running in ${folder}.`)
}
