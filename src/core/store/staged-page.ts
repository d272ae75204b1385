/**
 * Applies one page of staged rows, side by side as far as their partitions allow.
 *
 * A write begins when the previous one of its own partition has ended. It is committed only after the previous one of each
 * shared partition, or in the same transaction. So a long line of jobs costs few commits, and a slow or failing one is
 * never overtaken.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import { messageOf } from '../../base/thrown.ts'
import type { Condition, Entry, Operation, Transaction, TransactionResult } from '../../platform/engine.ts'
import type { StagedRow } from '../../platform/staging.ts'
import { MergedTransaction } from './merged-transaction.ts'
import { encodeRow } from './row-formats.ts'
import type { AbsorberParts, PlacedRow, Writer } from './staged-appliers.ts'
import {
  appliedKeyOf,
  appliedRecordOf,
  epochKey,
  refusedPrefix,
  type RefusedWrite,
  sameEpoch,
  type StagedWrite,
  writeOf,
} from './staged-rows.ts'

/** The errors that refuse a row permanently. After any other CardumenError, the row stays and is retried. */
const refusals: ReadonlySet<ErrorCode> = new Set([
  'run-exists',
  'run-unknown',
  'run-ended',
  'capacity-reached',
  'object-unknown',
  'wrong-kind',
  'not-a-directory',
  'directory-full',
  'right-missing',
  'access-refused',
  'capability-refused',
  'capability-revoked',
  'capability-expired',
  'too-large',
  'state-damaged',
])

/** `applied` includes a refusal. `overtaken`: another process has applied the rows. `outdated`: the epoch has changed. */
type End = 'applied' | 'held' | 'overtaken' | 'outdated'

export interface AppliedPage {
  readonly applied: readonly PlacedRow[]
  /** The rows that cannot take effect here or now, in their order. Undefined if the page must be read again. */
  readonly held: readonly PlacedRow[] | undefined
  /** Another process has applied the first row that this one has tried to commit. */
  readonly isOvertaken: boolean
  /** Why a row is held up, if that is unlikely to pass by itself. */
  readonly warning: string | undefined
}

type Rows = readonly [PlacedRow, ...PlacedRow[]]

/** The rows that an applier gets together. */
class Unit {
  readonly all: Rows
  appliedCount = 0
  /** Those for which the next commit counts. */
  rows: Rows
  /** The previous unit of each of its partitions. */
  readonly earlier: Unit[] = []
  readonly later: Unit[] = []
  readonly ended = Promise.withResolvers<End>()
  /** Set while its transaction waits for the earlier units. */
  waiting: Transaction | undefined
  /** Set once its transaction has succeeded. */
  result: TransactionResult | undefined

  constructor(rows: Rows) {
    this.all = rows
    this.rows = rows
  }

  /** Makes this many of the remaining rows the current ones. */
  limitTo(count: number): void {
    this.rows = this.all.slice(this.appliedCount, this.appliedCount + count) as unknown as Rows
  }
}

/** Ends an applier, which would retry a failed condition endlessly. */
class Stopped extends Error {
  readonly end: End

  constructor(end: End) {
    super('The staged write cannot be committed now.')
    this.end = end
  }
}

export class StagedPage {
  readonly #parts: AbsorberParts
  readonly #epoch: Entry | undefined
  #warning: string | undefined

  /** @param epoch - as it was read before the rows. */
  constructor(parts: AbsorberParts, epoch: Entry | undefined) {
    this.#parts = parts
    this.#epoch = epoch
  }

  /** @throws CardumenError why this member has ended. */
  async apply(rows: readonly PlacedRow[]): Promise<AppliedPage> {
    const units = this.#unitsOf(rows)
    const latest = new Map<string, Unit>()
    const running = units.map((unit) => {
      const { partitions } = unit.rows[0]
      const previous = latest.get(partitions[0])
      for (const partition of partitions) {
        const earlier = latest.get(partition)
        if (earlier !== undefined) unit.earlier.push(earlier)
        earlier?.later.push(unit)
        latest.set(partition, unit)
      }
      return this.#run(unit, previous)
    })
    const ends = await Promise.all(running)
    const left = units.flatMap(({ all, appliedCount }) => all.slice(appliedCount))
    const isCurrent = ends.every((end) => end === 'applied' || end === 'held')
    return {
      applied: units.flatMap(({ all, appliedCount }) => all.slice(0, appliedCount)),
      held: isCurrent ? left.sort((one, other) => one.row.position - other.row.position) : undefined,
      isOvertaken: ends.find((end) => end !== 'held') === 'overtaken',
      warning: this.#warning,
    }
  }

