/** libpq's password file. `pg` reads it too, but prints a warning that it will cease to. */
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import { LastGood } from '../../../os/last-good.ts'
import { linesOf, readCredentialFile } from '../../../os/text-decoding.ts'
import type { PostgresAddress, Server } from './postgres-address.ts'
import { accountHome } from '../../../os/user-name.ts'

type Login = Pick<Server, 'host' | 'port'> & Pick<PostgresAddress['config'], 'database' | 'user' | 'passwordFile'>

type Entries = readonly (readonly string[])[]

const isWindows = process.platform === 'win32'
const lastGood = new LastGood<Entries>()

/** The first line `host:port:database:user:password` that matches counts. A field may be `*`, and a backslash escapes. */
export function passwordInFile({ host, port, database, user, passwordFile }: Login): string | undefined {
  const wanted = [host.startsWith('/') ? [host, 'localhost'] : [host], [String(port)], [database], [user]]
  const unescaped = (field: string): string => field.replace(/\\(.)/g, '$1')
  const path = passwordFile ?? attempt(defaultPath) ?? ''
  for (const fields of entriesIn(path) ?? []) {
    const matches = (names: string[], at: number): boolean =>
      fields[at] === '*' || names.includes(unescaped(fields[at] ?? ''))
    if (wanted.every(matches)) return unescaped(fields[4] ?? '')
  }
  return undefined
}

/** @throws CardumenError `option-invalid` if the file is not text, unless this thread has read a good version of it. */
function entriesIn(path: string): Entries | undefined {
  try {
    return lastGood.of(path, privateTextOf(path), entriesOf)
  } catch (error) {
    const earlier = lastGood.of(path, '', entriesOf)
    if (earlier === undefined) throw error
    return earlier
  }
}

/**
 * As in libpq, a file that is missing or open to other users is ignored.
 * @throws CardumenError `option-invalid` if it is not text, or too large.
 */
export function privateTextOf(path: string): string | undefined {
  try {
    return isWindows || (statSync(path).mode & 0o077) === 0 ? readCredentialFile(path) : undefined
  } catch (error) {
    if (isCardumenError(error)) throw error
    return undefined
  }
}

/** Undefined if no line has all five fields. */
function entriesOf(text: string): Entries | undefined {
  const entries = linesOf(text)
    .map((line) => Array.from(`${line}:`.matchAll(/((?:\\.|[^:\\])*):/g), ([, field = '']) => field))
    .filter((fields) => fields.length >= 5)
  return entries.length > 0 ? entries : undefined
}

function defaultPath(): string {
  return isWindows ? join(process.env['APPDATA'] ?? '', 'postgresql', 'pgpass.conf') : join(accountHome(), '.pgpass')
}
