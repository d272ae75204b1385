/**
 * Keeps the starts of a work in order while its declaration changes. Those that are on their way under the old one are
 * refused and sent again, and no later start may overtake them.
 */

/** A start that has not been answered for good. */
export interface Turn {
  readonly module: string
  /** The key of the condition under which it was last sent. */
  sentUnder: string | undefined
  previous: Turn | undefined
  next: Turn | undefined
  wake: (() => void) | undefined
}

export class ResendOrder {
  readonly #latest = new Map<string, Turn>()

  /** The caller must `leave`, once. */
  enter(module: string): Turn {
    const previous = this.#latest.get(module)
    const turn = { module, sentUnder: undefined, previous, next: undefined, wake: undefined }
    if (previous !== undefined) previous.next = turn
    this.#latest.set(module, turn)
    return turn
  }

  /** Resolves when the previous start was sent under the same declaration, or is over. Send at once afterwards. */
  async untilDue(turn: Turn, declaration: string | undefined): Promise<void> {
    while (turn.previous !== undefined && turn.previous.sentUnder !== declaration)
      await new Promise<void>((resolve) => (turn.wake = resolve))
    turn.sentUnder = declaration
    turn.next?.wake?.()
  }

  leave({ module, previous, next }: Turn): void {
    if (previous !== undefined) previous.next = next
    if (next !== undefined) next.previous = previous
    else if (previous === undefined) this.#latest.delete(module)
    else this.#latest.set(module, previous)
    next?.wake?.()
  }
}
