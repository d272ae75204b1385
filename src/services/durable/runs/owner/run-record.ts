/**
 * The rows of one run, as its owner reads and writes them. The owner makes one call at a time.
 *
 * Every write is fenced, and fails with `lease-lost` if the run or the membership is no longer this member's. A write
 * waits while the engine is away or a disk is full, so a finished step is not lost as long as its member lives.
 */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import type { Signal } from '../../../../base/signal.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Owned } from '../../../../kernel/ownership.ts'
import type { Arrival, Entry, ReplayEnd, RunHistory, RunOrigin } from '../../../../platform/journal.ts'
import type { OutputItem } from '../../../../platform/run-output.ts'
import { encodeRow } from '../../../../store/rows.ts'
import { inlineBytesMax, type StoredValue } from '../../../contents/interface.ts'
import type { RunMeter } from '../../../members/run-meter.ts'
import { OutputRecord } from './output-record.ts'
import { noChange, outOfQueue, type RunChange, together, writesOf } from '../state/changes.ts'
import { appended, arrivalOf, cancelsChildren, commitsOf } from '../state/decisions.ts'
import { awaitedChildren, cancellationOfChild, reportToParent, startOfChild } from '../state/children.ts'
import { retryInBackground } from '../../../../store/retry.ts'
import type { RunStores } from '../state/key-reuse.ts'
import { receiptsBefore } from '../state/messages.ts'
import {
  bellPrefixOf,
  type EndedState,
  generationOf,
  hasEnded,
  holderKeyOf,
  inboxPrefixOf,
  pageKeyOf,
  readInbox,
  readJournal,
  runKeyOf,
  type RunRow,
  type StoredEntry,
  type StoredRun,
} from '../state/rows.ts'
import type { WarmPosition } from './runner-memory.ts'
import { runnerKeyOf } from '../code/runners.ts'
import type { Starts } from '../start/starts.ts'
import { usedTokenKeys } from '../state/tokens.ts'

const cancellationsAtOnce = 64
const deletionsAtOnce = 100
/** However short a run's retention, a message that is sent again within this time counts once. */
const receiptsKeptMsMin = 3_600_000

export interface RecordContext extends RunStores {
  readonly member: Member
  readonly starts: Starts
  readonly meter: RunMeter
  /** Aborts when the member stops taking part. */
  readonly closed: Signal
}

/** The fields with which the owner gives a run up. */
export type Parting = Pick<RunRow, 'state'> &
  Partial<Pick<RunRow, 'losses' | 'memberLosses' | 'loadFailures' | 'failures' | 'unfinished' | 'misfits'>>

export class RunRecord {
  readonly owned: Owned
  /** The items that were read and are not consumed yet. */
  readonly inbox = new Map<string, Arrival>()
  isCancelAsked = false
  /** The version of the code whose entries are appended. */
  version = ''
  /** Undefined while the run has none. */
  output: OutputRecord | undefined
  readonly #context: RecordContext
  readonly #key: string
  readonly #onOutputDue: () => void
  #row: RunRow

  /** @param onOutputDue - called when `output.isDue` has become true. */
  constructor(context: RecordContext, { key, row, revision }: StoredRun, onOutputDue: () => void) {
    this.owned = context.member.ownership.adopt(runKeyOf(key), revision)
    this.#context = context
    this.#key = key
    this.#row = row
    this.#onOutputDue = onOutputDue
    if (row.hasOutput === true) this.output = this.#openOutput()
  }

  get row(): RunRow {
    return this.#row
  }

