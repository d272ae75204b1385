/**
 * Enters what partners do in the audit, which keeps only its newest entries and must not be flooded. For each grant and
 * kind of event, the first is written at once; later ones are summed into at most one entry an hour, and one at the close.
 */
import { isCardumenError } from '../base/cardumen-error.ts'
import type { Audit, AuditNote } from '../kernel/standard/audit.ts'

export const tallyEveryMs = 3_600_000

interface Tally {
  readonly note: AuditNote
  readonly counts: Map<string, number>
  dueAtMs: number
}

export class AuditTally {
  readonly #audit: Pick<Audit, 'record'>
  readonly #now: () => number
  readonly #tallies = new Map<string, Tally>()
  readonly #writes = new Set<Promise<void>>()

  constructor(audit: Pick<Audit, 'record'>, now: () => number) {
    this.#audit = audit
    this.#now = now
  }

  /** @param counts - by labels from a fixed set, never ones that a partner chose. */
  add(note: AuditNote, counts: Readonly<Record<string, number>>): void {
    const key = `${note.what} ${note.branch}`
    const tally = this.#tallies.getOrInsertComputed(key, () => ({
      note,
      counts: new Map(),
      dueAtMs: Number.NEGATIVE_INFINITY,
    }))
    addTo(tally, Object.entries(counts))
    if (tally.dueAtMs <= this.#now()) this.#write(tally)
  }

  /** Call this from time to time. */
  writeDue(): void {
    for (const [key, tally] of this.#tallies) {
      if (tally.dueAtMs > this.#now()) continue
      if (tally.counts.size === 0) this.#tallies.delete(key)
      else this.#write(tally)
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#writes)
    for (const tally of this.#tallies.values()) if (tally.counts.size > 0) this.#write(tally)
    await Promise.all(this.#writes)
  }

  /** If the engine fails, the counts go into the next entry. */
  #write(tally: Tally): void {
    const counts = [...tally.counts]
    tally.counts.clear()
    tally.dueAtMs = this.#now() + tallyEveryMs
    const name = `${tally.note.name}: ${counts.map(([label, count]) => `${label} ${count}`).join(', ')}`
    const written: Promise<void> = this.#audit
      .record({ ...tally.note, name })
      .then(undefined, (error: unknown) => {
        if (!isCardumenError(error)) throw error
        addTo(tally, counts)
      })
      .then(() => void this.#writes.delete(written))
    this.#writes.add(written)
  }
}

function addTo({ counts }: Tally, added: readonly (readonly [label: string, count: number])[]): void {
  for (const [label, count] of added) counts.set(label, (counts.get(label) ?? 0) + count)
}
