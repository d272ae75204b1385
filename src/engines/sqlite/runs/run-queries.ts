/**
 * A thin wrapper over SQLite's prepared statements. The run store, the tables that hold jobs and other durable runs,
 * executes its SQL through it. A row is returned as an array of its columns, which costs less than an object.
 */
import type { SQLInputValue, StatementSync } from 'node:sqlite'

export class Queries {
  readonly #statementOf: (sql: string) => StatementSync

  /** @param statementOf - returns a statement whose rows are lists. */
  constructor(statementOf: (sql: string) => StatementSync) {
    this.#statementOf = statementOf
  }

  row<Row extends readonly unknown[]>(sql: string, ...values: SQLInputValue[]): Row | undefined {
    return this.#statementOf(sql).get(...values) as Row | undefined
  }

  rows<Row extends readonly unknown[]>(sql: string, ...values: SQLInputValue[]): Row[] {
    return this.#statementOf(sql).all(...values) as unknown as Row[]
  }

  /** The first column of the first row. Undefined for NULL too. */
  value<Value>(sql: string, ...values: SQLInputValue[]): Value | undefined {
    return this.row<[Value | null]>(sql, ...values)?.[0] ?? undefined
  }

  /** Runs a query whose only column is JSON. Some versions of Node end a text at a NUL, so users' texts are read as JSON. */
  parsed<Item>(sql: string, ...values: SQLInputValue[]): Item[] {
    return this.rows<[string]>(sql, ...values).map(([json]) => JSON.parse(json) as Item)
  }

  /**
   * Yields the rows on demand. It reads them in pages of growing size, so that no statement stays open if the caller
   * stops early. The query must end with the clause `paged`.
   */
  *lazily<Row extends readonly unknown[]>(sql: string, ...values: SQLInputValue[]): Generator<Row, void> {
    let offset = 0
    for (;;) {
      const rowsMax = Math.max(2, offset)
      const rows = this.rows<Row>(sql, ...values, rowsMax, offset)
      yield* rows
      if (rows.length < rowsMax) return
      offset += rowsMax
    }
  }

  run(sql: string, ...values: SQLInputValue[]): void {
    this.#statementOf(sql).run(...values)
  }

  /** Like `run`. False if no row has changed. */
  change(sql: string, ...values: SQLInputValue[]): boolean {
    return this.#statementOf(sql).run(...values).changes > 0
  }

  /** Returns the id of the new row. */
  insert(sql: string, ...values: SQLInputValue[]): number {
    return Number(this.#statementOf(sql).run(...values).lastInsertRowid)
  }
}

/** Without the plus, SQLite plans the statement again whenever the parameter is bound. */
export const limited = 'LIMIT +?'
export const paged = 'LIMIT +? OFFSET +?'
/** The placeholder for a blob parameter. The driver may bind an empty byte array as NULL, and this turns it back. */
export const bytesParameter = "coalesce(?, x'')"

/** The value for `limited`, also for Infinity. */
export function limitOf(rowsMax: number): number {
  return Math.min(rowsMax, Number.MAX_SAFE_INTEGER)
}
