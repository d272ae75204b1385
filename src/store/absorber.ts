/**
 * Applies committed staged rows to the engine. Each row is applied once, and the rows of a partition in order.
 *
 * Any number of processes may do this at once, and each may stop at any point. The transaction that applies a row also
 * writes an *applied record* for it, on the condition that the applied record does not exist yet. An applied record is removed only after its staged row, and
 * after the *epoch* key has been rewritten. An unchanged epoch is the transaction's second condition, so a process that
 * still has an old row in memory cannot apply it again.
 */
import { reportAs } from '../base/background-errors.ts'
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { chunksOf } from '../base/chunks.ts'
import type { ErrorCode } from '../base/error-codes.ts'
import { anyOutage, engineOutage, isTemporary, isTemporaryFor } from '../base/temporary-errors.ts'
import { asError, attempt, messageOf } from '../base/thrown.ts'
import { entriesAt, pagesOf } from '../kernel/engine-rows.ts'
import {
  type Condition,
  type Engine,
  type Entry,
  type Operation,
  operationsPerTransactionMax,
  type Transaction,
  type TransactionResult,
} from '../platform/engine.ts'
import type { StagedRow, Staging } from '../platform/staging.ts'
import type { Participant } from './participant.ts'
import { decodeRow, encodeRow } from './row-formats.ts'
import {
  donePrefix,
  epochKey,
  refusedPrefix,
  type RefusedWrite,
  refusedWrites,
  type StagedWrite,
} from './staged-rows.ts'

/** An applied record is kept at least this long, which outlasts the repetitions of `Staging.add`. */
const sweepEveryMs = 60_000
const appliedPerSweepMax = 500_000
const refusalsKeptDays = 30
const refusedBytesMax = 65_536
const empty = new Uint8Array(0)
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

export type Writer = Pick<Engine, 'transact'>

export interface Applier<Write extends StagedWrite = StagedWrite> {
  /** How many of these writes of one partition, counted from the first, can be applied together. Default 1. */
  countTogether?(writes: readonly StagedWrite[]): number
  /** Applies the writes in at most one successful transaction of `writer`. */
  apply(writes: readonly [Write, ...Write[]], writer: Writer): Promise<unknown>
}

/**
 * Turns a write whose partition was not known when it was staged into one that has an applier. Several processes may do so for
 * one row, so whatever identifies the write must follow from the row's id.
 */
export type Translator = (write: StagedWrite, id: string) => Promise<readonly [partition: string, write: StagedWrite]>

export interface AbsorberParts {
  readonly member: Participant
  readonly staging: Staging
  /**
   * The applier for each kind of write. A row of an unknown kind blocks its partition until a process that knows the kind
   * applies it.
   */
  readonly appliers: Readonly<Record<string, Applier | undefined>>
  readonly translators?: Readonly<Record<string, Translator | undefined>>
  warn(text: string): void
}

/** A row, with the partition and the write that count. */
interface Placed {
  readonly row: StagedRow
  readonly partition: string
  readonly write: StagedWrite
  /** Why the row could not be translated. */
  readonly refusal?: Error
}

/** `overtaken`: another process is at work on the same rows. `left`: some rows cannot take effect here, or not now. */
export type Absorbed = 'done' | 'left' | 'overtaken'

/** The rows must be read again: another process has applied one, or the epoch has changed. */
class Outdated extends Error {
  readonly isApplied: boolean

  constructor(isApplied: boolean) {
    super('The staged rows are out of date.')
    this.isApplied = isApplied
  }
}

export class Absorber {
  readonly #parts: AbsorberParts
  #lastWarning: string | undefined
  #isSweeping = false

  constructor(parts: AbsorberParts) {
    this.#parts = parts
  }

