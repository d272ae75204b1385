/**
 * Copies the contents of a drained host to the others. Only a member of that host can send them, so its daemons do this
 * before they leave.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { isDrainedUntilRestart, readDrainedHosts } from '../../../core/members/drained-hosts.ts'
import { runAsDuty } from '../../../core/store/duty.ts'
import type { UpkeepParts } from '../upkeep/marking.ts'
import { dutyKeys } from '../upkeep/rows.ts'
import { allWantedCopies, type Host, hostsOf, repair, type WantedCopies, withoutShared } from './repair.ts'

const retryDelayMs = 2_000

/** The contents on a host that lack copies elsewhere. */
export interface Stranded {
  readonly count: number
  readonly sizeBytes: number
  /** Why the last attempt left them. */
  readonly reason: string | undefined
}

export interface EvacuateOptions {
  /** Called before each attempt. */
  readonly onStranded?: (stranded: Stranded) => void
  readonly signal?: Signal
}

/**
 * Resolves when the others have all that the host could give them, or when no member of the host answers. It copies in
 * the duty of the repair, so that one limit of bandwidth holds for both.
 * @throws CardumenError `cancelled`, or the member's `endError`.
 */
export async function evacuate(parts: UpkeepParts, host: string, options: EvacuateOptions = {}): Promise<void> {
  const { member } = parts
  const { signal, onStranded } = options
  for (let reason: string | undefined; ; await sleep(member.clock, retryDelayMs, signal)) {
    try {
      const drainedBefore = await readDrainedHosts(member.engine)
      const stranded = await strandedOn(parts, host, signal)
      if (stranded.count > 0) onStranded?.({ ...stranded, reason })
      const copy = (_: unknown, signal: Signal): Promise<string | undefined> => copyStranded(parts, host, signal)
      reason = stranded.count === 0 ? undefined : await runAsDuty(member, dutyKeys.repairer, signal, copy)
      // A host that was marked meanwhile may have looked at its own contents before it got ours.
      const drained = [...(await readDrainedHosts(member.engine))]
      if (reason === undefined && drained.every((each) => drainedBefore.has(each))) return
    } catch (error) {
      if (!isCardumenError(error) || member.endError !== undefined) throw error
      reason = error.message
    }
  }
}

export async function strandedOn(parts: UpkeepParts, host: string, signal?: Signal): Promise<Omit<Stranded, 'reason'>> {
  const stranded = { count: 0, sizeBytes: 0 }
  for await (const page of strandedPages(parts, host, signal)) {
    stranded.count += page.length
    for (const { sizeBytes } of page) stranded.sizeBytes += sizeBytes
  }
  return stranded
}

/** The contents that are on this host and on no other that stays up, by digest, with their sizes. */
export async function onlyCopiesOn(parts: UpkeepParts, host: string): Promise<Map<string, number>> {
  const sizes = new Map<string, number>()
  for await (const page of strandedPages(parts, host, undefined, 1))
    for (const { digest, sizeBytes } of page) sizes.set(digest, sizeBytes)
  return sizes
}

/**
 * Counts the contents that no other host could serve if this one went for good. If it is down, those are all that no
 * host can serve now.
 */
export async function lostWithout(
  parts: UpkeepParts,
  name: string,
): Promise<Omit<Stranded, 'reason'> & { readonly isUp: boolean }> {
  const lost = { count: 0, sizeBytes: 0, isUp: true }
  for await (const all of allWantedCopies(parts.member)) {
    let page = await withoutShared(parts, all)
    if (page.length === 0) continue
    const hosts = await hostsOf(parts, undefined)
    lost.isUp = hosts.some(({ host }) => host === name)
    const digests = page.map(({ digest }) => digest)
    for (const host of hosts.filter((each) => each.host === name || !each.isDrained)) {
      const missing = new Set(await host.missing(digests, undefined))
      page = page.filter(({ digest }) => (host.host === name ? !missing.has(digest) : missing.has(digest)))
    }
    lost.count += page.length
    for (const { sizeBytes } of page) lost.sizeBytes += sizeBytes
  }
  return lost
}

/** Returns why some are left, if any are. A content of which no host has an intact copy is not waited for. */
async function copyStranded(parts: UpkeepParts, host: string, signal: Signal): Promise<string | undefined> {
  let left = 0
  const onContent = ({ copies }: WantedCopies, hosts: readonly Host[]): void => {
    if (hosts.length > 0 && hosts.filter((each) => stays(each, host)).length < copies) left++
  }
  const { failures } = await repair(parts, strandedPages(parts, host, signal), {
    keepsSurplus: true,
    onContent,
    signal,
  })
  if (left === 0) return undefined
  return [...failures].map(([name, { message }]) => `${name}: ${message}`)[0] ?? 'Too few hosts are up and have room.'
}

function stays({ host, isDrained, isTransient }: Host, leaving: string): boolean {
  return host !== leaving && !isDrained && !isTransient
}

/** A host that only restarts keeps its copies, so one other copy is enough: it keeps the content readable. */
async function* strandedPages(
  parts: UpkeepParts,
  name: string,
  signal: Signal | undefined,
  copiesWanted?: number,
): AsyncGenerator<WantedCopies[]> {
  const { engine } = parts.member
  for await (const all of allWantedCopies(parts.member)) {
    const page = await withoutShared(parts, all)
    if (page.length === 0) continue
    const hosts = await hostsOf(parts, signal)
    const leaving = hosts.find(({ host }) => host === name)
    if (leaving === undefined) return
    const staying = hosts.filter((host) => stays(host, name))
    const copiesMax =
      copiesWanted ??
      ((await isDrainedUntilRestart(engine, name)) ? Math.min(1, staying.length) : Math.max(1, staying.length))
    const digests = page.map(({ digest }) => digest)
    const [notHere, ...notThere] = await Promise.all(
      [leaving, ...staying].map(async (host) => new Set(await host.missing(digests, signal))),
    )
    const stranded = page
      .map((wanted) => ({ ...wanted, copies: Math.min(wanted.copies, copiesMax) }))
      .filter(
        ({ digest, copies }) =>
          notHere?.has(digest) === false && notThere.filter((missing) => !missing.has(digest)).length < copies,
      )
    if (stranded.length > 0) yield stranded
  }
}
