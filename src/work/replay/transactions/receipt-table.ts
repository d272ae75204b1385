/**
 * The table that `step.transaction` creates in the program's own database. Each row is a *receipt*, which holds the
 * result of a step that has committed. `receipts.ts` writes them, and erasing a run's data has to find them too.
 */
import type { Query } from '../../../platform/sql-libraries.ts'

export const receiptTable = 'cardumen_steps.receipts'

/** The column `run`, as JSON. `labels` stand for the run's tags (`labelOf`), and are unset in older rows. */
export type ReceiptRun = readonly [key: string, startedAtMs: number, generation: number, labels?: readonly string[]]

export async function findReceiptTable(query: Query): Promise<{ readonly database: string; readonly exists: boolean }> {
  const [row] = await query(
    `select current_database()::text as database, (
       select relname::text from pg_class join pg_namespace space on space.oid = relnamespace
       where nspname = 'cardumen_steps' and relname = 'receipts') as name`,
  )
  return { database: row?.['database'] ?? '', exists: typeof row?.['name'] === 'string' }
}
