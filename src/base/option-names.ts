/** Refuses options that are misspelt, and would otherwise be ignored without a word, or are not a valid time or signal. */
import { CardumenError, invalidOption } from './cardumen-error.ts'

/** @throws CardumenError `option-invalid`. */
export function checkOptionNames(subject: string, options: unknown, names: readonly string[]): void {
  if (typeof options !== 'object' || options === null)
    throw invalidOption(`The last argument of ${subject}`, options, 'an object with options')
  const unknown = Object.keys(options).find((name) => !names.includes(name))
  if (unknown !== undefined)
    throw new CardumenError('option-invalid', `${subject} has no option "${unknown}"; use ${names.join(', ')}.`)
}

export function checkDuration(name: string, ms: unknown): void {
  if (!(typeof ms === 'number' && ms >= 0))
    throw invalidOption(name, ms, 'a number of milliseconds, 0 or more, or Infinity')
}

/** Call this before the work begins: a wrong signal would otherwise throw later, from a timer. */
export function checkWait({ signal, timeoutMs }: { readonly signal?: unknown; readonly timeoutMs?: unknown }): void {
  if (timeoutMs !== undefined) checkDuration('timeoutMs', timeoutMs)
  if (signal !== undefined && !('addEventListener' in Object(signal)))
    throw invalidOption('signal', signal, 'an AbortSignal')
}
