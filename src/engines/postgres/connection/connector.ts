/**
 * Makes the connections of a pool: it chooses the server, settles whether to use TLS, and gets the password.
 *
 * Of several servers, the one that was last found to accept writes is tried first, and then the others in their order.
 * All pools of an address share that finding, also across threads, and drop their connections to any other server. So a
 * member does not go on reading from a former primary while it renews its lease on the new one.
 */
import type { ConnectionOptions } from 'node:tls'
import type pg from 'pg'
import { warnOnce } from '../../../base/option-checks.ts'
import { messageOf } from '../../../base/thrown.ts'
import { qualified } from '../../../platform/catalog-sql.ts'
import { monotonicMs } from '../../monotonic.ts'
import type { PostgresAddress, Server } from './postgres-address.ts'
import { adoptDefaultIdentity, type Credentials, currentCredentials } from './postgres-credentials.ts'
import { LoginGuard } from './login-guard.ts'
import { passwordInFile } from './password-file.ts'
import {
  Obstacle,
  isNotAdmitted,
  isPassing,
  isUnsafeLogin,
  isWithoutTls,
  isWrongLogin,
  silentLogin,
  sqlStateOf,
} from './postgres-failure.ts'
import { nameOf } from './server-name.ts'
import { askForToken, noAnswer } from '../../shared-password.ts'

const stateSql = qualified(`select case when pg_is_in_recovery() then 'it is a standby'
  when current_setting('transaction_read_only')::bool then 'it is read-only' end as objection`)

/** One attempt to open a connection. */
interface Login {
  readonly index: number
  readonly server: Server
  /** The server's mode when the login began. */
  readonly sslMode: Server['sslMode']
  readonly credentials: Credentials
  readonly guard: LoginGuard
  readonly ended: AbortController
  /** Ends the wait for one of several servers. */
  timer?: NodeJS.Timeout
  isWaitingForToken?: boolean
  /** The server has demanded a certificate, and the next login has one. */
  isToRepeat?: boolean
  /** An earlier token that was sent, and why there is no new one. */
  fallback?: { readonly token: string; readonly failure: string }
}

type TlsOptions = Pick<ConnectionOptions, 'checkServerIdentity'> & { readonly rejectUnauthorized: boolean }

/** Carries a failed login through the pool, which does not say which of its clients has failed. */
class FailedLogin extends Error {
  readonly login: Login

  constructor(login: Login, cause: unknown) {
    super(messageOf(cause), { cause })
    this.login = login
  }
}

export class Connector {
  readonly #address: PostgresAddress
  readonly #logins = new WeakMap<pg.ClientBase, Login>()
  /** The server to try next, in the search that began at `from`. */
  #search = { from: 0, next: 0 }
  #refusedToken: string | undefined
  /** Why the last login has failed, if that was the password function. */
  #tokenFailure: Obstacle | undefined

  constructor(address: PostgresAddress) {
    this.#address = address
  }

