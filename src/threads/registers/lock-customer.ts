/**
 * One customer of a lock: executes the program's accesses on real memory and pauses between reads.
 *
 * The program is the same one that the explorer searches, and makes all decisions. A customer stands for one party: a
 * second task of the same thread needs its own identifier. These waits are not in the arena's table:
 * `thread.interrupt()` does not end them, the deadlock detector and `cardumen threads` do not see them, and the death
 * of a thread inside the lock is not noticed.
 */
import { setImmediate, setTimeout } from 'node:timers/promises'
import { backoffMs } from '../../base/backoff.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Access } from '../../protocols/shared-memory/messages.ts'
import { type Customer, type Phase, phaseOf } from '../../protocols/shared-memory/register-program.ts'
import { Holdable } from '../waiting/lock-hold.ts'
import {
  type AsyncWaitOptions,
  cancelled,
  checkWaitOptions,
  deadlineOf,
  isAborted,
  isPast,
  timedOut,
  type WaitOptions,
} from '../waiting/wait-options.ts'
import type { CustomerTable } from './customer-table.ts'
import { assertMayBlock } from '../waiting/block.ts'

/** Reads with only the processor's own pause in between. */
const spinsMax = 200
/** Reads by a task that only lets the other tasks of its thread run in between. */
const yieldsMax = 50
const restMsFirst = 0.02
/** The longest sleep between two reads. */
const restMsMax = 2

/** The options of a `LockCustomer`. */
export interface CustomerOptions {
  /** Called on each change of phase, from within acquire and release, to watch the algorithm at work. It must not throw. */
  readonly onPhase?: (phase: Phase) => void
}

/** One in this many pauses checks whether the customer waited for is alive, which costs as much as several reads. */
const restsPerLivenessCheck = 8

/** One numbered user of a lock that is made of registers. */
export class LockCustomer extends Holdable {
  readonly identifier: number
  readonly #table: CustomerTable
  readonly #onPhase: CustomerOptions['onPhase']
  #state: Customer
  #phase: Phase = 'outside'

  constructor(table: CustomerTable, identifier: number, { onPhase }: CustomerOptions = {}) {
    super()
    table.claim(identifier)
    this.#table = table
    this.identifier = identifier
    this.#onPhase = onPhase
    this.#state = table.program.initialState(identifier, table.customers)
  }

