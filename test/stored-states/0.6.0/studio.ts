/** The application that uses what 0.6.0 added. */
import { type CardumenError, defineService, defineWork, step, type System } from 'cardumen'
import { z } from 'zod'
import { forever, phase, ran, word } from '../application.ts'

/** What the writer has seen, in /before.json and /after.json. */
export interface Before {
  readonly photos: string
  readonly password: string
  readonly changedFromMs: number
  readonly changedToMs: number
}
export interface After {
  readonly photos: string
  readonly password: string
  readonly done: number[]
  readonly held: number[]
  readonly blocked: number
}

export class Declined extends Error {}
export const jobsCount = 200
/** No two versions share bytes. */
export const versionOf = (number: number): string => ''.padEnd(20_000, `version ${number} `)
const shared = (film: string) => step.with({ key: `encode-${film}`, onConflict: 'use-existing' })

export const studio = defineWork(
  'studio',
  {
    invoice: (order: { tenant: string; number: number; note?: string }) => order.note,
    encode: async (film: string): Promise<string> => {
      await step('begin', () => void ran.push(`encode ${film}`))
      return word()
    },
    publish: (film: string): Promise<string> => shared(film).call('encode', studio.encode, film),
    twice: (film: string): Promise<string[]> =>
      Promise.all(['one', 'two'].map((name) => shared(film).call(name, studio.encode, `${film} ${name}`))),
    job: (name: string) => void ran.push(name),
    pay(): void {
      throw new Declined('No funds.')
    },
    mark: ({ cause }: CardumenError) => void ran.push(`marked ${cause instanceof Declined}`),
    report() {},
  },
  {
    errors: { Declined },
    defaults: {
      ...forever,
      functions: {
        invoice: {
          queue: '/queues/own',
          onConflict: 'use-existing',
          fromArguments: { key: 'invoice-{0.tenant}-{0.number}' },
        },
        pay: { onFailure: 'mark' },
        mark: { queue: '/queues/own' },
      },
    },
  },
)
export const scheduleReport = (system: System, pattern: string) =>
  system.schedule('/schedules/report', pattern, system.open(studio).report, { missed: 'none' })

/** In the writer's worker, one job blocks the thread for good, so the jobs that it holds stay held. */
export const backlog = defineWork(
  'backlog',
  {
    send(number: number): void {
      ran.push(`send ${number}`)
      if (phase.isWriting && number === 101) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    },
  },
  { defaults: { ...forever, queue: '/queues/backlog' } },
)

export const Till = defineService(
  'till',
  { pay: { input: z.record(z.string(), z.number()), output: z.number() } },
  { state: z.object({ calls: z.number().default(0) }), keyRetentionMs: Infinity },
)
export const serveTills = (system: System) => system.serve(Till, { pay: (_, { state }) => ++state.calls })
