/** An unset variable of the shell leaves an option empty. Some options would then select more, or another system, than was meant. */
import { usageError } from '../../admin/errors.ts'
import type { Given } from './destroying.ts'

/** @throws CardumenError `option-invalid`. */
export function refuseEmptyOptions(given: Given, isDestroying: boolean): void {
  const outcomes = {
    home: 'this command would use the default state folder',
    engine: 'the state folder would decide which system this command uses',
    ...(isDestroying && { prefix: 'it would match every key' }),
  }
  for (const [name, outcome] of Object.entries(outcomes))
    if (given[name] === '')
      throw usageError(`--${name} is empty, so ${outcome}.`, `Give --${name} a value, or leave it out.`)
}
