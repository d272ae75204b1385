/** A member that serves a ledger, and calls it from its main program and from steps. */
import { defineWork, join } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'
import { book, empty, Ledger, once, timeBookings, timed } from './step-system-calls.ts'

/** Each returns milliseconds for one round of its work. */
export type StepSystemMethods = Record<
  'calls' | 'calls in a step' | 'run and calls' | 'run with calls',
  (forMs: number) => Promise<number>
>

const { home, isByName } = childArgument<{ home: string; isByName: boolean }>()
const system = await join({ home })
await system.serve(Ledger, { add: (cents, { state }) => void (state.sum += cents) })
const work = defineWork('bookings', { empty, once, timed })
if (isByName) await system.serve(work)
const functions = isByName
  ? system.open(work)
  : system.import<typeof import('./step-system-calls.ts')>(new URL('./step-system-calls.ts', import.meta.url))

async function msEach(forMs: number, round: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  let count = 0
  for (; performance.now() < startMs + forMs; count++) await round()
  return (performance.now() - startMs) / count
}

const methods: StepSystemMethods = {
  calls: (forMs) => timeBookings(system, forMs),
  'calls in a step': async (forMs) => await (await functions.timed.start(forMs)).result(),
  'run and calls': (forMs) =>
    msEach(forMs, async () => {
      await (await functions.empty.start()).result()
      await book(system)
    }),
  'run with calls': (forMs) => msEach(forMs, async () => await (await functions.once.start()).result()),
}

answer(methods, () => system.close())