  /** In the order of their first rows. */
  #unitsOf(rows: readonly PlacedRow[]): Unit[] {
    const units: Unit[] = []
    for (const placed of Map.groupBy(rows, ({ partitions }) => partitions[0]).values()) {
      const writes = placed.map(({ write }) => write)
      for (let at = 0; at < placed.length;) {
        const first = placed[at] as PlacedRow
        const applier = first.refusal === undefined ? this.#parts.appliers[first.write.kind] : undefined
        const end = at + (applier?.countTogether?.(writes.slice(at)) ?? 1)
        units.push(new Unit([first, ...placed.slice(at + 1, end)]))
        at = end
      }
    }
    return units.sort((left, right) => left.rows[0].row.position - right.rows[0].row.position)
  }

  async #run(unit: Unit, previous: Unit | undefined): Promise<End> {
    let end: End = 'held'
    try {
      const before = previous === undefined ? 'applied' : await previous.ended.promise
      end = before === 'applied' ? await this.#applyAll(unit) : before
    } finally {
      unit.ended.resolve(end)
    }
    return end
  }

  async #applyAll(unit: Unit): Promise<End> {
    while (unit.appliedCount < unit.all.length) {
      unit.limitTo(Infinity)
      unit.result = undefined
      try {
        const end = await this.#applyOrRefuse(unit)
        if (end !== 'applied') return end
      } catch (error) {
        if (unit.result === undefined) return this.#endAfter(error)
      }
      unit.appliedCount += unit.rows.length
    }
    return 'applied'
  }

  #endAfter(error: unknown): End {
    if (error instanceof Stopped) return error.end
    if (!isCardumenError(error) || this.#parts.member.endError !== undefined) throw error
    if (error.code !== 'run-cancelling' && !isTemporary(error))
      this.#warning = `Staged writes are held up, and will be retried: [${error.code}] ${error.message}`
    return 'held'
  }

  async #applyOrRefuse(unit: Unit): Promise<End> {
    const [{ row, write, refusal }] = unit.rows
    const writer: Writer = {
      transact: (transaction) => this.#commit(unit, transaction),
      checkUnapplied: () => this.#checkUnapplied(row),
      limitTo: (count) => unit.limitTo(count),
    }
    const applier = this.#parts.appliers[write.kind]
    if (refusal !== undefined) return await this.#refuse(unit, refusal)
    if (applier === undefined) return 'held'
    const writes = unit.rows.map((each) => each.write) as [StagedWrite, ...StagedWrite[]]
    try {
      await applier.apply(writes, writer, row.position)
      if (unit.result === undefined) await writer.transact({ then: [] })
      return 'applied'
    } catch (error) {
      const isFinal = isCardumenError(error) ? refusals.has(error.code) : !(error instanceof Stopped)
      if (!isFinal || unit.result !== undefined) throw error
      return await this.#refuse(unit, error)
    }
  }

  async #refuse(unit: Unit, error: unknown): Promise<End> {
    const { member } = this.#parts
    const code = isCardumenError(error) ? error.code : 'state-damaged'
    const message = messageOf(error)
    while (unit.result === undefined) {
      const conditions: Condition[] = []
      const then: Operation[] = []
      for (const { row } of unit.rows) {
        const { kind, subject } = writeOf(row)
        const key = refusedPrefix + row.id
        const stored = await this.#parts.keep(row.value, key)
        const refused: RefusedWrite = { atMs: member.clock.wallMs(), kind, subject, code, message, kept: stored.kept }
        conditions.push(...stored.conditions)
        then.push({ kind: 'put', key, value: encodeRow(refused) })
      }
      await this.#commit(unit, { conditions, then })
    }
    for (const { row } of unit.rows)
      this.#parts.warn(
        `A staged write was refused after its commit: ${writeOf(row).subject}: [${code}] ${message} "cardumen work staged" lists such writes.`,
      )
    return 'applied'
  }

  /** @throws Stopped */
  async #checkUnapplied(row: StagedRow): Promise<void> {
    const { engine } = this.#parts.member
    if ((await engine.get(appliedKeyOf(row))) !== undefined) throw new Stopped('overtaken')
    // In this order, since a record is removed only after the epoch has changed.
    if ((await engine.get(epochKey))?.revision !== this.#epoch?.revision) throw new Stopped('outdated')
  }

  /** Adds the applied records to the transaction, and commits it in its turn. @throws Stopped */
  async #commit(unit: Unit, { conditions = [], then, otherwise = [], runs }: Transaction): Promise<TransactionResult> {
    const keys = unit.rows.map(({ row }) => appliedKeyOf(row))
    const own = {
      conditions: [...conditions, ...keys.map((key): Condition => ({ kind: 'absent', key }))],
      then: [...then, ...unit.rows.map(({ row }) => appliedRecordOf(row))],
      runs,
    }
    unit.waiting = own
    try {
      for (const { ended } of unit.earlier) {
        const end = await ended.promise
        if (end !== 'applied') throw new Stopped(end)
      }
      if (unit.result === undefined && unit.later.length > 0) await this.#commitWithLater(unit)
    } finally {
      unit.waiting = undefined
    }
    if (unit.result !== undefined) return unit.result
    const result = await this.#parts.member.engine.transact({
      ...own,
      conditions: [...own.conditions, sameEpoch(this.#epoch)],
      otherwise: [...otherwise, ...[epochKey, ...keys].map((key): Operation => ({ kind: 'get', key }))],
    })
    if (result.succeeded) return (unit.result = result)
    const [epoch, ...applied] = result.reads.slice(-keys.length - 1)
    if (applied.some(Boolean)) throw new Stopped('overtaken')
    if (epoch?.revision !== this.#epoch?.revision) throw new Stopped('outdated')
    return result
  }

  /** Commits the unit together with those that wait only for it. If that fails, each learns why from a commit of its own. */
  async #commitWithLater(first: Unit): Promise<void> {
    const merged = new MergedTransaction(sameEpoch(this.#epoch))
    if (!merged.admit(first.waiting)) return
    const units = new Set([first])
    const isDue = ({ earlier }: Unit): boolean => earlier.every((each) => each.result !== undefined || units.has(each))
    for (const { later } of units)
      for (const next of later) if (!units.has(next) && isDue(next) && merged.admit(next.waiting)) units.add(next)
    if (units.size === 1) return
    const result = await this.#parts.member.engine.transact(merged.transaction).catch(() => undefined)
    if (result?.succeeded === true) for (const unit of units) unit.result = result
  }
}
