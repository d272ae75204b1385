/**
 * The large values that an engine object has last written, or read by their keys. A put on the condition that its key still has such a value travels
 * without a part that both share, which the server takes from the stored row. So a step or an outcome does not send its argument again.
 */
import type { Revision } from '../../base/identifiers.ts'
import type { Condition, Entry, Operation } from '../../platform/engine.ts'

/** Sending fewer bytes costs the server less than reading them from the row. */
const sharedBytesMin = 2_048
const keptBytesMax = 8 * 1_048_576
const sampleBytes = 64

/** `length` bytes that begin at `from` in the old value, and at `at` in the new one. */
interface SharedPart {
  readonly at: number
  readonly from: number
  readonly length: number
}

export class KnownValues {
  /** The oldest is first. */
  readonly #values = new Map<string, { readonly revision: Revision; readonly value: Buffer }>()
  #keptBytes = 0

  /** Takes over the values of a branch that was committed. */
  add(branch: readonly Operation[], revision: Revision): void {
    for (const operation of branch) {
      // A get may hand the bytes of an earlier put to the caller, who may change them.
      this.#forget(operation.key)
      if (operation.kind === 'put' && operation.value.length >= sharedBytesMin)
        this.#keep(operation.key, revision, viewOf(operation.value))
    }
  }

  addRead({ key, revision, value }: Entry): void {
    if (value.length < sharedBytesMin || revision <= (this.#values.get(key)?.revision ?? 0)) return
    this.#forget(key)
    this.#keep(key, revision, Buffer.from(value))
  }

  /** @param holding - the conditions that hold if the put is executed. @returns the part, and the value without it. */
  patchOf(
    { key, value }: Pick<Entry, 'key' | 'value'>,
    holding: readonly Condition[],
  ): (SharedPart & { readonly rest: Buffer }) | undefined {
    const old = value.length < sharedBytesMin ? undefined : this.#values.get(key)
    if (old === undefined) return undefined
    if (!holding.some((each) => each.kind === 'revision' && each.key === key && each.equals === old.revision))
      return undefined
    const part = sharedPartOf(old.value, viewOf(value))
    if (part.length < sharedBytesMin) return undefined
    return { ...part, rest: Buffer.concat([value.subarray(0, part.at), value.subarray(part.at + part.length)]) }
  }

  #keep(key: string, revision: Revision, value: Buffer): void {
    this.#values.set(key, { revision, value })
    this.#keptBytes += value.length
    while (this.#keptBytes > keptBytesMax) this.#forget(this.#values.keys().next().value as string)
  }

  #forget(key: string): void {
    this.#keptBytes -= this.#values.get(key)?.value.length ?? 0
    this.#values.delete(key)
  }
}

/** How many bytes a summary shares with the beginning of its value, and how many of the others with its end. */
export function sharedEndsOf(summary: Uint8Array, value: Uint8Array): [number, number] {
  const [own, m, n] = [viewOf(summary), summary.length, value.length]
  const first = longest(Math.min(m, n), (start, end) => own.compare(value, start, end, start, end) === 0)
  return [
    first,
    longest(Math.min(m - first, n), (start, end) => own.compare(value, n - end, n - start, m - end, m - start) === 0),
  ]
}

/** The common beginning, or the part around the middle of the old value if that is longer. */
function sharedPartOf(old: Buffer, value: Buffer): SharedPart {
  const lengthAt = (from: number, at: number): number =>
    longest(
      Math.min(old.length - from, value.length - at),
      (start, end) => old.compare(value, at + start, at + end, from + start, from + end) === 0,
    )
  const beginning = { at: 0, from: 0, length: lengthAt(0, 0) }
  const from = old.length >> 1
  const at =
    beginning.length > from
      ? -1
      : value.indexOf(old.subarray(from, from + sampleBytes), Math.max(0, from - sampleBytes))
  if (at < 0) return beginning
  const before = longest(
    Math.min(from, at),
    (start, end) => old.compare(value, at - end, at - start, from - end, from - start) === 0,
  )
  const length = before + lengthAt(from, at)
  return length > beginning.length ? { at: at - before, from: from - before, length } : beginning
}

/** The length up to which everything is equal, by bisection. */
function longest(lengthMax: number, isEqual: (start: number, end: number) => boolean): number {
  let [low, high] = [0, lengthMax]
  while (low < high) {
    const middle = (low + high + 1) >> 1
    if (isEqual(low, middle)) low = middle
    else high = middle - 1
  }
  return low
}

function viewOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}
