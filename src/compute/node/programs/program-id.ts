/** The id of a program, which scripts put into the names of their scratch folders. */
import { hash } from 'node:crypto'

const least = 10n ** 17n

/** A number of 18 digits, so that a shell can calculate with it, and no id is the beginning of another. */
export function programIdOf(identity: string): string {
  return String(least + (hash('sha256', identity, 'buffer').readBigUInt64BE() % (9n * least)))
}
