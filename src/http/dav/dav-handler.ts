/**
 * Files and folders as a WebDAV handler for `node:http` (RFC 4918, classes 1 and 2).
 *
 * Credentials only choose a directory capability, and a request does everything through it. A request is checked in this
 * order: `Host`, `Origin`, credentials, method, path, rights, conditions and locks. A gateway keeps nothing that matters
 * in memory, so any number of them can serve the same files.
 */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { checkOptionNames } from '../../base/option-checks.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { System } from '../../system/system.ts'
import { logFailure, sendFailure } from '../http-responses.ts'
import { bearerOf, checkToken, hashOf, presentedCapability } from '../bearer.ts'
import { Refusal, statusOf } from '../http-failure.ts'
import type { HttpHandler } from '../http-handler.ts'
import { dropUnreadBody } from '../request-body.ts'
import { acceptedHosts, checkHost, checkOrigin } from '../request-source.ts'
import { onCopy, onDelete, onMkcol, onMove, onPut } from './changing-methods.ts'
import { ChecksumTable } from './checksum-table.ts'
import { type Exchange, FailedCondition, type Method, sendStatus, sendXml } from './dav-exchange.ts'
import { onGet } from './get.ts'
import { LockTable } from './dav-lock-table.ts'
import { onLock, onUnlock } from './lock-methods.ts'
import { capabilityOfPassword } from './passwords.ts'
import { onPropfind, onProppatch } from './properties.ts'
import { PropertyTable } from './property-table.ts'
import { locate } from './dav-tree.ts'
import { Urls } from './urls.ts'

/** The options of `davHandler`. */
export interface DavOptions {
  /** The directory that holders of `token` see: a path or a capability. Default `/`. */
  readonly root?: string | Capability | undefined
  /** A secret of at least 16 characters, which clients send as their password or bearer token. */
  readonly token?: string
  /** Clients may send a directory capability instead, or a password of `createDavPassword`, and see that directory. */
  readonly acceptCapabilities?: boolean | undefined
  /** The whole path of the URL below which it answers, such as `/dav/`. Default `/`. */
  readonly path?: string | undefined
  /** Host names, without a port, under which it answers. `localhost` and IP addresses are always accepted. */
  readonly hosts?: readonly string[] | undefined
}

const requestsAtOnceMax = 256
const bodyPauseMsMax = 60_000
const sweepEveryMs = 3_600_000
const methods = new Map<string, Method>(
  Object.entries({
    OPTIONS: async (exchange: Exchange) => sendStatus(exchange, 200),
    GET: onGet,
    HEAD: onGet,
    PUT: onPut,
    DELETE: onDelete,
    MKCOL: onMkcol,
    COPY: onCopy,
    MOVE: onMove,
    PROPFIND: onPropfind,
    PROPPATCH: onProppatch,
    LOCK: onLock,
    UNLOCK: onUnlock,
  }),
)
const headers = new Map([
  ['allow', [...methods.keys()].join(', ')],
  ['dav', '1, 2'],
  ['ms-author-via', 'DAV'],
  ['cache-control', 'private, no-cache'],
  // A stored page must not run as this origin, where the browser would add the user's password to its requests.
  ['content-security-policy', "sandbox; default-src 'none'; img-src 'self'; media-src 'self'"],
  ['cross-origin-resource-policy', 'same-origin'],
  ['x-content-type-options', 'nosniff'],
])
/** Overrides the usual statuses, because here an error is about a client's path, not the name of a service. */
const statusByCode: Partial<Record<ErrorCode, number>> = {
  'name-unknown': 404,
  'operation-unsupported': 403,
  // The file may well exist, and a client should ask again later.
  'content-missing': 503,
  'disk-failed': 503,
  'store-failed': 503,
  'file-changed': 503,
  'member-died': 503,
  'timed-out': 503,
  unreachable: 503,
}

/**
 * Returns a WebDAV handler. It needs `token`, `acceptCapabilities` or both. Mount it before anything that reads
 * bodies.
 * @throws CardumenError `option-invalid`.
 */
