/** Evaluates an expression on a worker thread, even a busy one: the inspector interrupts JavaScript wherever it is. */
import process from 'node:process'
import { isMainThread } from 'node:worker_threads'

/** Undefined without an answer in time. Node may also be built without the inspector, or forbid its use. */
export function evaluateInThread(threadId: number, expression: string, answerMsMax = 500): Promise<unknown> {
  return evaluate(threadId, expression, answerMsMax).catch(() => undefined)
}

async function evaluate(threadId: number, expression: string, answerMsMax: number): Promise<unknown> {
  const session = new (process.getBuiltinModule('node:inspector').Session)()
  const { promise, resolve } = Promise.withResolvers<unknown>()
  // Only the main thread's inspector knows the workers. It answers even while that thread is busy or waits.
  if (isMainThread) session.connect()
  else session.connectToMainThread()
  let attached: string | undefined
  // An answer that arrived while this thread was busy is read before the immediate runs.
  const timer = setTimeout(() => setImmediate(resolve), answerMsMax)
  try {
    session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
      if (!workerInfo.title.startsWith(`[worker ${threadId}]`)) return
      attached = sessionId
      const message = JSON.stringify({ id: 1, method: 'Runtime.evaluate', params: { expression } })
      session.post('NodeWorker.sendMessageToWorker', { sessionId, message })
    })
    session.on('NodeWorker.receivedMessageFromWorker', ({ params }) => {
      resolve((JSON.parse(params.message) as { result?: { result?: { value?: unknown } } }).result?.result?.value)
    })
    session.on('NodeWorker.detachedFromWorker', ({ params }) => {
      if (params.sessionId === attached) resolve(undefined)
    })
    session.post('NodeWorker.enable', { waitForDebuggerOnStart: false }, (error) => {
      if (error !== null || attached === undefined) resolve(undefined)
    })
    return await promise
  } finally {
    clearTimeout(timer)
    session.disconnect()
  }
}
