/** Compares two decoded states field by field. It looks only at values, so it works with every schema library. */
import { toHex } from '../../../base/bytes.ts'
import { encode } from '../../../base/codec/codec.ts'

/** The keys from the root of a state to a value: names of fields, keys of Maps, and positions in arrays and Sets. */
export type Path = readonly unknown[]

export interface Changes {
  /** Fields that only the first state has. */
  readonly removed: Path[]
  /** Fields that only the second state has. */
  readonly added: Path[]
  /** Values that differ, and collections whose keys or sizes do. */
  readonly replaced: Path[]
}

type Fields = Record<string, unknown>

/** A search for an item that the schema has converted goes through the whole list in vain. */
const missesMax = 16

export function changesBetween(before: unknown, after: unknown): Changes {
  const changes: Changes = { removed: [], added: [], replaced: [] }
  const compare = (left: unknown, right: unknown, path: Path): void => {
    if (left === right) return
    if (left === undefined) return void changes.added.push(path)
    if (hasFields(left) && hasFields(right)) {
      for (const name of new Set([...Object.keys(left), ...Object.keys(right)]))
        if (Object.hasOwn(right, name)) compare(childOf(left, name), right[name], [...path, name])
        else if (left[name] !== undefined) changes.removed.push([...path, name])
      return
    }
    const [from, to] = [itemsOf(left), itemsOf(right)]
    if (from !== undefined && from.size === to?.size && [...from.keys()].every((key) => to.has(key)))
      for (const [key, item] of from) compare(item, to.get(key), [...path, key])
    else if (textOf(left) !== textOf(right)) changes.replaced.push(path)
  }
  compare(before, after, [])
  return changes
}

/** A schema may sort or filter an array. This does the same to the arrays of its input, in place, so that positions match. */
export function alignItems(input: unknown, output: unknown): void {
  if (Array.isArray(input) && Array.isArray(output) && output.some(hasFields) && !agrees(input, output)) {
    const sources = sourcesOf(output, input)
    if (sources !== undefined) Object.assign(input, sources, { length: sources.length })
  }
  for (const [key, child] of hasFields(output) ? Object.entries(output) : (itemsOf(output) ?? []))
    if (typeof child === 'object') alignItems(childOf(input, key), child)
}

/** For each item, the candidate that it was made from. Items that were converted get the remaining ones in order. */
function sourcesOf(items: readonly unknown[], candidates: readonly unknown[]): unknown[] | undefined {
  const isSameLength = items.length === candidates.length
  const stays = items.map((item, index) => isSameLength && agrees(candidates[index], item))
  const left = candidates.filter((_, index) => stays[index] !== true)
  const sources = items.map((item, index) => (stays[index] === true ? candidates[index] : item))
  const missed: number[] = []
  for (const [index, item] of items.entries()) {
    if (stays[index] === true) continue
    const found = left.findIndex((candidate) => agrees(candidate, item))
    if (found !== -1) sources[index] = left.splice(found, 1)[0]
    else if (missed.push(index) > missesMax) return undefined
  }
  if (isSameLength) for (const index of missed) sources[index] = left.shift()
  return sources
}

/** Whether the fields that both have are equal. */
function agrees(left: unknown, right: unknown): boolean {
  if (hasFields(left) && hasFields(right))
    return Object.keys(right).every((name) => left[name] === undefined || agrees(left[name], right[name]))
  if (Array.isArray(left) && Array.isArray(right))
    return left.length === right.length && right.every((item, index) => agrees(left[index], item))
  return Object(left) === left ? changesBetween(left, right).replaced.length === 0 : Object.is(left, right)
}

/**
 * Those of the fields that `after` lacks although it has an object in the place of theirs. A field whose object was
 * removed, or has moved in its list, is not among them.
 */
export function overwrittenFields(before: unknown, after: unknown, fields: readonly Path[]): Path[] {
  const texts = new Map<unknown, Set<string>>()
  const includes = (list: Iterable<unknown>, item: unknown): boolean => {
    if (!texts.has(list)) texts.set(list, new Set(Array.from(list, textOf)))
    return texts.get(list)?.has(textOf(item)) === true
  }
  return fields.filter((path) => {
    let [left, right] = [before, after]
    for (const key of path.slice(0, -1)) {
      const [from, to] = [childOf(left, key), childOf(right, key)]
      if (isList(left) && isList(right) && (includes(right, from) || includes(left, to))) return false
      ;[left, right] = [from, to]
    }
    return hasFields(right) && !Object.hasOwn(right, nameOf(path))
  })
}

export function valueAt(state: unknown, path: Path): unknown {
  return path.reduce(childOf, state)
}

/** Changes the state in place, and returns it. The parent of the value must exist. The items of a Set stay. */
export function withValueAt(state: unknown, path: Path, value: unknown): unknown {
  if (path.length === 0) return value
  const [parent, key] = [valueAt(state, path.slice(0, -1)), path.at(-1)]
  if (parent instanceof Map) parent.set(key, value)
  // An assignment to a field called "__proto__" would change the prototype.
  else Object.defineProperty(parent, String(key), { value, enumerable: true, writable: true, configurable: true })
  return state
}

/** The last name in the path. */
export function nameOf(path: Path): string {
  return path.findLast((key) => typeof key === 'string') ?? ''
}

/** Such as `state.items[].note`, once for all the items of a list. */
export function pathTexts(paths: readonly Path[]): string[] {
  const stepText = (key: unknown): string => (typeof key === 'string' ? `.${key}` : '[]')
  return [...new Set(paths.map((path) => `state${path.map(stepText).join('')}`))]
}

export function textOf(value: unknown): string {
  return toHex(encode(value))
}

function childOf(parent: unknown, key: unknown): unknown {
  if (hasFields(parent)) return Object.hasOwn(parent, String(key)) ? parent[String(key)] : undefined
  if (Array.isArray(parent)) return parent[key as number]
  return parent instanceof Map && parent.has(key) ? parent.get(key) : itemsOf(parent)?.get(key)
}

/** Keys that are objects differ between two copies of a Map, so such a Map counts as a list of its entries. */
function itemsOf(value: unknown): ReadonlyMap<unknown, unknown> | undefined {
  if (value instanceof Map && [...value.keys()].every((key) => Object(key) !== key)) return value
  return value instanceof Map || isList(value) ? new Map([...value].entries()) : undefined
}

function isList(value: unknown): value is unknown[] | Set<unknown> {
  return Array.isArray(value) || value instanceof Set
}

function hasFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
