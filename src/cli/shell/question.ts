/** The question before a command changes many things, or does something risky. Only a typed yes or `--yes` agrees. */
import process from 'node:process'
import { createInterface } from 'node:readline'
import { oneLine } from '../../base/safe-text.ts'
import { exitCode } from './exit-code.ts'
import { Interruption } from './interruption.ts'
import { note } from './terminal.ts'

const unaskedMax = 10
/** A script may have a terminal that no one watches, as in tmux or under `ssh -t`. It must not wait without end. */
const answerMsMax = 60_000
const yesAdvice = 'To go ahead without the question, add --yes.'

/** The user has not agreed. `audited` marks the command's entry with that. */
export class Declined extends Error {
  readonly exitCode: number

  constructor(code: number, reason?: string) {
    super(reason === undefined ? 'Nothing was changed.' : `${reason} Nothing was changed. ${yesAdvice}`)
    this.exitCode = code
  }
}

export function codeIfDeclined(error: unknown): number {
  if (!(error instanceof Declined)) throw error
  note(error.message)
  return error.exitCode
}

/** @throws Declined, like `confirm`. */
export async function confirmMany(question: string, count: number, reachesColleague = false): Promise<void> {
  if (count > unaskedMax || reachesColleague) await confirm(question)
}

/** @throws Declined after a no, at Ctrl-C, without a terminal, and without an answer in time. */
export async function confirm(question: string): Promise<void> {
  if (!process.stdin.isTTY || !process.stderr.isTTY)
    throw new Declined(exitCode.failed, `There is no terminal in which to ask: "${oneLine(question)}"`)
  using interruption = new Interruption()
  process.stderr.write(`${question} [y/N] `)
  const signal = AbortSignal.any([interruption.signal, AbortSignal.timeout(answerMsMax)])
  const lines = createInterface({ input: process.stdin, signal })
  const answer = await lines[Symbol.asyncIterator]().next()
  lines.close()
  if (answer.done !== true) {
    if (/^y(es)?$/i.test(answer.value.trim())) return
    throw new Declined(exitCode.failed)
  }
  process.stderr.write('\n')
  if (interruption.signal.aborted) throw new Declined(interruption.exitCode)
  throw new Declined(exitCode.failed, 'There was no answer.')
}
