/** The workflows. SQL starts them, so each argument has a schema. */
import { checked, defineWork, reportProgress, step } from 'cardumen'
import pg from 'pg'
import { z } from 'zod'

/** A function that is frozen between its calls must not count on an idle connection. */
const pool = new pg.Pool({ connectionString: process.env['DATABASE_URL'], maxUses: 1 })
const unreviewedCentsMax = 10_000

/** An id comes as text, since JavaScript cannot hold every bigint. */
const Expense = z.object({ id: z.string(), cents: z.number().int().positive(), pages: z.number().int().min(1) })
const Decision = z.object({ isApproved: z.boolean() })

/** Whatever crashes, the row is added once. */
function book(name: string, subject: string, text: string): Promise<void> {
  return step.transaction(name, pool, async (transaction) => {
    await transaction.query('insert into entries (subject, text) values ($1, $2)', [subject, text])
  })
}

const pay = checked([Expense], ({ id, cents }) => book('pay', id, `paid ${cents}`))

const review = checked([Expense], async (expense) => {
  for (let page = 1; page <= expense.pages; page++) {
    await book('scan', expense.id, `scanned page ${page}`)
    reportProgress({ scanned: page, of: expense.pages })
  }
  await step.sleep('time to withdraw it', 1_000)
  if (expense.cents > unreviewedCentsMax && !(await step.receive('decision', Decision)).isApproved) return 'declined'
  await step.call('payment', pay, expense)
  return 'paid'
})

const remind = checked([z.string()], (team) => book('remind', team, 'reminded'))

function closeDay({ plannedAtMs }: { plannedAtMs: number }): Promise<void> {
  return book('close', new Date(plannedAtMs).toISOString(), 'day closed')
}

export const expenses = defineWork(
  'expenses',
  { review, pay, remind, closeDay },
  {
    defaults: { steps: { attempts: 5 }, functions: { review: { fromArguments: { key: 'expense-{0.id}' } } } },
  },
)
