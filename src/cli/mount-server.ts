/** The process that serves a mount. `src/files/node/mount/mount.ts` starts it, with the folder, and `private` unless that must be unmounted at the end. */
import process from 'node:process'
import { createInterface } from 'node:readline'
import { setFlagsFromString } from 'node:v8'
import { systemFiles } from '../admin/system-files.ts'
import { redacted, visible } from '../base/safe-text.ts'
import { messageOf } from '../base/thrown.ts'
import { FileSystem, type FileSystemOptions } from '../files/node/mount/file-system.ts'
import {
  cannotMountCode,
  type Delay,
  isAbandoned,
  isShortage,
  outageCode,
  unmount,
  type Unstored,
} from '../files/node/mount/mount.ts'
import { isOutage } from '../files/mount/client.ts'
import type { UnstoredDetails } from '../files/mount/interface.ts'
import { isHomeDotfile } from '../core/node/local/host-settings.ts'
import { joinAsCommand } from '../system/node/join.ts'
import { isProgramMemberOf } from '../compute/interface.ts'
import { supervisorLeaseVariable, supervisorTag, supervisorVariable } from '../platform/processes.ts'
import type { System } from '../system/system.ts'
import { onInterruption } from './shell/interruption.ts'

// V8 would let the heap grow to four times what is in use, and each person on a host has a mount.
setFlagsFromString('--heap-growing-percent=30')

const leavingMsMax = 5_000
const [folder = '', kind] = process.argv.slice(2)
/**
 * The address of the supervisor, if this mount serves a detached program. That program starts elsewhere once this
 * member is gone, so the member must not join again, and what it has not stored must not become a version.
 */
const supervisor = process.env[supervisorVariable]
const leaseMs = process.env[supervisorLeaseVariable]
const { promise: stopped, resolve: stop } = Promise.withResolvers<unknown>()
process.stdin.on('close', stop).resume()
// A detached program's mount ignores SIGTERM: a shutdown sends it before the program has written its checkpoint.
onInterruption(supervisor === undefined ? stop : () => undefined)
for (const stream of [process.stdin, process.stdout, process.stderr]) stream.on('error', () => undefined)
let leavingTimer: NodeJS.Timeout | undefined
void stopped.then(() => (leavingTimer = setTimeout(() => process.exit(), leavingMsMax)))

try {
  // An ordinary mount joins again after its machine has slept. If it ended instead, programs would write into the empty
  // local folder.
  await using system = await joinAsCommand('mount', {
    tags: supervisor ? { [supervisorTag]: supervisor } : {},
    rejoin: supervisor === undefined,
    ...(leaseMs !== undefined && { leaseTtlMs: Number(leaseMs) }),
    logger: { warn: onFailure, error: onFailure },
  })
  if (supervisor !== undefined) {
    const isSupervised = (): boolean =>
      system.members().some((entry) => entry.address === supervisor || isProgramMemberOf(entry, supervisor))
    system.onMemberLeft(() => {
      if (!isSupervised()) stop(undefined)
    })
    if (!isSupervised()) throw new Error(`${supervisor} has left.`)
  }
  await system.directory.sequence()
  {
    const options = {
      descriptor: 3,
      folder,
      isSupervised: supervisor !== undefined,
      status: systemFiles(system),
      toleratesConflict: (path: string) => isHomeDotfile(system.stateFolder, path),
      onFailure,
      onUnstored,
      onSettled,
      onWaiting,
      onDelay,
    }
    await using files = openFileSystem(system, options)
    await files.recover()
    createInterface(process.stdin).on('line', (sessionId) => {
      void files.finish(Number(sessionId)).then((isFinished) => {
        if (isFinished) process.stdout.write(`finished ${sessionId}\n`)
      }, stop)
    })
    process.stdout.write('ready\n')
    await Promise.race([stopped, files.unmounted, system.ended])
  }
  if (kind !== 'private' && isAbandoned(folder)) await unmount(folder)
  if (system.internals.member.endError !== undefined) throw system.internals.member.endError
} catch (error) {
  onFailure(error)
  process.exitCode ??= supervisor !== undefined && isOutage(error) ? outageCode : 1
}
process.exit()

/** A host that can have no spool, as on a read-only disk, cannot mount. */
function openFileSystem(system: System, options: FileSystemOptions): FileSystem {
  try {
    return new FileSystem(system, options)
  } catch (error) {
    if (!isShortage(error)) process.exitCode = cannotMountCode
    throw error
  }
}

function onFailure(error: unknown): void {
  process.stderr.write(`${visible(redacted(messageOf(error)))}\n`)
}

function onUnstored(path: string, why: string, details: UnstoredDetails): void {
  const text = visible(redacted(`The changes to ${path} could not be stored. ${why}`))
  process.stdout.write(`${JSON.stringify({ path, text, ...details } satisfies Unstored)}\n`)
}

function onSettled(path: string): void {
  const text = visible(redacted(`The changes to ${path} no longer wait.`))
  process.stdout.write(`${JSON.stringify({ path, text, isSettled: true } satisfies Unstored)}\n`)
}

function onDelay(sessions: Delay['sessions'], reason: string): void {
  process.stdout.write(`${JSON.stringify({ sessions, reason: visible(redacted(reason)) } satisfies Delay)}\n`)
}

function onWaiting(): void {
  leavingTimer?.refresh()
  process.stdout.write('\n')
}
