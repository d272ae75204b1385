/**
 * Copies the plain data of a value that a step or a run has thrown, so that it can be stored in the run's journal.
 *
 * The codec, which encodes all stored values, leaves out a whole field if any part of it cannot be encoded. But the
 * errors of HTTP and database clients mix their data with sockets, functions and cycles. This copy leaves out only
 * those parts. It goes breadth first and takes large values last, so that a long response body does not crowd out the
 * status beside it.
 *
 * Such errors also hold the request, with its credentials. So in a field that the codec could not encode whole, this
 * copy also hides what may be a credential. `src/base/redaction.ts` hides the usual secrets afterwards. It changes the
 * copy in place, so the copy shares no object with the original.
 */
import { decodeCopy, encode, isTooLarge } from '../../../base/codec/codec.ts'
import { isRefusedName } from '../../../base/codec/sendable.ts'
import { errorClasses, isCarried } from '../../../base/codec/tagged.ts'
import { attempt, fieldNamesOf, fieldOf, isError, isInstance, messageOf, textOf } from '../../../base/thrown.ts'
import { hiddenMark } from '../../../base/hidden-fields.ts'

/** These limits are a little below the codec's, so that a parent run can still wrap its child's error. */
const sizeMax = 1_000_000
/** Once the copy is full, long texts still keep their beginnings, up to this many more characters in all. */
const startsSizeMax = 16_384
const levelsMax = 14
const errorsMax = 30
/** The maximum depth of nested class instances. Their references can lead to the whole rest of the program. */
const instancesMax = 3
const brandsMax = 16
const brandLengthMax = 128
const smallSizeMax = 1_024
const mediumSizeMax = 65_536

const requestName = /^(config|options|opts|req|request|request_?(options|config)|client|connection|agent)$/i
const bodyName = /^(data|body|json|form|payload)$/
const secretName =
  /(^auth|authorization|^pass|passw(or)?d|passphrase|secret|token|credentials?|cookies?|cookiejar|signature|(api|access|private|secret|subscription)[-_]?key(id)?|connectionstring)$/i
const secretRequestName = /^(key|pfx|sig)$/i
const harmlessRequestHeader = /^(accept.*|content-.*|host|user-agent|idempotency-key|.*(request|correlation)-id)$/i
/** The only fields that are copied from a stream, a socket or a client. Node's HTTP responses are streams. */
const streamFields = 'status statusCode statusMessage ok method url host path headers body retryCount'.split(' ')
const errorFields = ['name', 'message', 'code', 'cause', 'errors', 'error', 'suppressed', 'stack']

export type Path = readonly string[]

/** An object of the copy that was more than plain data. */
export interface Original {
  readonly path: Path
  /** Its classes, the most specific first. */
  readonly classes: readonly unknown[]
  /** It is an error, or the thrown value itself. */
  readonly isThrown: boolean
  /** Its fields that were not enumerable. */
  readonly hidden: readonly string[]
  /** It was a list of headers with a `get` method. */
  readonly isHeaders: boolean
  readonly brands: readonly Brand[]
}

/** A field under `Symbol.for(name)`. Libraries recognise their errors by one, since a program may load several copies of a class. */
export type Brand = readonly [name: string, value: boolean | number | string]

/** A value that waits to be copied. */
interface Part {
  readonly value: unknown
  readonly key: string
  readonly into: object
  readonly parent: Part | undefined
  readonly level: number
  readonly instances: number
  /**
   * Decides which secrets are hidden. `whole`: the codec can encode it as it is. `data`: other data, such as a response
   * body. `internal`: a field of an instance. `request`: what the client sent.
   */
  readonly zone: 'whole' | 'data' | 'internal' | 'request'
}

export function copyOfThrown(thrown: unknown): { readonly copy: unknown; readonly originals: readonly Original[] } {
  const root: { copy?: unknown } = {}
  const copier = new Copier()
  copier.run({ value: thrown, key: 'copy', into: root, parent: undefined, level: 0, instances: 0, zone: 'whole' })
  return { copy: root.copy, originals: copier.originals }
}

