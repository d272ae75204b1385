/**
 * `checked`, with which a program gives a durable function a schema for each argument.
 *
 * When a run calls the function, it passes the schemas' outputs that were stored with the run (`checked-arguments.ts`).
 * In any other call, the function checks its arguments itself.
 */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { knownSchema } from '../../../base/accepted-values.ts'
import { invalidOption } from '../../../base/cardumen-error.ts'
import { isGeneratorFunction } from '../../../base/generator-call.ts'
import { checked as checkedValue, isSchema, type Refusal } from '../../../base/schema-check.ts'
import { copyMarks, schemaOf, setSchema } from '../function-flags.ts'
import { isPlannedTime } from './planned-time.ts'

/** Some libraries quote the refused value, which may be large. */
const issueLengthMax = 200

type Inputs<List extends readonly StandardSchemaV1[]> = {
  -readonly [Index in keyof List]: StandardSchemaV1.InferInput<List[Index]>
}
type Outputs<List extends readonly StandardSchemaV1[]> = {
  -readonly [Index in keyof List]: StandardSchemaV1.InferOutput<List[Index]>
}

/** The last arguments may be left out if their schemas accept `undefined`. */
type WithOptionalEnd<Args extends readonly unknown[]> = Args extends [...infer First, infer Last]
  ? undefined extends Last
    ? [...WithOptionalEnd<First>, Last?]
    : Args
  : Args

/** The parameters that have no schema. */
type Further<List extends readonly unknown[], Params extends unknown[]> = Params extends []
  ? []
  : [List, Params] extends [readonly [unknown, ...infer Others], [unknown?, ...infer Rest]]
    ? Further<Others, Rest>
    : Params

/** What the callers of a checked function pass, if its body has these parameters. */
export type CheckedArguments<List extends readonly StandardSchemaV1[], Params extends unknown[]> =
  Further<List, Params> extends [] ? WithOptionalEnd<Inputs<List>> : [...Inputs<List>, ...Further<List, Params>]

/**
 * Returns a function that checks its arguments with these Standard Schemas, and calls `body` with their outputs. Further
 * arguments pass unchecked. The outputs are stored with the run, so every execution gets the same. With an asynchronous
 * schema, a direct call returns a promise.
 *
 * A start with other arguments throws `input-refused` if the caller has imported the work. Otherwise the run fails with that
 * code, and has no further attempt.
 * @throws CardumenError `option-invalid`.
 */
export function checked<
  const List extends readonly StandardSchemaV1[],
  Body extends (...args: [...Outputs<List>, ...never[]]) => unknown,
>(
  schemas: List,
  body: Body,
): (this: ThisParameterType<Body>, ...args: CheckedArguments<List, Parameters<Body>>) => ReturnType<Body> {
  if (!Array.isArray(schemas) || !schemas.every(isSchema))
    throw invalidOption('The first argument of checked', 'not valid', 'a list with a Standard Schema for each argument')
  if (typeof body !== 'function' || isGeneratorFunction(body))
    throw invalidOption('The second argument of checked', 'not valid', 'a function that is not a generator')
  if (schemaOf(body) !== undefined)
    throw invalidOption('The second argument of checked', 'already checked', 'a function without schemas')
  const schema = schemaOfList([...schemas])
  const refusal: Refusal = { code: 'input-refused', executed: 'no', subject: body.name || 'the function' }
  let hasOutputs = false
  function call(this: unknown, ...args: unknown[]): unknown {
    const needed = hasOutputs ? undefined : schema
    hasOutputs = false
    return checkedValue(needed, args, refusal, (outputs): unknown => Reflect.apply(body, this, outputs as unknown[]))
  }
  function withOutputs(callWrapper: () => unknown): unknown {
    hasOutputs = true
    try {
      return callWrapper()
    } finally {
      hasOutputs = false
    }
  }
  async function callAsync(this: unknown, ...args: unknown[]): Promise<unknown> {
    return await call.apply(this, args)
  }
  const wrapper = Reflect.get(body, Symbol.toStringTag) === 'AsyncFunction' ? callAsync : call
  copyMarks(body, wrapper)
  setSchema(wrapper, { ...knownSchema(schema, [...schemas], String(body)), withOutputs })
  // The version of a work is a hash of the text of its functions.
  Object.defineProperties(wrapper, { name: { value: body.name }, toString: { value: () => String(body) } })
  return wrapper as never
}

type Result = StandardSchemaV1.Result<unknown>

/** The path of an issue begins with the index of its argument, as in `fromArguments`. */
function schemaOfList(schemas: readonly StandardSchemaV1[]): StandardSchemaV1 {
  const check = (args: readonly unknown[]): Result | Promise<Result> => {
    const results = schemas.map((schema, index) => schema['~standard'].validate(args[index]))
    return results.some((result) => result instanceof Promise)
      ? Promise.all(results.map(async (result) => await result)).then((all) => resultOfList(args, all))
      : resultOfList(args, results as Result[])
  }
  /** The time that a schedule appends must not take the place of an argument that was left out for its default. */
  const checkScheduled = (args: readonly unknown[], asGiven: Result): Result | Promise<Result> => {
    const place = args.length - 1
    if (!asGiven.issues && !lacksTime((asGiven.value as unknown[])[place])) return asGiven
    const moved = [...schemas.map((_, index) => (index < place ? args[index] : undefined)), args[place]]
    return after(check(moved), (result) => (result.issues ? asGiven : result))
  }
  const validate = (given: unknown): Result | Promise<Result> => {
    const args = given as unknown[]
    const isTimeChecked = args.length <= schemas.length && isPlannedTime(args.at(-1))
    return isTimeChecked ? after(check(args), (asGiven) => checkScheduled(args, asGiven)) : check(args)
  }
  return { '~standard': { version: 1, vendor: 'cardumen', validate } }
}

function resultOfList(args: readonly unknown[], results: readonly Result[]): Result {
  const value = [...args]
  const issues: StandardSchemaV1.Issue[] = []
  for (const [index, result] of results.entries()) {
    if (!result.issues) value[index] = result.value
    else
      for (const { message, path = [] } of result.issues)
        issues.push({ message: message.slice(0, issueLengthMax), path: [index, ...path] })
  }
  return results.some((result) => result.issues) ? { issues } : { value }
}

function after(
  result: Result | Promise<Result>,
  next: (result: Result) => Result | Promise<Result>,
): Result | Promise<Result> {
  return result instanceof Promise ? result.then(next) : next(result)
}

/** Whether a schema for an object of options has accepted a schedule's `{ plannedAtMs }`, and stripped that field. */
function lacksTime(output: unknown): boolean {
  return output instanceof Object && Object.getPrototypeOf(output) === Object.prototype && !('plannedAtMs' in output)
}
