/**
 * Notices when code between steps reads the time or draws a random number. A replay would get another value, and that
 * need not show in its steps or its result.
 */
import nodeCrypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sharedByCopies, stepScopeKey } from '../services/durable/replay/step.ts'

type Source = readonly [owner: object, property: string, label: string]

const temporalClocks = ['instant', 'zonedDateTimeISO', 'plainDateTimeISO', 'plainDateISO', 'plainTimeISO']

const listeners = new Set<(text: string) => void>()
let restore: (() => void)[] = []

/** Calls the listener with each use, such as "Math.random() at file:///shop.ts:7:20", until it is disposed. */
export function watchUnrecordedInputs(listener: (text: string) => void): Disposable {
  if (listeners.add(listener).size === 1) restore = sources().map(watch)
  syncBuiltinESMExports()
  return {
    [Symbol.dispose]() {
      if (listeners.delete(listener) && listeners.size === 0) for (const undo of restore.toReversed()) undo()
      syncBuiltinESMExports()
    },
  }
}

function sources(): readonly Source[] {
  return [
    [Math, 'random', 'Math.random()'],
    [Date, 'now', 'Date.now()'],
    [globalThis, 'Date', 'new Date()'],
    ...temporalClocks.map((name): Source => [Temporal.Now, name, `Temporal.Now.${name}()`]),
    [performance, 'now', 'performance.now()'],
    ...['randomUUID', 'getRandomValues'].map((name): Source => [crypto, name, `crypto.${name}()`]),
    ...['randomUUID', 'randomBytes', 'randomInt'].map((name): Source => [nodeCrypto, name, `crypto.${name}()`]),
  ]
}

function watch([owner, property, label]: Source): () => void {
  const own = Object.getOwnPropertyDescriptor(owner, property)
  const handler: ProxyHandler<new (...args: unknown[]) => object> = {
    apply(target, self, args) {
      note(label, handler, 'apply')
      return Reflect.apply(target, self, args) as unknown
    },
    construct(target, args, newTarget) {
      if (args.length === 0) note(label, handler, 'construct')
      return Reflect.construct(target, args, newTarget) as object
    },
  }
  const value = new Proxy(Reflect.get(owner, property) as new () => object, handler)
  Reflect.defineProperty(owner, property, { value, configurable: true, writable: true })
  return () =>
    void (own === undefined ? Reflect.deleteProperty(owner, property) : Reflect.defineProperty(owner, property, own))
}

function note(label: string, handler: object, trap: string): void {
  if (typeof sharedByCopies[stepScopeKey]?.getStore() !== 'function') return
  const trace: { stack?: string } = {}
  Error.captureStackTrace(trace, Reflect.get(handler, trap) as () => void)
  const caller = trace.stack?.split('\n')[1]?.trim() ?? ''
  if (!/\bnode:/.test(caller) && !isOwn(caller)) for (const listener of listeners) listener(`${label} ${caller}`)
}

/** The package is one folder of chunks, or a checkout's `src`. */
function isOwn(frame: string): boolean {
  const folder = dirname(fileURLToPath(import.meta.url)).replace(/[\\/]testing$/, '')
  return frame.includes(folder) || frame.includes(import.meta.url.replace(/(?:\/testing)?\/[^/]*$/, '/'))
}
