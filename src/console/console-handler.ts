/**
 * The console as a handler for `node:http`: it serves the page, and runs the operations that the page asks for.
 *
 * Every operation is a POST of JSON. It is checked in this order: `Host`, `Origin`, the session, the capability, the
 * permission to make changes, and the schema of its input. An upload is checked like a change, but its body is the file.
 * A download is a GET, which has no `Origin`, so the browser must say in another header that the page has asked for it.
 * Roles, hidden fields and the audit apply here, so a new operation has them without any code of its own.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import process from 'node:process'
import { checkOptionNames } from '../base/option-checks.ts'
import { hiddenFields, whileHiding } from '../admin/hiding.ts'
import { personName } from '../os/user-name.ts'
import { HiddenFields } from '../base/hidden-fields.ts'
import { CardumenError, invalidOption, isCardumenError } from '../base/cardumen-error.ts'
import { linkedSignal } from '../base/signal.ts'
import { redacted, safeText } from '../base/safe-text.ts'
import { fromUtf8 } from '../base/text.ts'
import { messageOf } from '../base/thrown.ts'
import { failureOf, Refusal } from '../http/http-failure.ts'
import { dropUnreadBody, parsedBody, readBody } from '../http/request-body.ts'
import { isEncrypted, isForLoopback } from '../http/request-source.ts'
import { Capability } from '../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../kernel/capabilities/rights.ts'
import type { Files } from '../files/storage/interface.ts'
import type { System } from '../system/system.ts'
import { type FirstView, firstViewOf } from './first-view.ts'
import { type ConsoleAccess, SignedOut, type Visitor, visitorOf } from './visitor-access.ts'
import { ActionLog, type Input } from './action-log.ts'
import { consoleAssets } from './assets.ts'
import { CapabilityCheck } from './capability-check.ts'
import { download, type Transfer, upload } from './files/transfers.ts'
import type { OnContinued, Operation } from './console-operation.ts'
import { operationsOf } from './all-operations.ts'
import { Sessions } from './sessions.ts'

/** The options of `consoleHandler`. */
export interface ConsoleOptions {
  /** The directory at which the page's paths begin. Once it has expired or is revoked, the page shows nothing. */
  readonly capability: Capability
  /** Lets the page make changes; the capability must then grant `modify`. Default: the page can only read. */
  readonly allowChanges?: boolean
  /**
   * The address of the page as browsers see it, such as `https://example.com/admin/console/`. Requests for another host,
   * or from another origin, are refused. Default: the path `/` of a loopback address.
   */
  readonly url?: string | URL
  /** Paths of saved traces that the view Traces offers. The console reads no other trace from disk. */
  readonly traceFiles?: readonly string[]
  /** Decides who may use the page, and in which role, in place of links with tokens. */
  readonly authorize?: (request: IncomingMessage) => ConsoleAccess | Promise<ConsoleAccess>
  /** Names of fields to hide beside `password`, `token` and the like. `false` hides none. */
  readonly redact?: readonly string[] | false
  /** Called when a browser has used a link. */
  readonly onLinkUsed?: () => void
}

/** Answers the console's requests inside a server of your own. */
export interface ConsoleHandler extends Disposable {
  (request: IncomingMessage, response: ServerResponse): void
  /**
   * Creates a link that lets one browser in.
   * @param url - the address of the page, if the options have none.
   */
  link(url?: string | URL): string
  /** Stops watching the system. The system itself stays open. */
  close(): void
}

/** The answer to `api/session`. */
export interface Session {
  readonly allowsChanges: boolean
  readonly allowsReveal?: true
  /** The view for an address that names none. */
  readonly firstView: FirstView
  /** Both are set if `authorize` has named the user. */
  readonly user?: string
  readonly role?: 'viewer' | 'operator'
}

export const requestBytesMax = 65_536
const queryMsMax = 30_000
const nothingHidden = new HiddenFields(false)
/** The page sends these fields of an answer back, so they must stay as they are. */
const identifiers: ReadonlySet<string> = new Set(['key', 'id', 'path', 'name', 'tag', 'pattern', 'after'])
const headers = new Map([
  [
    'content-security-policy',
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  ],
  ['cross-origin-opener-policy', 'same-origin'],
  ['cross-origin-resource-policy', 'same-origin'],
  ['x-content-type-options', 'nosniff'],
  ['referrer-policy', 'same-origin'],
  ['cache-control', 'no-store'],
])

