/** What tools may read of kept services, beyond their descriptions. */
import { attempt } from '../../base/thrown.ts'
import { defaultConcurrency } from '../../kernel/calls/dispatch.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow, pathOf } from '../../core/store/row-formats.ts'
import type { ServingCopy } from '../../core/members/metrics/inspect.ts'
import { readyPrefix, type ReadyRow, rowPrefix, type ServiceRow, View } from './rows.ts'
import { readRecords } from './uptime-recorder.ts'
import { failingSinceMs, type Uptime, uptimeSince } from './uptime.ts'

export { pausedText } from './descriptions.ts'
export { rowPrefix as serviceRowPrefix }

export interface ServiceUptime {
  readonly id: string
  readonly path: string
  readonly copies: number
  /** The ids of the services that it needs. */
  readonly after: readonly string[]
  /** Undefined until a copy has been ready, or has failed. */
  readonly uptime: Uptime | undefined
}

/** @throws CardumenError `state-newer`, `state-damaged`, and what the engine throws. */
export async function readUptimes(member: Pick<Member, 'engine' | 'clock'>, fromMs: number): Promise<ServiceUptime[]> {
  const view = await View.read(member.engine)
  const records = await readRecords(member, view)
  return Array.from(view.services, ([id, { path, placement, after }]) => {
    const record = records.get(id)
    const uptime = record && uptimeSince(record, fromMs, member.clock.wallMs())
    return { id, path, copies: placement.copies, after: after.map((each) => each.id), uptime }
  })
}

/** Leaves out the rows that cannot be read. */
export async function readServingCopies({ engine }: Member): Promise<readonly ServingCopy[]> {
  const copies: ServingCopy[] = []
  for await (const { entries } of pagesOf(engine, readyPrefix))
    for (const [id, rows] of Map.groupBy(entries, ({ key }) => key.slice(readyPrefix.length, key.lastIndexOf('/')))) {
      const service = await engine.get(rowPrefix + id)
      if (service === undefined) continue
      const path = pathOf(service)
      for (const row of rows.flatMap((each) => attempt(() => decodeRow(each) as ReadyRow) ?? []))
        copies.push({ address: row.address, path, concurrency: row.concurrency ?? defaultConcurrency })
    }
  return copies
}

export interface ServiceTimes {
  readonly failedAtMs: number | undefined
  /** The first failure after a whole window without one. Undefined in older rows. */
  readonly failingSinceMs: number | undefined
  /** Since when it has had its number of ready copies. */
  readonly changedAtMs: number | undefined
  /** The copies that have failed in a row, or within the window, whichever are more. */
  readonly failures: number
}

/** By path. */
export async function readServiceTimes(
  member: Member,
  nowMs: number,
  windowMs: number,
): Promise<ReadonlyMap<string, ServiceTimes>> {
  const view = await View.read(member.engine)
  const records = await readRecords(member, view)
  const times = Array.from(view.services, ([id, { path, lastFailure, failuresInARow }]) => {
    const record = records.get(id)
    const recent = record ? uptimeSince(record, nowMs - windowMs, member.clock.wallMs()).copyFailures : 0
    const failures = Math.max(failuresInARow, recent)
    return [
      path,
      {
        failedAtMs: lastFailure?.atMs,
        failingSinceMs: record && failingSinceMs(record, windowMs),
        changedAtMs: record?.open.sinceMs,
        failures,
      },
    ] as const
  })
  return new Map(times)
}

export async function pathOfCopy(engine: Engine, copy: string): Promise<string | undefined> {
  const entry = await engine.get(rowPrefix + copy.slice(0, copy.lastIndexOf('/')))
  return entry && attempt(() => (decodeRow(entry) as ServiceRow).path)
}
