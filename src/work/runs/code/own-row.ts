/**
 * Writes the row that registers this member as a worker (`live-workers.ts`), and arranges for that row to show when the
 * member's event loop is blocked.
 *
 * A blocked member keeps its lease, but does no work, so others must take over its background duties (`duties.ts`). It
 * cannot say so itself. It therefore hands the engine a prepared write in advance, a *suspicion*, which sets
 * `isBlocked` in the row if the event loop stops turning. When the member recovers, it writes the row again.
 *
 * The suspicion is conditional on the row's value, which is never the same twice. So a late suspicion cannot overwrite
 * a newer row.
 */
import { ownLevel } from '../../../base/version.ts'
import { Listeners } from '../../../kernel/listeners.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry, StandingWrite } from '../../../platform/engine.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { workerKeyOf, type WorkerRow } from './live-workers.ts'

/** A member that was blocked leaves its duties to others for this long, so that frequent blocks do not stall them. */
const probationMs = 30_000

export class OwnRow {
  /** Fires when the member may have been suspected, and the row must be written again. */
  readonly suspected: Listeners<void>
  readonly #member: Member
  readonly #key: string
  /** The rows that the engine may have: the latest acknowledged row, and those sent since. */
  #candidates: { readonly row: WorkerRow; readonly value: Uint8Array }[] = []
  #suspicions: StandingWrite[] = []
  #edition = 0
  /** The edition that was the latest when a suspicion was last noticed. */
  #suspectedEdition = 0
  #suspectedAtMs = Number.NEGATIVE_INFINITY
  #isSuspected = false
  #isClosed = false

  constructor(member: Member) {
    this.#member = member
    this.#key = workerKeyOf(member.address)
    this.suspected = new Listeners(member.clock)
  }

  get isSuspected(): boolean {
    return this.#isSuspected
  }

  get probationLeftMs(): number {
    return Math.max(0, this.#suspectedAtMs + probationMs - this.#member.clock.now())
  }

  /** Calls must not overlap. @throws CardumenError what the engine throws. */
  async write(content: WorkerRow): Promise<Pick<Entry, 'key' | 'value' | 'lease'>> {
    const { engine, ownership } = this.#member
    const edition = ++this.#edition
    const row = { ...content, edition, level: ownLevel, isBlocked: false }
    const written = { row, value: encodeRow(row) }
    // Keep a suspicion for at most three rows. More failed writes in a row mean an outage, in which no suspicion can be
    // written either.
    this.#candidates = [...this.#candidates.slice(0, 1), ...this.#candidates.slice(1).slice(-1), written]
    this.#renewSuspicions()
    await engine.put(this.#key, written.value, { lease: ownership.leaseId })
    this.#candidates = [written]
    this.#renewSuspicions()
    if (this.#isSuspected && this.#suspectedEdition < edition) this.#isSuspected = false
    return { key: this.#key, value: written.value, lease: ownership.leaseId }
  }

  close(): void {
    this.#isClosed = true
    for (const suspicion of this.#suspicions.splice(0)) suspicion.cancel()
  }

  #renewSuspicions(): void {
    if (this.#isClosed) return
    const { engine, ownership } = this.#member
    const wereMade = this.#suspicions.filter((suspicion) => !suspicion.cancel()).length > 0
    const key = this.#key
    const lease = ownership.leaseId
    this.#suspicions = this.#candidates.flatMap(
      ({ row, value }) =>
        engine.whenBlocked?.(
          {
            conditions: [{ kind: 'value', key, equals: value }],
            then: [{ kind: 'put', key, value: encodeRow({ ...row, isBlocked: true }), lease }],
          },
          () => this.#renewSuspicions(),
        ) ?? [],
    )
    if (!wereMade) return
    this.#suspectedEdition = this.#edition
    this.#suspectedAtMs = this.#member.clock.now()
    this.#isSuspected = true
    this.suspected.tell()
  }
}
