/**
 * Stores the result of a step that is not plain data, such as an instance of a class, and restores it for the function.
 *
 * The codec, which encodes all stored values, refuses such a result. This file copies it as plain data. An instance of
 * a class that the work lists in its option `classes` gets a *wrapper*, from which it is rebuilt. A part that cannot be
 * stored is marked as *lost*, and throws if the function uses it.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { withoutSecrets } from '../../../base/redaction.ts'
import { isBareInstance } from '../../../base/codec/bare-instances.ts'
import { isTooLarge } from '../../../base/codec/codec.ts'
import { fieldNamesOfArray } from '../../../base/codec/extra-fields.ts'
import {
  depthMax,
  findCulprit,
  holeBytes,
  holesIn,
  isRefusedInArray,
  isRefusedName,
  kindOf,
  lostFieldIn,
} from '../../../base/codec/sendable.ts'
import { attempt, fieldOf, messageOf } from '../../../base/thrown.ts'
import { defineField } from './error-copy.ts'

/** Stays within the codec's depth limit even with a wrapper around each level, and around the whole result. */
const levelsMax = depthMax / 2 - 2
/** Once a result is known to be incomplete, this bounds the walk through whatever a library's object refers to. */
const salvagedObjectsMax = 200_000
/** A part with this many values is copied only once, however often it occurs. */
const sharedValuesMin = 32
const formKey = 'cardumen.form'

type ResultClass = abstract new (...args: never[]) => unknown
export type ResultClasses = Readonly<Record<string, ResultClass>>

/** Stands for a part of a result. Stored: fields may be added, never renamed. */
export interface Wrapper {
  /** `data`: the value contains wrappers, or merely looks like a wrapper. `lost`: the value says why it was lost. */
  readonly [formKey]: 'data' | 'json' | 'fields' | 'lost'
  readonly value: unknown
  readonly class?: string
  /** On the outermost wrapper: why the result is incomplete. */
  readonly problem?: string
}

export function isWrapper(value: unknown): value is Wrapper {
  return typeof value === 'object' && value !== null && Object.hasOwn(value, formKey)
}

export function asWrapper(copy: unknown): Wrapper {
  return isWrapper(copy) ? copy : { [formKey]: 'data', value: copy }
}

export function lostPart(reason: string): Wrapper {
  return { [formKey]: 'lost', value: reason }
}

export class ResultCopy {
  readonly value: unknown
  /** Describes the first part that does not come back as it should. */
  problem: string | undefined
  hasWrappers = false
  /** Whether the holes of its arrays alone would exceed the limit of size. */
  hasTooManyHoles = false
  readonly #classes: ResultClasses
  readonly #usesWrappers: boolean
  readonly #ancestors = new Set<object>()
  readonly #bytesMax: number
  readonly #copies = new Map<object, unknown>()
  /** The objects that have been visited since the first problem. */
  #salvagedCount = 0
  #valueCount = 0
  #holeCount = 0

  /** @param usesWrappers - false if the readers of the copy know nothing of wrappers. */
  constructor(result: unknown, classes: ResultClasses, usesWrappers: boolean, bytesMax: number) {
    this.#bytesMax = bytesMax
    this.#classes = classes
    this.#usesWrappers = usesWrappers
    this.value = this.#copy(result, '$')
  }

