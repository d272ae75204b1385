/**
 * Makes `instanceof` work on an error that a step has thrown, even if the program has not listed the error's class.
 *
 * The function always catches a copy that is restored from the journal, so that a replay behaves like the first
 * execution. The execution whose step threw the error has its classes at hand. Any other has only their recorded names,
 * the error's *lineage*. There the copy gets placeholder classes, called *stand-ins*. When the function asks `error
 * instanceof SomeClass`, the stand-in with that name is replaced by the real class.
 *
 * That question arrives here through `Error[Symbol.hasInstance]`, which subclasses inherit. It is defined only when a
 * process first restores such an error, and it answers as before for every other value.
 *
 * A name can be trusted because the first execution refuses to compare the error with another class of that name. A
 * hash of the class's source covers most comparisons that only a replay makes.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { crc32 } from '../../../base/crc32.ts'
import { toUtf8 } from '../../../base/text.ts'
import { attempt, fieldOf, textOf } from '../../../base/thrown.ts'
import { defineField, gettersOf } from './error-copy.ts'
import { retryErrorNameOf } from './retry-errors.ts'

const classesMax = 8
const methodsMax = 16
const nameLengthMax = 128
/** Loggers call these on any error, so a stand-in leaves them to the built-in class. */
const printingMethods = new Set(['constructor', 'toString', 'toJSON', 'valueOf', 'inspect'])
const cure = 'Add the class that was thrown to the option errors of the work, or export it from the module'

interface Class {
  readonly prototype: object
}

/** The classes that a function can recognise, by names that are the same in every execution. */
export interface KnownClasses {
  /** The name under which the run's module exports a class or a function. */
  exportNameOf(target: unknown): string | undefined
  exportNamed(name: string): unknown
}

/** One class of a recorded error. This is stored, so fields may be added but never renamed. */
export interface ClassRecord {
  readonly name: string
  /** The hash of its source, without white space. */
  readonly hash: number
  readonly methods: readonly string[]
  /** The name under which the work lists it, or the module exports it. */
  readonly listedAs?: string
  /** Another class is listed under its name. */
  readonly isShadowed?: true
}

/** One unlisted class of a revived error. */
interface Link {
  readonly record: ClassRecord
  /** The object whose prototype stands for this class: the error, or the stand-in for a subclass. */
  readonly heir: object
  isFound: boolean
}

export class ErrorLineages {
  /** Why the run cannot go on with this code. Whatever its function has done since then does not count. */
  doubt: string | undefined
  readonly #known: KnownClasses
  /** The classes that this execution has recorded, by name and hash. */
  readonly #thrown = new Map<string, Set<Class>>()

  constructor(known: KnownClasses) {
    this.#known = known
  }

  /** @param classes - the most specific first. The result ends before the first that the codec restores. */
  recordOf(classes: readonly unknown[]): ClassRecord[] {
    const end = classes.findIndex((each) => typeof each !== 'function' || isBuiltIn(each as Class))
    return (classes.slice(0, end < 0 ? undefined : end).slice(0, classesMax) as Class[]).map((target) => {
      const inherited = recordsOfStandIns.get(target)
      if (inherited !== undefined) return inherited
      const record = describe(target)
      this.#thrown.getOrInsert(keyOf(record), new Set()).add(target)
      const listedAs = this.#known.exportNameOf(target)
      if (listedAs !== undefined) return { ...record, listedAs }
      return this.#listed(record.name) === undefined ? record : { ...record, isShadowed: true }
    })
  }

