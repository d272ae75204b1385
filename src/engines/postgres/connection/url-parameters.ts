/**
 * Splits a PostgreSQL URL into its parameters. A parameter that selects the system or its TLS is never ignored
 * silently.
 *
 * An application shares its URL with other drivers, and providers add parameters of their own, so an unknown name is
 * not an error. A slip is refused if ignoring it could weaken TLS or change the system, and otherwise gets a warning. The
 * same holds for a parameter that only another driver would act on. No message quotes a value, which could be a part of the
 * password.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { intendedName, lettersOf } from '../../../base/misspelling.ts'

export interface UrlParameters {
  /** Includes the parts before the "?", under libpq's names. */
  readonly given: ReadonlyMap<string, string>
  /** Each completes the sentence "The address of PostgreSQL …". */
  readonly warnings: readonly string[]
}

type Parameter = readonly [name: string, value: string]

/** A mistake that hides a parameter. */
interface Slip {
  readonly reason: string
  /** The name, in its right spelling. */
  readonly meant: string
  readonly value: string | undefined
}

/** From the weakest to the strongest. */
export const sslModes = ['disable', 'allow', 'prefer', 'no-verify', 'require', 'verify-ca', 'verify-full'] as const
export const switchedOff: RegExp = /^(?:false|0|off|no|none|disabled?)$/i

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
export const choices: ReadonlyMap<string, readonly string[]> = new Map([
  ['sslnegotiation', ['postgres', 'direct']],
  ['channel_binding', ['disable', 'prefer', 'require']],
])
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
const unsupportedNames: ReadonlySet<string> = new Set(['hostaddr', 'service', 'sslcrl', 'requirepeer'])

/** As in libpq, `a:1,b:2` stands for `host=a,b&port=1,2`, and the last of two values counts. @throws CardumenError `option-invalid` */
export function parametersOf(text: string, environment: NodeJS.ProcessEnv = {}): UrlParameters {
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
  const findings = [
    ...query.split('&').flatMap(slipsOfPunctuation),
    ...parameters.flatMap(([name, value]) => checkParameter([name, unescaped(value)], given) ?? []),
  ]
  const warnings = findings.map((found) => {
    if (typeof found === 'string') return found
    return isHarmless(found, given, environment)
      ? `has a mistake, which is ignored: ${found.reason}.`
      : refuse(found.reason)
  })
  return { given, warnings }
}

/** @param text - what stands between two "&". */
function splitParameter(text: string): Parameter[] {
  const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? []
  return name === undefined ? [] : [[name, value]]
}

