/**
 * `ThreadLocal`: one object that has a separate value in each thread.
 *
 * Every thread loads its own copy of each module, so a module's plain variable is already thread-local. This class is
 * for objects that are passed to other threads: there, the value starts as a copy of the initial value. For a separate
 * value in each task of a thread, use Node's `AsyncLocalStorage`.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { arena, header } from '../memory/arena.ts'
import { packArguments, type PackedArguments, unpackNow } from '../sending/arguments.ts'
import { pack, type Packed, type Shareable, type Unpack } from '../sending/shareable.ts'

/**
 * ThreadLocals that one thread can receive. They are kept for the thread's lifetime, since the same one may be received
 * again.
 */
const arrivedMax = 4_096

interface ThreadLocalState {
  readonly key: number
  readonly initial: PackedArguments
  /** The arena of its process. In another process, `key` would identify a different object. */
  readonly memory: SharedArrayBuffer
}

/** A variable of which each thread has its own value. */
export class ThreadLocal<Value> implements Shareable {
  readonly #state: ThreadLocalState
  /** The value in this thread. */
  value: Value

  /** @throws CardumenError `cannot-travel` if `initial` cannot be copied to other threads. */
  constructor(initial: Value, state = newState(initial)) {
    this.#state = state
    this.value = initial
  }

  [pack](): Packed {
    arrived.set(this.#state.key, this)
    return { kind: 'threadLocal', state: this.#state }
  }
}

function newState(initial: unknown): ThreadLocalState {
  const key = Atomics.add(arena().words, header.sequence, 1)
  const packed = packArguments([initial], { what: () => 'the first value' })
  if (packed.shared.length > 0)
    throw new CardumenError('cannot-travel', 'The initial value of a ThreadLocal cannot contain shared objects.')
  return { key, initial: structuredClone(packed), memory: arena().buffer }
}

const arrived = new Map<number, ThreadLocal<unknown>>()

export const unpackThreadLocal: Unpack = (state: ThreadLocalState) => {
  const known = arrived.get(state.key)
  if (known !== undefined) return known
  if (arrived.size >= arrivedMax)
    throw new CardumenError('capacity-reached', `A thread can receive at most ${arrivedMax} ThreadLocals.`)
  // A copy, so that changes to the value do not affect `state`, which is passed on to further threads.
  const made = new ThreadLocal<unknown>(unpackNow(structuredClone(state.initial))[0], state)
  arrived.set(state.key, made)
  return made
}
