/**
 * Allows only one process of this machine to install at a time: Lamport's bakery algorithm (1974), with files as shared memory.
 *
 * A process takes a number greater than all that it sees, and waits until no process with a smaller one is left. Each file is written by the process
 * whose id it contains, and removed by that process, or by any other once it is dead. So there is no stale lock to steal, and no race.
 * Processes that share a folder but cannot see each other (in two containers) are not protected.
 */
import { mkdirSync, readdirSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import process from 'node:process'
import { setTimeout as delay } from 'node:timers/promises'

/** Keeps the lock until that process has ended too, even if this one is killed first. */
export type ShareLock = (pid: number) => void

type Ticket = { readonly name: string; readonly number: number; readonly pid: number }
type Waiter = { readonly isChoosing: boolean; readonly number: number; readonly pid: number }

const pollMs = 100
const waitMsMax = 15 * 60_000

/** Runs the task under the lock, and releases the lock even if the task fails. Rejects after waiting for a quarter of an hour. */
export async function withLock(folder: string, task: (share: ShareLock) => Promise<void>): Promise<void> {
  const ticket = takeTicket(folder)
  const forget = (): void => leave(folder, ticket)
  process.once('exit', forget)
  try {
    const deadline = Date.now() + waitMsMax
    while (mustWait(folder, ticket)) {
      if (Date.now() > deadline)
        throw new Error(`another install is still running after ${waitMsMax / 60_000} minutes (see ${folder})`)
      await delay(pollMs)
    }
    await task((pid) => write(folder, `ticket-0-${pid}`))
  } finally {
    forget()
    process.off('exit', forget)
  }
}

function takeTicket(folder: string): Ticket {
  const choosing = `choosing-0-${process.pid}`
  write(folder, choosing)
  const number = 1 + Math.max(0, ...waiting(folder).map((other) => other.number))
  const name = `ticket-${number}-${process.pid}`
  write(folder, name)
  rmSync(join(folder, choosing), { force: true })
  return { name, number, pid: process.pid }
}

function mustWait(folder: string, ticket: Ticket): boolean {
  return waiting(folder).some((other) => {
    if (other.pid === ticket.pid) return false
    return (
      other.isChoosing || other.number < ticket.number || (other.number === ticket.number && other.pid < ticket.pid)
    )
  })
}

/** The waiting processes that are alive; removes the files of dead ones. */
function waiting(folder: string): Waiter[] {
  const living: Waiter[] = []
  for (const name of readdirSync(folder)) {
    const match = /^(choosing|ticket)-(\d+)-(\d+)$/.exec(name)
    if (match === null) continue
    const pid = Number(match[3])
    if (isAlive(pid)) living.push({ isChoosing: match[1] === 'choosing', number: Number(match[2]), pid })
    else rmSync(join(folder, name), { force: true })
  }
  return living
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM'
  }
}

/** Retries, because a leaving process may remove the empty folder just before the file is written. */
function write(folder: string, name: string): void {
  for (;;) {
    mkdirSync(folder, { recursive: true })
    try {
      writeFileSync(join(folder, name), '')
      return
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
  }
}

function leave(folder: string, ticket: Ticket): void {
  rmSync(join(folder, ticket.name), { force: true })
  try {
    waiting(folder)
    rmdirSync(folder)
  } catch {
    // Other processes are waiting, or the folder is already gone: both are fine.
  }
}
