/**
 * The recent starts of each group that has a rate.
 *
 *     queue-rate/ID/"GROUP"    written with each claim of a job of the group, and removed when its period is over
 *
 * A worker reads a group's row when it first considers a job of that group, and then counts the claims that it sees.
 * The rows are outside the queue's own prefix, which workers watch and `describe` reads.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import { chunksOf } from '../../../base/chunks.ts'
import type { Revision } from '../../../base/identifiers.ts'
import { asRead, pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry, Operation } from '../../../platform/engine.ts'
import { groupsMax } from './lane.ts'
import { putStarts, type Rate, type RecentStarts, startsIn, withStarts } from './rate.ts'

const groupsKeptMax = 4 * groupsMax
const deletionsAtOnce = 100

type Parts = Pick<Member, 'engine' | 'clock'>

export class GroupRates {
  readonly #member: Parts
  readonly #prefix: string
  readonly #rateOf: (group: string) => Rate | undefined
  readonly #known = new BoundedMap<string, { starts: RecentStarts; readonly readAt: number }>(groupsKeptMax)

  constructor(member: Parts, id: string, rateOf: (group: string) => Rate | undefined) {
    this.#member = member
    this.#prefix = prefixOf(id)
    this.#rateOf = rateOf
  }

  /** Whether `read` must come before a claim of the group's job. */
  lacks(group: string): boolean {
    return this.#rateOf(group) !== undefined && !this.#known.has(group)
  }

  async read(group: string): Promise<void> {
    const entry = await this.#member.engine.get(this.#prefix + group)
    this.#known.set(group, { starts: startsIn(entry, this.#member.clock), readAt: entry?.revision ?? 0 })
  }

  of(group: string): RecentStarts {
    return this.#known.get(group)?.starts ?? []
  }

  onStart(group: string, revision: Revision): void {
    const known = this.#known.get(group)
    const rate = this.#rateOf(group)
    if (rate === undefined || known === undefined || revision <= known.readAt) return
    known.starts = withStarts(known.starts, rate, this.#member.clock.now(), 1)
  }

  /** @param groups - the group of each claimed job. */
  writesOf(groups: readonly string[]): Operation[] {
    const { clock } = this.#member
    return [...Map.groupBy(groups, (group) => group)].flatMap(([group, { length }]) => {
      const rate = this.#rateOf(group)
      if (rate === undefined) return []
      return putStarts(this.#prefix + group, withStarts(this.of(group), rate, clock.now(), length), clock)
    })
  }
}

/** Removes the rows of the groups that have had no start for this long. */
export async function forgetGroupStarts({ engine, clock }: Parts, id: string, perMs: number): Promise<void> {
  const isOver = (entry: Entry): boolean => startsIn(entry, clock).every(([atMs]) => atMs + perMs <= clock.now())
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
