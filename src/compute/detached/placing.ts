/** The steps in which a run finds a daemon or gets a reservation, and gives that up. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { memberOf } from '../../base/identifiers.ts'
import { sleep } from '../../kernel/sleep.ts'
import { isWorkPaused } from '../../core/members/work-pause.ts'
import {
  ableDaemons,
  leaveLine,
  preferring,
  readReservation,
  release,
  type Request,
  requestIdOf,
  requestOf,
  reserveAtOnce,
  sharedSurvey,
} from '../pool/client.ts'
import type { ProgramContext, ProgramRun, RunLog } from './program-run.ts'
import { follow, type Followed, placesOf } from './follow-attempt.ts'
import { drawId, type Plan, type Program, queuePath } from './interface.ts'
import { admit } from './queueing.ts'

const lookAgainMs = 250

/** The result of the step `place`: where it runs, a request that must queue, or why no host can run it. */
type Placing = Followed['placed'] | Request | string

/** If the run fails or is cancelled, the undo of this step withdraws. */
export function requestPlace(run: ProgramRun, program: Program, plan: Plan): Promise<Placing> {
  return run.builtInStep('place', (context) => place(context, program, plan), {
    undo: (found, context) => (typeof found === 'string' ? undefined : withdraw(context, program, plan, found)),
    undoUnknown:
      program.needs && ((key, { system }) => release(system.internals.member.engine, requestIdOf(key, run.step.run))),
  })
}

async function place(context: ProgramContext, program: Program, plan: Plan): Promise<Placing> {
  // A pause lets a running program finish, so a script can pause and then await it. That includes its immediate retries.
  if (plan.isRetry !== true || plan.waitReason !== undefined) await untilResumed(context, plan)
  const { system, key, run, log } = context
  const { member } = system.internals
  const { queues } = system.internals.work
  const warn = plan.waitReason === undefined ? (reason: string): void => log.remark('warn', reason) : undefined
  if (program.needs === undefined) {
    const able = await preferring(plan, (where) => ableDaemons(system, program, where), warn)
    return typeof able === 'string' ? able : logStart(log, { attempt: drawId(member), ...able[0] })
  }
  const asked = requestOf(program, plan, key, run)
  // A person at a terminal does not wait behind their own detached programs.
  const request = program.heldFor === undefined ? asked : { ...asked, group: `${asked.group}.attached` }
  const { id, group } = request
  const found = await preferring(plan, (where) => sharedSurvey(system, program, where), warn)
  // An earlier attempt of this step may have reserved.
  if (typeof found === 'string') return (await readReservation(member.engine, id)) ?? found
  const reservation = await reserveAtOnce(system, request, found)
  if (reservation !== undefined) return logStart(log, reservation)
  const queued = { id, group, queue: await queues.idOf(queuePath) }
  log.report({ state: 'starting', commands: plan.commands, queued })
  return request
}

/** Resolves to the reservation, or to the reason why the hosts can no longer meet the request. */
export function queueFor(
  { step }: ProgramRun,
  program: Program,
  plan: Plan,
  request: Request,
): Promise<Followed['placed'] | string> {
  const priority = plan.isResumed === true ? 0 : 1
  const options = { queue: queuePath, group: request.group, priority, retentionMs: 0, crashes: Infinity }
  return step.with(options).call('admit', admit, program, plan, request)
}

/** Stops what has started, and gives up what is reserved. */
export async function withdraw(
  context: ProgramContext,
  program: Program,
  { commands, deaths }: Plan,
  found: Exclude<Placing, string>,
): Promise<void> {
  const { engine, clock } = context.system.internals.member
  if ('group' in found) await leaveLine(engine, found.id)
  const placed = 'id' in found ? await readReservation(engine, found.id) : found
  if (placed === undefined) return
  if (program.heldFor !== undefined && 'id' in placed) await release(engine, placed.id)
  else await follow(context, { program, placed, commands, outcomes: [], deaths, placedAtMs: clock.wallMs() }, true)
}

/** The step between a program's turn in the queue and its start. */
export async function start(context: ProgramContext, plan: Plan, placed: Followed['placed']): Promise<void> {
  await untilResumed(context, plan)
  context.log.announce({ state: 'starting', commands: plan.commands }, startText(placed))
}

/** A program's run keeps its owner during a pause of all work, to store the output. So each start must wait by itself. */
async function untilResumed({ system, signal, log }: ProgramContext, { commands }: Plan): Promise<void> {
  const { member } = system.internals
  if (isWorkPaused(member)) log.report({ state: 'starting', commands })
  while (isWorkPaused(member)) {
    if (member.isClosing) throw new CardumenError('closed', `All work is paused, and ${member.id} is leaving.`)
    await sleep(member.clock, lookAgainMs, signal)
  }
}

function logStart(log: RunLog, placed: Followed['placed']): Followed['placed'] {
  log.remark('info', startText(placed))
  return placed
}

function startText(placed: Followed['placed']): string {
  const members = new Set(placesOf(placed).map(({ address }) => memberOf(address)))
  return `Starting on ${[...members].join(', ')}.`
}
