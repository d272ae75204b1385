/**
 * Writes this member's row as a runner, and has the engine mark it if the member's event loop gets blocked.
 *
 * The mark takes the member's duties away, and lets queues take back the batches that it has not begun. So it lists the
 * batches of its sessions. No batch begins until the mark is gone, and the sessions end. Its condition is the row's value,
 * which is never the same twice: a late mark cannot replace a later row.
 */
import { toUtf8 } from '../../../../base/text.ts'
import { ownLevel } from '../../../../base/version.ts'
import { Listeners } from '../../../../kernel/listeners.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Entry, StandingWrite } from '../../../../platform/engine.ts'
import { encodeRow } from '../../../../store/rows.ts'
import { heldKeyOf, runnerKeyOf, type RunnerRow } from './runners.ts'

/** After a block, others have the duties for this long, so that a member which blocks often does not stall them each time. */
const probationMs = 30_000
/** A longer list of batches is left out. Their jobs then stay with this member until it continues. */
const heldBytesMax = 524_288

export class OwnRow {
  /** Tells that the row may have been marked, and must be written again. */
  readonly marked: Listeners<void>
  readonly #member: Member
  readonly #key: string
  /** The rows that the engine may have: the latest acknowledged row, and those sent since. */
  #candidates: { readonly row: RunnerRow; readonly value: Uint8Array }[] = []
  #marks: StandingWrite[] = []
  /** The batches of the sessions by their names, each as a member of a JSON object. */
  readonly #held = new Map<string, string>()
  #roomBytes = 0
  #hasNewBatch = false
  #edition = 0
  /** The edition that was the latest when a mark was last noticed. */
  #markedEdition = 0
  #markedAtMs = Number.NEGATIVE_INFINITY
  #isMarked = false
  #clearedRevision = 0
  #isClosed = false

  constructor(member: Member) {
    this.#member = member
    this.#key = runnerKeyOf(member.address)
    this.marked = new Listeners(member.clock)
  }

  get isMarked(): boolean {
    return this.#isMarked
  }

  /** The rest of the probation. */
  get probationLeftMs(): number {
    return Math.max(0, this.#markedAtMs + probationMs - this.#member.clock.now())
  }

  /** Calls must not overlap. @throws CardumenError what the engine throws. */
  async write(content: RunnerRow): Promise<Pick<Entry, 'key' | 'value' | 'lease'>> {
    const { engine, ownership } = this.#member
    const edition = ++this.#edition
    // Fallback for level 4: its owners open sessions only if every runner has `hasChannel`.
    const row = { ...content, edition, level: ownLevel, hasChannel: true }
    const written = { row, value: encodeRow(row) }
    // Many failed writes in a row are an outage, in which no mark could be written either.
    this.#candidates = [...this.#candidates.slice(0, 1), ...this.#candidates.slice(1).slice(-1), written]
    this.#renewMarks()
    const revision = await engine.put(this.#key, written.value, { lease: ownership.leaseId })
    this.#candidates = [written]
    this.#renewMarks()
    if (this.#isMarked && this.#markedEdition < edition) {
      this.#clearedRevision = revision
      this.#isMarked = false
    }
    return { key: this.#key, value: written.value, lease: ownership.leaseId }
  }

  /** Notes a batch of a session, or without jobs its end. */
  onBatch(name: string, jobs: readonly string[] | undefined): void {
    if (jobs === undefined) return void this.#held.delete(name)
    this.#held.set(name, `${JSON.stringify(name)}:${JSON.stringify(jobs)}`)
    this.#hasNewBatch = true
  }

  /** Call this before each job of a session begins. If it returns false, any mark has the job's batch. */
  wasBlockedAfter(revision: number): boolean {
    const held = this.#hasNewBatch ? this.#takeHeld() : undefined
    const isCurrent = (mark: StandingWrite): boolean =>
      held === undefined ? !mark.isMade : held.length <= this.#roomBytes && mark.setValue(held)
    if (!this.#marks.every(isCurrent)) this.#renewMarks()
    return this.isMarked || revision <= this.#clearedRevision
  }

  /** Names the latest block, also one in this very turn of the event loop. Undefined after the probation. */
  recentBlock(): number | undefined {
    if (this.#marks.some(({ isMade }) => isMade)) this.#renewMarks()
    return this.probationLeftMs > 0 ? this.#markedAtMs : undefined
  }

  close(): void {
    this.#isClosed = true
    for (const mark of this.#marks.splice(0)) mark.cancel()
  }

  #takeHeld(): Uint8Array {
    const held = toUtf8(`{${[...this.#held.values()].join()}}`)
    this.#hasNewBatch = false
    return held.length <= heldBytesMax ? held : new Uint8Array(0)
  }

  #renewMarks(): void {
    if (this.#isClosed) return
    const { engine, ownership } = this.#member
    const wereMade = this.#marks.filter((mark) => !mark.cancel()).length > 0
    const key = this.#key
    const [held, lease] = [this.#takeHeld(), ownership.leaseId]
    this.#roomBytes = 2 * held.length
    this.#marks = this.#candidates.flatMap(
      ({ row, value }) =>
        engine.whenBlocked?.(
          {
            conditions: [{ kind: 'value', key, equals: value }],
            then: [
              { kind: 'put', key, value: encodeRow({ ...row, blockedAfter: 0 }), lease },
              { kind: 'put', key: heldKeyOf(this.#member.address), value: held, lease },
            ],
          },
          () => this.#renewMarks(),
          this.#roomBytes,
        ) ?? [],
    )
    if (!wereMade) return
    this.#markedEdition = this.#edition
    this.#markedAtMs = this.#member.clock.now()
    this.#isMarked = true
    this.marked.tell()
  }
}
