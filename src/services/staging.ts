/** Connects a member's staged writes to its services. Loaded when the member first stages or finds such a write. */
import { reportAs } from '../base/background-errors.ts'
import { anyOutage } from '../base/temporary-errors.ts'
import { carriedMarkKey, type Staging } from '../platform/staging.ts'
import { Absorber, type AbsorberParts } from '../store/absorber.ts'
import { carriedStaging } from '../store/carried-staging.ts'
import { StagedWrites } from '../store/staged-writes.ts'
import { Topics } from './coordination/topics/client.ts'
import type { DurableClient } from './durable/runs/client.ts'
import { runAppliers } from './durable/runs/start/staged-runs.ts'
import type { Member } from '../kernel/member.ts'
import type { Contents } from './contents/client.ts'
import type { DirectoryHost } from './naming/directory/host.ts'
import { Resources } from './naming/resources/client.ts'

interface Services {
  readonly member: Member
  readonly contents: Contents
  readonly runs: DurableClient
  readonly directories: DirectoryHost
  staged(): Promise<StagedWrites>
}

const carriedPauseMs = 5_000

export async function openStagedWrites(services: Services, staging: Staging): Promise<StagedWrites> {
  return new StagedWrites(await partsOf(services, staging))
}

/** Applies staged writes that were carried from PostgreSQL to an engine without staging. Retries until done. */
export async function absorbCarried(services: Services): Promise<void> {
  const { member } = services
  const absorb = async (): Promise<boolean> => {
    if ((await new Absorber(await partsOf(services, carriedStaging(member.engine))).absorb()) !== 'done') return false
    await member.engine.delete(carriedMarkKey)
    return true
  }
  if (member.isClosing || member.endError !== undefined) return
  const isDone = await absorb().catch(reportAs(member, 'apply the staged writes of a backup', anyOutage))
  if (isDone === true) return
  member.clock.after(carriedPauseMs, () => void absorbCarried(services), { background: true })
}

async function partsOf(services: Services, staging: Staging): Promise<AbsorberParts> {
  const { member, contents, runs, directories } = services
  // The paths of thin clients begin at the system's root, whichever root this member was given.
  const root = directories.directory(await directories.root())
  const topics = new Topics(member, new Resources(member, () => root), () => services.staged())
  return {
    member,
    staging,
    appliers: { ...runAppliers({ member, contents, starts: runs.starts }), publish: topics.applier() },
    warn: (text) => member.notices.tell(text),
  }
}
