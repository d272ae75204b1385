/**
 * The durable run around a detached program. Each call of `exec` is one attempt or one wait, and continues as the next.
 *
 * The daemon and the attempt's id are recorded before the program starts, so a repeated step finds the same process. The
 * next attempt begins only when the supervisor has reported the end, or when the daemon and its mounts have lost their
 * leases. So two attempts never write to the system's folder at the same time.
 */
import { randomUUID } from 'node:crypto'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import { type MemberEntry, storedMembers } from '../../kernel/membership.ts'
import { sleep } from '../../kernel/sleep.ts'
import { type ExitStatus, supervisorTag } from '../../platform/processes.ts'
import type { StepContext } from '../../services/durable/replay/step.ts'
import { defineWork } from '../../services/durable/work/interface.ts'
import type { System } from '../../services/system.ts'
import { addToLog, reportProgress } from '../jobs/run-output.ts'
import { step } from '../jobs/step.ts'
import {
  command,
  type Command,
  type Outcome,
  type Program,
  type Report,
  type Status,
  supervisorName,
  SupervisorService,
  workName,
} from './interface.ts'
import { offerSupervision } from './supervisor.ts'

const placeAgainMs = 3_000
/** The pause after refused starts. It is long, because each daemon has mounted or copied the folder in vain. */
const startAgainMs = 30_000
const pollAgainMs = 250
const pollTimeoutMs = 10_000
const commandsKept = 16
const persistently = { attempts: Infinity }

/** What one call of `exec` passes on to the next. */
interface Plan extends Omit<Command, 'id'> {
  readonly commands: readonly string[]
  /** While this is unset, a program that no host can run fails instead of waiting. */
  readonly hasStarted?: boolean
  /** Why members have refused the program since it last ran or waited, by their addresses. */
  readonly refusals?: Readonly<Record<string, string>>
  readonly waitReason?: string
}

interface Placement {
  readonly attempt: string
  readonly address: Address
  readonly host: string
}

export const programs = defineWork(workName, { exec }, { cleanups: 'declared' })

/** Makes a daemon run detached programs, and own their runs. */
export async function offerDetached(system: System): Promise<void> {
  await offerSupervision(system)
  await system.internals.serveWork(programs, undefined, workName)
}

/** @throws CardumenError `executable-unavailable`, `name-unknown`. */
export async function chooseDaemon(
  system: System,
  program: Program,
  { on, awayFrom, refusals }: Pick<Plan, 'on' | 'awayFrom' | 'refusals'>,
): Promise<Omit<Placement, 'attempt'>> {
  const supervisors = system.internals.member.servers(supervisorName).map(({ address }) => address)
  return await (await system.internals.executables()).choose(program, on, (address, host) => {
    if (host === awayFrom) return 'it runs there now'
    return supervisors.includes(address) ? refusals?.[address] : `${memberOf(address)} takes no detached programs`
  })
}

async function exec(program: Program, plan: Plan): Promise<ExitStatus> {
  const next = plan.kind === 'freeze' ? await stayFrozen(plan) : await runOnce(program, plan)
  return 'kind' in next ? await step.continueAs(exec, program, next) : next
}

async function stayFrozen(plan: Plan): Promise<Plan> {
  await step('freeze', () => announce({ state: 'frozen', commands: plan.commands }, 'Frozen.'))
  return planAfter(plan, await step.receive('command', command))
}

async function runOnce(program: Program, plan: Plan): Promise<Plan | ExitStatus> {
  const placed = await step('place', ({ system }) => place(system, program, plan), {
    ...persistently,
    undo: (found, context) => (typeof found === 'string' ? undefined : follow(context, program, plan, found, true)),
  })
  if (typeof placed === 'string') return await waitForHost(plan, placed)
  let outcome: Outcome | undefined
  let received: Command | undefined
  while (outcome === undefined) {
    const first = await step.race('program', {
      output: () => step('follow', (context) => follow(context, program, plan, placed, false), persistently),
      command: () => step.receive('command', command),
    })
    if (first.name === 'output') outcome = first.value
    else {
      received = first.value
      outcome = await step('stop', (context) => follow(context, program, plan, placed, true), persistently)
    }
  }
  if (outcome.kind === 'exited') return checkedExit(outcome.status)
  if (outcome.kind === 'changes-lost') throw new CardumenError('changes-lost', outcome.reason, { executed: 'yes' })
  if (received !== undefined) return planAfter(plan, received)
  if (outcome.kind === 'refused') return { ...plan, refusals: { ...plan.refusals, [placed.address]: outcome.reason } }
  return { kind: 'run', commands: plan.commands, hasStarted: true }
}

