/**
 * Tells a second request to stop from a copy of the first. A terminal sends Ctrl-C to every process of its group, and npm
 * passes its own on. Platforms repeat SIGTERM at any time.
 */

/** Signals that follow the first within this time are copies of it. */
const copiesMs = 500

export class StopRequests {
  #state: 'running' | 'just asked' | 'stopping' = 'running'

  count(signal: NodeJS.Signals): 'first' | 'copy' | 'second' {
    if (this.#state !== 'running') return this.#state === 'stopping' && signal !== 'SIGTERM' ? 'second' : 'copy'
    this.#state = 'just asked'
    // A copy that arrived while this thread was busy is read before the immediate runs.
    setTimeout(() => setImmediate(() => (this.#state = 'stopping')), copiesMs).unref()
    return 'first'
  }
}
