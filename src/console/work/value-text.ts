/** Values of users as texts of bounded length, without hidden fields or the secret of any capability. */
import { hiddenFields } from '../../admin/hiding.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { redacted } from '../../base/safe-text.ts'
import { errorLineOf } from '../../base/error-details.ts'
import { plain } from '../../core/node/local/plain-value.ts'

const valueCharactersMax = 4_000
const lineCharactersMax = 200
const framesMax = 4

/** Several lines; an error comes with its fields, the top of its stack, and its causes. */
export function longText(value: unknown): string | undefined {
  if (value === undefined) return undefined
  if (value instanceof Error) return cut(errorText(value), valueCharactersMax)
  const indented = jsonOf(value, 2)
  return cut(indented.length > lineCharactersMax / 2 ? indented : jsonOf(value), valueCharactersMax)
}

/** The uncut text of a value, for a download. */
export function wholeText(value: unknown): string {
  return cut(value instanceof Error ? errorText(value) : jsonOf(value, 2), Infinity)
}

export function shortText(value: unknown): string | undefined {
  return value === undefined
    ? undefined
    : cut(value instanceof Error ? errorLineOf(value) : jsonOf(value), lineCharactersMax)
}

/** The shown form of a problem, which may quote a user's error. */
export function problemText(problem: string | undefined): string | undefined {
  return problem === undefined ? undefined : cut(problem, 4 * lineCharactersMax)
}

function errorText(error: Error): string {
  const { name: _name, message: _message, stack, cause, ...fields } = error
  const lines = [errorLineOf(error)]
  if (isCardumenError(error)) lines.push(`executed: ${error.executed}`)
  else {
    if (Object.keys(fields).length > 0) lines.push(jsonOf(fields))
    lines.push(...(String(stack).match(/^ +at .*/gm) ?? []).slice(0, framesMax))
  }
  const inner: unknown = Reflect.get(error, 'errors')
  if (Array.isArray(inner))
    for (const each of inner) if (each instanceof Error) lines.push(`[inner] ${errorLineOf(each)}`)
  if (cause !== undefined) lines.push(`[cause] ${cause instanceof Error ? errorText(cause) : jsonOf(cause)}`)
  return lines.join('\n')
}

function jsonOf(value: unknown, indent?: number): string {
  return JSON.stringify(plain(hiddenFields().inValue(value), false), undefined, indent)
}

function cut(whole: string, charactersMax: number): string {
  const text = redacted(hiddenFields().inText(whole))
  if (text.length <= charactersMax) return text
  return `${text.slice(0, charactersMax).toWellFormed()}… [+${text.length - charactersMax}]`
}
