/**
 * Decides whether a link between two hosts is silent.
 *
 * Both ends send a BEAT at every beat, unasked, and any byte that arrives counts as a sign of life. So a BEAT that waits
 * behind a large message on a slow link does no harm. A BEAT says how many beats its sender has missed, which reveals a
 * cut in one direction to the end that still hears the other.
 *
 * Silence is counted in beats instead of time, so a member that was itself busy or paused does not blame its peers.
 */

export const beatMs = 250
/** Beats in a row without a sign of life after which a peer is silent. */
export const silentBeats = 5

export class Heartbeat {
  readonly #arrivedBytes: () => number
  #bytesAtBeat = 0
  #beatAt = Number.NEGATIVE_INFINITY
  #missed = 0
  /** Our own beats in a row that were on time. If the peer has missed more than these, the link is not the cause. */
  #punctual = 0
  #missedByPeer = 0
  /** The part of `#missedByPeer` for which the link is the cause. */
  #lost = 0

  /** @param arrivedBytes - grows whenever something arrives. */
  constructor(arrivedBytes: () => number) {
    this.#arrivedBytes = arrivedBytes
  }

  get isSilent(): boolean {
    const missed = this.#arrivedBytes() === this.#bytesAtBeat ? this.#missed : 0
    // The peer's report dates from before the beats that we have missed.
    return this.#lost + missed >= silentBeats
  }

  /** Call this every `beatMs`. Returns the content of the BEAT to send. */
  beat(now: number): number {
    const bytes = this.#arrivedBytes()
    this.#missed = bytes === this.#bytesAtBeat ? Math.min(silentBeats, this.#missed + 1) : 0
    this.#punctual = now - this.#beatAt > 2 * beatMs ? 0 : this.#punctual + 1
    this.#lost = Math.min(this.#missedByPeer, Math.max(this.#lost, this.#punctual))
    this.#bytesAtBeat = bytes
    this.#beatAt = now
    return this.#missed
  }

  onPeerBeat(missed: number): void {
    this.#missedByPeer = missed
    this.#lost = Math.min(this.#lost, missed)
  }
}
