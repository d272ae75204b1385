/**
 * Brings contents to their number of copies: adds, replaces, moves and drops them. Where copies are is stored nowhere, so
 * each page of contents begins by asking the hosts. A shared store keeps its own copies, so its contents are only checked.
 *
 * Any number of members may repair at once, and each may be stopped anywhere, for any time. Only a drop can do harm, and
 * it goes in this order:
 *
 *   1. The repairer writes the row `dropping`. Its revision is the fence of the drops that follow.
 *   2. It reads the wanted number of copies again, and has each host that is to keep a copy verify and sync it under
 *      its final name.
 *   3. The other host takes the final name from its copy, checks the fence, and only then removes the file.
 *
 * So an earlier drop has either taken its name before step 1, and then step 2 does not count that copy, or it finds the
 * fence gone and puts the copy back. The duty of the service would not do as the fence, because a drop whose call has
 * timed out may still happen later, while the same member has the duty.
 */
import { type CardumenError, invalidOption, isCardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { isCommand } from '../../../kernel/member-role.ts'
import { entriesAt } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep, timerMsMax } from '../../../kernel/sleep.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Condition, Engine, Entry } from '../../../platform/engine.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import {
  type ContentHost,
  type ContentReference,
  decodeReference,
  referenceKey,
  referencePrefix,
  isRetained,
} from '../../../core/contents/interface.ts'
import { cacheHostsOf, readDrainedHosts } from '../../../core/members/drained-hosts.ts'
import { copiesDefault } from '../interface.ts'
import { decodeRecord, recordPrefix } from '../rows.ts'
import type { UpkeepParts } from '../upkeep/marking.ts'
import { putRow, readRow, readShortage } from '../upkeep/rows.ts'

const contentsInFlightMax = 8
const lostCheckedMax = 1_000
/** With a pass every hour, a copy is read about once a month. */
const scrubShare = 1 / 720
/** After any other error, a host is not asked again for the rest of the page. */
const codesOfOneCopy: readonly string[] = ['content-missing', 'disk-full', 'disk-failed']
const finalCodes: readonly string[] = ['cancelled', 'closed', 'lease-lost']
const bytesPerSecondDefault = 50_000_000
const bytesPerSecondMin = 100_000

export interface RepairOptions {
  /** The share of the contents whose copies are compared with their SHA-256; the others only have to exist. Default 0. */
  readonly checkedShare?: number
  /** True: only looks, and changes nothing. */
  readonly dryRun?: boolean | undefined
  readonly keepsSurplus?: boolean
  /** Called when a content has all the copies that it will get. `hosts` have one that is not known to be damaged. */
  readonly onContent?: (wanted: WantedCopies, hosts: readonly Host[]) => void
  /** Called instead for a content in a shared store, unless it is found damaged. */
  readonly onShared?: (wanted: WantedCopies, store: string) => void
  readonly signal?: Signal | undefined
}

/** Numbers of copies. */
export interface RepairReport {
  added: number
  damaged: number
  replaced: number
  dropped: number
  /** The last error of each host that had one. */
  readonly failures: Map<string, CardumenError>
}

export type Host = ContentHost & Candidate

interface Surplus {
  readonly wanted: WantedCopies
  readonly keepers: readonly Host[]
  readonly others: readonly Host[]
}

/** The pass of the service. False if a host failed, so that it should be repeated soon. */
export async function repairAll(parts: UpkeepParts, signal?: Signal): Promise<boolean> {
  let needsHosts = parts.contents.shared === undefined
  const counts = new Map<number, number>()
  const lost: string[] = []
  const onContent = ({ digest, copies }: WantedCopies, { length }: readonly Host[]): void => {
    needsHosts = true
    if (length < copies) counts.set(length, (counts.get(length) ?? 0) + 1)
    if (length === 0 && lost.length < lostCheckedMax) lost.push(digest)
  }
  const { failures } = await repair(parts, allWantedCopies(parts.member), {
    checkedShare: scrubShare,
    onContent,
    signal,
  })
  // A content may have been removed since its page was read.
  for (const digest of lost)
    if ((await wantedCopiesOf(parts.member, digest)) === 0) counts.set(0, (counts.get(0) ?? 1) - 1)
  await recordShortage(parts.member, counts)
  if (failures.size > 0 || !needsHosts) return failures.size === 0
  return (await hostsOf(parts, signal)).length >= new Set(parts.member.members().map(({ host }) => host)).size
}

