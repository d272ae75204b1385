/**
 * One call of a module's function, from start to end, over as many members as that takes.
 *
 * If a call surely did not run, it is sent to another member automatically. If it was declared idempotent, this also
 * happens when it may have run. Interrupted calls are counted. The call remembers what earlier attempts may have done,
 * so that the error of the last one does not claim that nothing ran. All other errors are left to the caller.
 *
 * A member that has another version of the module refuses the call, and is sent the module. If that is not possible, the
 * call goes to each of the others in turn.
 *
 * The call of a generator function resolves to a generator, which makes a second call when it is first read. That call
 * ends with the first item, so a stream is never repeated after its reader has seen a part of it.
 */
import { backoffMs } from '../../base/backoff.ts'
import { mayCallAgain } from '../../base/temporary-errors.ts'
import type { Clock } from '../../platform/clock.ts'
import type { FoundCode } from '../../platform/project.ts'
import type { JobFailure, JobReply, JobRequest, WantedOutput } from '../../platform/workers.ts'
import { afterEarlierTries, eitherExecuted } from '../../kernel/calls/call-failure.ts'
import type { CallOptions } from '../../kernel/service.ts'
import { timerMsMax } from '../../kernel/sleep.ts'
import { answerOf, showCallSite } from '../../base/call-site.ts'
import { CardumenError, type Executed, restated } from '../../base/cardumen-error.ts'
import type { Address, Instant } from '../../base/identifiers.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import { type Difference, type ExpectedVersion, moduleDiffers } from '../../work/model/expected-version.ts'
import type { Allocation, Allocator } from './allocator.ts'
import type { JobItems, OutgoingJob } from './job-channel.ts'
import { isFailureOfSending, type ModuleSender, notSent } from './module-sender.ts'
import { errorOfFailure } from '../../platform/job-replies.ts'
import type { JobServer } from './job-servers.ts'

/** The most members that one call is sent to, not counting those that had no room. */
export const sitesPerCallMax = 8
const carrier = /^run\.call(Many)?/
const tooLate = 'The call did not finish before its deadline.'
const waitMsMin = 10
const waitMsMax = 1_000

/** Counts calls that were interrupted by a death; shared by all calls of a module, or of a map. */
export interface Interruptions {
  /** Calls that were in progress when their member or worker died. */
  interrupted: number
  /** The number of these that were sent again. */
  rerun: number
}

export interface CallPlan {
  readonly module: string
  readonly functionName: string
  readonly isIdempotent: boolean
  readonly on: string | undefined
  readonly allocation?: Allocation | undefined
  readonly timeoutMs: number
  /** Calls with the same options object can share a message. */
  readonly options: CallOptions
  readonly counts: readonly Interruptions[]
  readonly version?: ExpectedVersion | undefined
  readonly sender?: ModuleSender | undefined
  readonly wanted?: WantedOutput | undefined
  readonly onProgress?: ((progress: unknown) => void) | undefined
}

/** The members that have refused a call for their version of its module, and the error of the last one. */
export interface Refusals {
  readonly by: ReadonlySet<Address>
  readonly error: CardumenError
}

export interface CallSites {
  readonly clock: Clock
  readonly allocator?: Allocator
  /** @throws CardumenError if there is no suitable member. */
  choose(plan: CallPlan, avoided: ReadonlySet<Address> | undefined, refusals?: Refusals): JobServer | Promise<JobServer>
  /** The member has another version of the module. */
  onRefusal(site: JobServer, module: string): void
  hostOf(site: JobServer): string | undefined
}

/** The result of a call whose items are wanted. The second form is for a generator that yielded nothing. */
type StreamStart =
  { readonly first: unknown; readonly rest: JobItems; readonly site: JobServer } | { readonly returned: unknown }

export class RemoteCall implements OutgoingJob {
  request: Uint8Array
  options: CallOptions
  ticket: number | undefined
  readonly #plan: CallPlan
  readonly #sites: CallSites
  readonly #startedAt: Instant
  readonly #resolve: (value: unknown) => void
  readonly #reject: (error: unknown) => void
  #site: JobServer | undefined
  /** Replaces `#site` with the first item. */
  #yielding: JobServer | undefined
  #avoided: Set<Address> | undefined
  #refusals: Refusals | undefined
  #tries = 0
  #waits = 0
  /** Whether earlier attempts ran. */
  #ran: Executed = 'no'

