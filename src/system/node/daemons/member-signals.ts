/**
 * Signals to the process of a member on this host. They go through the operating system, because a member that must be
 * killed may not answer a call; so the process must be known to be that member, and not a later owner of its number.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { MemberId } from '../../../base/identifiers.ts'
import type { SignalName } from '../../../platform/processes.ts'
import { MemberService, memberServiceName } from '../../../core/members/status/interface.ts'
import type { System } from '../../system.ts'
import { ownIdentity } from '../../../os/process-life.ts'
import { checkSignal, hasSignals } from '../../../core/node/local/windows-signals.ts'
import { type DaemonRecord, requestStop, runningDaemons } from '../../../core/node/local/daemon-records.ts'

const answerMsMax = 3_000

/**
 * Whether the member's row proves that its process belongs to this system. Without `/proc`, a dead member keeps its lease until
 * it expires if another process has taken its number. And a copy of the database has the rows of the original's members.
 */
export async function isMembershipProof(system: System | undefined, name: string): Promise<boolean> {
  if (ownIdentity().startTime === '') return false
  const entry = system?.members().find(({ id }) => id === name)
  return entry === undefined || (await system?.internals.member.reach.isConfirmed(entry.address)) === true
}

/** @throws CardumenError `process-unknown`, `option-invalid` */
export async function signalMemberProcess(
  system: System,
  name: string,
  pid: number,
  signal: SignalName,
): Promise<void> {
  checkSignal(signal)
  const record = runningDaemons(system.stateFolder).find((each) => each.name === name && each.pid === pid)
  if (record === undefined && system.members().some((entry) => entry.id === name && entry.isInOtherContainer === true))
    throw new CardumenError('process-unknown', `${name} runs in another container.`, { hint: 'Run the command there.' })
  if (record === undefined && !(await isMembershipProof(system, name)) && !(await answersAs(system, name, pid)))
    throw new CardumenError(
      'process-unknown',
      `${name} does not answer, so process ${pid} may be another one by now.`,
      {
        hint: 'Check which program has that number, and end it with the tools of the operating system.',
      },
    )
  sendSignal(pid, record, signal)
}

/** @throws CardumenError `option-invalid` if Windows would kill the process instead; the error of `process.kill`. */
export function sendSignal(pid: number, record: DaemonRecord | undefined, signal: SignalName): void {
  if (hasSignals || signal === 'SIGKILL') return void process.kill(pid, signal)
  if (record !== undefined && (signal === 'SIGTERM' || signal === 'SIGINT')) return requestStop(record)
  throw new CardumenError('option-invalid', `On Windows, process ${pid} cannot receive ${signal}.`, {
    hint: 'Use SIGKILL to end it at once. A daemon also accepts SIGTERM, and then finishes its work.',
  })
}

function answersAs(system: System, name: string, pid: number): Promise<boolean> {
  const asking = system
    .open(MemberService, memberServiceName(name as MemberId))
    .status(undefined, { timeoutMs: answerMsMax })
  return asking.then(
    (status) => status.pid === pid,
    () => false,
  )
}