/** @param counts - of contents, by the number of their copies. */
async function recordShortage({ engine, clock }: Reader, counts: ReadonlyMap<number, number>): Promise<void> {
  const before = await readShortage(engine)
  const shortage = [...counts]
    .filter(([, count]) => count > 0)
    .map(([copies, count]) => ({
      ...{ copies, count },
      sinceMs: before.find((each) => each.copies === copies)?.sinceMs ?? clock.wallMs(),
    }))
  if (shortage.length + before.length > 0) await engine.transact({ then: [putRow('short', { shortage })] })
}

/**
 * A wanted number of copies may be lower than that of another holder of the content: no copy is dropped because of it.
 * @throws CardumenError `cancelled`, and those of the engine. Errors of hosts are in the report.
 */
export async function repair(
  parts: UpkeepParts,
  pages: AsyncIterable<readonly WantedCopies[]> | Iterable<readonly WantedCopies[]>,
  options: RepairOptions = {},
): Promise<RepairReport> {
  const report: RepairReport = { added: 0, damaged: 0, replaced: 0, dropped: 0, failures: new Map() }
  const pacer = new Pacer(parts.member.clock)
  for await (const all of pages) {
    const page = await withoutShared(parts, all, options, report)
    if (page.length === 0) continue
    const [hosts, bytesPerSecond] = await Promise.all([
      hostsOf(parts, options.signal),
      readBandwidth(parts.member.engine),
    ])
    await new PageRepair(parts.member, hosts, { ...options, pacer, bytesPerSecond }, report).run(page)
  }
  return report
}

/** Returns the contents that depend on the hosts' disks. @throws CardumenError `store-failed`. */
export async function withoutShared(
  { member, contents }: UpkeepParts,
  page: readonly WantedCopies[],
  { checkedShare = 0, onShared, signal }: RepairOptions = {},
  report = { damaged: 0 },
): Promise<readonly WantedCopies[]> {
  if (contents.shared === undefined) return page
  const shared = await contents.shared
  const locations = await shared.locateAll(page.map(({ digest }) => digest))
  await forEach(page, async (wanted) => {
    const location = locations.get(wanted.digest)
    if (location === undefined) return
    if (member.random.next() >= checkedShare || (await shared.isIntact(location, signal)))
      return onShared?.(wanted, location.store)
    report.damaged++
    locations.delete(wanted.digest)
  })
  return page.filter(({ digest }) => !locations.has(digest))
}

export async function hostsOf({ member, contents }: UpkeepParts, signal: Signal | undefined): Promise<Host[]> {
  // The marks are read from the engine, because a host that stops must not count on one that has just begun to.
  const [hosts, drained] = await Promise.all([contents.hosts(signal), readDrainedHosts(member.engine)])
  const lasting = new Set(member.members().flatMap((entry) => (isCommand(entry) ? [] : entry.host)))
  for (const host of cacheHostsOf(member)) drained.add(host)
  return hosts.map((host) => ({ ...host, isDrained: drained.has(host.host), isTransient: !lasting.has(host.host) }))
}

type PageOptions = RepairOptions & { readonly pacer: Pacer; readonly bytesPerSecond: number }

class PageRepair {
  readonly #member: Member
  /** Those that still answer. */
  readonly #hosts: Set<Host>
  readonly #options: PageOptions
  readonly #report: RepairReport
  readonly #surplus: Surplus[] = []

  constructor(member: Member, hosts: readonly Host[], options: PageOptions, report: RepairReport) {
    this.#member = member
    this.#hosts = new Set(hosts)
    this.#options = options
    this.#report = report
  }

