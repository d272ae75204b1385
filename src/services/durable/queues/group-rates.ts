/**
 * The recent starts of each group of a queue with `ratePerGroup`.
 *
 *     queue-rate/ID/"GROUP"    written with each batch that has a job of the group, and removed when its period is over
 *
 * Only the latest groups are in memory; the row of any other is read when it has a job. The rows are outside the queue's
 * own prefix, which its owner watches and `describe` reads.
 */
import { attempt } from '../../../base/thrown.ts'
import { asRead, pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry, Operation } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../store/rows.ts'
import { nextStartAtMs, onOtherClock, type Rate, type Starts, startsLeft, withoutStarts, withStarts } from './rate.ts'
import { chunksOf } from '../../../base/chunks.ts'

const groupsKeptMax = 4_096
const deletionsAtOnce = 100

type Parts = Pick<Member, 'engine' | 'clock'>

export class GroupRates {
  readonly #member: Parts
  readonly #prefix: string
  /** By the monotonic clock, the least recently used first. */
  readonly #starts = new Map<string, Starts>()
  /** The starts of the batches that are not written yet. */
  readonly #planned = new Map<string, number>()

  constructor(member: Parts, id: string) {
    this.#member = member
    this.#prefix = prefixOf(id)
  }

  /** Plans a start, or resolves to the time at which the group may have one again. */
  async take(group: string, rate: Rate, nowMs: number): Promise<number | undefined> {
    const starts = this.#starts.get(group) ?? (await this.#read(group))
    this.#starts.delete(group)
    this.#starts.set(group, starts)
    const planned = this.#planned.get(group) ?? 0
    if (startsLeft(starts, rate, nowMs) <= planned) return nextStartAtMs(starts, rate, nowMs)
    this.#planned.set(group, planned + 1)
    return undefined
  }

  /** Batches are written concurrently, so each counts all that is planned for its groups. */
  writesOf(groups: readonly string[], rate: Rate): Operation[] {
    const { clock } = this.#member
    return [...new Set(groups)].flatMap((group) => {
      const count = this.#planned.get(group)
      if (count === undefined) return []
      const starts = withStarts(this.#starts.get(group) ?? [], rate, clock.now(), count)
      const value = encodeRow(onOtherClock(starts, clock.now(), clock.wallMs()))
      return { kind: 'put', key: this.#prefix + group, value }
    })
  }

  /** Ends a plan. @param groups - that of each job that was handed out. */
  onHandedOut(groups: readonly string[], rate: Rate, nowMs: number): void {
    for (const group of groups)
      if (this.#planned.has(group)) this.#starts.set(group, withStarts(this.#starts.get(group) ?? [], rate, nowMs, 1))
    this.#planned.clear()
    for (const group of this.#starts.keys()) {
      if (this.#starts.size <= groupsKeptMax) break
      this.#starts.delete(group)
    }
  }

  /** Takes back a start of `onHandedOut`. The group's row has it until its next start. */
  refund(group: string, rate: Rate, handedAtMs: number): void {
    const starts = this.#starts.get(group)
    if (starts !== undefined) this.#starts.set(group, withoutStarts(starts, rate, handedAtMs))
  }

  async #read(group: string): Promise<Starts> {
    const { engine, clock } = this.#member
    const entry = await engine.get(this.#prefix + group)
    return entry === undefined ? [] : onOtherClock(startsOf(entry), clock.wallMs(), clock.now())
  }
}

/** Removes the rows of the groups that have had no start for this long. */
export async function forgetGroupStarts({ engine, clock }: Parts, id: string, perMs: number): Promise<void> {
  const isOver = (entry: Entry): boolean =>
    perMs === 0 || startsOf(entry).every(([atMs]) => atMs + perMs <= clock.wallMs())
  for await (const { entries } of pagesOf(engine, prefixOf(id)))
    for (const some of chunksOf(entries.filter(isOver), deletionsAtOnce))
      await engine.transact({
        conditions: some.map((entry) => asRead(entry.key, entry)),
        then: some.map(({ key }) => ({ kind: 'delete', key })),
      })
}

function prefixOf(id: string): string {
  return `queue-rate/${id}/`
}

/** A row that cannot be read is written again with the next start. */
function startsOf(entry: Entry): Starts {
  return attempt(() => (decodeRow(entry) as Starts).map(([atMs, count]) => [atMs, count] as const)) ?? []
}
