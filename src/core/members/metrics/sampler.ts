/**
 * Fills the system's history. Of the members that offer it, the one that owns a row samples all members at each step
 * of the wall clock, and writes under that row's fence. The others wait for the row.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { isDaemon } from '../../../kernel/member-role.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import type { Claim, Owned } from '../../../kernel/ownership.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { type Operation } from '../../../platform/engine.ts'
import { offerDuty } from '../../store/duty.ts'
import { valueOf } from '../../store/row-formats.ts'
import {
  expireSamples,
  historyKeptMs,
  HistoryWriter,
  lastSampledMs,
  type Sample,
  sampleEveryMs,
} from './sample-history.ts'
import { type EndMark, presencePrefix, putMark } from '../history-rows.ts'
import type { Load } from './load.ts'
import { type Growth, LoadGauge, type QueueLevel, type ServingCopy } from './load-gauge.ts'
import { expireMarks, markDeployments, type ModuleTable, presenceRow } from './history-annotations.ts'
import { isMeasured, type Reading, Readings } from './readings.ts'
import { totalOf, type Usage, usageBetween } from './member-usage.ts'

/** The key of the row that holds the sampler's address, under its lease. */
export const samplerKey = 'metrics/sampler'
/** A program that ends sooner than this after joining is never called, and writes no presence row. */
export const newcomerMs = 1_000
const reviewEveryMs = 120_000
const expireEveryMs = 600_000
/** Rates over a shorter time would be mostly noise. */
const sampledMsMin = 1_000
const departuresKeptMax = 1_024

/** What the sampler reads of the services above it. */
export interface Subjects {
  /** While no daemon runs and no member joins, look for deployments and missed deaths only every `reviewEveryMs`. */
  readonly isSparing?: boolean
  readonly modules: ModuleTable
  queues(this: void, member: Member): Promise<readonly QueueLevel[]>
  copies(this: void, member: Member): Promise<readonly ServingCopy[]>
}

/** See `offerSampling` in `src/system/sampling.ts`. */
export async function sampleInTurn(member: Member, subjects: Subjects, signal?: Signal): Promise<void> {
  using ended = linkedSignal(signal)
  void member.ended.then(() => ended.abort())
  const deaths = new Deaths(member)
  const stopListening = member.left.add((entry) => deaths.onLeft(entry))
  const claim = (row: Claim): Promise<Owned> => member.reach.claimRole(row, ended.signal)
  const duty = { task: 'record the history', key: samplerKey, signal: ended.signal, claim, retryDelayMs: sampleEveryMs }
  await offerDuty(member, duty, (owned) => new Sampler(member, subjects, owned, deaths).run())
  stopListening()
}

/** One term of one member as the sampler. */
class Sampler {
  readonly #member: Member
  readonly #subjects: Subjects
  readonly #owned: Owned
  readonly #signal: Signal
  readonly #deaths: Deaths
  readonly #readings: Readings
  /** The last reading of each member, from which the next sample counts. */
  readonly #last = new Map<Address, NonNullable<Reading['values']>>()
  /** Members that joined in this term and are in no sample yet. All that they have counted is new. */
  readonly #newcomers = new Set<Address>()

  constructor(member: Member, subjects: Subjects, owned: Owned, deaths: Deaths) {
    this.#member = member
    this.#subjects = subjects
    this.#owned = owned
    this.#signal = owned.signal
    this.#deaths = deaths
    this.#readings = new Readings(member, { isRecorded: true })
  }

