/**
 * The address of a system in PostgreSQL: a connection URL as libpq reads it, and a schema.
 *
 * Providers print their URLs for libpq, and `pg` interprets `sslmode` differently, so we parse the URL ourselves. No
 * message quotes a part of the URL that could belong to the password.
 */
import { hash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { homedir, userInfo } from 'node:os'
import { join, resolve } from 'node:path'
import { createSecureContext } from 'node:tls'
import { warnOnce } from '../../../base/option-checks.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import type { SharedPassword } from '../../shared-password.ts'
import { readTls, type Tls, type TlsSource } from './tls-files.ts'
import { nameOf } from './server-name.ts'
import { choices, parametersOf, refuse, sslModes, switchedOff } from './url-parameters.ts'
import { postgresLoginOf } from '../../../os/host-login.ts'
import { accountHomeVariable } from '../../../os/user-name.ts'

type SslMode = (typeof sslModes)[number]

const authMethods = ['password', 'md5', 'gss', 'sspi', 'scram-sha-256', 'oauth', 'none'] as const
/** The names that libpq's `require_auth` takes. `password` sends the password itself. */
export type AuthMethod = (typeof authMethods)[number]

export interface Server {
  readonly host: string
  readonly port: number
  /** The first connection settles `allow` and `prefer`. */
  sslMode: SslMode
}

/** Plain data, with the environment variables and files already read, since it is also sent to the lease thread. */
export interface PostgresAddress {
  /** In the order of the URL; at least one. */
  readonly servers: readonly Server[]
  /** One number, in memory that threads share: the index of the server that has last been found to accept writes. */
  readonly found: Int32Array<SharedArrayBuffer>
  readonly config: {
    readonly database: string
    readonly user: string
    readonly password: string | SharedPassword | undefined
    /** Each new connection reads it if there is no password. Default: `~/.pgpass`. */
    readonly passwordFile: string | undefined
    readonly options: string | undefined
    /** How long one of several servers may take to answer a new connection. */
    readonly serverTimeoutMs: number
    readonly sslMode: SslMode
    readonly tls: Tls
    /** Where `tls` was read from. Each new connection reads it again (`postgres-credentials.ts`). */
    readonly tlsSource: TlsSource
    readonly isTlsDirect: boolean
    /** Only on request, since the server cannot bind to every kind of certificate. */
    readonly requiresChannelBinding: boolean
    /** The methods that `require_auth` permits. Unset without that parameter. */
    readonly authMethods: readonly AuthMethod[] | undefined
    /** Whether `require_auth` names `password`. A remote server then gets it even if it is not verified. */
    readonly allowsReadablePassword: boolean
  }
  readonly schema: string
  /** The URL without the password, for messages. */
  readonly label: string
  /** A digest of the URL's passwords. Unset with the option `password`. */
  readonly loginId?: string | undefined
  /** Where `cardumen join` stores the login that replaces this one (`postgres-credentials.ts`). */
  readonly renewalFile?: string | undefined
  /** Set if an engine's statements go through the pooler of its host (`connection-pooler.ts`). */
  readonly pooler?: PoolerLocation | undefined
}

export type PoolerLocation =
  /** `entry` is the path of the module that starts a pooler. */
  | { readonly kind: 'own'; readonly stateFolder: string; readonly entry: string }
  /** The member that has started this process keeps the pooler running. */
  | { readonly kind: 'inherited'; readonly path: string }

/** Returns a parameter of the URL, or else the value of its environment variable. */
type Parameters = (name: string) => string | undefined

const schemaDefault = 'cardumen'
/** A renewal that finds its server silent must reach the next one within the default lease. */
const serverTimeoutMsDefault = 2_000
const variables: Readonly<Record<string, string>> = {
  dbname: 'PGDATABASE',
  channel_binding: 'PGCHANNELBINDING',
  require_auth: 'PGREQUIREAUTH',
  target_session_attrs: 'PGTARGETSESSIONATTRS',
}

/**
 * @param password - overrides the password in the URL.
 * @throws CardumenError `option-invalid`
 */
export function parsePostgresAddress(
  text: string,
  ownVariables: NodeJS.ProcessEnv = process.env,
  password?: string | SharedPassword,
): PostgresAddress {
  const { url, variables: environment } = postgresLoginOf(text, ownVariables)
  const { given, warnings } = parametersOf(url, environment)
  const get: Parameters = (name) =>
    given.get(name) || environment[variables[name] ?? `PG${name.toUpperCase()}`] || undefined
  // The values in the URL have been checked already.
  const choiceOf: Parameters = (name) => given.get(name) || checkedChoice(name, get(name))
  const tls = tlsOf(get, given, environment)
  const servers = serversOf(get, tls.sslMode)
  const user = get('user') ?? userInfo().username
  const timeoutMs = Math.min(Number(get('connect_timeout')) * 1_000, 2 ** 31 - 1)
  const config = {
    ...tls,
    user,
    database: get('dbname') ?? user,
    password: password ?? get('password'),
    passwordFile: get('passfile'),
    options: get('options'),
    serverTimeoutMs: timeoutMs > 0 ? timeoutMs : serverTimeoutMsDefault,
    isTlsDirect: choiceOf('sslnegotiation') === 'direct',
    requiresChannelBinding: choiceOf('channel_binding') === 'require',
    ...authMethodsOf(get('require_auth')),
  }
  const schema = schemaOf(given.get('schema') ?? '')
  const query = schema === schemaDefault ? '' : `?schema=${schema}`
  const label = `postgres://${encodeURIComponent(user)}@${servers.map(nameOf).join()}/${encodeURIComponent(config.database)}${query}`
  for (const warning of [...warnings, ...(tls.tlsSource.defaultIdentity ? [] : halfIdentityOf(get, tls.sslMode))])
    warnOnce('CARDUMEN_URL_PARAMETER', `The address of PostgreSQL ${warning}`, () => `It selects ${label}.`)
  const login = JSON.stringify([given.get('password'), given.get('sslpassword')])
  const loginId = password === undefined ? hash('sha256', login, 'base64').slice(0, 16) : undefined
  return { servers, found: new Int32Array(new SharedArrayBuffer(4)), config, schema, label, loginId }
}

/** Only a warning, since the server may not ask for a certificate, and Prisma's `sslcert` needs no key. */
function halfIdentityOf(get: Parameters, sslMode: SslMode): string[] {
  const [cert, key] = [get('sslcert'), get('sslkey')]
  if (sslMode === 'disable' || (cert === undefined) === (key === undefined)) return []
  if (cert === undefined) return ['has sslkey without sslcert, so no client certificate is sent. Add sslcert=FILE.']
  if (get('sslaccept') !== undefined) return []
  return [
    "has sslcert without sslkey, so no client certificate is sent. Add sslkey=FILE, or name the server's authority with sslrootcert.",
  ]
}

/** As in libpq, the list names the methods that are permitted, or with "!" those that are not. */
function authMethodsOf(
  list: string | undefined,
): Pick<PostgresAddress['config'], 'authMethods' | 'allowsReadablePassword'> {
  if (list === undefined) return { authMethods: undefined, allowsReadablePassword: false }
  const names = list.split(',')
  const prefix = list.startsWith('!') ? '!' : ''
  if (!names.every((name) => authMethods.some((method) => name === prefix + method)))
    refuse(`require_auth must list some of ${authMethods.join(', ')}, either all with "!" or all without`)
  return {
    authMethods: authMethods.filter((method) =>
      prefix === '' ? names.includes(method) : !names.includes(`!${method}`),
    ),
    allowsReadablePassword: names.includes('password'),
  }
}

function checkedChoice(name: string, value: string | undefined): string | undefined {
  const known = choices.get(name) ?? []
  return value === undefined || known.includes(value) ? value : refuse(`${name} must be one of ${known.join(', ')}`)
}

/** Reads the parameter `ssl` of other drivers, which counts only without `sslmode`. */
function isTlsSwitchedOn(given: ReadonlyMap<string, string>): boolean {
  const value = given.get('ssl')?.toLowerCase() || 'false'
  if (['true', '1', 'require', 'no-verify'].includes(value)) return true
  if (given.get('sslmode') || switchedOff.test(value) || ['allow', 'prefer'].includes(value)) return false
  return refuse('ssl must be true or false; write sslmode=verify-full to check the server')
}

function serversOf(get: Parameters, sslMode: SslMode): Server[] {
  const hosts = (get('host') ?? '').split(',')
  const ports = (get('port') ?? '').split(',')
  if (ports.length > 1 && ports.length !== hosts.length) refuse('it must have one port, or one for each host')
  const wanted = get('target_session_attrs') ?? 'any'
  // With one host there is nothing to prefer.
  if (!['any', 'read-write', 'primary', hosts.length === 1 && 'prefer-standby'].includes(wanted))
    refuse(
      'target_session_attrs must be read-write, primary or any, since Cardumen writes and cannot use a standby',
      'Give Cardumen a URL with target_session_attrs=read-write, which has priority over PGTARGETSESSIONATTRS.',
    )
  return hosts.map((host, index) => {
    const port = Number((ports[index] ?? ports[0]) || 5432)
    if (!Number.isInteger(port) || port < 1 || port > 65_535) refuse('its port must be a number from 1 to 65535')
    return { host: host.trim() || 'localhost', port, sslMode: host.startsWith('/') ? 'disable' : sslMode }
  })
}

/**
 * Prisma has parameters of its own: `sslaccept`, `sslidentity` for the client's certificate and key, and `sslcert` for the
 * server's authority. In libpq, `sslcert` is the client's certificate, which is of no use without `sslkey`.
 */
function tlsOf(
  get: Parameters,
  given: ReadonlyMap<string, string>,
  environment: NodeJS.ProcessEnv,
): Pick<PostgresAddress['config'], 'sslMode' | 'tls' | 'tlsSource'> {
  const rootFile = get('sslrootcert')
  const key = get('sslkey')
  const accepted = get('sslaccept')
  const asked = sslModeOf(get, given)
  const acceptsAny = accepted === 'accept_invalid_certs'
  const isStrict = accepted !== undefined && !acceptsAny && asked !== 'disable'
  const sslMode = isStrict ? 'verify-full' : asked
  const mayVerify = sslMode.startsWith('verify') || (sslMode === 'require' && !acceptsAny)
  const prismaRoot = isStrict && key === undefined ? prismaFile(get('sslcert')) : undefined
  const root = rootFile ?? prismaRoot ?? (mayVerify ? defaultFile(environment, 'root.crt') : undefined)
  const isWaived = acceptsAny && (sslMode === 'allow' || sslMode === 'prefer')
  const ca = root === 'system' || isWaived ? undefined : root
  if (sslMode === 'verify-ca' && ca === undefined)
    refuse('sslmode=verify-ca needs a file in sslrootcert or in ~/.postgresql/root.crt; without one, use verify-full')
  // The working folder may change, and a pooler has another.
  const pathOf = (path: string | undefined): string | undefined =>
    path === undefined || sslMode === 'disable' ? undefined : resolve(path)
  const tlsSource = {
    files: {
      ca: pathOf(ca),
      cert: pathOf(key && get('sslcert')),
      key: pathOf(key),
      pfx: pathOf(prismaFile(get('sslidentity'))),
    },
    passphrase: get('sslpassword'),
    // Only sslrootcert replaces the authorities that Node trusts. They vouch only for a host name, so they are added only
    // for verify-full, which checks that name.
    addsNodeAuthorities: sslMode === 'verify-full' && rootFile === undefined,
    defaultIdentity: sslMode === 'disable' ? undefined : defaultIdentityOf(get, environment),
  }
  const rootName = rootFile === undefined && prismaRoot ? 'sslcert' : 'sslrootcert'
  const names = { ca: rootName, cert: 'sslcert', key: 'sslkey', pfx: 'sslidentity' }
  const tls = readTls(tlsSource, (file, error) =>
    refuse(`the file of ${names[file]} cannot be read (${messageOf(error)})`),
  )
  try {
    if (tls.pfx !== undefined) createSecureContext({ pfx: Buffer.from(tls.pfx), passphrase: tls.passphrase })
  } catch (error) {
    refuse(`the file of sslidentity cannot be opened with sslpassword (${messageOf(error)})`)
  }
  return { sslMode, tls, tlsSource }
}

/**
 * Anyone can get a certificate from a public authority, so libpq refuses `sslrootcert=system` without `verify-full`. A host
 * may have stored such a URL. Raising its mode keeps it working with a genuine server.
 */
function sslModeOf(get: Parameters, given: ReadonlyMap<string, string>): SslMode {
  const usualMode = isTlsSwitchedOn(given) ? 'require' : 'prefer'
  const text = get('sslmode') ?? usualMode
  const mode = sslModes.find((each) => each === text) ?? refuse(`sslmode must be one of ${sslModes.join(', ')}`)
  if (given.get('sslrootcert') === 'system' && (mode === 'disable' || mode === 'no-verify'))
    refuse(`sslrootcert=system checks the server, but sslmode=${mode} does not; use verify-full, or remove sslrootcert`)
  if (!['allow', 'prefer', 'require'].includes(mode)) return mode
  if (get('sslrootcert') === 'system') return 'verify-full'
  // An impostor would avoid the check by declining TLS. PGSSLROOTCERT does not count: it may be meant for other servers.
  return given.get('sslrootcert') && get('sslaccept') !== 'accept_invalid_certs' ? 'require' : mode
}

function defaultIdentityOf(get: Parameters, environment: NodeJS.ProcessEnv): TlsSource['defaultIdentity'] {
  const [cert, key] = [get('sslcert'), get('sslkey')]
  // Prisma's `sslcert` is an authority.
  if ((cert && (key ?? get('sslaccept'))) ?? get('sslidentity')) return undefined
  const files = [cert ?? defaultFile(environment, 'postgresql.crt'), key ?? defaultFile(environment, 'postgresql.key')]
  return files[0] && files[1] ? { cert: resolve(files[0]), key: resolve(files[1]) } : undefined
}

/** A file in libpq's own folder, if it exists. */
function defaultFile(
  { APPDATA = '', HOME, [accountHomeVariable]: home = HOME }: NodeJS.ProcessEnv,
  name: string,
): string | undefined {
  return attempt(() => {
    const folder = process.platform === 'win32' ? join(APPDATA, 'postgresql') : join(home || homedir(), '.postgresql')
    const path = join(folder, name)
    return existsSync(path) ? path : undefined
  })
}

/** Prisma's paths are relative to the folder of its schema. */
function prismaFile(path: string | undefined): string | undefined {
  return path && ([path, resolve('prisma', path)].find((each) => attempt(() => existsSync(each))) ?? path)
}

/** Prisma's URLs end in `schema=public`, which names the application's own tables. */
function schemaOf(name: string): string {
  if (name === '' || name === 'public') return schemaDefault
  if (/^(?!pg_)[a-z_][a-z0-9_]{0,62}$/.test(name)) return name
  return refuse(
    'its schema must have at most 63 lower-case letters, digits and "_", and begin with neither a digit nor "pg_"',
    ownSchemaHint,
  )
}

export const ownSchemaHint =
  'Cardumen needs a schema of its own, while Prisma\'s ?schema= names that of your tables. Give Cardumen the URL without that parameter, to use the schema "cardumen", or with ?schema=NAME for another.'
