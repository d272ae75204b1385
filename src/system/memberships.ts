/**
 * Lets a program keep using its `System` object after its process was taken for dead and had to join again.
 *
 * A process takes part in a system as a *member*, which stays alive by renewing a *lease* in the database. After a long
 * pause or outage the lease expires, and other workers take over the member's jobs. That end is final, and the member's
 * services (`Parts`) close with it. The process then joins as a new member with new services, so no old work can
 * continue under the new lease. Only what the program holds is carried over, in one of three ways:
 *
 * - A client (`follow`) sends each call to the current member. While there is none, calls wait at the `gate`.
 * - A server (`keep`) is started again on each new member, until it is closed.
 * - A loop (`repeat`) waits for the next member, and continues there.
 *
 * If rejoining is turned off, the program gets the services' own objects, with no wrapper in between.
 */
import { backoffMs } from '../base/backoff.ts'
import { isCardumenError } from '../base/cardumen-error.ts'
import { type Signal, signalSource } from '../base/signal.ts'
import { isTemporary } from '../base/temporary-errors.ts'
import { messageOf } from '../base/thrown.ts'
import { forwardingTo } from '../base/object-view.ts'
import { checkCloseOptions, type CloseOptions } from '../kernel/closing-time.ts'
import { type Ending, endErrors } from '../kernel/member-ending.ts'
import { Listeners } from '../kernel/listeners.ts'
import type { Member } from '../kernel/member.ts'
import { settlesWithin, sleep, timerMsMax } from '../kernel/sleep.ts'
import { type MemberGate, openGate } from '../core/store/member-gate.ts'
import { isOfLostLease, RejoinGate } from './rejoin-gate.ts'
import type { Parts } from './parts.ts'
import type { Rejoining } from './system-environment.ts'

const retryDelayMsMin = 50
const retryDelayMsMax = 2_000
/** How long the next member waits for the former one to close its threads and connections. */
const formerCloseMsMax = 5_000

interface Closable {
  close(options?: CloseOptions): Promise<void>
}

/** The outcome of an attempt that will not be repeated. */
type Outcome<Value> = { readonly value: Value; readonly wasHeldUp: boolean } | { readonly error: unknown }

export class Memberships {
  /** Fires after a rejoin, once `current` has changed. Listeners get the former member's services. */
  readonly rejoined: Listeners<Parts>
  /** Resolves when the last member has ended. Unlike `watch`, it does not keep the system from joining again. */
  readonly ended: Promise<Ending>
  readonly gate: MemberGate
  readonly #rejoining: Rejoining | undefined
  readonly #wire: (member: Member) => Promise<Parts>
  readonly #ending = Promise.withResolvers<Ending>()
  /** Aborts once there will be no further member. */
  readonly #last = signalSource()
  #current: Parts
  /** Resolves to whether another member has followed the current one. */
  #isFollowed: Promise<boolean>
  #isWatched = false
  #hasLeft = false

