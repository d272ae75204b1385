/**
 * Encodes what a run stores: the results of its steps, its own result, and the arguments of its children.
 *
 * A body that has returned has had its effect, so its step always gets a record. If the record lacks part of the
 * result, the function gets an error first. An undo, a later attempt and a retry get the part that was stored.
 */
import { CardumenError, type Executed } from '../../../base/cardumen-error.ts'
import { decodeCopy, encode } from '../../../base/codec/codec.ts'
import { met } from '../../../base/codec/sendable.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { asWrapper, isWrapper, lostPart, type ResultClasses, ResultCopy, revived, type Wrapper } from './result-copy.ts'

const problemLengthMax = 1_000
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
    let bytes: Uint8Array
    try {
      bytes = encode(args)
    } catch (error) {
      throw new CardumenError('cannot-travel', `${subject}: ${messageOf(error)}`, { executed: 'no' })
    }
    if (bytes.length > this.#bytesMax) throw this.#tooLarge(bytes, subject, 'no')
    return bytes
  }

  /** A run's result must be plain data, since its readers may not have the work's classes. */
  ofRun(result: unknown, key: string): StoredResult {
    return this.#store(result, () => `The result of the run "${key}"`, 'yes', false)
  }

  ofStep(result: unknown, subject: () => string, executed: Executed): StoredResult {
    return this.#store(result, subject, executed, true)
  }

  /** Reverses `ofStep`. Throws what a listed class throws when it is restored. */
  resultOf(bytes: Uint8Array, onIncomplete?: (problem: string) => void): unknown {
    // Through a view, the function could change a record that has not been sent yet.
    const decoded = decodeCopy(bytes)
    if (!isWrapper(decoded)) return decoded
    if (decoded.problem !== undefined) onIncomplete?.(decoded.problem)
    return revived(decoded, this.classes ?? {})
  }

  #store(result: unknown, subject: () => string, executed: Executed, isOfStep: boolean): StoredResult {
    const instancesBefore = met.bareInstances
    let plain = attempt(() => (isWrapper(result) ? undefined : encode(result)))
    // The codec has dropped the class of an instance, and the work may list that class.
    if (isOfStep && this.classes !== undefined && met.bareInstances !== instancesBefore) plain = undefined
    if (plain !== undefined && plain.length <= this.#bytesMax) return { bytes: plain }
    const copy = new ResultCopy(result, (isOfStep ? this.classes : undefined) ?? {}, isOfStep)
    const bytes = plain ?? attempt(() => encode(copy.hasWrappers ? asWrapper(copy.value) : copy.value))
    if (bytes === undefined || copy.problem !== undefined) {
      const message = `${subject()}: ${copy.problem ?? 'it could not be read.'}`.slice(0, problemLengthMax)
      const hint = isOfStep ? cureOfStep : cureOfRun
      return this.#incomplete(copy, new CardumenError('cannot-travel', message, { executed, hint }))
    }
    if (bytes.length <= this.#bytesMax) return { bytes }
    return this.#incomplete(copy, this.#tooLarge(bytes, subject(), executed))
  }

  #incomplete({ value }: ResultCopy, error: CardumenError): StoredResult {
    const problem = error.message
    const ifFitting = (wrapper: Wrapper): Uint8Array | undefined => {
      const bytes = attempt(() => encode({ ...wrapper, problem }))
      return bytes !== undefined && bytes.length <= this.#bytesMax ? bytes : undefined
    }
    const bytes =
      ifFitting(asWrapper(value)) ??
      ifFitting(this.#smallFieldsOf(value, problem)) ??
      encode({ ...lostPart(problem), problem })
    return { bytes, error }
  }

  /** An undo often needs only the id beside a large document. */
  #smallFieldsOf(copy: unknown, problem: string): Wrapper {
    const lost = lostPart(problem)
    if (isWrapper(copy) || Object(copy) !== copy || Object.getPrototypeOf(copy) !== Object.prototype) return lost
    const fields = Object.entries(copy as object)
    const shareBytes = this.#bytesMax / fields.length / 2
    const fits = (part: unknown): boolean => attempt(() => encode(part).length <= shareBytes) === true
    return asWrapper(Object.fromEntries(fields.map(([name, part]) => [name, fits(part) ? part : lost])))
  }

  #tooLarge({ length }: Uint8Array, subject: string, executed: Executed): CardumenError {
    const message = `${subject}: ${length} bytes are over the limit of ${this.#bytesMax}. Store the data elsewhere and pass its name.`
    return new CardumenError('too-large', message, { executed })
  }
}
