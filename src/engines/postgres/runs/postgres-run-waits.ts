/**
 * The calls of `until` of one engine object. `waits-sql.ts` is the server's side.
 *
 * A new subject's wake hashes are registered, and the subject is then checked once. From then on, its wait ends when a later
 * commit has one of them. This process learns the wake hashes from its own requests, from notifications, and from a poll.
 * Many commits set a deadline, and few matter, so that subject is not registered. Polls check it again.
 */
import type { Signal } from '../../../base/signal.ts'
import type { Subject } from '../../../platform/run-store.ts'
import { monotonicMs } from '../../monotonic.ts'
import type { Database } from '../connection/database.ts'
import { nextPollMs, pollMsMin, quietPollMs } from '../system/poll-pauses.ts'
import type { StoredSystem } from '../system/stored-system.ts'
import { intsOrNull } from '../system/binary-values.ts'
import { type KnownOffer, KnownOffers, offerIdMin } from './known-offers.ts'
import { endingHash, endOffset, wakeHashOf, partHashOf, removalOffset } from './run-wake-hashes.ts'
import { indexedName, jsonBytes, jsonNumber } from './run-parameters.ts'
import { lockedRunsOf } from './run-rounds.ts'
import { waitsRenewedMs } from './versions-sql.ts'

/** The pause between polls while notifications arrive, or while only deadlines are awaited. */
const slowPollMs = 1_200
const deadlinesPollMs = 1_000
/** A quiet store is only asked for its version. After this many such polls, one also checks that the system is still open. */
const shortPollsMax = 16
const subjectsPerCheckMax = 1_024
/** With more wake hashes, a poll reads those of all commits. */
const polledHashesMax = 64

const awaitRunsSql = 'call @.await_runs($1,$2,$3,$4,$5,$6,$7,$8,$9,$10,null)'

/** Work is never checked, since its claim has done that. */
type CheckedSubject = Exclude<Subject, { kind: 'work' }>

interface WorkWait {
  readonly offer: KnownOffer
  /** No recorded commit up to this version gives the offer a run. */
  since: number
  /** The worker claims at this time anyway. */
  readonly retryMs: number
  readonly end: () => void
}

interface Wait {
  readonly subject: CheckedSubject
  readonly wakeHashes: readonly number[]
  /** The subject did not hold at this row of the log. Unset until it is registered and checked. */
  since: number | undefined
  /** The latest version that is known to have one of the wake hashes. */
  hashVersion: number
  readonly end: () => void
}

export class RunWaits {
  readonly offers: KnownOffers = new KnownOffers()
  readonly #system: StoredSystem
  readonly #database: Database
  readonly #writer: number
  readonly #onError: (error: unknown) => void
  readonly #waits = new Set<Wait>()
  readonly #byHash = new Map<number, Set<Wait>>()
  readonly #unchecked = new Set<Wait>()
  /** Waits for work are few, and begin and end with each job. */
  #workWaits: readonly WorkWait[] = []
  /** The wake hashes that this process has in `run_waits`, and those of them that it no longer needs. */
  readonly #registered = new Set<number>()
  readonly #dropped = new Set<number>()
  /** The wake hashes of the works that this process has waited for while it was no listener. */
  readonly #workHashes = new Set<number>()
  #renewedAtMs = monotonicMs()
  #timer: NodeJS.Timeout | undefined
  #pollAtMs = Infinity
  #pollMs = pollMsMin
  #shortPollsLeft = 0
  /** What the latest whole poll has found: the answer of `poll_runs` before it, and the latest row of the log. */
  #polled = { drawn: -1, record: Infinity }
  #deadlinesCheckedAtMs = 0
  #deadlineCount = 0
  #isListening = false
  #isChecking = false
  #isPolling = false
  #isClosed = false

  constructor(system: StoredSystem, database: Database, writer: number, onError: (error: unknown) => void) {
    this.#system = system
    this.#database = database
    this.#writer = writer
    this.#onError = onError
  }

