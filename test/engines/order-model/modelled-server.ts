/**
 * As much of PostgreSQL as the order of commits depends on, as plain data.
 *
 * A statement sees the committed rows and its transaction's own. Locks last until the transaction ends. Sequences ignore
 * transactions. The write-ahead log (WAL) has sequences and commits in the order in which they happened, and a recovery
 * keeps a prefix of it.
 */

export interface Run {
  readonly state: 'ready' | 'running' | 'done'
  readonly version: number
  /** These two serve only the checks: the version that the writer has seen, and its transaction. */
  readonly replaces: number
  readonly xid: number
}

export interface LogRow {
  readonly version: number
  readonly calmSince: number
  readonly isAsync: boolean
  readonly marks: readonly string[]
}

export interface Lane {
  readonly floor: number
  readonly isParked: boolean
}

/** A row of each table. The key of a run is also its age. */
interface Rows {
  runs: Run
  /** There is one lane, with the key 0. */
  lanes: Lane
  log: LogRow
  /** Whether the client's offer is idle. */
  offers: boolean
  /** The mark that the client waits for. */
  waits: string
  /** The run that has ended with this version. */
  endings: number
  /** There is one at most, with the key 0. */
  gaps: { readonly after: number; readonly afterRecord: number; readonly before: number }
  /** The number of the client's latest fence. */
  fences: number
}

export type Table<Name extends keyof Rows> = Record<number, Rows[Name]>
export type Tables = { [Name in keyof Rows]?: Table<Name> }
export type Locks = Readonly<Record<string, 'shared' | 'exclusive'>>

interface Transaction {
  xid?: number
  locks: Locks
  writes: Tables
}

interface WalRecord {
  readonly xid: number
  readonly versions?: number
  readonly lastTicket?: number
  readonly commit?: Tables
}

export interface Server {
  tables: Tables
  /** By session. */
  transactions: Record<number, Transaction>
  lastDrawn: number
  /** `nextval` writes no WAL up to this version. */
  loggedVersions: number
  lastTicket: number
  /** A recovery gives it a value that it has never had. */
  stamp: number
  /** Unset unless a recovery is still to come. Most scenarios have none, and far fewer states without it. */
  wal?: { records: WalRecord[]; flushed: number; readonly base: Tables } | undefined
  /** Transactions get distinct ids only if this is set. */
  nextXid?: number
  committedXids: Record<number, true>
  hasRecovered: boolean
}

const versionsLoggedAhead = 32

export function newServer(tables: Tables, mayRecover: boolean): Server {
  return {
    tables,
    transactions: {},
    lastDrawn: 1,
    loggedVersions: 1,
    lastTicket: 0,
    stamp: 0,
    ...(mayRecover && { wal: { records: [], flushed: 0, base: tables }, nextXid: 1 }),
    committedXids: { 0: true },
    hasRecovered: false,
  }
}

/** The server after a crash or a failover that has kept so many records. It reuses the transaction ids above theirs. */
export function recovered({ wal }: Server, kept: number): Server {
  const server = { ...newServer(wal?.base ?? {}, false), nextXid: 1, hasRecovered: true, stamp: -1_000 }
  for (const { xid, versions, lastTicket, commit } of wal?.records.slice(0, kept) ?? []) {
    server.nextXid = Math.max(server.nextXid, xid + 1)
    server.lastDrawn = versions ?? server.lastDrawn
    server.lastTicket = lastTicket ?? server.lastTicket
    if (commit === undefined) continue
    server.tables = merged(server.tables, commit)
    server.committedXids[xid] = true
  }
  return server
}

function merged(tables: Tables, writes: Tables): Tables {
  const result: Record<string, object> = { ...tables }
  for (const [name, rows] of Object.entries(writes)) result[name] = { ...result[name], ...rows }
  return result
}

/** The server as one connection sees it. */
export class Session {
  readonly server: Server
  readonly #id: number

  constructor(server: Server, id: number) {
    this.server = server
    this.#id = id
  }

  get #transaction(): Transaction {
    return (this.server.transactions[this.#id] ??= { locks: {}, writes: {} })
  }

  get writes(): Tables {
    return this.server.transactions[this.#id]?.writes ?? {}
  }

  /** Unset until the transaction has written. */
  get xid(): number | undefined {
    return this.server.transactions[this.#id]?.xid
  }

  select<Name extends keyof Rows>(name: Name): Table<Name> {
    return { ...this.server.tables[name], ...this.writes[name] }
  }

  /** The row is invisible to others until the commit. */
  write<Name extends keyof Rows>(name: Name, key: number, row: Rows[Name]): void {
    this.assignXid()
    this.#transaction.writes = merged(this.writes, { [name]: { [key]: row } })
  }

  /** The caller is about to write, so the WAL gets a record with the id. */
  assignXid(): number {
    const { server } = this
    if (this.#transaction.xid === undefined) {
      this.#transaction.xid = server.nextXid === undefined ? 0 : server.nextXid++
      server.wal?.records.push({ xid: this.#transaction.xid })
    }
    return this.#transaction.xid
  }

  canLock(locks: Locks): boolean {
    for (const [id, other] of Object.entries(this.server.transactions))
      for (const name in locks) {
        const held = Number(id) === this.#id ? undefined : other.locks[name]
        if (held !== undefined && (held === 'exclusive' || locks[name] === 'exclusive')) return false
      }
    return true
  }

  tryLock(locks: Locks): boolean {
    if (!this.canLock(locks)) return false
    for (const [name, mode] of Object.entries(locks))
      if (this.#transaction.locks[name] !== 'exclusive')
        this.#transaction.locks = { ...this.#transaction.locks, [name]: mode }
    return true
  }

  nextVersion(): number {
    const { server } = this
    server.lastDrawn++
    if (server.wal !== undefined && server.lastDrawn > server.loggedVersions) {
      server.loggedVersions = server.lastDrawn + versionsLoggedAhead
      server.wal.records.push({ xid: this.assignXid(), versions: server.loggedVersions })
    }
    return server.lastDrawn
  }

  setLastTicket(lastTicket: number): void {
    const xid = this.assignXid()
    this.server.lastTicket = lastTicket
    this.server.wal?.records.push({ xid, lastTicket })
  }

  /** `pg_xact_status`: a transaction has aborted if it has begun, and has neither committed nor is running. */
  hasAborted(xid: number): boolean {
    const { nextXid = 0, committedXids, transactions } = this.server
    return xid < nextXid && !(xid in committedXids) && Object.values(transactions).every((open) => open.xid !== xid)
  }

  /** A transaction that has not written waits for no disk. */
  commit(isAsync: boolean): void {
    const { server, xid, writes } = this
    this.rollBack()
    if (xid === undefined) return
    server.tables = merged(server.tables, writes)
    server.committedXids[xid] = true
    server.wal?.records.push({ xid, commit: writes })
    if (!isAsync) this.flush()
  }

  rollBack(): void {
    delete this.server.transactions[this.#id]
  }

  flush(): void {
    const { wal } = this.server
    if (wal !== undefined) wal.flushed = wal.records.length
  }
}
