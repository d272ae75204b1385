/**
 * The audit: who did what to names, capabilities and work. The engine keeps a bounded number of records of each act.
 *
 *     audit/<ms, 13 digits>/<address of the writer>/<n>          the note, as JSON
 *     audit/<ms, 13 digits>/<address of the writer>/<n>+<more>   the same act on `more` further names, in `moreNames`
 *
 * The server that executes an act writes the row, because only it knows that it was asked. A change of a directory
 * includes the row in its transaction (`operation`); for a revocation or destruction, the row is written before the act
 * is acknowledged (`record`). Rows contain no secrets: a branch identifies a capability but grants no access. Writers
 * delete the oldest rows from time to time. Rows are ordered by their revisions, since the clocks of hosts may disagree.
 * The audit is no evidence against a user who can write to the engine's file.
 */
import { reportAs } from '../../base/background-errors.ts'
import { attempt } from '../../base/thrown.ts'
import type { Clock } from '../../platform/clock.ts'
import { type Engine, type Entry, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { isCardumenError, restated } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import type { Address, Port } from '../../base/identifiers.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import { pagesOf } from '../engine-rows.ts'

/** Records of one act that remain after trimming. Between two trimmings, each writer may add a few hundred. */
export const auditRowsMax = 10_000
export const auditTrimEvery = 256
/** A writer reads all rows again after this many trimmings, to find the rows of members whose clocks are behind. */
const trimsPerListing = 40
const prefix = 'audit/'
const nameCharactersMax = 1_024
const millisecondDigits = 13
const numberDigits = 9

/** `restricted` means that a row got narrower masks, or a narrower capability than before. */
export type AuditAct =
  | 'entered'
  | 'replaced'
  | 'removed'
  | 'masks'
  | 'installed'
  | 'restricted'
  | 'created'
  | 'revoked'
  | 'branch-revoked'
  | 'destroyed'
  | 'declared'
  | 'restarted'
  | 'upgraded'
  | 'rolled-back'
  | 'given-up'
  | 'granted'
  | 'grant-revoked'
  | 'partner-connected'
  | 'partner-called'
  | 'partner-refused'
  | 'connected'
  | 'retried'
  | 'cancelled'
  | 'sent'
  | 'paused'
  | 'resumed'
  | 'started'
  | 'started-again'
  | 'forked'
  | 'undo-retried'
  | 'undo-waived'
  | 'ran-now'
  | 'unpinned'
  | 'skipped'
  | 'replayed'
  | 'purged'
  | 'erased'
  | 'signalled'
  | 'moved'
  | 'frozen'
  | 'thawed'
  | 'drained'
  | 'undrained'
  | 'stopped'
  | 'revealed'
  | 'requested'

/** What was done, as reported by the server that did it. */
export interface AuditNote {
  readonly what: AuditAct
  /** The member that asked: `context.caller`. */
  readonly who: Address
  /** The person for whom the member asked, if a console knows one. */
  readonly user?: string
  readonly port?: Port
  readonly object?: number
  /** The name of the directory's row, or of the service. */
  readonly name?: string
  /** The branch of the capability that the caller used, or that was revoked. */
  readonly branch?: string
}

/** One change of a name or capability, or one action of an operator, as `system.audit` reports it. */
export interface AuditRecord extends AuditNote {
  /** Milliseconds since 1970, by the clock of the server that did it. */
  readonly atMs: number
  /** The console's user, or else the operating-system user of the member that asked. */
  readonly user: string
  /** Set if the act failed after it was recorded: the error code. */
  readonly failed?: string
}

/** A row is stored as the record of its first name, with the other names in `moreNames`. */
interface AuditRow extends AuditRecord {
  readonly moreNames?: readonly string[]
}

export interface AuditOptions {
  readonly engine: Engine
  readonly clock: Clock
  readonly self: Address
  /** The operating-system user of a live member. */
  readonly userOf: (member: Address) => string | undefined
}

/** A row that was written. Call `failed` to correct it if the act fails. */
export interface Recorded {
  /** @param engine - the engine to write to, if the writer has already closed its own. */
  failed(code: string, engine?: Engine): Promise<void>
}

export class Audit {
  readonly #options: AuditOptions
  #written = 0
  #trimming: Promise<void> | undefined
  #isTrimDue = false
  /**
   * The keys that remained after the last trimming, with their acts, oldest first. A busy writer caches them, so that
   * it reads only recent rows.
   */
  #known: Map<string, AuditAct | undefined> | undefined
  /**
   * When the last two trimmings began. The next trimming reads from the earlier time, since a row is committed some
   * time after its key is made.
   */
  #trimmedAtMs: readonly [number, number] = [0, 0]
  #trimsSinceListing = 0

  constructor(options: AuditOptions) {
    this.#options = options
  }

  /**
   * Returns the row as an operation for the transaction that executes the act. Use each for only one transaction.
   * @param moreNames - further names that the note applies to. They share its row, and each is read as a record.
   */
  operation(note: AuditNote, moreNames: readonly string[] = []): Operation {
    const key = this.#nextKey(1 + moreNames.length)
    const record = this.#recordOf(note)
    if (moreNames.length === 0) return this.#put(key, record)
    return this.#put(`${key}+${moreNames.length}`, { ...record, moreNames: moreNames.map(shortened) })
  }

  /**
   * Resolves when the row is durable.
   * @throws CardumenError if it may not be; the act must then not be acknowledged.
   */
  async record(note: AuditNote): Promise<Recorded> {
    const key = this.#nextKey(1)
    const record = this.#recordOf(note)
    await this.#options.engine.transact({ then: [this.#put(key, record)] })
    return {
      failed: async (code, engine = this.#options.engine) => {
        await engine.transact({ then: [this.#put(key, { ...record, failed: code })] })
      },
    }
  }

  /**
   * Records a long act, whose row says that it has failed as `unfinished` until the returned function has replaced it.
   * @throws CardumenError like `record`.
   */
  async begin(note: AuditNote): Promise<(end: Pick<AuditRecord, 'name' | 'failed'>) => Promise<void>> {
    const key = this.#nextKey(1)
    const record = this.#recordOf(note)
    const write = async (end: Pick<AuditRecord, 'name' | 'failed'>): Promise<void> => {
      await this.#options.engine.transact({ then: [this.#put(key, { ...record, ...end })] })
    }
    await write({ failed: 'unfinished' })
    return write
  }

  /** Yields the records, newest first. Reads all rows before the first one: a few megabytes. */
  async *read(options: { readonly entriesMax?: number } = {}): AsyncGenerator<AuditRecord> {
    const { entriesMax = Infinity } = options
    const records = (await this.#rows()).flatMap(({ value }) => recordsIn(value))
    yield* records.toReversed().slice(0, entriesMax)
  }

  /** The revision of the last such act that this member has asked for, or 0 if there is none. Reads all rows. */
  async revisionOfOwn({ what, object, name }: Required<Pick<AuditNote, 'what' | 'object' | 'name'>>): Promise<number> {
    const isMeant = (record: AuditRecord): boolean =>
      record.who === this.#options.self &&
      record.what === what &&
      record.object === object &&
      record.name === shortened(name)
    return (await this.#rows()).findLast(({ value }) => recordsIn(value).some(isMeant))?.createdRevision ?? 0
  }

  /** Resolves when no trimming is in progress, so that the bound holds. */
  async settled(): Promise<void> {
    while (this.#trimming !== undefined) await this.#trimming
  }

  /** The oldest first. */
  async #rows(after?: string): Promise<readonly Entry[]> {
    const rows: Entry[] = []
    for await (const { entries } of pagesOf(this.#options.engine, prefix, after)) rows.push(...entries)
    return rows.sort((left, right) => left.createdRevision - right.createdRevision)
  }

  #nextKey(records: number): string {
    const number = this.#written
    this.#written += records
    if (Math.ceil(number / auditTrimEvery) * auditTrimEvery < this.#written) this.#startTrimming()
    const nowMs = this.#nowMs()
    // The clock was set back.
    if (nowMs < this.#trimmedAtMs[1]) this.#trimmedAtMs = [Math.min(nowMs, this.#trimmedAtMs[0]), nowMs]
    return `${keyPrefixAt(nowMs)}${this.#options.self}/${String(number).padStart(numberDigits, '0')}`
  }

  #nowMs(): number {
    return Math.max(0, Math.floor(this.#options.clock.wallMs()))
  }

  #recordOf(note: AuditNote): AuditRecord {
    const { userOf } = this.#options
    const { name } = note
    return {
      ...note,
      ...(name !== undefined && { name: shortened(name) }),
      atMs: this.#nowMs(),
      user: shortened(note.user ?? userOf(note.who) ?? 'unknown'),
    }
  }

  #put(key: string, record: AuditRow): Operation {
    return { kind: 'put', key, value: toUtf8(JSON.stringify(record)) }
  }

  /** Runs in the background. If the engine fails, the next trimming makes up for it. */
  #startTrimming(): void {
    if (this.#trimming !== undefined) {
      this.#isTrimDue = true
      return
    }
    this.#isTrimDue = false
    this.#trimming = this.#trim()
      .catch(reportAs(this.#options.engine, 'trim the audit', engineOutage))
      .finally(() => {
        this.#trimming = undefined
        if (this.#isTrimDue) this.#startTrimming()
      })
  }

  /**
   * Two members can trim at once: both delete the same oldest rows. A row goes only when enough newer ones of its act have been
   * seen, so a trimming that misses rows deletes too few, never too many.
   */
  async #trim(): Promise<void> {
    const known = this.#trimsSinceListing < trimsPerListing ? this.#known : undefined
    const [sinceMs] = this.#trimmedAtMs
    this.#trimmedAtMs = [this.#trimmedAtMs[1], this.#nowMs()]
    this.#trimsSinceListing = known === undefined ? 0 : this.#trimsSinceListing + 1
    this.#known = undefined
    const keys = known ?? new Map<string, AuditAct | undefined>()
    for (const { key, value } of await this.#rows(known && keyPrefixAt(sinceMs)))
      if (!keys.has(key)) keys.set(key, recordsIn(value)[0]?.what)
    const old = [...Map.groupBy(keys.keys(), (key) => keys.get(key)).values()].flatMap((alike) => {
      let kept = 0
      while (kept < auditRowsMax && alike.length > 0) kept += recordCountOf(alike.pop() ?? '')
      return alike
    })
    await Promise.all(
      chunksOf(old, operationsPerTransactionMax).map((some) =>
        this.#options.engine.transact({ then: some.map((key) => ({ kind: 'delete', key })) }),
      ),
    )
    for (const key of old) keys.delete(key)
    if (this.#written > auditTrimEvery) this.#known = keys
  }
}

function shortened(name: string): string {
  return name.slice(0, nameCharactersMax)
}

function recordCountOf(key: string): number {
  return 1 + Number(/\+(\d+)$/.exec(key)?.[1] ?? 0)
}

function keyPrefixAt(ms: number): string {
  return `${prefix}${String(ms).padStart(millisecondDigits, '0')}/`
}

/**
 * Records an act that has already begun because it takes effect as soon as it is requested: a revocation.
 * @throws CardumenError the error of the act; if only the record may be missing, that error with `executed: 'yes'`.
 */
export async function recordBeside(audit: Pick<Audit, 'record'>, note: AuditNote, act: Promise<void>): Promise<void> {
  const [done, recorded] = await Promise.allSettled([act, audit.record(note)])
  if (done.status === 'rejected') {
    const code = isCardumenError(done.reason) ? done.reason.code : 'handler-failed'
    if (recorded.status === 'fulfilled') await recorded.value.failed(code)
    throw done.reason
  }
  if (recorded.status === 'fulfilled') return
  const cause: unknown = recorded.reason
  if (!isCardumenError(cause)) throw cause
  const message = `It was done, but the audit may not show it: ${cause.message}`
  throw restated(cause, { message, executed: 'yes', cause })
}

/** Returns no record if the row is malformed. A record of a newer version may have more fields than this one knows. */
function recordsIn(value: Uint8Array): readonly AuditRecord[] {
  const record = attempt(() => JSON.parse(fromUtf8(value) ?? '') as Partial<AuditRow> | null)
  const isRecord = typeof record?.what === 'string' && typeof record.who === 'string' && Number.isFinite(record.atMs)
  if (!isRecord) return []
  const { moreNames, ...first } = record as AuditRow
  return [first, ...(Array.isArray(moreNames) ? moreNames : []).map((name: string) => ({ ...first, name }))]
}
