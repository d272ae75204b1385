/**
 * Preloaded into programs that have a fault handler: before an uncaught error ends the program, asks the member whether
 * it may continue (`fault-reports.ts`).
 *
 * It writes a line of JSON to the member's socket and blocks until one byte comes back, so no code of the program runs
 * while its fate is open. It only watches: unless the answer is to continue, Node crashes exactly as it would have.
 */
import { readSync, writeSync } from 'node:fs'
import { Socket } from 'node:net'
import { isMainThread } from 'node:worker_threads'
import { asError, fieldOf, messageOf, textOf } from '../../../base/thrown.ts'
import { faultCharactersMax, faultTimeoutMs, type UncaughtError } from '../../../platform/processes.ts'
import { continueByte } from './fault-reports.ts'

const parentDescriptor = 4
/** The member answers within `faultTimeoutMs` unless it is stopped. */
const waitMsMax = faultTimeoutMs + 5_000
const pollMs = 5

// Threads and forked children inherit the preload, but the socket is not theirs.
if (isMainThread && process.send === undefined) {
  // A descriptor that Node has opened as a socket does not block, so a wait for a stopped member can end.
  if (process.platform !== 'win32') new Socket({ fd: parentDescriptor, readable: false, writable: false }).unref()
  process.on('uncaughtExceptionMonitor', onUncaught)
}

function onUncaught(thrown: unknown, origin: NodeJS.UncaughtExceptionOrigin): void {
  if (process.listenerCount('uncaughtException') > 0 || process.hasUncaughtExceptionCaptureCallback()) return
  const error = asError(thrown)
  const cut = (text: string): string => text.slice(0, faultCharactersMax)
  const fault: UncaughtError = {
    kind: origin === 'unhandledRejection' ? 'unhandled-rejection' : 'uncaught-exception',
    error: {
      name: cut(textOf(fieldOf(error, 'name'))),
      message: cut(messageOf(error)),
      stack: error === thrown ? cut(textOf(fieldOf(error, 'stack') ?? '')) : '',
    },
  }
  if (mayContinue(fault)) process.once('uncaughtException', () => undefined)
}

function mayContinue(fault: UncaughtError): boolean {
  const deadline = performance.now() + waitMsMax
  const line = Buffer.from(`${JSON.stringify(fault)}\n`)
  const answer = new Uint8Array(1)
  try {
    for (let at = 0; at < line.length;) at += blocking(deadline, () => writeSync(parentDescriptor, line, at))
    return blocking(deadline, () => readSync(parentDescriptor, answer)) === 1 && answer[0] === continueByte
  } catch {
    return false
  }
}

function blocking(deadline: number, transfer: () => number): number {
  const cell = new Int32Array(new SharedArrayBuffer(4))
  for (;;) {
    try {
      return transfer()
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN' || performance.now() > deadline) throw error
    }
    Atomics.wait(cell, 0, 0, pollMs)
  }
}
