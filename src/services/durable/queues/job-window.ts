/**
 * The first few ready jobs of each group, for one module and priority. The groups are served round-robin. It reads
 * nothing itself: when the next job is not in memory, it says which rows it needs.
 *
 * If there are more groups than fit, a scan passes over them again and again in the order of their keys, and each group
 * leaves after a few jobs to make room for the next. Groups that arrive during a round wait for the next, so that every
 * round ends. Groups are written as in the keys, with their quotes.
 */
import { firstNotBefore } from '../../../base/binary-search.ts'
import type { Revision } from '../../../base/identifiers.ts'
import { compareCodePoints } from '../../../base/text.ts'
import { quotedAt, type ReadyJob } from './rows.ts'
import { jobCountAt } from '../runs/state/queue-rows.ts'
import { beyond } from '../../../kernel/engine-rows.ts'

export interface WindowBounds {
  /** Not counting groups at their limit, of which there are no more than running jobs and paused groups. */
  readonly groupsMax: number
  /** A group gets its share of these when it is read, within the next two bounds. */
  readonly jobsShared: number
  readonly groupJobsMin: number
  readonly groupJobsMax: number
}

export const windowBounds: WindowBounds = { groupsMax: 1_024, jobsShared: 16_384, groupJobsMin: 8, groupJobsMax: 1_024 }
const readsAtOnce = 32

export interface Page {
  /** The rows of the page that are to be handed out. */
  readonly jobs: readonly ReadyJob[]
  /** The key of the last row, if more follow. */
  readonly through: string | undefined
  /** None of the jobs is newer than this. */
  readonly revision: Revision
}

/** The window must not change before `onPage` is called. */
export interface Read {
  readonly prefix: string
  readonly after: string
  readonly entriesMax: number
  onPage(page: Page): void
}

export interface Line {
  readonly group: string
  /** All of the group's jobs up to the key `through`, in order; all that it has if that is undefined. */
  jobs: ReadyJob[]
  through: string | undefined
  servedCount: number
}

export class JobWindow {
  readonly prefix: string
  readonly #bounds: WindowBounds
  readonly #lines = new Map<string, Line>()
  /** In round-robin order. A line whose group is at its limit is left out until `onGroupFree`. */
  readonly #rotation = new Set<Line>()
  /** How far the scan has come. Every group before that has a line, unless `#hasMissed`. */
  #scanned: string | undefined
  #hasMissed = true
  #roundRevision = 0
  #isFilling = false
  #groupsInPage = 1

  constructor(prefix: string, bounds: WindowBounds) {
    this.prefix = prefix
    this.#bounds = bounds
  }

