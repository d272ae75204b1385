/**
 * Calls the directory server for all directories that one member has opened, and repeats calls that found no server.
 *
 * The directory has one server at a time, on any member. A call that finds none did not run; this member then makes
 * sure that the directory is served (`ensure`) and repeats the call until its time is up.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { Port } from '../../../base/identifiers.ts'
import { isServerGone, mayCallAgain } from '../../../base/temporary-errors.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { withCauseOf } from '../../../kernel/member-ending.ts'
import { Listeners } from '../../../kernel/listeners.ts'
import type { Member } from '../../../kernel/member.ts'
import type { CallOptions, Client } from '../../../kernel/service.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import type { RequestOptions } from '../../store/engine-request.ts'
import { retryCall } from '../../store/retry.ts'
import { type LeasingOperations, LeasingDirectoryService } from './interface.ts'

export const directoryTimeoutMsDefault = 30_000
/** While a call has no answer, the engine is asked at this interval whether its server still has the directory. */
const answerMsMax = 500
const serversRememberedMax = 1_024
/** A client takes about 12 kB, and a mount holds the capabilities of thousands of folders. */
const clientsKeptMax = 64

/** Only the system's own server knows the operations beyond `DirectoryService`. Others refuse them as `not-a-directory`. */
export type DirectoryClient = Client<LeasingOperations>

/**
 * Makes sure that the directory of `capability` is served. Returns false if this system does not keep that directory.
 */
export type Ensure = (capability: Capability) => Promise<boolean>

/**
 * Frees the port if it is served by a member that only calls, and that member does not answer. Returns undefined if no
 * check is needed.
 */
type CheckCaller = (port: Port) => Promise<void> | undefined

type Calling<Answer> = (client: DirectoryClient, options: CallOptions) => Promise<Answer>

export class DirectoryConnection {
  readonly member: Pick<Member, 'open' | 'clock' | 'engine' | 'endError' | 'ports'>
  /** Reports each name that this member has moved or removed, or may have, without its directory. */
  readonly vacated: Listeners<string>
  readonly #ensure: Ensure | undefined
  readonly #checkCaller: CheckCaller | undefined
  readonly #clients = new BoundedMap<Capability, DirectoryClient>(clientsKeptMax)
  /** For each server, the highest version with which it has answered a change of this member. */
  readonly #versions = new BoundedMap<Port, number>(serversRememberedMax)

  /** @param ensure - left out: calls only wait until a member serves the directory. */
  constructor(
    member: Pick<Member, 'open' | 'clock' | 'engine' | 'endError' | 'ports'>,
    ensure?: Ensure,
    checkCaller?: CheckCaller,
  ) {
    this.#checkCaller = checkCaller
    this.member = member
    this.vacated = new Listeners(member.clock)
    this.#ensure = ensure
  }

  client(capability: Capability): DirectoryClient {
    const client = this.#clients.get(capability) ?? this.member.open(LeasingDirectoryService, capability)
    this.#clients.set(capability, client)
    return client
  }

  now(): number {
    return this.member.clock.now()
  }

  /** For changes: repeats the call only if it surely did not run. @throws CardumenError the error of the last call. */
  async change<Answer>(capability: Capability, options: RequestOptions, call: Calling<Answer>): Promise<Answer> {
    const answer = await this.#ask(capability, options, call, false)
    const { version = 0 } = answer as { readonly version?: number }
    this.#versions.set(Capability.portOf(capability), Math.max(version, this.latestVersionAt(capability)))
    return answer
  }

  /** A change that this member sends to that directory's server from now on gets a higher version. */
  latestVersionAt(capability: Capability): number {
    return this.#versions.get(Capability.portOf(capability)) ?? 0
  }