  constructor(
    plan: CallPlan,
    request: Uint8Array,
    sites: CallSites,
    resolve: (value: unknown) => void,
    reject: (error: unknown) => void,
  ) {
    this.#plan = plan
    this.request = request
    this.options = plan.options
    this.#sites = sites
    this.#startedAt = sites.clock.now()
    this.#resolve = resolve
    this.#reject = reject
  }

  /** A policy decides only the first attempt; a call that is sent again has waited long enough. */
  start(): void {
    const { allocation, on, options } = this.#plan
    const { allocator } = this.#sites
    const isHeld = allocation !== undefined && on === undefined && options.signal?.aborted !== true
    if (isHeld && allocator !== undefined) this.#hold(allocator, allocation)
    else this.#dispatch()
  }

  #hold(allocator: Allocator, policy: Allocation): void {
    const { module, timeoutMs } = this.#plan
    const stop = (): void => {
      withdraw()
      stopTimer?.()
    }
    const release = this.#unlessGivenUp((site: JobServer | undefined, remainingMs: number = this.#remainingMs) => {
      stop()
      if (remainingMs <= 0) {
        const message = `${this.#subject}: no member was free before the deadline.`
        return this.#fail(new CardumenError('timed-out', message, { executed: 'no' }))
      }
      this.#shortenTo(remainingMs)
      return site === undefined ? this.#dispatch() : this.#send(site)
    }, stop)
    const stopTimer =
      timeoutMs > timerMsMax ? undefined : this.#sites.clock.after(timeoutMs, () => release(undefined, 0))
    const withdraw = allocator.hold(policy, { module, release })
  }

  #dispatch(): void {
    try {
      const site = this.#sites.choose(this.#plan, this.#avoided, this.#refusals)
      if (!(site instanceof Promise)) return this.#send(site)
      const goOn = this.#unlessGivenUp((next: () => void) => next())
      site.then(
        (found) => goOn(() => this.#send(found)),
        (error) => goOn(() => this.#fail(error)),
      )
    } catch (error) {
      this.#fail(error)
    }
  }

  get wanted(): WantedOutput | undefined {
    return this.#plan.wanted
  }

  onProgress(progress: unknown): void {
    this.#plan.onProgress?.(progress)
  }

  onFound(found: FoundCode): void {
    const error = this.#versionError((this.#site ?? this.#yielding) as JobServer, found, 'yes')
    if (error !== undefined) throw error
  }

  onReply(reply: JobReply): void {
    const site = this.#leave()
    if (reply[0] === 3) return this.#onUnexpected(site, reply[2])
    const error = this.#errorOf(reply, site)
    if (error !== undefined) return this.#onFailure(site, error)
    site.noteModule(this.#plan.module)
    if (reply[0] === 2)
      this.#resolve(this.#plan.version?.isGroup === true ? collected(this.#generator()) : this.#generator())
    else this.#resolve(this.wanted === 'items' ? { returned: reply[1] } : reply[1])
  }

  onItems(first: unknown, rest: JobItems): void {
    this.#yielding = this.#leave()
    this.#resolve({ first, rest, site: this.#yielding } satisfies StreamStart)
  }

  async *#generator(): AsyncGenerator<unknown, unknown, void> {
    const plan: CallPlan = { ...this.#plan, wanted: 'items' }
    const start = (await answerOf<unknown>((resolve, reject) =>
      new RemoteCall(plan, this.request, this.#sites, resolve, reject).start(),
    )) as StreamStart
    if ('returned' in start) return start.returned
    try {
      yield start.first
      const reply = (yield* start.rest) as JobReply
      const error = this.#errorOf(reply, start.site)
      if (error !== undefined) throw error
      return reply[1]
    } catch (error) {
      throw showCallSite(this.#named(error))
    } finally {
      await start.rest.return(undefined)
    }
  }

  #errorOf(reply: JobReply, site: JobServer): CardumenError | undefined {
    const versionError = reply[2] && this.#versionError(site, reply[2], 'yes')
    if (versionError !== undefined || reply[0] !== 1) return versionError
    return errorOfFailure(this.#asSeenHere(reply[1]), this.#subject, site.memberId)
  }

  /** If no file differs, the terms were only out of date or incomplete, and the member may get the call again. */
  #onUnexpected(site: JobServer, found: FoundCode): void {
    const { sender, version } = this.#plan
    if (this.ticket !== undefined && sender !== undefined) return this.#sendModule(site, sender, undefined)
    const difference = version?.compare(found, 'no')
    const error = difference && this.#errorOfDifference(site, difference, 'no')
    if (error === undefined || sender === undefined || !this.#maySend(site, difference))
      return this.#tryAgain(site, error)
    this.#tries--
    this.#sendModule(site, sender, error)
  }

  /** On the caller's own host, files differ only after an edit during a map. */
  #maySend(site: JobServer, difference: Difference | undefined): boolean {
    return difference?.kind !== 'computed' && this.#sites.hostOf(site) !== this.#plan.version?.host
  }

  /** @param refusal - undefined if the member has only forgotten its ticket. */
  #sendModule(site: JobServer, sender: ModuleSender, refusal: CardumenError | undefined): void {
    const late = (): void => this.#fail(new CardumenError('timed-out', `${this.#subject}: ${tooLate}`))
    let isWaiting = true
    const stop = (): void => {
      isWaiting = false
      stopTimer?.()
      this.#leave()
    }
    const goOn = this.#unlessGivenUp((next: () => void) => {
      if (!isWaiting) return
      stop()
      if (this.#remainingMs <= 0) late()
      else next()
    }, stop)
    const stopTimer =
      this.#plan.timeoutMs > timerMsMax
        ? undefined
        : this.#sites.clock.after(Math.max(0, this.#remainingMs), () => goOn(late))
    // The call counts towards the member's load meanwhile.
    this.#site = site
    site.inFlight++
    const onTicket = (ticket: number): void => {
      if (this.#tries >= sitesPerCallMax) return this.#tryAgain(site, undefined)
      this.#shortenTo(this.#remainingMs)
      this.#send(site, ticket)
    }
    const onError = (error: unknown): void => {
      if (refusal === undefined) return this.#tryAgain(site, undefined)
      this.#tries++
      if (isFailureOfSending(error)) this.#tryAgain(site, notSent(refusal, error))
      else this.#onFailure(site, error instanceof CardumenError ? restated(error, { executed: 'no' }) : error)
    }
    sender.sendTo(site).then(
      (ticket) => goOn(() => onTicket(ticket)),
      (error: unknown) => goOn(() => onError(error)),
    )
  }

  /** @param error - why this member must not get the call again. */
  #tryAgain(site: JobServer, error: CardumenError | undefined): void {
    if (error !== undefined) {
      this.#tries--
      this.#sites.onRefusal(site, this.#plan.module)
      this.#refusals = { by: new Set(this.#refusals?.by).add(site.address), error }
    }
    const remainingMs = this.#remainingMs
    if (remainingMs <= 0) return this.#fail(error ?? new CardumenError('timed-out', `${this.#subject}: ${tooLate}`))
    if (this.#tries >= sitesPerCallMax)
      return this.#fail(new CardumenError('module-failed', `${this.#subject}: its files kept changing.`))
    const [module, name, args, , ...traceContext] = decode(this.request) as JobRequest
    this.request = encode([module, name, args, this.#plan.version?.terms(), ...traceContext])
    this.#shortenTo(remainingMs)
    this.#dispatch()
  }

  #versionError(site: JobServer, found: FoundCode, executed: Executed): CardumenError | undefined {
    const { version, module } = this.#plan
    const difference = version?.compare(found, executed)
    if (difference === undefined) return undefined
    this.#sites.onRefusal(site, module)
    return this.#errorOfDifference(site, difference, executed)
  }

  #errorOfDifference(site: JobServer, difference: Difference, executed: Executed): CardumenError {
    const host = this.#sites.hostOf(site) ?? `of ${site.memberId}`
    if (this.#plan.version?.wasEdited !== true)
      return moduleDiffers(`${this.#subject} at ${site.memberId}`, difference, host, executed)
    const message = `${this.#subject}: ${difference.file} was edited while the map ran, and results of both versions would be mixed.`
    return new CardumenError('module-failed', message, { executed, hint: 'Run the map again.' })
  }

  onError(error: unknown): void {
    this.#onFailure(this.#leave(), this.#named(error))
  }

  /** Errors of the call that carries a job name its operation, which means nothing to the job's caller. */
  #named(error: unknown): unknown {
    if (!(error instanceof CardumenError) || !carrier.test(error.message)) return error
    return restated(error, { message: error.message.replace(carrier, () => this.#subject) })
  }

  /**
   * Moves an idempotent call away from a member that may never return. The caller of this method has checked that there
   * is another one.
   */
  onSilence(): boolean {
    const remainingMs = this.#remainingMs
    if (!this.#plan.isIdempotent || this.#plan.on !== undefined || remainingMs <= 0 || this.#tries >= sitesPerCallMax)
      return false
    for (const counts of this.#plan.counts) {
      counts.interrupted++
      counts.rerun++
    }
    this.#ran = eitherExecuted(this.#ran, 'unknown')
    this.#startElsewhere(this.#leave(), remainingMs)
    return true
  }

  /**
   * A message that has reached its deadline is cancelled. Its member may see that before its own clock reaches the
   * deadline, and then reports `cancelled` instead of `timed-out`.
   */
  #asSeenHere(failure: JobFailure): JobFailure {
    if (failure.code !== 'cancelled' || this.#plan.options.signal?.aborted === true) return failure
    return { ...failure, code: 'timed-out', message: tooLate }
  }

  #send(site: JobServer, ticket = this.#plan.sender?.ticketAt(site)): void {
    this.ticket = ticket
    this.#site = site
    this.#tries++
    site.inFlight++
    site.channel.send(this)
  }

  #leave(): JobServer {
    const site = this.#site
    if (site === undefined)
      throw new CardumenError('closed', 'An answer arrived for a call that was not sent to any member.')
    site.inFlight--
    this.#sites.allocator?.onChange()
    this.#site = undefined
    return site
  }

  #onFailure(site: JobServer, error: unknown): void {
    const isInterruption =
      error instanceof CardumenError && error.executed === 'unknown' && interruptions.has(error.code)
    if (isInterruption) for (const counts of this.#plan.counts) counts.interrupted++
    if (!(error instanceof CardumenError) || !mayCallAgain(error, this.#plan.isIdempotent)) return this.#fail(error)
    const remainingMs = this.#remainingMs
    if (remainingMs <= 0 || this.#tries >= sitesPerCallMax || this.#plan.options.signal?.aborted === true)
      return this.#fail(error)
    this.#ran = eitherExecuted(this.#ran, error.executed)
    if (isInterruption) for (const counts of this.#plan.counts) counts.rerun++
    if (error.code === 'try-again') return this.#startLater(error)
    this.#startElsewhere(site, remainingMs)
  }

  #startElsewhere(site: JobServer, remainingMs: number): void {
    this.#shortenTo(remainingMs)
    this.#avoided ??= new Set()
    this.#avoided.add(site.address)
    this.#dispatch()
  }

  #shortenTo(remainingMs: number): void {
    if (this.#plan.timeoutMs !== Number.POSITIVE_INFINITY)
      this.options = { ...this.#plan.options, timeoutMs: remainingMs }
  }

  get #remainingMs(): number {
    return this.#plan.timeoutMs - (this.#sites.clock.now() - this.#startedAt)
  }

  /** Tries again later. The member is alive but full, so this does not count as a failed attempt. */
  #startLater(refusal: CardumenError): void {
    this.#tries--
    const delayMs = Math.min(backoffMs(this.#waits++, waitMsMin, waitMsMax), this.#remainingMs)
    const goOn = this.#unlessGivenUp(() => {
      if (this.#remainingMs <= 0) return this.#fail(refusal)
      this.#shortenTo(this.#remainingMs)
      this.#dispatch()
    })
    this.#sites.clock.after(delayMs, goOn)
  }

  /**
   * Watches the caller's signal while the call is not at any member. Returns a function that runs `next` unless the
   * signal has aborted by then.
   */
  #unlessGivenUp<Given extends unknown[]>(
    next: (...given: Given) => void,
    onGivenUp?: () => void,
  ): (...given: Given) => void {
    const { signal } = this.#plan.options
    if (signal === undefined) return next
    let isGivenUp = false
    const onAbort = (): void => {
      isGivenUp = true
      onGivenUp?.()
      this.#fail(
        new CardumenError('cancelled', `${this.#subject}: cancelled by its caller.`, {
          executed: 'no',
          cause: signal.reason,
        }),
      )
    }
    signal.addEventListener('abort', onAbort)
    return (...given) => {
      signal.removeEventListener('abort', onAbort)
      if (!isGivenUp) next(...given)
    }
  }

  #fail(error: unknown): void {
    this.#reject(error instanceof CardumenError ? afterEarlierTries(error, this.#ran) : error)
  }

  get #subject(): string {
    return `${this.#plan.functionName} of ${this.#plan.module}`
  }
}

async function collected(items: AsyncIterable<unknown>): Promise<unknown[]> {
  const all: unknown[] = []
  for await (const item of items) all.push(item)
  return all
}

const interruptions: ReadonlySet<string> = new Set(['member-died', 'worker-exited', 'unreachable'])