class Copier {
  readonly originals: Original[] = []
  /** A part waits in the first queue that admits its size. */
  readonly #queues = [smallSizeMax, mediumSizeMax, Infinity].map((limit) => ({ limit, parts: [] as Part[], taken: 0 }))
  #size = 0
  #errors = 0

  run(root: Part): void {
    this.#queues[0]?.parts.push(root)
    for (;;) {
      const queue = this.#queues.find(({ parts, taken }) => taken < parts.length)
      const part = queue?.parts[queue.taken++]
      if (part === undefined) return
      // Proxies and getters may throw at any point.
      const copy = attempt(() => this.#copy(part))
      if (copy !== undefined) defineField(part.into, part.key, copy, true)
    }
  }

  #copy(part: Part): unknown {
    const { value } = part
    if (typeof value === 'string') return this.#text(part, value)
    if (typeof value !== 'object' || value === null) return isCarried(value) ? value : undefined
    if (part.level > levelsMax || this.#size >= sizeMax) return undefined
    for (let above = part.parent; above !== undefined; above = above.parent) if (above.value === value) return undefined
    if (isError(value)) return this.#error(part, value)
    if (Array.isArray(value)) return this.#array(part, value)
    const classes = classesOf(value)
    if (classes.length === 0) return this.#fields(part, {}, fieldNamesOf(value))
    const isHeaders = /headers$/i.test(part.key) && typeof fieldOf(value, 'get') === 'function'
    if (isHeaders && part.zone !== 'whole') return this.#headers(part, value)
    if (this.#mayTake(value)) return this.#whole(value)
    if (ArrayBuffer.isView(value)) return undefined
    if (value instanceof Set || value instanceof Map) return this.#collection(value)
    return this.#instance(part, value, classes)
  }

  #whole(value: unknown): unknown {
    const bytes = encode(value)
    return this.#fits(bytes.length) ? decodeCopy(bytes) : undefined
  }

  /** Keeps the first entries that can be carried. */
  #collection(whole: ReadonlySet<unknown> | ReadonlyMap<unknown, unknown>): object {
    const entries: unknown[] = []
    for (const entry of whole) {
      // An entry that is left out also counts towards the limit, since checking it takes time.
      const bytes = this.#mayTake(entry) ? encode(entry) : undefined
      if (!this.#fits(bytes?.length ?? smallSizeMax)) break
      if (bytes !== undefined) entries.push(decodeCopy(bytes))
    }
    return whole instanceof Set ? new Set(entries) : new Map(entries as [unknown, unknown][])
  }

  #text({ key, zone }: Part, text: string): string | undefined {
    if (text.length > smallSizeMax && this.#size >= sizeMax + startsSizeMax) return undefined
    const safe = zone !== 'whole' && /(url|uri|href|path|search)$/i.test(key) ? withoutCredentials(text) : text
    const room = Math.max(smallSizeMax, sizeMax - this.#size)
    this.#size += safe.length <= smallSizeMax ? 0 : Math.min(safe.length, room)
    return safe.length <= room ? safe : `${safe.slice(0, room)}…`
  }

  #error(part: Part, error: Error): Error | undefined {
    if (++this.#errors > errorsMax) return undefined
    const classes = classesOf(error)
    const builtIn = errorClasses.find((each) => isInstance(error, each)) ?? Error
    const copy = Object.create(builtIn.prototype) as Error
    const own = attempt(() => Object.getOwnPropertyNames(error)) ?? []
    const visible = new Set([...errorFields, ...fieldNamesOf(error)])
    const hidden = [...new Set([...own, ...gettersOf(error), ...inheritedFlagsOf(error)])].filter(
      (key) => !visible.has(key),
    )
    const known: Record<string, unknown> = { name: nameOf(error, classes), message: messageOf(error) }
    this.originals.push({
      path: pathOf(part),
      classes,
      isThrown: true,
      hidden,
      isHeaders: false,
      brands: brandsOf(error),
    })
    for (const key of [...visible, ...hidden]) {
      const value = Object.hasOwn(known, key) ? known[key] : fieldOf(error, key)
      const isWhole = part.zone === 'whole' && visible.has(key) && isCarried(value)
      let { zone } = part
      if (zone === 'whole' && !isWhole) zone = 'data'
      this.#add({ ...part, level: part.level + 1, zone }, copy, key, value)
    }
    return copy
  }

  #array(part: Part, items: readonly unknown[]): unknown[] {
    const copy: unknown[] = []
    while (copy.length < items.length && this.#size < sizeMax) {
      this.#add(part, copy, String(copy.length), items[copy.length])
      copy.push(undefined)
    }
    return copy
  }

  #headers(part: Part, headers: object): object {
    const entries = Symbol.iterator in headers ? (headers as Iterable<[string, unknown]>) : Object.entries(headers)
    const fields = Object.fromEntries(entries)
    this.originals.push({ path: pathOf(part), classes: [], isThrown: false, hidden: [], isHeaders: true, brands: [] })
    return this.#fields({ ...part, value: fields }, {}, Object.keys(fields))
  }

