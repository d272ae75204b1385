/** The part of the application that uses what 0.4.0 added. The other part is the shop of 0.3.0. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { defineWork, pinned, type RunDescription, step, type System } from 'cardumen'
import type pg from 'pg'
import { century, fails, forever, hangs, noted, phase, ran, word } from '../application.ts'

/** A run's description, with its steps and owed undos as texts. */
type Facts = Omit<RunDescription, 'steps'> & { readonly steps: string[]; readonly owed: string[] }

/** What the writer saw, in the file /kept.json of the system. */
export interface Kept {
  /** Each has only the fields that no later release may change in a resting run: its function, state, times, settings and relations. */
  readonly runs: Facts[]
  readonly search: { readonly cursor: string; readonly rest: string[] }
  readonly times: number[]
  readonly gateway?: { readonly invitation: string; readonly cart: string }
}

export async function factsOf(system: System, key: string): Promise<Facts> {
  const run = await system.runs.get(key).describe()
  const steps = run.steps.map(({ name, state }) => `${name} ${state}`)
  const owed = (run.owedUndos ?? []).map(({ step, reason }) => `${step} ${reason}`)
  return { ...run, steps, owed }
}

const times: number[] = []
export const oddKeys = ['trip ñ \\ 😀 %_', `trip ${'é'.repeat(2_000)}`, 'trip \0 nul']
const tenant = new AsyncLocalStorage<string | undefined>()
/** The application's own tables, which only the state on PostgreSQL has. */
export const ledger: { pool?: pg.Pool | undefined } = {}
type Body = (context: { key: string }) => string | Promise<string>
const failsThenHangs: Body = (context) => (ran.includes(context.key) ? hangs : fails)(context)
const timesOut = async ({ signal }: { signal: AbortSignal }): Promise<string> => {
  if (!signal.aborted) await once(signal, 'abort')
  throw signal.reason
}
/** An undo is noted with what it gets, and with its context. */
const undoBy = (body: Body) => (result: string) => body({ key: `${result} undone for ${tenant.getStore()}` })
const undone = { undo: undoBy(noted) }
const fail = () => step('ship', () => Promise.reject<string>(new Error('No stock.')))

export const trips = defineWork(
  'trips',
  {
    job: (name: string) => {
      ran.push(name)
      return `${name} for ${tenant.getStore()}`
    },
    wait: async () => `${await word()} for ${tenant.getStore()}`,
    owes: async () => {
      await step('a', noted, undone)
      await step('b', noted, { undo: undoBy(failsThenHangs) })
      return fail()
    },
    owingChild: (): Promise<string> => step.call('child', trips.owes),
    patient: async () => {
      await step('a', noted, {
        undo: undoBy(fails),
        undoOptions: { attempts: 2, backoff: { initialMs: century, maxMs: century } },
      })
      return fail()
    },
    /** Without `asks`, only the later code has an `undoUnknown`. */
    unknown: (asks: boolean) =>
      step('book', timesOut, {
        timeoutMs: 50,
        ...undone,
        undoOptions: { timeoutMs: 3_600_000 },
        ...((asks || !phase.isWriting) && { undoUnknown: undoBy(hangs) }),
      }),
    cutOff: async () => {
      await step('book', hangs, undone)
      return word()
    },
    stay: () => step('room', noted, undone),
    trip: async (hasUndo: boolean): Promise<string> => {
      await (hasUndo ? step.with(undone).call('hotel', trips.stay) : step.call('hotel', trips.stay))
      return word()
    },
    delivered: async () => {
      await step('a', noted, undone)
      await step.pointOfNoReturn()
      await step('b', noted, undone)
      return word()
    },
    order: async () => {
      await step('charge', noted, undone)
      await step('label', () => {})
      return word()
    },
    paid: async () => {
      await step('hold', noted, undone)
      await word()
      return step('ship', fails)
    },
    continues: async (): Promise<string> => {
      await step('a', noted, undone)
      return step.continueAs(trips.wait)
    },
    trial: pinned(() => word()),
    async clock() {
      const began = step.now()
      await step.sleep('nap', 100)
      times.splice(0, 2, began, step.now())
      await word()
      return [...times, step.now()]
    },
    async long() {
      const numbers = []
      for (let index = 0; index < 600; index++)
        numbers.push(
          await step('count', (context) => {
            noted(context)
            return index
          }),
        )
      await word()
      return numbers
    },
    async debit() {
      const pool = ledger.pool ?? assert.fail('This state has no database.')
      await step.transaction(
        'debit',
        pool,
        async (transaction) => {
          await transaction.query('insert into entries values (-5)')
          return 5
        },
        {
          undoTransaction: (transaction, amount) => transaction.query('insert into entries values ($1)', [amount]),
        },
      )
      await word()
    },
  },
  {
    cleanups: 'declared',
    defaults: forever,
    middleware: { carry: () => tenant.getStore(), execution: ({ carried }, next) => tenant.run(carried, next) },
  },
)

/** The writer never served it, and had other defaults than the reader. */
export const mailWith = (attempts: number) =>
  defineWork('mail', { send: () => step.run.attempts }, { defaults: { attempts, queue: '/queues/mail', ...forever } })
