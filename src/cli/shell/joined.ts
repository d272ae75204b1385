/**
 * Lets a command join the system as a member, for as long as it runs, with a random name and the role of a command.
 *
 * So a command needs no daemon to talk to: it asks the members directly. Commands that only read do not create a system
 * that does not exist yet.
 */
import { membersOf } from '../../admin/shown-members.ts'
import { commandOf } from '../../kernel/member-role.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { refuseNewBesideJoined } from '../../core/node/local/remembered-system.ts'
import { refuseMisspeltVariables } from '../../core/node/local/system-choice.ts'
import {
  engineAddressOf,
  hasState,
  isHostFolder,
  isPostgresFolder,
  locationOf,
  stateFolderOf,
} from '../../core/node/local/state-folder.ts'
import type { RoleOptions } from '../../system/node/joining/join-options.ts'
import { personName } from '../../os/user-name.ts'
import type { Engine } from '../../platform/engine.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from './command.ts'
import { note } from './terminal.ts'

/** The commands that keep running, and offer something to call or to read. */
const servingCommands: ReadonlySet<unknown> = new Set(['dav', 'export', 'gateway', 'http'])

/** The commands that imply `--everyone`. */
const commandsForEveryone: ReadonlySet<string> = new Set(['backup', 'restore', 'migrate', 'rekey', 'encrypt'])

/** @throws CardumenError `system-absent`, `state-unwritable`, and the errors of `join`. */
export async function joinExisting(options: StandardOptions, signal?: AbortSignal): Promise<System> {
  existingFolderOf(options)
  const { joinAsCommand } = await import('../../system/node/join.ts')
  const system = await joinAsCommand(options.command, {
    ...locationOf(options),
    create: false,
    ...(signal && { signal }),
    ...memberOptionsOf(options),
  })
  return await afterJoining(system, options)
}

async function afterJoining(system: System, options: StandardOptions): Promise<System> {
  await options.onJoined?.(system).catch(async (error: unknown) => {
    await system.close()
    throw error
  })
  return system
}

/**
 * For a command that adds something, and needs nothing to be there already. It says when it has created the system,
 * because the user may be in the wrong folder, or have forgotten CARDUMEN_ENGINE.
 */
export async function joinOrCreate(options: StandardOptions): Promise<System> {
  try {
    return await joinExisting(options)
  } catch (error) {
    if (!isCardumenError(error, 'system-absent')) throw error
  }
  const system = await joinAs(options)
  note(`Created a new system in ${isPostgresFolder(system.stateFolder) ? 'PostgreSQL' : system.stateFolder}.`)
  return system
}

/** Like `joinExisting`, but resolves to undefined if the engine of this host is full, since joining writes rows. */
export function joinUnlessFull(options: StandardOptions): Promise<System | undefined> {
  return joinExisting(options).catch((error: unknown) => {
    if (!isCardumenError(error, 'disk-full')) throw error
    return undefined
  })
}

/** Opens the engine without joining. */
export async function openExisting(options: StandardOptions): Promise<Engine> {
  const folder = existingFolderOf(options)
  const { hostOf, openEngine } = await import('../../system/node/joining/open-engine.ts')
  return await openEngine(folder, await hostOf(folder), { ...locationOf(options), create: false })
}

function existingFolderOf(options: StandardOptions): string {
  refuseMisspeltVariables()
  const folder = stateFolderOf(options)
  if (engineAddressOf(options) === undefined && !hasState(folder)) throw absent(folder)
  return folder
}

/** Also throws `system-absent` if only commands are running. */
export function joinRunning(options: StandardOptions): Promise<System> {
  return joinIf(options, (system) => membersOf(system).length > 0)
}

/** Like `joinRunning`, for a command that needs only something to call. A command that serves is enough for it. */
export function joinServed(options: StandardOptions): Promise<System> {
  return joinIf(options, (system) => membersOf(system).length + servingCommandsOf(system).length > 0)
}

async function joinIf(options: StandardOptions, isRunning: (system: System) => boolean): Promise<System> {
  const system = await joinExisting(options)
  if (isRunning(system)) return system
  const error = withoutMembers(system)
  await system.close()
  throw error
}

export async function joinAs(options: StandardOptions): Promise<System> {
  if (options.command !== 'up') await refuseNewBesideJoined(locationOf(options))
  const { joinAsCommand } = await import('../../system/node/join.ts')
  return await afterJoining(
    await joinAsCommand(options.command, { ...locationOf(options), ...memberOptionsOf(options) }),
    options,
  )
}

function memberOptionsOf({ command, everyone }: StandardOptions): Pick<RoleOptions, 'rejoin' | 'viewer'> {
  const viewer = everyone === true || commandsForEveryone.has(command) ? 'everyone' : { person: personName() }
  // Only the console joins again, because it stays open while a laptop sleeps.
  return command === 'console' ? { viewer, rejoin: true } : { viewer }
}

export function unknownMember(name: string | undefined): CardumenError {
  return new CardumenError('name-unknown', `No member is named "${name}".`, { hint: '"cardumen status" lists them.' })
}

/** The error of a command that needs members, which names the commands that are running nevertheless. */
export function withoutMembers(system: System): CardumenError {
  const commands = servingCommandsOf(system).map((entry) => `"cardumen ${commandOf(entry)}" (pid ${entry.pid})`)
  if (commands.length === 0) return absent(system.stateFolder)
  return new CardumenError(
    'system-absent',
    `No member is running in ${placeOf(system.stateFolder)}, only ${commands.join(', ')}.`,
  )
}

function servingCommandsOf(system: System): readonly MemberEntry[] {
  return system.members().filter((entry) => servingCommands.has(commandOf(entry)))
}

export function absent(folder: string): CardumenError {
  // A program may have its address from another variable, such as DATABASE_URL.
  const hint = isHostFolder(folder)
    ? undefined
    : 'If your program uses PostgreSQL, set CARDUMEN_ENGINE to its URL. Otherwise start a system: cardumen up'
  return new CardumenError('system-absent', `Nothing is running in ${placeOf(folder)}.`, { hint })
}

function placeOf(folder: string): string {
  return isPostgresFolder(folder) ? 'this system in PostgreSQL' : folder
}
