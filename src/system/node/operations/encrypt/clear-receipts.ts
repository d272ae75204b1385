/** Encrypts the receipts of `step.transaction` that an existing system has in the engine's own database. */
import { qualified } from '../../../../platform/catalog-sql.ts'
import { type Encryption, encryptedStart } from '../../../../platform/encryption.ts'
import type { Engine } from '../../../../platform/engine.ts'
import type { Query } from '../../../../platform/sql-libraries.ts'
import { findReceiptTable, receiptTable } from '../../../../work/replay/transactions/receipt-table.ts'

const receiptsPerPage = 1_000
/** A page ends with the receipt that passes this size. */
const pageBytes = 8 * 2 ** 20

const pageSql = `select id, encode(result, 'hex') as result from (
    select id, result, sum(length(result)) over earlier as bytes_before from (
      select id, result from ${receiptTable}
      where system = $1::text and id > $2::text and encode(substr(result, 1, ${encryptedStart.length}), 'hex') <> $3::text
      order by id limit ${receiptsPerPage}) clear
    window earlier as (order by id rows unbounded preceding exclude current row)) page
  where coalesce(bytes_before, 0) < ${pageBytes} order by id`
const updateSql = `update ${receiptTable} as receipt set result = decode(changed.result, 'hex')
  from (select unnest(string_to_array($1::text, ' ')) as id, unnest(string_to_array($2::text, ' ')) as result) changed
  where receipt.id = changed.id`

/** @throws what the database throws, such as a refusal if the table belongs to another role. */
export async function encryptReceipts(engine: Engine, onEncrypted: (count: number) => void): Promise<void> {
  const { query: queryOfEngine, systemId } = engine
  if (queryOfEngine === undefined) return
  const query: Query = (sql, values) => queryOfEngine(qualified(sql), values)
  if (!(await findReceiptTable(query)).exists) return
  const encryption = engine.encryption as Encryption
  for (let after = ''; ;) {
    const rows = await query(pageSql, [systemId, after, encryptedStart.toHex()])
    if (rows.length === 0) return
    const ids = rows.map((row) => row['id'] as string)
    const results = rows.map((row) => encryption.encrypt(Uint8Array.fromHex(row['result'] as string)).toHex())
    await query(updateSql, [ids.join(' '), results.join(' ')])
    onEncrypted(rows.length)
    after = ids.at(-1) as string
  }
}
