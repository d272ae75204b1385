/**
 * Packs arguments and results to send them between threads of one process.
 *
 * Structured clone supports plain data, buffers and shared memory. It throws at a function without saying where it is,
 * and silently turns a class instance into a plain object. So values are checked first, and an error names the path of
 * the value. `Shareable` objects are replaced by empty objects, and a separate list says what belongs in each place.
 * Since structured clone preserves identity within a message, the values need no markers that could be forged, cycles
 * are kept, and an object that occurs twice is still one object on the other side. The sender decides what is
 * transferred, and passes its own list to `postMessage`.
 */
import { types } from 'node:util'
import type { Transferable } from 'node:worker_threads'
import { isUrl } from '../../base/codec/sendable.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { type PackedError, packError, unpackError } from '../../base/codec/tagged.ts'
import { partsOfTemporal, temporalOfParts, type TemporalParts, temporalTypeOf } from '../../base/temporal.ts'
import { kinds } from './kinds.ts'
import { isShareable, pack, type Packed, type Unpack } from './shareable.ts'
import { type Destination, isData, isPlain, SendableCheck } from './sendable-check.ts'

/** Plain data that structured clone can copy to another thread of this process. */
export interface PackedArguments {
  readonly values: readonly unknown[]
  readonly shared: readonly PackedShareable[]
  /** The errors in `values`, if any, with the name and fields that structured clone drops. */
  readonly errors?: readonly (readonly [Error, PackedError])[]
  /** The Buffers in `values`, if any, which structured clone turns into plain bytes. */
  readonly buffers?: readonly Uint8Array[]
  /** The objects in `values` that stand for URLs and values of Temporal, if any. */
  readonly rebuilt?: readonly Rebuilt[]
}

type Rebuilt = { readonly href: string } | { readonly temporal: TemporalParts }

interface PackedShareable extends Packed {
  /** The empty object in `values` that the shareable object replaces. */
  readonly placeholder: object
}

export interface PackOptions {
  /** How errors refer to the values. Default: `argument 1`, `argument 2`, … */
  readonly what?: (index: number) => string
  /** Objects that are transferred with the message, and may therefore occur in the values: message ports. */
  readonly transfer?: readonly Transferable[]
  /** Where the values are sent. Default: a thread of this process. */
  readonly to?: Destination
}

/** @throws CardumenError `cannot-travel`, which names the argument and the path in it. */
export function packArguments(values: readonly unknown[], options: PackOptions = {}): PackedArguments {
  const { what = (index) => `argument ${index + 1}`, transfer = [], to = 'thread' } = options
  const check = new SendableCheck(to, new Set(transfer))
  values.forEach((value, index) => check.look(value, what(index)))
  // In the usual case there is nothing to replace, and so nothing to copy.
  const copies = check.needsPlaceholders ? new Copies() : undefined
  let packed: PackedArguments = {
    values: copies ? values.map((value) => copies.of(value)) : values,
    shared: copies?.shared ?? [],
  }
  if (check.buffers.length > 0) packed = { ...packed, buffers: check.buffers }
  if (copies !== undefined && copies.rebuilt.length > 0) packed = { ...packed, rebuilt: copies.rebuilt }
  if (check.errors.length === 0) return packed
  return { ...packed, errors: check.errors.map((error) => [error, packError(error)]) }
}

/** Whether `values` can be sent and used without the rest. */
export function isOnlyValues({ shared, errors, buffers, rebuilt }: PackedArguments): boolean {
  return shared.length === 0 && (errors ?? buffers ?? rebuilt) === undefined
}

/**
 * Unpacks what `packArguments` returned in another thread. It changes the values in place, so call it only once.
 * @throws CardumenError `input-refused` if there is an object of an unknown kind.
 */
export async function unpackArguments(packed: PackedArguments): Promise<unknown[]> {
  await Promise.all(packed.shared.map(({ kind }) => loadUnpacker(kind)))
  return unpackNow(packed)
}

/**
 * Like `unpackArguments`, but synchronous: only for kinds that this thread has loaded (`loadUnpackers`).
 * @throws CardumenError `thread-state`
 */
export function unpackNow({ values, shared, errors = [], buffers = [], rebuilt = [] }: PackedArguments): unknown[] {
  for (const [clone, packed] of errors) complete(clone, unpackError(packed))
  for (const bytes of buffers) Object.setPrototypeOf(bytes, Buffer.prototype as object)
  const things = new Map<unknown, unknown>(
    rebuilt.map((each) => [each, 'href' in each ? new URL(each.href) : temporalOfParts(each.temporal)]),
  )
  for (const { placeholder, kind, state } of shared) things.set(placeholder, unpackerOf(kind)(state as never))
  if (things.size > 0) fill(values, things, new Set())
  return [...values]
}

function complete(clone: Error, whole: Error): void {
  if (clone instanceof DOMException) return
  Object.setPrototypeOf(clone, Reflect.getPrototypeOf(whole))
  for (const [key, field] of Object.entries(Object.getOwnPropertyDescriptors(whole)))
    if (!Object.hasOwn(clone, key)) Object.defineProperty(clone, key, field)
}

