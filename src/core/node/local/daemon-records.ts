/**
 * The records of this machine's daemons: one small file for each, which remains if its process dies.
 *
 * The engine knows the members, these records the processes. They differ when a daemon was stopped (SIGSTOP) for longer
 * than its lease: it is no longer a member, but must still be found in order to end it. A process is identified by its
 * number and its start time, or without `/proc` by a lock beside its record, so it is never confused with another one.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, unlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ignoreInGit } from '../../../os/git-ignore.ts'
import { type Liveness, ownIdentity, type ProcessIdentity, ProcessProbe } from '../../../os/process-life.ts'
import { isDaemon } from '../../../kernel/member-role.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import type { System } from '../../../system/system.ts'
import { isHostFolder } from './state-folder.ts'
import { writeFailure } from '../../../os/write-failure.ts'
import { holdLifeLock, isLifeLockHeld } from './life-lock.ts'
import type { RecordedEnvironment } from './member-environment.ts'

export interface DaemonRecord {
  readonly name: string
  readonly pid: number
  /** Milliseconds since 1970. */
  readonly startedMs: number
  readonly holder: ProcessIdentity
  /** Only on a host of several. Absent while the process starts or waits for the engine. */
  readonly state?: DaemonState | undefined
  /** Whether its state has ever been `serving`. Absent in older records. */
  readonly hasServed?: boolean | undefined
  /** Absent for the agent, and in older records. */
  readonly environment?: RecordedEnvironment | undefined
  /** The Node that it was started with. Absent in older records. */
  readonly nodePath?: string | undefined
  /** The path of its files, without their endings. It is not stored, since the state folder may be moved. */
  readonly stem: string
}

export type DaemonState = 'serving' | 'drained'

/** The agent of an enrolled host has a record too, although it is never a member. So has `host serve`, under this name. */
export const agentName = 'agent'
const recordsMax = 4_096
/** How long a daemon may take to exit after its last job, normally milliseconds, before it is killed. */
export const leaveMsMax = 5_000
const stopRequestPollMs = 200

/** Writes the record of this process, a daemon. Returns a function that removes it. */
export function writeDaemonRecord(stateFolder: string, name: string, environment?: RecordedEnvironment): () => void {
  const record = {
    name,
    pid: process.pid,
    startedMs: Date.now(),
    holder: ownIdentity(),
    environment,
    nodePath: process.execPath,
  }
  const file = `${name}.${process.pid}`
  const stem = join(folderOf(stateFolder), file)
  removeFiles(stem)
  const unlock =
    record.holder.startTime === '' ? holdLifeLock(writeRecordFile(stateFolder, `${file}.lock`, '')) : undefined
  writeRecordFile(stateFolder, `${file}.json`, JSON.stringify(record))
  const poll = process.platform === 'win32' ? setInterval(obeyStopRequest, stopRequestPollMs, stem).unref() : undefined
  return () => {
    clearInterval(poll)
    unlock?.()
    removeFiles(stem)
  }
}

/** Stands for SIGTERM on Windows, where that signal kills at once. */
export function requestStop({ stem }: DaemonRecord): void {
  writeFileSync(`${stem}.stop`, '')
}

function obeyStopRequest(stem: string): void {
  if (!existsSync(`${stem}.stop`)) return
  removeQuietly(`${stem}.stop`)
  if (!process.emit('SIGTERM', 'SIGTERM')) process.kill(process.pid, 'SIGTERM')
}

/** Changes the record that this process has written. On a full disk, it stays as it was. */
export function setDaemonState(stateFolder: string, name: string, state: DaemonState | undefined): void {
  const file = `${name}.${process.pid}`
  const path = join(folderOf(stateFolder), `${file}.json`)
  const record = readRecord(path)
  if (record === undefined || record.state === state) return
  const changed = { ...record, state, hasServed: record.hasServed === true || state === 'serving', stem: undefined }
  try {
    renameSync(writeRecordFile(stateFolder, `${file}.new`, JSON.stringify(changed)), path)
  } catch {
    // The state only answers whether the host is ready; a daemon serves without it.
  }
}

