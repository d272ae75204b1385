/**
 * Advice that works only on one host, and for the account that runs its members.
 *
 * Elsewhere its commands would fail, stop a healthy host, or make a new host of the reader's account. So they are among a
 * problem's `commands` only for a reader who is in that place.
 */
import { isDaemon } from '../../kernel/member-role.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import { isHostFolder } from '../../core/node/local/state-folder.ts'
import { userName } from '../../os/user-name.ts'
import type { System } from '../../system/system.ts'
import type { Problem } from './system-problem.ts'

interface Account {
  readonly host: string
  /** Left out if nothing has recorded it. */
  readonly user?: string | undefined
}

export function onHost(system: System, found: Problem, { host, user }: Account, commands: readonly string[]): Problem {
  const reader = ownEntryOf(system)
  const isHere = reader?.host === host && [undefined, userName(), reader.user].includes(user)
  const offered = isHere ? [...found.commands, ...commands] : found.commands
  if (isHere && !isHostFolder(system.stateFolder)) return { ...found, commands: offered }
  const account = user === undefined ? 'the account that runs its members' : `the user ${user}`
  const quoted = commands.map((command) => `"${command}"`).join(', and then ')
  const next = `${found.next} On the host ${host}, as ${account}, run ${quoted}.`
  return { ...found, next, commands: offered, onHost: { host, user, commands } }
}

/** A daemon that is no longer a member is known only to its own host. */
export function placeOfMember(system: System, name: string): Account {
  const { host = '', user } = system.members().find(({ id }) => id === name) ?? ownEntryOf(system) ?? {}
  // A program of the pool is listed under its submitter, but runs as its daemon's account.
  return { host, user: allDaemonsOf(system).find((daemon) => daemon.host === host)?.user ?? user }
}

/** A plain `up` starts one daemon per core, which may be more than the host had, or too few to reach these names. */
export function upCommandFor(daemons: readonly string[], added = 0): string {
  const numbers = daemons.map((name) => Number(/(?:^|\.)m(\d+)$/.exec(name)?.[1] ?? 0))
  const members = Math.max(0, ...numbers) + added
  return members === 0 ? 'cardumen up' : `cardumen up --members ${members}`
}

export function allDaemonsOf(system: System): MemberEntry[] {
  return system.members().filter(isDaemon)
}

export function ownEntryOf(system: System): MemberEntry | undefined {
  return system.members().find(({ address }) => address === system.internals.member.address)
}
