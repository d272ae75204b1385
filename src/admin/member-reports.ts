/**
 * The state of the members: all are asked at once, and one that does not answer soon is reported as unresponsive.
 *
 * This includes daemons whose process exists but which are no longer members, because they were stopped for longer than
 * their lease: they still take memory, and `down` will end them.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { isCardumenError } from '../base/cardumen-error.ts'
import { isDaemon, productTagsOf } from '../kernel/member-role.ts'
import type { RefusalCounts } from '../kernel/capabilities/refusals.ts'
import { type MemberEntry, storedMembers } from '../kernel/membership.ts'
import {
  agentName,
  type DaemonRecord,
  hasLocalPid,
  livenessOf,
  ownHostOf,
  runningDaemons,
} from '../core/node/local/daemon-records.ts'
import { isPostgresFolder } from '../core/node/local/state-folder.ts'
import type { Engine } from '../platform/engine.ts'
import { MemberService, memberServiceName, type ProcessStatus } from '../core/members/status/interface.ts'
import type { System } from '../system/system.ts'
import { byName, membersOf } from './shown-members.ts'

export interface MemberReport {
  readonly name: string
  readonly pid: number
  readonly host: string
  readonly site?: string | undefined
  readonly state: 'live' | 'unresponsive' | 'starting'
  /** Why it does not answer, if known. */
  readonly detail?: string
  /** It does not answer, but is a member and is not known to be stopped. */
  readonly mayBeSlow?: boolean
  readonly isDaemon: boolean
  /** Set while it serves nothing, so that no other member depends on it. */
  readonly isCaller?: true | undefined
  /** Set while another host cannot dial it. */
  readonly isUnreachable?: true | undefined
  /** Its open links to members of other hosts, by their names. The engine carries those that are not direct. */
  readonly links?: readonly { readonly to: string; readonly isDirect: boolean }[]
  readonly threads?: number | undefined
  readonly joinedMs: number
  readonly upMs?: number
  readonly residentBytes?: number
  readonly cpuMs?: number
  /** Percentage of one core since the earlier report, or since the process started. */
  readonly cpuPercent?: number
  readonly callsInFlight?: number
  /** Calls that it has refused so far, by reason and by peer. */
  readonly refusals?: RefusalCounts
  readonly services: readonly string[]
  readonly nodeVersion?: string
  readonly removedNode?: string | undefined
  /** The version of Cardumen. */
  readonly version?: string | undefined
  readonly release?: ProcessStatus['release']
  readonly clock?: ProcessStatus['clock']
  readonly runningSteps?: ProcessStatus['runningSteps']
  readonly failingKeys?: ProcessStatus['failingKeys']
}

const answerTimeoutMs = 1_500
/** A first call may have to find out that dialling fails, and make a link through the database. */
const relayedAnswerTimeoutMs = 3_000
/** After this time, a daemon that is still not a member is considered stuck. */
const startingMsMax = 10_000
const exitMsMax = 1_000
const exitPollMs = 50
/** Omitted from the report, because every member has them. */
const standingServices = ['member', 'process']

export async function reportsOf(
  system: System,
  earlier: readonly MemberReport[] = [],
): Promise<readonly MemberReport[]> {
  const entries = membersOf(system)
  const before = new Map(earlier.map((report) => [processOf(report), report]))
  const reports = await Promise.all(entries.map((entry) => reportOf(system, entry, before.get(processOf(entry)))))
  // The lease of a stopped member may have ended while it was asked; then it has no report, but its process exists.
  const reported = entries.filter((entry, index) => reports[index] !== undefined && hasLocalPid(system, entry))
  const records = runningDaemons(system.stateFolder).filter(
    (record) => record.name !== agentName && isStray(record, reported),
  )
  const strays = (await withoutExiting(records)).map((record) => strayReport(record, ownHostOf(system)))
  return [...reports.filter((report) => report !== undefined), ...strays].toSorted(byName)
}

/** The members as the engine lists them, for a command that cannot join and therefore cannot ask them. */
export async function storedReportsOf(engine: Pick<Engine, 'list'>, detail: string): Promise<readonly MemberReport[]> {
  const entries = await storedMembers(engine)
  return membersOf({ members: () => entries }).map((entry) => ({
    ...factsOf(entry),
    state: 'live',
    services: [],
    detail,
  }))
}

function processOf({ host, pid }: Pick<MemberEntry, 'host' | 'pid'>): string {
  return `${pid}@${host}`
}

/** A daemon that starts under a live member's name exits on its own, so it is not reported beside that member. */
function isStray(record: DaemonRecord, entries: readonly MemberEntry[]): boolean {
  if (entries.some((entry) => entry.pid === record.pid)) return false
  return !entries.some((entry) => entry.id === record.name) || !isStarting(record)
}