/**
 * Called before a daemon is started, since one that cannot write its record cannot write that in its log either.
 * @throws CardumenError `disk-full`, `state-unwritable`.
 */
export function checkRoomForRecord(stateFolder: string): void {
  removeQuietly(writeRecordFile(stateFolder, 'probe', '\n'))
}

function writeRecordFile(stateFolder: string, file: string, text: string): string {
  const folder = folderOf(stateFolder)
  const path = join(folder, file)
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 })
    ignoreInGit(stateFolder)
    writeFileSync(path, text, { mode: 0o600 })
    return path
  } catch (cause) {
    removeQuietly(path)
    throw writeFailure(folder, cause)
  }
}

/** Returns the daemons whose process exists, including stopped ones. Removes the records of dead ones. */
export function livingDaemons(stateFolder: string): readonly DaemonRecord[] {
  const living: DaemonRecord[] = []
  for (const file of recordFiles(stateFolder).slice(0, recordsMax)) {
    const path = join(folderOf(stateFolder), file)
    const record = readRecord(path)
    if (record === undefined) continue
    if (livenessOf(record) === 'dead') removeFiles(record.stem)
    else living.push(record)
  }
  return living
}

/** Leaves out records that cannot be checked, such as those from the PID namespace of a container before its restart. */
export function runningDaemons(stateFolder: string): readonly DaemonRecord[] {
  return livingDaemons(stateFolder).filter((record) => livenessOf(record) !== 'unknowable')
}

/** Those of `names` that have no running process, or one that has neither joined nor been drained. */
export function unreadyDaemons(stateFolder: string, names: readonly string[]): string[] {
  const ready = runningDaemons(stateFolder).filter((record) => record.state !== undefined)
  return names.filter((name) => !ready.some((record) => record.name === name))
}

export function livenessOf(record: DaemonRecord): Liveness {
  const probe = new ProcessProbe(record.holder, ownIdentity())
  try {
    const liveness = probe.look()
    if (record.holder.startTime !== '') return liveness
    const isHeld = isLifeLockHeld(`${record.stem}.lock`)
    if (isHeld === undefined) return liveness === 'dead' ? liveness : 'unknowable'
    return isHeld ? liveness : 'dead'
  } finally {
    probe.close()
  }
}

export function hasHadDaemons(stateFolder: string): boolean {
  return existsSync(folderOf(stateFolder))
}

function folderOf(stateFolder: string): string {
  return join(stateFolder, 'daemons')
}

function recordFiles(stateFolder: string): readonly string[] {
  try {
    return readdirSync(folderOf(stateFolder)).filter((file) => file.endsWith('.json'))
  } catch {
    return [] // No daemon was ever started in this state folder.
  }
}

/** Undefined if the record is incomplete. */
function readRecord(path: string): DaemonRecord | undefined {
  try {
    const record = JSON.parse(readFileSync(path, 'utf8')) as Partial<DaemonRecord> | null
    if (typeof record?.name !== 'string' || typeof record.holder !== 'object') return undefined
    return { ...(record as DaemonRecord), stem: path.slice(0, -'.json'.length) }
  } catch {
    return undefined
  }
}

function removeFiles(stem: string): void {
  for (const ending of ['.json', '.lock', '.stop']) removeQuietly(stem + ending)
}

function removeQuietly(path: string): void {
  try {
    unlinkSync(path)
  } catch {
    // Another process has already removed it.
  }
}

/** The daemons of this host. */
export function daemonsOf(system: System): readonly MemberEntry[] {
  return system.members().filter((entry) => isDaemon(entry) && isOnThisHost(system, entry))
}

/** A member's process id means nothing on another host, or in another container. */
export function hasLocalPid(system: System, entry: MemberEntry): boolean {
  return isOnThisHost(system, entry) && entry.isInOtherContainer !== true
}

function isOnThisHost(system: System, { host }: Pick<MemberEntry, 'host'>): boolean {
  return !isHostFolder(system.stateFolder) || host === ownHostOf(system)
}

/** Undefined once the system has lost its lease. */
export function ownHostOf(system: System): string | undefined {
  return system.members().find((entry) => entry.address === system.internals.member.address)?.host
}