  /** Whether this customer holds the lock. */
  get isInside(): boolean {
    return phaseOf(this.#table.program, this.#state) === 'inside'
  }

  /**
   * Blocks this thread until the customer has the lock. Only `timeoutMs` can end the wait early; `thread.interrupt()`
   * does not.
   * @throws CardumenError `would-block`, `timed-out`, `deadlock` (the customer already holds the lock or is entering),
   * `capacity-reached` (the bakery has not been empty for so long that its numbers no longer fit), `option-invalid`,
   * `closed`
   */
  acquire(options?: WaitOptions): void {
    checkWaitOptions(options)
    assertMayBlock('Acquiring this lock', 'customer.acquireAsync()')
    const deadline = this.#begin(options)
    let rests = 0
    for (let looks = 0; !this.#run(); looks++) {
      if (isPast(deadline)) throw this.#givenUp('timed-out', options)
      if (restBlocking(looks, deadline) && rests++ % restsPerLivenessCheck === 0) this.#skipDeadBlocker()
    }
  }

  /** Like `acquire`, but awaitable. An abort is noticed at the next read, some milliseconds later. */
  async acquireAsync(options?: AsyncWaitOptions): Promise<void> {
    checkWaitOptions(options)
    const signal = options?.signal
    if (isAborted(signal)) throw cancelled('the lock', signal)
    const deadline = this.#begin(options)
    let rests = 0
    for (let looks = 0; !this.#run(); looks++) {
      if (isAborted(signal)) throw this.#givenUp('cancelled', options)
      if (isPast(deadline)) throw this.#givenUp('timed-out', options)
      if ((await restAwaiting(looks, deadline)) && rests++ % restsPerLivenessCheck === 0) this.#skipDeadBlocker()
    }
  }

  /**
   * Takes the lock if that is possible without waiting.
   * @throws CardumenError as `acquire`; `option-invalid` for a ticket lock
   */
  tryAcquire(): boolean {
    this.#begin({ timeoutMs: 0 })
    if (this.#run()) return true
    this.#withdraw()
    return false
  }

  /** @throws CardumenError `not-owner` if this customer does not hold the lock */
  release(): void {
    if (!this.isInside) throw new CardumenError('not-owner', `Customer ${this.identifier} does not hold the lock.`)
    this.#table.program.leave(this.#state)
    this.#run()
  }

  /** Frees the identifier for another thread. @throws CardumenError `thread-state` if the customer is not outside */
  close(): void {
    if (this.#state.at !== 'outside') {
      throw new CardumenError('thread-state', `Customer ${this.identifier} holds the lock or is entering.`)
    }
    this.#table.unclaim(this.identifier)
  }

  #begin(options: WaitOptions | undefined): number {
    const deadline = deadlineOf(options)
    const { program } = this.#table
    if (this.#state.at !== 'outside') throw enteredTwice(this.identifier, this.isInside)
    const mayGiveUp = options !== undefined && (deadline !== Infinity || 'signal' in options)
    if (mayGiveUp && !program.withdraw(program.initialState(1, 1))) throw cannotGiveUp(program.name)
    program.enter(this.#state)
    return deadline
  }

  /** Runs the program. Returns true once the customer is inside or outside, and false if it has to check again. */
  #run(): boolean {
    const { program } = this.#table
    for (let access = program.access(this.#state); access !== undefined; access = program.access(this.#state)) {
      if (this.#onPhase !== undefined) this.#tellPhase()
      if (!program.resume(this.#state, this.#perform(access))) return false
    }
    if (this.#onPhase !== undefined) this.#tellPhase()
    return true
  }

  #perform(access: Access): number {
    const { registers } = this.#table
    if (access.kind === 'READ') return this.#table.read(access.register)
    const { register, value } = access
    const index = this.#table.indexOf(register)
    if (access.kind === 'ADD') return registers.add?.(index, value) ?? 0
    if (access.kind === 'EXCHANGE') return registers.exchange?.(index, value) ?? 0
    if (value > registers.valueMax) throw this.#numberTooHigh()
    registers.write(index, value)
    return 0
  }

  /** If the customer waited for is a dead process, continues with the value that its register counts as. */
  #skipDeadBlocker(): void {
    const { program } = this.#table
    const blocker = program.blockedBy(this.#state)
    const access = program.access(this.#state)
    if (blocker === undefined || access?.kind !== 'READ') return
    const value = this.#table.readIfDead(access.register, blocker)
    if (value !== undefined) program.resume(this.#state, value)
  }

  #withdraw(): void {
    this.#table.program.withdraw(this.#state)
    this.#run()
  }

  #givenUp(code: 'timed-out' | 'cancelled', options: AsyncWaitOptions | undefined): CardumenError {
    this.#withdraw()
    const what = `the lock as customer ${this.identifier}`
    return code === 'cancelled' ? cancelled(what, options?.signal) : timedOut(what, options)
  }

  /** The customer fails in Lamport's sense, which is allowed at any point: its registers become 0, and it is outside. */
  #numberTooHigh(): CardumenError {
    const { layout, registers, program, customers } = this.#table
    layout.forEach(({ owner }, index) => {
      if (owner === this.identifier) registers.write(this.#table.indexOf(index), 0)
    })
    this.#state = program.initialState(this.identifier, customers)
    return new CardumenError(
      'capacity-reached',
      `The bakery ran out of numbers: it was never empty while ${registers.valueMax} were drawn.`,
    )
  }

  #tellPhase(): void {
    const phase = phaseOf(this.#table.program, this.#state)
    if (phase === this.#phase) return
    this.#phase = phase
    this.#onPhase?.(phase)
  }
}

function enteredTwice(identifier: number, isInside: boolean): CardumenError {
  const text = isInside ? 'already holds the lock and would wait for itself' : 'is already entering'
  return new CardumenError('deadlock', `Customer ${identifier} ${text}.`, {
    hint: 'Use a separate identifier for each thread or task.',
  })
}

function cannotGiveUp(program: string): CardumenError {
  return new CardumenError(
    'option-invalid',
    `A customer of a ${program} cannot give up, because its number would still be called.`,
    {
      hint: 'Omit timeoutMs and signal, or use a BakeryLock.',
    },
  )
}

/** No other thread has this word, so a wait on it only ends by its timeout. */
const privateWord = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))

/**
 * What a customer does between two reads of a register: it first spins, then sleeps for increasing times.
 *
 * Customers of these locks are never woken, since a program of single reads and writes cannot wake anyone. Short waits
 * are therefore spent spinning. Long waits take as little time as possible from the holder's core, at the price of up
 * to `restMsMax` of delay.
 *
 * Blocks briefly. `looks` counts from 0. Returns true if it slept, so that a further check costs little in comparison.
 */
function restBlocking(looks: number, deadline: number): boolean {
  if (looks < spinsMax) {
    Atomics.pause()
    return false
  }
  Atomics.wait(
    privateWord,
    0,
    0,
    Math.max(0, Math.min(backoffMs(looks - spinsMax, restMsFirst, restMsMax), deadline - performance.now())),
  )
  return true
}

async function restAwaiting(looks: number, deadline: number): Promise<boolean> {
  if (looks < yieldsMax) {
    await setImmediate()
    return false
  }
  await setTimeout(
    Math.max(0, Math.min(backoffMs(looks - yieldsMax, restMsFirst, restMsMax), deadline - performance.now())),
  )
  return true
}
