/** Connects a member's staged writes to its services. Loaded when the member first stages or finds such a write. */
import { reportAs } from '../base/background-errors.ts'
import { anyOutage, engineOutage } from '../base/temporary-errors.ts'
import { carriedMarkKey, type Staging } from '../platform/staging.ts'
import { Absorber } from '../core/store/absorber.ts'
import { carriedStaging } from '../core/store/carried-staging.ts'
import type { AbsorberParts } from '../core/store/staged-appliers.ts'
import { StagedWrites } from '../core/store/staged-writes.ts'
import { Topics } from '../coordination/topics/client.ts'
import type { DurableClient } from '../work/runs/client.ts'
import { sqlTranslators } from '../work/runs/start/sql-calls.ts'
import { runAppliers } from '../work/runs/start/staged-runs.ts'
import type { Member } from '../kernel/member.ts'
import type { Contents } from '../core/contents/client.ts'
import type { DirectoryHost } from '../core/naming/directory/host.ts'
import { Resources } from '../core/naming/resources/client.ts'
import { QueuePaths } from './queue-paths.ts'
import { keeperOf } from './refused-rows.ts'

interface Services {
  readonly member: Member
  readonly contents: Contents
  readonly work: { readonly runs: DurableClient }
  readonly directories: DirectoryHost
  staged(): Promise<StagedWrites>
}

const carriedPauseMs = 5_000
const sqlPollMs = 200
const sharingWorkersMax = 10

export async function openStagedWrites(services: Services, staging: Staging): Promise<StagedWrites> {
  return new StagedWrites(await partsOf(services, staging))
}

/**
 * A call in SQL has no process that follows its transaction, and a notification would slow down the program's commit. So
 * workers poll, and share that: the more there are, the longer each pauses. A row that is missed here, because a later
 * one is held up, is found by the engine's own check.
 * @param workerCount - 0 while this member is no worker.
 */
export function pollForSqlCalls(services: Services, staging: Staging, workerCount: () => number): void {
  const { member } = services
  let seen = 0
  const poll = async (): Promise<void> => {
    const last = await staging.lastPosition()
    const isNew = last > 0 && last !== seen
    seen = last
    if (isNew && !member.isClosing) (await services.staged()).onRows(true)
  }
  const next = async (): Promise<void> => {
    if (member.isClosing || member.endError !== undefined) return
    const count = workerCount()
    if (count > 0) await poll().catch(reportAs(member, 'look for calls from SQL', engineOutage))
    const pauseMs = sqlPollMs * Math.max(1, Math.min(count, sharingWorkersMax))
    member.clock.after(pauseMs, () => void next(), { background: true })
  }
  void next()
}

/** Applies staged writes that were carried from PostgreSQL to an engine without staging. Retries until done. */
export async function absorbCarried(services: Services): Promise<void> {
  const { member } = services
  const absorb = async (): Promise<boolean> => {
    if (!(await new Absorber(await partsOf(services, carriedStaging(member.engine))).absorbAll())) return false
    await member.engine.delete(carriedMarkKey)
    return true
  }
  if (member.isClosing || member.endError !== undefined) return
  const isDone = await absorb().catch(reportAs(member, 'apply the staged writes of a backup', anyOutage))
  if (isDone === true) return
  member.clock.after(carriedPauseMs, () => void absorbCarried(services), { background: true })
}

async function partsOf(services: Services, staging: Staging): Promise<AbsorberParts> {
  const { member, contents, directories } = services
  const { runs } = services.work
  // The paths of thin clients and of SQL begin at the system's root, whichever root this member was given.
  const root = directories.directory(await directories.root())
  const topics = new Topics(member, new Resources(member, () => root), () => services.staged())
  const queues = new QueuePaths(member, () => directories.root())
  return {
    member,
    staging,
    appliers: { ...runAppliers({ member, contents, starts: runs.starts }), publish: topics.applier() },
    translators: sqlTranslators({ member, starts: runs.starts, queueIdOf: (path) => queues.idOf(path) }),
    keep: keeperOf(contents),
    warn: (text) => member.notices.tell(text),
  }
}
