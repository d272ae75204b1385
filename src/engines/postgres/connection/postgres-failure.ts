/** What PostgreSQL's errors mean, and what the user should do about them. The codes of class `CD` are raised by our own functions. */
import { CardumenError, type Executed } from '../../../base/cardumen-error.ts'
import type { ErrorCode } from '../../../base/error-codes.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { AuthMethod, PostgresAddress } from './postgres-address.ts'

/**
 * A broken connection, a shutdown, a deadlock, too many locks or connections, a standby, a time limit, a closed database,
 * an internal error, and a session whose prepared statements a proxy has dropped or exchanged.
 */
const passingStates = /^(?:08|57P0[1-35]|57014|40001|40P01|53[2-4]00|25006|55P03|55000|XX000|26000|42P05)/
const tlsCodes = /CERT|^ERR_(?:TLS|OSSL|SSL)|^UNABLE_TO_/
/** `pg` and PgBouncer have no codes for these. */
const noTls = /does not support SSL/
const wrongLogin = /authentication failed|no such (?:database|user)/
const noPassword = /password must be|empty password/
const noOptions = /unsupported startup parameter/
const busyPool = /timeout exceeded when trying to connect/
const busyPooler = /query_wait_timeout/
const poolerTimeout = /query_timeout/
/** A conflict with another transaction, a lack of memory or of locks, and an internal error. */
const failedStates = /^(?:40|53|XX)/
/** Unlike a class, a code survives the way through a host's pooler. */
const silentLoginCode = 'SILENT_LOGIN'
const silentStatementCode = 'SILENT_STATEMENT'

/** Why Cardumen has refused a login (`login-guard.ts`), by the code of the error. */
const unsafeLogins = {
  READABLE_LOGIN: [
    'is not verified, so it does not get the readable password',
    "Write sslmode=verify-full, with your provider's authority in sslrootcert=FILE, or have the server use scram-sha-256. On a network that you trust, require_auth=password sends it anyway.",
  ],
  UNBOUND_LOGIN: [
    'does not bind the login to its certificate, as channel_binding=require demands',
    'That needs TLS and scram-sha-256, also in a pooler. If the server cannot offer them, write sslmode=verify-full instead of channel_binding.',
  ],
  UNLISTED_LOGIN: [
    'uses a method of authentication that require_auth does not permit',
    'Change the method in its pg_hba.conf, or add it to require_auth.',
  ],
} as const
export type UnsafeLogin = keyof typeof unsafeLogins

const waits = {
  standby: [
    'is waiting for a synchronous standby',
    'Start the standby, or take it out of synchronous_standby_names. Cardumen accepts nothing until then, and continues by itself.',
  ],
  lock: [
    'is waiting for a lock that another session holds',
    'Find that session with pg_blocking_pids() in pg_stat_activity. Cardumen continues by itself.',
  ],
  server: ['is still working on an earlier statement', 'Check its disk and its load. Cardumen continues by itself.'],
} as const

/** Describes a server that answers, but cannot complete a statement yet. */
export function stillWaiting(cause: keyof typeof waits): Obstacle {
  const [message, hint] = waits[cause]
  return new Obstacle(message, hint)
}

/** A temporary failure that is not an error sent by the server. Its message continues "PostgreSQL at ADDRESS". */
export class Obstacle extends Error {
  readonly hint: string

  constructor(message: string, hint: string) {
    super(message)
    this.hint = hint
  }
}

export function silentLogin(limitMs: number): Error {
  const message = `no answer to a new connection for ${Math.round(limitMs)} ms`
  return Object.assign(new Error(message), { code: silentLoginCode })
}

export function isSilentLogin(error: unknown): boolean {
  return (Object(error) as { code?: string }).code === silentLoginCode
}

export function unsafeLogin(code: UnsafeLogin, method: AuthMethod): Error {
  return Object.assign(new Error(`its method of authentication is "${method}"`), { code })
}