  get size(): number {
    return [...this.#lines.values()].reduce((sum, line) => sum + line.jobs.length, 0)
  }

  get isEmpty(): boolean {
    return this.#lines.size === 0 && !this.#lacksGroups
  }

  /** Jobs that are not in memory count as many. */
  hasAtLeast(count: number): boolean {
    let left = count
    for (const { jobs, through } of this.#lines.values())
      for (const { key } of jobs) if (through !== undefined || (left -= jobCountAt(key)) <= 0) return true
    return false
  }

  groupOf(key: string): string {
    return quotedAt(key, this.prefix.length)
  }

  lineOf(group: string): Line | undefined {
    return this.#lines.get(group)
  }

  add(job: ReadyJob): void {
    const group = this.groupOf(job.key)
    let line = this.#lines.get(group)
    if (line === undefined) {
      if (isAfter(job.key, this.#scanned)) return
      this.#hasMissed ||= this.#rotation.size >= this.#bounds.groupsMax
      if (this.#hasMissed) return
      line = this.#open(group, [], undefined)
    }
    if (isAfter(job.key, line.through)) return
    const { jobs } = line
    const index = isAfter(job.key, jobs.at(-1)?.key) ? jobs.length : indexOf(job.key, jobs)
    jobs.splice(index, jobs[index]?.key === job.key ? 1 : 0, job)
    this.#trim(line)
  }

  remove(key: string): void {
    const line = this.#lines.get(this.groupOf(key))
    if (line === undefined) return
    const index = indexOf(key, line.jobs)
    if (line.jobs[index]?.key === key) line.jobs.splice(index, 1)
    this.#closeIfEmpty(line)
  }

  onGroupFree(group: string): void {
    const line = this.#lines.get(group)
    if (line !== undefined) this.#rotation.add(line)
  }

  /** The line to serve next, which may need `refill`; or the read that finds more lines. */
  next(isAtLimit: (group: string) => boolean): Line | Read | undefined {
    let first: Line | undefined
    for (const line of this.#rotation) {
      if (!isAtLimit(line.group)) first = line
      if (first !== undefined) break
      this.#rotation.delete(line)
    }
    const { groupsMax } = this.#bounds
    this.#isFilling = this.#lacksGroups && this.#rotation.size < (this.#isFilling ? groupsMax : groupsMax / 2)
    return this.#isFilling ? this.#scan() : first
  }

  /** Takes the first job of a line. */
  shift(line: Line): void {
    line.jobs.shift()
    this.#closeIfEmpty(line)
  }

  rotate(line: Line): void {
    if (!this.#rotation.delete(line)) return
    if (++line.servedCount < this.#bounds.groupJobsMin || !this.#lacksGroups) return void this.#rotation.add(line)
    this.#lines.delete(line.group)
    this.#hasMissed = true
  }

  /** Reads for an empty line, and for the empty ones among those that are next. */
  refill(first: Line): Read[] {
    const lines = new Set([first])
    for (const line of this.#rotation) if (lines.add(line).size >= readsAtOnce) break
    return [...lines]
      .filter(({ jobs }) => jobs.length === 0)
      .map((line) => ({
        prefix: `${this.prefix}${line.group}/`,
        after: line.through ?? this.prefix,
        entriesMax: this.#share,
        onPage: ({ jobs, through }) => {
          line.jobs = [...jobs]
          line.through = through
          this.#closeIfEmpty(line)
        },
      }))
  }

  /** Pages grow while groups are small. The rest of a large group is skipped. */
  #scan(): Read {
    const { groupsMax, groupJobsMin } = this.#bounds
    return {
      prefix: this.prefix,
      after: this.#scanned ?? this.prefix,
      entriesMax: Math.min(groupsMax, groupJobsMin * this.#groupsInPage),
      onPage: ({ jobs, through, revision }) => {
        if (this.#scanned === undefined) {
          this.#hasMissed = false
          this.#roundRevision = revision
        }
        const groups = Map.groupBy(jobs, ({ key }) => this.groupOf(key))
        const last = through === undefined ? undefined : this.groupOf(through)
        if (last !== undefined && !groups.has(last)) groups.set(last, [])
        for (const [group, some] of groups) {
          if (this.#lines.has(group)) continue
          if (some.length > 0 && some.every((job) => job.revision > this.#roundRevision)) this.#hasMissed = true
          else this.#trim(this.#open(group, some, group === last ? through : undefined))
        }
        this.#scanned = last === undefined ? undefined : beyond(`${this.prefix}${last}/`)
        this.#groupsInPage = Math.max(1, groups.size)
      },
    }
  }

  get #lacksGroups(): boolean {
    return this.#hasMissed || this.#scanned !== undefined
  }

  get #share(): number {
    const { jobsShared, groupJobsMin, groupJobsMax } = this.#bounds
    return Math.min(groupJobsMax, Math.max(groupJobsMin, Math.floor(jobsShared / this.#lines.size)))
  }

  #open(group: string, jobs: ReadyJob[], through: string | undefined): Line {
    const line = { group, jobs, through, servedCount: 0 }
    this.#lines.set(group, line)
    this.#rotation.add(line)
    return line
  }

  #trim(line: Line): void {
    if (line.jobs.length <= this.#share) return
    line.jobs.length = this.#share
    line.through = line.jobs.at(-1)?.key
  }

  #closeIfEmpty(line: Line): void {
    if (line.jobs.length > 0 || line.through !== undefined) return
    this.#lines.delete(line.group)
    this.#rotation.delete(line)
  }
}

function isAfter(key: string, limit: string | undefined): boolean {
  return limit !== undefined && compareCodePoints(key, limit) > 0
}

function indexOf(key: string, jobs: readonly ReadyJob[]): number {
  return firstNotBefore(jobs, (job) => isAfter(key, job.key))
}
