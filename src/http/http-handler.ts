/**
 * A service as a handler for `node:http`: `POST /OPERATION` calls it, and `GET /openapi.json` describes it.
 *
 * The handler is an ordinary client of the service, whose server checks rights and schemas. A request is checked in this
 * order: `Host`, `Origin`, credentials, path, method, and only then its body.
 */
import { once } from 'node:events'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import { checkCount, checkDuration, checkFlag, checkOptionNames } from '../base/option-checks.ts'
import { safeLine } from '../base/safe-text.ts'
import { defaultTimeoutMs } from '../kernel/calls/calls.ts'
import { Capability } from '../kernel/capabilities/capability.ts'
import { hasRights, rightsOf, rightsText } from '../kernel/capabilities/rights.ts'
import { type Client, hasState, type Operations, type Service } from '../kernel/service.ts'
import { Standard } from '../kernel/standard/standard-service.ts'
import type { System } from '../system/system.ts'
import { logFailure, type Operation, sendFailure, sendJson, sendResult, sendStream } from './http-responses.ts'
import { readBytes, readJson } from './argument.ts'
import { bearerOf, checkToken, hashOf, presentedCapability } from './bearer.ts'
import { Refusal, statusOf } from './http-failure.ts'
import { typeKeyword } from './json-schema.ts'
import { type JsonSchemas, outcomeOf } from './json-schemas.ts'
import { directoryOf, type OpenApiDocument, openApiOf, type OpenApiOptions, schemaOf, schemasOf } from './open-api.ts'
import { dropUnreadBody, waitsForContinue } from './request-body.ts'
import { acceptedHosts, checkHost, checkOrigin, isFromLoopback } from './request-source.ts'
import { ResultWriter } from './result-json.ts'
import { revived } from './revived-value.ts'

/** The options of `httpHandler`. */
export interface HttpOptions extends OpenApiOptions {
  /**
   * Answers clients on this machine without credentials, in place of `token` and `acceptCapabilities`. Behind a proxy on
   * this machine, that may be everyone. Default false.
   */
  readonly acceptLoopback?: boolean | undefined
  /** The path below which it answers, such as `/api/`. Default `/`. */
  readonly path?: string | undefined
  /** Host names, without a port, under which it answers. `localhost` and IP addresses are always accepted. */
  readonly hosts?: readonly string[] | undefined
  /** Time for a call. Default 30,000. Streams have no limit. */
  readonly timeoutMs?: number | undefined
  /** Size of the body of a request. Default 1 MiB. */
  readonly bodyBytesMax?: number | undefined
}

/** Answers the HTTP requests for a service inside a server of your own. */
export interface HttpHandler extends Disposable {
  /** @param next - gets the requests that are not below `path`. Without it, they are answered with 404. */
  (request: IncomingMessage, response: ServerResponse, next?: () => void): void
  /** Ends the streams and refuses further calls. Running calls finish, and the system stays open. */
  close(): void
}

const bodyBytesMaxDefault = 1_024 * 1_024
const callsAtOnceMax = 1_024
const documentName = 'openapi.json'
export const httpOptionNames = ['target', 'token', 'acceptCapabilities', 'path', 'hosts', 'timeoutMs', 'bodyBytesMax']
const headers = new Map([
  ['cache-control', 'no-store'],
  ['cross-origin-resource-policy', 'same-origin'],
  ['x-content-type-options', 'nosniff'],
])

/**
 * Needs `token`, `acceptCapabilities` or `acceptLoopback`, since it cannot tell who reaches the server that it is part of.
 * @throws CardumenError `option-invalid`, `name-invalid`.
 */
export function httpHandler(system: System, service: Service, options: HttpOptions = {}): HttpHandler {
  const server = new ServiceServer(system, service, options)
  const close = (): void => server.close()
  return Object.assign(server.handle.bind(server), { close, [Symbol.dispose]: close })
}

export function needsCredentials({ token, acceptCapabilities }: HttpOptions): boolean {
  return token !== undefined || acceptCapabilities === true
}

