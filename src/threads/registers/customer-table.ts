/**
 * The memory of one lock: its registers, and the identity of each customer.
 *
 *     threads:   thread of each customer | registers of the program                words of a SharedArrayBuffer
 *     processes: namespace | process of each customer | registers of the program   8 bytes each, in a file
 *
 * The identities are not part of the algorithm. They reveal when two threads take the same identifier, and let a
 * waiting customer find out that a process is dead. The registers of a dead process then count as 0 (Lamport's
 * assumption). They are not overwritten, because such a write could come too late, when another process has already
 * taken the identifier. Reading in a fixed order makes this safe: first the value, then the identity. A process takes
 * an identifier before it writes anything under it, so a value read before the dead process's identity belongs to that
 * process. Taking an identifier is not protected by the lock, and a file has no compare-and-set: if two processes take
 * the same free identifier at the same moment, neither is told.
 */
import { threadId } from 'node:worker_threads'
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { afterDeath, type Register, type RegisterProgram } from '../../protocols/shared-memory/register-program.ts'
import { hiddenLife, isCertainlyDead, lifeNamespace, ownLife, pidOfLife } from '../../os/process-life.ts'
import { RegisterFile } from './register-file.ts'
import { type Registers, SharedRegisters } from './shared-registers.ts'

/** The options of a lock that is made of registers. */
export interface RegisterLockOptions {
  /** Number of customers, each with an identifier from 1 on. */
  readonly customers: number
  /**
   * Makes the lock work between processes of this host, which share an in-memory file. `true` creates a new file; a
   * given one must have registers that are all 0 or already belong to this lock. Default: for threads of this process.
   */
  readonly processes?: boolean | RegisterFile
}

/** The form in which a lock is sent: with a buffer or a path to other threads, and only with a path to other processes. */
export type TableState =
  | { readonly customers: number; readonly buffer: SharedArrayBuffer }
  | { readonly customers: number; readonly path: string }

export class CustomerTable {
  readonly program: RegisterProgram
  readonly customers: number
  readonly layout: readonly Register[]
  readonly registers: Registers
  readonly #shared: SharedRegisters | undefined
  readonly #file: RegisterFile | undefined
  /** Index of the first customer's identity, and of the program's first register. */
  readonly #first: number
  readonly #base: number
  readonly #isFileOwn: boolean
  /** The number that identifies this process in the file. */
  readonly #life: number
  /** Whether this process can look up the processes named in the file. */
  readonly #canJudge: boolean
  /** By customer: the number of a process known to be dead. */
  readonly #dead = new Map<number, number>()

  /** @throws CardumenError `option-invalid` */
  constructor(program: RegisterProgram, source: RegisterLockOptions | TableState) {
    if (!('buffer' in source || 'path' in source))
      checkOptionNames(`The new ${program.name} lock`, source, ['customers', 'processes'])
    const { customers } = source
    checkCount(`The number of customers of ${program.name}`, customers, 1, program.customersMax)
    this.program = program
    this.customers = customers
    this.layout = program.registersOf(customers)
    const given = 'processes' in source && typeof source.processes === 'object' ? source.processes : undefined
    const isForProcesses =
      'path' in source || given !== undefined || ('processes' in source && source.processes === true)
    this.#isFileOwn = given === undefined
    if (isForProcesses && program.isIndivisible) throw needsInstruction(program)
    this.#first = isForProcesses ? 1 : 0
    this.#base = this.#first + customers
    const count = this.#base + this.layout.length
    if (isForProcesses) this.#file = given ?? new RegisterFile('path' in source ? source : { registers: count })
    else this.#shared = new SharedRegisters('buffer' in source ? source.buffer : count)
    this.registers = this.#file ?? (this.#shared as SharedRegisters)
    if (this.registers.count < count) {
      throw new CardumenError(
        'memory-too-small',
        `${program.name} needs ${count} registers, not ${this.registers.count}.`,
      )
    }
    const namespace = isForProcesses ? lifeNamespace() : 0
    if (isForProcesses && this.registers.read(0) === 0) this.registers.write(0, namespace)
    this.#canJudge = namespace !== 0 && this.registers.read(0) === namespace
    // If the other processes cannot look this one up, they must not take it for dead.
    this.#life = this.#canJudge ? ownLife() : hiddenLife()
  }