  /** @param wire - starts the services of a later member. If it fails, it has closed them and the member. */
  constructor(first: Parts, rejoining: Rejoining | undefined, wire: (member: Member) => Promise<Parts>) {
    this.#current = first
    this.#rejoining = rejoining
    this.#wire = wire
    this.rejoined = new Listeners(first.member.clock)
    this.ended = rejoining === undefined ? first.member.ended : this.#ending.promise
    if (!this.mayRejoin) this.#last.abort()
    this.gate = this.mayRejoin ? new RejoinGate(() => this.#current.member, this.#last.signal) : openGate
    this.#isFollowed = first.member.ended.then((how) => this.#onEnded(how))
  }

  get current(): Parts {
    return this.#current
  }

  get mayRejoin(): boolean {
    return this.#rejoining !== undefined && this.#rejoining.choice !== false
  }

  /** Implements `system.ended`. Calling it turns rejoining off, unless the program has set `rejoin: true`. */
  watch(): Promise<Ending> {
    this.#isWatched = true
    if (this.#rejoining?.choice !== true) this.#last.abort()
    return this.ended
  }

  /** Returns a getter that caches the result of `make` per member. `make` runs at once for the current member. */
  perMember<Made>(make: (parts: Parts) => Made): () => Made {
    let parts = this.#current
    let made = make(parts)
    return () => {
      if (parts !== this.#current) {
        made = make(this.#current)
        parts = this.#current
      }
      return made
    }
  }

  /**
   * Returns a client that forwards each call to the one that `make` has made for the current member.
   * @param overridesOf - replaces the methods that return further clients, or run a loop.
   */
  follow<Client extends object>(
    make: (parts: Parts) => Client,
    overridesOf?: (current: () => Client) => Partial<Client>,
  ): Client {
    if (!this.mayRejoin) return make(this.#current)
    const current = this.perMember(make)
    return Object.assign(forwardingTo(current), overridesOf?.(current))
  }

  /**
   * Starts a server now, and on each later member until the result is closed. Only the first start can throw: later ones
   * are retried, since another member may have taken its place for a while.
   * @param again - resolves to undefined if the server is not to be started any more.
   * @param closeOptionNames - the options that the server's `close` takes beside `timeoutMs`.
   */
  keep<Server extends Closable>(
    subject: string,
    start: (parts: Parts) => Promise<Server>,
    again: (parts: Parts, former: Server) => Promise<Server | undefined> = start,
    closeOptionNames: readonly string[] = [],
  ): Promise<Server> {
    return this.gate.call(undefined, () => {
      const parts = this.#current
      parts.member.reach.beginServing()
      const starting = start(parts)
      return this.mayRejoin
        ? starting.then((first) => this.#kept(subject, parts, first, again, closeOptionNames))
        : starting
    })
  }

  /**
   * Runs `work`, and repeats it on the next member whenever it fails because the lease was lost. Resolves to undefined
   * if the signal aborts or the system closes between two members.
   */
  repeat<Result>(signal: Signal | undefined, work: (parts: Parts) => Promise<Result>): Promise<Result | undefined> {
    const parts = this.#current
    if (!this.mayRejoin) return work(parts)
    return work(parts).catch(async (error: unknown) =>
      (await this.#outlasts(parts, error, signal)) ? await this.repeat(signal, work) : undefined,
    )
  }

  /** Like `repeat`, for a loop over items. Calls `open` at once if possible, so that invalid options throw here. */
  repeatLoop<Item>(
    signal: Signal | undefined,
    open: (parts: Parts) => AsyncGenerator<Item, void>,
  ): AsyncGenerator<Item, void> {
    const parts = this.#current
    if (!this.mayRejoin) return open(parts)
    const isBetweenMembers = parts.member.endError === endErrors.expelled && !this.#last.signal.aborted
    return this.#loop(signal, open, parts, isBetweenMembers ? undefined : open(parts))
  }

  /** Closes the current member, and gives up joining again. */
  close(options: CloseOptions): Promise<void> {
    const { endError } = this.#current.member
    const closed = this.#current.close(options)
    // A program that closes because its member has failed must still hear why.
    this.#hasLeft ||= endError === undefined || (endError === endErrors.expelled && !this.#last.signal.aborted)
    this.#last.abort()
    if (this.#rejoining === undefined || endError === undefined) return closed
    return Promise.all([closed, this.ended]).then(() => undefined)
  }

  async *#loop<Item>(
    signal: Signal | undefined,
    open: (parts: Parts) => AsyncGenerator<Item, void>,
    first: Parts,
    opened: AsyncGenerator<Item, void> | undefined,
  ): AsyncGenerator<Item, void> {
    let parts = first
    let items = opened
    for (;;) {
      try {
        return yield* items ?? open(parts)
      } catch (error) {
        if (!(await this.#outlasts(parts, error, signal))) return
      }
      parts = this.#current
      items = undefined
    }
  }

  /**
   * Waits for the successor of `parts.member`. Returns false if the signal aborts or the program closes first.
   * @throws `error` if it has another cause than the lost lease, or if no member follows.
   */
  async #outlasts(parts: Parts, error: unknown, signal: Signal | undefined): Promise<boolean> {
    const { clock } = parts.member
    if (!isOfLostLease(parts.member, error)) throw error
    const mayBeFollowed = parts === this.#current && !this.#last.signal.aborted
    if (mayBeFollowed && !(await settlesWithin(clock, Infinity, this.#isFollowed, signal))) return false
    if (this.#hasLeft) return false
    if (parts === this.#current) throw error
    return true
  }

  #kept<Server extends Closable>(
    subject: string,
    startedOn: Parts,
    first: Server,
    again: (parts: Parts, former: Server) => Promise<Server | undefined>,
    closeOptionNames: readonly string[],
  ): Server {
    const closed = signalSource()
    let server = first
    let resuming: Promise<void> | undefined
    const resume = async (parts: Parts, earlier: Promise<void> | undefined): Promise<void> => {
      await earlier
      const { member } = parts
      member.reach.beginServing()
      const isOver = (): boolean => member.isClosing || member.endError !== undefined
      const start = async (): Promise<Server | undefined> => (isOver() ? server : await again(parts, server))
      const outcome = await this.#insist(`resume ${subject}`, closed.signal, isOver, start)
      if (outcome === undefined || 'error' in outcome) return
      if (outcome.wasHeldUp && !isOver()) this.#rejoining?.tell(`${member.id} has resumed ${subject}.`)
      if (outcome.value === undefined) stopListening()
      else server = outcome.value
    }
    const onRejoined = (): void => {
      const started = resume(this.#current, resuming).finally(() => {
        if (resuming === started) resuming = undefined
      })
      resuming = started
    }
    const stopListening = this.rejoined.add(onRejoined)
    if (startedOn !== this.#current) onRejoined()
    const close = async (options?: CloseOptions): Promise<void> => {
      checkCloseOptions(options, closeOptionNames)
      stopListening()
      closed.abort()
      if (resuming !== undefined) await resuming
      await server.close(options)
    }
    const handle = forwardingTo(() => server)
    return Object.assign(handle, { close, [Symbol.asyncDispose]: () => close() })
  }

  async #onEnded(how: Ending): Promise<boolean> {
    const former = this.#current
    const { id, engine } = former.member
    let cause: unknown = engine.failure
    const closed = former.close({}).catch(() => undefined)
    const rejoining = this.#rejoining
    if (rejoining === undefined) return false
    let ending = how
    if (how === 'expelled' && !this.#last.signal.aborted) {
      rejoining.tell(`${id}: ${endErrors.expelled.message} It is joining again.`)
      const outcome = await this.#joinAgain(rejoining, closed)
      if (outcome !== undefined && 'value' in outcome) {
        this.#current = outcome.value
        this.#isFollowed = outcome.value.member.ended.then((next) => this.#onEnded(next))
        rejoining.tell(`${id} has joined again.`)
        this.rejoined.tell(former)
        return true
      }
      cause = outcome?.error
      if (outcome !== undefined) ending = 'engine-failed'
      else if (this.#hasLeft) ending = 'left'
    }
    this.#last.abort()
    if (ending !== 'left' && !this.#hasLeft) {
      const isForWatcher = ending === 'expelled' && this.#isWatched && rejoining.choice === undefined
      const advice = isForWatcher ? ' Its program uses system.ended; join with rejoin: true to come back instead.' : ''
      const why = cause === undefined ? '' : ` ${textOf(cause)}`
      rejoining.onLost(`${id}: ${endErrors[how].message} It does not join again.${why}${advice}`, this.#isWatched)
    }
    this.#ending.resolve(ending)
    return false
  }

  /** Resolves to undefined if the program turns rejoining off or closes the system meanwhile. */
  async #joinAgain(rejoining: Rejoining, formerClosed: Promise<void>): Promise<Outcome<Parts> | undefined> {
    const { clock } = this.#current.member
    const { signal } = this.#last
    // The former member's sockets no longer keep the process alive.
    const endKeepAlive = clock.after(timerMsMax, () => undefined)
    await settlesWithin(clock, formerCloseMsMax, formerClosed, signal)
    const join = async (): Promise<Parts> => await this.#wire(await rejoining.join(signal))
    const outcome = await this.#insist('join again', signal, isFinal, join)
    endKeepAlive()
    if (!signal.aborted) return outcome
    if (outcome !== undefined && 'value' in outcome) await outcome.value.close({ timeoutMs: 0 }).catch(() => undefined)
    return undefined
  }

  /** Repeats an attempt, and reports each kind of error once. Undefined if the signal aborts before one succeeds. */
  async #insist<Value>(
    action: string,
    signal: Signal,
    isOver: (error: unknown) => boolean,
    attempt: () => Promise<Value>,
  ): Promise<Outcome<Value> | undefined> {
    const { id, clock } = this.#current.member
    const reported = new Set<string>()
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        return { value: await attempt(), wasHeldUp: failures > 0 }
      } catch (error) {
        if (signal.aborted as boolean) break
        if (isOver(error)) return { error }
        // The causes of an engine's failure share a code, and their messages differ in details.
        const kind = isCardumenError(error) ? `${error.code} ${error.hint}` : 'other'
        if (!reported.has(kind)) this.#rejoining?.tell(`${id} cannot ${action} yet, and keeps trying. ${textOf(error)}`)
        reported.add(kind)
      }
      const delayMs = backoffMs(failures, retryDelayMsMin, retryDelayMsMax)
      await sleep(clock, delayMs, signal, { background: true }).catch(() => undefined)
    }
    return undefined
  }
}

/** `name-taken` is not final: the name is free again once the former member, or a replacement, has gone. */
function isFinal(error: unknown): boolean {
  return !isCardumenError(error) || !(isTemporary(error) || error.code === 'name-taken' || error.code === 'closed')
}

function textOf(error: unknown): string {
  return isCardumenError(error) ? `[${error.code}] ${error.message}` : messageOf(error)
}
