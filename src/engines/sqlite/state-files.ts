/**
 * The state folder and its files.
 *
 * A new folder is accessible only to its user, and is on disk before anything in it is acknowledged. While this process
 * has `state.db` open in SQLite, it must not open the file in any other way: closing any handle of a file drops all POSIX
 * locks that the process holds on it.
 */
import { closeSync, fstatSync, fsyncSync, mkdirSync, openSync, readdirSync, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { ignoreInGit } from '../../os/git-ignore.ts'

export interface StateFiles {
  readonly folder: string
  readonly database: string
  /** Written to after each commit that changes keys, to notify other processes. */
  readonly bell: string
  /** The same for runs. */
  readonly runBell: string
  /** The folder of the named bells (`commit-doorbell.ts`). */
  readonly bells: string
  /** Written to after a lease was granted or has ended. */
  readonly leaseBell: string
  /** Reserves space, and is deleted when the disk is full. */
  readonly ballast: string
  /** Names the process that has waited longest for the write lock. */
  readonly writerPriority: string
  /** Grows by a byte before each attempt to switch to a copy of the state file. */
  readonly alarm: string
  /** Exists after a failed sync of the state file, until the log has been read again from the start. */
  readonly failedSync: string
}

export function stateFiles(folder: string): StateFiles {
  const absolute = resolve(folder)
  const at = (name: string): string => join(absolute, name)
  return {
    folder: absolute,
    database: at('state.db'),
    bell: at('state.bell'),
    runBell: at('state.run-bell'),
    bells: at('state.bells'),
    leaseBell: at('state.lease-bell'),
    ballast: at('state.ballast'),
    writerPriority: at('state.turn'),
    alarm: at('state.alarm'),
    failedSync: at('state.failed-sync'),
  }
}

/** @throws CardumenError `state-unwritable`. */
export function makeStateFolder(files: StateFiles): void {
  try {
    const firstMade = mkdirSync(files.folder, { recursive: true, mode: 0o700 })
    if (firstMade !== undefined) syncFoldersUpTo(files.folder, dirname(firstMade))
    // A system must also open on a full disk.
    attempt(() => ignoreInGit(files.folder))
    for (const path of [files.bell, files.runBell, files.leaseBell, files.writerPriority, files.alarm])
      closeSync(openSync(path, 'a', 0o600))
  } catch (cause) {
    throw new CardumenError('state-unwritable', `the state folder ${files.folder} cannot be created or written`, {
      cause,
      hint: 'Choose another folder with the option or with CARDUMEN_HOME.',
    })
  }
}

/** Undefined if the file does not exist. It is not opened, since closing any handle of it would drop SQLite's locks. */
export function identityOf(file: string | number): string | undefined {
  const options = { bigint: true, throwIfNoEntry: false } as const
  const found = typeof file === 'number' ? fstatSync(file, options) : statSync(file, options)
  return found && `${found.dev}:${found.ino}`
}

/** 0 if the file does not exist. */
export function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0
}

function syncFoldersUpTo(folder: string, last: string): void {
  for (let at = folder; ; at = dirname(at)) {
    syncFolder(at)
    if (at === last || at === dirname(at)) return
  }
}

/** Ensures that a file that was created or renamed in the folder is still there after a crash of the machine. */
export function syncFolder(folder: string): void {
  if (process.platform === 'win32') return // A folder cannot be opened there; the file system journals it.
  const handle = openSync(folder, 'r')
  fsyncSync(handle)
  closeSync(handle)
}

/** Begins the name of a state that a restore has replaced, and kept. */
export const replacedPrefix = 'state-replaced-'

export function replacedStatesIn(folder: string): string[] {
  const names = attempt(() => readdirSync(folder)) ?? []
  return names.filter((name) => name.startsWith(replacedPrefix)).map((name) => join(folder, name))
}
