/**
 * Gives a run the arguments for a function that has schemas (`checked.ts`).
 *
 * A schema may transform its input, or add defaults such as a random id. Every execution of the run must get the same
 * values. So the schemas' outputs are stored with the run's input, and are used again for as long as they fit the
 * schemas.
 */
import {
  accepted,
  type KnownSchema,
  type Output,
  outputOf,
  storedOutputOf,
  withOutput,
} from '../../../base/accepted-values.ts'
import { type CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { decodeCopy } from '../../../base/codec/codec.ts'
import { checked, type Refusal } from '../../../base/schema-check.ts'
import { attempt } from '../../../base/thrown.ts'
import type { RunHistory } from '../../model/journal.ts'
import { schemaOf } from '../function-flags.ts'

type StoredArguments = Pick<RunHistory, 'input' | 'journal' | 'isUntouched' | 'attempt'>

/** The errors for the run's own arguments, as opposed to those of a checked function that the run calls. */
const refusals = new WeakSet<object>()

export function isRefusalOfRun(error: unknown): error is CardumenError {
  return isCardumenError(error, 'input-refused') && refusals.has(error)
}

/**
 * @param onComputed - gets the input to store from now on, if the schemas had to be asked.
 * @throws CardumenError `input-refused`.
 */
export function argumentsOf(
  schemas: KnownSchema,
  { input, journal, isUntouched, attempt: attemptNumber = 1 }: StoredArguments,
  subject: string,
  onComputed: (input: Uint8Array) => void,
): unknown[] | Promise<unknown[]> {
  const hasSteps = isUntouched === false || journal.length > 0
  const refusal: Refusal = { code: 'input-refused', executed: hasSteps ? 'unknown' : 'no', subject }
  const onOutput = ({ value, isStored }: Output): unknown[] => {
    if (isStored) return value as unknown[]
    const computed = withOutput(input, value, schemas.fingerprint(), refusal)
    onComputed(computed)
    // The first execution gets the same copy as a replay.
    return storedOutputOf(computed) as unknown[]
  }
  const onRefused = (error: unknown): never => {
    if (isCardumenError(error)) refusals.add(error)
    throw error
  }
  try {
    const output = outputOf(schemas, input, hasSteps || attemptNumber > 1 ? 'replay' : 'new', refusal)
    return output instanceof Promise ? output.then(onOutput).catch(onRefused) : onOutput(output)
  } catch (error) {
    return onRefused(error)
  }
}

/** The input that a start stores. @throws CardumenError `input-refused`. */
export function acceptedInput(
  schemas: KnownSchema,
  input: Uint8Array,
  subject: string,
): Uint8Array | Promise<Uint8Array> {
  return accepted(schemas, input, { code: 'input-refused', executed: 'no', subject })
}

/** For a start that cannot wait or throw. Undefined if the schemas refuse it. An asynchronous one is left to the run. */
export function inputAcceptedAtOnce(target: unknown, given: Uint8Array): Uint8Array | undefined {
  const schemas = schemaOf(target)
  const input = schemas === undefined ? given : attempt(() => acceptedInput(schemas, given, 'the function'))
  if (!(input instanceof Promise)) return input
  input.catch(() => undefined)
  return given
}

/**
 * The input that a schedule stores. It has no whole fingerprint, so each run computes its own output, with its own generated
 * defaults. The stored output serves a run whose unchanged schemas refuse what they have accepted here.
 * @throws CardumenError `input-refused`.
 */
export function acceptedScheduleInput(
  { schema, fingerprint }: KnownSchema,
  input: Uint8Array,
  functionName: string,
  plannedAtMs: number,
): Uint8Array | Promise<Uint8Array> {
  const subject = `${functionName}, whose schedule appends { plannedAtMs },`
  const refusal: Refusal = { code: 'input-refused', executed: 'no', subject }
  const time = { plannedAtMs }
  const args = [...(decodeCopy(input) as unknown[]), time]
  return checked(schema, args, refusal, (outputs) => {
    const own = (outputs as unknown[]).slice(0, -1)
    const stored = withOutput(input, own, { shape: fingerprint().shape, whole: null }, refusal)
    // The output of a schema that takes the time holds for one instant only.
    return (outputs as unknown[]).at(-1) === time ? stored : input
  })
}
