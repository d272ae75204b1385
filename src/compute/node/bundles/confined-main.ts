/**
 * Main module of a confined process for jobs: passes messages between its member and one job thread.
 *
 * The jobs have a thread of their own so that the memory limit applies to them, and so that this process ends with its
 * member even while a job loops.
 */
import type { WorkerOptions } from '../../../platform/workers.ts'
import { workerThreads } from '../jobs/job-workers.ts'
import type { FromConfined, ToConfined } from './confined-workers.ts'

const unanswered = new Set<number>()
let outgoing: FromConfined[] = []

const worker = workerThreads.start(JSON.parse(process.argv[2] ?? '') as WorkerOptions, {
  onResult(id, status, reply) {
    unanswered.delete(id)
    // Only cancelled jobs are withdrawn here. The member does not know of that, and ignores their replies.
    send({ kind: 'result', id, status: status === 'withdrawn' ? 'failed' : status, reply })
  },
  onOutput: (id, output, value) => send({ kind: 'output', id, output, value }),
  onModule: () => undefined,
  onStrayFault: (detail) => send({ kind: 'fault', detail }),
  onExit(reason, detail) {
    send({ kind: 'end', reason, detail, notBegun: [...unanswered].filter((id) => worker.withdraw(id)) })
  },
})

process.on('message', (messages: readonly ToConfined[]) => messages.forEach(onMessage))
process.on('disconnect', () => process.exit())
if (!process.connected) process.exit()

function onMessage(message: ToConfined): void {
  if (message.kind === 'terminate') return worker.terminate()
  if (message.kind === 'submit') {
    unanswered.add(message.job.id)
    return worker.submit(message.job)
  }
  if (!unanswered.has(message.id)) return
  if (message.kind === 'grant') worker.grant(message.id)
  else if (!worker.withdraw(message.id)) worker.cancel(message.id)
}

function send(message: FromConfined): void {
  if (outgoing.push(message) > 1) return
  setImmediate(() => {
    const isLast = outgoing.some(({ kind }) => kind === 'end')
    process.send?.(outgoing, () => isLast && process.exit())
    outgoing = []
  })
}
