/**
 * Notices when code between steps uses a clock or a source of chance that a run does not record. A replay would get another
 * value, and that need not show in its steps or its result.
 */
import nodeCrypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { sharedByCopies, stepScopeKey } from '../replay/step.ts'

type Source = readonly [owner: object, property: string, label: string]

const listeners = new Set<(text: string) => void>()
let restore: (() => void)[] = []

/** Calls the listener with each use, such as "performance.now() at file:///shop.ts:7:20", until it is disposed. */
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
    [performance, 'now', 'performance.now()'],
    [crypto, 'getRandomValues', 'crypto.getRandomValues()'],
    ...['randomUUIDv7', 'randomBytes', 'randomInt'].map((name): Source => [nodeCrypto, name, `crypto.${name}()`]),
  ]
}

function watch([owner, property, label]: Source): () => void {
  const own = Object.getOwnPropertyDescriptor(owner, property)
  const handler: ProxyHandler<() => unknown> = {
    apply(target, self, args) {
      note(label, handler)
      return Reflect.apply(target, self, args) as unknown
    },
  }
  const value = new Proxy(Reflect.get(owner, property) as () => unknown, handler)
  Reflect.defineProperty(owner, property, { value, configurable: true, writable: true })
  return () =>
    void (own === undefined ? Reflect.deleteProperty(owner, property) : Reflect.defineProperty(owner, property, own))
}

function note(label: string, handler: object): void {
  if (typeof sharedByCopies[stepScopeKey]?.getStore() !== 'function') return
  const trace: { stack?: string } = {}
  Error.captureStackTrace(trace, Reflect.get(handler, 'apply') as () => void)
  const caller = trace.stack?.split('\n')[1]?.trim() ?? ''
  if (!/\bnode:/.test(caller) && !isOwn(caller)) for (const listener of listeners) listener(`${label} ${caller}`)
}

/** The package is one folder of chunks, or a checkout's `src`. */
function isOwn(frame: string): boolean {
  const folder = dirname(fileURLToPath(import.meta.url)).replace(/[\\/]work[\\/]testing$/, '')
  return frame.includes(folder) || frame.includes(import.meta.url.replace(/(?:\/work\/testing)?\/[^/]*$/, '/'))
}
