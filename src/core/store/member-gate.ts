/** How a client that outlives its member reaches the current one. `src/system/rejoin-gate.ts` implements it. */
import type { RequestOptions } from './engine-request.ts'

/**
 * Whether a call that failed because its member ended is repeated on the next member. Use `always` only for a call that
 * recognises its own earlier writes.
 */
export type Repetition = 'never' | 'if-not-executed' | 'always'

export interface MemberGate {
  /** Whether a call would be made at once. */
  isOpen(): boolean
  /**
   * Makes the call at once, unless the system is joining again, or a pause may have cost its lease. Calls that wait keep
   * their order, and get their options with the time that is left.
   * @throws CardumenError `lease-lost` if the time is up first, `cancelled`, and what the call throws.
   */
  call<Options extends RequestOptions | undefined, Answer>(
    options: Options,
    call: (options: Options) => Promise<Answer>,
    repetition?: Repetition,
  ): Promise<Answer>
  /** Like `call`, for the beginning of a stream. */
  stream<Options extends RequestOptions | undefined, Item>(
    options: Options,
    open: (options: Options) => AsyncIterable<Item>,
  ): AsyncIterable<Item>
}

/** For a participant that never joins again. */
export const openGate: MemberGate = {
  isOpen: () => true,
  call: (options, call) => call(options),
  stream: (options, open) => open(options),
}
