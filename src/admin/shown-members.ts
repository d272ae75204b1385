/** The members that an operator is shown. A command joins as a member too, in a role of its own. */
import { ownLevel } from '../base/version.ts'
import { isCommand, isUnlisted } from '../kernel/member-role.ts'
import type { MemberEntry } from '../kernel/membership.ts'
import type { System } from '../system/system.ts'

/** The members that are neither commands nor consoles, sorted by name: m2 before m10. */
export function membersOf(system: Pick<System, 'members'>): readonly MemberEntry[] {
  return system
    .members()
    .filter((entry) => !isCommand(entry) && !isUnlisted(entry))
    .toSorted((left, right) => byName({ name: left.id }, { name: right.id }))
}

/** The names of the members that run an earlier release. They include commands, such as mounts. */
export function olderMembersOf(system: System): string[] {
  const { member } = system.internals
  const older = member.members().filter(({ address }) => (member.levelOf(address) ?? Infinity) < ownLevel)
  return older.map(({ id }) => id).sort()
}

/** The service names in use, except those that only short-lived commands serve. */
export function namesOf(system: System): readonly string[] {
  const lasting = new Set(membersOf(system).map((entry) => entry.address))
  const { member } = system.internals
  return member.names().filter((name) => member.servers(name).some((server) => lasting.has(server.address)))
}

export function byName(left: { readonly name: string }, right: { readonly name: string }): number {
  return left.name.localeCompare(right.name, 'en', { numeric: true })
}
