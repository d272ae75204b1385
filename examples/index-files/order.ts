/** A durable function: each step's result is recorded, so any member can continue the order where it stood. */
import { randomInt } from 'node:crypto'
import { hostname } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { step } from 'cardumen'

export interface Payment {
  /** Random, so a second charge would have another one. */
  readonly receipt: number
  readonly host: string
  readonly pid: number
}

const slowShippingMs = 600_000

/** Resolves to the receipt that was shipped with the parcel. */
export async function order(): Promise<number> {
  const payment = await step('charge', charge)
  return await step('ship', ({ signal }) => ship(payment, signal))
}

function charge(): Payment {
  return { receipt: randomInt(100_000, 1_000_000), host: hostname(), pid: process.pid }
}

/** Slow on the member that charged, so that the kill always comes in the middle of this step. */
async function ship({ receipt, host, pid }: Payment, signal: AbortSignal): Promise<number> {
  if (host === hostname() && pid === process.pid) await delay(slowShippingMs, undefined, { signal })
  return receipt
}
