/**
 * Turns what a step or a run throws into a record for the journal, and restores (*revives*) it for the function that
 * catches it.
 *
 * The function gets the restored value even when its step has only just run, so that a replay takes the same path.
 * Secrets are hidden when the record is made, and never when it is restored.
 *
 * The record is an ordinary encoded Error, which every reader can decode. An attached *note* adds what that encoding
 * loses: which parts were instances of which classes, and the thrown value itself if it was not an Error. An older
 * record has no note and is restored as it decodes, so its run keeps taking the same path.
 */
import { decode, encode } from '../../../base/codec/codec.ts'
import { errorNotes } from '../../../base/codec/tagged.ts'
import { asError, attempt, fieldOf, isError } from '../../../base/thrown.ts'
import { explanationOf } from '../../../base/error-details.ts'
import { type Redaction, withoutHook } from '../../../base/redaction.ts'
import { withStepRunAdvice } from '../../model/foreign-names.ts'
import type { StepIdentity } from '../../model/journal.ts'
import { type Brand, copyOfThrown, defineField, type Original, type Path } from './error-copy.ts'
import { type ClassRecord, ErrorLineages, type KnownClasses } from './error-lineage.ts'
import { retryErrorClasses, retryErrorNameOf } from './retry-errors.ts'
import type { Secrecy } from '../work-secrecy.ts'

const causesMax = 8
/** `fetch` throws DOMException, which the codec does not know. This name cannot clash with an export. */
const domExceptionName = 'globalThis.DOMException'
// oxlint-disable-next-line no-restricted-globals -- only the prototype of this class is used
const { DOMException: domException } = globalThis as { DOMException?: unknown }
const builtInClasses = new Map<string, unknown>([[domExceptionName, domException], ...retryErrorClasses])

/** Stored: fields may be added, never renamed. */
interface Note {
  /** Holds what was thrown, if that was not an Error. */
  readonly thrown?: readonly [unknown]
  readonly marks: readonly Mark[]
}

/** What the encoding loses about one object within the thrown value. `path` leads to that object. */
interface Mark {
  readonly path: Path
  /** The known classes of the object, the most specific first. */
  readonly classes: readonly string[]
  /** The names of its fields that are not enumerable. */
  readonly hidden: readonly string[]
  /** It was a `Headers` object, and gets `get` and `has` back. */
  readonly isHeaders: boolean
  /** Its properties under global symbols, by which some libraries recognise their errors. Missing in older records. */
  readonly brands?: readonly Brand[]
  /** All its classes that are not built in. Missing in older records, whose unlisted classes stay unknown. */
  readonly lineage?: readonly ClassRecord[]
}

export class StepErrors {
  readonly redaction: Redaction
  readonly #known: KnownClasses
  #lineages: ErrorLineages | undefined
  #stepOfObject: WeakMap<object, StepIdentity> | undefined
  #stepOfPrimitive: Map<unknown, StepIdentity> | undefined

  constructor(known: KnownClasses & Secrecy) {
    this.redaction = known.redaction ?? withoutHook
    this.#known = known
  }

  /** Set once the function has needed a class that it cannot be given. The run must then stop. */
  get doubt(): string | undefined {
    return this.#lineages?.doubt
  }

  /** Returns an Error to encode, alone or as the cause of another. */
  recordOf(thrown: unknown): Error {
    return this.describe(thrown).record
  }