export function isUnsafeLogin(error: unknown): error is { readonly code: UnsafeLogin } {
  return Object.hasOwn(unsafeLogins, String((Object(error) as { code?: string }).code))
}

export function silentStatement(limitMs: number): Error {
  return Object.assign(new Error(`no answer for ${Math.round(limitMs)} ms`), { code: silentStatementCode })
}

/** Whether `lock_timeout` has ended the statement. Its connection is sound. */
export function isLockTimeout(error: unknown): boolean {
  return sqlStateOf(error) === '55P03'
}

export function isWrongLogin(error: unknown): boolean {
  return sqlStateOf(error)?.startsWith('28') === true || wrongLogin.test(messageOf(error))
}

/** The SQLSTATE of the server's error, also of one that caused a CardumenError. */
export function sqlStateOf(error: unknown): string | undefined {
  if (error instanceof CardumenError) return sqlStateOf(error.cause)
  const { severity, code } = Object(error) as { severity?: string; code?: string }
  return severity === undefined ? undefined : code
}

/** Whether pg_hba.conf does not admit the connection. Its rules may differ with and without TLS. */
export function isNotAdmitted(error: unknown): boolean {
  return sqlStateOf(error) === '28000' && messageOf(error).includes('pg_hba.conf')
}

export function isWithoutTls(error: unknown): boolean {
  return noTls.test(messageOf(error))
}

