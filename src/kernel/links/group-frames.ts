/** The frames of the group protocol, which a service runs and loads at its first use. Like all frames, they may be lost. */
import type { Address } from '../../base/identifiers.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Links } from './links.ts'

/** Leaves room for further kinds of the kernel's own machines. */
export const groupFrameKind = 48
const noHeader = new Uint8Array(0)

export class GroupFrames {
  /** Returns false for a malformed frame. It may keep the bytes, but must not change them. */
  onFrame: (from: Address, bytes: Uint8Array) => boolean = () => false
  /** Frames to or from the peer may have been lost. */
  onRelinked: (peer: Address) => void = () => {}
  readonly #self: Address
  readonly #clock: Clock
  readonly #send: Links['send']

  constructor(self: Address, clock: Clock, send: Links['send']) {
    this.#self = self
    this.#clock = clock
    this.#send = send
  }

  /** The bytes must not change afterwards. */
  send(to: Address, bytes: Uint8Array): void {
    if (to === this.#self) this.#clock.soon(() => this.onFrame(to, bytes))
    else this.#send(to, groupFrameKind, 1, noHeader, 0, bytes)
  }
}
