/** The values, services and topic of the project that 0.1.1 stored. Its durable functions are modules inside the archives. */
import { createHash } from 'node:crypto'
import { defineService, defineTopic, type System } from 'cardumen'
import { z } from 'zod'
import { forever } from '../application.ts'

/** Over the 64 KiB of a row, and easy to compress. */
export const largeText = (label: string): string =>
  Array.from({ length: 100 }, (_, line) => `${label} ${line}`.padEnd(1_000, '.')).join('\n')
/** More than two blocks of 1 MiB. */
export const largeBytes = (): Uint8Array => Uint8Array.from({ length: 2_200_000 }, (_, index) => (index >> 14) & 255)
export const sha256 = (bytes: Uint8Array | string): string => createHash('sha256').update(bytes).digest('hex')
export const oddName = 'Shot 9.41\u202fAM n\u0303.txt '
/** Every kind of value that can be stored. */
export const values = {
  text: 'año 🐟',
  nothing: null,
  missing: undefined,
  numbers: [0, -1, 2 ** 53 - 1, 0.1, Infinity],
  big: [5n, 2n ** 80n],
  date: new Date(1e12),
  bytes: Uint8Array.of(0, 255),
  floats: Float64Array.of(1.5),
  map: new Map([[1, new Set(['a'])]]),
}

/** The functions of the stored `work.ts` that the test starts again. */
export type Work = {
  echo: (value: unknown) => Promise<unknown>
  job: (queue: string, name: string) => string
}

export const Orders = defineTopic('orders', z.object({ id: z.int(), note: z.string().optional() }), forever)
export const Thumbs = defineService('thumbs', { make: { input: z.string(), output: z.string() } })
export const Prices = defineService('prices', {
  of: { right: 'read', input: z.string(), output: z.int() },
  set: { right: 'modify' },
})

const state = z.object({ balance: z.number().default(0), rung: z.int().default(0), notes: z.unknown().default(null) })
export const Account = defineService(
  'account',
  {
    get: { output: state, reads: true },
    pay: { input: z.number(), output: z.number() },
    note: { input: z.unknown() },
    remind: { input: z.number() },
    ring: {},
  },
  { state, keyRetentionMs: Infinity },
)

/** The objects whose alarm has called this process. */
export const woken = new Set<string>()

export function serveAccounts(system: System) {
  return system.serve(Account, {
    get: (_, { state }) => state,
    pay: (sum, { state }) => (state.balance += sum),
    note: (notes, { state }) => void (state.notes = notes),
    remind: (delayMs, { setAlarm }) => setAlarm('ring', delayMs),
    ring: (_, { state, path }) => {
      woken.add(path)
      return void state.rung++
    },
  })
}

/** Stored after one migration, opened with two: only the second may be applied. */
export async function serveMeter(system: System) {
  const state = z.object({ units: z.int().default(0) })
  const steps = [1_000, 10].map((factor) => (old: { units: number }) => ({ units: old.units * factor }))
  const Meter = defineService(
    'meter',
    { add: { input: z.int(), output: z.int() } },
    { state, migrations: steps, replicated: true },
  )
  await system.serve(Meter, { add: (units, { state }) => (state.units += units) })
  return system.open(Meter, '/meters/gas')
}

/** What the writer noted for its reader, in `kept.json`. */
export interface Kept {
  readonly writtenAtMs: number
  readonly tokens: { readonly lock: number; readonly semaphore: number; readonly leader: number }
  readonly capabilities: Readonly<Record<'reader' | 'revoked' | 'nameless' | 'replaced' | 'thumbs', string>>
  readonly runs: Readonly<
    Record<string, { readonly startedAtMs: number; readonly endedAtMs?: number; readonly wakeAtMs?: number }>
  >
  readonly lastTick: string
  readonly digest: string
  readonly etag: string
  readonly password: string
  readonly invitation: string
  readonly revokedInvitation: string
}
