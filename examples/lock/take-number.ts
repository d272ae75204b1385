/**
 * A client of the lock and the counter: it takes the lock, increments the counter, and releases the lock. The number that it
 * wrote should be unique, like an invoice number.
 *
 * It assumes that it holds the lock until it releases it. But its process may be paused between any two lines, and
 * a message may be delayed. Then the lease expires, and another client gets the lock as well.
 */
import type { System } from 'cardumen'
import { Counter, Lock } from './contract.ts'

const againMs = 50

export async function takeNumber(system: System): Promise<number> {
  const lock = system.open(Lock, 'lock')
  for (;;) {
    const token = await lock.acquire()
    if (token === null) {
      await system.sleep(againMs)
      continue
    }
    const number = await writeNext(system, token)
    // If this call is lost, the lock expires after a second.
    await lock.release({ token }).catch(() => undefined)
    if (number !== undefined) return number
  }
}

/** Returns undefined if the counter reports that another client holds the lock by now. */
async function writeNext(system: System, token: number): Promise<number | undefined> {
  const counter = system.open(Counter, 'counter')
  const last = await counter.read({ token })
  if (last === null) return undefined
  const isWritten = await counter.write({ token, value: last + 1 })
  return isWritten ? last + 1 : undefined
}
