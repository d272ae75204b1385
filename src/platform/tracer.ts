/**
 * Spans for a tracing system such as OpenTelemetry. They are unrelated to the traces of state machines (`trace.ts`).
 *
 * A member or thread has a tracer only while its program collects spans. Without one, nothing is wrapped and no context
 * is sent or stored.
 */
import { isThenable } from '../base/thrown.ts'

/** A W3C `traceparent`, followed by a space and the `tracestate` if there is one. It is sent and stored as it is. */
export type TraceContext = string

/** A `traceparent`, the space, and the longest `tracestate` that the W3C asks to be passed on. */
export const traceContextCharactersMax: number = 55 + 1 + 512

export interface SpanStart {
  readonly name: string
  readonly kind: 'client' | 'server' | 'producer' | 'consumer' | 'internal'
  readonly attributes: Readonly<Record<string, string | number | undefined>>
  /** The span covers code of the program, so whatever is thrown counts as `handler-failed`. */
  readonly isHandler?: boolean
}

export interface Tracer {
  /** Starts a child of the active span. */
  start(span: SpanStart): Span
  /** Starts a child of a span of another thread or member. Without a valid context it starts a new trace. */
  startUnder(parent: TraceContext | undefined, span: SpanStart): Span
  activeContext(): TraceContext | undefined
  /** Exports the spans that have ended. Takes a bounded time, and never rejects. */
  flush(): Promise<void>
}

/** Only the first call of `end` or `fail` counts. */
export interface Span {
  readonly context: TraceContext | undefined
  /** Makes this the active span of `work`, and of everything asynchronous that follows from it. */
  run<Result>(work: () => Result): Result
  set(attribute: string, value: string): void
  end(): void
  fail(error: unknown): void
}

/**
 * Runs `work` with the span active, and ends the span with its outcome. Returns a promise only if `work` does.
 * @param shown - gives what the span gets in place of an error.
 */
export function within<Result>(span: Span, work: () => Result, shown?: (error: unknown) => unknown): Result {
  const onResult = (result: unknown): unknown => {
    span.end()
    return result
  }
  return attempt(span, work, onResult, shown) as Result
}

/** Like `within` for work that returns an async iterable: the span ends with the iteration. */
export function withinStream(span: Span, work: () => unknown): unknown {
  return attempt(span, work, (result) => {
    if (Symbol.asyncIterator in Object(result)) return itemsWithin(span, result as AsyncIterable<unknown>)
    span.end()
    return result
  })
}

/** Follows OpenTelemetry's conventions for RPC. */
export function rpcSpan(
  kind: 'client' | 'server',
  service: string,
  operation: string,
  attributes?: SpanStart['attributes'],
): SpanStart {
  const name = `${service}/${operation}`
  return { name, kind, attributes: { 'rpc.system.name': 'cardumen', 'rpc.method': name, ...attributes } }
}

/** A job is a call whose service is named after the file of its module. */
export function jobSpan(kind: 'client' | 'server', moduleUrl: string, functionName: string): SpanStart {
  const span = rpcSpan(kind, fileNameOf(moduleUrl), functionName, { 'cardumen.module': moduleUrl })
  return { ...span, isHandler: kind === 'server' }
}

/** The start of a durable run, or one execution of it. */
export function runSpan(kind: 'producer' | 'consumer', module: string, functionName: string, key?: string): SpanStart {
  const name = `${kind === 'producer' ? 'start' : 'run'} ${fileNameOf(module)}/${functionName}`
  return { name, kind, attributes: { 'cardumen.run.key': key } }
}

/** Without folder and extension, so that a compiled module has the name of its source. */
function fileNameOf(module: string): string {
  return module.slice(module.lastIndexOf('/') + 1).replace(/\.[cm]?[jt]sx?(?:[?#].*)?$/, '')
}

function attempt(
  span: Span,
  work: () => unknown,
  next: (result: unknown) => unknown,
  shown?: (error: unknown) => unknown,
): unknown {
  const onError = (error: unknown): never => {
    span.fail(shown === undefined ? error : shown(error))
    throw error
  }
  try {
    const result = span.run(work)
    return isThenable(result) ? Promise.resolve(result).then(next, onError) : next(result)
  } catch (error) {
    return onError(error)
  }
}

/** Not a generator, whose `return` would wait for a pending `next` and so could not cancel it. */
function itemsWithin(span: Span, items: AsyncIterable<unknown>): AsyncIterableIterator<unknown> {
  const iterator = span.run(() => items[Symbol.asyncIterator]())
  const onResult = (result: unknown): unknown => {
    if ((result as IteratorResult<unknown> | undefined)?.done === true) span.end()
    return result
  }
  return {
    next: async () => (await attempt(span, () => iterator.next(), onResult)) as IteratorResult<unknown>,
    return: async (value) => (await within(span, () => iterator.return?.(value))) ?? { done: true, value },
    [Symbol.asyncIterator]() {
      return this
    },
  }
}
