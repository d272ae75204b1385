/** The step in which a run follows its attempt, or those of all ranks of a gang. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import { productTagsOf } from '../../kernel/member-role.ts'
import { type MemberEntry, storedMembers } from '../../kernel/membership.ts'
import { sleep } from '../../kernel/sleep.ts'
import { supervisorTag } from '../../platform/processes.ts'
import { release, type Reservation } from '../pool/client.ts'
import type { System } from '../../system/system.ts'
import { AttemptLog } from './attempt-log.ts'
import {
  type Outcome,
  type Placement,
  type PollRequest,
  type Program,
  type Report,
  supervisorAt,
  type Usage,
} from './interface.ts'
import type { ProgramContext, RunLog } from './program-run.ts'
import { type Outcomes, programOfRank } from './ranks.ts'
import { type Background, Trial } from './trials.ts'
import { watchSweep } from './sweep-watch.ts'

const pollAgainMs = 250
const pollTimeoutMs = 10_000

export interface Followed extends Background {
  readonly program: Program
  readonly placed: Placement | Reservation
  readonly commands: readonly string[]
  /** What earlier steps have found. */
  readonly outcomes: Outcomes
}

/**
 * Copies the output into the log until another rank has ended, or the run should go to another owner. With `shouldStop`,
 * it stops all ranks and waits for them. The end of the last one frees the reservation.
 */
export async function follow(context: ProgramContext, followed: Followed, shouldStop: boolean): Promise<Outcomes> {
  const { member } = context.system.internals
  const { log } = context
  const { program, placed, commands } = followed
  const places = placesOf(placed)
  const outcomes = places.map((_, rank) => followed.outcomes[rank])
  const trial = new Trial(context, places, followed)
  const pids: (number | undefined)[] = []
  const logs: AttemptLog[] = []
  const openRanks = (): [number, Placement][] => [...places.entries()].filter(([rank]) => outcomes[rank] === undefined)
  /** Resolves to whether the supervisor has answered with a process. */
  const poll = async ([rank, place]: [number, Placement]): Promise<boolean> => {
    const own = 'shares' in placed ? programOfRank(program, placed, rank) : program
    const label = program.gang === undefined ? '' : `[${rank}] `
    const lines = (logs[rank] ??= new AttemptLog(place.attempt, label, (...line) => log.print(...line)))
    const report = await reportOf(context, place, { program: own, shouldStop, after: lines.after })
    const { pid, outcome } = report
    lines.add(report)
    if (outcome?.kind === 'interrupted') log.announce({ state: 'starting', commands }, label + outcome.reason)
    if (outcome?.kind === 'exited' && outcome.status.code !== 0 && program.gang !== undefined)
      log.remark('error', `${label}Ended with ${outcome.status.signal ?? outcome.status.code}.`)
    pids[rank] ??= pid
    outcomes[rank] = outcome
    return pid !== undefined
  }
  const onWait = (reason: string): void => log.report({ state: 'waiting', commands, reason })
  if (!shouldStop && !(await trial.begin(onWait))) return outcomes
  const checkSweep = watchSweep(context, program)
  let isReported = false
  while (!context.signal.aborted) {
    if (!shouldStop) await checkSweep()
    const polled = await Promise.all(openRanks().map(poll))
    const open = openRanks()
    const ranks = open.map(([rank, { host, address }]) => ({ rank, host, member: memberOf(address), pid: pids[rank] }))
    if (ranks[0] === undefined) {
      if ('shares' in placed) await release(member.engine, placed.id)
      return withUsage(log, await trial.end(outcomes), followed)
    }
    if (polled.every(Boolean)) await trial.onRunning()
    if (!isReported && ranks.every(({ pid }) => pid !== undefined)) {
      isReported = true
      const { rank: _rank, ...first } = ranks[0]
      const state = shouldStop ? 'stopping' : 'running'
      log.report({ state, commands, ...first, ...(program.gang && { ranks }) })
    }
    const shouldHandOver = member.isClosing && open.every(([, { address }]) => address !== member.address)
    if (!shouldStop && (shouldHandOver || open.length < polled.length)) return outcomes
  }
  throw context.signal.reason
}

/** The figures travel in the exit status, which is stored anyway. Only an end without one needs a report of its own. */
function withUsage(log: RunLog, outcomes: Outcomes, { placed, commands }: Followed): Outcomes {
  const usages = outcomes.flatMap((outcome) => outcome?.usage ?? [])
  const [first] = placesOf(placed)
  if (first === undefined || usages.length === 0) return outcomes
  const usage: Usage = {
    host: first.host,
    durationMs: Math.max(...usages.map(({ durationMs }) => durationMs)),
    peakMemoryBytes: Math.max(...usages.map(({ peakMemoryBytes = 0 }) => peakMemoryBytes)) || undefined,
  }
  if (outcomes.some((outcome) => outcome?.kind !== 'exited')) log.report({ state: 'starting', commands, usage })
  return outcomes.map((each) => (each?.kind === 'exited' ? { ...each, status: { ...each.status, usage } } : each))
}

export function placesOf(placed: Followed['placed']): readonly Placement[] {
  return 'shares' in placed ? placed.shares : [placed]
}

async function reportOf(
  { system, signal, run }: ProgramContext,
  { attempt, address }: Placement,
  wanted: Pick<PollRequest, 'program' | 'shouldStop' | 'after'>,
): Promise<Report> {
  const { member } = system.internals
  const { key, startedAtMs } = run
  const request = { attempt, run: { key, startedAtMs }, ...wanted }
  try {
    // The call has no signal, since the lines in its answer would be lost.
    const report = await supervisorAt(member, address)?.poll(request, { timeoutMs: pollTimeoutMs })
    if (report !== undefined) return report
  } catch (error) {
    if (!isCardumenError(error)) throw error
  }
  const outcome = await lossOf(system, address)
  if (outcome === undefined) await sleep(member.clock, pollAgainMs, signal)
  return { lines: [], pid: undefined, outcome }
}

/** The outcome of an attempt whose daemon is lost. Undefined while the daemon or one of its mounts is a member. */
async function lossOf(system: System, daemon: Address): Promise<Outcome | undefined> {
  const { member } = system.internals
  const mayWrite = (entry: MemberEntry): boolean =>
    entry.address === daemon || productTagsOf(entry)[supervisorTag] === daemon
  if (member.members().some(mayWrite) || (await storedMembers(member.engine)).some(mayWrite)) return undefined
  return {
    kind: 'interrupted',
    isLost: true,
    reason: `Lost with ${memberOf(daemon)}. Only what it had stored is kept, and its last lines may be missing.`,
  }
}
