/**
 * Copies the arguments of a task that is not sent at its call, so that the caller may go on changing them.
 *
 * What is shared or cannot change stays as it is. So does what cannot be sent, which is refused when the task is packed.
 */
import { types } from 'node:util'
import type { Transferable } from 'node:worker_threads'
import { CardumenError } from '../../base/cardumen-error.ts'
import { isUrl } from '../../base/codec/sendable.ts'
import { messageOf } from '../../base/thrown.ts'
import { packArguments } from '../sending/arguments.ts'
import { isPlain, lostKeyOf } from '../sending/sendable-check.ts'
import { isShareable } from '../sending/shareable.ts'

type ViewClass = new (buffer: ArrayBuffer, offset: number, length: number) => object

export interface TaskArguments {
  readonly values: readonly unknown[]
  readonly transfer: readonly Transferable[]
}

/** The buffers that a copy has taken from their caller. The task of a generator is copied again, and must leave them. */
const movedBuffers = new WeakSet<object>()

/**
 * Moves the buffers that are to be transferred, so the caller's are empty afterwards.
 * @throws CardumenError `cannot-travel`
 */
export function copyOfArguments(given: TaskArguments): TaskArguments {
  try {
    const buffers = given.transfer.filter((each) => types.isArrayBuffer(each) && !movedBuffers.has(each))
    const copier = new Copier(given.transfer, given.transfer)
    const copy = copier.copyOf(given)
    if (buffers.length === 0) return copy
    // The caller keeps its buffers if an argument is refused.
    packArguments(copy.values, copy)
    const originals = [...buffers, ...copier.transferredViews]
    const moved = structuredClone(originals, { transfer: buffers as ArrayBuffer[] })
    for (const [index, each] of moved.entries()) {
      Reflect.setPrototypeOf(each, Reflect.getPrototypeOf(originals[index] as object))
      movedBuffers.add(each)
    }
    return new Copier([...given.transfer, ...originals], [...given.transfer, ...moved]).copyOf(copy)
  } catch (cause) {
    // The check can name the part that is at fault.
    packArguments(given.values, given)
    throw new CardumenError('cannot-travel', `An argument cannot be sent: ${messageOf(cause)}`, { cause })
  }
}

class Copier {
  /** The views that were not copied, since their buffers are transferred. */
  readonly transferredViews: object[] = []
  readonly #copies: Map<object, object>

  /** Each of `originals` is replaced by the item of `replacements` at its index. */
  constructor(originals: readonly object[], replacements: readonly object[]) {
    this.#copies = new Map(originals.map((each, index) => [each, replacements[index] as object]))
  }

  copyOf({ values, transfer }: TaskArguments): TaskArguments {
    return {
      values: values.map((value) => this.#of(value)),
      transfer: transfer.map((each) => this.#of(each) as Transferable),
    }
  }

  #of(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value
    const known = this.#copies.get(value)
    if (known !== undefined) return known
    if (types.isProxy(value) || isShareable(value) || lostKeyOf(value) !== undefined) return value
    if (Array.isArray(value)) return this.#withFields(value, new Array<unknown>(value.length), Object.keys(value))
    if (isPlain(value)) return this.#withFields(value, {}, Object.keys(value))
    if (types.isNativeError(value) && !(value instanceof DOMException)) {
      const error = Object.setPrototypeOf(new Error(), Reflect.getPrototypeOf(value)) as Error
      return this.#withFields(value, error, Object.getOwnPropertyNames(value))
    }
    const copy = this.#builtInLike(value)
    this.#copies.set(value, copy)
    if (types.isMap(value) && types.isMap(copy))
      for (const [key, part] of value) copy.set(this.#of(key), this.#of(part))
    if (types.isSet(value) && types.isSet(copy)) for (const item of value) copy.add(this.#of(item))
    return copy
  }

  /** A Map or a Set is still empty. */
  #builtInLike(value: object): object {
    if (types.isMap(value)) return new Map()
    if (types.isSet(value)) return new Set()
    if (ArrayBuffer.isView(value)) return this.#view(value)
    if (types.isArrayBuffer(value) || types.isDate(value) || types.isRegExp(value)) return structuredClone(value)
    return isUrl(value) ? new URL(value.href) : value
  }

  #view(view: ArrayBufferView): object {
    if (types.isSharedArrayBuffer(view.buffer)) return view
    const buffer = this.#of(view.buffer) as ArrayBuffer
    if (buffer === view.buffer) {
      this.transferredViews.push(view)
      return view
    }
    const View = Reflect.get(globalThis, String(Reflect.get(view, Symbol.toStringTag))) as ViewClass
    const length = types.isTypedArray(view) ? view.length : view.byteLength
    if (Buffer.isBuffer(view)) return Buffer.from(buffer, view.byteOffset, length)
    return new View(buffer, view.byteOffset, length)
  }

  #withFields(value: object, copy: object, names: readonly string[]): object {
    this.#copies.set(value, copy)
    const isError = types.isNativeError(value)
    for (const name of names) {
      const part = this.#of(Reflect.get(value, name))
      if (isError || name === '__proto__') {
        const enumerable = Object.prototype.propertyIsEnumerable.call(value, name)
        Object.defineProperty(copy, name, { value: part, enumerable, writable: true, configurable: true })
      } else (copy as Record<string, unknown>)[name] = part
    }
    return copy
  }
}