  /**
   * Applies rows until none is left. `only` limits this to some partitions. Without it, this process stops if another has
   * applied the oldest row first.
   * @throws CardumenError what the engine throws.
   */
  async absorb(only?: readonly string[]): Promise<Absorbed> {
    const { member, staging } = this.#parts
    const { engine } = member
    const except: string[] = []
    /** The partitions that are blocked. The rows that join them are passed over too. */
    const blocked = new Set<string>()
    for (;;) {
      // In this order: a row that is read after the epoch still has its applied record, unless the epoch changes.
      const epoch = await engine.get(epochKey)
      const rows = await staging.read({ only, except })
      if (rows.length === 0) return except.some((partition) => only?.includes(partition) ?? true) ? 'left' : 'done'
      const applied = await entriesAt(engine, rows.map(appliedKeyOf))
      const done = new Set(applied.map(({ key }) => key.slice(donePrefix.length)))
      const placed = await Promise.all(rows.filter(({ id }) => !done.has(id)).map((row) => this.#place(row)))
      const ends = await Promise.all(
        Array.from(
          Map.groupBy(placed, ({ partition }) => partition),
          async ([partition, each]) => {
            const end = blocked.has(partition) ? 'left' : await this.#absorbPartition(each, epoch, done)
            if (end !== 'left') return end
            blocked.add(partition)
            except.push(...new Set(each.flatMap(({ row }) => (done.has(row.id) ? [] : row.partition))))
            return end
          },
        ),
      )
      if (done.size > 0) await staging.remove([...done])
      if (only === undefined && ends[0] === 'overtaken') return 'overtaken'
      if (!this.#isSweeping) void this.#sweepIfDue(epoch)
    }
  }

  /** The writes that the committed rows of a partition stand for. */
  async writesIn(partition: string): Promise<StagedWrite[]> {
    const rows = (await this.#parts.staging.read({ only: [partition], except: [] })).filter(
      (row) => row.partition === partition,
    )
    return (await Promise.all(rows.map((row) => this.#place(row)))).map(({ write }) => write)
  }

  /** After an outage no later row may be applied either, since it may belong to the same partition. So that is thrown. */
  async #place(row: StagedRow): Promise<Placed> {
    const { member, translators } = this.#parts
    const stored = writeOf(row)
    const translator = translators?.[stored.kind]
    if (translator === undefined) return { row, partition: row.partition, write: stored }
    try {
      const [partition, write] = await translator(stored, row.id)
      return { row, partition, write }
    } catch (error) {
      if (member.endError !== undefined || (isCardumenError(error) && mayPass(error))) throw error
      return { row, partition: row.partition, write: stored, refusal: asError(error) }
    }
  }

  async #absorbPartition(placed: readonly Placed[], epoch: Entry | undefined, done: Set<string>): Promise<Absorbed> {
    const { member, appliers } = this.#parts
    const rows = placed.map(({ row }) => row)
    const writes = placed.map(({ write }) => write)
    try {
      for (let at = 0; at < rows.length;) {
        const { write: first, refusal = first.kind === 'damaged' ? damage() : undefined } = placed[at] as Placed
        const applier: Applier | undefined = refusal ? { apply: () => Promise.reject(refusal) } : appliers[first.kind]
        if (applier === undefined) return 'left'
        const end = at + (applier.countTogether?.(writes.slice(at)) ?? 1)
        const some = rows.slice(at, end)
        const writer = new ApplyingWriter(member.engine, some, epoch)
        try {
          await applier.apply([first, ...writes.slice(at + 1, end)], writer)
          if (!writer.hasApplied) await writer.transact({ then: [] })
        } catch (error) {
          const isFinal = error === refusal || !isCardumenError(error) || refusals.has(error.code)
          if (error instanceof Outdated || !isFinal) throw error
          await this.#refuse(some, writer, error)
        }
        for (const { id } of some) done.add(id)
        at = end
      }
      return 'done'
    } catch (error) {
      if (error instanceof Outdated) return error.isApplied ? 'overtaken' : 'done'
      if (!isCardumenError(error) || member.endError !== undefined) throw error
      if (error.code === 'run-cancelling') return 'left'
      const warning = `Staged writes are held up, and will be retried: [${error.code}] ${error.message}`
      if (!isTemporary(error) && warning !== this.#lastWarning) {
        this.#lastWarning = warning
        this.#parts.warn(warning)
      }
      return 'left'
    }
  }

  async #refuse(rows: readonly StagedRow[], writer: Writer, error: unknown): Promise<void> {
    const writes = rows.map(writeOf)
    const code = isCardumenError(error) ? error.code : 'state-damaged'
    const message = messageOf(error)
    const atMs = this.#parts.member.clock.wallMs()
    const then = writes.map(({ kind, subject, bytes }, at): Operation => {
      const refused: RefusedWrite = {
        atMs,
        kind,
        subject,
        code,
        message,
        ...(bytes.length <= refusedBytesMax && { bytes }),
      }
      return { kind: 'put', key: refusedPrefix + rows[at]?.id, value: encodeRow(refused) }
    })
    await writer.transact({ then })
    for (const { subject } of writes)
      this.#parts.warn(
        `A staged write was refused after its commit: ${subject}: [${code}] ${message} "cardumen work staged" lists such writes.`,
      )
  }

  async #sweepIfDue(epoch: Entry | undefined): Promise<void> {
    const nowMs = this.#parts.member.clock.wallMs()
    const sweptAtMs = (epoch && attempt(() => (decodeRow(epoch) as { readonly atMs: number }).atMs)) ?? 0
    if (Math.abs(nowMs - sweptAtMs) < sweepEveryMs) return
    this.#isSweeping = true
    await this.#sweep(epoch, nowMs).catch(reportAs(this.#parts.member, 'remove applied staged writes', engineOutage))
    this.#isSweeping = false
  }

  /**
   * Removes the applied records from before the last sweep, and old refusals. It works in bulk, because each new epoch makes all
   * absorbers read their rows again.
   */
  async #sweep(epoch: Entry | undefined, nowMs: number): Promise<void> {
    const { member, staging } = this.#parts
    const { engine } = member
    const renew = (conditions: readonly Condition[]): Promise<TransactionResult> =>
      engine.transact({ conditions, then: [{ kind: 'put', key: epochKey, value: encodeRow({ atMs: nowMs }) }] })
    if (!(await renew([sameEpoch(epoch)])).succeeded) return
    const keys: string[] = []
    for await (const { entries } of pagesOf(engine, donePrefix)) {
      const old = entries.filter(({ revision }) => revision < (epoch?.revision ?? 0)).map(({ key }) => key)
      // The process that wrote an applied record may have died before it removed the row.
      if (old.length > 0) await staging.remove(old.map((key) => key.slice(donePrefix.length)))
      keys.push(...old)
      if (keys.length >= appliedPerSweepMax) break
    }
    if (keys.length > 0) await renew([])
    for await (const { id, atMs } of refusedWrites(engine)) {
      if (atMs >= nowMs - refusalsKeptDays * 86_400_000) break
      keys.push(refusedPrefix + id)
    }
    while (keys.length > 0)
      await engine.transact({ then: keys.splice(-operationsPerTransactionMax).map((key) => ({ kind: 'delete', key })) })
  }
}

