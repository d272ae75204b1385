/** Reads detached programs and sweeps from their runs. */
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { exitCodeFor } from '../../platform/exit-codes.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import { wholeValueOf } from '../../work/runs/read/inspect.ts'
import type { RunDescription, RunSummary } from '../../work/run-types.ts'
import { isWorkPaused, pauseTextOf } from '../../core/members/work-pause.ts'
import type { System } from '../../system/system.ts'
import {
  type MeasuredExit,
  type Plan,
  type Program,
  type Status,
  type Sweep,
  type Usage,
  workName,
} from './interface.ts'
import { queuedStatus, queuePauseOf } from './queueing.ts'
import { type ReservedTime, withStart } from './reserved-time.ts'

export { reissuedKeyOf, reissuedPrefix } from './reissued.ts'
export { submittedOf, variablesPrefix } from './submission-rows.ts'

export interface Detached extends Omit<Status, 'state' | 'usage' | 'hostlessSinceMs'>, Partial<Usage> {
  readonly name: string
  readonly state: Status['state'] | RunDescription['state']
  readonly hasEnded: boolean
  readonly startedMs: number
  readonly program: Program
  readonly sweep?: Sweep
  /** Its group, while it is in the queue. */
  readonly queueGroup?: string | undefined
  /** The sum over its attempts or items that have ended. */
  readonly used?: ReservedTime | undefined
}

/** Leaves out the items of sweeps. */
export async function listDetached(system: System, withEnded: boolean): Promise<Detached[]> {
  const found: Detached[] = []
  for await (const { key, endedAtMs, parent } of system.runs.list({ tag: workName })) {
    if (parent !== undefined) continue
    const detached = withEnded || endedAtMs === undefined ? await findDetached(system, key) : undefined
    if (detached !== undefined) found.push(detached)
  }
  return found
}

export async function listItems(
  system: System,
  sweep: Sweep,
  isWanted: (run: RunSummary) => boolean = ({ endedAtMs }) => endedAtMs === undefined,
): Promise<Detached[]> {
  const found: Detached[] = []
  for (const { key } of (await itemRunsOf(system, sweep)).filter(isWanted)) {
    const item = await findDetached(system, key)
    if (item !== undefined) found.push(item)
  }
  return found
}

/** The items that have been submitted, in the order of their numbers. */
export async function itemRunsOf(system: System, { id }: Sweep): Promise<(RunSummary & { number: number })[]> {
  const runs = []
  for await (const run of system.runs.list({ tag: id })) {
    const number = Number(/\/(\d+)$/.exec(run.key)?.[1])
    if (number > 0 && run.parent === undefined) runs.push({ ...run, number })
  }
  return runs.sort((left, right) => left.number - right.number)
}

export async function findDetached(system: System, name: string): Promise<Detached | undefined> {
  const run = await describe(system, name)
  if (run?.module !== workModuleOf(workName)) return undefined
  const [program, plan] = await inputOf(system, run)
  const {
    exitCode,
    usage,
    hostlessSinceMs: _since,
    ...status
  } = (run.progress as Status | undefined) ?? { state: 'starting', commands: [] }
  const { commands, items, failingHosts, failedOn } = status
  const countsAttempts = run.functionName === 'exec' && program.needs !== undefined
  const latest = countsAttempts && run.continued ? (await latestInputOf(system, run))[1] : plan
  const { used } = countsAttempts ? (latest as Plan) : status
  const facts = {
    used,
    name: run.key,
    program,
    startedMs: run.startedAtMs,
    hasEnded: run.endedAtMs !== undefined,
    ...(run.functionName === 'sweep' && { sweep: plan as Sweep, items, failingHosts }),
    ...(failedOn && { failedOn }),
  }
  if (facts.hasEnded) {
    const code = exitCodeOf(run, exitCode)
    const figures = (run.result as MeasuredExit | undefined)?.usage ?? usage
    return {
      ...facts,
      ...figures,
      used: withStart(used, program, figures?.durationMs),
      commands,
      state: run.state === 'done' && code !== 0 ? 'failed' : run.state,
      reason: run.failure ?? '',
      exitCode: code,
    }
  }
  if (status.state === 'frozen') return { ...facts, ...status }
  const { member } = system.internals
  const isUnderWay = status.state === 'running' || status.state === 'stopping'
  const hasDaemon = status.member === undefined || member.members().some(({ id }) => id === status.member)
  // A pause holds up the run of a program whose owner has gone, but not its process.
  if (isWorkPaused(member) && !(isUnderWay && hasDaemon))
    return {
      ...facts,
      commands,
      ...(status.after && { after: status.after }),
      state: 'waiting',
      reason: pauseTextOf(member),
    }
  if (run.problem !== undefined && !isWorkPaused(member))
    return { ...facts, commands, state: 'waiting', reason: run.problem }
  const reason = facts.sweep && status.state === 'running' ? await sweepPauseOf(system, program) : undefined
  return {
    ...facts,
    ...(await queuedStatus(system, status)),
    ...(reason && { reason }),
    queueGroup: status.queued?.group,
  }
}

/** Why a sweep starts no further items, if a pause is the cause. */
export async function sweepPauseOf(system: System, { needs }: Program): Promise<string | undefined> {
  if (isWorkPaused(system.internals.member)) return pauseTextOf(system.internals.member)
  return needs && (await queuePauseOf(system))
}

/** A description leaves out a large input. */
export async function inputOf(
  system: System,
  run: RunDescription,
  part: 'input' | 'continued' = 'input',
): Promise<[Program, ...unknown[]]> {
  const input = part === 'input' ? run.input : run.continued?.input
  const { member, contents } = system.internals
  const whole = Array.isArray(input) ? input : await wholeValueOf(member.engine, contents, { key: run.key, part })
  return whole as [Program, ...unknown[]]
}

/** The arguments of the run's current call. */
export function latestInputOf(system: System, run: RunDescription): Promise<[Program, ...unknown[]]> {
  return inputOf(system, run, run.continued ? 'continued' : 'input')
}

export async function describe(system: System, key: string): Promise<RunDescription | undefined> {
  return await system.runs.get(key).describe({ stepsLimit: 0 }).catch(recoverWith(undefined, 'run-unknown'))
}

export function unknownProgram(message: string): CardumenError {
  return new CardumenError('process-unknown', message, {
    hint: '"cardumen ps" lists the programs, and "cardumen exec --detach" starts one.',
  })
}

export function nameInUse(name: string): CardumenError {
  return new CardumenError('run-exists', `Another program or run has the name "${name}".`, {
    hint: 'Choose another name. "cardumen ps" lists the programs.',
  })
}

export function exitCodeOf(run: RunDescription, reported = 1): number {
  const { state, endedAtMs = 0, deadlineAtMs = Infinity } = run
  if (state === 'done') return run.functionName === 'hold' ? exitCodeFor(run.result as MeasuredExit) : 0
  if (endedAtMs >= deadlineAtMs) return exitCodeFor({ limit: 'time' })
  return state === 'cancelled' ? exitCodeFor({ signal: 'SIGTERM' }) : reported
}