/** @param text - what stands between two "&". */
function slipsOfPunctuation(text: string): Slip[] {
  const [name, value = ''] = splitParameter(text)[0] ?? []
  const isSecret = name?.endsWith('password') === true
  const isFreeText = isSecret || name === 'options'
  const slips = name === undefined ? slipsWithoutValue(text) : []
  for (const [, inner = '', hidden] of isSecret ? [] : text.matchAll(/\?([\w-]+)=([^?]*)/g)) {
    const reason = 'it has a second "?"; write "&" between its parameters'
    slips.push({ reason, meant: selectingNameFor(inner) ?? inner, value: hidden })
  }
  const glued = isFreeText
    ? [...text.matchAll(/[?;#](schema|sslmode)(?==(.*))/g)]
    : [...unescaped(text).matchAll(/(?:\\u0026|\W)(\w+)(?==([^?;#&]*))/g), ...value.matchAll(/(schema)=([^?;#]*)/g)]
  for (const [, meant = '', hidden] of glued)
    if (selectingNames.includes(meant))
      slips.push({ reason: `"${meant}=" must directly follow "&" or the first "?"`, meant, value: hidden })
  // The hidden text also spoils the value that it follows.
  if (slips[0] !== undefined && (isSecret || selectingNames.includes(name ?? ''))) refuse(slips[0].reason)
  return slips
}

function slipsWithoutValue(text: string): Slip[] {
  const meant = intendedName(/\w+/.exec(text)?.[0] ?? '', selectingNames)
  if (meant === undefined) return []
  const value = text === 'ssl' ? 'true' : /^\w+\W(.+)$/.exec(unescaped(text))?.[1]
  return [{ reason: `a parameter has no "="; write "${meant}=" and its value`, meant, value }]
}

function selectingNameFor(name: string): string | undefined {
  const letters = lettersOf(unescaped(name))
  return harmlessNames.has(name) ? undefined : (synonyms.get(letters) ?? intendedName(letters, selectingNames))
}

/** Whether the URL selects the same system without the hidden parameter, with TLS that is at least as strong. */
function isHarmless({ meant, value }: Slip, given: UrlParameters['given'], environment: NodeJS.ProcessEnv): boolean {
  if (!selectingNames.includes(meant)) return true
  if (value === undefined) return false
  if (value === (given.get(meant) ?? '') && choices.get(meant)?.includes(value) !== false) return true
  const usualMode = given.get('ssl') === 'true' ? 'require' : 'prefer'
  const mode = given.get('sslmode') || environment['PGSSLMODE'] || usualMode
  const weakerModes: readonly string[] = sslModes.slice(0, sslModes.findIndex((each) => each === mode) + 1)
  switch (meant) {
    case 'schema':
      return [value, given.get('schema') ?? ''].every((name) => ['', 'public', 'cardumen'].includes(name))
    case 'port':
      return value === (given.get('port') || environment['PGPORT'] || '5432')
    case 'options':
      // Other options may choose a provider's server.
      return /^(?:\s*-c\s*\w+_timeout=\w+)+$/.test(value)
    case 'ssl':
    case 'sslmode':
      return (
        switchedOff.test(value) ||
        weakerModes.includes(/^(?:true|1|required)$/i.test(value) ? 'require' : value.toLowerCase())
      )
    case 'sslaccept':
      return value === 'accept_invalid_certs' || mode === 'verify-full'
    case 'sslnegotiation':
      return value === 'postgres' || weakerModes.includes('require')
    case 'channel_binding':
      return value === 'prefer' || switchedOff.test(value)
    default:
      return false
  }
}

/** Returns the parameter's slip or warning, if it has one. @throws CardumenError `option-invalid` */
function checkParameter([name, value]: Parameter, given: UrlParameters['given']): Slip | string | undefined {
  const mayMeanSchema = (given.get('schema') ?? 'public') === 'public' && !/(?:^|=)public$/.test(value)
  const refuseAsSchema = (parameter: string): never =>
    refuse(
      `it has "${parameter}", which does not select the system`,
      'Add schema=NAME, or schema=cardumen for the default.',
    )
  if (name === 'options' && mayMeanSchema && value.includes('search_path')) refuseAsSchema('search_path')
  if (name === 'schema' || name === 'sslmode') {
    // The usual cause is a variable that is not set.
    if (given.get(name) === '') refuse(`it has an empty "${name}"`, 'Give it a value, or remove it.')
    if (value !== given.get(name) && value !== 'public')
      return `has "${name}" twice, and the last one counts. Remove the other.`
  }
  const known = choices.get(name)
  if (value !== '' && known?.includes(value) === false)
    return { reason: `${name} must be one of ${known.join(', ')}`, meant: name, value }
  if (selectingNames.includes(name) || harmlessNames.has(name)) return undefined
  const advice = 'Choose the server with host, and its TLS with sslmode and sslrootcert.'
  const refuseAsUnknown = (): never => refuse(`Cardumen does not support its parameter "${name}"`, advice)
  if (unsupportedNames.has(name) || (name === 'gssencmode' && value === 'require')) refuseAsUnknown()
  const letters = lettersOf(unescaped(name))
  const meant = selectingNameFor(name)
  // A URL for two drivers may say the same thing in both spellings.
  if (meant !== undefined)
    return given.get(meant) === value
      ? undefined
      : { reason: `it has the parameter "${name}"; write "${meant}"`, meant, value }
  if (mayMeanSchema && /schema|searchpath|namespace/.test(letters)) refuseAsSchema(name)
  if (!/^(?:ssl|tls)|(?:ssl|tls)$|rejectunauthorized/.test(letters)) return undefined
  // With `sslmode`, the URL says how Cardumen should connect, and this parameter may be meant for another driver.
  return given.has('sslmode') ? `has "${name}", which Cardumen ignores. ${advice}` : refuseAsUnknown()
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
