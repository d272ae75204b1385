/**
 * Keeps starts in order when some of them have to be sent again. `starter.ts` uses it.
 *
 * A start may take its defaults, such as its queue, from the stored declaration of its work. Its commit then has the
 * condition that this declaration is still current. When a deployment changes the declaration, the starts in flight
 * fail that condition and are sent again. A later start already knows the new declaration, and would overtake them. So
 * each start waits until the one before it has been sent under the same declaration, or has finished.
 */

/** A start that has not finished, as a node in the linked list of its module's starts. */
export interface Turn {
  readonly module: string
  /** Identifies the declaration under which the start was last sent, by the key that its condition requires. */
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

  /**
   * Resolves when the previous start has been sent under this declaration, or has finished. Send at once afterwards.
   */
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
