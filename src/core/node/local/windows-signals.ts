/**
 * Signals on Windows, where any signal to another process kills it at once, and none suspends it.
 *
 * A program gets a signal as a message instead, and raises the event itself (`end-with-parent.ts`).
 */
import type { ChildProcess } from 'node:child_process'
import type { Duplex } from 'node:stream'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { SignalName } from '../../../platform/processes.ts'

/** A program that does not answer within this time is blocked, and is treated like one that does not listen. */
const answerMsMax = 3_000

export const hasSignals = process.platform !== 'win32'

/** @throws CardumenError `option-invalid` if this system does not have the signal. */
export function checkSignal(name: SignalName): void {
  if (hasSignals || (name !== 'SIGSTOP' && name !== 'SIGCONT')) return
  throw new CardumenError('option-invalid', `Windows has no ${name}: a process cannot be suspended or resumed there.`, {
    hint: 'Use SIGTERM to ask it to end, or SIGKILL to end it.',
  })
}

/** As elsewhere, a signal that the program does not listen to ends it. */
export function signalsAsMessages(child: ChildProcess, lifeline: Duplex): (name: SignalName) => void {
  const unanswered: { readonly kill: () => void; readonly timer: NodeJS.Timeout }[] = []
  lifeline.setEncoding('latin1').on('data', (answers: string) => {
    for (const answer of answers) {
      const sent = unanswered.shift()
      clearTimeout(sent?.timer)
      if (answer !== 'y') sent?.kill()
    }
  })
  return (name) => {
    checkSignal(name)
    const kill = (): void => void child.kill(name === 'SIGKILL' || name === 'SIGINT' ? name : 'SIGTERM')
    if (name === 'SIGKILL') return kill()
    unanswered.push({ kill, timer: setTimeout(kill, answerMsMax).unref() })
    lifeline.write(`${name}\n`)
  }
}
