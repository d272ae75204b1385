/** `cardumen move` and `cardumen freeze`, and what `exec` does for a detached program. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { detach, Detached } from '../../node/detached/client.ts'
import { lastArgument } from '../../os/command-word.ts'
import type { System } from '../../services/system.ts'
import { argument, defineCommand, option } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { joinExisting } from '../shell/joined.ts'
import { note, print } from '../shell/terminal.ts'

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
    const { control } = await import('../../node/detached/client.ts')
    const { to } = options
    await using system = await joinExisting(options)
    const before = await liveProgram(system, name)
    const isThere = ({ state, host, member }: Detached): boolean =>
      state === 'running' && (to === undefined ? host !== before.host : to === host || to === member)
    const where = to === undefined ? { awayFrom: before.host } : { on: to }
    const after = isThere(before) ? before : await control(system, before, { kind: 'run', ...where })
    return reported(after, isThere(after))
  },
})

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
    const { control } = await import('../../node/detached/client.ts')
    const kind = options.undo ? 'run' : 'freeze'
    const state = options.undo ? 'running' : 'frozen'
    await using system = await joinExisting(options)
    const before = await liveProgram(system, name)
    const after = before.state === state ? before : await control(system, before, { kind })
    return reported(after, after.state === state)
  },
})

/** Only the name goes to standard output, for scripts. */
export async function execDetached(...[system, file, options]: Parameters<typeof detach>): Promise<number> {
  const client = await import('../../node/detached/client.ts')
  const name = await client.detach(system, file, options)
  print(name)
  const started = await client.untilDetached(system, name, ({ state }) => state !== 'starting' && state !== 'waiting')
  const { error } = started.state === 'failed' ? await system.runs.get(name).describe({ stepsLimit: 0 }) : {}
  const thrown = error instanceof Error ? (error.cause ?? error) : undefined
  if (isCardumenError(thrown, 'executable-unavailable')) throw thrown
  note(`${stateText(started)} For its output: cardumen logs --follow ${lastArgument(name)}`)
  if (started.program.origin.folder === undefined && !started.hasEnded)
    note('Its folder is local, so its files will not move with it. --in gives it a folder of the system.')
  return exitCode.ok
}

export function stateText({ name, state, member, reason }: Detached): string {
  const verb = state === 'failed' ? 'has' : 'is'
  return oneLine(`${name} ${verb} ${state}${member ? ` on ${member}` : ''}.${reason ? ` ${reason}` : ''}`)
}

function reported(detached: Detached, isAsWanted: boolean): number {
  print(stateText(detached))
  if (isAsWanted) return exitCode.ok
  note(`That is not what was asked for. For the reason: cardumen logs ${lastArgument(detached.name)}`)
  return exitCode.failed
}

async function liveProgram(system: System, name: string): Promise<Detached> {
  const { findDetached } = await import('../../node/detached/client.ts')
  const found = await findDetached(system, name)
  if (found?.hasEnded === false) return found
  throw new CardumenError('process-unknown', found ? stateText(found) : `No detached program is named "${name}".`, {
    hint: '"cardumen ps" lists the programs, and "cardumen exec --detach" starts one.',
  })
}