  /** Returns the record, and a description of the thrown value for messages. Secrets are hidden in both. */
  describe(thrown: unknown): { readonly record: Error; readonly explanation: string } {
    const { copy: whole, originals } = copyOfThrown(thrown)
    const unhidden = explanationOf(whole)
    const copy = this.redaction.inCopy(whole)
    const hidden = explanationOf(copy)
    // The original may have better words, such as those of its `toString`. But only the copy is hidden field by field.
    const explanation = hidden === unhidden ? this.redaction.ofMessage(explanationOf(thrown)) : hidden
    return { record: this.#recordOfCopy(copy, originals, explanation), explanation: withStepRunAdvice(explanation) }
  }

  /**
   * Makes the copy an Error, and attaches a note with a mark for each object that needs one. A plain Error gets no
   * note.
   */
  #recordOfCopy(copy: unknown, originals: readonly Original[], explanation: string): Error {
    const names = new Map<unknown, string | undefined>([[domException, domExceptionName]])
    for (const each of new Set(originals.flatMap(({ classes }) => classes)))
      if (!names.has(each)) names.set(each, retryErrorNameOf(each) ?? this.#known.exportNameOf(each))
    const marks = originals
      .map(({ isThrown, ...original }) => {
        const lineage = isThrown ? (this.#lineages ??= new ErrorLineages(this.#known)).recordOf(original.classes) : []
        const classes = original.classes.flatMap((each) => names.get(each) ?? [])
        return { ...original, classes, ...(lineage.length > 0 && { lineage }) }
      })
      .filter(
        ({ classes, hidden, isHeaders, brands, lineage }) =>
          classes.length + hidden.length + brands.length > 0 || isHeaders || lineage !== undefined,
      )
    const record = isError(copy) ? copy : new Error(asError(explanation).message)
    if (record === copy && marks.length === 0) return record
    const note: Note = record === copy ? { marks } : { marks, thrown: [copy] }
    errorNotes.set(record, encode(note))
    return record
  }

  /** Returns what the step throws. A child's failure keeps its wrapper, and has the revived value as its cause. */
  revive(record: unknown, step: StepIdentity): unknown {
    const error = asError(record)
    if (step.type === 'call') this.reviveCauseOf(error)
    const thrown = this.#revived(error)
    if (isObject(thrown)) (this.#stepOfObject ??= new WeakMap()).set(thrown, step)
    else (this.#stepOfPrimitive ??= new Map()).set(thrown, step)
    return thrown
  }

  /** Gives the error of a failed run the value that its function threw. */
  reviveCauseOf(error: unknown): void {
    if (isError(error) && isError(error.cause)) error.cause = this.#revived(error.cause)
  }

  /** The step that threw this value, or one of its causes. */
  stepThatCaused(thrown: unknown, depth = 0): StepIdentity | undefined {
    if (!isObject(thrown)) return this.#stepOfPrimitive?.get(thrown)
    const step = this.#stepOfObject?.get(thrown)
    const cause = fieldOf(thrown, 'cause')
    return step ?? (cause === undefined || depth + 1 === causesMax ? undefined : this.stepThatCaused(cause, depth + 1))
  }

  /** Reverses `#recordOfCopy`: returns the value that was thrown, with its marked objects restored. */
  #revived(record: Error): unknown {
    const bytes = errorNotes.get(record)
    if (bytes === undefined) return record
    errorNotes.delete(record)
    const { thrown: [thrown] = [record], marks } = decode(bytes) as Note
    for (const mark of marks) {
      const part = mark.path.reduce(
        (at, key) => (isObject(at) && Object.hasOwn(at, key) ? fieldOf(at, key) : 0),
        thrown,
      )
      if (isObject(part)) this.#restore(part, mark)
    }
    return thrown
  }

  /** No constructor is called: its parameters are unknown, and it may have effects. */
  #restore(part: object, { classes, hidden, isHeaders, brands = [], lineage }: Mark): void {
    for (const [name, value] of brands) defineField(part, Symbol.for(name), value, false)
    for (const key of hidden) if (Object.hasOwn(part, key)) defineField(part, key, fieldOf(part, key), false)
    if (isHeaders) addHeaderMethods(part)
    const prototype = classes
      .map((name) => builtInClasses.get(name) ?? attempt(() => this.#known.exportNamed(name)))
      .map((each) => (typeof each === 'function' ? fieldOf(each, 'prototype') : undefined))
      .find(isObject)
    if (prototype !== undefined) Object.setPrototypeOf(part, prototype)
    if (lineage !== undefined) (this.#lineages ??= new ErrorLineages(this.#known)).restore(part, lineage)
  }
}

function addHeaderMethods(headers: object): void {
  const get = (name: string): unknown =>
    Object.entries(headers).find(([key]) => key.toLowerCase() === name.toLowerCase())?.[1] ?? null
  defineField(headers, 'get', get, false)
  defineField(headers, 'has', (name: string) => get(name) !== null, false)
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
