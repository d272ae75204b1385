/**
 * Starts programs on different members, all or none, for `system.runTogether`.
 *
 * 1. Reserve: each program gets a suspended process, which has not loaded its module. If one fails, the others are
 *    killed before any of their code has run, so the attempt can be repeated with other members.
 * 2. Resume: all processes are told to continue. From then on nothing is repeated, and the loss of one kills the rest.
 *
 * No decision is stored. If the caller dies, the members kill its programs in either phase, and they also kill a process
 * that is never resumed (`programs/program-table.ts`). A caller that waits for members reserves nothing meanwhile.
 */
import { backoffMs } from '../../base/backoff.ts'
import { CardumenError, invalidOption, isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { checkCount, checkOptionNames, checkWait } from '../../base/option-checks.ts'
import { linkedSignal, type SignalSource } from '../../base/signal.ts'
import { engineOutage, isTemporary } from '../../base/temporary-errors.ts'
import { fieldOf } from '../../base/thrown.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import { endErrors, refusalAfter } from '../../kernel/member-ending.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { retryCall, retryWhile } from '../../core/store/retry.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import type { RunClient } from '../client.ts'
import { doubt, type JobServer, mostSuitable } from '../jobs/job-servers.ts'
import type { ProgramInput, ProgramOptions, RemoteProgram } from '../programs/remote-program.ts'
import { type WaitingPrograms, waitPrefix } from './inspect.ts'
import type { TogetherOptions, TogetherProgram } from './interface.ts'

export const programsTogetherMax = 64
const resumeTimeoutMs = 10_000
const reasonsToldMax = 3
const retryDelayMsMin = 50
const retryDelayMsMax = 2_000
/** A member that refuses a program for one of these reasons is not asked for it again. */
const lastingRefusals: ReadonlySet<ErrorCode> = new Set(['module-differs'])
/** The member has withdrawn its offer, or has given up the reservation. */
const withdrawals: ReadonlySet<ErrorCode> = new Set(['name-unknown', 'process-unknown', 'object-unknown', 'closed'])

interface Caller {
  readonly client: RunClient
  readonly member: Member
  run(module: string, options: ProgramOptions): Promise<RemoteProgram>
}

interface Wanted {
  readonly url: string
  readonly options: Omit<TogetherProgram, 'module'>
  readonly refusals: Map<JobServer, CardumenError>
}

interface Placement {
  readonly wanted: Wanted
  readonly site: JobServer
}

export async function runTogether(
  caller: Caller,
  programs: readonly TogetherProgram[],
  options: TogetherOptions,
): Promise<RemoteProgram[]> {
  check(programs, options)
  const start = new JointStart(caller, programs, options)
  try {
    return await start.run()
  } finally {
    start.withdrawReport()
  }
}

class JointStart {
  readonly #caller: Caller
  readonly #wanted: readonly Wanted[]
  readonly #options: TogetherOptions
  readonly #deadline: number
  readonly #sinceMs: number
  #obstacle = ''
  #reported: string | undefined
  /** The row that tells `status` of the wait. */
  #report: { readonly key: string; readonly written: Promise<unknown> } | undefined

  constructor(caller: Caller, programs: readonly TogetherProgram[], options: TogetherOptions) {
    const { clock } = caller.member
    this.#caller = caller
    this.#wanted = programs.map(({ module, ...rest }) => ({ url: urlOf(module), options: rest, refusals: new Map() }))
    this.#options = options
    this.#deadline = clock.now() + (options.timeoutMs ?? defaultTimeoutMs)
    this.#sinceMs = clock.wallMs()
  }

  async run(): Promise<RemoteProgram[]> {
    let pauses = 0
    for (;;) {
      this.#checkIsWanted()
      const places = this.#place(await this.#caller.client.sitesForExecutables(undefined))
      if (places === undefined) {
        await this.#pause(backoffMs(pauses++, retryDelayMsMin, retryDelayMsMax))
        continue
      }
      const killer = linkedSignal(this.#options.signal)
      const programs = await this.#attempt(places, killer).catch((error: unknown) => {
        killer.abort()
        throw error
      })
      if (programs !== undefined) return programs
      killer.abort()
    }
  }

  withdrawReport(): void {
    if (this.#report === undefined) return
    const { client, member } = this.#caller
    const { key, written } = this.#report
    const isMember = (): boolean => !client.closed.aborted
    void written.then(() =>
      retryWhile(member, 'withdraw a report of waiting programs', retryDelayMsMax, isMember, () =>
        member.engine.delete(key),
      ),
    )
  }

  /** Places the programs with the least choice first, and prefers hosts that have none of the others. */
  #place(offered: readonly JobServer[]): Placement[] | undefined {
    const { client, member } = this.#caller
    const answering = offered.filter((site) => site.doubt !== doubt.silent)
    const choicesOf = ({ options: { on }, refusals }: Wanted): JobServer[] =>
      answering.filter((site) => !refusals.has(site) && (on === undefined || on === site.memberId))
    const places: Placement[] = []
    const hosts = new Set<string | undefined>()
    for (const wanted of this.#wanted.toSorted((left, right) => choicesOf(left).length - choicesOf(right).length)) {
      const free = choicesOf(wanted).filter((each) => !places.some(({ site }) => site.memberId === each.memberId))
      const apart = free.filter((each) => !hosts.has(client.hostOf(each)))
      const site = mostSuitable(apart.length > 0 ? apart : free, wanted.url, member.random, undefined)
      if (site === undefined) {
        this.#obstacle = obstacleOf(wanted, places.length, this.#wanted.length)
        return undefined
      }
      places.push({ wanted, site })
      hosts.add(client.hostOf(site))
    }
    return places.sort((left, right) => this.#wanted.indexOf(left.wanted) - this.#wanted.indexOf(right.wanted))
  }

  /** Returns undefined if a member has refused, and no program has run. */
  async #attempt(places: readonly Placement[], killer: SignalSource): Promise<RemoteProgram[] | undefined> {
    const resumed = Promise.withResolvers<void>()
    const reserving = this.#reserve(places, killer, resumed.promise)
    this.#obstacle = 'A member has not answered.'
    await this.#wait(Number.POSITIVE_INFINITY, reserving)
    const programs = await reserving
    if (programs === undefined) return undefined
    const ends = programs.map(async ({ ended }) => {
      const status = await ended.catch(() => undefined)
      if (status === undefined || status.signal === 'SIGKILL') killer.abort()
    })
    // Aborting `killer` removes its listener from the caller's signal.
    void Promise.all(ends).then(() => killer.abort())
    await Promise.all(programs.map((program) => this.#resume(program)))
    resumed.resolve()
    return programs
  }

  async #reserve(
    places: readonly Placement[],
    { signal }: SignalSource,
    resumed: Promise<void>,
  ): Promise<RemoteProgram[] | undefined> {
    const asking = async <Answer>({ wanted, site }: Placement, ask: () => Promise<Answer>): Promise<Answer> => {
      try {
        return await ask()
      } catch (error) {
        if (isRefusal(error) && !signal.aborted) wanted.refusals.set(site, error)
        throw error
      }
    }
    const start = ({ wanted: { url, options }, site }: Placement): Promise<RemoteProgram> => {
      const input = options.stdin === undefined ? {} : { stdin: inputAfter(resumed, options.stdin) }
      return this.#caller.run(url, { ...options, ...input, on: site.memberId, signal, startsSuspended: true })
    }
    try {
      const reserved = await Promise.all(
        places.map(async (place) => ({ place, program: await asking(place, () => start(place)) })),
      )
      // A member may have died while a slower one was fetching its module.
      await Promise.all(reserved.map(({ place, program }) => asking(place, () => checkIsSuspended(program))))
      return reserved.map(({ program }) => program)
    } catch (error) {
      if (isRefusal(error)) return undefined
      throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
    }
  }

  async #resume(program: RemoteProgram): Promise<void> {
    const { client, member } = this.#caller
    const asker = { clock: member.clock, hasLeft: () => client.closed.aborted }
    try {
      await retryCall(asker, { mayRunTwice: true, timeoutMs: resumeTimeoutMs }, ({ timeoutMs }) =>
        program.kill('SIGCONT', { timeoutMs }),
      )
    } catch (error) {
      if (!isCardumenError(error)) throw error
      const message = `${program.memberId} did not confirm its start, so all programs are killed. ${error.message}`
      throw restated(error, { message, executed: 'unknown' })
    }
  }

  async #pause(delayMs: number): Promise<void> {
    this.#reportWait()
    await this.#wait(delayMs)
    for (const { refusals } of this.#wanted)
      for (const [site, { code }] of refusals) if (!lastingRefusals.has(code)) refusals.delete(site)
  }

  /** Does not wait for the engine. If the write fails, the next pause repeats it. */
  #reportWait(): void {
    const why = this.#obstacle
    if (this.#reported === why) return
    this.#reported = why
    const { engine, ownership, address, id, random } = this.#caller.member
    const key = this.#report?.key ?? `${waitPrefix}${address}/${random.below(2 ** 32)}`
    const row: WaitingPrograms = { member: id, count: this.#wanted.length, sinceMs: this.#sinceMs, why }
    const written = Promise.resolve(this.#report?.written)
      .then(() => engine.put(key, encodeRow(row), { lease: ownership.leaseId }))
      .catch((error: unknown) => {
        engine.background.report('report waiting programs', error, engineOutage)
        this.#reported = undefined
      })
    this.#report = { key, written }
  }

  /** Waits until the work has settled or the time has passed. Throws as soon as the start is no longer wanted. */
  async #wait(ms: number, work: Promise<unknown> = new Promise(() => undefined)): Promise<void> {
    const { client, member } = this.#caller
    using stop = linkedSignal(this.#options.signal, client.closed)
    const leftMs = this.#deadline - member.clock.now()
    const hasSettled = await settlesWithin(member.clock, Math.min(ms, leftMs), work, stop.signal)
    this.#checkIsWanted()
    if (hasSettled || ms < leftMs) return
    throw new CardumenError('timed-out', `runTogether timed out, and no program has run. ${this.#obstacle}`, {
      hint: 'Each program needs a member of its own. "cardumen status" lists them, and "cardumen up" starts more.',
    })
  }

  #checkIsWanted(): void {
    const { client, member } = this.#caller
    const { signal } = this.#options
    if (client.closed.aborted) throw refusalAfter(member.endError ?? endErrors.left, 'runTogether')
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', 'runTogether was cancelled, and no program has run.', {
        cause: signal.reason,
      })
  }
}

