/**
 * Lets a change without a key be sent again after a move, and still take effect only once.
 *
 * As in the rpc protocol, each call occupies a slot, and the object keeps the last answer of each slot. A call also
 * names the oldest one for which its member still waits, so that earlier answers can go. An object therefore stores
 * about as many answers as there are calls in flight, and none of a live member expires by time.
 */
import type { Address } from '../../base/identifiers.ts'

/** A caller is forgotten when it was not a member at two checks this far apart. */
const callerCheckMs = 60_000

export type CallNumber = readonly [caller: Address, slot: number, sequence: number, oldest: number]

/** The caller's side. A member must have only one. */
export class CallNumbers {
  readonly #caller: Address
  readonly #objects = new Map<string, { readonly sequences: Set<number>; readonly freeSlots: number[] }>()
  #sequence = 0

  constructor(caller: Address) {
    this.#caller = caller
  }

  take(id: string): CallNumber {
    let calls = this.#objects.get(id)
    if (calls === undefined) this.#objects.set(id, (calls = { sequences: new Set(), freeSlots: [] }))
    const slot = calls.freeSlots.pop() ?? calls.sequences.size
    const sequence = ++this.#sequence
    const [oldest = sequence] = calls.sequences.add(sequence)
    return [this.#caller, slot, sequence, oldest]
  }

  /** The call has been answered or given up, and will not be sent again. */
  free(id: string, [, slot, sequence]: CallNumber): void {
    const calls = this.#objects.get(id)
    if (calls?.sequences.delete(sequence) !== true) return
    if (calls.sequences.size === 0) this.#objects.delete(id)
    else calls.freeSlots.push(slot)
  }
}

/** The result is null if it is in a row of its own. */
type Answer = readonly [slot: number, sequence: number, result: Uint8Array | null]

export type StoredCaller = readonly [
  caller: Address,
  oldest: number,
  checkedAtMs: number,
  isGone: boolean,
  answers: readonly Answer[],
]

interface Caller {
  oldest: number
  checkedAtMs: number
  isGone: boolean
  readonly slots: Map<number, Answer>
}

export function answerNameOf(caller: Address, sequence: number): string {
  return `call/${caller}/${sequence}`
}

/** The object's side. */
export class LatestAnswers {
  /** The names of answers with rows of their own that are no longer needed. The owner empties this. */
  readonly obsolete: string[] = []
  size = 0
  readonly #callers = new Map<Address, Caller>()

  constructor(stored: readonly StoredCaller[]) {
    for (const [address, oldest, checkedAtMs, isGone, answers] of stored) {
      const slots = new Map(answers.map((answer) => [answer[0], answer]))
      this.#callers.set(address, { oldest, checkedAtMs, isGone, slots })
      this.size += slots.size
    }
  }

  /** `abandoned`: its caller no longer waits, and it may have run. */
  find([address, slot, sequence]: CallNumber): Uint8Array | 'new' | 'abandoned' | 'in-own-row' {
    const caller = this.#callers.get(address)
    if (caller === undefined) return 'new'
    const last = caller.slots.get(slot)
    if (last?.[1] === sequence) return last[2] ?? 'in-own-row'
    return sequence < caller.oldest || sequence < (last?.[1] ?? 0) ? 'abandoned' : 'new'
  }

  add([address, slot, sequence, oldest]: CallNumber, result: Uint8Array | null, nowMs: number): void {
    let caller = this.#callers.get(address)
    if (caller === undefined)
      this.#callers.set(address, (caller = { oldest, checkedAtMs: nowMs, isGone: false, slots: new Map() }))
    caller.oldest = Math.max(caller.oldest, oldest)
    caller.checkedAtMs = nowMs
    const last = caller.slots.get(slot)
    if (last !== undefined) this.#onDropped(address, last)
    caller.slots.set(slot, [slot, sequence, result])
    this.size++
  }

  /** Drops the answers that no caller can ask for again, and returns the others. */
  compact(nowMs: number, isMember: (address: Address) => boolean): StoredCaller[] {
    const stored: StoredCaller[] = []
    for (const [address, caller] of this.#callers) {
      let isForgotten = false
      if (Math.abs(nowMs - caller.checkedAtMs) >= callerCheckMs) {
        const isGone = !isMember(address)
        isForgotten = isGone && caller.isGone
        Object.assign(caller, { isGone, checkedAtMs: nowMs })
      }
      for (const answer of caller.slots.values()) {
        if (!isForgotten && answer[1] >= caller.oldest) continue
        caller.slots.delete(answer[0])
        this.#onDropped(address, answer)
      }
      if (isForgotten) this.#callers.delete(address)
      else stored.push([address, caller.oldest, caller.checkedAtMs, caller.isGone, [...caller.slots.values()]])
    }
    return stored
  }

  #onDropped(address: Address, [, sequence, result]: Answer): void {
    this.size--
    if (result === null) this.obsolete.push(answerNameOf(address, sequence))
  }
}
