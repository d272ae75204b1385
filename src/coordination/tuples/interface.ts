/** A tuple space: stored values that are found by their fields, and taken by one worker at a time. */
import type { Signal } from '../../base/signal.ts'
import type { RequestOptions } from '../../core/store/engine-request.ts'

/** The kinds of value that a pattern can ask for. */
export type TupleField = string | number | bigint | boolean | null

/** The fields that a tuple must have, with equal values. A field that is left out or undefined matches anything. */
export type TuplePattern<Tuple> = { readonly [Field in keyof Tuple]?: Extract<Tuple[Field], TupleField> | undefined }

/** The members of a union of tuples that a pattern can match. */
export type MatchingTuple<Tuple, Pattern> = Tuple extends unknown
  ? Pattern extends TuplePattern<Tuple>
    ? Tuple
    : never
  : never

/** The options of `in` and `rd`. */
export interface TupleWaitOptions {
  readonly signal?: Signal | undefined
  /** Default: no limit. */
  readonly timeoutMs?: number | undefined
}

/** The options of `in` and `tryIn`. */
export interface TupleTakeOptions extends TupleWaitOptions {
  /**
   * Failed attempts after which the tuple is set aside. Default 20; may be Infinity. If you set it, disposing of the tuple
   * before `done` or `release` is a failed attempt too.
   */
  readonly attempts?: number | undefined
}

/** A tuple that was set aside after its last attempt. */
export interface FailedTuple {
  /** For `retry` and `cancel`. */
  readonly id: string
  /** As it was stored, whatever the reader's schema. */
  readonly tuple: unknown
  readonly attempts: number
  /** In milliseconds since 1970. */
  readonly failedAtMs: number
  /** How its last attempt ended. */
  readonly reason: string
}

/** The number of a space's tuples in each state. */
export interface TupleSpaceDescription {
  /** Includes the tuples that are backing off after a failed attempt. */
  readonly waiting: number
  readonly taken: number
  readonly failed: number
}

/** A tuple that no other worker sees. Disposing of it returns it: at once, or like `fail` if it was taken with `attempts`. */
export interface TakenTuple<Tuple, Input = Tuple> extends AsyncDisposable {
  readonly tuple: Tuple
  /** Aborts when the tuple is no longer held, or shortly before another worker can get it. */
  readonly signal: Signal
  /**
   * Removes the tuple for good, and adds up to four results in the same commit.
   * @throws CardumenError `lease-lost` if it is no longer held, and what `out` throws.
   */
  done(...results: readonly Input[]): Promise<void>
  /** Returns the tuple without using an attempt. It waits for a `done` in progress, and does nothing if that succeeds. */
  release(): Promise<void>
  /** Like `release`, but the attempt has failed: the tuple backs off, or is set aside with the message of `error`. */
  fail(error?: unknown): Promise<void>
}

/** What `system.tuples` returns. `Input` is what the schema takes, and `Tuple` what it gives. */
export interface TupleSpace<Tuple = object, Input = Tuple> {
  /**
   * Adds a tuple, and resolves when it is on disk. Needs the right `create`.
   * @throws CardumenError `input-refused`, `too-large`, `right-missing`, `object-unknown`, `timed-out`, `cancelled`.
   */
  out(tuple: Input, options?: RequestOptions): Promise<void>
  /** Waits for a matching tuple, and takes it. Needs the rights `read` and `modify`. */
  in<const Pattern extends TuplePattern<Tuple>>(
    pattern: Pattern,
    options?: TupleTakeOptions,
  ): Promise<TakenTuple<MatchingTuple<Tuple, Pattern>, Input>>
  /** Waits for a matching tuple, and leaves it in the space. Needs the right `read`. */
  rd<const Pattern extends TuplePattern<Tuple>>(
    pattern: Pattern,
    options?: TupleWaitOptions,
  ): Promise<MatchingTuple<Tuple, Pattern>>
  /** Like `in`, but resolves to undefined if no tuple matches now. */
  tryIn<const Pattern extends TuplePattern<Tuple>>(
    pattern: Pattern,
    options?: RequestOptions & Pick<TupleTakeOptions, 'attempts'>,
  ): Promise<TakenTuple<MatchingTuple<Tuple, Pattern>, Input> | undefined>
  /** Like `rd`, but resolves to undefined if no tuple matches now. */
  tryRd<const Pattern extends TuplePattern<Tuple>>(
    pattern: Pattern,
    options?: RequestOptions,
  ): Promise<MatchingTuple<Tuple, Pattern> | undefined>
  /** Counts the tuples, by reading their index. Needs the right `read`. */
  describe(options?: RequestOptions): Promise<TupleSpaceDescription>
  /** The tuples that were set aside, oldest first. Needs the right `read`. */
  failed(options?: RequestOptions): AsyncIterable<FailedTuple>
  /** Returns the failed tuple with this id, or `'all'`, to the space. Resolves to how many there were. Needs `modify`. */
  retry(id: string, options?: RequestOptions): Promise<number>
  /** Like `retry`, but deletes the tuples. */
  cancel(id: string, options?: RequestOptions): Promise<number>
}
