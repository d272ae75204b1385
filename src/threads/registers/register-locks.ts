/**
 * The classical locks on real memory: each has its own program for a customer, and all share the table of customers.
 *
 * | lock | customers | order | between processes |
 * |---|---|---|---|
 * | `BakeryLock` (Lamport, 1974) | any number | first come, first served | yes |
 * | `PetersonLock` (1981) | 2 | first come, first served | yes, in practice |
 * | `DekkerLock` (published by Dijkstra, 1965) | 2 | none | yes, in practice |
 * | `TicketLock` | any number | first come, first served | no |
 * | `TestAndSetLock` | any number | none | no |
 *
 * The first three need only single reads and writes. They cost a few accesses per possible customer, so they suit few
 * customers, and memory that offers nothing better; between threads of one process a `Lock` is faster and wakes its
 * waiters. Peterson's and Dekker's algorithms need more than a file guarantees: when both customers write `turn` at
 * once, one of the two values must remain, and no read may be torn. Aligned 8-byte accesses behave like that on the
 * machines we know.
 */
import { checkOptionNames } from '../../base/option-checks.ts'
import { bakery } from '../../protocols/shared-memory/bakery.ts'
import { dekker } from '../../protocols/shared-memory/dekker.ts'
import { peterson } from '../../protocols/shared-memory/peterson.ts'
import { testAndSet } from '../../protocols/shared-memory/test-and-set.ts'
import { ticket } from '../../protocols/shared-memory/ticket.ts'
import { pack, type Packed, type Shareable, type Unpack } from '../sending/shareable.ts'
import { CustomerTable, type RegisterLockOptions, type TableState } from './customer-table.ts'
import { type CustomerOptions, LockCustomer } from './lock-customer.ts'

/** The options of a lock that only threads can share. */
export type ForThreads = Pick<RegisterLockOptions, 'customers'> | TableState
/** The options of a lock for exactly two customers. */
export type ForTwo = Pick<RegisterLockOptions, 'processes'> | TableState

/** A lock whose algorithm uses only the operations of registers. */
export abstract class RegisterLock implements Shareable {
  readonly #table: CustomerTable
  readonly #kind: string

  /** @param kind - the key in `kinds.ts` */
  protected constructor(kind: string, table: CustomerTable) {
    this.#kind = kind
    this.#table = table
  }

  get customers(): number {
    return this.#table.customers
  }

  /**
   * Takes an identifier, from 1 on, for this thread or process. The returned object acquires and releases the lock.
   * @throws CardumenError `option-invalid`; `not-owner` if the identifier is taken
   */
  customer(identifier: number, options?: CustomerOptions): LockCustomer {
    checkOptionNames('customer', options ?? {}, ['onPhase'])
    return new LockCustomer(this.#table, identifier, options)
  }

  /**
   * Frees the identifier of a customer that is certainly dead, and resets its registers to 0 (Lamport's assumption), so
   * that the others can go on. A `TicketLock` or `TestAndSetLock` does not record who holds it, so it stays taken if
   * its holder has died. The death of a process is detected without this call.
   * @throws CardumenError `not-owner` if the process is alive
   */
  reset(identifier: number): void {
    this.#table.reset(identifier)
  }

  /** For a lock between processes: this process stops using it, and the process that created it also removes the file. */
  close(): void {
    this.#table.close()
  }

  [Symbol.dispose](): void {
    this.close()
  }

  [pack](): Packed {
    return { kind: this.#kind, state: this.#table.state }
  }
}

/** First come, first served, using only single reads and writes. */
export class BakeryLock extends RegisterLock {
  /**
   * Creates new registers, all 0, or uses those of a lock received from another thread or process.
   * @throws CardumenError `option-invalid`, `memory-too-small`; between processes `state-unwritable`, `disk-full`
   */
  constructor(options: RegisterLockOptions | TableState) {
    super('bakeryLock', new CustomerTable(bakery, options))
  }
}

/** For customers 1 and 2; first come, first served. */
export class PetersonLock extends RegisterLock {
  /** @throws CardumenError `memory-too-small`; between processes `state-unwritable`, `disk-full` */
  constructor(options: ForTwo = {}) {
    super('petersonLock', new CustomerTable(peterson, { ...options, customers: 2 }))
  }
}

/** For customers 1 and 2. It was the first correct algorithm, and keeps no order of arrival. */
export class DekkerLock extends RegisterLock {
  /** @throws CardumenError `memory-too-small`; between processes `state-unwritable`, `disk-full` */
  constructor(options: ForTwo = {}) {
    super('dekkerLock', new CustomerTable(dekker, { ...options, customers: 2 }))
  }
}

/**
 * Customers draw numbers from a shared counter, with one atomic addition each. A customer that has drawn a number
 * cannot give up, so there is no `timeoutMs` and no `signal`. A customer that dies blocks all those behind it.
 */
export class TicketLock extends RegisterLock {
  /** @throws CardumenError `option-invalid` */
  constructor(options: ForThreads) {
    super('ticketLock', new CustomerTable(ticket, options))
  }
}

/** One word that is set by an atomic exchange: the cheapest, but a customer may be overtaken forever. */
export class TestAndSetLock extends RegisterLock {
  /** @throws CardumenError `option-invalid` */
  constructor(options: ForThreads) {
    super('testAndSetLock', new CustomerTable(testAndSet, options))
  }
}

export const unpackBakeryLock: Unpack = (state: TableState) => new BakeryLock(state)
export const unpackPetersonLock: Unpack = (state: TableState) => new PetersonLock(state)
export const unpackDekkerLock: Unpack = (state: TableState) => new DekkerLock(state)
export const unpackTicketLock: Unpack = (state: TableState) => new TicketLock(state)
export const unpackTestAndSetLock: Unpack = (state: TableState) => new TestAndSetLock(state)