  /** @throws CardumenError when the term ends. */
  async run(): Promise<void> {
    const { clock, engine, joined, left } = this.#member
    const { modules, queues, copies, isSparing = false } = this.#subjects
    const listeners = [
      joined.add(
        (entry) => void this.#onJoined(entry).catch(reportAs(engine, 'record that a member has joined', anyOutage)),
      ),
      left.add((entry) => void this.#onLeft(entry).catch(reportAs(engine, 'record that a member has left', anyOutage))),
    ]
    try {
      let readMs = clock.now()
      let reviewedMs = readMs
      const first = this.#readings.all()
      const gauge = new LoadGauge(await queues(this.#member))
      await this.#deaths.mark(this.#owned, this.#signal)
      const writer = await HistoryWriter.resume(engine)
      for (const reading of await first) this.#remember(reading)
      await this.#commit(await markDeployments(engine, modules, await first, clock.wallMs()))
      let expiredMs = -Infinity
      for (;;) {
        // This comes first, since a term may end before its first sample.
        if (readMs - expiredMs >= expireEveryMs) {
          expiredMs = readMs
          await expireSamples(engine, clock.wallMs())
          await expireMarks(engine, clock.wallMs() - historyKeptMs)
        }
        const atMs = await this.#untilStepEnds()
        const sampledMs = clock.now() - readMs
        readMs = clock.now()
        // Only daemons run the copies of kept services.
        const spares = isSparing && !this.#member.members().some(isDaemon)
        const reviews = !spares || this.#newcomers.size > 0 || readMs - reviewedMs >= reviewEveryMs
        if (reviews) reviewedMs = readMs
        const [readings, levels, serving] = await Promise.all([
          this.#readings.all(),
          queues(this.#member),
          spares ? [] : copies(this.#member),
        ])
        const sample = this.#sampleOf(atMs, sampledMs, readings, (all) => gauge.next(sampledMs, all, levels, serving))
        if (reviews) await this.#deaths.mark(this.#owned, this.#signal)
        const marks = reviews ? await markDeployments(engine, modules, readings, clock.wallMs()) : []
        await this.#commit([...(sample === undefined ? [] : writer.add(sample)), ...marks])
      }
    } finally {
      for (const remove of listeners) remove()
    }
  }

  /** Resolves to the start of the step that has just ended. */
  async #untilStepEnds(): Promise<number> {
    const { clock } = this.#member
    const nowMs = clock.wallMs()
    const endMs = Math.ceil((nowMs + sampledMsMin) / sampleEveryMs) * sampleEveryMs
    await sleep(clock, endMs - nowMs, this.#signal, { background: true })
    return endMs - sampleEveryMs
  }

  #sampleOf(
    atMs: number,
    sampledMs: number,
    readings: readonly Reading[],
    loadOf: (growths: readonly Growth[]) => Load,
  ): Sample | undefined {
    const members = new Map<string, Usage>()
    const byProcess: [string, Usage][] = []
    const growths: Growth[] = []
    for (const reading of readings) {
      const { entry, values } = reading
      const before = this.#last.get(entry.address)
      if (values !== undefined && before !== undefined) {
        const from = this.#newcomers.delete(entry.address) ? { ...before, ...nothingCounted } : before
        const usage = usageBetween(from, values)
        growths.push({ address: entry.address, before: from, after: values })
        byProcess.push([`${entry.pid}@${entry.host}`, usage])
        members.set(entry.id, from === before ? usage : { ...usage, sampledMs: Math.max(usage.sampledMs, sampledMs) })
      }
      this.#remember(reading)
    }
    return members.size === 0
      ? undefined
      : { atMs, total: totalOf(sampledMs, byProcess), members, load: loadOf(growths) }
  }

  #remember({ entry, values }: Reading): void {
    if (values !== undefined && this.#isLive(entry)) this.#last.set(entry.address, values)
  }

  async #onJoined(entry: MemberEntry): Promise<void> {
    if (!isMeasured(entry)) return
    this.#newcomers.add(entry.address)
    await sleep(this.#member.clock, newcomerMs, this.#signal, { background: true })
    if (!this.#isLive(entry)) return
    const reading = await this.#readings.of(entry)
    if (!this.#last.has(entry.address)) this.#remember(reading)
  }

  async #onLeft(entry: MemberEntry): Promise<void> {
    const { address } = entry
    this.#last.delete(address)
    this.#newcomers.delete(address)
    if (isMeasured(entry)) await this.#deaths.mark(this.#owned, this.#signal)
  }

  #isLive({ address }: MemberEntry): boolean {
    return this.#member.members().some((entry) => entry.address === address)
  }

  async #commit(then: readonly Operation[]): Promise<void> {
    if (then.length > 0) await this.#owned.commit({ then }, this.#signal)
  }
}

const nothingCounted = { calls: 0, errors: 0, engineWrites: 0, latency: [], latencySumMs: 0, functions: [], queues: [] }

/**
 * Marks the members that ended without leaving (`../history-rows.ts`). Every member that offers to sample notes when
 * others disappear, so the next sampler knows when the previous sampler died.
 */
class Deaths {
  readonly #member: Member
  readonly #leftMs = new BoundedMap<Address, number>(departuresKeptMax)

  constructor(member: Member) {
    this.#member = member
  }

  onLeft({ address }: MemberEntry): void {
    this.#leftMs.set(address, this.#member.clock.wallMs())
  }

  /** Replaces each presence row whose member is gone by a mark. Two calls at once mark nothing twice. */
  async mark(owned: Owned, signal: Signal): Promise<void> {
    const { engine } = this.#member
    let sampledMs: number | undefined
    for await (const { entries } of pagesOf(engine, presencePrefix))
      for (const entry of entries) {
        const { key } = entry
        const address = key.slice(presencePrefix.length) as Address
        const row = valueOf(presenceRow, entry)
        if (row === undefined || (await this.#member.isMember(address))) continue
        const leftMs = this.#leftMs.get(address)
        let when: Pick<EndMark, 'atMs' | 'isUnwitnessed'>
        if (leftMs === undefined) {
          sampledMs ??= await lastSampledMs(engine)
          when = { atMs: Math.max(row.sinceMs, sampledMs), isUnwitnessed: true }
        } else when = { atMs: leftMs }
        const mark: EndMark = {
          kind: 'died',
          member: memberOf(address),
          host: row.host,
          ...when,
          ...(row.isDaemon && { isDaemon: true }),
          ...(row.user !== undefined && { user: row.user }),
        }
        await owned.commit(
          { conditions: [{ kind: 'present', key }], then: [{ kind: 'delete', key }, putMark(mark, address)] },
          signal,
        )
      }
  }
}
