/**
 * Splits a PostgreSQL URL into its parameters. A parameter that selects the system or its TLS is never ignored
 * silently.
 *
 * An application shares its URL with other drivers, and providers add parameters of their own, so an unknown name is
 * not an error. A misspelling of one of our parameters is refused. A parameter that only another driver would act on
 * gets a warning, since it may be meant for that driver alone. No message quotes a value, which could be a part of the
 * password.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { intendedName, lettersOf } from '../../base/misspelling.ts'

export interface UrlParameters {
  /** Includes the parts before the "?", under libpq's names. */
  readonly given: ReadonlyMap<string, string>
  /** Each completes the sentence "The address of PostgreSQL …". */
  readonly warnings: readonly string[]
}

type Parameter = readonly [name: string, value: string]

const form = /^postgres(?:ql)?:\/\/(?:([^:/?@]*(?:@[^:/?@]*)??)(?::(.*))?@)?([^/?@]*)(?:\/([^?@]*))?(?:\?([^@]*))?$/is
const serverForm = /^(?:\[([^\]]*)\]|([^:]*))(?::(\d*))?$/

/** The parameters that select the system or its TLS. */
export const selectingNames: readonly string[] = [
  'schema',
  'dbname',
  'host',
  'port',
  'user',
  'options',
  'ssl',
  'sslmode',
  'sslrootcert',
  'sslcert',
  'sslkey',
  'sslpassword',
  'sslaccept',
  'sslidentity',
  'sslnegotiation',
  'channel_binding',
]
/** Synonyms of `selectingNames`, in the form that `lettersOf` returns. */
const synonyms: ReadonlyMap<string, string> = new Map([
  ['system', 'schema'],
  ['schemaname', 'schema'],
  ['database', 'dbname'],
  ['db', 'dbname'],
  ['hostname', 'host'],
  ['username', 'user'],
  ['tls', 'ssl'],
  ['usessl', 'ssl'],
  ['sslca', 'sslrootcert'],
])
/** Real parameters that only resemble ours. The last two are in the URLs that TablePlus exports. */
const harmlessNames: ReadonlySet<string> = new Set(['sslsni', 'sslcompression', 'name', 'tLSMode'])
/** libpq chooses or checks the server by these. */
const unsupportedNames: ReadonlySet<string> = new Set(['hostaddr', 'service', 'sslcrl', 'requirepeer', 'require_auth'])

/** As in libpq, `a:1,b:2` stands for `host=a,b&port=1,2`, and the last of two values counts. @throws CardumenError `option-invalid` */
export function parametersOf(text: string): UrlParameters {
  const malformed = (): never => refuse('it does not have the form of a URL')
  // An "@" in a parameter such as user=ana@server is not the one that ends the password.
  const url = text
    .trim()
    .replace(/(?<=[?&](?:user|password|options|application_name|ssl\w+)=)[^&]*/g, (value) =>
      value.replaceAll('@', '%40'),
    )
  const [, user, password, list = '', dbname = '', query = ''] = form.exec(url) ?? malformed()
  if (/[&;#][\w-]+=/.test(`${list}/${dbname}`)) refuse('its first parameter must follow a "?"')
  const servers = list.split(',').map((each) => serverForm.exec(each) ?? malformed())
  const host = servers.map(([, inBrackets, name]) => inBrackets ?? name).join()
  const port = servers.map((parts) => parts[3]).join()
  const parts = Object.entries({ user, password, host, port, dbname })
  const parameters = query.split('&').flatMap(splitParameter)
  const given = new Map([...parts, ...parameters].map(([name, value = '']) => [name, unescaped(value)]))
  const warnings = parameters.flatMap(([name, value]) => checkParameter([name, unescaped(value)], given) ?? [])
  return { given, warnings }
}

/** @param text - what stands between two "&". */
function splitParameter(text: string): Parameter[] {
  const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? []
  const isSecret = name?.endsWith('password') === true
  const isFreeText = isSecret || name === 'options'
  if (!isSecret && /\?[\w-]+=/.test(text)) refuse('it has a second "?"; write "&" between its parameters')
  const glued = isFreeText
    ? text.matchAll(/[?;#](schema|sslmode)=/g)
    : unescaped(text).matchAll(/(?:\\u0026|\W)(\w+)(?==)/g)
  for (const [, inner = ''] of glued)
    if (selectingNames.includes(inner)) refuse(`"${inner}=" must directly follow "&" or the first "?"`)
  if (!isFreeText && value.includes('schema=')) refuse('"schema=" must directly follow "&" or the first "?"')
  if (name !== undefined) return [[name, value]]
  const meant = intendedName(/\w+/.exec(text)?.[0] ?? '', selectingNames)
  return meant === undefined ? [] : refuse(`a parameter has no "="; write "${meant}=" and its value`)
}

/** Refuses the parameter, or returns its warning if it has one. */
function checkParameter([name, value]: Parameter, given: UrlParameters['given']): string | undefined {
  const mayMeanSchema = (given.get('schema') ?? 'public') === 'public' && !/(?:^|=)public$/.test(value)
  const notSchema = 'which does not select the system. Add schema=NAME, or schema=cardumen for the default.'
  if (name === 'options' && mayMeanSchema && value.includes('search_path')) return `sets search_path, ${notSchema}`
  if (name === 'schema' || name === 'sslmode') {
    // The usual cause is a variable that is not set.
    if (given.get(name) === '') return `has an empty "${name}", so the default applies. Give it a value, or remove it.`
    if (value !== given.get(name) && value !== 'public')
      return `has "${name}" twice, and the last one counts. Remove the other.`
  }
  if (selectingNames.includes(name) || harmlessNames.has(name)) return undefined
  const ignored = `has "${name}", which Cardumen ignores. Choose the server with host, and its TLS with sslmode and sslrootcert.`
  if (unsupportedNames.has(name) || (name === 'gssencmode' && value === 'require')) return ignored
  const letters = lettersOf(unescaped(name))
  const meant = synonyms.get(letters) ?? intendedName(letters, selectingNames)
  // A URL for two drivers may say the same thing in both spellings.
  if (meant !== undefined)
    return given.get(meant) === value ? undefined : refuse(`it has the parameter "${name}"; write "${meant}"`)
  if (mayMeanSchema && /schema|searchpath|namespace/.test(letters)) return `has "${name}", ${notSchema}`
  return /^(?:ssl|tls)|(?:ssl|tls)$|rejectunauthorized/.test(letters) ? ignored : undefined
}

/** A "%" that begins no escape stands for itself, as does "+". */
function unescaped(text: string): string {
  return text.replace(/(?:%[\da-f]{2})+/gi, (escapes) => Buffer.from(escapes.replaceAll('%', ''), 'hex').toString())
}

export function refuse(
  reason: string,
  hint = 'An address looks like postgres://USER@HOST:5432/DATABASE?sslmode=require, with the password after USER and a colon.',
): never {
  throw new CardumenError('option-invalid', `The address of PostgreSQL is not valid: ${reason}.`, { hint })
}