  /** Copies one part, or marks it as lost. `path` names the part in the error, as in `$.items[0]`. */
  #copy(value: unknown, path: string): unknown {
    const countBefore = ++this.#valueCount
    if (typeof value !== 'object' || value === null)
      return kindOf(value) === 'refused' ? this.#lose(path, reasonOf(value)) : value
    if (this.#copies.has(value)) return this.#copies.get(value)
    if (this.#ancestors.has(value)) return this.#lose(path, 'it contains itself')
    if (this.#ancestors.size >= levelsMax) return this.#lose(path, 'it is nested too deep')
    if (this.problem !== undefined && ++this.#salvagedCount > salvagedObjectsMax)
      return this.#lose(path, 'the result has too many parts')
    this.#ancestors.add(value)
    try {
      const copy = this.#copyObject(value, path)
      if (this.#valueCount - countBefore >= sharedValuesMin) this.#copies.set(value, copy)
      return copy
    } catch (error) {
      return this.#lose(path, `it could not be read (${withoutSecrets(messageOf(error))})`)
    } finally {
      this.#ancestors.delete(value)
    }
  }

  /**
   * Chooses how to store an object:
   *
   * - One that the codec handles itself, such as a date, stays as it is.
   * - An instance of a listed class is stored as its `toJSON`, or else as its fields, in a wrapper.
   * - A plain container, or a *bare* instance, which is nothing but its fields, is copied part by part.
   * - Anything else makes the result incomplete. Its items or fields are still kept if they are useful by themselves.
   */
  #copyObject(value: object, path: string): unknown {
    const isData = isContainer(value) || isBareInstance(value)
    if (!isData && kindOf(value) !== 'refused') return value
    const prototype: unknown = Object.getPrototypeOf(value)
    const listed = Object.entries(this.#classes).find(([, each]) => each.prototype === prototype)
    if (listed !== undefined && hasToJson(value)) return this.#copyJson(value.toJSON(), path, listed)
    if (isContainer(value)) return this.#copyParts(value, path)
    const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set
    if (listed !== undefined && !isCollection)
      return this.#wrap({ [formKey]: 'fields', class: listed[0], value: this.#copyParts(fieldsOf(value, true), path) })
    if (isData) return this.#copyParts(value, path)
    const lost = this.#lose(path, reasonOf(value))
    if (isCollection) return this.#copyParts(value, path)
    // The fields of a decimal or an identifier would be taken for the thing itself.
    return isLive(value) || standsForPrimitive(value) ? lost : this.#copyParts(fieldsOf(value, false), path)
  }

  /** Also checks that the class can be rebuilt from its JSON, so that a mistake shows now and not in a later replay. */
  #copyJson(json: unknown, path: string, [name, target]: readonly [string, ResultClass]): unknown {
    const value = this.#copy(json, path)
    const mayFit = !this.hasTooManyHoles && !isTooLarge(value, this.#bytesMax)
    if (mayFit && attempt(() => jsonTextOf(fromJson(target, json))) !== jsonTextOf(json))
      this.#lose(path, `the class ${name} needs a static fromJSON that reverses its toJSON`)
    return this.#wrap({ [formKey]: 'json', class: name, value })
  }

  /**
   * Copies the items or fields of a container. A *hole* is a missing index of a sparse array, which still takes space.
   */
  #copyParts(container: object, path: string): unknown {
    if (Array.isArray(container)) {
      const holeCount = this.#holeCount + holesIn(container)
      if (holeCount * holeBytes > this.#bytesMax) {
        this.hasTooManyHoles = true
        return this.#lose(path, 'it is too large')
      }
      this.#holeCount = holeCount
    }
    const refusedName = Array.isArray(container) ? undefined : Object.keys(container).find(isRefusedName)
    if (refusedName !== undefined) this.#lose(`${path}.${refusedName}`, 'no field may have this name')
    const lostField = lostFieldIn(container)
    if (lostField !== undefined) this.#lose(path, lostField)
    const value = mapParts(container, (part, step) => this.#copy(part, path + step))
    return isWrapper(value) ? this.#wrap({ [formKey]: 'data', value }) : value
  }

  #wrap(wrapper: Wrapper): unknown {
    this.hasWrappers ||= this.#usesWrappers
    return this.#usesWrappers ? wrapper : wrapper.value
  }

  #lose(path: string, reason: string): Wrapper {
    const problem = `${path} cannot travel: ${reason}.`
    this.problem ??= problem
    return lostPart(problem)
  }
}

/** An instance whose class is no longer listed stays plain data. Throws what a constructor or `fromJSON` throws. */
export function revived(copy: unknown, classes: ResultClasses): unknown {
  const { [formKey]: form, value, class: name = '' } = asWrapper(copy)
  if (form === 'lost') return standInFor(String(value))
  if (form === 'data') return isContainer(value) ? mapParts(value as object, (part) => revived(part, classes)) : value
  const data = revived(value, classes)
  const target = Object.hasOwn(classes, name) ? classes[name] : undefined
  if (target === undefined) return data
  return form === 'json' ? fromJson(target, data) : fromFields(target, data as object)
}

/**
 * The placeholder for a lost part. It throws when it is used, since `undefined` would let the run go on with wrong
 * data.
 */
function standInFor(reason: string): unknown {
  const refuse = (): never => {
    throw new CardumenError('cannot-travel', `This part of a step's result was not stored. ${reason}`, {
      executed: 'yes',
      hint: 'Get the data in a new step, or fork the run at that step to execute it again.',
    })
  }
  // Resolving a promise reads `then`.
  return new Proxy(refuse, { get: (_, key) => (key === 'then' ? undefined : refuse()), has: refuse, ownKeys: refuse })
}

function fromJson(target: ResultClass, json: unknown): unknown {
  const revive = fieldOf(target, 'fromJSON')
  return typeof revive === 'function' ? Reflect.apply(revive, target, [json]) : Reflect.construct(target, [json])
}

/** No constructor runs, so a getter that reads a private field is replaced by its stored value. */
function fromFields(target: ResultClass, fields: object): object {
  const instance = Object.create(target.prototype as object) as object
  const getters = getterNamesOf(instance)
  for (const [name, value] of Object.entries(fields)) {
    const isGetter = getters.includes(name)
    if (!isGetter || fieldOf(instance, name) === undefined) defineField(instance, name, value, !isGetter)
  }
  return instance
}

/** The own fields of an instance, and then the values of its getters. Internal fields begin with an underscore. */
export function fieldsOf(instance: object, withInternals: boolean): object {
  const fields = new Map<string, unknown>()
  for (const name of [...Object.keys(instance), ...getterNamesOf(instance)]) {
    if (isRefusedName(name) || (name.startsWith('_') && !withInternals)) continue
    const value = fieldOf(instance, name)
    // The getter may have made this promise just for us.
    if (value instanceof Promise) value.catch(() => undefined)
    fields.set(name, value)
  }
  return Object.fromEntries(fields)
}

function getterNamesOf(instance: object): string[] {
  const prototype = Reflect.getPrototypeOf(instance)
  if (prototype === null || prototype === Object.prototype) return []
  const getters = Object.entries(Object.getOwnPropertyDescriptors(prototype)).filter(([, each]) => 'get' in each)
  return [...getters.map(([name]) => name), ...getterNamesOf(prototype)]
}

const containerPrototypes = new Set<unknown>([null, Object.prototype, Array.prototype, Map.prototype, Set.prototype])

export function isContainer(value: unknown): boolean {
  return typeof value === 'object' && value !== null && containerPrototypes.has(Object.getPrototypeOf(value))
}

export function mapParts(container: object, convert: (part: unknown, step: string) => unknown): object {
  if (Array.isArray(container)) {
    const items = Array.from(container, (item, index) => convert(item, `[${index}]`))
    for (const name of fieldNamesOfArray(container))
      if (!isRefusedInArray(name)) defineField(items, name, convert(Reflect.get(container, name), `.${name}`), true)
    return items
  }
  if (container instanceof Set) return new Set(Array.from(container, (item) => convert(item, '.values()')))
  if (container instanceof Map)
    return new Map(Array.from(container, ([key, item]) => [convert(key, '.keys()'), convert(item, '.values()')]))
  const fields = Object.entries(container).filter(([name]) => !isRefusedName(name))
  return Object.fromEntries(fields.map(([name, item]) => [name, convert(item, `.${name}`)]))
}

export function hasToJson(value: object): value is { toJSON(): unknown } {
  return typeof fieldOf(value, 'toJSON') === 'function'
}

function standsForPrimitive(value: object): boolean {
  return hasToJson(value) && attempt(() => typeof value.toJSON() === 'object') !== true
}

/** Whether it is a promise, an iterator, a stream or a connection. Their fields are not their data. */
export function isLive(value: object): boolean {
  return ['then', 'next', 'getReader', 'emit'].some((method) => typeof fieldOf(value, method) === 'function')
}

function jsonTextOf(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) => (typeof part === 'bigint' ? String(part) : part))
}

function reasonOf(refused: unknown): string {
  return findCulprit(refused, '$')?.reason ?? 'it changed'
}
