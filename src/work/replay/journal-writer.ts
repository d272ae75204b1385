/**
 * Collects the new entries of a run's journal while its function executes, and sends them to the run's owner, the
 * worker that commits them.
 *
 * Only one batch is in flight at a time, and entries that come meanwhile form the next. The writer counts how many
 * entries are *durable*, that is, committed. A step's body begins only when the entries that it depends on are.
 *
 * Some facts get no entry of their own, such as the times that the function has read and the answers of `step.patched`.
 * The writer adds them to the next entry, which saves commits.
 *
 * An *undo* is a callback that reverses a step, and a *note* is an entry that only does bookkeeping about those.
 */
import type { Entry, Patch, StepIdentity, UndoNote } from '../model/journal.ts'
import type { FromReplayer } from '../model/execution-messages.ts'
import { concernsUndo, UndoLedger } from '../journal/undo-ledger.ts'
import type { Stretch } from './values/stretch.ts'

const entryBytes = 200
/**
 * A *stretch* is the code between two outcomes. A replay may read new values in many; the older ones go into later
 * entries.
 */
const stretchesPerEntryMax = 16

export class JournalWriter {
  /** The number of entries in the journal, and how many of them are durable. */
  length = 0
  durableLength = 0
  /** The number of entries other than notes about undos. */
  recordCount = 0
  /** Tracks which undos have yet to run. Created by the first entry that concerns an undo. */
  ledger: UndoLedger | undefined
  /**
   * No body begins until this many entries are durable, since it may rely on a child, a recorded time or a patch in
   * them.
   */
  barrier = 0
  /**
   * The whole journal, for *rehearsals*, trial replays that execute no step. The replayer unsets it when the journal
   * gets too large.
   */
  kept: Entry[] | undefined = []
  /** An estimate of the memory that the entries take. */
  sizeBytes = 0
  /** The answers of `step.patched` to add to the next entry. */
  patches: readonly Patch[] | undefined
  /** How far the function has got. While this is set, it is added to each entry. */
  reached: number | undefined
  /**
   * The ids of the steps that have discarded a result because several of their attempts returned, and those of them to
   * add to the next entry.
   */
  discarded: Set<string> | undefined
  #newlyDiscarded: readonly string[] | undefined
  /** Likewise, the steps with an undo that have succeeded while another attempt still ran. */
  unanswered: Record<string, boolean> | undefined
  #newlyUnanswered: Entry['unanswered']
  /** The stretches whose times and random values are to be added to the next entries, oldest first. */
  #stretches: Stretch[] | undefined
  readonly #send: (message: FromReplayer) => void
  readonly #unsent: Entry[] = []

  constructor(send: (message: FromReplayer) => void) {
    this.#send = send
  }

  /** Counts entries that earlier executions have written. All of this writer's own must be durable. */
  inherit(entries: readonly Entry[]): void {
    for (const entry of entries) this.#count(entry)
    if (this.ledger === undefined && entries.some(concernsUndo)) this.ledger = new UndoLedger(entries)
    this.durableLength = this.length
  }

  /** Whether the function has read values that no entry has yet. */
  get hasReadings(): boolean {
    return this.#stretches !== undefined
  }

  /**
   * Records times and random values. The outcome before them has usually not been sent yet, so they can share its
   * commit.
   */
  addReadings(stretches: Iterable<Stretch>): void {
    this.#stretches = [...new Set([...(this.#stretches ?? []), ...stretches])]
    const last = this.#unsent.at(-1)
    if (last === undefined || last.readings !== undefined) return
    const amended = this.#withReadings(last)
    this.#unsent[this.#unsent.length - 1] = amended
    if (this.kept !== undefined) this.kept[this.kept.length - 1] = amended
    this.sizeBytes += bytesOf(amended) - bytesOf(last)
    this.barrier = Math.max(this.barrier, this.length)
  }

  #withReadings(entry: Entry): Entry {
    if (this.#stretches === undefined) return entry
    const readings = this.#stretches.splice(-stretchesPerEntryMax).map(({ record }) => record)
    if (this.#stretches.length === 0) this.#stretches = undefined
    return { ...entry, readings }
  }

  /** Adds an entry, together with all the facts that are waiting for one. */
  append(given: Entry): void {
    const entry = given.kind === 'threw' ? given : this.#withReadings(given)
    const placed = this.reached === undefined ? entry : { ...entry, reached: this.reached }
    const whole = this.patches === undefined ? placed : { ...placed, patches: this.patches }
    const noted = this.#newlyDiscarded === undefined ? whole : { ...whole, discarded: this.#newlyDiscarded }
    this.#push(this.#newlyUnanswered === undefined ? noted : { ...noted, unanswered: this.#newlyUnanswered })
    this.#newlyUnanswered = undefined
    this.#newlyDiscarded = undefined
    if (entry.kind === 'child' || (this.patches ?? entry.readings) !== undefined) this.barrier = this.length
    this.patches = undefined
  }

  note({ type, name, occurrence }: StepIdentity, note: UndoNote, atMs: number): void {
    this.#push({ kind: 'undo', type, name, occurrence, note, atMs })
  }

  noteDiscarded(id: string): void {
    this.discarded ??= new Set()
    if (!this.discarded.has(id)) this.#newlyDiscarded = [...(this.#newlyDiscarded ?? []), id]
    this.discarded.add(id)
  }

  noteUnanswered(id: string, isUnanswered: boolean): void {
    if ((this.unanswered?.[id] ?? false) === isUnanswered) return
    this.#newlyUnanswered = { ...this.#newlyUnanswered, [id]: isUnanswered }
    this.unanswered ??= {}
    this.unanswered[id] = isUnanswered
  }

  #push(entry: Entry): void {
    if (this.ledger === undefined && concernsUndo(entry)) this.ledger = new UndoLedger([])
    this.#unsent.push(entry)
    this.#count(entry)
  }

  #count(entry: Entry): void {
    this.kept?.push(entry)
    this.sizeBytes += bytesOf(entry)
    this.length++
    if (entry.kind !== 'undo') this.recordCount++
    this.ledger?.add(entry)
    if (entry.unanswered !== undefined) this.unanswered = Object.assign(this.unanswered ?? {}, entry.unanswered)
    if (entry.discarded !== undefined) for (const id of entry.discarded) (this.discarded ??= new Set()).add(id)
  }

  flush(): void {
    if (this.#unsent.length > 0 && this.#sentLength === this.durableLength)
      this.#send({ kind: 'entries', entries: this.takeUnsent() })
  }

  onRecorded(): void {
    this.durableLength = this.#sentLength
  }

  takeUnsent(): Entry[] {
    return this.#unsent.splice(0)
  }

  get #sentLength(): number {
    return this.length - this.#unsent.length
  }
}

function bytesOf(entry: Entry): number {
  const readingsBytes = entry.readings === undefined ? 0 : JSON.stringify(entry.readings).length
  return entryBytes + readingsBytes + ('value' in entry ? entry.value.length : 0)
}
