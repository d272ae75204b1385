/**
 * Paths: names of rows separated by `/`. All but the last must lead to a directory.
 *
 * A path starts at the directory on which the method is called, so a leading `/` makes no difference. There is no `..`:
 * access to a directory does not include the one that contains it, and several may contain it.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { pathComponentsMax } from './interface.ts'
import { nameEscapes, nameLengthMax, nameOf } from './row-names.ts'

const pathCharactersMax = pathComponentsMax * (nameLengthMax + 1)

/**
 * Returns the names in a path; none for `/` and the empty text, which mean the directory itself.
 * @throws CardumenError `name-invalid`; `too-large` over 64 names.
 */
export function namesIn(path: string): readonly string[] {
  if (typeof path !== 'string') throw new CardumenError('name-invalid', `A path must be a string, not ${typeof path}.`)
  if (path.length > pathCharactersMax && path.replace(nameEscapes, '%').length > pathCharactersMax) throw tooLong()
  const inner = path.startsWith('/') ? path.slice(1) : path
  if (inner === '') return []
  const names = (inner.endsWith('/') ? inner.slice(0, -1) : inner).split('/')
  if (names.length > pathComponentsMax) throw tooLong()
  return names.map(nameOf)
}

/** Returns the names in a path to a row. @throws CardumenError as `namesIn`, and `name-invalid` if there are none. */
export function namesToRow(path: string): readonly string[] {
  const names = namesIn(path)
  if (names.length > 0) return names
  throw new CardumenError('name-invalid', 'This path means the directory itself; add the name of a row.')
}

function tooLong(): CardumenError {
  return new CardumenError(
    'too-large',
    `A path can have at most ${pathComponentsMax} names of ${nameLengthMax} characters each.`,
  )
}