/** Whether the failure is due to the server's condition, so that any other statement would have failed too, and may succeed later. */
export function isPassing(error: unknown): boolean {
  if (error instanceof Obstacle) return true
  if (error instanceof CardumenError) return error.code === 'engine-failed' && isPassing(error.cause)
  if (isUnsafeLogin(error)) return false
  if ([wrongLogin, noPassword, noOptions].some((text) => text.test(messageOf(error))) || isTlsRefusal(error))
    return false
  const state = sqlStateOf(error)
  // The commit may have succeeded before this failure. Only a repetition can tell.
  const { where = '', routine } = Object(error) as { where?: string; routine?: string }
  const isAfterCommit = /\bwrite_\d+\(/.test(where) && !/\b(?:apply|begin_write)_\d+\(/.test(where)
  // The server names the routine that has raised each of its errors. Poolers and proxies do not, and choose their codes freely.
  const isOfPooler = routine === undefined && state !== '28P01'
  return state === undefined || passingStates.test(state) || isAfterCommit || isOfPooler
}

/** Whether the server works, but rejects this statement: a trigger, a constraint or a missing privilege does that. */
export function isRejection(error: CardumenError): boolean {
  const state = sqlStateOf(error)
  // The schema is gone, which ends the engine with an error of its own.
  if (state === '3F000') return false
  return state === '42501' || (error.code === 'engine-failed' && !isPassing(error))
}

function isTlsRefusal(error: unknown): boolean {
  return isWithoutTls(error) || tlsCodes.test(String((Object(error) as { code?: string }).code))
}

/** Some providers offer no certificate that `verify-full` accepts. */
function certificateHint(error: unknown, authority: string | undefined): string {
  if ((Object(error) as { code?: string }).code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return "Use the host name that the certificate has. If it has none, as with Cloud SQL's per-instance authority, write sslmode=verify-ca with that authority in sslrootcert."
  const name = "Name your provider's authority with sslrootcert=FILE"
  if (authority !== undefined) return `${name} (the file in use is ${authority}).`
  return `${name}. If it publishes none, as Heroku without Enhanced Certificates, sslmode=require encrypts but does not check the server.`
}

export function postgresFailure(cause: unknown, { label, config }: PostgresAddress, executed: Executed): CardumenError {
  const failure = (code: ErrorCode, text: string, hint?: string): CardumenError =>
    new CardumenError(code, `PostgreSQL at ${label} ${text}.`, { cause, executed, hint })
  const said = messageOf(cause instanceof AggregateError ? cause.errors[0] : cause)
  const state = sqlStateOf(cause) ?? ''
  if (cause instanceof Obstacle) return failure('engine-failed', cause.message, cause.hint)
  if (isUnsafeLogin(cause)) {
    const [text, hint] = unsafeLogins[cause.code]
    return failure('engine-refused', `${text} (${said})`, hint)
  }
  if (isTlsRefusal(cause))
    return failure(
      'engine-refused',
      `cannot be used with sslmode=${config.sslMode} (${said})`,
      isWithoutTls(cause)
        ? 'Turn on TLS in the server, or use sslmode=prefer without sslrootcert on a network that you trust.'
        : certificateHint(cause, config.tlsSource.files.ca),
    )
  if (noPassword.test(said))
    return failure(
      'engine-refused',
      'refused the login, since no password was given',
      'Put it in the URL, in the option password, in PGPASSWORD, or in a ~/.pgpass that only its owner may read.',
    )
  if (noOptions.test(said))
    return failure(
      'engine-refused',
      `is a pooler that does not pass a setting on (${said})`,
      'Remove it from "options" in the URL, from PGOPTIONS or from pg.defaults: Cardumen needs none. Select its schema with ?schema=NAME.',
    )
  if (isWrongLogin(cause) && said.includes('certificate'))
    return failure(
      'engine-refused',
      `refused the login (${said})`,
      'Name a client certificate for this user with both sslcert=FILE and sslkey=FILE.',
    )
  if (isWrongLogin(cause) || state === '3D000')
    return failure(
      'engine-refused',
      `refused the login (${said})`,
      'Check user, password and database. In a URL, write "%" as %25.',
    )
  if (state === '42501')
    return failure(
      'engine-refused',
      `does not permit this to the role "${config.user}" (${said})`,
      `Have an administrator run: grant OWNER to "${config.user}"; where OWNER is the role that owns the tables of the schema.`,
    )
  if (state === '53100')
    return failure(
      'disk-full',
      'is out of space',
      'Enlarge its disk; Cardumen continues by itself. Then `cardumen work runs --purge` removes ended runs.',
    )
  if (state === '53300' || /no more connections/.test(said))
    return failure(
      'engine-failed',
      `has no free connection (${said})`,
      'A member needs three. Raise max_connections or the limit of the role, or use a pooler.',
    )
  if (state === '25006')
    return failure(
      'engine-failed',
      `accepts no writes (${said})`,
      'Use the address of the primary, and check that it is not read-only for lack of space.',
    )
  if (state === 'CD001')
    return failure(
      'state-damaged',
      `no longer has the system that was opened: ${said}`,
      'Start this process again. To lose nothing in a failover, give the server a synchronous standby.',
    )
  if (state === 'CD002') return new CardumenError('state-in-use', said, { cause, executed })
  if (!isPassing(cause)) return failure('engine-failed', `refused a statement (${said})`)
  return failure('engine-failed', ...passingCauseOf(cause, said))
}

/** Only a server to which no connection can be made or kept is called unreachable. */
function passingCauseOf(cause: unknown, said: string): readonly [text: string, hint: string] {
  const { code, routine } = Object(cause) as { code?: string; routine?: string }
  const state = sqlStateOf(cause) ?? ''
  if (isLockTimeout(cause)) return waits.lock
  if (state === '57014' || poolerTimeout.test(said))
    return [
      `cancelled a statement (${said})`,
      'Run "cardumen doctor" to find what holds it up, or raise the time limit of statements for this role.',
    ]
  if (code === silentStatementCode || busyPool.test(said))
    return [
      `has not answered a statement in time (${said})`,
      'A lock, its load or the network may be the cause: run "cardumen doctor". Cardumen continues by itself.',
    ]
  if (busyPooler.test(said))
    return [
      `is a pooler that found no free connection (${said})`,
      'Check the server behind it, and enlarge its pool or give Cardumen a role of its own.',
    ]
  if (routine !== undefined && failedStates.test(state))
    return [
      `could not complete a statement (${said})`,
      "Look for the cause in the server's log. Cardumen continues by itself.",
    ]
  return [`is unreachable (${said})`, 'Check that it is running and reachable; Cardumen reconnects by itself.']
}
