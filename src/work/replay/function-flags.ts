/**
 * The flags that a program can put on a durable function: `pinned`, `declaresCleanups`, `declaresSteps`, and the
 * classes and schemas that belong to it. They are stored as properties of the function, where the replayer reads them
 * when it executes a run.
 */
import type { KnownSchema } from '../../base/accepted-values.ts'
import { invalidOption } from '../../base/cardumen-error.ts'
import type { ResultClasses } from './values/result-copy.ts'

/** The symbols are global, because a module may use another copy of the package than the member that executes it. */
const pinnedKey = Symbol.for('cardumen.pinned')
const cleanupsKey = Symbol.for('cardumen.cleanups')
const stepsKey = Symbol.for('cardumen.steps')
const classesKey = Symbol.for('cardumen.classes')
const schemaKey = Symbol.for('cardumen.schema')

/**
 * Marks a durable function so that its runs finish on the release that began them, and returns that same function.
 * For a module, the system keeps the code while a run needs it. For a work, a member of that release must stay up.
 * @throws CardumenError `option-invalid` if it is not given a function.
 */
export function pinned<Function extends (...args: never[]) => unknown>(durableFunction: Function): Function {
  if (typeof durableFunction !== 'function')
    throw invalidOption('The type of the argument of pinned', typeof durableFunction, 'function')
  return Object.defineProperty(durableFunction, pinnedKey, { value: true })
}

export function isPinned(value: unknown): boolean {
  return typeof value === 'function' && Reflect.get(value, pinnedKey) === true
}

/**
 * States for one durable function what the option `cleanups: 'declared'` states for a work, and returns that same function.
 * @throws CardumenError `option-invalid` if it is not given a function.
 */
export function declaresCleanups<Function extends (...args: never[]) => unknown>(durableFunction: Function): Function {
  if (typeof durableFunction !== 'function')
    throw invalidOption('The type of the argument of declaresCleanups', typeof durableFunction, 'function')
  return Object.defineProperty(durableFunction, cleanupsKey, { value: true })
}

export function hasDeclaredCleanups(value: unknown): boolean {
  return typeof value === 'function' && Reflect.get(value, cleanupsKey) === true
}

/**
 * States that a function of a work does all its work in steps, and returns that same function. Each run then saves a commit.
 * In return, a run counts as begun once a worker has claimed it, so a cancellation may call the function for its cleanup.
 * @throws CardumenError `option-invalid` if it is not given a function.
 */
export function declaresSteps<Function extends (...args: never[]) => unknown>(durableFunction: Function): Function {
  if (typeof durableFunction !== 'function')
    throw invalidOption('The type of the argument of declaresSteps', typeof durableFunction, 'function')
  return Object.defineProperty(durableFunction, stepsKey, { value: true })
}

export function hasDeclaredSteps(value: unknown): boolean {
  return typeof value === 'function' && Reflect.get(value, stepsKey) === true
}

/** Gives a function the option `classes` of its work. */
export function setClasses(durableFunction: object, classes: ResultClasses): void {
  Object.defineProperty(durableFunction, classesKey, { value: classes })
}

export function classesOf(durableFunction: object): ResultClasses | undefined {
  return Reflect.get(durableFunction, classesKey) as ResultClasses | undefined
}

/** The schemas of a `checked` function, as one schema of its whole list of arguments. */
export interface ArgumentSchemas extends KnownSchema {
  /**
   * Runs `call`, in which the function's first call skips its schemas, because its arguments are already their outputs.
   */
  withOutputs(call: () => unknown): unknown
}

export function setSchema(durableFunction: object, schemas: ArgumentSchemas): void {
  Object.defineProperty(durableFunction, schemaKey, { value: schemas })
}

export function schemaOf(value: unknown): ArgumentSchemas | undefined {
  return typeof value === 'function' ? (Reflect.get(value, schemaKey) as ArgumentSchemas | undefined) : undefined
}

/** Copies the flags of a function to a wrapper that calls it. */
export function copyMarks(inner: unknown, wrapper: (...args: never[]) => unknown): void {
  const schema = schemaOf(inner)
  if (isPinned(inner)) pinned(wrapper)
  if (hasDeclaredCleanups(inner)) declaresCleanups(wrapper)
  if (hasDeclaredSteps(inner)) declaresSteps(wrapper)
  if (schema !== undefined) setSchema(wrapper, schema)
}
