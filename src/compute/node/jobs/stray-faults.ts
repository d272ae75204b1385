/**
 * Keeps a job thread alive when code on it throws outside of any call, leaves a promise rejected or calls
 * `process.exit`. Each would end the thread with all of its jobs. The handlers run in the asynchronous context of the
 * code at fault, which tells whose it is.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { asError, messageOf } from '../../../base/thrown.ts'

export interface StrayFaults {
  onError(error: CardumenError): void
  /** Whether the thread has jobs other than the one whose code is running. */
  hasNeighbours(): boolean
  /** The calling job must be treated as if it had lost its thread. */
  onExit(error: CardumenError): void
}

export function catchStrayFaults(faults: StrayFaults): void {
  const exit = process.exit.bind(process)
  const exits = new WeakSet<object>()
  let isInHandler = false

  process.on('uncaughtException', (thrown: unknown, origin) => {
    isInHandler = true
    queueMicrotask(() => (isInHandler = false))
    // A program with a handler of its own has decided what such errors mean.
    if (exits.has(thrown as object) || process.listenerCount('uncaughtException') > 1) return
    const what =
      origin === 'unhandledRejection' ? 'A promise was rejected and not handled' : 'An exception was not caught'
    const details = { executed: 'yes', cause: asError(thrown) } as const
    faults.onError(new CardumenError('handler-failed', `${what}: ${messageOf(thrown)}`, details))
  })

  process.exit = (code): never => {
    if (!faults.hasNeighbours()) return exit(code)
    const message = `The job exited with code ${code ?? process.exitCode ?? 0}: it called process.exit.`
    const error = new CardumenError('worker-exited', message, { executed: 'unknown' })
    exits.add(error)
    faults.onExit(error)
    // An error from a handler of uncaught exceptions would end the thread after all.
    if (isInHandler) return undefined as never
    throw error
  }
}
