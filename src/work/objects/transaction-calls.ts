/**
 * Tells the repetition of a transaction from another one under its key. A function cannot be compared, but its calls can.
 * So the first transaction stores its calls with their outcomes, and the function of a later one runs against that record.
 */
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { decodeCopy, encode } from '../../base/codec/codec.ts'
import { comparableForm } from '../../base/codec/comparable-form.ts'
import { crc32 } from '../../base/crc32.ts'
import { unlessPrinted } from '../../base/logged.ts'
import { withoutHook } from '../../base/redaction.ts'
import { attempt } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { clientOf, type ObjectService, type Operations } from '../../kernel/service.ts'
import type { Resources, ResourceTarget } from '../../core/naming/resources/client.ts'
import type { ObjectTransaction, TransactionClient } from './object-types.ts'
import { type ObjectOperation, operationsOf, resultOf } from './operation-checks.ts'

/** Calls beyond this many bytes of records are not compared. */
const recordBytesMax = 1_048_576
const bytesPerCall = 128

/** Stored: fields may be added, never renamed. A call with neither `result` nor `error` ends the comparison. */
export interface MadeCall {
  /** The path, or the number of the capability's object. */
  readonly target: string | number
  readonly operation: string
  /** CRC-32 of the argument's `comparableForm`. */
  readonly checksum: number
  /** Unset if the object was not found. */
  id?: string | undefined
  result?: Uint8Array | undefined
  error?: Uint8Array | undefined
}

export function madeCallOf(target: ResourceTarget, { refusal }: ObjectOperation, input: Uint8Array): MadeCall {
  return {
    target: typeof target === 'string' ? target : Capability.partsOf(target).object,
    operation: refusal.subject,
    checksum: crc32(comparableForm(input)),
  }
}

/** Records the error of a call, and returns what the call throws. If the record lacks a secret, so does that, as in a repetition. */
export function recordedError(made: MadeCall, error: unknown): unknown {
  const whole = attempt(() => encode(error))
  if (whole === undefined) return error
  const copy = decodeCopy(whole)
  const unhidden = encode(copy)
  made.error = encode(withoutHook.inCopy(copy))
  return equalBytes(made.error, unhidden) ? error : decodeCopy(made.error)
}

export function encodeCalls(calls: readonly MadeCall[]): Uint8Array {
  let sizeBytes = 0
  const kept: MadeCall[] = []
  for (const { result, error, ...call } of calls) {
    sizeBytes += bytesPerCall + ((result ?? error)?.length ?? 0)
    if (sizeBytes > recordBytesMax) return encode([...kept, call])
    kept.push({ ...call, ...(result ? { result } : { error }) })
  }
  return encode(kept)
}

/**
 * Runs the function against the calls of the transaction that has the key. No object is held or changed. A function that
 * makes no call at all passes, since it may have seen elsewhere that its work is done.
 * @throws CardumenError `key-reused`.
 */
export async function checkRepetition(
  resources: Resources,
  key: string,
  record: Uint8Array,
  work: (transaction: ObjectTransaction) => unknown,
): Promise<void> {
  const comparison = new Comparison(resources, key, decodeCopy(record) as MadeCall[])
  let cause: unknown
  try {
    await work({ open: (service, target) => comparison.open(service, target) })
  } catch (error) {
    cause = error
  }
  await comparison.conclude(cause)
}

class Comparison {
  readonly #resources: Resources
  readonly #key: string
  /** The recorded calls that the function has not made yet. Concurrent calls may come in another order. */
  readonly #open: MadeCall[]
  #lastCall: Promise<unknown> | undefined
  /** Why the comparison has ended early, even if the function has caught that. */
  #end: { readonly error: unknown } | 'same' | undefined

  constructor(resources: Resources, key: string, calls: MadeCall[]) {
    this.#resources = resources
    this.#key = key
    this.#open = calls
  }

  open<Ops extends Operations>(service: ObjectService<Ops>, target: ResourceTarget): TransactionClient<Ops> {
    const functions = operationsOf(service).map((operation) => {
      const call = (argument: unknown): Promise<unknown> => {
        const input = attempt(() => encode(argument))
        // Such a call has not reached an object in the first transaction either.
        if (input === undefined) return Promise.try(() => encode(argument))
        const made = madeCallOf(target, operation, input)
        const answer = Promise.resolve(this.#lastCall).then(() => this.#answer(made, target, operation))
        this.#lastCall = answer.catch(() => undefined)
        return answer
      }
      return [operation.operation, unlessPrinted(operation.operation, call)] as const
    })
    return clientOf(service, functions) as TransactionClient<Ops>
  }

  /** @param cause - what the function has thrown. */
  async conclude(cause: unknown): Promise<void> {
    if (this.#lastCall === undefined) return
    await this.#lastCall
    if (typeof this.#end === 'object') throw this.#end.error
    const missing = this.#end === undefined ? this.#open[0] : undefined
    if (missing !== undefined) throw this.#reused(`that has also called ${missing.operation}`, cause)
  }

  async #answer(made: MadeCall, target: ResourceTarget, operation: ObjectOperation): Promise<unknown> {
    if (this.#end === undefined) {
      const recorded = await this.#take(made, target).catch((error: unknown) => void (this.#end = { error }))
      if (recorded?.result !== undefined) return await resultOf(operation, recorded.result)
      if (recorded?.error !== undefined) throw decodeCopy(recorded.error)
      this.#end ??= 'same'
    }
    throw new CardumenError('closed', 'A transaction with this key has been committed, so this one makes no calls.')
  }

  async #take(made: MadeCall, target: ResourceTarget): Promise<MadeCall> {
    // The object may have been destroyed since. Then only its name can be compared.
    const resource = await this.#resources
      .existing(target, ['object'])
      .catch(
        recoverWith(undefined, 'name-unknown', 'object-unknown', 'access-refused', 'not-a-directory', 'wrong-kind'),
      )
    const at = this.#open.findIndex(
      ({ operation, checksum, id, target: name }) =>
        operation === made.operation &&
        checksum === made.checksum &&
        (id === undefined || resource === undefined ? name === made.target : id === resource.id),
    )
    const [recorded] = at === -1 ? [] : this.#open.splice(at, 1)
    if (recorded !== undefined) return recorded
    throw this.#reused(`that has not called ${made.operation} on this object with this argument`)
  }

  #reused(difference: string, cause?: unknown): CardumenError {
    const message = `The key ${JSON.stringify(this.#key)} belongs to a transaction ${difference}. Nothing was changed.`
    return new CardumenError('key-reused', message, {
      cause,
      hint: 'Give each transaction a key of its own. A repetition must make the same calls, so compute times and ids before it.',
    })
  }
}
