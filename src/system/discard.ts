/**
 * Discards all unfinished work without running any of its code, for a copy of a system (`cardumen work discard`).
 *
 * Each service changes its own rows, a page at a time. What is discarded is no longer found, so an interrupted call is
 * simply repeated. Schedules and kept services are declarations, which a copy needs too, so they stay.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import type { Signal } from '../base/signal.ts'
import { entriesOf } from '../kernel/engine-rows.ts'
import type { Engine } from '../platform/engine.ts'
import type { Staging } from '../platform/staging.ts'
import { carriedStaging } from '../core/store/carried-staging.ts'
import { dropStaged, stagedPages, writeOf } from '../core/store/staged-rows.ts'
import { pathOf } from '../core/store/row-formats.ts'
import { serviceRowPrefix } from '../compute/keeper/inspect.ts'
import { discardMessages } from '../coordination/topics/subscription.ts'
import { discardRuns } from '../work/runs/control/discarding.ts'
import { schedulePrefix } from '../work/schedules/rows.ts'
import { type DiscardedKind, discardedKinds, type Discarding } from '../core/members/discard-report.ts'
import { readWorkPause } from '../core/members/work-pause.ts'
import type { System } from './system.ts'

const examplesMax = 3

export interface Listed {
  count: number
  readonly examples: string[]
}

export type DiscardedWork = Readonly<Record<DiscardedKind, Listed>>

export interface DiscardOptions {
  /** Only lists the work, and needs no pause. */
  readonly isDryRun?: boolean
  readonly signal?: Signal
  readonly onProgress?: (count: number) => void
}

/** @throws CardumenError `state-in-use` unless all work is paused, also if that ends meanwhile; the signal's reason. */
export async function discardWork(system: System, options: DiscardOptions = {}): Promise<DiscardedWork> {
  const { isDryRun = false, signal, onProgress } = options
  const { member } = system.internals
  const { schedules, objects } = system.internals.work
  const { engine } = member
  const listings = discardedKinds.map((kind) => [kind, { count: 0, examples: [] }])
  const work = Object.fromEntries(listings) as DiscardedWork
  // Staged writes go first, since they may still become runs and messages.
  const sources = [
    discardStaged(engine, carriedStaging(engine), isDryRun),
    ...(engine.staging === undefined ? [] : [discardStaged(engine, engine.staging, isDryRun)]),
    schedules.discardMissed(isDryRun),
    objects.discardAlarms(isDryRun),
    discardRuns(member, isDryRun),
    discardMessages(member, isDryRun),
  ]
  if (!isDryRun) await checkPaused(engine)
  for (const source of sources)
    for await (const page of source) {
      for (const { kind, name, count } of page) add(work[kind], name, count)
      onProgress?.(totalOf(work))
      if (signal?.aborted === true) throw signal.reason
      if (!isDryRun) await checkPaused(engine)
    }
  return work
}

export function totalOf(work: DiscardedWork): number {
  return discardedKinds.reduce((sum, kind) => sum + work[kind].count, 0)
}

/** What makes new work once the pause ends. */
export async function declaredWork(engine: Engine): Promise<Readonly<Record<'schedules' | 'services', Listed>>> {
  const pathsBelow = async (prefix: string): Promise<Listed> => {
    const listed: Listed = { count: 0, examples: [] }
    for await (const entry of entriesOf(engine, prefix)) add(listed, pathOf(entry))
    return listed
  }
  return { schedules: await pathsBelow(schedulePrefix), services: await pathsBelow(serviceRowPrefix) }
}

/** @throws CardumenError `state-in-use` */
export async function checkPaused(engine: Engine): Promise<void> {
  if ((await readWorkPause(engine)) !== undefined) return
  throw new CardumenError('state-in-use', 'Work can be discarded only while all of it is paused.', {
    hint: 'Make sure that this system is the copy, and run "cardumen work pause".',
  })
}

function add(listed: Listed, name: string, count = 1): void {
  listed.count += count
  if (listed.examples.length < examplesMax) listed.examples.push(name)
}

async function* discardStaged(engine: Engine, staging: Staging, isDryRun: boolean): Discarding {
  for await (const rows of stagedPages(staging)) {
    if (!isDryRun) await dropStaged(engine, staging, rows)
    yield rows.map((row) => ({ kind: 'staged', name: writeOf(row).subject }) as const)
  }
}
