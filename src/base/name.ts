/**
 * The rule for names that programs choose: of members, services, servers, identities and systems.
 *
 * Names in the directory have more freedom; `core/naming/directory/row-names.ts` has their rule.
 */
import { CardumenError, invalidOption } from './cardumen-error.ts'
import { excerptOf, quoted } from './excerpt.ts'

/** The service that each member has is called `member.` and the member's name, so that prefix does not count. */
export function isName(text: string): boolean {
  // A regular expression would turn a list into text, whatever its size.
  return !Array.isArray(text) && /^(member\.)?[a-z0-9][a-z0-9._-]{0,127}$/.test(text)
}

/** @throws CardumenError `name-invalid`. The message does not repeat the text of a capability. */
export function checkName(text: string): void {
  if (isName(text)) return
  // A program in JavaScript may pass a value that is not a string.
  const given = excerptOf(text)
  const isSecret = given.trimStart().startsWith('cap:')
  const subject = isSecret ? 'The text of a capability' : `The name ${JSON.stringify(given)}`
  const rule = 'use letters from a to z, digits, ".", "_" and "-", at most 128, and begin with a letter or digit.'
  throw new CardumenError(
    'name-invalid',
    `${subject} is not valid${isSecret ? ' as a name' : ''}: ${rule}`,
    isSecret ? { hint: 'Pass the text to Capability.parse and open the result.' } : {},
  )
}

const releaseCharactersMax = 128

/** @throws CardumenError `option-invalid`. */
export function checkRelease(name: string, release: unknown): void {
  if (typeof release === 'string' && release.length <= releaseCharactersMax && /^[^\s\p{C}]+$/u.test(release)) return
  const shown = typeof release === 'string' ? quoted(release) : `of type ${typeof release}`
  throw invalidOption(name, shown, `a text of 1 to ${releaseCharactersMax} characters without spaces, such as "1.4.2"`)
}
