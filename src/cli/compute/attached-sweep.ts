/** What `exec` does with `-n` and `--lines`: it reads the items, and runs those of an attached sweep. */
import { usageError } from '../../admin/errors.ts'
import { readTextLines } from '../../admin/text-file.ts'
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { wholeLines } from '../../compute/node/programs/whole-lines.ts'
import type { ExecOptions, RemoteProgram } from '../../compute/client.ts'
import type { System } from '../../system/system.ts'
import { option, wholeNumber } from '../shell/command.ts'
import { exitCodeOf, signalExitCode } from '../shell/exit-code.ts'
import { printFailure } from '../shell/print-failure.ts'
import { note, styledError } from '../shell/terminal.ts'
import { passOutputs, reportedCode, type SignalRelay } from './attached-program.ts'

const lineBytesMax = 32_768
const fileBytesMax = 16_777_216
export const countMax = 1_000_000
export const retriesMax = 100

export const failuresOption = option(
  '--max-failures <n>',
  'start no more items of a sweep once so many have failed',
  wholeNumber(1, countMax),
)

interface Limits {
  readonly atOnce: number
  readonly retries: number | undefined
  readonly failuresMax: number | undefined
}

/** The lines that are not blank. The file `-` is the standard input. */
export async function readLines(file: string): Promise<string[]> {
  const source = file === '-' ? 'The input' : file
  const lines = await readTextLines(file, fileBytesMax)
  const wrong = lines.findIndex((line) => Buffer.byteLength(line) > lineBytesMax)
  if (wrong !== -1) throw usageError(`${source}: line ${wrong + 1} must have at most ${lineBytesMax} bytes.`)
  const items = lines.filter((line) => line.trim() !== '')
  if (items.length === 0) throw usageError(`${source} has no lines.`)
  return items
}

/**
 * Prefers the hosts on which the run has not failed, and then that of its oldest failure.
 * @param failedOn - the members of its failures, the latest last.
 */
export async function execAwayFrom(
  system: System,
  failedOn: readonly string[],
  file: string,
  options: ExecOptions,
): Promise<RemoteProgram> {
  if (failedOn.length === 0 || options.on !== undefined) return await system.exec(file, options)
  const hosts = failedOn.map((member) => system.members().find(({ id }) => id === member)?.host)
  const executables = await system.internals.compute.executables()
  const wanted = await executables.portable(file, { ...options, capabilities: {} })
  const able = await executables.ableMembers(wanted, undefined, () => undefined)
  const [best] = able.toSorted((left, right) => hosts.lastIndexOf(left.host) - hosts.lastIndexOf(right.host))
  const started = await system
    .exec(file, { ...options, on: best?.host })
    .catch(recoverWith(undefined, 'executable-unavailable', 'name-unknown'))
  return started ?? (await system.exec(file, options))
}

/** A run that fails or is lost does not stop the others. After one that every host has refused, no more are started. */
export async function runMany(
  count: number,
  { atOnce, retries = 0, failuresMax = Infinity }: Limits,
  relay: SignalRelay,
  start: (number: number, failedOn: readonly string[]) => Promise<RemoteProgram>,
): Promise<number> {
  let next = 1
  let failures = 0
  let isRefused = false
  let firstFailure = { number: Number.POSITIVE_INFINITY, code: 0 }
  const runOne = async (number: number, tried: string[]): Promise<number> => {
    let program: RemoteProgram | undefined
    try {
      program = relay.add(await start(number, tried))
      tried.push(program.memberId)
      const status = await passOutputs(program, wholeLines)
      const subject = `Run ${number} on ${program.memberId}`
      const code = reportedCode(status, subject)
      if (code !== 0 && code === status.code) note(styledError('yellow', `${subject} exited with ${code}.`))
      return code
    } catch (error) {
      // A start without an answer says nothing about the other hosts.
      const isLost = program !== undefined || (isCardumenError(error) && error.executed === 'unknown')
      note(styledError('yellow', `Run ${number} ${isLost ? 'was lost' : 'could not start'}.`))
      if (isLost || !isRefused) printFailure(error)
      isRefused ||= !isLost
      return exitCodeOf(error)
    }
  }
  const mayStart = (): boolean => !isRefused && relay.ending === undefined
  const runQueued = async (): Promise<void> => {
    while (next <= count && failures < failuresMax && mayStart()) {
      const number = next++
      const tried: string[] = []
      let code = await runOne(number, tried)
      for (let retry = 0; retry < retries && code !== 0 && mayStart(); retry++) code = await runOne(number, tried)
      if (code !== 0) failures++
      if (code !== 0 && number < firstFailure.number) firstFailure = { number, code }
    }
  }
  await Promise.all(Array.from({ length: atOnce }, runQueued))
  if (next > count) return firstFailure.code
  note(styledError('yellow', `Runs from ${next} on were not started.`))
  return firstFailure.code || signalExitCode(relay.ending ?? 'SIGTERM')
}
