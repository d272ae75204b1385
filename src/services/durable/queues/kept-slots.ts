/**
 * The jobs of a queue with `keepSlot` that have been handed out and have not ended. They count for the limits when a new
 * job is to begin, whether they run or wait.
 *
 * A job's descendants, whose keys continue its own, belong to its slot. Otherwise a parent that waits for a child in the
 * same queue would hold the slot that the child needs. The ready jobs of a kept slot are held here instead of in a window,
 * so that they can pass new jobs.
 */
import { type ReadyJob, runOfJobKey } from './rows.ts'
import { Counters } from '../../../base/counters.ts'

export class KeptSlots {
  /** The ready jobs by the keys of their index rows, in the order of arrival. */
  readonly ready = new Map<string, ReadyJob>()
  readonly slotsOfGroup = new Counters()
  /** By the key of the job that keeps the slot, its group with quotes. Change it only by `add` and `remove`. */
  readonly groups = new Map<string, string>()

  /** Whether the job of an index row keeps a slot, or descends from one that does. */
  covers(jobKey: string): boolean {
    if (this.groups.size === 0) return false
    const run = runOfJobKey(jobKey)
    for (let end = run.length; end > 0; end = run.lastIndexOf('/', end - 1))
      if (this.groups.has(run.slice(0, end))) return true
    return false
  }

  add(run: string, group: string): void {
    this.groups.set(run, group)
    this.slotsOfGroup.add(group, 1)
  }

  /** Returns the group of the slot, if the job kept one. */
  remove(run: string): string | undefined {
    const group = this.groups.get(run)
    this.groups.delete(run)
    if (group !== undefined) this.slotsOfGroup.add(group, -1)
    return group
  }

  /** Takes out the ready jobs that no longer belong to a slot. */
  takeUncovered(): readonly ReadyJob[] {
    const jobs = [...this.ready.values()].filter(({ key }) => !this.covers(key))
    for (const { key } of jobs) this.ready.delete(key)
    return jobs
  }
}
