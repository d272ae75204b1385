/**
 * The durable run that holds a reservation for an attached program. It queues like any other, but starts nothing: the
 * command does (`src/cli/compute/reserved-program.ts`). It reserves only once, and releases when the command reports
 * the end or leaves the system, which also makes the host kill the program.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { memberOf } from '../../base/identifiers.ts'
import { type MemberEntry, storedMembers } from '../../kernel/membership.ts'
import { wholeNumber } from '../../kernel/schemas.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { ExitStatus } from '../../platform/processes.ts'
import { type ProgramContext, ProgramRun, type Served } from './program-run.ts'
import { placesOf } from './follow-attempt.ts'
import type { Plan, Program, Status } from './interface.ts'
import { queueFor, requestPlace, withdraw } from './placing.ts'

const lookAgainMs = 250
const abandoned: ExitStatus = { code: undefined, signal: 'SIGKILL' }

/** The run succeeds however the program ends. Its person has seen that, and an operator could retry nothing. */
export async function hold(this: Served, program: Program, plan: Plan): Promise<ExitStatus> {
  const run = new ProgramRun(this)
  const { commands } = plan
  const placing = await requestPlace(run, program, plan)
  if (typeof placing === 'string') throw new CardumenError('executable-unavailable', placing)
  const placed =
    'group' in placing
      ? await whileAttached(run, 'queue', program, (branch) => queueFor(branch, program, plan, placing))
      : placing
  if (typeof placed === 'string') throw new CardumenError('executable-unavailable', placed)
  if (placed === undefined) {
    await run.builtInStep('withdraw', (context) => withdraw(context, program, plan, placing))
    return abandoned
  }
  const [place] = placesOf(placed)
  const status: Status = {
    state: 'running',
    commands,
    ...(place && { host: place.host, member: memberOf(place.address) }),
  }
  const grantedAtMs = await run.builtInStep('grant', ({ system, log }) => {
    log.report(status)
    return system.internals.member.clock.wallMs()
  })
  let code: number | undefined
  try {
    code = await whileAttached(run, 'program', program, (branch) => followCommand(branch, status))
  } finally {
    await run.cleanupStep('release', async (context) => {
      await withdraw(context, program, plan, placed)
      const durationMs = Math.round(context.system.internals.member.clock.wallMs() - grantedAtMs)
      const usage = place && { host: place.host, durationMs }
      context.log.report({ state: 'stopping', commands, usage })
    })
  }
  return code === undefined ? abandoned : { code, signal: undefined }
}

/** Resolves to the program's exit code. */
async function followCommand(run: ProgramRun, status: Status): Promise<number> {
  const first = await run.step.receiveAny('start', { pid: wholeNumber(), 'exit-code': wholeNumber() })
  if (first.name === 'exit-code') return first.value
  await run.builtInStep('started', ({ log }) => log.report({ ...status, pid: first.value }))
  return await run.step.receive('exit-code', wholeNumber())
}

/** Resolves to undefined if the command leaves first. */
async function whileAttached<Result>(
  run: ProgramRun,
  name: string,
  program: Program,
  wait: (branch: ProgramRun) => Promise<Result>,
): Promise<Result | undefined> {
  const first = await run.race(name, {
    wait,
    command: async (branch) => {
      let hasLeft = false
      while (!hasLeft) hasLeft = await branch.builtInStep('watch', (context) => watchCommand(context, program))
    },
  })
  return first.name === 'wait' ? first.value : undefined
}

/** Resolves to true when the command has left, or to false if the run should first go to another owner. */
async function watchCommand({ system, signal }: ProgramContext, { heldFor }: Program): Promise<boolean> {
  const { member } = system.internals
  const isCommand = ({ address }: MemberEntry): boolean => address === heldFor
  while (member.members().some(isCommand) || (await storedMembers(member.engine)).some(isCommand)) {
    await sleep(member.clock, lookAgainMs, signal)
    if (signal.aborted) throw signal.reason
    if (member.isClosing) return false
  }
  return true
}