  async run(page: readonly WantedCopies[]): Promise<void> {
    const digests = page.map(({ digest }) => digest)
    const lookAt = async (host: Host) => {
      const missing = await this.#ask(host, () => host.missing(digests, this.#options.signal))
      return { host, missing: new Set(missing ?? digests) }
    }
    const found = await Promise.all([...this.#hosts].map(lookAt))
    await forEach(page, (wanted) =>
      this.#complete(wanted, new Set(found.flatMap(({ host, missing }) => (missing.has(wanted.digest) ? [] : host)))),
    )
    if (this.#surplus.length === 0) return
    const claim = putRow('dropping', {})
    const { revision } = await this.#member.engine.transact({ then: [claim] })
    await forEach(this.#surplus, (each) => this.#drop(each, [{ kind: 'revision', key: claim.key, equals: revision }]))
  }

  async #complete(wanted: WantedCopies, holders: Set<Host>): Promise<void> {
    const { checkedShare = 0, dryRun = false, keepsSurplus = false, onContent } = this.#options
    const intact = new Set(holders)
    const isChecked = checkedShare > 0 && this.#member.random.next() < checkedShare
    if (isChecked) await this.#check(wanted, intact)
    if (!dryRun && holders.size > 0) {
      const { keepers, hasFailed } = await this.#fill(wanted, holders, intact)
      // The reason may be that the sources are damaged.
      if (hasFailed && !isChecked && keepers.length < wanted.copies) await this.#check(wanted, intact)
      const others = [...holders].filter((host) => !keepers.includes(host))
      const isSafe = keepers.length === wanted.copies && !keepers.some(({ isTransient }) => isTransient)
      if (isSafe && others.length > 0 && !keepsSurplus) this.#surplus.push({ wanted, keepers, others })
    }
    onContent?.(wanted, [...intact])
  }

  /** Takes the hosts whose copy is not intact out of the set. */
  async #check({ digest }: WantedCopies, intact: Set<Host>): Promise<void> {
    const check = async (host: Host): Promise<void> => {
      const state = await this.#ask(host, () => host.check(digest, this.#options.signal))
      if (state === 'damaged') this.#report.damaged++
      if (state !== 'intact') intact.delete(host)
    }
    await Promise.all([...intact].map(check))
  }

  /** Returns the hosts that should keep a copy, each of which now has one. Where a host fails, the next best is tried. */
  async #fill(
    wanted: WantedCopies,
    holders: ReadonlySet<Host>,
    intact: Set<Host>,
  ): Promise<{ readonly keepers: Host[]; readonly hasFailed: boolean }> {
    const { pacer, bytesPerSecond, signal } = this.#options
    const fits = (host: Host): boolean => holders.has(host) || host.freeBytes >= wanted.sizeBytes
    let candidates = [...this.#hosts].filter((host) => !host.isDrained && fits(host))
    const candidateCount = candidates.length
    for (;;) {
      const keepers = chooseHosts(candidates, new Set([...holders, ...intact]), wanted.copies)
      const next = keepers.find((host) => !intact.has(host))
      if (next === undefined) return { keepers, hasFailed: candidates.length < candidateCount }
      if (this.#hosts.has(next)) await pacer.admit(wanted.sizeBytes, bytesPerSecond, signal)
      if (await this.#fetch(next, wanted)) {
        intact.add(next)
        this.#report[holders.has(next) ? 'replaced' : 'added']++
      } else candidates = candidates.filter((host) => host !== next)
    }
  }

  async #drop({ wanted, keepers, others }: Surplus, fence: readonly Condition[]): Promise<void> {
    if ((await wantedCopiesOf(this.#member, wanted.digest)) > keepers.length) return
    for (const host of keepers) if (!(await this.#fetch(host, wanted))) return
    for (const host of others)
      if ((await this.#ask(host, () => host.drop(wanted.digest, fence, this.#options.signal))) === true)
        this.#report.dropped++
  }

  /** True if the host has verified and synced its copy, or made one. */
  async #fetch(host: Host, { digest, sizeBytes }: WantedCopies): Promise<boolean> {
    const { bytesPerSecond, signal } = this.#options
    const fetch = (): Promise<boolean> => host.fetch({ digest, sizeBytes }, bytesPerSecond, signal).then(() => true)
    return (await this.#ask(host, fetch)) ?? false
  }

  /** Undefined if the host failed. */
  async #ask<Answer>(host: Host, ask: () => Promise<Answer>): Promise<Answer | undefined> {
    if (!this.#hosts.has(host)) return undefined
    try {
      return await ask()
    } catch (error) {
      if (!isCardumenError(error) || finalCodes.includes(error.code)) throw error
      this.#report.failures.set(host.host, error)
      if (!codesOfOneCopy.includes(error.code)) this.#hosts.delete(host)
      return undefined
    }
  }
}

/** Works on a few items at once. After an error it starts no more, and throws when the others have ended. */
async function forEach<Item>(items: readonly Item[], work: (item: Item) => Promise<void>): Promise<void> {
  const left = items.values()
  const errors: unknown[] = []
  const lane = async (): Promise<void> => {
    for (const item of left) if (errors.length === 0) await work(item).catch((error: unknown) => errors.push(error))
  }
  await Promise.all(Array.from({ length: contentsInFlightMax }, lane))
  if (errors.length > 0) throw errors[0]
}

export interface Candidate {
  readonly site: string | undefined
  readonly freeBytes: number
  /** True if its only members are commands, so that its copies will soon be out of reach. */
  readonly isTransient: boolean
}

/**
 * Which hosts should have the copies of a content. A copy stays where it is, unless moving it adds a site.
 *
 * Returns up to `count` of the candidates, the best first. `holders` are the hosts that have a copy.
 */
function chooseHosts<Host extends Candidate>(
  candidates: readonly Host[],
  holders: ReadonlySet<Host>,
  count: number,
): Host[] {
  const chosen: Host[] = []
  const rankOf = (host: Host): number =>
    4 * Number(host.isTransient) +
    2 * Number(chosen.some(({ site }) => site === host.site)) +
    Number(!holders.has(host))
  const byRank = (left: Host, right: Host): number => rankOf(left) - rankOf(right) || right.freeBytes - left.freeBytes
  while (chosen.length < count) {
    const [best] = candidates.filter((host) => !chosen.includes(host)).sort(byRank)
    if (best === undefined) break
    chosen.push(best)
  }
  return chosen
}

/** In bytes per second; infinite if there is no limit. */
export async function readBandwidth(engine: Engine): Promise<number> {
  return (await readRow(engine, 'bandwidth'))?.bytesPerSecond ?? bytesPerSecondDefault
}

export async function setBandwidth(engine: Engine, bytesPerSecond: number): Promise<void> {
  if (!(bytesPerSecond >= bytesPerSecondMin))
    throw invalidOption('The bandwidth', bytesPerSecond, `at least ${bytesPerSecondMin} bytes per second`)
  await engine.transact({ then: [putRow('bandwidth', { bytesPerSecond })] })
}

/** Spaces the starts of transfers. Each transfer keeps to the limit itself, so together they do too. */
class Pacer {
  readonly #clock: Clock
  #freeMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  async admit(sizeBytes: number, bytesPerSecond: number, signal: Signal | undefined): Promise<void> {
    const nowMs = this.#clock.now()
    const startMs = Math.max(nowMs, this.#freeMs)
    this.#freeMs = startMs + (1_000 * sizeBytes) / bytesPerSecond
    if (startMs > nowMs) await sleep(this.#clock, Math.min(startMs - nowMs, timerMsMax), signal)
  }
}

type Reader = Pick<Member, 'engine' | 'clock'>

/**
 * How many copies each content should have: the highest number that one of its holders asks for. References are sorted by
 * digest, so one scan sees all holders of a content together.
 */
export interface WantedCopies extends ContentReference {
  readonly copies: number
}

/** Yields every content that a row needs once, in pages. @throws CardumenError `state-newer`, and those of the engine. */
export async function* allWantedCopies(
  member: Reader,
  prefix = referencePrefix,
): AsyncGenerator<readonly WantedCopies[]> {
  const byDigest = new Map<string, WantedCopies>()
  for await (const entries of new Scanner(member).pages(prefix)) {
    // The last content so far may have more holders on this page.
    const complete = [...byDigest.values()].slice(0, -1)
    for (const { digest } of complete) byDigest.delete(digest)
    if (complete.length > 0) yield complete
    for (const wanted of await wantedByReferences(member.engine, entries))
      if (wanted.copies > (byDigest.get(wanted.digest)?.copies ?? 0)) byDigest.set(wanted.digest, wanted)
  }
  if (byDigest.size > 0) yield [...byDigest.values()]
}

/** 0 if no row needs the content. */
async function wantedCopiesOf(member: Reader, digest: string): Promise<number> {
  for await (const [wanted] of allWantedCopies(member, referenceKey(digest, ''))) return wanted?.copies ?? 0
  return 0
}

/** The holder of a large value may not exist yet, so its reference alone counts. */
async function wantedByReferences(engine: Engine, entries: readonly Entry[]): Promise<WantedCopies[]> {
  const referenceRows = entries
    .flatMap((entry) => decodeReference(entry) ?? [])
    .filter((referenceRow) => !isRetained(referenceRow))
  const keys = referenceRows.map(({ holder }) => holder).filter((holder) => holder.startsWith(recordPrefix))
  const copiesOf = new Map(keys.map((key) => [key, 0]))
  for (const { key, value } of await entriesAt(engine, keys)) copiesOf.set(key, decodeRecord({ key, value }).copies)
  return referenceRows.map(({ digest, sizeBytes, holder }) => ({
    digest,
    sizeBytes,
    copies: copiesOf.get(holder) ?? copiesDefault,
  }))
}