  /**
   * For reads. The kernel's own repetition only waits for a server, which may never come, so reads are repeated here,
   * where `ensure` can start one.
   */
  read<Answer>(capability: Capability, options: RequestOptions, call: Calling<Answer>): Promise<Answer> {
    return this.#ask(
      capability,
      options,
      (client, given) => call(client, { ...given, semantics: 'at-most-once' }),
      true,
    )
  }

  /** @param mayRunTwice - for reads. If the server is gone, this member makes sure that there is one again. */
  #ask<Answer>(
    capability: Capability,
    { signal, timeoutMs = directoryTimeoutMsDefault }: RequestOptions,
    call: Calling<Answer>,
    mayRunTwice: boolean,
  ): Promise<Answer> {
    const { clock, engine } = this.member
    const deadline = clock.now() + timeoutMs
    const ensureInTime = async (): Promise<boolean> => {
      const ensuring = this.ensure(capability)
      const isLate = engine.isRemote === true && !(await settlesWithin(clock, deadline - clock.now(), ensuring, signal))
      // The next attempt then fails as timed out or cancelled.
      return isLate || ensuring
    }
    const asker = { clock, hasLeft: () => this.member.endError !== undefined }
    const isWorthAnother = async (error: CardumenError): Promise<boolean> =>
      mayCallAgain(error, mayRunTwice) && (!isServerGone(error) || (await ensureInTime()))
    const client = this.client(capability)
    const port = Capability.portOf(capability)
    const send = (given: CallOptions): Promise<Answer> =>
      asDirectory(this.#unlessLeft(port, () => call(client, given), mayRunTwice))
    return retryCall(asker, { mayRunTwice, timeoutMs, signal, isWorthAnother }, (given) => {
      // Check first, because a change that was sent to a frozen server cannot be repeated at the next server.
      const checked = mayRunTwice ? undefined : this.#checkCaller?.(port)
      if (checked === undefined) return send(given)
      return settlesWithin(clock, deadline - clock.now(), checked, signal).then(() =>
        send({ ...given, timeoutMs: Math.max(0, deadline - clock.now()) }),
      )
    })
  }

  /**
   * A blocked server gives the directory up, but cannot tell its callers. A read then goes to the next server; a change
   * must wait for its answer.
   */
  async #unlessLeft<Answer>(port: Port, call: () => Promise<Answer>, mayRunTwice: boolean): Promise<Answer> {
    const { clock, ports } = this.member
    let at = ports.located(port)
    const answer = call()
    while (!(await settlesWithin(clock, answerMsMax, answer))) {
      at ??= ports.located(port)
      // The engine may be away for longer than the call may take.
      const answered = answer.catch(() => undefined).then(() => false)
      const checked = this.#checkCaller?.(port)
      if (checked !== undefined) await Promise.race([answered, checked])
      if (at === undefined || !(await Promise.race([answered, ports.hasLeft(port, at)]))) continue
      if (mayRunTwice) throw new CardumenError('address-unknown', 'The server of the directory has given it up.')
      break
    }
    return await answer
  }

  /**
   * Returns what `Ensure` returns. Ignores its temporary errors, because the next call will show whether there is a
   * server.
   */
  async ensure(capability: Capability): Promise<boolean> {
    try {
      return (await this.#ensure?.(capability)) ?? true
    } catch (error) {
      const { endError } = this.member
      if (!isCardumenError(error) || error.code === 'closed' || endError !== undefined)
        throw withCauseOf(endError, 'directory', error)
      return true
    }
  }
}

/** Each answer must leave fewer names than before, so that a foreign server cannot send a walk in circles. */
export function checkedLeft(left: number, before: number): number {
  if (left >= 1 && left < before) return left
  throw new CardumenError('output-refused', 'A directory server returned an invalid number of remaining names.', {
    executed: 'unknown',
  })
}

/** Turns the error of an object that is not a directory into `not-a-directory`. */
async function asDirectory<Answer>(answer: Promise<Answer>): Promise<Answer> {
  try {
    return await answer
  } catch (cause) {
    if (!isCardumenError(cause, 'operation-unknown')) throw cause
    throw new CardumenError('not-a-directory', 'A name in this path leads to an object that is not a directory.', {
      cause,
    })
  }
}
