/** `cardumen move` and `cardumen freeze`, and what `exec` does for a detached program. */
import { usageError } from '../../admin/errors.ts'
import type { ListedProgram } from '../../admin/running-programs.ts'
import { counted } from '../../admin/units.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import { isDaemon } from '../../kernel/member-role.ts'
import type { detachFromHere } from '../../compute/node/detached/submission.ts'
import { itemName } from '../../compute/detached/interface.ts'
import type { Detached } from '../../compute/detached/inspect.ts'
import { lastArgument } from '../../os/command-word.ts'
import { personName } from '../../os/user-name.ts'
import { isWorkPaused } from '../../core/members/work-pause.ts'
import type { NameUse } from '../../compute/detached/client.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, option } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { joinExisting } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'

export const startAtOnceAdvice = 'To start a program at once, without a reservation, leave out --cores and --resource.'

const programArgument = argument('<program>', 'the name of a detached program')

export const moveProgramCommand = defineCommand({
  name: 'move',
  summary: 'restart a detached program on another host',
  description:
    'Sends SIGTERM to a program of "exec --detach", stores its files, and starts it in the same folder on another host.\nNo memory moves: the program resumes from its own checkpoint.',
  inputs: [programArgument, option('--to <host>', 'this host or member (default: the best other host)')],
  examples: [
    ['cardumen move render', 'to the best other host'],
    ['cardumen move render --to b', 'to the host b'],
  ],
  exitCodes:
    '0 done, 1 it has ended or runs elsewhere, 2 wrong usage, 3 there is no system, 127 no such host can run it.',
  async run(options, name: string) {
    const { control } = await import('../../compute/detached/client.ts')
    const { to } = options
    await using system = await joinExisting(options)
    const before = await liveProgram(system, name)
    noteWorkPause(system, before)
    const isThere = ({ state, host, member }: Detached): boolean =>
      state === 'running' && (to === undefined ? host !== before.host : to === host || to === member)
    if (to === undefined) checkHasOtherHost(system, before)
    const where = to === undefined ? { awayFrom: before.host } : { on: to }
    const after = isThere(before) ? before : await control(system, before, { kind: 'run', ...where })
    return reported(after, isThere(after) || isQueued(after) || hasResumedAndEnded(before, after))
  },
})

function checkHasOtherHost(system: System, { name, host, member }: Detached): void {
  const daemons = system.members().filter(isDaemon)
  if (daemons.length === 0 || daemons.some((daemon) => daemon.host !== host)) return
  const other = daemons.find(({ id }) => id !== member)
  throw new CardumenError('executable-unavailable', `${name} runs on ${host}, and no other host has a daemon.`, {
    hint:
      other === undefined
        ? 'Add a host, or restart it here with "cardumen freeze" and its --undo.'
        : `To restart it on another member of this host: cardumen move --to ${other.id} ${lastArgument(name)}`,
  })
}

export const freezeCommand = defineCommand({
  name: 'freeze',
  summary: 'stop a detached program until later',
  description:
    'Sends SIGTERM to a program of "exec --detach", and stores its files. It then uses no host until --undo or "move" starts it again.\nNo memory is kept: the program resumes from its own checkpoint.',
  inputs: [programArgument, option('--undo', 'start it again')],
  examples: [
    ['cardumen freeze render', 'free its host'],
    ['cardumen freeze render --undo', 'start it on the best host'],
  ],
  async run(options, name: string) {
    const { control } = await import('../../compute/detached/client.ts')
    const kind = options.undo ? 'run' : 'freeze'
    const state = options.undo ? 'running' : 'frozen'
    await using system = await joinExisting(options)
    const before = await liveProgram(system, name)
    noteWorkPause(system, before)
    const after = before.state === state ? before : await control(system, before, { kind })
    const hasResumed = isQueued(after) || hasResumedAndEnded(before, after)
    return reported(after, after.state === state || (kind === 'run' && hasResumed))
  },
})

