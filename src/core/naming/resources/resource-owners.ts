/**
 * Finds and calls the owner of a resource, among the members that offer to own its sort.
 *
 * A call goes to the member that owned the resource last, or to the one that should claim it. A member that is not the
 * owner and cannot become it answers `lease-lost`; the caller then reads the claim and tries again.
 */
import { ignoreStop } from '../../../base/background-errors.ts'
import { backoffMs } from '../../../base/backoff.ts'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { showCallSite } from '../../../base/call-site.ts'
import { CardumenError, type Executed, isCardumenError, restated, withLastError } from '../../../base/cardumen-error.ts'
import type { Address } from '../../../base/identifiers.ts'
import { Lazy } from '../../../base/lazy.ts'
import { isTemporaryFor } from '../../../base/temporary-errors.ts'
import { afterEarlierTries, eitherExecuted, errorOfFailure } from '../../../kernel/calls/call-failure.ts'
import { defaultTimeoutMs } from '../../../kernel/calls/calls.ts'
import { refusalAfter } from '../../../kernel/member-ending.ts'
import { follow } from '../../../kernel/follow-prefix.ts'
import { Listeners } from '../../../kernel/listeners.ts'
import type { Member } from '../../../kernel/member.ts'
import type { CallOptions, Client, Operations, Service } from '../../../kernel/service.ts'
import { settlesWithin, sleep } from '../../../kernel/sleep.ts'
import type { Entry } from '../../../platform/engine.ts'
import { decodeRow } from '../../store/row-formats.ts'
import { chooseOwner, offerPrefixOf, type OfferRow, readClaim } from './offers.ts'

const ownersKnownMax = 65_536
const retryDelayMsMin = 5
const retryDelayMsMax = 250
/** A call may be what crashes its owners, so it is given up when so many have died with it. */
export const ownerDeathsMax = 5

export interface Offer<Ops extends Operations> extends OfferRow {
  readonly client: Client<Ops>
}

export class Owners<Ops extends Operations> {
  readonly member: Member
  readonly service: Service<Ops>
  /** A word without "/". */
  readonly sort: string
  /** Reports each change of the offers. */
  readonly changed: Listeners<void>
  readonly #offers = new Map<string, Offer<Ops>>()
  readonly #known = new BoundedMap<string, Address>(ownersKnownMax)
  readonly #finding = new Map<string, Promise<Offer<Ops>>>()
  readonly #started = new Lazy(() => this.#follow())