/** Waits briefly for daemons that have left the system but not exited yet, so that they are not reported as stuck. */
async function withoutExiting(records: readonly DaemonRecord[]): Promise<readonly DaemonRecord[]> {
  const mayBeExiting = (record: DaemonRecord): boolean => livenessOf(record) === 'alive' && !isStarting(record)
  for (let waitedMs = 0; waitedMs < exitMsMax && records.some(mayBeExiting); waitedMs += exitPollMs)
    await delay(exitPollMs)
  return records.filter((record) => ['alive', 'stopped'].includes(livenessOf(record)))
}

function isStarting(record: DaemonRecord): boolean {
  return livenessOf(record) !== 'stopped' && Date.now() - record.startedMs < startingMsMax
}

/** Undefined if the member has died in the meantime. */
async function reportOf(
  system: System,
  entry: MemberEntry,
  earlier: MemberReport | undefined,
): Promise<MemberReport | undefined> {
  try {
    const client = system.open(MemberService, memberServiceName(entry.id))
    const mayBeRelayed = isPostgresFolder(system.stateFolder) && earlier === undefined
    const timeoutMs = mayBeRelayed ? relayedAnswerTimeoutMs : answerTimeoutMs
    const status = await client.status(undefined, { timeoutMs, semantics: 'at-most-once' })
    const links = linksOf(system, status)
    return { ...liveReport(entry, status, earlier), ...(links.length > 0 && { links }) }
  } catch (error) {
    const hasGone = !system.members().some((member) => member.address === entry.address)
    if (hasGone || isCardumenError(error, 'member-died') || isCardumenError(error, 'name-unknown')) return undefined
    return silentReport(system, entry, error)
  }
}

/** Leaves out the links to commands, which come and go. */
function linksOf(system: System, status: ProcessStatus): NonNullable<MemberReport['links']> {
  return membersOf(system).flatMap(({ id, address }) => {
    const route = status.links.peers.find(({ peer }) => peer === address)?.route
    return route === undefined ? [] : { to: id, isDirect: route === 'direct' }
  })
}

function liveReport(entry: MemberEntry, status: ProcessStatus, earlier: MemberReport | undefined): MemberReport {
  const { upMs, residentBytes, cpuMs, callsInFlight, refusals, nodeVersion, version, release, runningSteps } = status
  const usedMs = cpuMs - (earlier?.cpuMs ?? 0)
  const elapsedMs = upMs - (earlier?.upMs ?? 0)
  return {
    ...factsOf(entry),
    state: 'live',
    upMs,
    residentBytes,
    cpuMs,
    callsInFlight,
    refusals,
    nodeVersion,
    removedNode: status.removedNode,
    version,
    release,
    runningSteps,
    failingKeys: status.failingKeys,
    clock: status.clock,
    cpuPercent: elapsedMs > 0 ? Math.round((usedMs / elapsedMs) * 1_000) / 10 : 0,
    services: [...new Set(status.services)].filter((name) => !standingServices.includes(name)).toSorted(),
  }
}

function silentReport(system: System, entry: MemberEntry, error: unknown): MemberReport {
  const reason = isCardumenError(error) && error.code !== 'timed-out' ? `: ${error.code}` : ''
  const stopped = `stopped; resume it with "kill -CONT ${entry.pid}"`
  const detail = hasLocalPid(system, entry) && isStopped(entry.pid) ? stopped : `it does not answer${reason}`
  return { ...factsOf(entry), services: [], state: 'unresponsive', detail, mayBeSlow: detail !== stopped }
}

function strayReport(record: DaemonRecord, host = ''): MemberReport {
  const { name, pid, startedMs } = record
  const facts = { name, pid, host, isDaemon: true, services: [], joinedMs: startedMs }
  if (livenessOf(record) === 'stopped')
    return { ...facts, state: 'unresponsive', detail: 'stopped, and no longer a member' }
  if (isStarting(record)) return { ...facts, state: 'starting' }
  return { ...facts, state: 'unresponsive', detail: 'its process runs, but it is not a member' }
}

function factsOf(
  entry: MemberEntry,
): Pick<
  MemberReport,
  'name' | 'pid' | 'host' | 'site' | 'isDaemon' | 'isCaller' | 'isUnreachable' | 'threads' | 'joinedMs'
> {
  const { id, pid, host, site, joinedMs, isCaller, isUnreachable } = entry
  const offered = productTagsOf(entry)['threads']
  const threads = typeof offered === 'number' ? offered : undefined
  return { name: id, pid, host, site, isDaemon: isDaemon(entry), isCaller, isUnreachable, threads, joinedMs }
}

/** Works only on Linux; false elsewhere. */
function isStopped(pid: number): boolean {
  try {
    return /^State:\s+[Tt]/m.test(readFileSync(`/proc/${pid}/status`, 'latin1'))
  } catch {
    return false
  }
}