export function davHandler(system: System, options: DavOptions): HttpHandler {
  const gateway = new Gateway(system, options)
  const close = (): void => gateway.close()
  return Object.assign(gateway.handle.bind(gateway), { close, [Symbol.dispose]: close })
}

/** The capability that holders of the token use. A path is looked up again for each request. */
export async function rootOf(system: System, { root = '/' }: DavOptions): Promise<Capability> {
  return typeof root === 'string' ? (await system.files.stat(root)).capability : root
}

class Gateway {
  readonly #system: System
  readonly #options: DavOptions
  readonly #path: string
  readonly #hosts: ReadonlySet<string>
  readonly #locks: LockTable
  readonly #properties: PropertyTable
  readonly #checksums: ChecksumTable
  #sweptAtMs = -Infinity
  #requestCount = 0
  #isClosed = false

  constructor(system: System, options: DavOptions) {
    checkOptions(options)
    this.#system = system
    this.#options = { ...options }
    this.#path = (options.path ?? '/').replace(/\/?$/, '/')
    this.#hosts = acceptedHosts(options.hosts)
    const engine = system.memberships.follow(({ member }) => member.engine)
    this.#locks = new LockTable(engine, system.clock)
    this.#properties = new PropertyTable(engine)
    this.#checksums = new ChecksumTable(system)
  }