  #instance(part: Part, instance: object, classes: readonly unknown[]): unknown {
    const has = (method: string): boolean => typeof fieldOf(instance, method) === 'function'
    // URLs, decimals and identifiers serialise to a string.
    const json = has('toJSON') ? attempt(() => (instance as { toJSON(): unknown }).toJSON()) : undefined
    if (typeof json === 'string' && part.parent !== undefined) return this.#text({ ...part, key: 'url' }, json)
    if (part.instances >= instancesMax || ['then', 'getReader', 'addEventListener'].some(has)) return undefined
    const keys = has('on')
      ? streamFields
      : [...new Set([...fieldNamesOf(instance), ...gettersOf(instance)])].filter((key) => !key.startsWith('_'))
    const isThrown = part.parent === undefined
    const brands = isThrown ? brandsOf(instance) : []
    this.originals.push({ path: pathOf(part), classes, isThrown, hidden: [], isHeaders: false, brands })
    const zone = part.zone === 'request' ? 'request' : 'internal'
    return this.#fields({ ...part, zone, instances: part.instances + 1 }, {}, keys)
  }

  #fields(part: Part, copy: object, keys: readonly string[]): object {
    for (const key of keys) {
      const value = fieldOf(part.value as object, key)
      // Only a thrown object itself can be in this zone without being carried whole.
      const isMixed = part.parent === undefined && part.zone === 'whole' && !isCarried(value)
      this.#add(isMixed ? { ...part, zone: 'data' } : part, copy, key, value)
    }
    return copy
  }

  #add(parent: Part, into: object, key: string, found: unknown): void {
    if (isRefusedName(key) || typeof found === 'function' || typeof found === 'symbol') return
    if (found === undefined && !Array.isArray(into)) return
    const value = found !== undefined && found !== null && isSecret(parent, key) ? hiddenMark : found
    const size = attempt(() => sizeOf(value)) ?? 0
    const isLarge = size > smallSizeMax
    const keySize = Array.isArray(into) ? 0 : key.length
    const textSize = typeof value === 'string' && !isLarge ? size : 0
    if (!this.#fits(keySize + 2 + textSize)) return
    const { level, instances } = parent
    const part = { value, key, into, parent, level: level + 1, instances, zone: zoneOf(parent, key) }
    this.#queues.find(({ limit }) => size <= limit)?.parts.push(part)
  }

  /** Measures first, since `isCarried` copies the value. */
  #mayTake(value: unknown): boolean {
    return !isTooLarge(value, Math.max(smallSizeMax * 2, sizeMax - this.#size)) && isCarried(value)
  }

  #fits(size: number): boolean {
    if (this.#size >= sizeMax || (size > smallSizeMax * 2 && this.#size + size > sizeMax)) return false
    this.#size += size
    return true
  }
}

export function defineField(target: object, key: string | symbol, value: unknown, enumerable: boolean): void {
  Object.defineProperty(target, key, { value, configurable: true, writable: true, enumerable })
}

function zoneOf({ zone }: Part, key: string): Part['zone'] {
  if (zone === 'whole' || zone === 'request') return zone
  if (requestName.test(key)) return 'request'
  return bodyName.test(key) ? 'data' : zone
}