  /** Unset while no notifications arrive. */
  get listener(): number | undefined {
    return this.#isListening ? this.#writer : undefined
  }

  until(subject: Subject, signal: Signal): Promise<void> {
    if (this.#isClosed || signal.aborted) return Promise.resolve()
    return new Promise((resolve) => {
      if (subject.kind === 'work') this.#awaitWork(this.offers.of(subject.offer), signal, resolve)
      else this.#awaitSubject(subject, signal, resolve)
      this.#pollMs = Math.min(this.#pollMs, quietPollMs)
      this.#pollLater()
    })
  }

  #awaitWork(offer: KnownOffer, signal: Signal, resolve: () => void): void {
    if (offer.wokenVersion > offer.claimedVersion) return resolve()
    const end = (): void => {
      signal.removeEventListener('abort', end)
      this.#workWaits = this.#workWaits.filter((wait) => wait.end !== end)
      resolve()
    }
    signal.addEventListener('abort', end)
    this.#workWaits = this.#workWaits.concat([{ offer, since: offer.claimedVersion, retryMs: offer.retryMs, end }])
    if (this.#isListening || this.#registered.has(offer.wakeHash)) return
    this.#workHashes.add(offer.wakeHash)
    void this.#checkAll()
  }

  #awaitSubject(subject: CheckedSubject, signal: Signal, resolve: () => void): void {
    const end = (): void => {
      signal.removeEventListener('abort', end)
      this.#remove(wait)
      resolve()
    }
    const wait: Wait = { subject, wakeHashes: wakeHashesOf(subject), since: undefined, hashVersion: 0, end }
    signal.addEventListener('abort', end)
    this.#waits.add(wait)
    if (subject.kind === 'deadline') this.#deadlineCount++
    for (const wakeHash of wait.wakeHashes)
      this.#byHash.set(wakeHash, (this.#byHash.get(wakeHash) ?? new Set()).add(wait))
    this.#checkSoon(wait)
  }

