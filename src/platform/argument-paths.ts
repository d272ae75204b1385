/**
 * The option `fromArguments`: patterns such as "order-{0.id}", which take a run's group, key or tags from its arguments.
 * They are data, so that a caller without the code can apply them.
 */
import type { Refusal } from '../base/options.ts'
import { checkOptions, tagsMax } from './job-options.ts'

const patternSyntax = /^([^{}]*)\{(\d+(?:\.[^{}.]+)*)\}([^{}]*)$/

/** Each pattern has one path in braces, which begins with the position of an argument: "tenant:{0.tenant.id}". */
export interface FromArguments<Pattern = string> {
  /** The group in the function's queue, unless the start gives one. */
  readonly group?: Pattern | undefined
  /** The key of the run, unless the start gives one. Schedules, debounces, throttles and forks choose their own. */
  readonly key?: Pattern | undefined
  /** They are added to the run's other tags. */
  readonly tags?: readonly Pattern[] | undefined
}

/** The paths to the texts and numbers that a value always has, each with a leading dot. Only five levels are checked. */
export type ArgumentPath<Value, Levels extends readonly unknown[] = []> = unknown extends Value
  ? '' | `.${string}`
  : [Value] extends [string | number | bigint]
    ? ''
    : [Value] extends [object]
      ? Levels['length'] extends 5
        ? `.${string}`
        : {
            [Field in ArgumentField<Value>]: `.${Field}${ArgumentPath<Value[Field & keyof Value], [...Levels, Field]>}`
          }[ArgumentField<Value>]
      : never

/** The fields of an object, or the positions in a list. */
export type ArgumentField<Value> = ([Value] extends [readonly unknown[]]
  ? (keyof Value & `${number}`) | (number extends Value['length'] ? number : never)
  : keyof Value) &
  (string | number)

/** By function, the `fromArguments` that fit its parameters. */
export type ArgumentPatterns<Functions> = {
  readonly [Name in keyof Functions]: Functions[Name] extends (...args: infer Args) => void
    ? FromArguments<ArgumentPath<Args> extends `.${infer Path}` ? `${string}{${Path}}${string}` : never>
    : never
}

/** @throws CardumenError `option-invalid`. */
export function checkPatterns(declared: unknown, hasQueue: boolean, invalid: Refusal): void {
  if (typeof declared !== 'object' || declared === null) throw invalid('fromArguments', declared, 'an object')
  checkOptions(declared, ['group', 'key', 'tags'], invalid)
  const { group, key, tags = [] } = declared as FromArguments<unknown>
  if (!Array.isArray(tags) || tags.length > tagsMax)
    throw invalid('fromArguments.tags', 'not valid', `a list of at most ${tagsMax} patterns`)
  if (group !== undefined) partsOf('group', group, invalid)
  if (group !== undefined && !hasQueue) throw invalid('fromArguments.group', group, 'left out, or given with a queue')
  if (key !== undefined) partsOf('key', key, invalid)
  for (const tag of tags) partsOf('tags', tag, invalid)
}

/** The error does not quote the value, which may be private. @throws CardumenError `option-invalid`. */
export function filledPattern(option: keyof FromArguments, pattern: string, args: unknown, invalid: Refusal): string {
  const [before, path, after] = partsOf(option, pattern, invalid)
  let value = args
  for (const field of path.split('.'))
    value =
      typeof value === 'object' && value !== null && Object.hasOwn(value, field) ? Reflect.get(value, field) : undefined
  if ((typeof value === 'string' && value !== '') || typeof value === 'bigint' || Number.isFinite(value))
    return before + String(value) + after
  throw invalid(`The argument {${path}} for the ${option}`, flawOf(value), 'a text, or numeric')
}

function flawOf(value: unknown): string {
  if (value === undefined || value === null) return 'missing'
  if (value === '') return 'empty'
  return typeof value === 'number' ? 'not finite' : `of type ${typeof value}`
}

function partsOf(option: string, pattern: unknown, invalid: Refusal): [before: string, path: string, after: string] {
  const match = typeof pattern === 'string' ? patternSyntax.exec(pattern) : null
  if (match !== null) return match.slice(1) as [string, string, string]
  const shown = typeof pattern === 'string' ? JSON.stringify(pattern) : `of type ${typeof pattern}`
  throw invalid(`fromArguments.${option}`, shown, 'a text with one path in braces, such as "order-{0.id}"')
}
