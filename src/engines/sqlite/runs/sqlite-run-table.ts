/** Writes runs during one commit, together with all that is derived from them. */
import type { RunTransactionTable } from '../../../platform/apply-transaction.ts'
import { isFinished, isInLine } from '../../../run-store/claims/lines.ts'
import type { PartWrite, RunEntry, RunFacts, RunPut, RunWrite } from '../../../platform/run-store.ts'
import type { Store } from '../key-tables.ts'
import { recordEnding } from './sqlite-endings.ts'
import { LineTable } from './line-table.ts'
import { appendNews, deadlineTopic, topicOf } from './news.ts'
import { bytesParameter, type Queries } from './run-queries.ts'
import { leaveParts, RemovalPiece, removeParts } from './removal-piece.ts'
import { columnOf, flagOfLender, keepsSlotIn, readRun, readVersion, type StoredRun, valuesOf } from './run-rows.ts'
import { WaitingWorkers } from './waiting-workers.ts'
import { realDateMs } from '../../../os/own-reading.ts'

const factColumns = Object.values(columnOf)
// With OR FAIL, SQLite needs no journal to undo half a statement. After any error the whole commit is undone.
const update = `UPDATE OR FAIL runs SET version = ?, details = ${bytesParameter}, claim_label = NULL, is_marked = NULL`

/** NULL lets SQLite take the id after the greatest, unless that may belong to a tombstone (`removal-piece.ts`). */
const newId =
  '(SELECT max(-run, coalesce((SELECT max(id) FROM runs), 0)) + 1 FROM run_inputs WHERE run < 0 ORDER BY run)'

const sql = {
  insert: `
    INSERT OR FAIL INTO runs (id, key, version, details, has_kept_ancestor, ${factColumns.join(', ')})
    VALUES (${newId}, ?, ?, ${bytesParameter}, ?${', ?'.repeat(factColumns.length)})`,
  /** Commits a step. */
  updateDetails: `${update} WHERE id = ?`,
  /** Ends a run, or changes any other of its facts. */
  updateAll: `${update}, has_kept_ancestor = ?, ${factColumns.map((column) => `${column} = ?`).join(', ')} WHERE id = ?`,
  claim: `
    UPDATE OR FAIL runs
    SET version = ?,
      state = 'running',
      owner = ?,
      keeps_slot = ?,
      is_interrupted = 0,
      deadline_ms = NULL,
      claim_label = ?,
      is_marked = ?
    WHERE id = ?`,
  putInput: `
    INSERT OR FAIL INTO run_inputs
    VALUES (?, ?, ${bytesParameter})
    ON CONFLICT DO UPDATE
    SET version = excluded.version, input = excluded.input`,
  putPart: `
    INSERT OR FAIL INTO run_parts
    VALUES (?, ?, ?, ${bytesParameter})
    ON CONFLICT DO UPDATE
    SET version = excluded.version, value = excluded.value`,
  deletePart: 'DELETE FROM run_parts WHERE run = ? AND name = ?',
  putTag: 'INSERT OR IGNORE INTO run_tags VALUES (?, ?)',
  deleteTag: 'DELETE FROM run_tags WHERE tag = ? AND key = ?',
  remove: ['DELETE FROM run_inputs WHERE run = ?', 'DELETE FROM runs WHERE id = ?'],
  markBorrowers: `
    UPDATE OR FAIL runs INDEXED BY runs_by_flag
    SET has_kept_ancestor = queue IS ?
    WHERE flag = ? AND line_due_ms IS NOT NULL AND has_kept_ancestor <> (queue IS ?)`,
}

export class RunTable implements RunTransactionTable {
  readonly lines: LineTable
  readonly workers: WaitingWorkers
  readonly topics = new Set<number>()
  readonly #queries: Queries
  readonly #store: Store
  readonly #piece: RemovalPiece
  /** The runs of the current transaction, as `accepts` has read them. */
  #before: readonly (StoredRun | undefined)[] = []

  constructor(queries: Queries, store: Store) {
    this.lines = new LineTable(queries)
    this.workers = new WaitingWorkers(queries)
    this.#queries = queries
    this.#store = store
    this.#piece = new RemovalPiece(queries)
  }

  /** The version of the transaction that is being written. */
  get version(): number {
    return this.#store.revision + 1
  }

