/** Answers the main thread's requests in the lease thread of an engine that has a server. */
import type { MessagePort } from 'node:worker_threads'
import { assert } from '../base/assert.ts'
import { revision } from '../base/identifiers.ts'
import type { LeaseId } from '../platform/engine.ts'
import { type Answer, failureOf, type LeaseTask, type Report, type Request } from './engine-thread.ts'
import type { StandingWrites } from './standing-writes.ts'

interface LeaseHandlers {
  readonly standing: StandingWrites
  grant(id: LeaseId, ttlMs: number, deadline: BigInt64Array): Promise<void>
  revoke(id: LeaseId): Promise<void>
  suspect?(id: LeaseId): unknown
  /** @param answered - resolves when all earlier tasks have their answers. */
  close(answered: Promise<void>): unknown
}

/** Tasks run at once, but are answered in order. */
export function serveLeaseRequests(port: MessagePort, handlers: LeaseHandlers): void {
  let answered = Promise.resolve()
  port.on('message', (requests: readonly Request[]) => {
    for (const request of requests) {
      assert(request.kind !== 'transactions' && request.kind !== 'runs', 'transactions are sent by the main thread')
      assert(request.kind !== 'forget-history', 'the main thread trims the log')
      if (request.kind === 'suspect') handlers.suspect?.(request.id)
      else if (request.kind === 'stand') handlers.standing.onRequest(request)
      else if (request.kind === 'close') handlers.close(answered)
      else {
        const answer = execute(request, handlers)
        answered = answered.then(async () =>
          port.postMessage({ kind: 'answers', answers: [await answer] } satisfies Report),
        )
      }
    }
  })
}

async function execute(task: LeaseTask, handlers: LeaseHandlers): Promise<Answer> {
  try {
    if (task.kind === 'revoke-lease') await handlers.revoke(task.id)
    else await handlers.grant(task.id, task.ttlMs, new BigInt64Array(task.deadline))
    return { kind: 'done', succeeded: true, wrote: false, revision: revision(0) }
  } catch (error) {
    return { kind: 'failed', failure: failureOf(error) }
  }
}
