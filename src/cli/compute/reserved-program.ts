/** `exec --cores` without `--detach`: the command waits for a reservation, and runs its attached program inside it. */
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { memberOf } from '../../base/identifiers.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import { programOfRank, submitHold, untilDetached } from '../../compute/detached/client.ts'
import { type Program, supervisorAt } from '../../compute/detached/interface.ts'
import { type Detached, findDetached } from '../../compute/detached/inspect.ts'
import { withCards } from '../../compute/node/detached/pool/gpus.ts'
import { declareWait, findStuckWaits, withStuckReason } from '../../compute/node/detached/stuck-waits.ts'
import { submitterOf } from '../../compute/node/detached/submission.ts'
import type { ExecOptions, RemoteProgram } from '../../compute/client.ts'
import { readLedger } from '../../compute/pool/client.ts'
import type { System } from '../../system/system.ts'
import { note } from '../shell/terminal.ts'
import { startAtOnceAdvice, stateText } from './detached.ts'

const lookAgainMs = 1_000
/** After this time the command leaves, which releases the reservation too. */
const releaseTimeoutMs = 5_000

/** @param attend - passes on the program's outputs, and resolves to its exit code. */
export async function execReserved(
  system: System,
  file: string,
  options: ExecOptions,
  needs: Program['needs'],
  attend: (program: RemoteProgram) => Promise<number>,
): Promise<number> {
  const name = await submitHold(system, file, options, { needs, submitter: submitterOf(system) })
  const run = system.runs.get(name)
  const { on, env } = await grantedOptions(system, await awaitGrant(system, name))
  const program = await system.exec(file, { ...options, on, env: { ...options.env, ...env } })
  const leaving = new AbortController()
  let isRevoked = false
  // The errors of these calls mean that the program, its run or this member has ended, which `attend` reports.
  const released = untilReleased(system, name, leaving.signal)
    .then(() => {
      isRevoked = true
      return program.kill('SIGKILL')
    })
    .catch(() => undefined)
  void program
    .info()
    .then(({ pid }) => run.send('pid', pid))
    .catch(() => undefined)
  try {
    const code = await attend(program)
    if (isRevoked) note(`Its reservation ${name} was cancelled.`)
    const reported = Promise.allSettled([run.send('exit-code', code), released])
    await settlesWithin(system.internals.member.clock, releaseTimeoutMs, reported)
    return code
  } finally {
    leaving.abort()
  }
}

async function awaitGrant(system: System, name: string): Promise<Detached> {
  await using _wait = await declareWait(system, name)
  let told: string | undefined
  for (;;) {
    try {
      const now = await untilDetached(system, name, ({ state }) => state !== 'starting')
      if (now.hasEnded) throw new CardumenError('process-failed', stateText(now))
      if (now.state === 'running') return now
      const text = stateText(withStuckReason(now, await findStuckWaits(system)))
      if (text !== told) note(told === undefined ? `${text}\n${startAtOnceAdvice}` : text)
      told = text
    } catch (error) {
      if (!isCardumenError(error, 'engine-failed') || system.internals.member.endError !== undefined) throw error
    }
    await sleep(system.internals.member.clock, lookAgainMs, undefined)
  }
}

/** The member and the variables that a detached program would get from this reservation. */
async function grantedOptions(system: System, { name, program }: Detached): Promise<Pick<ExecOptions, 'on' | 'env'>> {
  const { member } = system.internals
  const reservation = (await readLedger(member.engine)).reservations.find(({ run }) => run.key === name)
  const address = reservation?.shares[0]?.address
  const offer = address && (await supervisorAt(member, address)?.offer({}))
  if (reservation === undefined || address === undefined || offer === undefined)
    throw new CardumenError('process-failed', `The reservation ${name} was lost before its program started.`, {
      hint: 'Repeat the command.',
    })
  const { env = {} } = withCards(offer.gpus, programOfRank(program, reservation, 0)).options
  return { on: memberOf(address), env }
}

async function untilReleased(system: System, name: string, signal: AbortSignal): Promise<void> {
  for (;;) {
    // Its error may be that of the wait, so the stored state decides.
    await Promise.allSettled([system.runs.get(name).result({ signal })])
    signal.throwIfAborted()
    const now = await findDetached(system, name).catch(recoverWith({ hasEnded: false }, ...anyOutage))
    if (now?.hasEnded !== false) return
    await sleep(system.internals.member.clock, lookAgainMs, signal)
  }
}
