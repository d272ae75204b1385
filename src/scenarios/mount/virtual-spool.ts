/** The spool of one machine, in memory. Give the same one to each of its mounts in turn: it keeps every byte through a kill. */
import type { Journal, SpoolFolder } from '../../files/mount/interface.ts'

export class VirtualSpool implements SpoolFolder {
  readonly path = 'the virtual spool'
  /** Why each writer's journals are not stored. */
  readonly reasons = new Map<string, string>()
  readonly #journals = new Set<Journal>()

  get isEmpty(): boolean {
    return this.#journals.size === 0
  }

  create(): Journal {
    let contents = new Uint8Array(0)
    const journal: Journal = {
      sizeBytes: () => contents.length,
      read: (position, target) => {
        const bytes = contents.subarray(position, position + target.length)
        target.set(bytes)
        return bytes.length
      },
      write: (position, bytes) => {
        if (position + bytes.length > contents.length) journal.truncate(position + bytes.length)
        contents.set(bytes, position)
      },
      truncate: (sizeBytes) => {
        const kept = contents.subarray(0, sizeBytes)
        contents = new Uint8Array(sizeBytes)
        contents.set(kept)
      },
      sync: () => undefined,
      unlink: () => this.#journals.delete(journal),
      close: () => Promise.resolve(),
    }
    this.#journals.add(journal)
    return journal
  }

  withReserve(write: () => void): void {
    write()
  }

  explain(writer: string, why: string | undefined): void {
    if (why === undefined) this.reasons.delete(writer)
    else this.reasons.set(writer, why)
  }

  /** The newest come first, since a real folder promises no order. */
  takeOver(): Journal[] {
    return [...this.#journals].reverse()
  }

  close(): void {
    this.reasons.clear()
  }
}