function isSecret({ zone, key: parentKey }: Part, key: string): boolean {
  if (zone === 'whole') return false
  if (/^(_header|rawHeaders)$/.test(key)) return true
  if (/headers$/i.test(parentKey)) return zone === 'request' ? !harmlessRequestHeader.test(key) : secretName.test(key)
  if (zone === 'request' && (bodyName.test(key) || secretRequestName.test(key))) return true
  return zone !== 'data' && secretName.test(key)
}

function withoutCredentials(url: string): string {
  return url
    .replace(/^([\w+.-]{1,32}:\/\/)[^/?#]*@/, '$1')
    .replaceAll(/([?&])([^?&=#]{1,64})=[^&#]*/g, (pair, mark: string, name: string) =>
      secretName.test(name) || secretRequestName.test(name) ? `${mark}${name}=${hiddenMark}` : pair,
    )
}

/** A rough size, which does not look inside the parts. */
function sizeOf(value: unknown): number {
  if (typeof value === 'string') return value.length
  if (typeof value !== 'object' || value === null || isError(value)) return 0
  if (ArrayBuffer.isView(value)) return value.byteLength
  return 16 * (Array.isArray(value) ? value.length : Object.keys(value).length)
}

function pathOf({ parent, key }: Part): Path {
  return parent === undefined ? [] : [...pathOf(parent), key]
}

/** The prototype chain without its last link, which is `Object.prototype` of some realm. */
function prototypesOf(value: object): object[] {
  const prototypes: object[] = []
  attempt(() => {
    let each = Reflect.getPrototypeOf(value)
    while (each !== null && prototypes.length < 32) {
      prototypes.push(each)
      each = Reflect.getPrototypeOf(each)
    }
  })
  return prototypes.slice(0, -1)
}

function classesOf(value: object): unknown[] {
  return prototypesOf(value).map((prototype) => fieldOf(prototype, 'constructor'))
}

/** A getter often reads a private field, which a copy does not have. So its value is copied. */
export function gettersOf(value: object): string[] {
  return prototypesOf(value).flatMap((prototype) =>
    Object.entries(Object.getOwnPropertyDescriptors(prototype)).flatMap(([key, field]) => ('get' in field ? key : [])),
  )
}

/** Some libraries put a flag such as `isAxiosError` on the prototype, which the copy of an unlisted class does not have. */
function inheritedFlagsOf(error: Error): string[] {
  return prototypesOf(error).flatMap((prototype) =>
    Object.entries(Object.getOwnPropertyDescriptors(prototype)).flatMap(([key, { value }]) =>
      value === true ? key : [],
    ),
  )
}

/** Skips the brands of Cardumen and Node, which a revived error gets from its class. */
function brandsOf(error: object): Brand[] {
  const symbols = attempt(() => [error, ...prototypesOf(error)].flatMap((each) => Object.getOwnPropertySymbols(each)))
  const brands: Brand[] = []
  for (const symbol of new Set(symbols)) {
    const name = Symbol.keyFor(symbol)
    if (name === undefined || name.length > brandLengthMax || /^(cardumen|nodejs)\b/.test(name)) continue
    const value = attempt((): unknown => Reflect.get(error, symbol))
    const isLabel = typeof value === 'string' && value.length <= brandLengthMax && !secretName.test(name)
    if (isLabel || typeof value === 'boolean' || typeof value === 'number') brands.push([name, value])
  }
  return brands.slice(0, brandsMax)
}

/** An error whose class sets no name is named after that class. */
function nameOf(error: Error, classes: readonly unknown[]): string {
  const holder = attempt(() => [error, ...prototypesOf(error)].find((each) => Object.hasOwn(each, 'name')))
  const isUnnamed = [Error, ...errorClasses].some((each) => each.prototype === holder)
  const names = isUnnamed ? classes.map((each) => fieldOf(Object(each) as object, 'name')) : []
  return textOf(names.find((name) => typeof name === 'string' && name !== '') ?? fieldOf(error, 'name') ?? 'Error')
}
