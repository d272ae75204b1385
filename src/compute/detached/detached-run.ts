/**
 * The durable run around a detached program. Each call of `exec` is one attempt or one wait, and continues as the next.
 *
 * The daemon and the attempt's id are recorded before the program starts, so a repeated step finds the same process. The
 * next attempt begins only when the supervisor has reported the end, or when the daemon and its mounts have lost their
 * leases. So two attempts never write to the system's folder at the same time.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { exitCodeFor } from '../../platform/exit-codes.ts'
import type { ExitStatus } from '../../platform/processes.ts'
import { defineWork, type Work } from '../../work/functions/interface.ts'
import { type Request } from '../pool/client.ts'
import { areMet, awaitDependencies } from './after.ts'
import { ProgramRun, type Served, type Surroundings } from './program-run.ts'
import type { ItemHosts } from './failing-hosts.ts'
import { follow, type Followed, placesOf } from './follow-attempt.ts'
import {
  command,
  type Command,
  type MeasuredExit,
  type Outcome,
  type Plan,
  type Program,
  workName,
} from './interface.ts'
import { admit } from './queueing.ts'
import { hold } from './attached-reservation.ts'
import { checkBuilt } from './later-executable.ts'
import { queueFor, requestPlace, start, withdraw } from './placing.ts'
import { withStart } from './reserved-time.ts'
import { decisive, isBroken, type Outcomes } from './ranks.ts'
import { sweep, sweepAfter } from './detached-sweep.ts'
import { eraseAtSuccess } from './submission-rows.ts'
import { convictionOf } from './trials.ts'

const placeAgainMs = 3_000
/** The pause after refused starts. It is long, because each daemon has mounted or copied the folder in vain. */
const startAgainMs = 30_000
const commandsKept = 16
const failedHostsKept = 8

interface Exit {
  readonly status: MeasuredExit
  readonly host: string
}

type Result = MeasuredExit & ItemHosts & Pick<Plan, 'used'>

const functions = { exec, execAfter, sweep, sweepAfter, admit, hold }

/** The work that starts runs. Only a simulated daemon serves it as it is. */
export const programs = definePrograms({})

export function definePrograms(surroundings: Surroundings): Work<typeof functions> {
  return defineWork(workName, { ...functions, surroundings }, { cleanups: 'declared' })
}

async function exec(this: Served, program: Program, plan: Plan, failures = 0): Promise<Result> {
  const run = new ProgramRun(this)
  const { step, log } = run
  if (!areMet(plan.after ?? [])) return await step.continueAs(execAfter, program, plan, failures)
  if (plan.lacksExecutable === true) {
    await checkBuilt(run, program, plan.on)
    return await continueWith(run, program, { ...plan, lacksExecutable: false }, failures)
  }
  const next = plan.kind === 'freeze' ? await stayFrozen(run, plan) : await runOnce(run, program, plan)
  if ('kind' in next) return await continueWith(run, program, withRequestOf(program, plan, next), failures)
  const { status, host } = next
  const { commands, on, failedOn: earlier = [] } = plan
  const used = withStart(plan.used, program, status.usage?.durationMs)
  const isItem = program.round !== undefined
  const exitCode = exitCodeFor(status, this.surroundings.signalNumber)
  if (exitCode === 0 && !isItem) await eraseAtSuccess(run, program)
  if (exitCode === 0) return isItem ? { ...status, succeededOn: host, failedOn: earlier, used } : status
  // A single program may need the checkpoint that it has left on its host.
  const failedOn = isItem ? [...earlier.filter((each) => each !== host), host].slice(-failedHostsKept) : undefined
  const { retries = 0 } = program
  const message = failureText(status)
  log.remark('error', message)
  if (failures < retries) {
    log.announce({ state: 'starting', commands }, `Retry ${failures + 1} of ${retries}.`)
    return await continueWith(
      run,
      program,
      { kind: 'run', commands, on, failedOn, used, hasStarted: true, isRetry: true },
      failures + 1,
    )
  }
  log.report({ state: 'stopping', commands, exitCode, failedOn, usage: status.usage })
  throw new CardumenError('process-failed', message, { executed: 'yes' })
}

/** Waits for the dependencies. `after.ts` says why this is a function of its own. */
async function execAfter(this: Served, program: Program, plan: Plan, failures: number): Promise<Result> {
  const run = new ProgramRun(this)
  const after = await awaitDependencies(run, plan.after ?? [])
  return await run.step.continueAs(areMet(after) ? exec : execAfter, program, { ...plan, after }, failures)
}

/** An item keeps its choice of hosts through every wait and interruption, until it is moved. */
function withRequestOf({ round }: Program, { on, failedOn }: Plan, next: Plan): Plan {
  if (round === undefined) return next
  return { ...next, failedOn, on: next.awayFrom === undefined ? (next.on ?? on) : next.on }
}

async function continueWith({ step }: ProgramRun, program: Program, plan: Plan, failures: number): Promise<never> {
  // The attempt has ended, so a later failure must not owe its undo.
  await step.pointOfNoReturn()
  return await step.continueAs(exec, program, plan, failures)
}

async function stayFrozen(run: ProgramRun, plan: Plan): Promise<Plan> {
  await run.builtInStep('freeze', ({ log }) => log.announce({ state: 'frozen', commands: plan.commands }, 'Frozen.'))
  return planAfter(plan, await run.step.receive('command', command))
}