/**
 * Adds the applied records of some rows to a transaction. Throws `Outdated` if an applied record exists or the epoch has changed, since an
 * applier would retry a failed condition endlessly.
 */
class ApplyingWriter implements Writer {
  hasApplied = false
  readonly #engine: Engine
  readonly #keys: readonly string[]
  readonly #epoch: Entry | undefined

  constructor(engine: Engine, rows: readonly StagedRow[], epoch: Entry | undefined) {
    this.#engine = engine
    this.#keys = rows.map(appliedKeyOf)
    this.#epoch = epoch
  }

  async transact({ conditions = [], then, otherwise = [], runs }: Transaction): Promise<TransactionResult> {
    const keys = this.#keys
    const result = await this.#engine.transact({
      conditions: [...conditions, sameEpoch(this.#epoch), ...keys.map((key): Condition => ({ kind: 'absent', key }))],
      then: [...then, ...keys.map((key): Operation => ({ kind: 'put', key, value: empty }))],
      otherwise: [...otherwise, ...[epochKey, ...keys].map((key): Operation => ({ kind: 'get', key }))],
      runs,
    })
    this.hasApplied = result.succeeded
    if (result.succeeded) return result
    const [epoch, ...applied] = result.reads.slice(-keys.length - 1)
    if (epoch?.revision !== this.#epoch?.revision || applied.some(Boolean)) throw new Outdated(applied.some(Boolean))
    return result
  }
}

function damage(): Error {
  return new CardumenError('state-damaged', 'Its content cannot be read.')
}

/** Whether the error is about this process or this moment, and not about the row. */
function mayPass(error: CardumenError): boolean {
  const ofProcess: readonly ErrorCode[] = [...anyOutage, 'closed', 'cancelled', 'state-in-use', 'state-newer']
  return isTemporary(error) || isTemporaryFor('background', error) || ofProcess.includes(error.code)
}

export function writeOf({ id, value }: StagedRow): StagedWrite {
  const unreadable = { kind: 'damaged', subject: `row ${id}`, bytes: empty }
  try {
    const write = decodeRow({ key: id, value }) as StagedWrite
    return write.bytes instanceof Uint8Array && typeof write.subject === 'string' ? write : unreadable
  } catch (error) {
    return isCardumenError(error, 'state-newer') ? { ...unreadable, kind: 'newer' } : unreadable
  }
}

function appliedKeyOf({ id }: StagedRow): string {
  return donePrefix + id
}

function sameEpoch(epoch: Entry | undefined): Condition {
  return epoch === undefined
    ? { kind: 'absent', key: epochKey }
    : { kind: 'revision', key: epochKey, equals: epoch.revision }
}

/** Removes rows without applying them. Their applied records keep an absorber that has read them already from doing so. */
export async function dropStaged(engine: Engine, staging: Staging, rows: readonly StagedRow[]): Promise<void> {
  for (const some of chunksOf(rows, operationsPerTransactionMax))
    await engine.transact({ then: some.map((row) => ({ kind: 'put', key: appliedKeyOf(row), value: empty })) })
  await staging.remove(rows.map(({ id }) => id))
}
