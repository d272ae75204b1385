/**
 * Real memory as seen by a register program: numbered registers that hold whole numbers and start as 0. For the threads
 * of one process they are words of a SharedArrayBuffer; for processes, see `register-file.ts`.
 *
 * A read or a write is a single access. Whether it is atomic depends on the memory; the bakery only needs a read that
 * overlaps no write to return the last value written. `Atomics.load` and `Atomics.store` are single reads and writes in
 * an order that all threads agree on. Plain reads would not work: the compiler may move them out of a loop that waits
 * for a change.
 */
import { checkNumber } from '../../base/option-checks.ts'
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'

/** Numbered words that several parties read and write. */
export interface Registers {
  /** Number of registers. */
  readonly count: number
  /** The largest number that a register can hold. */
  readonly valueMax: number
  read(register: number): number
  write(register: number, value: number): void
  /** Atomic; returns the previous value. Omitted if the memory does not support it. */
  exchange?(register: number, value: number): number
  /** Atomic; returns the previous value. Omitted if the memory does not support it. */
  add?(register: number, value: number): number
}

/** @throws CardumenError `out-of-bounds` */
export function assertRegister({ count }: Pick<Registers, 'count'>, register: number): void {
  if (Number.isInteger(register) && register >= 0 && register < count) return
  throw new CardumenError(
    'out-of-bounds',
    `There is no register ${literalOf(register)}; valid registers are 0 to ${count - 1}.`,
  )
}

/** Registers in shared memory, which threads share. */
export class SharedRegisters implements Registers {
  readonly count: number
  readonly valueMax = 2 ** 31 - 1
  readonly buffer: SharedArrayBuffer
  readonly #words: Int32Array<SharedArrayBuffer>

  constructor(source: number | SharedArrayBuffer) {
    if (typeof source !== 'object') checkNumber('The number of registers', source, { kind: 'count' })
    this.buffer = typeof source === 'number' ? new SharedArrayBuffer(source * Int32Array.BYTES_PER_ELEMENT) : source
    this.#words = new Int32Array(this.buffer)
    this.count = this.#words.length
  }

  read(register: number): number {
    assertRegister(this, register)
    return Atomics.load(this.#words, register)
  }

  write(register: number, value: number): void {
    assertRegister(this, register)
    Atomics.store(this.#words, register, value)
  }

  exchange(register: number, value: number): number {
    assertRegister(this, register)
    return Atomics.exchange(this.#words, register, value)
  }

  add(register: number, value: number): number {
    assertRegister(this, register)
    return Atomics.add(this.#words, register, value)
  }

  /** Stores `value` if the register is 0. Returns the previous value. */
  claim(register: number, value: number): number {
    assertRegister(this, register)
    return Atomics.compareExchange(this.#words, register, 0, value)
  }
}
