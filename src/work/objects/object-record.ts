/**
 * Writes an object for its owner. One commit is in flight at a time, and the changes that are made meanwhile share the
 * next one. Each builds on the one before, so after any failure the record is over and the object must be opened again.
 */
import { reportAs } from '../../base/background-errors.ts'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import { unmarked } from '../../base/codec/buffer-marks.ts'
import { areSameArguments, comparableForm, isSameCarriedValue } from '../../base/codec/comparable-form.ts'
import { crc32 } from '../../base/crc32.ts'
import type { Revision } from '../../base/identifiers.ts'
import { anyOutage, engineOutage } from '../../base/temporary-errors.ts'
import { asRead } from '../../kernel/engine-rows.ts'
import type { Owned } from '../../kernel/ownership.ts'
import { type Condition, type Entry, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import type { RunWrite } from '../../platform/run-store.ts'
import type { Span } from '../../platform/tracer.ts'
import { decodeRow, encodeRow, type Row } from '../../core/store/row-formats.ts'
import { referenceConditions, inlineBytesMax, retentionOf, type StoredValue } from '../../core/contents/interface.ts'
import {
  type Destination,
  operationCountOf,
  type PlannedStart,
  type RunChange,
  together,
  writtenBytesOf,
} from '../runs/client.ts'
import type { RunMention } from '../replay/step.ts'
import { answerNameOf, type CallNumber, LatestAnswers } from './call-numbers.ts'
import { beginTrial, crashProblemOf, isSuspect } from './crash-trials.ts'
import type { HandlerParts, Snapshot } from './handler-invocation.ts'
import {
  answerPrefixOf,
  type AnswerRow,
  dataPrefixOf,
  deletionsOf,
  indexWritesOf,
  isSetAside,
  noteUser,
  objectKeyOf,
  type ObjectRow,
  removeAnswersBefore,
} from './rows.ts'
import { firstState, versionOf } from './object-state.ts'
import { openState, unknownNamesOf } from './stored-state.ts'

export const keyRetentionMsDefault = 86_400_000
/** The rows that calls may add to a commit. The rest is reserved for the object's row, alarm and large state. */
const rowsPerCommitMax = operationsPerTransactionMax - 8
const bytesPerCommitMax = 512 * 1_024
/** Results beyond these limits get their own row, so that they are not rewritten at every commit. */
const inlineResultBytesMax = 256
const inlineResultsMax = 2_048
/** After writing this many bytes into files, the owner removes the files of earlier states. */
const fileBytesPerUpkeep = 256 * 1_048_576
const empty = new Uint8Array(0)

export interface RecordParts extends HandlerParts {
  readonly owned: Owned
}

export interface RecordedCall {
  readonly operation: string
  readonly input: Uint8Array
  /** A change has the caller's key, or else a number. */
  readonly key?: string | undefined
  readonly number?: CallNumber | undefined
  /** The run that has passed the key. */
  readonly run?: RunMention | undefined
  /** The span that is active while the handler runs. */
  readonly span?: Span | undefined
}

export type WrittenRow = Pick<Entry, 'key' | 'value' | 'revision'>

type ObjectParts = Pick<HandlerParts, 'member' | 'service' | 'id' | 'path'>
type RowContent = Pick<ObjectRow, 'state' | 'holder' | 'alarms' | 'callers' | 'unknownNames'>

interface Writes {
  readonly conditions: Condition[]
  readonly then: Operation[]
}

interface Batch extends Writes {
  readonly runs: RunWrite[]
  readonly done: PromiseWithResolvers<void>
  sizeBytes: number
}

export class ObjectRecord {
  /** What reads see. */
  committed: Snapshot = { state: empty, alarms: {} }
  /** What the next change sees. */
  latest = this.committed
  /** The names of the stored fields that the schema does not know. Undefined for most objects. */
  unknownNames: readonly string[] | undefined
  readonly #parts: RecordParts
  readonly #key: string
  readonly #onFailed: (error: CardumenError) => void
  #stored: { readonly row: ObjectRow; readonly revision: Revision } | undefined
  #answers = new LatestAnswers([])
  #open: Batch | undefined
  #sent: Batch | undefined
  #failure: CardumenError | undefined
  /** Destinations are kept for one commit, so that not every start waits for the engine while it blocks the object. */
  #destinations: { readonly plan: PlannedStart; readonly destination: Destination }[] = []
  #files = 0
  #fileBytes = 0

  constructor(parts: RecordParts, onFailed: (error: CardumenError) => void) {
    this.#parts = parts
    this.#key = objectKeyOf(parts.id)
    this.#onFailed = onFailed
  }

  get count(): number {
    return this.#stored?.row.count ?? 0
  }

  /** A commit has failed, so nothing more can be applied. */
  get hasFailed(): boolean {
    return this.#failure !== undefined
  }

  /** Settles when the current value of `latest` is committed. Undefined if it is committed already. */
  get pending(): Promise<void> | undefined {
    return this.#failure === undefined ? (this.#open ?? this.#sent)?.done.promise : Promise.reject(this.#failure)
  }

  /** A new or migrated state is committed before any call sees it, because defaults may differ each time. */
  async load(created?: WrittenRow): Promise<void> {
    if (created !== undefined) {
      await this.#adopt(created)
      return
    }
    const { member, service } = this.#parts
    const entry = await member.engine.get(this.#key)
    const row = entry && (await this.#adopt(entry))
    await (row !== undefined && row.version < versionOf(service) ? this.#migrate(row) : this.#openState(row))
  }

  /** The commit of the migrated state clears the count. */
  async #migrate(row: ObjectRow): Promise<void> {
    const { member, service, path } = this.#parts
    const version = versionOf(service)
    const migration = row.migration?.version === version ? row.migration : { version, begun: 0 }
    if (isSetAside(migration))
      throw new CardumenError('state-refused', `${path} is not opened: ${crashProblemOf(row)}.`, {
        hint: 'The stored state is unchanged. Fix the migration, and run "cardumen work objects PATH --retry".',
      })
    using _trial = isSuspect(migration.begun) ? await beginTrial(member) : undefined
    await this.#replaceRow({ ...row, migration: { version, begun: migration.begun + 1 } })
    try {
      await this.#openState(row)
    } catch (error) {
      await this.#replaceRow({ ...row, migration: undefined })
      throw error
    }
  }

  async #replaceRow(row: ObjectRow): Promise<void> {
    const { id, path, owned } = this.#parts
    const key = this.#key
    const then: Operation[] = [
      { kind: 'put', key, value: encodeRow(row) },
      ...indexWritesOf(id, this.#stored?.row, row),
    ]
    const { succeeded, revision } = await owned.commit({ conditions: [asRead(key, this.#stored)], then })
    if (!succeeded) throw mustReopen(path)
    this.#stored = { row, revision }
  }

  async #openState(row: ObjectRow | undefined): Promise<void> {
    const { service, path } = this.#parts
    const opened = row && (await openState(service, row, this.committed.state))
    const state = opened?.state ?? (await firstState(service, path))
    this.unknownNames = opened && unknownNamesOf(opened)
    const isSameSchema = row?.version === versionOf(service) && row.unknownNames?.join() === this.unknownNames?.join()
    if (isSameSchema && equalBytes(state, this.committed.state)) return
    this.latest = { state, alarms: this.committed.alarms }
    await this.#commit({ conditions: [], then: [] })
  }

  /** The committed result of an earlier call with this key. @throws CardumenError `key-reused`. */
  resultOfKey(call: RecordedCall): Promise<Uint8Array | undefined> {
    return this.#readAnswer(`key/${call.key}`, call)
  }

  /** The result of an earlier call with this number, once it is committed. Undefined if the call is new. */
  resultOfNumber(call: RecordedCall, number: CallNumber): Promise<Uint8Array> | undefined {
    const found = this.#answers.find(number)
    if (found === 'new') return undefined
    return Promise.resolve(this.pending).then(async () => {
      const result = found === 'in-own-row' ? await this.#readAnswer(answerNameOf(number[0], number[2]), call) : found
      if (result instanceof Uint8Array) return result
      throw new CardumenError('reply-lost', 'The answer to this call is no longer kept.', { executed: 'unknown' })
    })
  }

  /** The rows that a call writes besides the object's own. Undefined for most calls, which have none. */
  rowsOf(call: RecordedCall, result: Uint8Array, plans: readonly PlannedStart[]): Promise<CallRows> | undefined {
    const { key, number } = call
    const isInline = result.length <= inlineResultBytesMax && this.#answers.size < inlineResultsMax
    const numbered = number === undefined || isInline ? undefined : answerNameOf(number[0], number[2])
    const name = key === undefined ? numbered : `key/${key}`
    return name === undefined && plans.length === 0 ? undefined : this.#prepare(call, result, plans, name)
  }

  /** Makes a change part of the next commit. Call it straight after `rowsOf`, which has waited for room. */
  apply(after: Snapshot, answer?: { number: CallNumber | undefined; result: Uint8Array }, rows?: CallRows): void {
    if (this.#failure !== undefined) throw this.#failure
    const { clock } = this.#parts.member
    if (this.#open === undefined) {
      this.#open = { conditions: [], then: [], runs: [], sizeBytes: 0, done: Promise.withResolvers() }
      this.#open.done.promise.catch(() => undefined)
      if (this.#sent === undefined) clock.soon(() => void this.#flush())
    }
    this.latest = after
    if (answer?.number !== undefined)
      this.#answers.add(answer.number, rows?.hasAnswer === true ? null : answer.result, clock.wallMs())
    if (rows === undefined) return
    this.#open.conditions.push(...rows.conditions)
    this.#open.then.push(...rows.then)
    this.#open.runs.push(...(rows.runs ?? []))
    this.#open.sizeBytes += sizeOf(rows)
  }

  /** The writes that lead to `after`, for another member to commit. Nothing may be pending; `settle` must follow. */
  async changeTo(after: Snapshot, plans: readonly PlannedStart[]): Promise<RunChange> {
    const writes: Writes = { conditions: [this.#parts.owned.fence, asRead(this.#key, this.#stored)], then: [] }
    if (after !== this.committed) await this.#addRow(writes, after)
    const starts = await this.#startsOf(plans)
    // This member does not learn why the other's commit has failed.
    this.#parts.starts.declarations.distrust(starts.conditions)
    return together(writes, starts)
  }

  /** Makes sure that a change from `changeTo` can no longer be committed, and continues from it if it was. */
  async settle(): Promise<void> {
    const key = this.#key
    const value = encodeRow(this.#stored?.row ?? {})
    try {
      const { succeeded, revision, reads } = await this.#parts.owned.commit({
        conditions: [asRead(key, this.#stored)],
        then: [{ kind: 'put', key, value }],
        otherwise: [{ kind: 'get', key }],
      })
      const entry = succeeded ? { key, value, revision } : reads[0]
      if (entry === undefined) throw mustReopen(this.#parts.path)
      const sweptAtMs = this.#stored?.row.sweptAtMs
      if ((await this.#adopt(entry)).sweptAtMs !== sweptAtMs)
        this.#removeAnswers([], true).catch(
          reportAs(this.#parts.member, 'remove the old answers of an object', engineOutage),
        )
    } catch (error) {
      this.#fail(error)
    }
  }

  async #adopt(entry: WrittenRow): Promise<ObjectRow> {
    const row = decodeRow(entry) as ObjectRow
    this.committed = { state: await this.#parts.contents.load(row.state), alarms: row.alarms }
    this.latest = this.committed
    this.#stored = { row, revision: entry.revision }
    this.#answers = new LatestAnswers(row.callers)
    return row
  }

  async #readAnswer(name: string, call: RecordedCall): Promise<Uint8Array | undefined> {
    const { operation, input, key, run } = call
    const { member, contents, id, path } = this.#parts
    const entry = await member.engine.get(answerPrefixOf(id) + name)
    if (entry === undefined) return undefined
    const answer = decodeRow(entry) as AnswerRow
    if (answer.operation === operation && hasArgument(answer, input)) {
      const isNoted = await noteUser(member.engine, entry, answer, run)
      return await (isNoted ? contents.load(answer.result) : this.#readAnswer(name, call))
    }
    const other = answer.operation === operation ? 'with another argument' : `of ${answer.operation}`
    throw new CardumenError('key-reused', `The key ${JSON.stringify(key)} of ${path} belongs to a call ${other}.`, {
      hint: 'Give each call a key of its own.',
    })
  }

  async #prepare(
    { operation, input, run }: RecordedCall,
    bytes: Uint8Array,
    plans: readonly PlannedStart[],
    answerName: string | undefined,
  ): Promise<CallRows> {
    const { member, contents, id } = this.#parts
    const started = plans.length > 0 ? await this.#startsOf(plans) : undefined
    const conditions = [...(started?.conditions ?? [])]
    const then = [...(started?.then ?? [])]
    if (answerName !== undefined) {
      const key = answerPrefixOf(id) + answerName
      const result = await contents.store(bytes, key)
      const answer: AnswerRow = {
        operation,
        ...checksumsOf(input),
        result,
        atMs: member.clock.wallMs(),
        ...(run && { users: [run] }),
      }
      conditions.push(...referenceConditions(result, key))
      then.push({ kind: 'put', key, value: encodeRow(answer) })
    }
    const rows = { conditions, then, runs: started?.runs, hasAnswer: answerName !== undefined }
    if (sizeOf(rows) > bytesPerCommitMax)
      throw new CardumenError(
        'transaction-too-large',
        `The runs that ${operation} starts have ${sizeOf(rows)} bytes; the limit is ${bytesPerCommitMax}. Pass them less.`,
        { executed: 'yes' },
      )
    while (this.#open !== undefined && !hasRoom(this.#open, rows)) await (this.#sent ?? this.#open).done.promise
    return rows
  }

  async #startsOf(plans: readonly PlannedStart[]): Promise<RunChange> {
    const distinct = await oneForEachKey(this.#parts.starts, plans)
    const build = async (defersDefaults = false): Promise<RunChange> => {
      const built = together(...(await Promise.all(distinct.map((plan) => this.#startOf(plan, defersDefaults)))))
      // The limit for the starts of one call could not count the tags of a stored declaration.
      return defersDefaults || operationCountOf(built) <= rowsPerCommitMax ? built : await build(true)
    }
    if (this.#sent === undefined && this.#open === undefined) this.#destinations = []
    const uncommitted = [this.#sent, this.#open]
    const change = await build()
    if (distinct.every(({ isKeyDrawn }) => isKeyDrawn)) return change
    // The engine does not know yet that an earlier call has taken the key of a run.
    const keys = new Set(change.runs?.map(({ key }) => key))
    if (!uncommitted.some((batch) => batch?.runs.some(({ key }) => keys.has(key)))) return change
    await this.pending
    return build()
  }

  async #startOf(plan: PlannedStart, defersDefaults: boolean): Promise<RunChange> {
    const { starts } = this.#parts
    let known = this.#destinations.find(
      ({ plan: { url, settings } }) => url === plan.url && settings.job?.queue === plan.settings.job?.queue,
    )
    if (known === undefined) {
      known = { plan, destination: await starts.destinationOf(plan) }
      this.#destinations.push(known)
    }
    return await starts.changeOf(plan, known.destination, defersDefaults)
  }

  async #flush(): Promise<void> {
    try {
      while (this.#open !== undefined) {
        this.#sent = this.#open
        this.#open = undefined
        this.#destinations = []
        await this.#commit(this.#sent)
        this.#sent.done.resolve()
        this.#sent = undefined
      }
    } catch (error) {
      this.#fail(error)
    }
  }

  #fail(error: unknown): void {
    if (!isCardumenError(error)) throw error
    this.#failure = mustReopen(this.#parts.path)
    this.#sent?.done.reject(error)
    this.#open?.done.reject(this.#failure)
    this.#onFailed(error)
  }

  async #commit({ conditions, then, runs }: Writes & RunChange): Promise<void> {
    const after = this.latest
    const { row, value, obsolete } = await this.#addRow({ conditions, then }, after)
    conditions.push(asRead(this.#key, this.#stored))
    const result = await this.#parts.owned.commit({
      conditions,
      then,
      runs,
      otherwise: [{ kind: 'get', key: this.#key }],
    })
    const [found] = result.reads
    const wasCommittedBefore = result.wasInDoubt && found !== undefined && equalBytes(found.value, value)
    if (!result.succeeded) this.#parts.starts.declarations.distrust(conditions)
    // The object was destroyed, or the key or the declaration of a run has changed since it was checked.
    if (!result.succeeded && !wasCommittedBefore) throw mustReopen(this.#parts.path)
    const isSweepDue = row.sweptAtMs !== (this.#stored?.row ?? row).sweptAtMs
    this.#stored = { row, revision: (found ?? result).revision }
    this.committed = after
    if (isSweepDue || obsolete.length > 0)
      this.#removeAnswers(obsolete, isSweepDue).catch(
        reportAs(this.#parts.member, 'remove the old answers of an object', engineOutage),
      )
  }

  /** Takes the callers' answers before its first wait, so that they match `after`. */
  async #addRow(writes: Writes, after: Snapshot): Promise<{ row: ObjectRow; value: Uint8Array; obsolete: string[] }> {
    const { member, id } = this.#parts
    const before = this.#stored?.row
    const nowMs = member.clock.wallMs()
    const callers = this.#answers.compact(nowMs, (caller) => member.members().some(({ address }) => address === caller))
    const obsolete = this.#answers.obsolete.splice(0)
    const { state, holder } =
      after.state.length > inlineBytesMax
        ? await this.#addFile(writes, after)
        : { state: after.state, holder: undefined }
    const { unknownNames } = this
    const row = rowAfter(this.#parts, before, nowMs, { state, holder, alarms: after.alarms, callers, unknownNames })
    const value = encodeRow(row)
    writes.then.push({ kind: 'put', key: this.#key, value })
    if (before?.holder !== undefined && before.holder !== holder && !(before.state instanceof Uint8Array))
      writes.then.push(...deletionsOf(before.holder), ...retentionOf(before.state, before.holder, nowMs))
    if (before?.alarms !== row.alarms || before.migration !== undefined)
      writes.then.push(...indexWritesOf(id, before, row))
    return { row, value, obsolete }
  }

  /** Each large state has its own holder, so that its file is collected if the state is never committed. */
  async #addFile(writes: Writes, after: Snapshot): Promise<{ state: StoredValue; holder?: string | undefined }> {
    const { member, contents, id } = this.#parts
    if (this.#stored !== undefined && equalBytes(after.state, this.committed.state)) return this.#stored.row
    const holder = `${dataPrefixOf(id)}state/${member.address}-${this.count}-${this.#files++}`
    const state = await contents.store(after.state, holder)
    writes.conditions.push(...referenceConditions(state, holder))
    writes.then.push({ kind: 'put', key: holder, value: empty })
    this.#fileBytes += after.state.length
    if (this.#fileBytes >= fileBytesPerUpkeep) {
      this.#fileBytes = 0
      contents.upkeep().catch(reportAs(member, 'remove unused large values', anyOutage))
    }
    return { state, holder }
  }

  /** If this fails, a later sweep removes the remaining answers. */
  async #removeAnswers(names: readonly string[], isSweepDue: boolean): Promise<void> {
    const { engine, clock } = this.#parts.member
    const prefix = answerPrefixOf(this.#parts.id)
    for (const chunk of chunksOf(names, operationsPerTransactionMax))
      await engine.transact({ then: deletionsOf(...chunk.map((name) => prefix + name)) })
    const oldestMs = clock.wallMs() - keyRetentionMsOf(this.#parts)
    if (isSweepDue) await removeAnswersBefore(engine, this.#parts.id, oldestMs)
  }
}

interface CallRows extends RunChange {
  readonly hasAnswer: boolean
}

/** The row of a new object. Undefined if its state needs a file, or is refused: `load` deals with both. */
export async function firstRowOf(parts: ObjectParts): Promise<Row | undefined> {
  const state = await firstState(parts.service, parts.path).catch(() => undefined)
  if (state === undefined || state.length > inlineBytesMax) return undefined
  const row = rowAfter(parts, undefined, parts.member.clock.wallMs(), { state, alarms: {}, callers: [] })
  return { key: objectKeyOf(parts.id), value: encodeRow(row) }
}

/** The row of the commit that follows `before`, or of an object's first. */
function rowAfter(
  parts: ObjectParts,
  before: ObjectRow | undefined,
  nowMs: number,
  { state, holder, alarms, callers, unknownNames }: RowContent,
): ObjectRow {
  const { service, path } = parts
  const isSwept = before !== undefined && Math.abs(nowMs - before.sweptAtMs) < keyRetentionMsOf(parts)
  return {
    service: service.name,
    path,
    version: versionOf(service),
    count: (before?.count ?? 0) + 1,
    state,
    holder,
    alarms,
    callers,
    sweptAtMs: isSwept ? before.sweptAtMs : nowMs,
    ...(unknownNames && { unknownNames }),
  }
}

function checksumsOf(input: Uint8Array): Pick<AnswerRow, 'checksum' | 'sortedChecksum'> {
  const [checksum, sortedChecksum] = [crc32(unmarked(input)), crc32(comparableForm(input))]
  return checksum === sortedChecksum ? { checksum } : { checksum, sortedChecksum }
}

function hasArgument({ checksum, sortedChecksum = checksum }: AnswerRow, input: Uint8Array): boolean {
  return checksum === crc32(unmarked(input)) || sortedChecksum === crc32(comparableForm(input))
}

export function keyRetentionMsOf({ service }: Pick<ObjectParts, 'service'>): number {
  return service.objects.keyRetentionMs ?? keyRetentionMsDefault
}

/** The caller sends the call again, to whichever member opens the object next. */
export function mustReopen(path: string): CardumenError {
  return new CardumenError('lease-lost', `${path} is no longer open on this member.`)
}

async function oneForEachKey(starts: RecordParts['starts'], plans: readonly PlannedStart[]): Promise<PlannedStart[]> {
  const kept = plans.filter(
    (plan, at) =>
      !plans.some(({ key, replace }, later) => later > at && key === plan.key && replace?.includes('pending') === true),
  )
  const firsts = new Map<string, PlannedStart>()
  for (const plan of kept) {
    const { key, url: module, functionName, input } = plan
    const first = firsts.get(key)
    if (first === undefined) {
      firsts.set(key, plan)
      continue
    }
    const isSame =
      areSameArguments(first.input, input) && isSameCarriedValue(first.settings.carried, plan.settings.carried)
    const isRepeat =
      first.url === module &&
      first.functionName === functionName &&
      (isSame || (await starts.usesExisting({ module, functionName }, plan)))
    if (!isRepeat)
      throw new CardumenError(
        'run-exists',
        `Two different runs have the key ${JSON.stringify(key)}; give each its own.`,
      )
  }
  return [...firsts.values()]
}

function hasRoom(batch: Batch, rows: RunChange): boolean {
  const count = Math.max(
    operationCountOf(batch) + operationCountOf(rows),
    batch.conditions.length + rows.conditions.length,
  )
  return count <= rowsPerCommitMax && batch.sizeBytes + sizeOf(rows) <= bytesPerCommitMax
}

function sizeOf(change: RunChange): number {
  return [...change.then, ...(change.runs ?? [])].reduce((sum, { key }) => sum + key.length, writtenBytesOf(change))
}