  get state(): TableState {
    const { customers } = this
    if (this.#file !== undefined) return { customers, path: this.#file.path }
    return { customers, buffer: (this.#shared as SharedRegisters).buffer }
  }

  /** The index of one of the program's registers. */
  indexOf(register: number): number {
    return this.#base + register
  }

  /** Makes this thread or process the given customer. @throws CardumenError `option-invalid`, `not-owner` */
  claim(customer: number): void {
    checkCount('The customer', customer, 1, this.customers)
    if (this.#shared !== undefined) {
      const other = this.#shared.claim(this.#first + customer - 1, threadId + 1)
      if (other !== 0) throw taken(customer, `thread ${other - 1}`)
      return
    }
    const [own, known] = [this.#life, this.#lifeOf(customer)]
    // Another thread of this process has it, or a process with the same pid in another namespace.
    if (known === own) throw taken(customer, 'this process')
    if (known !== 0 && !this.#isDeadLife(known)) throw taken(customer, `process ${pidOfLife(known)}`)
    this.registers.write(this.#first + customer - 1, own)
    if (known !== 0) this.#clear(customer)
  }

  /** Frees the identifier of a customer, which must be outside. */
  unclaim(customer: number): void {
    this.registers.write(this.#first + customer - 1, 0)
  }

  /** See `reset` of the locks. @throws CardumenError `option-invalid`, `not-owner` */
  reset(customer: number): void {
    checkCount('The customer', customer, 1, this.customers)
    const life = this.#file === undefined ? 0 : this.#lifeOf(customer)
    // The other processes detect the death themselves, and a write here could come too late.
    if (life !== 0 && this.#isDeadLife(life)) return
    if (life !== 0 && life !== this.#life && this.#canJudge) throw taken(customer, `process ${pidOfLife(life)}`)
    this.#clear(customer)
    this.unclaim(customer)
  }

  /** The value of a register, or 0 if its owner is known to be dead. */
  read(register: number): number {
    const value = this.registers.read(this.#base + register)
    const owner = this.layout[register]?.owner
    if (value === 0 || owner === undefined || this.#dead.size === 0) return value
    const dead = this.#dead.get(owner)
    return dead !== undefined && this.#lifeOf(owner) === dead ? 0 : value
  }

  /** Checks whether `customer` is dead. If so, returns what the register counts as; otherwise undefined. */
  readIfDead(register: number, customer: number): number | undefined {
    const layout = this.layout[register]
    if (!this.#canJudge || layout === undefined) return undefined
    const value = this.registers.read(this.#base + register)
    const life = this.#lifeOf(customer)
    if (!this.#isDeadLife(life)) return undefined
    this.#dead.set(customer, life)
    return afterDeath(layout, value, customer)
  }

  close(): void {
    if (this.#isFileOwn) this.#file?.close()
  }

  #clear(customer: number): void {
    this.layout.forEach((register, index) => {
      const value = this.registers.read(this.#base + index)
      const cleared = afterDeath(register, value, customer)
      if (cleared !== value) this.registers.write(this.#base + index, cleared)
    })
  }

  #lifeOf(customer: number): number {
    return this.registers.read(this.#first + customer - 1)
  }

  #isDeadLife(life: number): boolean {
    return this.#canJudge && isCertainlyDead(life)
  }
}

function needsInstruction({ name }: RegisterProgram): CardumenError {
  return new CardumenError(
    'option-invalid',
    `${name} needs atomic read-and-write instructions, which do not exist for files shared by processes.`,
    { hint: 'Use a BakeryLock, which only needs single reads and writes.' },
  )
}

function taken(customer: number, by: string): CardumenError {
  return new CardumenError('not-owner', `Customer ${customer} of the lock is already taken by ${by}.`, {
    hint: 'Use a different identifier for each; reset(identifier) frees the identifier of a thread that has ended.',
  })
}