async function runOnce(run: ProgramRun, program: Program, plan: Plan): Promise<Plan | Exit> {
  const placing = await requestPlace(run, program, plan)
  const placed =
    typeof placing !== 'string' && 'group' in placing ? await awaitTurn(run, program, plan, placing) : placing
  if (typeof placed === 'string') return await waitForHost(run, program, plan, placed)
  if ('kind' in placed) return placed
  const placedAtMs = run.step.now()
  let outcomes: Outcomes = []
  let outcome: Outcome | undefined
  let received: Command | undefined
  const followAs = async (within: ProgramRun, name: 'follow' | 'stop'): Promise<Outcomes> => {
    const followed = {
      program: withRestart(program, plan),
      placed,
      commands: plan.commands,
      outcomes,
      deaths: plan.deaths,
      placedAtMs,
    }
    // An older journal has one outcome instead of a list.
    return [await within.builtInStep(name, (context) => follow(context, followed, name === 'stop'))].flat()
  }
  while (outcome === undefined) {
    const first = await run.race('program', {
      output: (branch) => followAs(branch, 'follow'),
      command: ({ step }) => step.receive('command', command),
    })
    if (first.name === 'output') outcomes = first.value
    else received = first.value
    if (received !== undefined || (isBroken(outcomes) && outcomes.includes(undefined)))
      outcomes = await followAs(run, 'stop')
    outcome = decisive(outcomes)
  }
  if (outcome.kind === 'exited') return { status: outcome.status, host: placesOf(placed)[0]?.host ?? '' }
  if (outcome.kind === 'changes-lost') throw new CardumenError('changes-lost', outcome.reason, { executed: 'yes' })
  const used = withStart(plan.used, program, Math.max(...outcomes.map((each) => each?.usage?.durationMs ?? 0)))
  if (received !== undefined) return planAfter({ ...plan, used }, received)
  if (outcome.kind === 'interrupted' && program.options.slurm?.runsOnce === true)
    await failForGood(run, `${outcome.reason} It does not start again, because its script has --no-requeue.`)
  if (outcome.kind === 'interrupted')
    return await unlessConvicted(run, {
      kind: 'run',
      commands: plan.commands,
      used,
      deaths: outcome.deaths,
      hasStarted: true,
      isResumed: true,
    })
  const refuser = placesOf(placed)[outcomes.indexOf(outcome)]?.address ?? ''
  return { ...plan, used, refusals: { ...plan.refusals, [refuser]: outcome.reason } }
}

/** A script for Slurm tells by this variable whether it should resume. Its value is 1 for every restart. */
function withRestart(program: Program, { isResumed, isRetry }: Plan): Program {
  const { slurm } = program.options
  if (slurm === undefined || (isResumed ?? isRetry) !== true) return program
  const variables = { ...slurm.variables, SLURM_RESTART_COUNT: '1' }
  return { ...program, options: { ...program.options, slurm: { ...slurm, variables } } }
}

async function unlessConvicted(run: ProgramRun, next: Plan): Promise<Plan> {
  const conviction = next.deaths && convictionOf(next.deaths)
  return conviction === undefined ? next : await failForGood(run, conviction)
}

async function failForGood({ step, log }: ProgramRun, reason: string): Promise<never> {
  await step.pointOfNoReturn()
  log.remark('error', reason)
  throw new CardumenError('process-failed', reason, { executed: 'yes' })
}

/** Waits in the queue. A command ends the wait, and gives the next plan. */
async function awaitTurn(
  run: ProgramRun,
  program: Program,
  plan: Plan,
  request: Request,
): Promise<Followed['placed'] | Plan | string> {
  const first = await run.race('queue', {
    turn: (branch) => queueFor(branch, program, plan, request),
    command: ({ step }) => step.receive('command', command),
  })
  if (first.name === 'command') {
    await run.builtInStep('withdraw', (context) => withdraw(context, program, plan, request))
    return planAfter(plan, first.value)
  }
  const placed = first.value
  if (typeof placed === 'string') return placed
  await run.builtInStep('start', (context) => start(context, plan, placed))
  return placed
}

async function waitForHost(run: ProgramRun, program: Program, plan: Plan, reason: string): Promise<Plan> {
  // The hosts that a queued program was accepted for may come back.
  const mayWait =
    plan.hasStarted === true || ((program.needs ?? plan.after) !== undefined && plan.refusals === undefined)
  if (!mayWait) throw new CardumenError('executable-unavailable', reason)
  const { commands } = plan
  const isRefused = plan.refusals !== undefined
  if (reason !== plan.waitReason)
    await run.builtInStep('wait', ({ system, log }) => {
      const hostlessSinceMs = system.clock.wallMs()
      log.announce({ state: 'waiting', commands, reason, isRefused, hostlessSinceMs }, `Waiting. ${reason}`)
    })
  const timeoutMs = isRefused ? startAgainMs : placeAgainMs
  try {
    return planAfter(plan, await run.step.receive('command', command, { timeoutMs }))
  } catch (error) {
    if (run.step.signal.aborted || !isCardumenError(error, 'timed-out')) throw error
    const { refusals: _refusals, ...kept } = plan
    return { ...kept, ...(plan.hasStarted && { on: undefined, awayFrom: undefined }), waitReason: reason }
  }
}

function failureText({ code, signal, limit }: ExitStatus): string {
  const how = signal === undefined ? `exited with ${code}` : `was ended by ${signal}`
  return `The program ${how}${limit === undefined ? '' : ` at its ${limit} limit`}.`
}

function planAfter({ commands, used }: Plan, { id, ...wanted }: Command): Plan {
  return { ...wanted, used, commands: [...commands, id].slice(-commandsKept), hasStarted: true, isResumed: true }
}
