/**
 * The errors for a module that cannot run a function, whatever thread, process or simulated member was to run it.
 */
import { CardumenError } from './cardumen-error.ts'
import { excerptOf } from './excerpt.ts'
import { asError, messageOf } from './thrown.ts'

export function moduleFailed(url: string, thrown: unknown): CardumenError {
  return new CardumenError('module-failed', `${url} could not be loaded: ${messageOf(thrown)}`, {
    cause: asError(thrown),
  })
}

export function functionUnknown(url: string, name: string): CardumenError {
  return new CardumenError('function-unknown', `${url} exports no function ${excerptOf(name)}.`)
}
