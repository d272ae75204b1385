/**
 * Appends batches of messages to one topic, each at most once.
 *
 * If several publishers compare and set the head at the same time, all but one send their messages in vain. So a
 * publisher that has lost such a race names itself in the head as the *combiner*. Others that lose forward their
 * batches to the combiner, which commits them together.
 *
 * The combiner owns nothing: any member may still write. A forwarded batch is stored only while the head has the term that it
 * was sent for. A publisher that gets no answer looks for its batch in the log, and ends that term with its own commit.
 */
import { reportAs } from '../../base/background-errors.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import type { Operation } from '../../platform/engine.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import type { Forwarding } from './forwarding.ts'
import { drawToken, type Log } from './topic-log.ts'
import { type Batch, batchBytes, batchIds, batchMessages, type NewMessage, sizeBytesOf } from './publishing.ts'
import { type Combiner, type Head, idKeyOf, type LogSegment, segmentKeyOf } from './rows.ts'
import type { Decision, Writer } from './shared-row.ts'

/** After losing a race for the head, a publisher forwards for this long. Then it tries writing directly again. */
const contendedMs = 5_000
/** With several publishers, a cached head older than this is read again. That also bounds the search in `#isInLog`. */
const headTrustedMs = 1_000
/** A combiner must answer within `answerMsMin` plus the time of `answerCommits` commits. */
const answerMsMin = 250
const answerCommits = 4
/** A member that has not answered gets no batches for this long. */
const avoidedMs = 30_000
const avoidedMax = 64

/** The numbers at which an attempt without an answer may have put a batch. */
interface Doubt {
  from: number
  readonly until: number
}

interface Pending extends Batch {
  /** Set if another member has forwarded it. */
  readonly term?: string
  readonly doubts: Doubt[]
}

export class Appender {
  readonly log: Log
  readonly #member: Member
  readonly #forwarding: Forwarding
  readonly #waiting = new Map<Pending, PromiseWithResolvers<boolean>>()
  readonly #avoidedUntil = new BoundedMap<Address, number>(avoidedMax)
  /** This member's next commit ends this term, so that a batch in doubt cannot follow a later one. */
  #failedTerm: string | undefined
  #isFlushing = false

  constructor(member: Member, log: Log, forwarding: Forwarding) {
    this.#member = member
    this.log = log
    this.#forwarding = forwarding
  }

  /** Whether the topic's writes, and with them its sweeps, are left to another member. */
  get isForwarding(): boolean {
    return this.#targetIn(this.log.head) !== undefined
  }

