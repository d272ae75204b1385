/**
 * Encodes the values that a run stores, within the limit on their size: the results of its steps, its own result, and
 * the arguments of its children.
 *
 * A step whose callback has returned has had its effect, so it is recorded as done even if its result cannot be stored
 * whole. In that case the function first gets an error. An undo, a later attempt and a retry get the part that was
 * stored.
 */
import { CardumenError, type Executed } from '../../../base/cardumen-error.ts'
import { isBareInstance } from '../../../base/codec/bare-instances.ts'
import { decodeCopy, encode, encodeWithin, isTooLarge } from '../../../base/codec/codec.ts'
import { met } from '../../../base/codec/sendable.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { asWrapper, isWrapper, lostPart, type ResultClasses, ResultCopy, revived } from './result-copy.ts'

const problemLengthMax = 1_000
/** An object with more fields is a lookup table, and not a record whose id would be worth keeping. */
const keptFieldsMax = 10_000
const cureOfStep = 'Return plain data, or list the class in the option classes of the work.'
const cureOfRun = 'Return plain data, such as the text of a decimal. The option classes holds only for steps.'

interface StoredResult {
  readonly bytes: Uint8Array
  /** `cannot-travel` or `too-large`, if the bytes lack a part of the result. */
  readonly error?: CardumenError
}

export class RunValues {
  classes: ResultClasses | undefined
  readonly #bytesMax: number

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** @throws CardumenError `cannot-travel` or `too-large` */
  encodeArguments(args: unknown, subject: string): Uint8Array {
    let bytes: Uint8Array | undefined
    try {
      bytes = encodeWithin(args, this.#bytesMax)
    } catch (error) {
      throw new CardumenError('cannot-travel', `${subject}: ${messageOf(error)}`, { executed: 'no' })
    }
    if (bytes === undefined) throw this.#tooLarge(subject, 'no')
    return bytes
  }

  /** A run's result must be plain data, since its readers may not have the work's classes. */
  ofRun(result: unknown, key: string): StoredResult {
    return this.#store(result, () => `The result of the run ${JSON.stringify(key)}`, 'yes', false)
  }

  ofStep(result: unknown, subject: () => string, executed: Executed): StoredResult {
    return this.#store(result, subject, executed, true)
  }

  /** Reverses `ofStep`. Throws what a listed class throws when it is restored. */
  resultOf(bytes: Uint8Array, onIncomplete?: (problem: string) => void): unknown {
    // Decode a copy. With a view of the bytes, the function could change an entry that has not been sent yet.
    const decoded = decodeCopy(bytes)
    if (!isWrapper(decoded)) return decoded
    if (decoded.problem !== undefined) onIncomplete?.(decoded.problem)
    return revived(decoded, this.classes ?? {})
  }

  /**
   * Encodes a result in the cheapest form that keeps it:
   *
   * - Plain data is encoded as it is.
   * - Of a result that is too large, only the small fields are kept.
   * - Anything else is copied (`result-copy.ts`), with *wrappers* that name the classes of its instances. If a part
   *   cannot be stored, the copy marks it as lost, and the result comes with an error.
   *
   * `met.bareInstances` counts the instances that the codec has encoded as plain objects.
   */
  #store(result: unknown, subject: () => string, executed: Executed, isOfStep: boolean): StoredResult {
    const classes = isOfStep ? this.classes : undefined
    const instancesBefore = met.bareInstances
    const plain = this.#encoded(result)
    // The codec has dropped the class of an instance, and the work may list that class.
    const mayLackClass = classes !== undefined && met.bareInstances !== instancesBefore
    if (plain instanceof Uint8Array && !mayLackClass && !isWrapper(result)) return { bytes: plain }
    const copyOf = (value: unknown): ResultCopy => new ResultCopy(value, classes ?? {}, isOfStep, this.#bytesMax)
    if (plain === 'too-large')
      return this.#incomplete(this.#tooLarge(subject(), executed), result, (field) => copyOf(field).value)
    const copy = copyOf(result)
    const bytes = this.#encoded(copy.hasWrappers ? asWrapper(copy.value) : copy.value)
    if (bytes instanceof Uint8Array && copy.problem === undefined) return { bytes }
    const message = `${subject()}: ${copy.problem ?? 'it could not be read.'}`.slice(0, problemLengthMax)
    const error =
      copy.hasTooManyHoles || (bytes === 'too-large' && copy.problem === undefined)
        ? this.#tooLarge(subject(), executed)
        : new CardumenError('cannot-travel', message, { executed, hint: isOfStep ? cureOfStep : cureOfRun })
    const marked = this.#encoded({ ...asWrapper(copy.value), problem: error.message })
    return marked instanceof Uint8Array ? { bytes: marked, error } : this.#incomplete(error, copy.value)
  }

  #encoded(value: unknown, bytesMax = this.#bytesMax): Uint8Array | 'too-large' | 'refused' {
    return attempt(() => encodeWithin(value, bytesMax) ?? 'too-large') ?? 'refused'
  }

  /** Keeps the small fields of a result: an undo often needs only the id beside a large document. */
  #incomplete(error: CardumenError, result: unknown, copyOf = (field: unknown): unknown => field): StoredResult {
    const problem = error.message
    const lost = lostPart(problem)
    const fields = attempt(() => fieldsOfData(result)) ?? []
    const shareBytes = this.#bytesMax / fields.length / 2
    const kept = (field: unknown): unknown => {
      const copy = isTooLarge(field, shareBytes) ? lost : copyOf(field)
      return this.#encoded(copy, shareBytes) instanceof Uint8Array ? copy : lost
    }
    if (fields.length > 0 && fields.length <= keptFieldsMax) {
      const small = Object.fromEntries(fields.map(([name, field]) => [name, kept(field)]))
      const bytes = this.#encoded({ ...asWrapper(small), problem })
      if (bytes instanceof Uint8Array) return { bytes, error }
    }
    return { bytes: encode({ ...lost, problem }), error }
  }

  #tooLarge(subject: string, executed: Executed): CardumenError {
    const message = `${subject}: it is over the limit of ${this.#bytesMax} bytes. Store the data elsewhere and pass its name.`
    return new CardumenError('too-large', message, { executed })
  }
}

function fieldsOfData(value: unknown): [string, unknown][] {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || isWrapper(value)) return []
  return isBareInstance(value) ? Object.entries(value) : []
}
