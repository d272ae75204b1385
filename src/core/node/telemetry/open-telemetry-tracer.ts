/**
 * The tracer on `@opentelemetry/api`. Loaded only when a provider is registered (`registered-tracer.ts`).
 *
 * Contexts are written and read here rather than by the program's propagator: they are stored with durable runs, and
 * must mean the same to every member, however its SDK is configured.
 */
import * as api from '@opentelemetry/api'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { withoutSecrets } from '../../../base/redaction.ts'
import { safeLine, safeText } from '../../../base/safe-text.ts'
import { asError, fieldOf, isInstance, messageOf, textOf } from '../../../base/thrown.ts'
import {
  type Span,
  type SpanStart,
  type TraceContext,
  traceContextCharactersMax,
  type Tracer,
} from '../../../platform/tracer.ts'
import { flushMsMax, threadFlushes } from './span-flushes.ts'

const contextPattern = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(?: ([ -~]+))?$/
const kinds: Readonly<Record<SpanStart['kind'], api.SpanKind>> = {
  client: api.SpanKind.CLIENT,
  server: api.SpanKind.SERVER,
  producer: api.SpanKind.PRODUCER,
  consumer: api.SpanKind.CONSUMER,
  internal: api.SpanKind.INTERNAL,
}

/** The API has no way to flush, but the providers of the SDK do. */
interface FlushingProvider {
  getDelegate?(): FlushingProvider
  forceFlush?(): Promise<void>
}

export class OpenTelemetryTracer implements Tracer {
  readonly #tracer = api.trace.getTracer('cardumen')
  readonly #member: string | undefined

  constructor(member: string | undefined) {
    this.#member = member
  }

  start(span: SpanStart): Span {
    return this.#startIn(api.context.active(), span)
  }

  startUnder(parent: TraceContext | undefined, span: SpanStart): Span {
    const remote = parseContext(parent)
    return this.#startIn(remote ? api.trace.setSpanContext(api.ROOT_CONTEXT, remote) : api.ROOT_CONTEXT, span)
  }

  activeContext(): TraceContext | undefined {
    return formatContext(api.trace.getSpanContext(api.context.active()))
  }

  async flush(): Promise<void> {
    const { promise: late, resolve } = Promise.withResolvers<void>()
    const timer = setTimeout(resolve, flushMsMax)
    await Promise.race([Promise.allSettled([flushProvider(), ...threadFlushes]), late])
    clearTimeout(timer)
  }

  #startIn(parent: api.Context, { name, kind, attributes, isHandler = false }: SpanStart): Span {
    const shown: api.Attributes = { ...attributes, 'cardumen.member': this.#member }
    for (const [key, value] of Object.entries(shown)) if (typeof value === 'string') shown[key] = safeLine(value)
    const options = { kind: kinds[kind], attributes: shown }
    return new OpenTelemetrySpan(this.#tracer.startSpan(safeLine(name), options, parent), parent, {
      isHandler,
      isRpc: 'rpc.method' in attributes,
    })
  }
}

class OpenTelemetrySpan implements Span {
  readonly #span: api.Span
  readonly #active: api.Context
  readonly #sort: { readonly isHandler: boolean; readonly isRpc: boolean }
  #isEnded = false

  constructor(span: api.Span, parent: api.Context, sort: { readonly isHandler: boolean; readonly isRpc: boolean }) {
    this.#span = span
    this.#active = api.trace.setSpan(parent, span)
    this.#sort = sort
  }

  get context(): TraceContext | undefined {
    return formatContext(this.#span.spanContext())
  }

  run<Result>(work: () => Result): Result {
    return api.context.with(this.#active, work)
  }

  set(attribute: string, value: string): void {
    if (!this.#isEnded) this.#span.setAttribute(attribute, safeLine(value))
  }

  end(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#span.end()
  }

  fail(thrown: unknown): void {
    if (this.#isEnded) return
    const isOurs = !this.#sort.isHandler && isInstance(thrown, CardumenError)
    const { code, executed } = isOurs ? thrown : { code: 'handler-failed', executed: 'yes' }
    const error = asError(thrown)
    const name = safeLine(textOf(fieldOf(error, 'name')))
    const stack = safeText(withoutSecrets(textOf(fieldOf(error, 'stack') ?? '')))
    const message = safeText(withoutSecrets(messageOf(error)))
    this.set('error.type', code)
    this.set('cardumen.executed', executed)
    if (this.#sort.isRpc) this.set('rpc.status_code', code)
    this.#span.recordException({ name, message, stack })
    this.#span.setStatus({ code: api.SpanStatusCode.ERROR, message })
    this.end()
  }
}

async function flushProvider(): Promise<void> {
  const provider = api.trace.getTracerProvider() as FlushingProvider
  await (provider.getDelegate?.() ?? provider).forceFlush?.()
}

/** A `tracestate` that is too long, or not printable ASCII, is left out. */
function formatContext(context: api.SpanContext | undefined): TraceContext | undefined {
  if (context === undefined || !api.isSpanContextValid(context)) return undefined
  const flags = (context.traceFlags & 0xff).toString(16).padStart(2, '0')
  const parent = `00-${context.traceId}-${context.spanId}-${flags}`.toLowerCase()
  if (context.traceState === undefined) return parent
  const whole = `${parent} ${context.traceState.serialize()}`
  return whole.length <= traceContextCharactersMax && contextPattern.test(whole) ? whole : parent
}

/** The text comes from another member, so it may be anything. */
function parseContext(text: unknown): api.SpanContext | undefined {
  if (typeof text !== 'string' || text.length > traceContextCharactersMax) return undefined
  const [, traceId = '', spanId = '', flags = '', state] = contextPattern.exec(text) ?? []
  const context = { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true }
  if (!api.isSpanContextValid(context)) return undefined
  return state === undefined ? context : { ...context, traceState: api.createTraceState(state) }
}