  handle(request: IncomingMessage, response: ServerResponse, next?: () => void): void {
    // Express and Connect remove the path at which a handler is mounted from `url`.
    const { originalUrl: url = request.url ?? '' } = request as { readonly originalUrl?: string }
    if (next !== undefined && !`${url.split('?')[0]}/`.startsWith(this.#path)) return next()
    dropUnreadBody(request, response)
    // Only an upload extends this time.
    const slowBody = setTimeout(() => {
      if (!request.complete) request.destroy()
    }, bodyPauseMsMax).unref()
    response.once('close', () => clearTimeout(slowBody))
    this.#answer(request, response, url, () => slowBody.refresh()).catch((error: unknown) =>
      refuse(this.#system, response, error),
    )
  }

  close(): void {
    this.#isClosed = true
    this.#checksums.close()
  }

  async #answer(
    request: IncomingMessage,
    response: ServerResponse,
    url: string,
    onProgress: () => void,
  ): Promise<void> {
    const left = new AbortController()
    response.once('close', () => {
      if (!response.writableFinished) left.abort()
    })
    response.setHeaders(headers)
    checkHost(request, this.#hosts)
    checkOrigin(request)
    // A pipelined request waits for the earlier ones: until then, its response cannot tell that the client has left.
    if (response.socket === null) await once(response, 'socket')
    if (this.#isClosed) throw new CardumenError('closed', 'This gateway is closing.')
    const capability = await this.#admit(request)
    const method = methods.get(request.method ?? '')
    if (method === undefined) throw new Refusal(405, 'method-refused', 'Use one of the methods in "Allow".')
    const urls = new Urls(this.#path, request.headers.host)
    const names = url === '*' && request.method === 'OPTIONS' ? [] : urls.namesOf(url)
    if (names === undefined) throw new Refusal(404, 'not-found', `The files are below ${this.#path}.`)
    if (this.#requestCount >= requestsAtOnceMax)
      throw new CardumenError('try-again', `This gateway already has ${requestsAtOnceMax} requests.`)
    this.#requestCount++
    try {
      this.#sweepIfDue()
      const files = this.#system.files.withoutHashing().at(capability)
      const root = { names: [], stat: await files.stat('/'), parent: undefined }
      const tables = { locks: this.#locks, properties: this.#properties, checksums: this.#checksums }
      const caller = { principal: capability.branch, rootPath: this.#rootPathOf(request), clock: this.#system.clock }
      const exchange = { request, response, signal: left.signal, onProgress, files, root, urls, ...tables }
      await method({ ...exchange, ...caller }, await locate(files, root, names, isCreating(request)))
    } finally {
      this.#requestCount--
    }
  }

  /** Only a call shows whether a capability is genuine and not revoked, and some methods would make none. */
  async #admit(request: IncomingMessage): Promise<Capability> {
    const capability = await this.#capabilityOf(secretOf(request))
    if (capability === undefined)
      throw new Refusal(401, 'credentials-refused', 'Send a valid password, with any user name, or a bearer token.')
    await this.#system.openDirectory(capability).sequence()
    return capability
  }

  async #capabilityOf(secret: string): Promise<Capability | undefined> {
    if (this.#isToken(secret)) return await rootOf(this.#system, this.#options)
    if (this.#options.acceptCapabilities !== true || secret === '') return undefined
    return secret.startsWith('cap:') ? presentedCapability(secret) : await capabilityOfPassword(this.#system, secret)
  }

  #rootPathOf(request: IncomingMessage): string | undefined {
    const { root = '/' } = this.#options
    return typeof root === 'string' && this.#isToken(secretOf(request)) ? root : undefined
  }

  #isToken(secret: string): boolean {
    const { token } = this.#options
    return token !== undefined && hashOf(secret) === hashOf(token)
  }

  #sweepIfDue(): void {
    const nowMs = this.#system.clock.now()
    if (nowMs - this.#sweptAtMs < sweepEveryMs) return
    this.#sweptAtMs = nowMs
    // What a failed sweep leaves is removed by the next one.
    for (const table of [this.#properties, this.#checksums])
      table.sweep().catch(reportAs(this.#system.internals.member, 'remove unused rows of WebDAV', anyOutage))
  }
}

/** A request that names a version or a lock means the file that exists. */
function isCreating({ method, headers: given }: IncomingMessage): boolean {
  return method === 'MKCOL' || (method === 'PUT' && !('if' in given || 'if-match' in given))
}

/** The bearer token, or the password of basic authentication. The user's name means nothing. */
function secretOf(request: IncomingMessage): string {
  const basic = /^Basic +(\S+)$/i.exec(request.headers.authorization ?? '')?.[1]
  return basic === undefined
    ? (bearerOf(request) ?? '')
    : Buffer.from(basic, 'base64')
        .toString()
        .replace(/^[^:]*:/, '')
}

function refuse(system: System, response: ServerResponse, error: unknown): void {
  const status = (isCardumenError(error) ? statusByCode[error.code] : undefined) ?? statusOf(error)
  if (!response.destroyed) logFailure(system, 'A WebDAV request', error, status)
  if (response.headersSent) return sendFailure(response, error, status)
  if (status === 304) {
    response.writeHead(status).end()
    return
  }
  if (error instanceof FailedCondition) return sendXml(response, status, 'error', error.xml)
  if (status === 401) response.setHeader('www-authenticate', ['Basic realm="Cardumen", charset="UTF-8"', 'Bearer'])
  sendFailure(response, error, status)
}

export const davOptionNames = ['root', 'token', 'acceptCapabilities', 'path', 'hosts']

function checkOptions(options: DavOptions): void {
  checkOptionNames('davHandler', options, davOptionNames)
  checkToken(options)
  const { root, token, acceptCapabilities = false, path = '/' } = options
  if (typeof acceptCapabilities !== 'boolean')
    throw invalidOption('acceptCapabilities', acceptCapabilities, 'a boolean')
  if (typeof path !== 'string' || !/^(?=\/)(?:\/[\w~-][\w.~-]*)*\/?$/.test(path))
    throw invalidOption('path', path, 'a path such as /dav/')
  if (root !== undefined && typeof root !== 'string' && !(root instanceof Capability))
    throw invalidOption('root', typeof root, 'a path or a capability')
  if (token === undefined && !acceptCapabilities)
    throw new CardumenError('option-invalid', 'A WebDAV gateway needs a token, acceptCapabilities or both.')
  if (token === undefined && root !== undefined)
    throw new CardumenError(
      'option-invalid',
      'Each request sees the directory of its own capability; leave out the root, or add a token for it.',
    )
}
