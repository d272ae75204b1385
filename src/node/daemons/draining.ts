/**
 * What a daemon does on a drained host: it leaves as it would for `down`, but without a time limit, and its process waits
 * outside the system until the mark is gone. The row alone decides, so `cardumen drain` may be interrupted.
 */
import { addAbortListener } from 'node:events'
import { revision } from '../../base/identifiers.ts'
import { DrainedHosts, drainedKeyOf } from '../../services/drained-hosts.ts'
import type { System } from '../../services/system.ts'
import { openHostEngine } from '../hosts/host-engine.ts'
import { enrolledHost } from '../hosts/host-file.ts'

/** Closes the system when its host is drained, after calling `onLeaving`; before this resolves, if it is drained already. */
export async function leaveWhenDrained(system: System, onLeaving: () => void): Promise<void> {
  const { name } = enrolledHost(system.stateFolder)
  let drained: DrainedHosts | undefined
  let isLeaving = false
  const review = (): void => {
    if (isLeaving || drained?.has(name) !== true) return
    isLeaving = true
    onLeaving()
    // The daemon awaits the same close, and reports its failure.
    system.close({ timeoutMs: Number.POSITIVE_INFINITY }).catch(() => undefined)
  }
  drained = await DrainedHosts.follow(system.member, review)
  void system.ended.then(() => drained.close())
  review()
}

/** Resolves when this host is not drained. @throws CardumenError what the engine throws, also once the signal aborts. */
export async function untilUndrained(folder: string, signal: AbortSignal): Promise<void> {
  const host = enrolledHost(folder)
  await using engine = await openHostEngine(folder, host, signal)
  using _stopping = addAbortListener(signal, () => void engine.close())
  const key = drainedKeyOf(host.name)
  const listing = await engine.list(key, { entriesMax: 1 })
  if (listing.entries[0]?.key !== key) return
  for await (const { changes } of engine.watch(key, { from: revision(listing.revision + 1), signal }))
    if (changes.some((change) => change.key === key && change.kind === 'delete')) return
}
