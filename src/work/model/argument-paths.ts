/**
 * The option `fromArguments`, with which a function derives the key, group or tags of each run from the run's
 * arguments. It is applied when the run is started. Its values are patterns such as "order-{0.id}" and not callbacks,
 * so that a caller who does not have the function's code can apply them too.
 *
 * The text between two paths has a *separator*, which is percent-encoded in the value before it, as is "%". So a filled
 * pattern can be read in only one way. The last value is never encoded. Keys are stored, so this must never change.
 */
import type { Refusal } from '../../base/option-checks.ts'
import { toUtf8 } from '../../base/text.ts'
import { checkOptions, tagsMax } from './job-options.ts'

const pathSyntax = /\{(\d+(?:\.[^{}.]+)*)\}/
const separatorSyntax = /[^\p{L}\p{N}%]/u

/** One `{path}` of a pattern, and the literal text that follows it. */
interface Placeholder {
  readonly path: string
  readonly after: string
  /** Unset for the last path. */
  readonly separator: string | undefined
}

/** Each pattern has paths in braces, which begin with the position of an argument: "invoice-{0.tenant.id}-{1}". */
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

/**
 * Replaces each path in the pattern by that argument. An error does not quote the value, which may be private.
 * @throws CardumenError `option-invalid`.
 */
export function filledPattern(option: keyof FromArguments, pattern: string, args: unknown, invalid: Refusal): string {
  const { before, placeholders } = partsOf(option, pattern, invalid)
  let filled = before
  for (const { path, after, separator } of placeholders) {
    const text = textAt(option, path, args, invalid)
    filled += (separator === undefined ? text : escaped(text, separator)) + after
  }
  return filled
}

/** Call this with patterns that have been checked. */
export function hasSeveralPaths({ group = '', key = '', tags = [] }: FromArguments): boolean {
  return [group, key, ...tags].some((pattern) => pattern.indexOf('{') !== pattern.lastIndexOf('{'))
}

function escaped(text: string, separator: string): string {
  const code = toUtf8(separator).toHex().toUpperCase().replace(/../g, '%$&')
  return text.replaceAll('%', '%25').replaceAll(separator, code)
}

function textAt(option: keyof FromArguments, path: string, args: unknown, invalid: Refusal): string {
  let value = args
  for (const field of path.split('.'))
    value =
      typeof value === 'object' && value !== null && Object.hasOwn(value, field) ? Reflect.get(value, field) : undefined
  if ((typeof value === 'string' && value !== '') || typeof value === 'bigint' || Number.isFinite(value))
    return String(value)
  throw invalid(`The argument {${path}} for the ${option}`, flawOf(value), 'a text, or numeric')
}

function flawOf(value: unknown): string {
  if (value === undefined || value === null) return 'missing'
  if (value === '') return 'empty'
  return typeof value === 'number' ? 'not finite' : `of type ${typeof value}`
}

function partsOf(option: string, pattern: unknown, invalid: Refusal): { before: string; placeholders: Placeholder[] } {
  const refusal = (expected: string): Error => {
    const shown = typeof pattern === 'string' ? JSON.stringify(pattern) : `of type ${typeof pattern}`
    return invalid(`fromArguments.${option}`, shown, expected)
  }
  // Texts and paths alternate.
  const pieces = typeof pattern === 'string' ? pattern.split(pathSyntax) : []
  if (pieces.length < 3 || pieces.some((piece) => /[{}]/.test(piece)))
    throw refusal('a text with paths in braces, such as "order-{0.id}"')
  const placeholders: Placeholder[] = []
  for (let index = 1; index < pieces.length; index += 2) {
    const [path = '', after = ''] = pieces.slice(index, index + 2)
    const isLast = index + 2 === pieces.length
    const separator = isLast || !after.isWellFormed() ? undefined : separatorSyntax.exec(after)?.[0]
    if (!isLast && separator === undefined)
      throw refusal('a text with a separator such as "-" or ":" between its paths, as in "{0.tenant}-{0.id}"')
    placeholders.push({ path, after, separator })
  }
  return { before: pieces[0] ?? '', placeholders }
}