  get origin(): RunOrigin {
    const { startedAtMs, startId } = this.#row
    return { systemId: this.#context.engine.systemId, startedAtMs, startId, fence: this.owned.revision }
  }

  /**
   * @param after - leaves out the entries up to there, and the input.
   * @throws CardumenError `content-missing`, `state-damaged`, `state-newer`.
   */
  history(after?: WarmPosition): Promise<Pick<RunHistory, 'input' | 'journal'>> {
    const { engine, contents } = this.#context
    return this.#retryInBackground(async () => {
      const journal: Entry[] = []
      const stored = await readJournal(engine, this.#key, this.#row, after?.pages)
      for (const entry of after === undefined ? stored : stored.slice(after.tailLength)) {
        const isInFile = 'value' in entry && !(entry.value instanceof Uint8Array)
        journal.push(isInFile ? { ...entry, value: await contents.load(entry.value) } : (entry as Entry))
      }
      const { input } = this.#row.continuation ?? this.#row
      return { input: after === undefined ? await contents.load(input) : new Uint8Array(0), journal }
    })
  }

  /** Unlike the other methods, this may be called at any time. */
  addOutput(item: OutputItem): void {
    ;(this.output ??= this.#openOutput()).add(item)
  }

  /** The arguments of the run's start. */
  firstInput(): Promise<Uint8Array> {
    return this.#retryInBackground(() => this.#context.contents.load(this.#row.input))
  }

  /** Returns the items that are new. */
  async readInbox(): Promise<readonly Arrival[]> {
    const { engine, contents } = this.#context
    const items = await this.#retryInBackground(() => readInbox(engine, this.#key))
    this.isCancelAsked = items.some((item) => item.kind === 'cancel')
    const arrivals: Arrival[] = []
    for (const item of items) {
      if (item.kind === 'cancel' || this.inbox.has(item.id)) continue
      const arrival = { ...item, value: await this.#retryInBackground(() => contents.load(item.value)) }
      this.inbox.set(item.id, arrival)
      arrivals.push(arrival)
    }
    return arrivals
  }

  /** Clears the bell before it reads, so an item that comes later rings again. */
  async answerBell(): Promise<readonly Arrival[]> {
    await this.#retryInBackground(() =>
      this.#commit({ conditions: [], then: [{ kind: 'delete', key: this.#bellKey }] }),
    )
    return await this.readInbox()
  }

  /**
   * Appends entries, and with `parting` gives the run up. Returns false if it cannot wait or stop because the bell has
   * rung; the entries are appended even then.
   */
  async write(entries: readonly Entry[], parting?: Parting): Promise<boolean> {
    const parts = commitsOf(entries)
    // A child that has ended already rings this run's bell, which must not be in the transaction that checks it.
    const last = parting === undefined || parts.at(-1)?.some(({ kind }) => kind === 'child') ? [] : (parts.pop() ?? [])
    for (const part of parts) await this.#writePart(part)
    if (parting === undefined || (await this.#writePart(last, parting))) return true
    if (last.length > 0) await this.#writePart(last)
    return false
  }

  /** Changes fields of the row while this member keeps the run, unless a condition of `also` fails. */
  async update(fields: Partial<RunRow>, also: RunChange = noChange): Promise<void> {
    const row = { ...this.#row, ...fields }
    const change = together({ conditions: [], then: writesOf(this.#key, this.#row, row) }, also)
    if (await this.#retryInBackground(() => this.#commit(change))) this.#row = row
  }

  /** Puts another call in the place of the run's own, with an empty journal. What a crash leaves over is harmless. */
  async continueAs(
    { entries, functionName, value, unfinished }: Extract<ReplayEnd, { kind: 'continued' }>,
    marked: (row: RunRow) => RunRow,
  ): Promise<void> {
    if (entries.length > 0) await this.write(entries)
    if (this.output !== undefined) await this.output.flush()
    const [key, before] = [this.#key, this.#row]
    const generation = generationOf(before) + 1
    const holder = holderKeyOf(key, generation)
    const now = { revision: this.owned.revision, atMs: this.#context.member.clock.wallMs() }
    const last = before.continuation?.receipts ?? now
    const forgetsReceipts = now.atMs - last.atMs > Math.max(before.retentionMs, receiptsKeptMsMin)
    const input = await this.#store(value, holder)
    const row = marked({
      ...before,
      continuation: { generation, functionName, input, receipts: forgetsReceipts ? now : last },
      versions: [this.version],
      pages: 0,
      tail: [],
      losses: 0,
      failures: undefined,
      misfits: undefined,
      hasSteps: undefined,
      ...((before.pin ?? before.unpinnedFrom) !== undefined && { pin: undefined, unpinnedFrom: undefined }),
      unfinished: unfinished ?? before.unfinished,
    })
    await this.update(row, { conditions: [], then: [{ kind: 'put', key: holder, value: encodeRow([]) }] })
    const unused = Array.from({ length: before.pages }, (_, page) => pageKeyOf(key, page))
    if (this.#row.hasTokens === true)
      for (const used of await this.#retryInBackground(() => usedTokenKeys(this.#context.engine, key)))
        unused.push(used)
    if (generation > 1) unused.push(holderKeyOf(key, generation - 1))
    for (const { kind, id } of this.inbox.values())
      if (kind === 'child' && this.inbox.delete(id)) unused.push(inboxPrefixOf(key) + id)
    const receipts = forgetsReceipts
      ? await this.#retryInBackground(() => receiptsBefore(this.#context.engine, key, last.revision))
      : []
    for (const keys = unused.concat(receipts); keys.length > 0; ) {
      const then = keys.splice(-deletionsAtOnce).map((each) => ({ kind: 'delete', key: each }) as const)
      await this.#retryInBackground(() => this.#commit({ conditions: [], then }))
    }
  }

  /** Returns false if a run that is done cannot end, because the bell has rung; the entries are appended even then. */
  async end(
    entries: readonly Entry[],
    kind: EndedState['kind'],
    result: Uint8Array,
    unfinished?: string,
  ): Promise<boolean> {
    // A function that is gone, or no longer fits its journal, has not cancelled its children.
    if (kind === 'cancelled' && !entries.some((entry) => entry.kind === 'cancelled'))
      await this.#retryInBackground(() => this.#cancelAwaited())
    const value = result.length > inlineBytesMax ? await this.#store(result) : result
    const state = { kind, atMs: this.#context.member.clock.wallMs(), value }
    return await this.write(entries, unfinished === undefined ? { state } : { state, unfinished })
  }

  async #writePart(entries: readonly Entry[], parting?: Parting): Promise<boolean> {
    const stored: StoredEntry[] = []
    const member = this.#context.member.id
    for (const entry of entries)
      stored.push(Object.assign({ member }, isStoredAsItIs(entry) ? entry : await this.#prepare(entry)))
    const output = this.output && (await this.output.shareOf(entries))
    const isProgress = entries.length > 0 || parting?.state.kind === 'done'
    const grown = isProgress ? appended(this.#key, this.#row, stored, this.version) : { row: this.#row, writes: [] }
    let row = parting === undefined ? grown.row : { ...grown.row, ...parting, ...this.#placeAfter(parting) }
    if (output !== undefined && output.writes.length > 0) row = { ...row, hasOutput: true }
    // Only a run whose key was chosen can get the message of a start.
    const mayBeginAgain = row.state.kind === 'done' && row.startId !== undefined
    const needsQuiet = row.state.kind === 'waiting' || row.state.kind === 'stopped' || mayBeginAgain
    const then = writesOf(this.#key, this.#row, row)
    then.push(...grown.writes, ...(output?.writes ?? []))
    const own: RunChange = { conditions: needsQuiet ? [{ kind: 'absent', key: this.#bellKey }] : [], then }
    const hasFamily = row.parent !== undefined || entries.some(({ kind }) => kind === 'child')
    const attempt = (): Promise<boolean> =>
      hasFamily ? this.#withFamily(own, entries, row).then((change) => this.#commit(change)) : this.#commit(own)
    // Any other condition that fails is about a parent or child that has changed since it was read.
    while (!(await this.#retryInBackground(attempt)))
      if (needsQuiet) {
        await output?.storeAlone()
        return false
      }
    this.#row = row
    output?.onCommitted()
    const { meter } = this.#context
    for (const entry of entries) {
      this.inbox.delete(arrivalOf(entry) ?? '')
      if ('attempt' in entry && entry.type === 'step' && entry.attempt > 0) meter.onStep(row, entry.tookMs ?? 0)
    }
    if (hasEnded(row.state)) meter.onEnded(row, row.state)
    return true
  }

  #openOutput(): OutputRecord {
    return new OutputRecord({
      engine: this.#context.engine,
      clock: this.#context.member.clock,
      key: this.#key,
      row: () => this.#row,
      read: (work) => this.#retryInBackground(work),
      commit: async (then) => {
        const change = { conditions: [], then }
        if (this.#row.hasOutput === true) await this.#retryInBackground(() => this.#commit(change))
        else await this.update({ hasOutput: true }, change)
      },
      onDue: this.#onOutputDue,
    })
  }

  /** A job that is given up in the middle of its cleanup does not wait in its queue again. */
  #placeAfter({ state }: Parting): Partial<RunRow> {
    return this.isCancelAsked && !hasEnded(state) ? outOfQueue(this.#row) : {}
  }

  /** Does what must be durable before the entry is, and returns its stored form. */
  async #prepare(entry: Entry): Promise<StoredEntry> {
    if ('value' in entry) return { ...entry, value: await this.#store(entry.value) }
    if (entry.kind === 'began' && entry.cancels !== undefined) await this.#cancelChild(entry.cancels)
    if (entry.kind !== 'cancelled') return entry
    for (let from = 0; from < entry.children.length; from += cancellationsAtOnce)
      await Promise.all(entry.children.slice(from, from + cancellationsAtOnce).map((key) => this.#cancelChild(key)))
    // The list can be larger than a row, and a replay does not need it.
    return { ...entry, children: [] }
  }

  async #cancelAwaited(): Promise<void> {
    for await (const { key, row } of awaitedChildren(this.#context.engine, { key: this.#key, row: this.#row }))
      if (!hasEnded(row.state)) await this.#cancelChild(key)
  }

  async #cancelChild(child: string): Promise<void> {
    const { clock } = this.#context.member
    const attempt = async (): Promise<boolean> =>
      await this.#commit(await cancellationOfChild(this.#context, this.#key, child, clock.wallMs()))
    for (let isDone = false; !isDone; ) isDone = await this.#retryInBackground(attempt)
  }

  async #withFamily(own: RunChange, entries: readonly Entry[], row: RunRow): Promise<RunChange> {
    const run = { key: this.#key, row, revision: this.owned.revision }
    const changes = entries
      .filter((entry) => entry.kind === 'child')
      .map((entry) => startOfChild(this.#context, run, entry))
    if (hasEnded(row.state) && row.parent !== undefined)
      changes.push(reportToParent(this.#context, run.key, row, row.state))
    return together(own, ...(await Promise.all(changes)))
  }

  async #commit({ conditions, then }: RunChange): Promise<boolean> {
    const key = runnerKeyOf(this.#context.member.address)
    const { succeeded } = await this.owned.commit(
      { conditions: [{ kind: 'present', key }, ...conditions], then },
      this.#context.closed,
    )
    if (succeeded || (await this.#context.engine.get(key)) !== undefined) return succeeded
    throw new CardumenError('lease-lost', `This member's lease has ended, so it no longer owns the run "${this.#key}".`)
  }

  #store(value: Uint8Array, holder = holderKeyOf(this.#key, this.#row.continuation?.generation)): Promise<StoredValue> {
    return this.#retryInBackground(() => this.#context.contents.store(value, holder, this.#context.closed))
  }

  #retryInBackground<Result>(work: () => Promise<Result>): Promise<Result> {
    return retryInBackground(this.#context.member.clock, this.#context.closed, work)
  }

  get #bellKey(): string {
    return bellPrefixOf(this.#context.member.address) + this.#key
  }
}

function isStoredAsItIs(entry: Entry): boolean {
  return 'value' in entry ? entry.value.length <= inlineBytesMax : !cancelsChildren(entry)
}
