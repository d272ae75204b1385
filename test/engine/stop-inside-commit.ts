/** Stops a process that writes all the time, at a moment when it holds the write lock of the state file. Linux only. */
import { readdirSync, readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'

const attemptsMax = 5_000

export async function stopInsideCommit(pid: number): Promise<void> {
  // SQLite's write lock is byte 120 of the log's index: https://sqlite.org/walformat.html#wal_locks
  const writeLock = new RegExp(`WRITE ${pid} \\S+ 120 `)
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    process.kill(pid, 'SIGSTOP')
    while (!isStopped(pid)) await delay(1)
    if (writeLock.test(readFileSync('/proc/locks', 'latin1'))) return
    process.kill(pid, 'SIGCONT')
    await delay(2)
  }
  throw new Error(`process ${pid} was never inside a commit`)
}

export function isStopped(pid: number): boolean {
  const threads = `/proc/${pid}/task`
  return readdirSync(threads).every((thread) => readFileSync(`${threads}/${thread}/stat`, 'latin1').includes(') T '))
}
