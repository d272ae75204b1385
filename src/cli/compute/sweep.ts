/** What `exec` does with `-n` and `--lines`: it reads the items, and runs those of an attached sweep. */
import { usageError } from '../../admin/errors.ts'
import { readTextLines } from '../../admin/text-file.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { wholeLines } from '../../node/programs/whole-lines.ts'
import type { RemoteProgram } from '../../services/compute/client.ts'
import { exitCodeOf, signalExitCode } from '../shell/exit-code.ts'
import { printFailure } from '../shell/failure.ts'
import { note, styledError } from '../shell/terminal.ts'
import { passOutputs, reportedCode, type SignalRelay } from './attached-program.ts'

const lineBytesMax = 32_768
const fileBytesMax = 16_777_216

/** The lines that are not blank. The file `-` is the standard input. */
export async function readLines(file: string): Promise<string[]> {
  const source = file === '-' ? 'The input' : file
  const lines = await readTextLines(file, fileBytesMax)
  const wrong = lines.findIndex((line) => line.includes('\0') || Buffer.byteLength(line) > lineBytesMax)
  if (wrong !== -1)
    throw usageError(`${source}: line ${wrong + 1} must have at most ${lineBytesMax} bytes, without NUL.`)
  const items = lines.filter((line) => line.trim() !== '')
  if (items.length === 0) throw usageError(`${source} has no lines.`)
  return items
}

/** A run that fails or is lost does not stop the others. After one that every host has refused, no more are started. */
export async function runMany(
  count: number,
  { atOnce, retries = 0 }: { readonly atOnce: number; readonly retries: number | undefined },
  relay: SignalRelay,
  start: (number: number) => Promise<RemoteProgram>,
): Promise<number> {
  let next = 1
  let isRefused = false
  let firstFailure = { number: Number.POSITIVE_INFINITY, code: 0 }
  const runOne = async (number: number): Promise<number> => {
    let program: RemoteProgram | undefined
    try {
      program = relay.add(await start(number))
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
    while (next <= count && mayStart()) {
      const number = next++
      let code = await runOne(number)
      for (let retry = 0; retry < retries && code !== 0 && mayStart(); retry++) code = await runOne(number)
      if (code !== 0 && number < firstFailure.number) firstFailure = { number, code }
    }
  }
  await Promise.all(Array.from({ length: atOnce }, runQueued))
  if (next > count) return firstFailure.code
  note(styledError('yellow', `Runs from ${next} on were not started.`))
  return firstFailure.code || signalExitCode(relay.ending ?? 'SIGTERM')
}
