/**
 * What kind of process a member is. The role is stored in its row, so no tag of a program changes how it is treated.
 *
 * The product's own members also have the tag `command` or `daemon`, by which people and programs can select them.
 */

/** Labels of a member, which people see and `on` can select. */
export type Tags = Readonly<Record<string, string | number>>

/**
 * A program is a user's. A command is short-lived, like the member of a job thread. A mount is the command that serves a
 * mounted folder.
 */
export type MemberRole = 'program' | 'command' | 'daemon' | 'mount'

/** A member's row or entry. */
interface Described {
  readonly role?: string | undefined
  readonly tags?: Tags | null | undefined
}

const roles: readonly MemberRole[] = ['program', 'command', 'daemon', 'mount']

/** A role that this release does not know counts as that of a program. */
export function roleOf({ role }: Described): MemberRole {
  return roles.find((each) => each === role) ?? 'program'
}

export function roleOfCommand(command: string): MemberRole {
  return command === 'mount' ? 'mount' : 'command'
}

export function isDaemon(member: Described): boolean {
  return roleOf(member) === 'daemon'
}

/** Mounts count as commands. */
export function isCommand(member: Described): boolean {
  const role = roleOf(member)
  return role === 'command' || role === 'mount'
}

/** A program that only serves a console may ask to be left out of the lists. The tag changes nothing else. */
export function isUnlisted(member: Described): boolean {
  return member.tags?.['command'] === 'console'
}

/** The name of the command, such as `console`. */
export function commandOf(member: Described): string | undefined {
  return isCommand(member) ? String(member.tags?.['command']) : undefined
}

/** The tags that the product has set, such as a daemon's `threads`. A program has none, whatever its labels are called. */
export function productTagsOf(member: Described): Tags {
  return (roleOf(member) !== 'program' && member.tags) || {}
}

export function tagsOfRole(role: MemberRole, command: string = role): Tags {
  if (role === 'program') return {}
  return role === 'daemon' ? { daemon: 1 } : { command }
}