const loaded = new Map<string, Unpack>()

async function loadUnpacker(kind: string): Promise<void> {
  if (loaded.has(kind)) return
  const load = Object.hasOwn(kinds, kind) ? kinds[kind] : undefined
  if (load === undefined) throw new CardumenError('input-refused', `Unknown kind of shared object: "${kind}".`)
  loaded.set(kind, await load())
}

/** Loads all kinds, for a thread that may have to unpack a result while it blocks. */
export async function loadUnpackers(): Promise<void> {
  await Promise.all(Object.keys(kinds).map(loadUnpacker))
}

function unpackerOf(kind: string): Unpack {
  const unpack = loaded.get(kind)
  if (unpack !== undefined) return unpack
  throw new CardumenError(
    'thread-state',
    `This thread received a shared object of kind "${kind}", but has not loaded its class.`,
    {
      hint: 'Use the awaitable form here, or import cardumen/threads at the top of the module that the thread runs.',
    },
  )
}

/** Copies the containers of checked values, with an empty object in place of each shareable object. */
class Copies {
  readonly #copies = new Map<object, object>()
  readonly shared: PackedShareable[] = []
  readonly rebuilt: Rebuilt[] = []

  of(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value
    const known = this.#copies.get(value)
    if (known !== undefined) return known
    if (isShareable(value)) return this.#takeOut(value, value[pack]())
    if (isUrl(value)) return this.#standIn(value, { href: value.href })
    const temporalType = temporalTypeOf(value)
    if (temporalType !== undefined) return this.#standIn(value, { temporal: partsOfTemporal(value, temporalType) })
    if (types.isMap(value)) return this.#map(value)
    if (types.isSet(value)) return this.#set(value)
    if (Array.isArray(value)) return this.#entries(value, emptyArray(value.length))
    return isData(value) || !isPlain(value) ? value : this.#entries(value, {})
  }

  #takeOut(value: object, { kind, state }: Packed): object {
    const placeholder = {}
    this.#copies.set(value, placeholder)
    this.shared.push({ placeholder, kind, state })
    return placeholder
  }

  #standIn(value: object, placeholder: Rebuilt): object {
    this.#copies.set(value, placeholder)
    this.rebuilt.push(placeholder)
    return placeholder
  }

  #map(map: Map<unknown, unknown>): Map<unknown, unknown> {
    const copy = new Map<unknown, unknown>()
    this.#copies.set(map, copy)
    for (const [key, part] of map) copy.set(this.of(key), this.of(part))
    return copy
  }

  #set(set: Set<unknown>): Set<unknown> {
    const copy = new Set<unknown>()
    this.#copies.set(set, copy)
    for (const one of set) copy.add(this.of(one))
    return copy
  }

  #entries(value: object, copy: object): object {
    this.#copies.set(value, copy)
    for (const [key, part] of Object.entries(value)) put(copy, key, this.of(part))
    return copy
  }
}

function emptyArray(length: number): unknown[] {
  const empty: unknown[] = []
  empty.length = length
  return empty
}

/** Defines the property, so that even the key `__proto__` is safe. */
function put(into: object, key: string, value: unknown): void {
  Object.defineProperty(into, key, { value, writable: true, enumerable: true, configurable: true })
}

/** Replaces the empty objects by the shareable objects that belong there. */
function fill(within: unknown, things: ReadonlyMap<unknown, unknown>, seen: Set<object>): void {
  if (typeof within !== 'object' || within === null || seen.has(within) || things.has(within)) return
  seen.add(within)
  if (types.isMap(within)) return fillMap(within, things, seen)
  if (types.isSet(within)) return fillSet(within, things, seen)
  if (!Array.isArray(within) && (isData(within) || !isPlain(within))) return
  for (const [key, part] of Object.entries(within)) {
    if (things.has(part)) put(within, key, things.get(part))
    else fill(part, things, seen)
  }
}

function fillMap(map: Map<unknown, unknown>, things: ReadonlyMap<unknown, unknown>, seen: Set<object>): void {
  const entries = [...map]
  map.clear()
  for (const [key, part] of entries) {
    fill(key, things, seen)
    fill(part, things, seen)
    map.set(things.get(key) ?? key, things.get(part) ?? part)
  }
}

function fillSet(set: Set<unknown>, things: ReadonlyMap<unknown, unknown>, seen: Set<object>): void {
  const all = [...set]
  set.clear()
  for (const one of all) {
    fill(one, things, seen)
    set.add(things.get(one) ?? one)
  }
}

/**
 * Checks whether a value can be sent to another process by itself: it must be plain data that arrives unchanged.
 *
 * Shared objects can be sent only as arguments of a process (`process-arguments.ts`), not in results or messages.
 * @param what - start of the path that an error names: `the result`.
 * @throws CardumenError `cannot-travel`
 */
export function checkSendable(value: unknown, what: string): PackedArguments {
  const packed = packArguments([value], { what: () => what, to: 'process' })
  const [first] = packed.shared
  if (first === undefined) return packed
  throw new CardumenError(
    'cannot-travel',
    `${what} contains a ${first.kind}, which can be sent to a process only in its arguments.`,
  )
}
