/**
 * Locks that belong to one handle of a file, as in flock(2). The kernel keeps such a lock while its process is paused or
 * closes other handles of the file, and drops it when the process dies. All containers see it.
 *
 * Node has no call for them. So the command `flock`, of util-linux or BusyBox, locks a handle that it inherits, and exits.
 * A listening socket would show as much, but `fs.cp` fails on a folder that has one.
 */
import { closeSync, existsSync, openSync } from 'node:fs'
import { attempt } from '../../base/thrown.ts'

const commands = ['/usr/bin/flock', '/bin/flock']
const commandMsMax = 5_000

/** The lock lasts until the handle is closed. False if it is taken, or the command cannot run. */
export function tryLockHandle(handle: number, mode: 'exclusive' | 'shared'): boolean {
  // Deno would ask its user for permission.
  if (process.platform !== 'linux' || 'deno' in process.versions) return false
  const command = attempt(() => commands.find((path) => existsSync(path)))
  if (command === undefined) return false
  const { spawnSync } = process.getBuiltinModule('node:child_process')
  const words = ['-n', mode === 'shared' ? '-s' : '-x', '0']
  const result = attempt(() =>
    spawnSync(command, words, { stdio: [handle, 'ignore', 'ignore'], env: {}, timeout: commandMsMax }),
  )
  return result?.status === 0
}

/** True only if it is certain that no handle has an exclusive lock. It takes a few milliseconds. */
export function isUnlocked(path: string): boolean {
  const handle = attempt(() => openSync(path, 'r'))
  if (handle === undefined) return false
  const isFree = tryLockHandle(handle, 'shared')
  closeSync(handle)
  return isFree
}
