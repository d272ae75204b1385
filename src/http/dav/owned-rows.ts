/** Rows that a gateway keeps about a file or folder, and removes when that object is gone. */
import { entriesAt } from '../../kernel/engine-rows.ts'
import type { Engine, Entry } from '../../platform/engine.ts'

const rowsPerPage = 100

/** Removes the rows whose owners no longer exist. Any number of gateways may do that at once. */
export async function sweepRows(engine: Engine, prefix: string, ownerOf: (row: Entry) => string): Promise<void> {
  for (let after = prefix, more = true; more;) {
    const page = await engine.list(prefix, { after, entriesMax: rowsPerPage })
    const owners = await entriesAt(engine, [...new Set(page.entries.map(ownerOf))])
    const present = new Set(owners.map(({ key }) => key))
    for (const row of page.entries) {
      if (!present.has(ownerOf(row))) await engine.delete(row.key)
      after = row.key
    }
    more = page.more
  }
}
