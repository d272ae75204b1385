/**
 * Empties the receipts of `step.transaction` that the runs of an erasure have written. The row stays for a day with the
 * highest fence, so that a former owner which has not noticed its loss cannot commit its step again.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { qualified } from '../../../platform/catalog-sql.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Query } from '../../../platform/sql-libraries.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { labelOf } from '../../../core/contents/interface.ts'
import { findReceiptTable, type ReceiptRun, receiptTable } from '../../replay/transactions/receipt-table.ts'
import { runsMovedFrom } from '../state/moved-runs.ts'
import { readReceiptDatabases } from '../state/receipt-databases.ts'
import { ownerOfRun } from './erasure-notes.ts'
import type { ErasureScope } from './erasure-scope.ts'

const receiptsPerPage = 1_000
/** No run has this time, so the sweep of receipts removes the row. */
const noRun = JSON.stringify(['erased', -1, 0] satisfies ReceiptRun)

/** @param given - the program's databases. Undefined if it has not listed them. */
export async function eraseReceipts(
  scope: ErasureScope,
  owners: ReadonlySet<string>,
  given: readonly Query[] | undefined,
  guard: WriteGuard,
): Promise<void> {
  const { engine } = scope.parts.member
  const unreached = new Set(given === undefined ? await readReceiptDatabases(engine) : [])
  for (const query of [...(engine.query === undefined ? [] : [engine.query]), ...(given ?? [])]) {
    const own: Query = (sql, values) => query(qualified(sql), values)
    let name = query === engine.query ? "the engine's database" : 'a database of the program'
    try {
      const table = await findReceiptTable(own)
      if (!table.exists) continue
      name = table.database
      unreached.delete(name)
      await emptyReceipts(scope, owners, own, guard)
    } catch (error) {
      if (guard.isGivenUp || isCardumenError(error, 'closed')) throw error
      scope.leave({ kind: 'receipts', name, message: `Its table ${receiptTable} was not changed: ${messageOf(error)}` })
    }
  }
  const message = 'It has receipts of step.transaction. Pass it in the option "databases", or its URL with --database.'
  for (const name of unreached) scope.leave({ kind: 'receipts', name, message })
}

async function emptyReceipts(
  scope: ErasureScope,
  owners: ReadonlySet<string>,
  query: Query,
  guard: WriteGuard,
): Promise<void> {
  const { engine } = scope.parts.member
  const label = labelOf(scope.tag)
  const isErased = async (text: string): Promise<boolean> => {
    const [key, startedAtMs, , labels] = attempt(() => JSON.parse(text) as ReceiptRun) ?? []
    if (typeof key !== 'string' || !(labels?.includes(label) ?? owners.has(ownerOfRun(key)))) return false
    return !(await exists(engine, key, startedAtMs))
  }
  for (let after = ''; ;) {
    scope.onPiece(guard)
    const rows = await query(
      `select id, run from ${receiptTable} where system = $1::text and id > $2::text order by id limit ${receiptsPerPage}`,
      [engine.systemId, after],
    )
    const areErased = await Promise.all(rows.map((row) => isErased(row['run'] ?? '')))
    const ids = rows.flatMap((row, at) => (areErased[at] === true ? (row['id'] ?? []) : []))
    if (ids.length > 0)
      await query(
        `update ${receiptTable} set run = $2::text, result = null, fence = ${Number.MAX_SAFE_INTEGER}, checked_at = now()
         where id = any(string_to_array($1::text, ' '))`,
        [ids.join(' '), noRun],
      )
    if (rows.length < receiptsPerPage) return
    after = rows.at(-1)?.['id'] ?? ''
  }
}

/** A run that is left may still ask for its receipts, also after it has moved aside. */
async function exists(engine: Engine, key: string, startedAtMs: number | undefined): Promise<boolean> {
  if ((await engine.runs.read([key])).some(({ facts }) => facts.startedAtMs === startedAtMs)) return true
  for await (const moved of runsMovedFrom(engine, key))
    if (moved.some(({ row }) => row.startedAtMs === startedAtMs)) return true
  return false
}
