/**
 * Takes over a caller's stream or iterator, so that it is read whole or its reader fails.
 *
 * A source that can be read only once ends normally whatever it has lost. So it is examined at the call, and a Node
 * stream is stopped there until its first read. Streams are recognised by their shape, since this layer has no Node.
 * A generator does not tell that its owner has used it up; only earlier reads through this file are known.
 */
import { CardumenError } from './cardumen-error.ts'

/** The method of one of our own sources that says why it is no longer whole, or returns undefined. */
export const describeLoss: unique symbol = Symbol('describeLoss')

export interface SourceUse {
  /** Begins the message of a refusal. */
  readonly subject: string
  /** Several calls may divide the items of one source among them. Bytes cannot be divided. */
  readonly isShareable?: boolean
}

export interface Hold<Source> {
  /** Read this in place of the given source. It has only the iterator of that source. */
  readonly source: Source
  /** Set if the source has already lost something. Reading throws it too. */
  readonly refusal?: CardumenError | undefined
  /** Gives back a source that was never read. */
  release(): void
}

interface NodeStream {
  readonly readableFlowing: boolean | null
  readonly readableDidRead?: boolean
  readonly readableEnded?: boolean
  readonly _readableState?: { readonly pipes?: readonly unknown[] | null }
  on(event: string, listener: () => void): unknown
  removeListener(event: string, listener: () => void): unknown
}

type Step = IteratorResult<unknown>

const usedUp = 'it has been read already'
const readElsewhere = 'something else is reading it'
/** Node's web streams publish their state under these symbols. */
const webState = {
  isDisturbed: Symbol.for('nodejs.stream.disturbed'),
  isReadable: Symbol.for('nodejs.stream.readable'),
  isErrored: Symbol.for('nodejs.stream.errored'),
}
/** The sources that a call holds or has used up, each with the reason to refuse it to the next call. */
const taken = new WeakMap<object, string>()
/** Hand-written iterators that were read to their end. Some start again for each loop, which only a read can show. */
const finished = new WeakSet<object>()

/** Call this before the first `await`. Any other value passes through, and so does a source that is held already. */
export function holdSource<Source>(source: Source, use: SourceUse): Hold<Source> {
  if (!isReadOnce(source)) return { source, release: () => undefined }
  return new HeldSource(source, use)
}

/** Holds the source for a call, and gives it back if the call fails. @throws CardumenError `input-refused`. */
export async function withSource<Source, Result>(
  source: Source,
  use: SourceUse,
  call: (held: Source) => Promise<Result>,
): Promise<Result> {
  const hold = holdSource(source, use)
  if (hold.refusal !== undefined) throw hold.refusal
  try {
    return await call(hold.source)
  } catch (error) {
    hold.release()
    throw error
  }
}

class HeldSource<Source extends object> implements Hold<Source> {
  readonly source: Source
  readonly refusal: CardumenError | undefined
  readonly #given: Source
  readonly #use: SourceUse
  readonly #wasFinished: boolean
  #iterator: AsyncIterator<unknown> | undefined
  #state: 'held' | 'reading' | 'over' = 'held'
  #receivedCount = 0
  /** A generator that has thrown looks empty to the next reader. */
  #hasThrown = false
  /** A Node stream emits "data" for every read, ours or another's. */
  #emittedCount = 0
  readonly #onData = (): void => void this.#emittedCount++
  readonly #onReadable = (): void => undefined