  /**
   * Call this after a commit of this engine object. Other members are likely to respond, so polling speeds up.
   * @returns whether a subject had one of the wake hashes.
   */
  onWritten(wakeHashes: readonly number[], offers: readonly number[]): boolean {
    const isAwaited = wakeHashes.some((wakeHash) => this.#byHash.has(wakeHash))
    for (const wakeHash of wakeHashes) this.#onHash(wakeHash, Infinity)
    for (const id of offers) this.#wake(id, Infinity)
    if (wakeHashes.length > 0) this.#pollMs = pollMsMin
    this.#pollLater()
    return isAwaited
  }

  /** Any role may send a notification. A false one only ends waits early. */
  onNotified(payload: string): void {
    const items = payload.split(',')
    const version = Number(items[0])
    if (items.length === 1) this.#pollLater(0)
    for (let index = 1; index < items.length; index++) {
      const item = Number(items[index])
      if (item >= offerIdMin) this.#wake(item, version)
      else this.#onHash(item, version)
    }
  }

  /** Notifications begin or cease to arrive. A worker claims again, which tells the server. */
  setListening(isListening: boolean): void {
    if (isListening === this.#isListening) return
    this.#isListening = isListening
    if (isListening) {
      for (const wakeHash of this.#workHashes) this.#dropped.add(wakeHash)
      this.#workHashes.clear()
    }
    this.#renew()
    this.wakeWorkers()
    this.#pollLater()
  }

  /** Call this if commits may have been missed. */
  checkAgain(): void {
    this.#renew()
    this.wakeWorkers()
  }

  /** Makes every waiting worker of this process claim again. */
  wakeWorkers(): void {
    for (const id of this.offers.byId.keys()) this.#wake(id, Infinity)
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
    for (const wait of [...this.#waits, ...this.#workWaits]) wait.end()
  }

  #remove(wait: Wait): void {
    if (this.#waits.delete(wait) && wait.subject.kind === 'deadline') this.#deadlineCount--
    this.#unchecked.delete(wait)
    for (const wakeHash of wait.wakeHashes) {
      const waits = this.#byHash.get(wakeHash)
      if (waits?.delete(wait) !== true || waits.size > 0) continue
      this.#byHash.delete(wakeHash)
      if (this.#registered.has(wakeHash)) this.#dropped.add(wakeHash)
    }
  }

  #wake(id: number, version: number): void {
    const offer = this.offers.byId.get(id)
    if (offer === undefined || version <= offer.claimedVersion) return
    offer.wokenVersion = Math.max(offer.wokenVersion, version)
    const waits = this.#workWaits
    // The server does not know when a worker has changed its scope, so another offer of the module stands in.
    const woken =
      waits.find((wait) => wait.offer === offer) ?? waits.find((wait) => wait.offer.wakeHash === offer.wakeHash)
    woken?.end()
  }

  /** It also reaches the workers whose claims are on their way. */
  #wakeWork(wakeHash: number, version: number): void {
    for (const offer of this.offers.ofWork(wakeHash))
      if (version > offer.claimedVersion) offer.wokenVersion = Math.max(offer.wokenVersion, version)
    for (const wait of this.#workWaits) if (wait.offer.wakeHash === wakeHash && version > wait.since) wait.end()
  }

  /** @param version - the commit's row of the log, or Infinity for an own commit, which may have none. */
  #onHash(wakeHash: number, version: number): void {
    if (this.#workHashes.has(wakeHash)) this.#wakeWork(wakeHash, version)
    const waits = this.#byHash.get(wakeHash)
    if (waits === undefined) return
    for (const wait of waits) {
      wait.hashVersion = Math.max(wait.hashVersion, version)
      if (wait.since === undefined || version <= wait.since) continue
      // This wake hash stands for all queues.
      if (wait.subject.kind === 'ending') this.#checkSoon(wait)
      else wait.end()
    }
  }

  /** Registers all wake hashes again. A follower of endings must call `endings`, or its queue would stop recording. */
  #renew(): void {
    this.#renewedAtMs = monotonicMs()
    this.#registered.clear()
    for (const wait of this.#waits) {
      if (wait.subject.kind === 'ending') wait.end()
      else this.#checkSoon(wait)
    }
    void this.#checkAll()
  }

  #checkSoon(wait: Wait): void {
    wait.since = undefined
    this.#unchecked.add(wait)
    void this.#checkAll()
  }

  /** Whether a work is not registered yet, or is registered and no longer needed. */
  get #mustChangeWorks(): boolean {
    if (this.#isListening) return this.#dropped.values().some((wakeHash) => this.offers.ofWork(wakeHash).length > 0)
    return !this.#workHashes.isSubsetOf(this.#registered)
  }

  /** After a failure, the next poll continues. */
  async #checkAll(): Promise<void> {
    if (this.#isChecking) return
    this.#isChecking = true
    try {
      while (this.#unchecked.size > 0 || this.#mustChangeWorks) {
        // Callers that were just answered get the chance to join.
        await new Promise((resolve) => setImmediate(resolve))
        if (this.#isClosed) break
        const waits = [...this.#unchecked.values().take(subjectsPerCheckMax)]
        if (waits.length > 0 || this.#mustChangeWorks) await this.#check(waits)
      }
    } catch (error) {
      this.#onFailed(error)
    }
    this.#isChecking = false
  }

  async #check(waits: readonly Wait[]): Promise<void> {
    const fresh = waits.filter(({ wakeHashes }) => wakeHashes.some((wakeHash) => !this.#registered.has(wakeHash)))
    const works = this.#workHashes.difference(this.#registered)
    const added = [...works.union(new Set(fresh.flatMap(({ wakeHashes }) => wakeHashes)))]
    const dropped = [...this.#dropped].filter((hash) => !this.#byHash.has(hash) && !this.#workHashes.has(hash))
    this.#dropped.clear()
    for (const wakeHash of dropped) this.#registered.delete(wakeHash)
    for (const wait of waits) wait.hashVersion = 0
    const subjects = JSON.stringify(waits.map(({ subject }, index) => ({ index, ...packedSubject(subject) })))
    const ask = (...changes: readonly unknown[]): Promise<[number, number[]?]> =>
      this.#system.readRuns(this.#database, awaitRunsSql, [subjects, this.#writer, ...changes])
    const locksLines = works.size > 0 || fresh.some(({ subject }) => isChangedUnderLines(subject))
    const renewedAtMs = this.#renewedAtMs
    let answer: [number, number[]?]
    try {
      answer = await ask(
        intsOrNull(added),
        intsOrNull(dropped),
        lockedRunsOf(runHashesOf(fresh)),
        locksLines,
        this.#isListening,
      )
    } catch (error) {
      // A full disk or a role that only reads cannot register. Each poll then checks the subjects.
      if (added.length === 0) throw error
      for (const index of (await ask(null, null, null, false, false))[1] ?? []) waits[index]?.end()
      throw error
    }
    const [version, held = []] = answer
    if (this.#renewedAtMs !== renewedAtMs) return
    for (const wakeHash of added) {
      this.#registered.add(wakeHash)
      if (!this.#byHash.has(wakeHash) && !this.#workHashes.has(wakeHash)) this.#dropped.add(wakeHash)
    }
    for (const index of held) waits[index]?.end()
    for (const wait of waits) {
      if (wait.hashVersion > version) continue
      wait.since = version
      this.#unchecked.delete(wait)
    }
    // A run may have been started without a record before now.
    for (const wakeHash of works) this.#wakeWork(wakeHash, Infinity)
  }

  /** Schedules the next poll, unless one comes sooner. */
  #pollLater(pauseMs: number = this.#pauseMs): void {
    if (this.#waitCount === 0 || this.#isPolling) return
    if (pauseMs === slowPollMs && this.#pollAtMs < Infinity) return
    const atMs = monotonicMs() + pauseMs
    if (this.#pollAtMs <= atMs) return
    clearTimeout(this.#timer)
    this.#pollAtMs = atMs
    this.#timer = setTimeout(() => void this.#poll(), pauseMs).unref()
  }

  get #waitCount(): number {
    return this.#waits.size + this.#workWaits.length
  }

  get #pauseMs(): number {
    return this.#isListening || this.#waitCount === this.#deadlineCount ? slowPollMs : this.#pollMs
  }

  async #poll(): Promise<void> {
    this.#isPolling = true
    this.#pollAtMs = Infinity
    this.#pollMs = nextPollMs(this.#pollMs)
    if (monotonicMs() - this.#renewedAtMs > waitsRenewedMs) this.#renew()
    void this.#checkAll()
    await this.#readHashes().catch((error: unknown) => this.#onFailed(error))
    this.#isPolling = false
    this.#pollLater()
  }

  async #readHashes(): Promise<void> {
    const polled = [...this.#waits].filter(({ since }) => since !== undefined)
    const workers = this.#workWaits
    const since = [...polled, ...workers].reduce((least, wait) => Math.min(least, wait.since ?? least), Infinity)
    if (since === Infinity) return
    const drawn = await this.#readDrawn()
    const isQuiet = drawn >= 0 && drawn === this.#polled.drawn && since >= this.#polled.record
    if (isQuiet && this.#shortPollsLeft-- > 0) return
    const wakeHashes = new Set([...polled.flatMap((wait) => wait.wakeHashes), ...this.#workHashes])
    const wanted = wakeHashes.size > polledHashesMax ? null : `{${[...wakeHashes].join()}}`
    // No start is recorded for a listener, or for a worker whose registration has failed.
    const listeners = workers.filter(({ offer }) => this.#isListening || !this.#registered.has(offer.wakeHash))
    const works = intsOrNull(listeners.map(({ offer }) => offer.wakeHash))
    const [version, nextRunsMs = [], isComplete, found = [], versions = []] = await this.#system.readRuns<
      [number, number[] | undefined, boolean, number[]?, number[]?]
    >(this.#database, 'select @.marks_since($1,$2,$3,$4,$5,$6) answer', [since, wanted, works])
    this.#shortPollsLeft = shortPollsMax
    if (found.some((wakeHash) => wakeHashes.has(wakeHash))) this.#pollMs = pollMsMin
    for (const [index, wakeHash] of found.entries()) this.#onHash(wakeHash, versions[index] as number)
    for (const [index, wait] of listeners.entries()) if (mayGain(wait, nextRunsMs[index] ?? Infinity)) wait.end()
    for (const wait of [...polled, ...workers]) if (wait.since !== undefined) wait.since = Math.max(wait.since, version)
    // A restart may also have lost the rows of "run_waits".
    if (!isComplete) this.checkAgain()
    this.#polled = { drawn: isQuiet || this.#checkDeadlines(polled) ? drawn : -1, record: version }
  }

  /** Returns false if that was done only a moment ago, and must wait. */
  #checkDeadlines(waits: readonly Wait[]): boolean {
    if (this.#deadlineCount === 0) return true
    if (monotonicMs() - this.#deadlinesCheckedAtMs < deadlinesPollMs) return false
    this.#deadlinesCheckedAtMs = monotonicMs()
    for (const wait of waits) if (wait.subject.kind === 'deadline' && this.#waits.has(wait)) this.#checkSoon(wait)
    return true
  }

  /** Resolves to -1 if it is unknown. After a failure, the read of the wake hashes finds and reports the cause. */
  async #readDrawn(): Promise<number> {
    return this.#pauseMs < quietPollMs ? -1 : await this.#system.poll(this.#database, 'poll_runs').catch(() => -1)
  }

  #onFailed(error: unknown): void {
    this.#pollMs = Math.max(this.#pollMs, quietPollMs)
    if (!this.#isClosed) this.#onError(error)
  }
}

/** Whether a claim may give the worker a run, or an earlier time to retry. */
function mayGain({ retryMs }: WorkWait, nextRunMs: number): boolean {
  return nextRunMs === -Infinity || nextRunMs < retryMs
}

/** A claim changes a run, and an ending is recorded, under the lines' lock. */
function isChangedUnderLines(subject: CheckedSubject): boolean {
  return subject.kind === 'ending' || (subject.kind === 'change' && subject.part === undefined)
}

function runHashesOf(waits: readonly Wait[]): number[] {
  return [...new Set(waits.flatMap(({ subject }) => ('key' in subject ? wakeHashOf(subject.key) : [])))]
}

function wakeHashesOf(subject: CheckedSubject): number[] {
  switch (subject.kind) {
    case 'end':
      return [wakeHashOf(subject.key) + endOffset]
    case 'change':
      if (subject.part === undefined) return [wakeHashOf(subject.key)]
      return [partHashOf(subject.key, subject.part), wakeHashOf(subject.key) + removalOffset]
    case 'deadline':
      return []
    case 'ending':
      return [endingHash]
  }
}

/** A subject in the form that `check_subjects` reads. */
function packedSubject(subject: CheckedSubject): object {
  const { kind } = subject
  switch (kind) {
    case 'end':
      return { kind, name: jsonBytes(indexedName(subject.key)), number: jsonNumber(subject.version) }
    case 'change': {
      const part = subject.part && jsonBytes(indexedName(subject.part))
      return { kind, name: jsonBytes(indexedName(subject.key)), part, number: jsonNumber(subject.version) }
    }
    case 'deadline':
      return { kind, number: jsonNumber(subject.beforeMs) }
    case 'ending':
      return { kind, name: jsonBytes(subject.queue), number: subject.cursor }
  }
}
