/** The calls that the part `step-system` measures, and the durable functions that make them. */
import { z } from 'zod'
import { defineService, defineTopic, step, type System } from '../../src/cardumen.ts'

export const Ledger = defineService(
  'ledger',
  { add: { input: z.number() } },
  { state: z.object({ sum: z.number().default(0) }) },
)
const Booked = defineTopic('booked', z.number())

export async function book(system: System): Promise<void> {
  await system.open(Ledger, '/ledger').add(1)
  await system.publish(Booked, 1)
}

/** Returns the time of one booking. */
export async function timeBookings(system: System, forMs: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  for (; performance.now() < startMs + forMs; count++) await book(system)
  return (performance.now() - startMs) / count
}

export const empty = (): Promise<void> => step('nothing', () => undefined)
export const once = (): Promise<void> => step('book', ({ system }) => book(system))
export const timed = (forMs: number): Promise<number> => step('book', ({ system }) => timeBookings(system, forMs))