  constructor(member: Member, service: Service<Ops>, sort: string) {
    this.member = member
    this.service = service
    this.sort = sort
    this.changed = new Listeners(member.clock)
    member.left.add(({ address }) => this.#offers.delete(address))
  }

  /** Follows the offers until the member ends. May be called again. @throws CardumenError what the engine throws. */
  start(): Promise<void> {
    return this.#started.get()
  }

  offers(): readonly Offer<Ops>[] {
    return [...this.#offers.values()]
  }

  /** Asks the engine, because `offers` may not have the latest one yet. */
  async hasVersionAbove(version: number): Promise<boolean> {
    const { entries } = await this.member.engine.list(offerPrefixOf(this.sort))
    return entries.some((entry) => (decodeRow(entry) as OfferRow).version > version)
  }

  /** Lets the next `ask` skip reading the claim of a new resource. If it is claimed after all, that costs a retry. */
  expectUnclaimed(id: string): void {
    const offer = this.#known.has(id) ? undefined : this.#choose(id)
    if (offer !== undefined) this.#known.set(id, offer.address)
  }

  /**
   * Repeats `call` until an owner has answered, so it must be safe to repeat. Waits while there is none.
   * @param subject - begins the messages of errors.
   * @throws CardumenError `timed-out`, `cancelled`, `member-died`, the member's `endError`, and what the owner throws.
   */
  async ask<Answer>(
    id: string,
    subject: string,
    options: CallOptions,
    call: (owner: Client<Ops>, options: CallOptions) => Promise<Answer>,
  ): Promise<Answer> {
    const { clock } = this.member
    const { signal, timeoutMs = defaultTimeoutMs } = options
    const deadline = clock.now() + timeoutMs
    const leftMs = (): number => Math.max(0, deadline - clock.now())
    let ran: Executed = 'no'
    let obstacle: CardumenError | undefined
    let deaths = 0
    for (let failures = 0; failures === 0 || (leftMs() > 0 && signal?.aborted !== true); failures++) {
      try {
        const known = failures === 0 ? this.#offers.get(this.#known.get(id) ?? '') : undefined
        if (known !== undefined) return await call(known.client, options)
        const finding = this.#findOnce(id)
        if (!(await settlesWithin(clock, leftMs(), finding, signal))) break
        return await call((await finding).client, { ...options, timeoutMs: leftMs() })
      } catch (error) {
        if (!isCardumenError(error)) throw error
        ran = eitherExecuted(ran, error.executed)
        const { endError } = this.member
        if (endError !== undefined) throw restated(refusalAfter(endError, subject), { executed: ran })
        if (error.code === 'timed-out') this.#known.delete(id)
        if (!isTemporaryFor('owner', error)) throw showCallSite(afterEarlierTries(this.#about(subject, error), ran))
        if (error.code === 'member-died' && error.executed !== 'no' && ++deaths === ownerDeathsMax)
          throw showCallSite(crashingCall(subject, ran))
        obstacle = error
      }
      const retryDelayMs = Math.min(backoffMs(failures, retryDelayMsMin, retryDelayMsMax), leftMs())
      if (failures > 0) await sleep(clock, retryDelayMs, signal).catch(ignoreStop)
    }
    if (signal?.aborted === true) throw errorOfFailure({ code: 'cancelled', executed: ran }, subject, signal.reason)
    const error = errorOfFailure({ code: 'timed-out', executed: ran }, subject)
    throw withLastError(error, this.member.engine.lastError ?? obstacle)
  }

  /** The kernel's errors name the internal operation, which means nothing to the caller. */
  #about(subject: string, error: CardumenError): CardumenError {
    if (!error.message.startsWith(`${this.service.name}.`)) return error
    return restated(error, { message: error.message.replace(/^[^ :]+/, () => subject) })
  }

  #findOnce(id: string): Promise<Offer<Ops>> {
    return this.#finding.getOrInsertComputed(id, () => this.#find(id).finally(() => this.#finding.delete(id)))
  }

  async #find(id: string): Promise<Offer<Ops>> {
    const [claim] = await Promise.all([readClaim(this.member.engine, id), this.start()])
    if (this.#offers.size === 0) throw new CardumenError('address-unknown', 'No live member serves it.')
    const offer = claim?.sort === this.sort ? this.#offers.get(claim.address) : this.#choose(id)
    if (offer === undefined) throw new CardumenError('address-unknown', 'Its owner is still handing it over.')
    this.#known.set(id, offer.address)
    return offer
  }

  #choose(id: string): Offer<Ops> | undefined {
    const all = this.offers()
    const heard = all.filter(({ address }) => !this.member.isSilent(address))
    return chooseOwner(id, heard.length > 0 ? heard : all)
  }

  async #follow(): Promise<void> {
    const { ended } = this.member
    const prefix = offerPrefixOf(this.sort)
    const following = await follow(this.member, prefix, {
      onListing: (entries) => {
        this.#offers.clear()
        for (const entry of entries) this.#learn(entry)
      },
      onChange: (change) => {
        if (change.kind === 'put') this.#learn(change)
        else this.#offers.delete(change.key.slice(prefix.length))
      },
      onRevision: () => this.changed.tell(),
    })
    void ended.then(() => following.close())
  }

  /** A row in a later format is ignored. */
  #learn(entry: Pick<Entry, 'key' | 'value'>): void {
    try {
      const row = decodeRow(entry) as OfferRow
      this.#offers.set(row.address, { ...row, client: this.member.open(this.service, row.capability) })
    } catch (error) {
      this.member.background.report('read the offer of an owner', error)
    }
  }
}

export function crashingCall(subject: string, executed: Executed): CardumenError {
  const message = `${subject} was given up, because ${ownerDeathsMax} owners have died while they had the call.`
  return new CardumenError('member-died', message, { executed, hint: 'Look in their logs for a handler that crashes.' })
}