  /** Returns a function that appends the messages. After a failure it can be called again, and appends none twice. */
  begin(retentionMs: number | undefined): (messages: readonly NewMessage[]) => Promise<void> {
    const { log } = this
    const token = drawToken(this.#member)
    const doubts: Doubt[] = []
    return async (messages) => {
      const batch = { token, retentionMs, messages, doubts }
      try {
        if (log.head.combiner !== undefined && log.row.ageMs > headTrustedMs) await log.row.read()
        let isStored = false
        while (!isStored) {
          const target = doubts.length === 0 ? this.#targetIn(log.head) : undefined
          isStored = await (target === undefined ? this.#enqueue(batch) : this.#forward(batch, target))
        }
      } catch (error) {
        throw doubts.length > 0 && isCardumenError(error) ? restated(error, { executed: 'unknown' }) : error
      }
    }
  }

  /** Appends in a transaction of `writer`, which itself keeps the messages from being stored twice. */
  appendWith(writer: Writer, retentionMs: number | undefined, messages: readonly NewMessage[]): Promise<void> {
    const batch = { token: drawToken(this.#member), retentionMs, messages }
    return this.log.row.update((row) => this.#decide(this.log.headOf(row), [batch]), writer)
  }

  /** Resolves to false if the batch was not stored and never will be. */
  async onForwarded(batch: Batch, term: string): Promise<boolean> {
    const isStored = await this.#enqueue({ ...batch, term, doubts: [] })
    void this.log.sweepIfDue()
    return isStored
  }

  get #isContended(): boolean {
    return this.#member.clock.now() - this.log.row.lostAtMs < contendedMs
  }

  #targetIn({ combiner }: Head): Combiner | undefined {
    const { address, clock } = this.#member
    if (combiner === undefined || combiner.address === address || !this.#accepts(combiner)) return undefined
    const isAvoided = clock.now() < (this.#avoidedUntil.get(combiner.address) ?? -Infinity)
    return this.#isContended && !isAvoided ? combiner : undefined
  }

  /** A caller may be frozen at any time, so it combines only for other callers. */
  #accepts({ term, address }: Combiner): boolean {
    const { reach } = this.#member
    return term !== this.#failedTerm && (reach.isCaller || !reach.isMarkedAsCaller(address))
  }

  async #forward({ doubts, ...batch }: Pending, combiner: Combiner): Promise<boolean> {
    const { head, row, resource } = this.log
    try {
      const timeoutMs = Math.ceil(answerMsMin + answerCommits * row.commitMs)
      if (await this.#forwarding.send(combiner, resource.object, batch, timeoutMs)) return true
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.executed !== 'no') doubts.push({ from: head.next, until: Infinity })
      this.#avoidedUntil.set(combiner.address, this.#member.clock.now() + avoidedMs)
    }
    // A late failure of an earlier term must not overwrite a failure of the current term.
    if (this.log.head.combiner?.term === combiner.term) this.#failedTerm = combiner.term
    await row.read()
    return false
  }

  /** Resolves to false if the batch should go to another combiner. */
  #enqueue(batch: Pending): Promise<boolean> {
    const stored = Promise.withResolvers<boolean>()
    this.#waiting.set(batch, stored)
    if (!this.#isFlushing) void this.#flush()
    return stored.promise
  }

  async #flush(): Promise<void> {
    this.#isFlushing = true
    while (this.#waiting.size > 0) {
      const batches = firstThatFit(this.#waiting.keys())
      const committed = this.#commit(batches)
      await committed.catch(() => undefined)
      for (const batch of batches) {
        this.#waiting.get(batch)?.resolve(committed.then((stored) => stored.includes(batch)))
        this.#waiting.delete(batch)
      }
    }
    this.#isFlushing = false
  }

  /** Resolves to the batches that are in the log afterwards. */
  async #commit(batches: readonly Pending[]): Promise<readonly Pending[]> {
    let from: number | undefined
    try {
      return await this.log.row.update(async (row) => {
        const head = this.log.headOf(row)
        const found: Pending[] = []
        const due: Pending[] = []
        for (const batch of batches)
          if (await this.#isInLog(batch, head)) found.push(batch)
          else if (this.#isDueHere(batch, head)) due.push(batch)
        const decision = await this.#decide(head, due)
        from = head.next
        return { ...decision, result: [...found, ...due] }
      })
    } catch (error) {
      if (from !== undefined && isCardumenError(error) && error.executed !== 'no')
        for (const { doubts } of batches) doubts.push({ from, until: from + 1 })
      throw error
    }
  }

  #isDueHere({ term, doubts }: Pending, head: Head): boolean {
    if (term !== undefined) return term === head.combiner?.term
    return doubts.length > 0 || this.#targetIn(head) === undefined
  }

  async #isInLog({ token, doubts }: Pending, { next }: Head): Promise<boolean> {
    for (const doubt of doubts)
      while (doubt.from < Math.min(doubt.until, next)) {
        const segments = await this.log.segmentsFrom(doubt.from, doubt.until === Infinity ? undefined : 1)
        if (segments.some((each) => each.token === token || each.otherTokens?.includes(token))) return true
        const last = segments.at(-1)
        doubt.from = last === undefined ? next : last.first + last.messages.length
      }
    return false
  }

  async #decide(head: Head, batches: readonly Batch[]): Promise<Decision<undefined>> {
    const { id: topic } = this.log
    const fresh = await this.#withoutDuplicates(batches.flatMap(({ messages }) => messages))
    if (fresh.length === 0) return { result: undefined }
    const combiner = await this.#combinerAfter(head)
    const next = head.next + fresh.length
    const atMs = Math.max(head.atMs, this.#member.clock.wallMs())
    const ids = fresh.flatMap(({ id }) => id ?? [])
    const [token = '', ...otherTokens] = batches.map((batch) => batch.token)
    const segment: LogSegment = {
      first: head.next,
      atMs,
      token,
      ...(otherTokens.length > 0 && { otherTokens }),
      ids,
      messages: fresh.map(({ key, value }) => [key, value]),
    }
    const retentionMs = batches.findLast((batch) => batch.retentionMs !== undefined)?.retentionMs
    const retention = retentionMs !== undefined && ({ retentionMs, isRetentionStated: true } as const)
    const marks = ids.map((id): Operation => ({ kind: 'put', key: idKeyOf(topic, id), value: new Uint8Array(0) }))
    return {
      result: undefined,
      value: encodeRow({ ...head, next, atMs, ...retention, ...(combiner !== head.combiner && { combiner }) }),
      also: [{ kind: 'put', key: segmentKeyOf(topic, next - 1), value: encodeRow(segment) }, ...marks],
    }
  }

  async #combinerAfter({ combiner }: Head): Promise<Combiner | undefined> {
    if (combiner !== undefined && this.#accepts(combiner)) return combiner
    const capability = this.#isContended
      ? await this.#forwarding.offer().catch(reportAs(this.#member, 'offer to combine messages', engineOutage))
      : undefined
    return capability && { address: this.#member.address, capability, term: drawToken(this.#member) }
  }

  /** Needs no condition of its own: a commit that adds an id also changes the head. */
  async #withoutDuplicates(messages: readonly NewMessage[]): Promise<readonly NewMessage[]> {
    const ids = messages.flatMap(({ id }) => id ?? [])
    if (ids.length === 0) return messages
    const rows = await Promise.all(ids.map((id) => this.#member.engine.get(idKeyOf(this.log.id, id))))
    const unused = new Set(ids.filter((_, index) => rows[index] === undefined))
    return messages.filter(({ id }) => id === undefined || unused.delete(id))
  }
}

/** The leading batches that together stay within the limits of a single batch. */
function firstThatFit(batches: Iterable<Pending>): Pending[] {
  const taken: Pending[] = []
  let count = 0
  let ids = 0
  let sizeBytes = 0
  for (const batch of batches) {
    count += batch.messages.length
    ids += batch.messages.filter(({ id }) => id !== undefined).length
    if (taken.length > 0 && (count > batchMessages || ids > batchIds || sizeBytes >= batchBytes)) break
    taken.push(batch)
    for (const message of batch.messages) sizeBytes += sizeBytesOf(message)
  }
  return taken
}