/** Whether another member, or the same one later, may take the program. */
function isRefusal(error: unknown): error is CardumenError {
  return (
    isCardumenError(error) && (isTemporary(error) || lastingRefusals.has(error.code) || withdrawals.has(error.code))
  )
}

async function checkIsSuspended(program: RemoteProgram): Promise<void> {
  const { state } = await program.info()
  if (state !== 'suspended')
    throw new CardumenError('process-failed', `The process on ${program.memberId} ended before its start.`)
}

/** An iterable can be read only once, so an attempt that fails must not touch it. */
async function* inputAfter(resumed: Promise<void>, input: ProgramInput): AsyncGenerator<string | Uint8Array, void> {
  await resumed
  yield* typeof input === 'string' || input instanceof Uint8Array ? [input] : input
}

function obstacleOf({ options: { on }, refusals }: Wanted, placed: number, count: number): string {
  const shortage =
    on === undefined
      ? `There are members for only ${placed} of ${count} programs.`
      : `The member ${on} is not available.`
  const reasons = Array.from(refusals, ([{ memberId }, { message }]) => `${memberId}: ${message}`)
  return [shortage, ...reasons.slice(0, reasonsToldMax)].join(' ')
}

function urlOf(module: TogetherProgram['module']): string {
  return typeof module === 'string' ? module : module.href
}

function check(programs: readonly TogetherProgram[], options: TogetherOptions): void {
  checkOptionNames('runTogether', options, ['timeoutMs', 'signal'])
  checkWait(options)
  if (!Array.isArray(programs as unknown))
    throw invalidOption('The first argument of runTogether', programs, 'an array')
  checkCount('The number of programs', programs.length, 1, programsTogetherMax)
  for (const [index, program] of programs.entries()) {
    const { module, on, signal, detached } = Object(program) as Record<string, unknown>
    if (typeof module !== 'string' && typeof fieldOf(Object(module), 'href') !== 'string')
      throw invalidOption(`programs[${index}].module`, module, 'the path or URL of a file')
    if (signal !== undefined || detached === true)
      throw new CardumenError(
        'option-invalid',
        `programs[${index}] cannot be detached or have its own signal: the programs end together.`,
      )
    if (on !== undefined && programs.slice(0, index).some((earlier) => earlier.on === on))
      throw invalidOption(`programs[${index}].on`, on, 'a member that no other program names')
  }
}