  constructor(given: Source, use: SourceUse) {
    this.#given = given
    this.#use = use
    this.#wasFinished = finished.has(given)
    const isAsync = Symbol.asyncIterator in given
    this.source = (
      isAsync ? { [Symbol.asyncIterator]: () => this.#readAsync() } : { [Symbol.iterator]: () => this.#read() }
    ) as Source
    const loss = taken.get(given) ?? lossOf(given)
    if (loss !== undefined) {
      this.refusal = this.#refusalFor(loss)
      this.#state = 'over'
      return
    }
    if (use.isShareable !== true) taken.set(given, readElsewhere)
    if (isNodeStream(given)) {
      // Without a listener, an error before the first read would end the process. That read reports it.
      given.on('error', () => undefined)
      // Unlike `pause`, this cannot be undone by `resume` or a pipe. Their listeners get each piece as we read it.
      given.on('readable', this.#onReadable)
      if (use.isShareable !== true) given.on('data', this.#onData)
    } else if (isLineReader(given)) {
      // An interface of `readline` keeps its lines only once it has an iterator.
      this.#iterator = given[Symbol.asyncIterator]()
    }
  }

  release(): void {
    if (this.#state === 'held') this.#end()
  }

  *#read(): Generator<unknown, void> {
    this.#begin()
    try {
      for (const item of this.#given as Iterable<unknown>) {
        this.#receivedCount++
        yield item
      }
      this.#finish()
    } catch (error) {
      this.#hasThrown = true
      throw error
    } finally {
      this.#end()
    }
  }

  /** Not a generator, whose `return` would wait behind the `next` of a silent source. */
  #readAsync(): AsyncIterator<unknown> {
    const close = async (): Promise<Step> => {
      this.#end()
      await this.#iterator?.return?.()
      return { done: true, value: undefined }
    }
    let isBegun = false
    const next = async (): Promise<Step> => {
      try {
        if (!isBegun) this.#begin()
        isBegun = true
        this.#iterator ??= (this.#given as AsyncIterable<unknown>)[Symbol.asyncIterator]()
        const step = await this.#iterator.next()
        if (step.done === true) this.#finish()
        else this.#receivedCount++
        if (this.#emittedCount > this.#receivedCount) throw this.#refusalFor(readElsewhere)
        return step
      } catch (error) {
        this.#hasThrown = true
        close().catch(() => undefined)
        throw error
      }
    }
    return { next, return: close }
  }

  #begin(): void {
    if (this.#state !== 'held') throw this.refusal ?? this.#refusalFor(usedUp)
    this.#state = 'reading'
    const loss = this.#use.isShareable === true || isNodeStream(this.#given) ? undefined : lossOf(this.#given)
    if (loss !== undefined) throw this.#refusalFor(loss)
  }

  /** The source has reported its end. */
  #finish(): void {
    const given = this.#given
    const wasClosed = this.#state === 'over'
    this.#end()
    if (wasClosed || !mayStartAgain(given)) return
    taken.delete(given)
    if (this.#receivedCount > 0) finished.add(given)
    else if (this.#wasFinished) throw this.#refusalFor(usedUp)
  }

  #end(): void {
    if (this.#state === 'over') return
    this.#state = 'over'
    const given = this.#given
    if (this.#receivedCount > 0 || this.#hasThrown) taken.set(given, usedUp)
    else if (taken.get(given) === readElsewhere) taken.delete(given)
    if (!isNodeStream(given)) return
    given.removeListener('data', this.#onData)
    given.removeListener('readable', this.#onReadable)
  }

  #refusalFor(loss: string): CardumenError {
    return new CardumenError('input-refused', `${this.#use.subject} cannot be read whole: ${loss}.`, {
      hint: 'Give each call a new stream or generator, before anything else reads it. After reading a header, pause the stream.',
    })
  }
}

function isReadOnce(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false
  if (!(Symbol.asyncIterator in value || Symbol.iterator in value)) return false
  if (isNodeStream(value) || isLineReader(value) || 'getReader' in value || describeLoss in value) return true
  // A hand-written iterable with only `next` may start again for each loop.
  return 'next' in value && ('return' in value || Symbol.toStringTag in value)
}

function mayStartAgain(source: object): boolean {
  return 'next' in source && !(Symbol.toStringTag in source || describeLoss in source)
}

function isNodeStream(value: object): value is NodeStream {
  return 'readableFlowing' in value
}

function isLineReader(value: object): value is AsyncIterable<unknown> & { readonly closed?: boolean } {
  return 'question' in value && 'input' in value
}

function lossOf(source: object): string | undefined {
  if (describeLoss in source) return (source[describeLoss] as () => string | undefined)()
  if (isLineReader(source)) return source.closed === true ? usedUp : undefined
  if (isNodeStream(source)) {
    if (source.readableDidRead !== true) return undefined
    if (source.readableEnded === true) return usedUp
    // A pipe pauses its stream while its destination is full. Any other stream at rest has had its header read.
    const { readableFlowing, _readableState: state } = source
    return readableFlowing === true || (state?.pipes?.length ?? 0) > 0 ? 'it has begun to flow elsewhere' : undefined
  }
  const has = (key: string | symbol): boolean => Reflect.get(source, key) === true
  if (has('locked')) return readElsewhere
  return has(webState.isDisturbed) && !has(webState.isReadable) && !has(webState.isErrored) ? usedUp : undefined
}
