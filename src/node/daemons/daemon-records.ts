/**
 * The records of this machine's daemons: one small file for each, which remains if its process dies.
 *
 * The engine knows the members, these records the processes. They differ when a daemon was stopped (SIGSTOP) for longer
 * than its lease: it is no longer a member, but must still be found in order to end it. A process is identified by its
 * number and its start time, so it is never confused with another one.
 */
import { mkdirSync, readdirSync, readFileSync, renameSync, unlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Liveness, ownIdentity, type ProcessIdentity, ProcessProbe } from '../../workers/process-life.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import type { System } from '../../services/system.ts'
import { isEnrolled } from '../state-folder.ts'
import { writeFailure } from '../write-failure.ts'

export interface DaemonRecord {
  readonly name: string
  readonly pid: number
  /** Milliseconds since 1970. */
  readonly startedMs: number
  readonly holder: ProcessIdentity
  /** Only on an enrolled host. Absent while the process starts or waits for etcd. */
  readonly state?: DaemonState | undefined
}

export type DaemonState = 'serving' | 'drained'

/** The agent of an enrolled host has a record too, although it is never a member. */
export const agentName = 'agent'
const recordsMax = 4_096
/** How long a daemon may take to exit after its last job, normally milliseconds, before it is killed. */
export const leaveMsMax = 5_000

/** Writes the record of this process, a daemon. Returns a function that removes it. */
export function writeDaemonRecord(stateFolder: string, name: string): () => void {
  const record: DaemonRecord = { name, pid: process.pid, startedMs: Date.now(), holder: ownIdentity() }
  const path = writeRecordFile(stateFolder, `${name}.${process.pid}.json`, JSON.stringify(record))
  return () => removeQuietly(path)
}

/** Changes the record that this process has written. On a full disk, it stays as it was. */
export function setDaemonState(stateFolder: string, name: string, state: DaemonState | undefined): void {
  const file = `${name}.${process.pid}`
  const path = join(folderOf(stateFolder), `${file}.json`)
  const record = readRecord(path)
  if (record === undefined || record.state === state) return
  try {
    renameSync(writeRecordFile(stateFolder, `${file}.new`, JSON.stringify({ ...record, state })), path)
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
    if (livenessOf(record) === 'dead') removeQuietly(path)
    else living.push(record)
  }
  return living
}

/** Leaves out records from other PID namespaces, such as those of a container before its restart. */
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
    return probe.look()
  } finally {
    probe.close()
  }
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
    return typeof record?.name === 'string' && typeof record.holder === 'object' ? (record as DaemonRecord) : undefined
  } catch {
    return undefined
  }
}

function removeQuietly(path: string): void {
  try {
    unlinkSync(path)
  } catch {
    // Another process has already removed it.
  }
}

/** The daemons of this host. They are ordinary members; a tag distinguishes them from programs that joined on their own. */
export function daemonsOf(system: System): readonly MemberEntry[] {
  return system.members().filter((entry) => entry.tags['daemon'] === 1 && isOnThisHost(system, entry))
}

/** A member's process id means nothing on any other host. */
export function isOnThisHost(system: System, { host }: Pick<MemberEntry, 'host'>): boolean {
  return !isEnrolled(system.stateFolder) || host === ownHostOf(system)
}

/** Undefined once the system has lost its lease. */
export function ownHostOf(system: System): string | undefined {
  return system.members().find((entry) => entry.address === system.member.address)?.host
}
