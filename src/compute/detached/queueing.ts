/** A program in the pool's queue: the job that waits for its room, and the status that it shows meanwhile. */
import type { Engine } from '../../platform/engine.ts'
import { awaitRoom, readLine, type Request, type Reservation } from '../pool/client.ts'
import type { System } from '../../system/system.ts'
import { ProgramRun, type Served } from './program-run.ts'
import { type Program, queuePath, type Status, type Where } from './interface.ts'

/** The job in the queue. If the hosts can no longer meet the request, it resolves to the reason, and lets others pass. */
export async function admit(
  this: Served,
  program: Program,
  where: Where,
  request: Request,
): Promise<Reservation | string> {
  const run = new ProgramRun(this)
  for (;;) {
    const result = await run.builtInStep('reserve', (context) =>
      awaitRoom(context, program, where, request, context.run.key),
    )
    if (result !== undefined) return result
  }
}

/** Gives a queued program its reason to wait. It is still starting while nothing holds up its group. */
export async function queuedStatus(system: System, { queued, ...status }: Status): Promise<Status> {
  if (queued === undefined) return status
  const { engine } = system.internals.member
  const first = (await readLine(engine)).tickets.find(({ group }) => group === queued.group)
  const waiting = (reason: string): Status => ({ ...status, state: 'waiting', reason })
  const pause = await queuePauseOf(system, queued.queue)
  if (first?.id === queued.id && (pause === undefined || (await looksForRoom(engine, queued))))
    return waiting(first.reason)
  const reason = pause ?? (first && `The program is behind ${first.run.key}.`)
  return reason === undefined ? status : waiting(reason)
}

/** A job that has lost its daemon keeps its ticket, but has to wait for a paused queue like any other. */
async function looksForRoom({ runs }: Engine, { queue, group }: NonNullable<Status['queued']>): Promise<boolean> {
  return (await runs.count({ queue, group, states: ['running'] }, [], 1)).some(({ count }) => count > 0)
}

/** The reason to wait, if the pool's queue is paused. */
export async function queuePauseOf(system: System, id?: string): Promise<string | undefined> {
  const { member } = system.internals
  const { queues } = system.internals.work
  const queue = id ?? (await queues.existingIdOf(queuePath))
  const [settings] = queue === undefined ? [] : await member.engine.runs.queues([queue])
  if (settings?.pausedUntilMs === undefined) return undefined
  return `The queue ${queuePath} is paused. "cardumen work queues ${queuePath} --resume" resumes it.`
}
