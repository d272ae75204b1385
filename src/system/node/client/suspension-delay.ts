/**
 * Asks a serverless platform not to suspend the process while a thin client's connections are open. No timer runs in a
 * suspended process, so they would stay open in the server.
 *
 * One promise at a time is outstanding, in the request of the latest call. So steady traffic prolongs no request.
 */
import { messageOf } from '../../../base/thrown.ts'
import { warnOnProcess } from '../../../os/process-warning.ts'

/** A thin client closes a connection after this time without a statement. Vercel recommends it. */
export const clientIdleMs = 5_000
const closingMs = 250

export class SuspensionDelay {
  readonly #waitUntil: (promise: Promise<void>) => unknown
  #outstanding: { readonly timer: NodeJS.Timeout; readonly resolve: () => void } | undefined
  #hasWarned = false
  #isClosed = false

  constructor(waitUntil: (promise: Promise<void>) => unknown) {
    this.#waitUntil = waitUntil
  }

  /** Call this in the asynchronous context of the caller, by which the platform finds its request. */
  onCall(): void {
    if (this.#isClosed) return
    this.#end()
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#outstanding = { timer: setTimeout(() => this.#end(), clientIdleMs + closingMs), resolve }
    try {
      this.#waitUntil(promise)
    } catch (error) {
      if (!this.#hasWarned) warnOnProcess(`waitUntil has failed, so connections may stay open: ${messageOf(error)}`)
      this.#hasWarned = true
    }
  }

  /** A connection has become idle. A statement may be shared, or be sent by a timer, so its context is a last resort. */
  onIdle(): void {
    if (this.#outstanding === undefined) this.onCall()
    else this.#outstanding.timer.refresh()
  }

  close(): void {
    this.#isClosed = true
    this.#end()
  }

  #end(): void {
    clearTimeout(this.#outstanding?.timer)
    this.#outstanding?.resolve()
    this.#outstanding = undefined
  }
}
