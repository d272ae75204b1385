/** The operation of the view Waits: it asks all members, and the threads of their processes on this host. */
import { membersOf } from '../../admin/shown-members.ts'
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { findRunDeadlocks } from '../../work/runs/read/inspect.ts'
import { waitsOfMembers } from '../../admin/member-waits.ts'
import { objectOf, optional, text } from '../../kernel/schemas.ts'
import { hasLocalPid } from '../../core/node/local/daemon-records.ts'
import type { System } from '../../system/system.ts'
import { statOf } from '../../os/process-life.ts'
import { type ConsoleContext, query } from '../console-operation.ts'
import { graphOfMembers, graphOfRuns, graphOfThreads, shownWaits, type WaitGraph } from './shown-wait-graph.ts'

/** A member, or one of its processes, through which a cycle may have been missed. */
export interface Gap {
  readonly member: string
  readonly pid?: number
  /** In English. */
  readonly reason: string
}

interface Found {
  readonly graphs: readonly WaitGraph[]
  readonly gaps: readonly Gap[]
}

const answerTimeoutMs = 2_000
const ancestorsMax = 64

export function waitsOperations({ system }: ConsoleContext) {
  /** Pages that ask while a search runs share it. */
  let search: Promise<readonly Found[]> | undefined
  return {
    waits: query(objectOf({ member: optional(text(1_024)) }), async ({ member }) => {
      search ??= Promise.all([amongMembers(system), amongRuns(system), amongThreads(system)]).finally(
        () => (search = undefined),
      )
      const found = await search
      const graphs = found.flatMap((each) => each.graphs)
      return {
        ...shownWaits(graphs, member),
        gaps: found.flatMap((each) => each.gaps),
        hasOtherHosts: membersOf(system).some((entry) => !hasLocalPid(system, entry)),
      }
    }),
  }
}

async function amongMembers(system: System): Promise<Found> {
  const report = await waitsOfMembers(system, answerTimeoutMs)
  return { graphs: [graphOfMembers(report)], gaps: [...report.gaps].map(([member, reason]) => ({ member, reason })) }
}

/** The other waits are worth showing while the engine is away, which the list of problems reports. */
async function amongRuns({ internals: { member } }: System): Promise<Found> {
  const search = findRunDeadlocks(member.engine).catch(recoverWith(undefined, ...anyOutage))
  const found = (await settlesWithin(member.clock, answerTimeoutMs, search)) ? await search : undefined
  return { graphs: [graphOfRuns(found?.cycles ?? [])], gaps: [] }
}

/** The user may run other programs and other systems on this host; their processes are not asked. */
async function amongThreads(system: System): Promise<Found> {
  const here = membersOf(system).filter((entry) => hasLocalPid(system, entry))
  const members = new Map<number, string>(here.map(({ pid, id }) => [pid, id]))
  const owners = new Map<number, string | undefined>()
  const { reportsOfProcesses } = await import('../../threads/processes/home-report.ts')
  const graphs: WaitGraph[] = []
  const gaps: Gap[] = []
  try {
    const isOwned = (pid: number): boolean => owners.set(pid, ownerOf(pid, members)).get(pid) !== undefined
    for (const { pid, report } of await reportsOfProcesses(isOwned)) {
      const member = owners.get(pid) ?? ''
      if (report === undefined) gaps.push({ member, pid, reason: 'it does not answer (timed-out)' })
      else graphs.push(graphOfThreads(report, member, members.has(pid)))
    }
  } catch (error) {
    // Without the folder of their sockets, no process of this host reports threads.
    if (!isCardumenError(error, 'state-unwritable')) throw error
  }
  return { graphs, gaps }
}

/** The member that is this process, or else its nearest ancestor. */
function ownerOf(pid: number, members: ReadonlyMap<number, string>): string | undefined {
  let at: number | undefined = pid
  for (let step = 0; at !== undefined && !members.has(at) && step < ancestorsMax; step++) at = statOf(at)?.parentPid
  return at === undefined ? undefined : members.get(at)
}
