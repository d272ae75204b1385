/**
 * Keeps the index by state and function (`stateKeyOf`) complete across upgrades, and tells whether it is.
 *
 * A member of an earlier release does not write that index. Once the last such member has left, the oldest worker adds the
 * missing rows, and stores in a mark for which upgrade it has done so. The mark is out of date as soon as such a member
 * joins again, even if no member of this release is alive to see it.
 */
import { ignoreStop } from '../../../../base/background-errors.ts'
import type { Signal } from '../../../../base/signal.ts'
import { fromUtf8, toUtf8 } from '../../../../base/text.ts'
import type { Member } from '../../../../kernel/member.ts'
import { drawIncarnation, formatOfMembers, lastUpgrade } from '../../../../kernel/membership.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { retryWhile } from '../../../../store/retry.ts'
import { Scanner } from '../../../../store/scanner.ts'
import { addIndexRows, repairIndexRows } from './index-repair.ts'
import { sweepEveryMs } from './retention.ts'
import { runOfStateKey, runPrefix, segmentFormat, statePrefix } from './rows.ts'
import { coalesced } from '../../../../base/coalesced.ts'

const markKey = 'durable/state-indexed'

export async function isStateIndexComplete(engine: Engine): Promise<boolean> {
  const [upgrade, mark] = await Promise.all([lastUpgrade(engine), engine.get(markKey)])
  return upgrade !== undefined && mark !== undefined && fromUtf8(mark.value) === String(upgrade)
}

/** Checks now, and whenever a member joins or leaves, until the signal aborts. Two members may do this at once. */
export function keepStateIndex(member: Member, signal: Signal): void {
  const isWanted = (): boolean => !signal.aborted
  const pass = coalesced(
    () => retryWhile(member, 'index the runs by state', sweepEveryMs, isWanted, () => complete(member, signal)),
    ignoreStop,
  )
  const check = (): void => void pass()
  for (const stop of [member.joined.add(check), member.left.add(check)]) signal.addEventListener('abort', stop)
  check()
}

async function complete(member: Member, signal: Signal): Promise<void> {
  const { engine } = member
  const upgrade = await lastUpgrade(engine)
  if ((await formatOfMembers(engine)) < segmentFormat) {
    // The mark can still look valid if an older member got its incarnation before the upgrade, and joined after it.
    if (await isStateIndexComplete(engine)) await engine.delete(markKey)
    return
  }
  if (upgrade === undefined) {
    // The last member to join was of an earlier release, and has left.
    await drawIncarnation(engine)
    return await complete(member, signal)
  }
  if (await isStateIndexComplete(engine)) return
  const scanner = new Scanner(member, signal)
  for await (const entries of scanner.pages(statePrefix)) {
    const indexKeys = entries.map(({ key }) => key)
    await repairIndexRows(engine, indexKeys.map(runOfStateKey), indexKeys)
  }
  for await (const entries of scanner.pages(runPrefix)) await addIndexRows(engine, entries)
  await engine.put(markKey, toUtf8(String(upgrade)))
}