/**
 * Chooses a daemon, or resolves to the reason why no host can run the program. Once the program has started, it runs on
 * any host rather than wait for the preferred one.
 */
async function place(system: System, program: Program, plan: Plan): Promise<Placement | string> {
  try {
    const { address, host } = await chooseDaemon(system, program, plan)
    addToLog('info', [`Starting on ${memberOf(address)}.`])
    return { attempt: randomUUID(), address, host }
  } catch (error) {
    if (!isCardumenError(error, 'executable-unavailable') && !isCardumenError(error, 'name-unknown')) throw error
    if (plan.hasStarted !== true || (plan.on ?? plan.awayFrom) === undefined) return error.message
    addToLog('warn', [error.message])
    return await place(system, program, { ...plan, on: undefined, awayFrom: undefined })
  }
}

async function waitForHost(plan: Plan, reason: string): Promise<Plan> {
  if (plan.hasStarted !== true) throw new CardumenError('executable-unavailable', reason)
  const { commands } = plan
  if (reason !== plan.waitReason)
    await step('wait', () => announce({ state: 'waiting', commands, reason }, `Waiting. ${reason}`))
  const timeoutMs = plan.refusals === undefined ? placeAgainMs : startAgainMs
  try {
    return planAfter(plan, await step.receive('command', command, { timeoutMs }))
  } catch (error) {
    if (step.signal.aborted || !isCardumenError(error, 'timed-out')) throw error
    return { kind: 'run', commands, hasStarted: true, waitReason: reason }
  }
}

/** Copies the attempt's output into the log until its end. Resolves to undefined if the run should first go to another owner. */
async function follow(
  { system, signal }: StepContext,
  program: Program,
  { commands }: Plan,
  { attempt, address, host }: Placement,
  shouldStop: boolean,
): Promise<Outcome | undefined> {
  const { member } = system.internals
  const { key, startedAtMs } = step.run
  const request = { attempt, run: { key, startedAtMs }, program, shouldStop }
  const poll = async (): Promise<Report | undefined> => {
    const server = member.servers(supervisorName).find((each) => each.address === address)
    // The call has no signal, since the lines in its answer would be lost.
    return (
      server && (await member.open(SupervisorService, server.capability).poll(request, { timeoutMs: pollTimeoutMs }))
    )
  }
  let reportedPid: number | undefined
  while (!signal.aborted) {
    const report = await poll().catch((error: unknown) => {
      if (!isCardumenError(error)) throw error
      return undefined
    })
    for (const { level, text } of report?.lines ?? []) addToLog(level, [text])
    const outcome = report === undefined ? await lossOf(system, address) : report.outcome
    if (outcome?.kind === 'interrupted') announce({ state: 'starting', commands }, outcome.reason)
    if (outcome !== undefined) return outcome
    if (report === undefined) await sleep(member.clock, pollAgainMs, signal)
    else if (report.pid !== reportedPid) {
      reportedPid = report.pid
      const state = shouldStop ? 'stopping' : 'running'
      reportProgress({ state, commands, host, member: memberOf(address), pid: report.pid } satisfies Status)
    }
    if (member.isClosing && address !== member.address && !shouldStop) return undefined
  }
  throw signal.reason
}

/** The outcome of an attempt whose daemon is lost. Undefined while the daemon or one of its mounts is a member. */
async function lossOf(system: System, daemon: Address): Promise<Outcome | undefined> {
  const { member } = system.internals
  const mayWrite = ({ address, tags }: MemberEntry): boolean => address === daemon || tags[supervisorTag] === daemon
  if (member.members().some(mayWrite) || (await storedMembers(member.engine)).some(mayWrite)) return undefined
  return { kind: 'interrupted', reason: `Lost with ${memberOf(daemon)}. Only what it had stored is kept.` }
}

function checkedExit(status: ExitStatus): ExitStatus {
  const { code, signal, limit } = status
  if (code === 0) return status
  const how = signal === undefined ? `exited with ${code}` : `was ended by ${signal}`
  const message = `The program ${how}${limit === undefined ? '' : ` at its ${limit} limit`}.`
  addToLog('error', [message])
  throw new CardumenError('process-failed', message, { executed: 'yes' })
}

function planAfter({ commands }: Plan, { id, ...wanted }: Command): Plan {
  return { ...wanted, commands: [...commands, id].slice(-commandsKept), hasStarted: true }
}

function announce(status: Status, line: string): void {
  reportProgress(status)
  addToLog('info', [line])
}
