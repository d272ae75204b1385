/** The marks of the system's history: reads and expires those of members that died or left, and finds deployments. */
import { equalBytes } from '../../../base/bytes.ts'
import { encode } from '../../../base/codec/codec.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import { finiteNumber, listOf, objectOf, oneOf, optional, type Schema, text, truth } from '../../../kernel/schemas.ts'
import {
  type Engine,
  type Entry,
  keyBytesMax,
  type Operation,
  operationsPerTransactionMax,
} from '../../../platform/engine.ts'
import { type RowTable, valueOf } from '../../store/row-formats.ts'
import {
  type DeploymentMark,
  type EndMark,
  type Mark,
  markPrefix,
  presencePrefix,
  type PresenceRow,
  putMark,
} from '../history-rows.ts'
import { lastSampledMs } from './sample-history.ts'
import type { Reading } from './readings.ts'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import type { Member } from '../../../kernel/member.ts'
import { isDaemon } from '../../../kernel/member-role.ts'
import { storedMembers } from '../../../kernel/membership.ts'

export const marksKeptMax = 2_000
/** The versions at the last sample. */
const versionsKey = 'metrics/versions'
const modulesWatchedMax = 256
const deploymentsPerSampleMax = 32

const name = text(keyBytesMax)
const endMark: Schema<EndMark> = objectOf({
  ...{ kind: oneOf('died', 'left', 'gone'), atMs: finiteNumber(), member: name, host: name },
  isUnwitnessed: optional(truth()),
  user: optional(name),
  isDaemon: optional(truth()),
})
export const presenceRow: Schema<PresenceRow> = objectOf({
  host: name,
  sinceMs: finiteNumber(),
  isDaemon: optional(truth()),
  user: optional(name),
})
const deploymentMark: Schema<DeploymentMark> = objectOf({
  ...{ kind: oneOf('deployed'), atMs: finiteNumber(), version: name },
  ...{ module: optional(name), member: optional(name), host: optional(name) },
})

export interface MarksOptions {
  /** Milliseconds since 1970. Default: all that are kept. */
  readonly sinceMs?: number
  /** Default 100. */
  readonly entriesMax?: number
}

/** The most recent marks, newest first. @throws CardumenError what the engine throws. */
export async function readMarks(engine: Engine, options: MarksOptions = {}): Promise<readonly Mark[]> {
  const { sinceMs = 0, entriesMax = 100 } = options
  const { entries } = await engine.list(markPrefix, { entriesMax })
  return entries.flatMap((entry) => markOf(entry) ?? []).filter(({ atMs }) => atMs >= sinceMs)
}

export interface Death {
  readonly member: string
  readonly host: string
  readonly isDaemon: boolean
  readonly user?: string | undefined
  /** Until a sampler has marked it: undefined for a daemon, and the time of the last sample for a program. */
  readonly atMs: number | undefined
}

/** The members whose last known end was a death, and whose name no other has taken. Newest first. */
export async function readDeaths(member: Member): Promise<Death[]> {
  const { engine } = member
  // A sampler replaces a row by its mark, so the rows are read first.
  const { entries } = await engine.list(presencePrefix, { entriesMax: marksKeptMax })
  let sampledMs: number | undefined
  const ends = new Map<string, Death | undefined>()
  for (const entry of entries) {
    const [address, row] = [entry.key.slice(presencePrefix.length) as Address, valueOf(presenceRow, entry)]
    // A member that leaves deletes its row before its lease ends.
    if (row === undefined || (await member.isMember(address)) || (await engine.get(entry.key)) === undefined) continue
    const { host, user, sinceMs, isDaemon = false } = row
    const atMs = isDaemon ? undefined : Math.max(sinceMs, (sampledMs ??= await lastSampledMs(engine)))
    ends.set(memberOf(address), { member: memberOf(address), host, user, isDaemon, atMs })
  }
  for (const mark of await readMarks(engine)) {
    if (mark.kind === 'deployed' || ends.has(mark.member)) continue
    const { member: name, host, user, atMs, isDaemon = false } = mark
    ends.set(name, mark.kind === 'died' ? { member: name, host, user, isDaemon, atMs } : undefined)
  }
  for (const { id } of member.members()) ends.delete(id)
  return [...ends.values()].filter((death) => death !== undefined)
}

