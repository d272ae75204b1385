/** The whole worker. Export it from a cron route or a Lambda, or call it in a Job, as `work.ts` does. */
import { join, type System, type WorkedOff } from 'cardumen'
import { expenses } from './expenses.ts'

export async function serveExpenses(system: System): Promise<void> {
  await system.serve(expenses, { concurrency: 10 })
  await system.schedule('/schedules/nightly', '0 3 * * *', system.open(expenses).closeDay)
}

export async function handler(): Promise<WorkedOff> {
  await using system = await join({ engine: process.env['DATABASE_URL'] })
  await serveExpenses(system)
  const answer = await system.workOff({ forMs: 50_000 })
  if (answer.stillRunning === undefined) return answer
  // Another call repeats these steps. If this process were frozen and used again, they would overwrite its work.
  console.error('These steps have ignored their signals, so the process ends:', answer.stillRunning)
  process.exit(1)
}
