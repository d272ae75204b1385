/**
 * Handles Ctrl-C and similar signals for commands that run until interrupted. It provides an abort signal, so that they can
 * finish cleanly, and the exit code that the shell expects. A second request to stop ends the process immediately.
 */
import { once } from 'node:events'
import process from 'node:process'
import { StopRequests } from '../../os/stop-requests.ts'
import type { System } from '../../system/system.ts'
import { signalExitCode } from './exit-code.ts'

const signalNames = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export function onInterruption(listener: (name: NodeJS.Signals) => void): Disposable {
  for (const name of signalNames) process.on(name, listener)
  return { [Symbol.dispose]: () => signalNames.forEach((name) => process.off(name, listener)) }
}

export class Interruption implements Disposable {
  readonly #controller = new AbortController()
  readonly #listening = onInterruption((name) => this.#onSignal(name))
  readonly #requests = new StopRequests()
  #name: NodeJS.Signals | undefined

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** 0 if there was no signal. */
  get exitCode(): number {
    return this.#name === undefined ? 0 : signalExitCode(this.#name)
  }

  /** SIGTERM is how a server is asked to stop, and a supervisor takes any code but 0 for a failure. */
  get serverExitCode(): number {
    return this.#name === 'SIGTERM' ? 0 : this.exitCode
  }

  /** Resolves to the exit code of a command that serves, when it must stop. @throws why the system has ended. */
  async untilStopped(system: System): Promise<number> {
    if (!this.signal.aborted) await Promise.race([once(this.signal, 'abort'), system.ended])
    if (system.internals.member.endError !== undefined) throw system.internals.member.endError
    return this.serverExitCode
  }

  [Symbol.dispose](): void {
    this.#listening[Symbol.dispose]()
  }

  #onSignal(name: NodeJS.Signals): void {
    const request = this.#requests.count(name)
    if (request === 'copy') return
    if (request === 'second') process.exit(signalExitCode(name))
    this.#name = name
    this.#controller.abort()
  }
}
