/**
 * Writes this member's row as a worker, and has the engine mark it if the member's event loop gets blocked.
 *
 * A marked member loses its duties. The mark is conditional on the row's value, which is never the same twice, so a
 * late mark cannot overwrite a newer row.
 */
import { ownLevel } from '../../../../base/version.ts'
import { Listeners } from '../../../../kernel/listeners.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Entry, StandingWrite } from '../../../../platform/engine.ts'
import { encodeRow } from '../../../../store/rows.ts'
import { workerKeyOf, type WorkerRow } from './workers.ts'

/** A member that was blocked leaves its duties to others for this long, so that frequent blocks do not stall them. */
const probationMs = 30_000

export class OwnRow {
  /** Fires when the row may have been marked, and must be written again. */
  readonly marked: Listeners<void>
  readonly #member: Member
  readonly #key: string
  /** The rows that the engine may have: the latest acknowledged row, and those sent since. */
  #candidates: { readonly row: WorkerRow; readonly value: Uint8Array }[] = []
  #marks: StandingWrite[] = []
  #edition = 0
  /** The edition that was the latest when a mark was last noticed. */
  #markedEdition = 0
  #markedAtMs = Number.NEGATIVE_INFINITY
  #isMarked = false
  #isClosed = false

  constructor(member: Member) {
    this.#member = member
    this.#key = workerKeyOf(member.address)
    this.marked = new Listeners(member.clock)
  }

  get isMarked(): boolean {
    return this.#isMarked
  }

  get probationLeftMs(): number {
    return Math.max(0, this.#markedAtMs + probationMs - this.#member.clock.now())
  }

  /** Calls must not overlap. @throws CardumenError what the engine throws. */
  async write(content: WorkerRow): Promise<Pick<Entry, 'key' | 'value' | 'lease'>> {
    const { engine, ownership } = this.#member
    const edition = ++this.#edition
    const row = { ...content, edition, level: ownLevel, isBlocked: false }
    const written = { row, value: encodeRow(row) }
    // Three candidates are enough: more failed writes in a row mean an outage, in which no mark can be written either.
    this.#candidates = [...this.#candidates.slice(0, 1), ...this.#candidates.slice(1).slice(-1), written]
    this.#renewMarks()
    await engine.put(this.#key, written.value, { lease: ownership.leaseId })
    this.#candidates = [written]
    this.#renewMarks()
    if (this.#isMarked && this.#markedEdition < edition) this.#isMarked = false
    return { key: this.#key, value: written.value, lease: ownership.leaseId }
  }

  close(): void {
    this.#isClosed = true
    for (const mark of this.#marks.splice(0)) mark.cancel()
  }

  #renewMarks(): void {
    if (this.#isClosed) return
    const { engine, ownership } = this.#member
    const wereMade = this.#marks.filter((mark) => !mark.cancel()).length > 0
    const key = this.#key
    const lease = ownership.leaseId
    this.#marks = this.#candidates.flatMap(
      ({ row, value }) =>
        engine.whenBlocked?.(
          {
            conditions: [{ kind: 'value', key, equals: value }],
            then: [{ kind: 'put', key, value: encodeRow({ ...row, isBlocked: true }), lease }],
          },
          () => this.#renewMarks(),
        ) ?? [],
    )
    if (!wereMade) return
    this.#markedEdition = this.#edition
    this.#markedAtMs = this.#member.clock.now()
    this.#isMarked = true
    this.marked.tell()
  }
}
