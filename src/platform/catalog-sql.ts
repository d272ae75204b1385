/**
 * Keeps SQL for PostgreSQL independent of `search_path`. Any schema on that path can replace a built-in operator,
 * function, type or table, as the extension `intarray` does with `@>`.
 */

export const catalogPath = 'pg_catalog, pg_temp'
/** A statement that lasts to the end of its transaction, so it reaches no other client of a pooler. */
export const setCatalogPathSql: string = `set local search_path = ${catalogPath};`

/** These need no schema, and accept none. */
const keywords = '(?:any|array|bigint|coalesce|int|pg_catalog)\\b'
const builtInName = new RegExp(`(?<![.\\w])(?!${keywords})(?:\\w+(?=\\()|pg_\\w+|(?<=::)\\w+)`, 'g')
/** The `=` of an assignment follows `set` or a comma, and a column. */
const operator = /(?<!(?:\bset|,) \w+) (<>|[<>]=?|[=+-])(?=\s)/g

/**
 * Adds `pg_catalog` to the functions, casts, operators and system tables of a statement for the program's own session,
 * whose path must stay as it is. All operators then have the same precedence, so use parentheses. Avoid `in`, `nullif`
 * and `case x when`, which look up `=` without naming it.
 */
export function qualified(sql: string): string {
  return sql.replace(/'[^']*'|[^']+/g, (part) =>
    part.startsWith("'")
      ? part
      : part.replace(builtInName, 'pg_catalog.$&').replace(operator, ' operator(pg_catalog.$1)'),
  )
}