  /** The class for a pool's option `Client`. Such a pool must be asked for connections through `connect`. */
  clientOf(Base: new (options: pg.ClientConfig) => pg.Client): new () => pg.Client {
    const begin = (): [Login, pg.ClientConfig] => this.#begin()
    const logIn = this.#logIn.bind(this)
    return class extends Base {
      readonly #login: Login

      constructor(options?: pg.ClientConfig) {
        const [login, own] = begin()
        super({ ...options, ...own })
        this.#login = login
      }

      /** The pool passes a callback, and ignores the result. */
      override connect(callback?: unknown): Promise<pg.Client> {
        const done = callback as (error?: unknown) => void
        return logIn(this, this.#login, super.connect())
          .then(() => done(), done)
          .then(() => this)
      }
    }
  }

  /** Takes a connection from the pool. If it needs a new one, each server is tried once, as far as the time allows. */
  async connect(pool: pg.Pool, limitMs: number): Promise<pg.PoolClient> {
    const { servers } = this.#address
    const endMs = monotonicMs() + limitMs
    const failures = new Map<Server, unknown>()
    const inOtherMode = new Map<Server, unknown>()
    for (;;) {
      try {
        pool.options.connectionTimeoutMillis = limitMs
        const client = await pool.connect()
        if (this.isCurrent(client)) return client
        client.release(true)
      } catch (error) {
        // The pool wraps the error of a login that it has ended for lack of time.
        const failed = [error, (error as Error).cause].find((each) => each instanceof FailedLogin)
        if (failed === undefined) throw this.#tokenFailure ?? error
        if (failed.cause instanceof Obstacle) throw failed.cause
        const { server, sslMode, isToRepeat } = failed.login
        if (isToRepeat === true) continue
        if (server.sslMode !== sslMode && !inOtherMode.has(server)) {
          inOtherMode.set(server, failed.cause)
          continue
        }
        const cause = isWithoutTls(failed.cause) ? (inOtherMode.get(server) ?? failed.cause) : failed.cause
        failures.set(server, failed === error ? cause : silentLogin(limitMs))
        if (server.sslMode !== sslMode) this.#passOver(failed.login.index)
        if (failures.size === servers.length || monotonicMs() >= endMs) throw this.#summaryOf(failures)
      }
    }
  }

  /** Whether the connection is to the server that was last found to accept writes. */
  isCurrent(client: pg.ClientBase): boolean {
    const { servers, found } = this.#address
    return servers.length === 1 || this.#logins.get(client)?.index === Atomics.load(found, 0)
  }

  #begin(): [Login, pg.ClientConfig] {
    const { config, servers, found } = this.#address
    const from = Atomics.load(found, 0)
    if (from !== this.#search.from) this.#search = { from, next: from }
    const index = this.#search.next
    const server = servers[index] as Server
    const credentials = currentCredentials(this.#address)
    const ssl = tlsOf(server.sslMode, credentials.tls)
    const guard = new LoginGuard(config, { host: server.host, isChecked: ssl !== false && ssl.rejectUnauthorized })
    const login: Login = { index, server, sslMode: server.sslMode, credentials, guard, ended: new AbortController() }
    const { database, user, options } = config
    const own = {
      host: server.host,
      port: server.port,
      database,
      user,
      options,
      enableChannelBinding: config.requiresChannelBinding,
      ssl,
      ...(config.isTlsDirect && { sslnegotiation: 'direct' }),
      password: () => this.#passwordFor(login),
      // The pool has a timer of its own.
      connectionTimeoutMillis: 0,
    }
    return [login, own as pg.ClientConfig]
  }

  /** Called only if the server asks for a password, so a server that is away costs no token. */
  async #passwordFor(login: Login): Promise<string | undefined> {
    if (login.guard.refusal !== undefined) throw login.guard.refusal
    const { config } = this.#address
    const { password } = login.credentials
    if (typeof password !== 'object') return password ?? passwordInFile({ ...config, ...login.server })
    login.isWaitingForToken = true
    const { token, failure = '' } = await askForToken(password, login.ended.signal, this.#refusedToken)
    login.isWaitingForToken = false
    login.timer?.refresh()
    if (token === undefined || (failure !== '' && token === this.#refusedToken)) throw tokenFailure(failure)
    if (failure !== '') login.fallback = { token, failure }
    return token
  }

  async #logIn(client: pg.Client, login: Login, connected: Promise<unknown>): Promise<void> {
    const { config, servers, found } = this.#address
    const hasChoice = servers.length > 1
    const onLate = (): void => {
      if (login.isWaitingForToken !== true) client.connection.stream.destroy(silentLogin(config.serverTimeoutMs))
    }
    if (hasChoice) login.timer = setTimeout(onLate, config.serverTimeoutMs)
    // An error also fails the login or the statement.
    client.on('error', () => undefined)
    login.guard.watch(client.connection)
    try {
      await connected
      login.guard.checkCompleted()
      if (hasChoice) await checkAcceptsWrites(client)
      warnIfUnchecked(login, config)
      // An impostor must not get around the check of a server that has passed it, by declining TLS.
      if (login.sslMode === 'prefer' && config.tls.ca !== undefined) login.server.sslMode = 'require'
      this.#logins.set(client, login)
      this.#tokenFailure = undefined
      Atomics.store(found, 0, login.index)
    } catch (error) {
      // `pg` leaves the socket open, and the server would keep a process for it.
      client.connection.stream.destroy()
      throw new FailedLogin(login, this.#onFailure(login, login.guard.refusal ?? error))
    } finally {
      clearTimeout(login.timer)
      login.ended.abort()
    }
  }

  /** Prepares the next login, and returns the cause of this one's failure. */
  #onFailure(login: Login, error: unknown): unknown {
    const { index, server, fallback, isWaitingForToken } = login
    login.isToRepeat = isCertificateDemanded(error) && adoptDefaultIdentity(this.#address, login.credentials.tls)
    if (login.isToRepeat) return error
    const otherMode = modeAfter(login, this.#address.config, error)
    let cause = error
    if (isWaitingForToken === true) cause = tokenFailure(noAnswer)
    else if (otherMode !== undefined) server.sslMode = otherMode
    else if (fallback !== undefined && isWrongLogin(error)) {
      this.#refusedToken = fallback.token
      cause = tokenFailure(`${fallback.failure}, and its last token is refused`)
    } else if (!(error instanceof Obstacle)) this.#passOver(index)
    this.#tokenFailure = cause instanceof Obstacle ? cause : undefined
    return cause
  }

  #passOver(index: number): void {
    if (index === this.#search.next) this.#search.next = (index + 1) % this.#address.servers.length
  }

  /**
   * Chooses the error to report. One server's refusal is more useful than a list of unreachable servers and standbys.
   */
  #summaryOf(failures: ReadonlyMap<Server, unknown>): unknown {
    const errors = [...failures.values()]
    if (this.#address.servers.length === 1) return errors[0]
    const refusal = errors.find((error) => !isPassing(error)) ?? errors.find((error) => sqlStateOf(error) !== undefined)
    if (refusal !== undefined) return refusal
    const reasons = [...failures].map(
      ([server, error]) => `${nameOf(server)}: ${messageOf(error instanceof AggregateError ? error.errors[0] : error)}`,
    )
    return new Obstacle(
      `has no host that accepts writes (${reasons.join('; ')})`,
      'Start the primary or promote a standby, and check that the URL lists it; Cardumen reconnects by itself.',
    )
  }
}

async function checkAcceptsWrites(client: pg.Client): Promise<void> {
  const objection = (await client.query<{ objection: string | null }>(stateSql)).rows[0]?.objection
  if (typeof objection !== 'string') return
  // Close the connection gracefully, so that the server logs no error.
  await client.end()
  throw new Error(objection)
}

/** The message is in the server's language. */
function isCertificateDemanded(error: unknown): boolean {
  return sqlStateOf(error) === '28000' && /[cz]ertifi/i.test(messageOf(error))
}

function tokenFailure(failure: string): Obstacle {
  return new Obstacle(
    `needs a password, but the function in the option password ${failure}`,
    'Check that function, and what it gets its tokens from. Cardumen calls it again by itself.',
  )
}

/** The mode in which `allow` or `prefer` tries the same server again. Unlike in libpq, a wrong certificate is final. */
function modeAfter(
  { server, sslMode }: Login,
  config: PostgresAddress['config'],
  error: unknown,
): Server['sslMode'] | undefined {
  if (sslMode === 'allow' && (sqlStateOf(error) === '28000' || isUnsafeLogin(error))) return 'require'
  if (config.sslMode !== 'prefer' || server.sslMode === 'require' || server.host.startsWith('/')) return undefined
  if (sslMode === 'disable') return isNotAdmitted(error) || isUnsafeLogin(error) ? 'prefer' : undefined
  return isWithoutTls(error) || (isNotAdmitted(error) && config.tls.ca === undefined) ? 'disable' : undefined
}

function warnIfUnchecked({ server, sslMode }: Login, config: PostgresAddress['config']): void {
  if (config.tls.ca === undefined || server.host.startsWith('/') || tlsOf(sslMode, config.tls) !== false) return
  warnOnce(
    'CARDUMEN_URL_PARAMETER',
    `The connection to PostgreSQL at ${nameOf(server)} has no TLS, so sslrootcert checks nothing.`,
    () => `sslmode=${config.sslMode} permits that. Write sslmode=verify-full to check the server.`,
  )
}

function tlsOf(sslMode: Server['sslMode'], tls: PostgresAddress['config']['tls']): TlsOptions | false {
  if (sslMode === 'disable' || sslMode === 'allow') return false
  // Node's default depends on NODE_TLS_REJECT_UNAUTHORIZED.
  if (sslMode === 'verify-full') return { ...tls, rejectUnauthorized: true }
  const isChainChecked = sslMode !== 'no-verify' && tls.ca !== undefined
  return { ...tls, rejectUnauthorized: isChainChecked, checkServerIdentity: () => undefined }
}
