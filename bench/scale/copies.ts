/** The SQL that describes the copies of the originals, on both databases. */
import { keyOf, ORIGINALS } from './originals.ts'

/** The copies ended evenly over this time, so none expires during the bench. */
export const SPAN_MS = 6 * 86_400_000

/**
 * A query with a row for each copy. As in most programs, a key begins with the kind of its job, and continues with an id
 * in no order. The ids of the rows are negative, which those of real runs never are.
 * @param numbers - a table whose column `n` counts from 1 to `total`.
 */
export function copiesSql(numbers: string, total: number): string {
  const choice = (textOf: typeof keyOf): string =>
    `case ${ORIGINALS.map((each) => `when ${each.when} then '${textOf(each)}'`).join(' ')} end`
  return `select ${choice(keyOf)} as original, n - total - 1 as id, (total - n) * ${SPAN_MS} / total as age_ms,
      ${choice(({ name }) => `${name}-`)} || (1000000000 + n * 2654435761 % 4294967296) as key
    from ${numbers}, (select ${total} as total) as size`
}

/** The value of a column in a copy, from the rows `copy` and `original`. */
export function copiedValueSql(column: string): string {
  if (column === 'id' || column === 'run') return 'copy.id'
  if (column === 'key') return 'copy.key'
  return column.endsWith('_ms') ? `original."${column}" - copy.age_ms` : `original."${column}"`
}