/** @throws CardumenError `option-invalid`; `right-missing` if the capability does not grant what the page may do. */
export function consoleHandler(system: System, options: ConsoleOptions): ConsoleHandler {
  checkOptionNames('consoleHandler', options, [
    'capability',
    'allowChanges',
    'url',
    'traceFiles',
    'authorize',
    'redact',
    'onLinkUsed',
  ])
  const server = new ConsoleServer(system, options)
  const close = (): void => server.close()
  return Object.assign((request: IncomingMessage, response: ServerResponse) => void server.handle(request, response), {
    link: (url?: string | URL) => server.link(url),
    close,
    [Symbol.dispose]: close,
  })
}

class ConsoleServer {
  readonly #options: ConsoleOptions
  readonly #url: URL | undefined
  readonly #assets = consoleAssets()
  readonly #sessions = new Sessions()
  readonly #closing = new AbortController()
  /** Of the current member, since they remember its engine and its watches. */
  readonly #currentOperations: () => Readonly<Record<string, Operation>>
  readonly #system: System
  readonly #capability: CapabilityCheck
  readonly #files: Files
  readonly #hidden: HiddenFields
  readonly #actions: ActionLog

  constructor(system: System, options: ConsoleOptions) {
    const capability = checkedCapability(options)
    this.#system = system
    this.#capability = new CapabilityCheck(system, capability)
    this.#files = system.files.withoutHashing().at(capability)
    this.#options = options
    this.#hidden = new HiddenFields(options.redact)
    this.#actions = new ActionLog(system)
    this.#url = options.url === undefined ? undefined : pageUrl(options.url)
    const traceFiles = checkedTraceFiles(options)
    this.#currentOperations = system.memberships.perMember(({ member }) => {
      const ended = linkedSignal(this.#closing.signal)
      void member.ended.then(() => ended.abort())
      return operationsOf({ system, capability, traceFiles, signal: ended.signal })
    })
    void system.memberships.ended.then(() => this.close())
  }

  get #operations(): Readonly<Record<string, Operation>> {
    return this.#currentOperations()
  }

  link(url: string | URL | undefined = this.#url): string {
    return `${pageUrl(url).href}#token=${this.#sessions.newToken()}`
  }

  close(): void {
    this.#closing.abort()
  }

  handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    return whileHiding(this.#hidden, () => this.#handle(request, response))
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    dropUnreadBody(request, response)
    try {
      response.setHeaders(headers)
      await this.#route(request, response)
    } catch (error) {
      if (response.headersSent) response.destroy()
      else if (error instanceof SignedOut) answer(response, 401, { ...failureOf(error), loginUrl: error.loginUrl })
      else answer(response, statusOf(error), failureOf(error))
    }
  }

  async #route(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const page = this.#pageOf(request)
    // Express and Connect remove the path at which a handler is mounted from `url`.
    const { originalUrl = request.url ?? '' } = request as { readonly originalUrl?: string }
    const [whole = ''] = originalUrl.split('?')
    if (`${whole}/` === page.pathname) return void response.writeHead(308, { location: page.pathname }).end()
    const path = pathsBelow(page, whole).find((each) => this.#assets.has(each) || each.startsWith('api/'))
    if (path === '' && request.method === 'GET') {
      // The page itself explains any other refusal.
      const refusal = await this.#admit(request, page).catch((error: unknown) => error)
      if (refusal instanceof SignedOut && refusal.loginUrl !== null)
        return void response.writeHead(302, { location: refusal.loginUrl }).end()
    }
    const asset = path === undefined ? undefined : this.#assets.get(path)
    if (asset !== undefined && (request.method === 'GET' || request.method === 'HEAD')) return asset(request, response)
    const isDownload = request.method === 'GET' && path === 'api/download'
    if ((request.method !== 'POST' && !isDownload) || path?.startsWith('api/') !== true)
      throw new Refusal(404, 'not-found', `The console's page is at ${page.href}; nothing else is here.`)
    if (isDownload ? !isLinkOfPage(request, page) : request.headers.origin !== page.origin)
      throw new Refusal(403, 'origin-refused', `The console answers only its own page, at ${page.href}.`)
    const name = path.slice('api/'.length)
    if (name === 'session') return answer(response, 200, await this.#openSession(request, response, page))
    const visitor = await this.#admit(request, page)
    const parameters = new URLSearchParams(originalUrl.slice(whole.length))
    if (!isDownload && name !== 'upload') return await this.#run(visitor, name, { request, response, parameters })
    await this.#permit(visitor, { isChange: !isDownload })
    const transfer: Transfer = { request, response, parameters, signal: this.#whileAwaited(response) }
    if (isDownload) return await download(this.#files, transfer)
    await this.#actions.change(visitor, name, { path: parameters.get('path') }, () =>
      upload(this.#system, this.#files, transfer),
    )
    answer(response, 200, null)
  }

  async #openSession(request: IncomingMessage, response: ServerResponse, page: URL): Promise<Session> {
    const cookie = this.#redeem(await jsonOf(request, response), page)
    const { user, isOperator } = cookie === undefined ? await this.#admit(request, page) : this.#linkHolder
    if (cookie !== undefined) response.setHeader('set-cookie', cookie)
    // The check runs while a page that has just got its session draws itself.
    void this.#capability.begin()
    return {
      firstView: await firstViewOf(this.#system),
      allowsChanges: isOperator && this.#options.allowChanges === true,
      ...(isOperator && this.#options.redact !== false && { allowsReveal: true }),
      ...(user !== undefined && { user, role: isOperator ? 'operator' : 'viewer' }),
    }
  }

  get #linkHolder(): Visitor {
    return { user: undefined, isOperator: this.#options.allowChanges === true }
  }

  #pageOf(request: IncomingMessage): URL {
    const { host } = request.headers
    const page =
      this.#url ?? (isForLoopback(request) ? URL.parse(`${isEncrypted(request) ? 'https' : 'http'}://${host}/`) : null)
    if (page !== null && page.host === host) return page
    throw new Refusal(
      403,
      'host-refused',
      `The console answers only at ${this.#url?.host ?? 'a loopback address'}. A proxy must pass on the header Host.`,
    )
  }

  async #admit(request: IncomingMessage, page: URL): Promise<Visitor> {
    if (this.#options.authorize === undefined) {
      if (this.#sessions.admits(request.headers.cookie)) return this.#linkHolder
      throw new Refusal(401, 'session-absent', 'This browser has no session, and each link works only once.')
    }
    let visitor: Visitor | SignedOut
    try {
      visitor = visitorOf(await this.#options.authorize(request), this.#options.allowChanges === true, page)
    } catch (error) {
      // Anyone can send this request, so the error goes only to the program.
      process.emitWarning(`The console's authorize failed: ${safeText(messageOf(error))}`, { type: 'CardumenWarning' })
      throw new Refusal(500, 'internal', 'The server could not check who you are.')
    }
    if (visitor instanceof SignedOut) throw visitor
    return visitor
  }

  #redeem(input: unknown, page: URL): string | undefined {
    const { token } = (input ?? {}) as { readonly token?: unknown }
    if (typeof token !== 'string' || this.#options.authorize !== undefined) return undefined
    const cookie = this.#sessions.redeem(token, page)
    if (cookie !== undefined) this.#options.onLinkUsed?.()
    return cookie
  }

  async #run(
    visitor: Visitor,
    name: string,
    { request, response, parameters }: Omit<Transfer, 'signal'>,
  ): Promise<void> {
    const operation = Object.hasOwn(this.#operations, name) ? this.#operations[name] : undefined
    if (operation === undefined) throw new Refusal(404, 'not-found', 'The console has no such operation.')
    await this.#permit(visitor, operation)
    const checked = await operation.input['~standard'].validate(await jsonOf(request, response))
    if (checked.issues !== undefined) {
      const [issue] = checked.issues
      throw new CardumenError('input-refused', `${['input', ...(issue?.path ?? [])].join('.')} ${issue?.message}.`)
    }
    const input = checked.value as Input
    // A change continues when its page is closed.
    if (operation.isChange) {
      const run = (onContinued: OnContinued): unknown =>
        operation.run(input as never, this.#closing.signal, onContinued)
      return answer(response, 200, await this.#actions.change(visitor, name, input, run), true)
    }
    const ended = new AbortController()
    const timer = setTimeout(() => ended.abort(), queryMsMax).unref()
    try {
      const hidden = await this.#hiddenFrom(visitor, parameters, input)
      await whileHiding(hidden.forPerson(visitor.user ?? personName()), async () =>
        answer(response, 200, await operation.run(input as never, this.#whileAwaited(response, ended))),
      )
    } finally {
      clearTimeout(timer)
    }
  }

  /** Only a query about one thing reveals, so the audit can name it, and a search never matches a hidden value. */
  async #hiddenFrom(visitor: Visitor, parameters: URLSearchParams, { key, path, id }: Input): Promise<HiddenFields> {
    const subject = key ?? path ?? id
    if (!parameters.has('reveal') || typeof subject !== 'string') return this.#hidden
    if (!visitor.isOperator) throw new Refusal(403, 'read-only', 'Only an operator can reveal hidden fields.')
    await this.#actions.reveal(visitor, subject)
    return nothingHidden
  }

  async #permit({ user, isOperator }: Visitor, { isChange }: Pick<Operation, 'isChange'>): Promise<void> {
    if (this.#closing.signal.aborted) throw new Refusal(503, 'console-closed', 'The console has left its system.')
    await this.#capability.pass()
    if (isChange && this.#options.allowChanges !== true)
      throw new Refusal(403, 'read-only', 'This console can only read. Start it with --allow-changes.')
    if (isChange && !isOperator)
      throw new Refusal(403, 'read-only', `Only an operator can make changes, and ${user ?? 'this user'} is a viewer.`)
  }

  /** Aborts with `ended`, when the browser no longer waits for the response, or when the console closes. */
  #whileAwaited(response: ServerResponse, ended = new AbortController()): AbortSignal {
    response.once('close', () => ended.abort())
    if (response.destroyed) ended.abort()
    return AbortSignal.any([ended.signal, this.#closing.signal])
  }
}

/** What a request's path may mean, since a proxy may have stripped the page's path, or the start of it. */
function pathsBelow({ pathname }: URL, whole: string): readonly string[] {
  return Array.from(pathname.matchAll(/\//g), ({ index }) => pathname.slice(index))
    .filter((prefix) => whole.startsWith(prefix))
    .map((prefix) => whole.slice(prefix.length))
}

/** Browsers send `Sec-Fetch-Site` only over HTTPS and to loopback addresses. No other site can forge either header. */
function isLinkOfPage({ headers }: IncomingMessage, page: URL): boolean {
  return headers['sec-fetch-site'] === 'same-origin' || URL.parse(headers.referer ?? '')?.origin === page.origin
}

function checkedCapability(options: ConsoleOptions | undefined): Capability {
  const capability = options?.capability
  if (!(capability instanceof Capability))
    throw invalidOption('capability', typeof capability, 'that of a directory, such as system.directory.capability')
  const needed = options?.allowChanges === true ? (['read', 'modify'] as const) : (['read'] as const)
  const missing = needed.find((name) => !hasRights(capability.rights, rights[name]))
  if (missing === undefined) return capability
  throw new CardumenError('right-missing', `The console needs a capability that grants ${needed.join(' and ')}.`)
}

function checkedTraceFiles({ traceFiles = [] }: ConsoleOptions): readonly string[] {
  const given: unknown = traceFiles
  if (Array.isArray(given) && given.every((path) => typeof path === 'string' && path !== '-')) return [...traceFiles]
  throw invalidOption('traceFiles', traceFiles, 'a list of paths of files')
}

function pageUrl(given: string | URL | undefined): URL {
  const url = URL.parse(String(given))
  if (url === null || !/^https?:$/.test(url.protocol) || url.pathname.includes(';'))
    throw invalidOption('url', given, 'the address of the page, such as https://example.com/console/')
  return new URL(url.origin + url.pathname.replace(/\/?$/, '/'))
}

async function jsonOf(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const parsed = parsedBody(request)
  if (parsed !== undefined) return parsed.body
  const text = fromUtf8(await readBody(request, response, requestBytesMax))
  if (text === undefined) throw new Refusal(400, 'input-refused', 'The request is not UTF-8.')
  try {
    return JSON.parse(text)
  } catch {
    throw new Refusal(400, 'input-refused', 'The request is not valid JSON.')
  }
}

/** Only the result of a change keeps its secrets: it may be a capability that the user has just created. */
function answer(response: ServerResponse, status: number, body: unknown, keepsSecrets = false): void {
  const hidden = hiddenFields()
  const json = JSON.stringify(body ?? null, (name, value: unknown) =>
    typeof value === 'string' && name !== '' && !identifiers.has(name) ? hidden.inText(value) : value,
  )
  const text = keepsSecrets ? json : redacted(json)
  if (status === 413) response.setHeader('connection', 'close')
  response.writeHead(status, { 'content-type': 'application/json' }).end(text)
}

function statusOf(error: unknown): number {
  if (error instanceof Refusal) return error.status
  return isCardumenError(error) ? 422 : 500
}
