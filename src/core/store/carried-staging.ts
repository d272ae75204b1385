/** The staged rows that a migration or a restore has carried into an engine without a `Staging` of its own. */
import { concatBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { fromUtf8Lenient } from '../../base/text.ts'
import { asRead, entriesOf, pagesOf } from '../../kernel/engine-rows.ts'
import { type Engine, type Entry, operationsPerTransactionMax } from '../../platform/engine.ts'
import { carriedPrefix, type CommittedRow, isFullPage, positionMax, type Staging } from '../../platform/staging.ts'

const rowsPerRead = 256

/** No row is ever added. */
export function carriedStaging(engine: Engine): Staging {
  const refuse = (): Promise<never> =>
    Promise.reject(new CardumenError('transaction-refused', 'Only a system in PostgreSQL can stage writes.'))
  const extent: Staging['extent'] = async (upTo) => {
    const found = { count: 0, last: 0 }
    for await (const { entries } of pagesOf(engine, carriedPrefix))
      for (const { position } of entries.map(rowOf).filter((row) => row.position <= upTo)) {
        found.count++
        found.last = position
      }
    return found
  }
  return {
    rowsPerRead,
    isInUse: true,
    checkUse: refuse,
    addIn: refuse,
    hasSqlStartIn: refuse,
    add: refuse,
    endedAmong: refuse,
    lastPosition: refuse,
    onRows: () => undefined,
    async read(among = [[0, positionMax]]) {
      const rows: CommittedRow[] = []
      for await (const { entries } of pagesOf(engine, carriedPrefix))
        for (const row of entries.map(rowOf)) {
          if (!among.some(([first, last]) => row.position >= first && row.position <= last)) continue
          rows.push({ ...row, value: (await engine.encryption?.decrypt(row.value)) ?? row.value })
          if (isFullPage({ rowsPerRead }, rows)) return rows
        }
      return rows
    },
    async rewrite(rows) {
      const values = new Map(rows.map(({ id, value }) => [id, engine.encryption?.encrypt(value) ?? value]))
      for await (const entry of entriesOf(engine, carriedPrefix)) {
        const { key, value: stored } = entry
        const next = values.get(rowOf(entry).id)
        if (next === undefined) continue
        const value = concatBytes([stored.subarray(0, stored.indexOf(0) + 1), next])
        await engine.transact({ conditions: [asRead(key, entry)], then: [{ kind: 'put', key, value }] })
      }
    },
    async remove(ids) {
      const left = new Set(ids)
      for await (const { entries } of pagesOf(engine, carriedPrefix)) {
        const keys = entries.filter((entry) => left.delete(rowOf(entry).id)).map(({ key }) => key)
        while (keys.length > 0)
          await engine.transact({
            then: keys.splice(0, operationsPerTransactionMax).map((key) => ({ kind: 'delete', key })),
          })
        if (left.size === 0) return
      }
    },
    extent,
    count: async () => (await extent(positionMax)).count,
  }
}

function rowOf({ key, value }: Entry): CommittedRow {
  const end = value.indexOf(0)
  const id = key.slice(key.indexOf('/', carriedPrefix.length) + 1)
  const position = Number.parseInt(key.slice(carriedPrefix.length), 10)
  return { id, position, partition: decodeURI(fromUtf8Lenient(value, 0, end)), value: value.subarray(end + 1) }
}