class ServiceServer {
  readonly #system: System
  readonly #service: Service
  readonly #options: HttpOptions
  readonly #path: string
  readonly #hosts: ReadonlySet<string>
  readonly #schemas: JsonSchemas
  readonly #operations = new Map<string, Operation>()
  readonly #document: OpenApiDocument
  readonly #directory: string | undefined
  /** Shared by all requests, so that it keeps what it knows of the servers. Undefined if each request has its own target. */
  readonly #client: Client<Operations> | undefined
  /** The calls in progress, each with whether it is a stream. */
  readonly #calls = new Map<AbortController, boolean>()
  #isClosed = false

  constructor(system: System, service: Service, options: HttpOptions) {
    checkOptions(service, options)
    this.#system = system
    this.#service = service
    this.#options = { ...options }
    this.#path = (options.path ?? '/').replace(/\/?$/, '/')
    this.#hosts = acceptedHosts(options.hosts)
    this.#schemas = schemasOf(service)
    for (const [name, definition] of Object.entries(service.operations)) {
      const subject = `${service.name}.${name}`
      const results = new ResultWriter(subject, schemaOf(name, definition, 'output', this.#schemas), this.#schemas)
      this.#operations.set(name, { name, subject, definition, results })
    }
    const { target, token, acceptCapabilities } = options
    this.#document = openApiOf(service, { target, token, acceptCapabilities })
    this.#directory = directoryOf(service, options)
    const hasClient = this.#directory === undefined && usesTarget(options)
    this.#client = hasClient ? system.open(service, options.target ?? service.name) : undefined
  }

  handle(request: IncomingMessage, response: ServerResponse, next?: () => void): void {
    const [path = ''] = (request.url ?? '').split('?')
    const below = path.startsWith(this.#path) ? path.slice(this.#path.length) : undefined
    if (below === undefined && next !== undefined) return next()
    dropUnreadBody(request, response)
    this.#route(request, response, below).catch((error: unknown) => {
      const status = statusOf(error)
      // Other credentials would not help a client if the capability of the target is refused.
      const isPresented = this.#options.acceptCapabilities === true && bearerOf(request)?.startsWith('cap:') === true
      const isOfTarget = status === 401 && !(error instanceof Refusal) && !isPresented
      const operation = this.#operations.get(below?.split('/').at(-1) ?? '')
      const subject = `An HTTP call of ${operation?.subject ?? this.#service.name}`
      if (!response.destroyed) logFailure(this.#system, subject, error, status)
      sendFailure(response, error, isOfTarget ? 502 : status, operation)
    })
  }

  close(): void {
    this.#isClosed = true
    for (const [call, isStream] of this.#calls) if (isStream) call.abort()
  }

  async #route(request: IncomingMessage, response: ServerResponse, path: string | undefined): Promise<void> {
    response.setHeaders(headers)
    checkHost(request, this.#hosts)
    checkOrigin(request)
    if (!needsCredentials(this.#options) && !isFromLoopback(request))
      throw new Refusal(403, 'client-refused', 'This server has no token, so it answers only its own machine.')
    if (path === undefined) throw new Refusal(404, 'not-found', `The service is below ${this.#path}.`)
    if (path === documentName) return this.#sendDocument(request, response)
    const capability = this.#admit(request)
    const steps = path.split('/')
    const name = steps.pop() ?? ''
    const operation = this.#operations.get(name)
    if (operation === undefined) {
      const message = `${this.#service.name} has no operation "${safeLine(excerptOf(name))}"; ${documentName} lists them.`
      throw new Refusal(404, 'operation-unknown', message)
    }
    const client = this.#clientFor(capability, steps, name)
    checkMethod(request, response, ['POST'])
    if (capability !== undefined && waitsForContinue(request, response)) await this.#checkEarly(capability, operation)
    await this.#call(request, response, client, operation)
  }

  /** The call would refuse the capability too, but only after its client has sent the body. */
  async #checkEarly(capability: Capability, { name, subject, definition }: Operation): Promise<void> {
    const timeoutMs = this.#options.timeoutMs ?? defaultTimeoutMs
    await this.#system
      .open(Standard, capability)
      .info(undefined, { timeoutMs, semantics: 'at-most-once' })
      .catch((error: unknown) => {
        if (statusOf(error) === 401) throw error
      })
    const needed = rightsOf(definition.right ?? 0)
    if (!hasRights(capability.rights, needed))
      throw new CardumenError('right-missing', `${subject} needs the rights ${rightsText(needed)}.`)
    if (Capability.partsOf(capability).caveats.some((each) => each.kind === 'operations' && !each.names.includes(name)))
      throw new CardumenError('right-missing', `The capability leaves out the operation ${subject}.`)
  }

  #sendDocument(request: IncomingMessage, response: ServerResponse): void {
    checkMethod(request, response, ['GET', 'HEAD'])
    // Express and Connect remove the path at which a handler is mounted from `url`.
    const { originalUrl = request.url ?? '' } = request as { readonly originalUrl?: string }
    const url = originalUrl.slice(0, originalUrl.indexOf(`/${documentName}`)) || '/'
    sendJson(response, 200, JSON.stringify({ ...this.#document, servers: [{ url }] }))
  }

  /** Returns the request's own capability, or undefined if it may call the target. */
  #admit(request: IncomingMessage): Capability | undefined {
    if (!needsCredentials(this.#options)) return undefined
    const { token, acceptCapabilities = false } = this.#options
    const shown = bearerOf(request) ?? ''
    if (token !== undefined && hashOf(shown) === hashOf(token)) return undefined
    if (acceptCapabilities && shown.startsWith('cap:')) return presentedCapability(shown)
    const wanted = [...(token === undefined ? [] : ['the token']), ...(acceptCapabilities ? ['a capability'] : [])]
    throw new Refusal(401, 'credentials-refused', `Send ${wanted.join(' or ')} in "Authorization: Bearer".`)
  }

  /** @param steps - of the request's path, before the operation. */
  #clientFor(capability: Capability | undefined, steps: readonly string[], operation: string): Client<Operations> {
    const [object, ...deeper] = steps
    if (capability === undefined && this.#directory !== undefined) {
      if (object !== undefined && deeper.length === 0)
        return this.#system.open(this.#service, this.#directory + objectNameOf(object))
      throw new Refusal(404, 'not-found', `Name one object: ${this.#path}OBJECT/${operation}.`)
    }
    const client = capability === undefined ? this.#client : this.#system.open(this.#service, capability)
    if (client !== undefined && object === undefined) return client
    throw new Refusal(404, 'not-found', `The operation is at ${this.#path}${operation}.`)
  }

  async #call(
    request: IncomingMessage,
    response: ServerResponse,
    client: Client<Operations>,
    operation: Operation,
  ): Promise<void> {
    const { name, definition } = operation
    // A pipelined request waits for the earlier ones: until then, its response cannot tell that the client has left.
    if (response.socket === null) await once(response, 'socket')
    if (this.#isClosed) throw new CardumenError('closed', 'This server is closing.')
    if (this.#calls.size >= callsAtOnceMax)
      throw new CardumenError('try-again', `This server already has ${callsAtOnceMax} calls.`)
    const key = this.#keyOf(request)
    const isStream = definition.stream === true
    const call = new AbortController()
    this.#calls.set(call, isStream)
    response.once('close', () => response.writableFinished || call.abort())
    if (response.destroyed) call.abort()
    try {
      const input = await this.#argumentOf(request, response, operation)
      const timeoutMs = isStream ? Infinity : (this.#options.timeoutMs ?? defaultTimeoutMs)
      // The operations are not known here, so the client's type does not describe them.
      const answer: unknown = client[name]?.(input as never, { signal: call.signal, timeoutMs, ...key })
      if (isStream) await sendStream(response, operation, answer as AsyncIterable<unknown>, call.signal)
      else sendResult(response, operation, await answer)
    } finally {
      this.#calls.delete(call)
    }
  }

  /** A key that has no effect is refused, since its client would think that it can safely repeat the call. */
  #keyOf({ headers: { 'idempotency-key': key } }: IncomingMessage): { readonly key?: string } {
    if (key === undefined) return {}
    if (hasState(this.#service)) return { key: String(key).replace(/^"(.*)"$/, '$1') }
    throw new CardumenError('option-invalid', 'Idempotency-Key is only for durable objects; leave it out.')
  }

  async #argumentOf(
    request: IncomingMessage,
    response: ServerResponse,
    { name, subject, definition }: Operation,
  ): Promise<unknown> {
    const { bodyBytesMax = bodyBytesMaxDefault } = this.#options
    if (definition.raw === true) return await readBytes(request, response, bodyBytesMax)
    const isParsed = request.readableEnded
    const json = await readJson(request, response, bodyBytesMax)
    const schema = schemaOf(name, definition, 'input', this.#schemas)
    // Many clients cannot send a POST without a body.
    const isEmpty = json === undefined || (typeof json === 'object' && Object.keys(json ?? {}).length === 0)
    const { input } = definition
    if (input === undefined && !isEmpty) throw new CardumenError('input-refused', `${subject} takes no argument.`)
    const takesNone = input === undefined || this.#schemas.referredBy(schema ?? {})?.[typeKeyword] === 'undefined'
    if (takesNone ? isEmpty : json === null && isNullForNone(input)) return undefined
    return revived(json, schema, this.#schemas, isParsed)
  }
}

/** A generated client may send `null` for an argument that it leaves out. */
function isNullForNone(input: StandardSchemaV1): boolean {
  return outcomeOf(input, undefined) !== undefined && outcomeOf(input, null) === undefined
}

function checkMethod({ method = '' }: IncomingMessage, response: ServerResponse, allowed: readonly string[]): void {
  if (allowed.includes(method)) return
  response.setHeader('allow', allowed.join(', '))
  throw new Refusal(405, 'method-refused', `Use ${allowed[0]}.`)
}

/** The name must not lead out of the directory. */
function objectNameOf(step: string): string {
  try {
    const name = decodeURIComponent(step)
    if (!/^\.{0,2}$|\//.test(name)) return name
  } catch {
    // It is refused below.
  }
  throw new CardumenError('name-invalid', 'The name of an object must be percent-encoded UTF-8, and not a path.')
}

function usesTarget({ token, acceptCapabilities }: HttpOptions): boolean {
  return token !== undefined || acceptCapabilities !== true
}

function checkOptions(service: Service, options: HttpOptions): void {
  if (typeof service?.operations !== 'object') throw invalidOption('service', typeof service, 'from defineService')
  checkOptionNames('httpHandler', options, [...httpOptionNames, 'acceptLoopback'])
  const { target, acceptCapabilities = false, path = '/', hosts = [], timeoutMs = 0, bodyBytesMax = 1 } = options
  const refuse = (message: string): never => {
    throw new CardumenError('option-invalid', message)
  }
  checkToken(options)
  if (typeof acceptCapabilities !== 'boolean')
    throw invalidOption('acceptCapabilities', acceptCapabilities, 'a boolean')
  if (typeof path !== 'string' || !path.startsWith('/')) throw invalidOption('path', path, 'a path such as /api/')
  checkCount('bodyBytesMax', bodyBytesMax, 1)
  checkDuration('timeoutMs', timeoutMs)
  if (hosts?.length > 0 && !needsCredentials(options)) refuse('Other host names need a token or capabilities.')
  if (target !== undefined && !usesTarget(options))
    refuse('Each request calls the object of its own capability; leave out the target, or add a token for it.')
  if (target === undefined && usesTarget(options) && hasState(service))
    refuse(
      `${service.name} has durable objects: give the path of one as the target, or a directory that ends with "/".`,
    )
  const { acceptLoopback = false } = options
  checkFlag('acceptLoopback', acceptLoopback)
  if (acceptLoopback && needsCredentials(options))
    refuse('With a token or capabilities, every client needs them; leave out acceptLoopback.')
  if (!acceptLoopback && !needsCredentials(options))
    refuse(
      `Say who may call ${service.name}: pass token or acceptCapabilities, or acceptLoopback: true if no proxy leads to this server.`,
    )
}