/** The hosts that have no daemon, and whose last one has died instead of leaving. Their history keeps them. */
export async function readDeadHosts(engine: Engine): Promise<string[]> {
  // A daemon writes its row after it has joined, and a sampler replaces that by a mark. So they are read in this order.
  const { entries } = await engine.list(presencePrefix, { entriesMax: marksKeptMax })
  const marks = await readMarks(engine, { entriesMax: marksKeptMax })
  const live = new Set((await storedMembers(engine)).filter(isDaemon).map(({ host }) => host))
  const hasDied = new Map<string, boolean>()
  for (const mark of marks.toReversed())
    if (mark.kind === 'left' || (mark.kind === 'died' && mark.isDaemon === true))
      hasDied.set(mark.host, mark.kind === 'died')
  for (const entry of entries) {
    const row = valueOf(presenceRow, entry)
    if (row?.isDaemon === true && !live.has(row.host) && (await engine.get(entry.key))) hasDied.set(row.host, true)
  }
  return [...hasDied].flatMap(([host, isDead]) => (isDead && !live.has(host) ? host : []))
}

/** Deletes the marks from before `beforeMs`, and the oldest ones beyond `marksKeptMax`. */
export async function expireMarks(engine: Engine, beforeMs: number): Promise<void> {
  const expired: string[] = []
  let count = 0
  for await (const { entries } of pagesOf(engine, markPrefix))
    for (const entry of entries)
      if (++count > marksKeptMax || (markOf(entry)?.atMs ?? Infinity) < beforeMs) expired.push(entry.key)
  while (expired.length > 0)
    await engine.transact({
      then: expired.splice(0, operationsPerTransactionMax).map((key) => ({ kind: 'delete', key })),
    })
}

function markOf(entry: Entry): Mark | undefined {
  return valueOf(endMark, entry) ?? valueOf(deploymentMark, entry)
}

const versionsRow = objectOf({
  modules: listOf(objectOf({ module: name, version: name }), modulesWatchedMax),
  cardumen: listOf(name, Infinity),
})

/** The current version of each durable module; undefined for a row that cannot be read. */
export type ModuleTable = RowTable<
  { readonly module: string; readonly version: string; readonly host?: string | undefined } | undefined
>

/**
 * Finds deployments: a durable module with another digest, or a version of Cardumen that no member had before.
 *
 * The writes that mark what has changed since the last call. What a system runs at the very first call gets no mark.
 */
export async function markDeployments(
  engine: Engine,
  moduleTable: ModuleTable,
  readings: readonly Reading[],
  atMs: number,
): Promise<readonly Operation[]> {
  const stored = await engine.get(versionsKey)
  const known = valueOf(versionsRow, stored)
  const { entries } = await engine.list(moduleTable.prefix, { entriesMax: modulesWatchedMax })
  const modules = entries.flatMap((entry) => moduleTable.read(entry) ?? [])
  const releases = new Map<string, Omit<DeploymentMark, 'kind' | 'atMs'>>()
  for (const { entry, values: { version } = {} } of readings)
    if (version !== undefined && !releases.has(version))
      releases.set(version, { version, member: entry.id, host: entry.host })
  // A version is only forgotten when every member has said that it runs another.
  const isComplete = readings.length > 0 && readings.every(({ values }) => values !== undefined)
  const value = encode({
    modules: modules.map(({ module, version }) => ({ module, version })),
    cardumen: [...new Set([...releases.keys(), ...(isComplete ? [] : (known?.cardumen ?? []))])].toSorted(),
  })
  if (stored === undefined ? !isComplete : equalBytes(stored.value, value)) return []
  const digests = new Map(known?.modules.map(({ module, version }) => [module, version]))
  const deployed = [
    ...[...releases.values()].filter(({ version }) => known?.cardumen.includes(version) === false),
    ...modules.filter(({ module, version }) => known !== undefined && digests.get(module) !== version),
  ]
  const marks = deployed.slice(0, deploymentsPerSampleMax)
  return [
    { kind: 'put', key: versionsKey, value },
    ...marks.map((mark, index) => putMark({ kind: 'deployed', atMs, ...mark }, `deployed/${index}`)),
  ]
}