/** Only the name goes to standard output, for scripts. */
export async function execDetached(
  system: System,
  file: string,
  options: Parameters<typeof detachFromHere>[2],
): Promise<number> {
  const client = await import('../../compute/detached/client.ts')
  const submission = await import('../../compute/node/detached/submission.ts')
  const { scriptSourceOf } = await import('./submitted-script.ts')
  const name = await submission.detachFromHere(system, file, options, scriptSourceOf(system))
  print(name)
  if (isWorkPaused(system.internals.member)) {
    note(`All work is paused, so ${name} starts after "cardumen work resume".`)
    return exitCode.ok
  }
  if (options.items !== undefined) await client.checkFirstItem(system, name)
  const started = await client.untilDetached(
    system,
    name,
    ({ state }) =>
      state !== 'starting' && (state !== 'waiting' || options.needs !== undefined || (options.after ?? []).length > 0),
  )
  const { error } = started.state === 'failed' ? await system.runs.get(name).describe({ stepsLimit: 0 }) : {}
  const thrown = error instanceof Error ? (error.cause ?? error) : undefined
  if (isCardumenError(thrown, 'executable-unavailable')) throw thrown
  if (started.sweep === undefined)
    note(`${stateText(started)} For its output: cardumen logs --follow ${lastArgument(name)}`)
  else {
    note(stateText(started))
    if (!started.hasEnded) note(`To wait for it: cardumen wait ${lastArgument(name)}`)
    note(`For the output of an item: cardumen logs ${lastArgument(itemName(name, 1))}`)
  }
  if (started.queueGroup !== undefined && options.gang === undefined) note(startAtOnceAdvice)
  const { folder, places } = started.program.origin
  if (folder === undefined && places?.isHome !== true && !started.hasEnded)
    note('The working folder is local, so its files will not move with it. --in gives it a folder of the system.')
  return exitCode.ok
}

/** Only the run of a running program is sure to have an owner during the pause. */
export function noteWorkPause(system: System, { name, state }: Detached): void {
  if (state !== 'running' && isWorkPaused(system.internals.member))
    note(`All work is paused, so ${name} may obey only after "cardumen work resume".`)
}

export function stateText(detached: Detached): string {
  const { name, state, member } = detached
  const reason = detailsOf(detached)
  const verb = state === 'failed' ? 'has' : 'is'
  return oneLine(`${name} ${verb} ${state}${member ? ` on ${member}` : ''}.${reason ? ` ${reason}` : ''}`)
}

export function detailsOf({
  items,
  failingHosts,
  ranks,
  reason = '',
}: Pick<Detached, 'items' | 'failingHosts' | 'ranks' | 'reason'>): string {
  if (ranks !== undefined)
    return `${counted(ranks.length, 'rank')} on ${[...new Set(ranks.map(({ host }) => host))].join(', ')}. ${reason}`.trim()
  if (items === undefined) return reason
  const failed = items.failed > 0 ? `, ${items.failed} failed` : ''
  const hosts = failingHosts ? ` Items keep failing on ${failingHosts.map(({ host }) => host).join(', ')}.` : ''
  return `${items.done} of ${items.total} done${failed}.${hosts} ${reason}`.trim()
}

export function isProcessOf(
  detached: Pick<Detached, 'pid' | 'member' | 'ranks'>,
  { info, memberId }: ListedProgram,
): boolean {
  return (detached.ranks ?? [detached]).some(({ pid, member }) => pid === info.pid && member === memberId)
}

function isQueued({ state, program }: Detached): boolean {
  return state === 'waiting' && program.needs !== undefined
}

/** A program with little left to do can succeed between two looks at it. */
function hasResumedAndEnded(before: Detached, after: Detached): boolean {
  return after.state === 'done' && (before.state === 'frozen' || after.commands.at(-1) !== before.commands.at(-1))
}

function reported(detached: Detached, isAsWanted: boolean): number {
  print(stateText(detached))
  if (isAsWanted) return exitCode.ok
  note(`That is not what was asked for. For the reason: cardumen logs ${lastArgument(detached.name)}`)
  return exitCode.failed
}

/** @param name - as this person calls it. The result has its key. */
export async function namedProgram(system: System, name: string, use: NameUse): Promise<Detached> {
  const { unknownProgram } = await import('../../compute/detached/inspect.ts')
  const found = await ownProgram(system, name, use)
  if (found === undefined) throw unknownProgram(`No detached program is named "${name}".`)
  return found
}

/** Like `namedProgram`, for a name that may be that of something else. */
export async function ownProgram(system: System, name: string, use: NameUse): Promise<Detached | undefined> {
  const { programNamed } = await import('../../compute/detached/client.ts')
  return await programNamed(system, name, personName(), use)
}

async function liveProgram(system: System, name: string): Promise<Detached> {
  const { unknownProgram } = await import('../../compute/detached/inspect.ts')
  const found = await namedProgram(system, name, 'change')
  if (found.hasEnded) throw unknownProgram(stateText(found))
  if (found.program.heldFor !== undefined)
    throw usageError(`${name} is attached to a command, so it cannot start again.`, '"cardumen kill" ends it.')
  if (found.after !== undefined)
    throw usageError(stateText(found), 'It uses no host yet. Stop it with "kill", and submit it again with "retry".')
  if (found.sweep === undefined) return found
  throw usageError(`${name} is a sweep.`, 'Name one of its items, or stop it with "kill" and continue it with "retry".')
}
