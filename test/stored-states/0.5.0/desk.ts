/** The application that uses what 0.5.0 added. The writer had its release 1, and the reader has its release 2. */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { type CardumenError, defineService, defineWork, type FailedRun, step, type System } from 'cardumen'
import { z } from 'zod'
import { fails, forever, hangs, noted, phase, ran, word } from '../application.ts'

export const keyOf = (name: string): string => `trip.${name}`

async function timesOut({ key, signal }: { key: string; signal: AbortSignal }): Promise<string> {
  if (!phase.isWriting) return noted({ key })
  if (!signal.aborted) await once(signal, 'abort')
  throw signal.reason
}
const undone = { undo: (result: string) => noted({ key: `${result} undone` }) }
const ship = (order: { id: number; tenant: string }) => {
  ran.push(`ship ${order.id}`)
  return step.run.attempts
}
const load = (_file: string): void => {
  throw new Error('It is empty.')
}
async function mark(error: CardumenError, { key, functionName, args, carried }: FailedRun) {
  await step('first', () => ran.push(`handled ${key} first`))
  await step('second', () =>
    (key === keyOf('cut') ? hangs : noted)({
      key: `handled ${key} ${error.code} ${functionName}(${args.join()}) ${String(carried)}`,
    }),
  )
}
const fromArguments = { key: 'trip.ship-{0.id}', group: '{0.tenant}', tags: ['tenant:{0.tenant}'] } as const

/** Release 0 has no handler, and release 2 no limits. */
export const deskOf = (release: number) =>
  defineWork(
    'desk',
    { ship, load, mark, report: () => step.run.attempts },
    {
      defaults: {
        ...forever,
        functions: {
          ship: {
            attempts: 3 + release,
            queue: '/queues/desk',
            fromArguments,
            ...(release < 2 && { limits: { concurrency: 2 } }),
          },
          load: release === 0 ? {} : { onFailure: 'mark' },
          mark: { queue: '/queues/handlers' },
          report: { attempts: 3 + release, queue: `/queues/reports-${release}` },
        },
      },
    },
  )
/** The writer only named it. */
export const annex = defineWork(
  'annex',
  { ship, load, mark },
  {
    defaults: {
      ...forever,
      queue: '/queues/annex',
      functions: { ship: { fromArguments }, load: { onFailure: 'mark' } },
    },
  },
)

export const flows = defineWork(
  'flows',
  {
    job: () => noted(step.run),
    chain: (left: number): Promise<string> => (left === 0 ? word() : step.start('n', flows.chain, left - 1)),
    async sealed(): Promise<void> {
      await word().finally(() =>
        step.cleanup(async () => [
          await step('sweep', hangs),
          await step.start('started', flows.job),
          await step.call('called', flows.job),
        ]),
      )
    },
    async collect() {
      const items = [await step.receive('item', z.string())]
      await word()
      await step('flush', fails)
      return [step.run.key, ...items, await step.receive('item', z.string())]
    },
    async quote(repeatable: 'always' | 'later' | 'never') {
      await step('charge', noted, undone)
      await step('quote', timesOut, {
        ...(phase.isWriting && { timeoutMs: 50 }),
        repeatable: repeatable === 'always' || (repeatable === 'later' && !phase.isWriting),
      })
    },
    skips: () => word().catch(() => step('refund', noted)),
    rents: () =>
      step('rent', ({ attempt }) => (attempt === 1 ? sleep(1_500, attempt) : attempt), {
        timeoutMs: 1_000,
        attempts: 2,
        backoff: { initialMs: 1 },
        undo() {},
      }),
    refunds: async () => {
      await step('charge', noted)
      return step('ship', fails).catch(() => step('give back', noted))
    },
  },
  { cleanups: 'declared', defaults: forever },
)

/** Each release has edited the body. */
export const loopOf = (release: number) =>
  defineWork(
    'loop',
    {
      async edited() {
        const results = []
        while (results.length < 3) {
          results.push(await step('turn', [() => 'zero', () => 'one', () => 'two'][release]!))
          await word()
        }
        return results
      },
    },
    { defaults: forever },
  )

export const Account = defineService(
  'account',
  { pay: { input: z.number(), output: z.number() } },
  { state: z.object({ balance: z.number().default(0) }) },
)
export const serveAccounts = (system: System) =>
  system.serve(Account, { pay: (sum, { state }) => (state.balance += sum) })