  /** @param error - has the prototype of its nearest listed or built-in class. */
  restore(error: object, lineage: readonly ClassRecord[]): void {
    const links: Link[] = []
    const base = Reflect.getPrototypeOf(error)
    let heir = error
    let isComplete = false
    for (const record of lineage) {
      const listed = this.#listedFor(record)
      const thrown = [...(this.#thrown.get(keyOf(record)) ?? [])]
      if (listed === undefined) links.push({ record, heir, isFound: isComplete || thrown.length > 0 })
      if (isComplete) continue
      const real = listed ?? (thrown.length === 1 ? thrown[0] : undefined)
      const prototype = real?.prototype ?? this.#standInFor(record, base)
      Reflect.setPrototypeOf(heir, prototype)
      // A real class brings its ancestors.
      isComplete = real !== undefined
      heir = prototype
    }
    hideFailingGetters(error)
    if (links.length === 0) return
    adopters.set(error, (target) => this.#adopts(error, links, target))
    watchInstanceOf()
  }

  /**
   * Decides an `instanceof` that the error's prototypes do not satisfy. If the name matches, the error gets that class.
   */
  #adopts(error: object, links: readonly Link[], target: Class): boolean {
    const name = nameOf(target)
    const namesakes = links.filter(({ record }) => record.name === name)
    if (namesakes.length === 0 || isBuiltIn(target)) return false
    const { hash } = describe(target)
    const link = namesakes.find(({ record }) => record.hash === hash) ?? (namesakes[0] as Link)
    if (link.record.isShadowed === true && this.#listed(name) === target) return false
    if (link.isFound)
      throw new CardumenError(
        'cannot-travel',
        `Two classes of errors have the name "${name}", and a replay could not tell them apart. ${cure}.`,
        { executed: 'yes', cause: error },
      )
    if (link.record.hash !== hash && this.#known.exportNameOf(target) === undefined)
      this.#stop(`has recorded an error of the class "${name}". That class has been edited, or another has its name.`)
    Reflect.setPrototypeOf(link.heir, target.prototype)
    for (const each of links.slice(links.indexOf(link))) each.isFound = true
    hideFailingGetters(error)
    return true
  }

  /**
   * Makes a placeholder class. Calling one of its methods stops the run, since an inherited one could give another
   * result.
   */
  #standInFor(record: ClassRecord, base: object | null): object {
    const prototype = Object.create(base) as object
    const standIn = Object.assign(function () {}, { prototype })
    defineField(standIn, 'name', record.name, false)
    defineField(prototype, 'constructor', standIn, false)
    recordsOfStandIns.set(standIn, record)
    for (const method of record.methods) {
      const problem = `calls the method ${method} of a recorded error, and cannot find its class "${record.name}".`
      defineField(prototype, method, () => this.#stop(problem), false)
    }
    return prototype
  }

  #stop(problem: string): never {
    this.doubt ??= `${problem} ${cure}, and retry the run.`
    throw new CardumenError('cannot-travel', `The run ${this.doubt}`, { executed: 'yes' })
  }

  /** A class may have been listed since it was recorded, or only by the work that catches it. */
  #listedFor({ name, listedAs, isShadowed }: ClassRecord): Class | undefined {
    if (listedAs !== undefined) return this.#listed(listedAs)
    return isShadowed === true ? undefined : this.#listed(name)
  }

  #listed(name: string): Class | undefined {
    const found = attempt(() => this.#known.exportNamed(name))
    return typeof found === 'function' && Object(found.prototype) === found.prototype ? (found as Class) : undefined
  }
}

/** A stand-in is recorded again as the class that it stands for, if the function throws its error. */
const recordsOfStandIns = new WeakMap<object, ClassRecord>()
const descriptions = new WeakMap<Class, ClassRecord>()

function describe(target: Class): ClassRecord {
  return descriptions.getOrInsertComputed(target, () => {
    const fields = attempt(() => Object.entries(Object.getOwnPropertyDescriptors(target.prototype))) ?? []
    const methods = fields.filter(([name, { value }]) => typeof value === 'function' && !printingMethods.has(name))
    return {
      name: nameOf(target),
      hash: crc32(toUtf8(sourceOf(target).replaceAll(/\s/g, ''))),
      methods: methods.slice(0, methodsMax).map(([name]) => name.slice(0, nameLengthMax)),
    }
  })
}

function keyOf({ name, hash }: ClassRecord): string {
  return `${hash} ${name}`
}

function nameOf(target: Class): string {
  return textOf(fieldOf(target, 'name') ?? '').slice(0, nameLengthMax)
}

function sourceOf(target: Class): string {
  return attempt(() => Function.prototype.toString.call(target)) ?? ''
}

/** The record of an error names such a class without a lineage. */
function isBuiltIn(target: Class): boolean {
  const name = nameOf(target)
  if (name === 'DOMException' || name === CardumenError.name || retryErrorNameOf(target) !== undefined) return true
  return name !== '' && sourceOf(target) === `function ${name}() { [native code] }`
}

/** No constructor has run, so a getter cannot read its private field. The copy has its value, unless that was undefined. */
function hideFailingGetters(error: object): void {
  for (const name of gettersOf(error))
    if (attempt(() => [Reflect.get(error, name)]) === undefined) defineField(error, name, undefined, false)
}

/** For each revived error with unlisted classes: whether it is an instance of a class that its prototypes lack. */
const adopters = new WeakMap<object, (target: Class) => boolean>()
let isWatching = false

function watchInstanceOf(): void {
  if (isWatching) return
  isWatching = true
  // Another copy of the package may have come first.
  const before = Error[Symbol.hasInstance]
  const value = function (this: Class, given: unknown): boolean {
    if (before.call(this, given)) return true
    // The compiler inlines this test, so that only errors pay for the look-up.
    return before.call(Error, given) && adopters.get(given as object)?.(this) === true
  }
  Reflect.defineProperty(Error, Symbol.hasInstance, { value, configurable: true })
}
