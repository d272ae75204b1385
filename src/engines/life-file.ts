/**
 * Lets other processes learn immediately that this one died, without polling.
 *
 * The process keeps open a file that is already deleted. When it dies, for any reason, the kernel closes the file and
 * finally removes it, and reports that (inotify's IN_DELETE_SELF) to every process that watches it through `/proc/N/fd/M`.
 * The notification is not proof: its receiver checks the process itself (`process-life.ts`). Where this mechanism is
 * unavailable (other systems, or no inotify watches left), processes check each other more often instead.
 */
import { randomBytes } from 'node:crypto'
import { closeSync, openSync, unlinkSync, watch, type FSWatcher } from 'node:fs'
import { join } from 'node:path'

/** Used instead of a file descriptor if there is none. */
export const noLifeHandle = -1

export function openLifeFile(folder: string): number {
  if (process.platform !== 'linux') return noLifeHandle
  const path = join(folder, `state.life-${randomBytes(8).toString('hex')}`)
  try {
    const handle = openSync(path, 'wx', 0o600)
    unlinkSync(path)
    return handle
  } catch {
    return noLifeHandle
  }
}

export function closeLifeFile(handle: number): void {
  if (handle !== noLifeHandle) closeSync(handle)
}

/** Undefined if no notification is available. Does not keep the process alive. */
export function watchLife(pid: number, handle: number, onSign: () => void): FSWatcher | undefined {
  if (handle === noLifeHandle || process.platform !== 'linux') return undefined
  try {
    const watcher = watch(`/proc/${pid}/fd/${handle}`, { persistent: false }, onSign)
    watcher.on('error', onSign)
    return watcher
  } catch {
    return undefined
  }
}