  accepts(writes: readonly RunWrite[]): boolean {
    this.#before = writes.map(({ key }) => readRun(this.#queries, key))
    return writes.every((write, index) => this.#holds(write, this.#before[index]))
  }

  apply(writes: readonly RunWrite[]): void {
    for (const [index, { key, put, parts = [], removes }] of writes.entries()) {
      const before = this.#before[index]
      const id = put === undefined ? before?.id : this.#put(key, put, before)
      if (id !== undefined) for (const part of parts) this.#writePart(id, key, part)
      if (removes && before !== undefined) this.remove(before, this.#piece.admits(before.id))
    }
  }

  claim(run: StoredRun, facts: RunFacts, { label, isMarked }: NonNullable<RunEntry['claim']>): void {
    this.#queries.run(
      sql.claim,
      this.version,
      facts.owner ?? null,
      facts.keepsSlot ? 1 : 0,
      label,
      Number(isMarked),
      run.id,
    )
    this.topics.add(topicOf('change', run.key))
    this.#onFactsChanged(run.key, run.facts, facts)
  }

  remove({ id, key, facts }: StoredRun, fitsPiece: boolean): void {
    if (fitsPiece) removeParts(this.#queries, id)
    else leaveParts(this.#queries, id)
    for (const statement of sql.remove) this.#queries.run(statement, id)
    this.topics.add(topicOf('removal', key))
    this.#onFactsChanged(key, facts, undefined)
  }

  /** Call it before COMMIT. */
  finish(): void {
    this.lines.flush()
    if (this.lines.hasChanges) this.workers.call(this.lines.woken.values(), this.#store.revision)
    if (this.topics.size > 0) appendNews(this.#queries, this.topics)
  }

  #holds({ key, ifVersion, ifOwner, ifParts = [], put, parts = [] }: RunWrite, run: StoredRun | undefined): boolean {
    if (ifVersion !== undefined && ifVersion !== (run?.version ?? 0)) return false
    if (ifOwner !== undefined && (run?.facts.state !== 'running' || run.facts.owner !== ifOwner)) return false
    if (run === undefined && put === undefined && parts.some(({ value }) => value !== undefined)) return false
    return ifParts.every(({ name, version }) => readVersion(this.#queries, key, name) === version)
  }

  /** Returns the id of the run. */
  #put(key: string, put: RunPut, before: StoredRun | undefined): number {
    const id = before === undefined ? this.#insert(key, put) : this.#update(before, put)
    if (put.input !== undefined) this.#queries.run(sql.putInput, id, this.version, put.input)
    if (before !== undefined && (put.input !== undefined || isFinished(put.facts.state)))
      this.topics.add(topicOf('end', key))
    this.topics.add(topicOf('change', key))
    return id
  }

  #insert(key: string, { facts, details }: RunPut): number {
    const borrowsSlot = Number(isInLine(facts) && this.#borrowsSlot(facts))
    const id = this.#queries.insert(sql.insert, key, this.version, details, borrowsSlot, ...valuesOf(facts))
    this.#onFactsChanged(key, undefined, facts)
    return id
  }

  /** A step changes no fact, and so touches no index. */
  #update({ id, key, facts: before }: StoredRun, { facts, details }: RunPut): number {
    const values = valuesOf(facts)
    if (valuesOf(before).every((value, index) => value === values[index])) {
      this.#queries.run(sql.updateDetails, this.version, details, id)
      return id
    }
    const borrowsSlot = Number(isInLine(facts) && this.#borrowsSlot(facts))
    this.#queries.run(sql.updateAll, this.version, details, borrowsSlot, ...values, id)
    this.#onFactsChanged(key, before, facts)
    return id
  }

  #writePart(id: number, key: string, { name, value }: PartWrite): void {
    if (value === undefined) this.#queries.run(sql.deletePart, id, name)
    else this.#queries.run(sql.putPart, id, name, this.version, value)
    this.topics.add(topicOf('change', key, name))
  }

  #onFactsChanged(key: string, before: RunFacts | undefined, after: RunFacts | undefined): void {
    const queries = this.#queries
    this.lines.onRunChanged(before, after)
    for (const tag of before?.tags ?? []) if (!after?.tags?.includes(tag)) queries.run(sql.deleteTag, tag, key)
    for (const tag of after?.tags ?? []) if (!before?.tags?.includes(tag)) queries.run(sql.putTag, tag, key)
    const keptIn = keptQueueOf(after)
    if (keptQueueOf(before) !== keptIn) queries.run(sql.markBorrowers, keptIn, flagOfLender(key), keptIn)
    if (after === undefined) return
    const { state, queue, atMs, deadlineMs } = after
    if (deadlineMs !== undefined) this.topics.add(deadlineTopic)
    if (state === before?.state || !isFinished(state)) return
    if (recordEnding(queries, queue, { key, state, atMs }, this.version, realDateMs()))
      this.topics.add(topicOf('ending', queue))
  }

  #borrowsSlot({ queue, lender }: RunFacts): boolean {
    return lender !== undefined && queue !== '' && keepsSlotIn(this.#queries, queue, lender)
  }
}

/** The queue in which the run keeps a slot. */
function keptQueueOf(facts: RunFacts | undefined): string | null {
  return facts?.keepsSlot === true && facts.queue !== '' ? facts.queue : null
}
