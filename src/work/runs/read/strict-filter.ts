/** Checks the filter of a deletion or a cancellation. Ignoring a misspelt or empty field could hit every customer's runs. */
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { checkOptionNames } from '../../../base/option-checks.ts'
import type { RunFilter } from '../../run-types.ts'

const notCriteria: readonly string[] = ['signal', 'timeoutMs', 'redact']

/** @throws CardumenError `option-invalid`. */
export function checkStrictFilter(
  action: 'delete' | 'cancel',
  filter: RunFilter,
  names: readonly (keyof RunFilter)[],
): void {
  if (Object(filter) !== filter) throw invalidOption('runs', filter, 'a key or a filter')
  checkOptionNames(`runs.${action}`, filter, names)
  const criteria = Object.entries(filter).filter(([name]) => !notCriteria.includes(name))
  for (const [name, value] of criteria)
    if ((value ?? '') === '') throw invalidOption(name, value, 'a value that selects runs')
  // An empty array would be coerced to the empty string, which matches every key.
  for (const name of ['prefix', 'after'] as const)
    if (typeof (filter[name] ?? '') !== 'string') throw invalidOption(name, filter[name], 'a text')
  if (criteria.length === 0)
    throw new CardumenError('option-invalid', `runs.${action} needs a key, or a filter that is not empty.`, {
      hint: `To ${action} all ${action === 'delete' ? 'ended runs' : 'runs'}, pass the current time as untilMs.`,
    })
}

/** The tag of a filter that has no other criterion. Only such a filter can match a run that has been removed. */
export function onlyTagOf(filter: { readonly tag?: string | undefined }): string | undefined {
  const given = Object.entries(filter).filter(([name, value]) => value !== undefined && !notCriteria.includes(name))
  return given.length === 1 ? filter.tag : undefined
}
