/**
 * What a daemon does on a drained host. When its copies of kept services have moved and its files have copies
 * elsewhere, it leaves as it would for `down`, but without a time limit. Its process then waits outside the system
 * until the host is no longer drained. The daemon follows only the row that marks the host as drained, so `cardumen
 * drain` may be interrupted. If that row says so, the daemon first lets its detached programs finish.
 */
import { addAbortListener } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { reportAs } from '../../../base/background-errors.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { untilDeleted } from '../../../kernel/follow-prefix.ts'
import {
  DrainedHosts,
  drainedKeyOf,
  isDrainedUntilRestart,
  keepsPrograms,
} from '../../../core/members/drained-hosts.ts'
import type { System } from '../../system.ts'
import { hostOf, openEngine } from '../joining/open-engine.ts'
import { localHostOf } from './local-host.ts'
import { lendingRows } from '../../../core/node/hosts/host-rows.ts'

const copiesPollMs = 250
const programsPollMs = 1_000

/**
 * Closes the system, after calling `onLeaving`, once its host is drained and the keeper has moved this daemon's copies.
 * If the host is drained already and no file depends on it, that happens before this resolves.
 */
export async function leaveWhenDrained(system: System, onLeaving: () => void): Promise<void> {
  const { name } = await localHostOf(system.stateFolder)
  let wake = (): void => undefined
  const drained = await DrainedHosts.follow(system.internals.member, () => wake())
  void system.ended.then(() => drained.close())
  const leave = (): void => {
    onLeaving()
    // The daemon awaits the same close, and reports its failure.
    system.close({ timeoutMs: Number.POSITIVE_INFINITY }).catch(() => undefined)
  }
  const leaveLater = async (): Promise<void> => {
    for (;;) {
      if (!drained.has(name)) system.internals.work.durableServer.table.resumeClaims()
      while (!drained.has(name)) await new Promise<void>((resolve) => (wake = resolve))
      const undone = new AbortController()
      wake = () => {
        if (!drained.has(name)) undone.abort()
      }
      await pauseClaimsIfStopping(system, name)
      const isWaiting = await mayAwaitPrograms(system, name)
      const isEmpty = !isWaiting && !(await mayHaveCopies(system)) && (await hasEvacuated(system, name, undone.signal))
      if (system.internals.member.isClosing || system.internals.member.endError !== undefined) return
      if (isEmpty && drained.has(name)) return leave()
      await delay(isWaiting ? programsPollMs : copiesPollMs)
    }
  }
  if (drained.has(name) && !(await mayHaveStranded(system, name))) leave()
  else void leaveLater()
}

/** Deletes the host's lending row: with an ordinary daemon, it is no longer a workstation that may be switched off. */
export async function forgetLending({ stateFolder, internals: { member } }: System): Promise<void> {
  const key = lendingRows.key((await localHostOf(stateFolder)).name)
  if ((await member.engine.get(key)) !== undefined) await member.engine.delete(key)
}

/** A host that is about to stop would cut off the jobs that it claims while its services and files move. */
async function pauseClaimsIfStopping({ internals }: System, host: string): Promise<void> {
  const onError = reportAs(internals.member, 'read the mark of a drained host', anyOutage)
  if ((await isDrainedUntilRestart(internals.member.engine, host).catch(onError)) === true) internals.work.pauseClaims()
}

async function mayAwaitPrograms({ internals: { member } }: System, host: string): Promise<boolean> {
  try {
    if (!(await keepsPrograms(member.engine, host))) return false
    const { supervisorAt } = await import('../../../compute/detached/interface.ts')
    const names = (await supervisorAt(member, member.address)?.running({})) ?? []
    return names.length > 0
  } catch (error) {
    member.background.report('list the programs of a drained host', error, anyOutage)
    return true
  }
}

async function mayHaveStranded(system: System, host: string): Promise<boolean> {
  if (!system.internals.contents.files.isUsed()) return false
  const { strandedOn } = await import('../../../files/storage/client.ts')
  const stranded = await strandedOn(system.internals, host).catch(
    reportAs(system.internals.member, 'count the files of a drained host', anyOutage),
  )
  return stranded === undefined || stranded.count > 0
}

async function hasEvacuated(system: System, host: string, signal: AbortSignal): Promise<boolean> {
  if (!system.internals.contents.files.isUsed()) return true
  const { evacuate } = await import('../../../files/storage/client.ts')
  const onError = reportAs(system.internals.member, 'move the files off a drained host', anyOutage)
  return (await evacuate(system.internals, host, { signal }).then(() => true, onError)) === true
}

async function mayHaveCopies(system: System): Promise<boolean> {
  try {
    return (await system.services.list()).some(({ copies }) => copies.some(({ daemon }) => daemon === system.name))
  } catch (error) {
    system.internals.member.background.report('list the services of a drained host', error, anyOutage)
    return true
  }
}

/** Resolves when this host is not drained. @throws CardumenError what the engine throws, also once the signal aborts. */
export async function untilUndrained(folder: string, signal: AbortSignal): Promise<void> {
  const host = await localHostOf(folder)
  await using engine = await openEngine(folder, await hostOf(folder), { signal, create: false })
  using _stopping = addAbortListener(signal, () => void engine.close())
  await untilDeleted(engine, drainedKeyOf(host.name), signal)
}
