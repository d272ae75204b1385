/**
 * Lets the thread of a job use the pager of the member that runs it.
 *
 * So all threads of a process share one copy of each page, and a thread that computes for minutes, or is ended, neither
 * holds up the writers of a segment nor owns it.
 */
import type { MessagePort } from 'node:worker_threads'
import { CardumenError, type Executed, isCardumenError } from '../../../base/cardumen-error.ts'
import type { ErrorCode } from '../../../base/error-codes.ts'
import { whenAborted } from '../../../base/signal.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Pager } from '../../../files/memory/client.ts'
import type { MemoryOptions } from '../../../files/memory/interface.ts'

type Method = (request: unknown, options: MemoryOptions) => Promise<unknown>

/** Without a method, it cancels the question with this number. */
interface Question {
  readonly number: number
  readonly method?: keyof Pager
  readonly request?: unknown
  readonly timeoutMs?: number | undefined
}

interface Answer {
  readonly number: number
  readonly result?: unknown
  readonly error?: { code: ErrorCode; message: string; executed: Executed; hint: string | undefined }
}

export function pagerBehind(port: MessagePort): Pager {
  const waiting = new Map<number, (answer: Answer) => void>()
  let lastNumber = 0
  port.on('message', (answer: Answer) => waiting.get(answer.number)?.(answer))
  const ask = async (method: keyof Pager, request: unknown, { signal, timeoutMs }: MemoryOptions): Promise<unknown> => {
    const number = ++lastNumber
    const answered = new Promise<Answer>((resolve) => waiting.set(number, resolve))
    const cancel = (): void => port.postMessage({ number } satisfies Question)
    port.postMessage({ number, method, request, timeoutMs } satisfies Question)
    if (signal !== undefined) whenAborted(signal, cancel)
    const { result, error } = await answered
    signal?.removeEventListener('abort', cancel)
    waiting.delete(number)
    if (error !== undefined) throw new CardumenError(error.code, error.message, error)
    return result
  }
  const methods = ['map', 'fault', 'copy', 'stats', 'read', 'hold', 'commit', 'flush', 'release'] as const
  const entries = methods.map((method): [string, Method] => [method, (...given) => ask(method, ...given)])
  return Object.fromEntries(entries) as unknown as Pager
}

/** When the thread ends, its regions are closed and its holds are released. */
export function servePager(port: MessagePort, pager: Pager): void {
  const running = new Map<number, AbortController>()
  const handles = new Set<number>()
  let isClosed = false
  const releaseAll = (): void => {
    for (const handle of handles) void pager.release(handle, {})
    handles.clear()
  }
  const answer = async ({ number, method, request, timeoutMs }: Question): Promise<void> => {
    if (method === undefined) return running.get(number)?.abort()
    const source = new AbortController()
    running.set(number, source)
    try {
      const result = await (pager[method] as Method)(request, { signal: source.signal, timeoutMs })
      if (method === 'map' || method === 'hold') handles.add((result as { handle: number }).handle)
      if (method === 'release') handles.delete(request as number)
      port.postMessage({ number, result } satisfies Answer)
    } catch (thrown) {
      const { code, message, executed, hint } = isCardumenError(thrown)
        ? thrown
        : new CardumenError('handler-failed', messageOf(thrown), { executed: 'unknown' })
      port.postMessage({ number, error: { code, message, executed, hint } } satisfies Answer)
    }
    running.delete(number)
    if (isClosed) releaseAll()
  }
  port.on('message', (question: Question) => void answer(question))
  port.once('close', () => {
    isClosed = true
    for (const source of running.values()) source.abort()
    releaseAll()
  })
  port.unref()
}
