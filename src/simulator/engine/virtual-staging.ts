/**
 * The table of staged rows in the virtual engine's database, and the transactions of programs that write to it. As in
 * PostgreSQL, a row gets its position when it is added, and becomes visible when its transaction commits. Requests use the
 * client's connection, so they meet the engine's faults.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Transaction } from '../../platform/engine.ts'
import {
  type CommittedRow,
  positionMax,
  type Positions,
  sqlPartitionPrefix,
  type StagedRow,
  type Staging,
} from '../../platform/staging.ts'
import type { Connection, RemoteEnd } from './engine-connection.ts'

/** Smaller than the pages of PostgreSQL, so that a short run crosses many of them. */
const rowsPerRead = 32
const checkEveryMs = 2_000

/** What a program passes as the option `transaction`. */
export class VirtualTransaction {
  readonly id: string
  readonly #table: StagedTable
  readonly #rows: CommittedRow[] = []

  constructor(table: StagedTable, id: string) {
    this.#table = table
    this.id = id
  }

  get hasSqlCall(): boolean {
    return this.#rows.some(isFromSql)
  }

  add(row: StagedRow): void {
    this.#rows.push({ ...row, position: this.#table.drawPosition() })
  }

  commit(): void {
    this.#table.end(this.id, this.#rows)
  }

  rollBack(): void {
    this.#table.end(this.id, [])
  }
}

export class StagedTable {
  /** The committed rows, in the order of their positions. */
  rows: readonly CommittedRow[] = []
  /** While this is set, no member learns of rows by itself. A call that must see them still does. */
  isHeld = false
  readonly #open = new Set<string>()
  #position = 0
  #transactionCount = 0

  begin(): VirtualTransaction {
    const id = String(++this.#transactionCount)
    this.#open.add(id)
    return new VirtualTransaction(this, id)
  }

  get isUsed(): boolean {
    return this.#position > 0
  }

  /** Makes the transaction fail if its `ifNeverStaged` does not hold, which the run store cannot tell. */
  checked(transaction: Transaction): Transaction {
    const { conditions = [], runs = [] } = transaction
    if (!this.isUsed || !runs.some(({ ifNeverStaged }) => ifNeverStaged)) return transaction
    return { ...transaction, conditions: [...conditions, { kind: 'present', key: 'staged/never' }] }
  }

  drawPosition(): number {
    return ++this.#position
  }

  end(transaction: string, rows: readonly CommittedRow[]): void {
    this.#open.delete(transaction)
    this.rows = [...this.rows, ...rows].sort((left, right) => left.position - right.position)
  }

  hasEnded(transaction: string): boolean {
    return !this.#open.has(transaction)
  }
}

export class VirtualStaging implements Staging {
  readonly table: StagedTable
  readonly rowsPerRead: number = rowsPerRead
  isInUse: boolean | undefined
  readonly #server: RemoteEnd
  readonly #connection: Connection

  constructor(table: StagedTable, server: RemoteEnd, connection: Connection) {
    this.table = table
    this.#server = server
    this.#connection = connection
  }

  async checkUse(): Promise<boolean> {
    if (this.isInUse === true) return true
    const isUsed = await this.#ask(false, () => this.table.isUsed)
    return (this.isInUse ||= isUsed)
  }

  async addIn(transaction: unknown, row: StagedRow): Promise<string> {
    const open = this.#checkedTransaction(transaction)
    await this.#ask(true, () => open.add(row))
    this.isInUse = true
    return open.id
  }

  hasSqlStartIn(transaction: unknown): Promise<boolean> {
    return this.#ask(false, () => this.#checkedTransaction(transaction).hasSqlCall)
  }

  add(row: StagedRow): Promise<void> {
    return this.#ask(true, () => {
      if (this.table.rows.some(({ id }) => id === row.id)) return
      const transaction = this.table.begin()
      transaction.add(row)
      transaction.commit()
    })
  }

  endedAmong(transactions: readonly string[]): Promise<readonly string[]> {
    return this.#ask(false, () => transactions.filter((id) => !this.table.isHeld && this.table.hasEnded(id)))
  }

  read(among: readonly Positions[] = [[0, positionMax]]): Promise<readonly CommittedRow[]> {
    const isAsked = ({ position }: CommittedRow): boolean =>
      among.some(([first, last]) => position >= first && position <= last)
    return this.#ask(false, () => this.table.rows.values().filter(isAsked).take(rowsPerRead).toArray())
  }

  extent(upTo: number): Promise<{ readonly count: number; readonly last: number }> {
    return this.#ask(false, () => {
      const rows = this.table.rows.filter(({ position }) => position <= upTo)
      return { count: rows.length, last: rows.at(-1)?.position ?? 0 }
    })
  }

  lastPosition(): Promise<number> {
    return this.#ask(false, () => (this.table.isHeld ? 0 : (this.table.rows.at(-1)?.position ?? 0)))
  }

  rewrite(rows: readonly StagedRow[]): Promise<void> {
    const values = new Map(rows.map(({ id, value }) => [id, value]))
    return this.#ask(true, () => {
      this.table.rows = this.table.rows.map((row) => ({ ...row, value: values.get(row.id) ?? row.value }))
    })
  }

  remove(ids: readonly string[]): Promise<void> {
    return this.#ask(true, () => {
      this.table.rows = this.table.rows.filter(({ id }) => !ids.includes(id))
    })
  }

  count(): Promise<number> {
    return this.#ask(false, () => this.table.rows.length)
  }

  onRows(listener: () => void): void {
    const check = (): void => {
      if (this.#connection.end !== undefined) return
      if (this.table.rows.length > 0 && !this.table.isHeld) this.#connection.tell(listener)
      this.#server.time.after(checkEveryMs, check)
    }
    this.#server.time.after(checkEveryMs, check)
  }

  #checkedTransaction(transaction: unknown): VirtualTransaction {
    if (transaction instanceof VirtualTransaction && !this.table.hasEnded(transaction.id)) return transaction
    throw new CardumenError('transaction-refused', 'The transaction is not open.')
  }

  #ask<Result>(isWrite: boolean, execute: () => Result): Promise<Result> {
    return this.#connection.ask(isWrite, 0, (reply) => {
      const result = execute()
      reply(() => result)
    })
  }
}

function isFromSql({ partition }: StagedRow): boolean {
  return partition.startsWith(sqlPartitionPrefix)
}
