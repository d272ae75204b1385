/**
 * Starts, moves and ends the services of a member.
 *
 * A service with a drawn identity takes calls first and is registered afterwards. A kept identity is claimed first,
 * through the row of its port, since at most one live member may serve it. Then the server reads the revocations of
 * earlier ones, which can no longer change, and only then takes calls. Each of its calls checks the lease: a member
 * that was stopped or cut off for too long may have been replaced, and must not answer until its lease is renewed.
 *
 * When a service closes, running handlers may finish. A drawn identity is unregistered first and refuses calls
 * afterwards, so that few calls are refused. A kept identity must not be served elsewhere while a handler still runs
 * here: calls wait in the mailbox until its row is deleted, and then look for the next server.
 *
 * A service that moves (`port-moves.ts`) pauses in the same way, but its rows are replaced instead of deleted.
 */
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import type { Clock } from '../../platform/clock.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, memberOf, type Port, revision, type Revision } from '../../base/identifiers.ts'
import { checkName } from '../../base/name.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import type { StandingWrite } from '../../platform/engine.ts'
import { defaultConcurrency, defaultMailbox, type Dispatch } from '../calls/dispatch.ts'
import { type Audit, type AuditNote, recordBeside } from '../standard/audit.ts'
import { type CloseOptions, ClosingTime } from '../closing-time.ts'
import { endErrors, refusalAfter, withCauseOf } from '../member-ending.ts'
import { drawnIdentity, type Identity, keptIdentity } from '../capabilities/identity.ts'
import type { Refusals } from '../capabilities/refusals.ts'
import { ServedService } from '../calls/served-service.ts'
import type { Handlers, Operations, Service } from '../service.ts'
import type { Accepting, KernelServeOptions, MoveOptions, OnArrival, Served } from '../serving.ts'
import { addStandardOperations } from '../standard/standard-operations.ts'
import { engineWaitMs } from '../engine-rows.ts'
import type { LocateDriver } from './locate-driver.ts'
import { type Arriving, checkMove, Moves, type MovesOptions } from './port-moves.ts'
import type { Names, ServerEntry } from './server-names.ts'
import type { ServerEntries, ServerEntriesOptions, ServerRows } from './server-entries.ts'

/** Stands for "no row yet": a server that has not claimed its port writes nothing. */
const noRevision = revision(0)
/** Time until the next attempt to update the row of a name after the service was revoked. */
const renameRetryDelayMs = 500

export interface HostingOptions extends Omit<ServerEntriesOptions, 'publicKey'> {
  readonly clock: Clock
  readonly names: Names
  readonly entries: ServerEntries
  readonly locate: LocateDriver
  readonly dispatch: Dispatch
  readonly audit: Audit
  readonly refusals: Refusals
  /** Returns the key that a member proved when its link was made. */
  readonly publicKeyOf: (of: Address) => Uint8Array | undefined
  /** Counts the running handlers of a port, also those whose callers are gone. */
  readonly handlersAt: (port: Port) => number
  readonly open: MovesOptions['open']
}

interface Serving {
  readonly of: Service
  readonly handlers: Handlers<Operations>
  readonly service: ServedService
  readonly options: KernelServeOptions
  /** Undefined until the rows are written. */
  rows?: ServerRows
  /** The service was revoked before its rows were written, so the name must be updated. */
  isToBeRenamed?: true
  /** True once its row is ours and the revocations are loaded; false again when another member may have the port. */
  takesCalls: boolean
  /** Frees its port if the event loop gets blocked. */
  release?: StandingWrite | undefined
  /** Set while the service moves to or from this member. Resolves when it is known which member serves it. */
  moving?: Promise<void> | undefined
  /** The service has moved away, or may have. */
  hasLeft?: true
  closing?: Promise<void> | undefined
}

/** Shared by all members of the process: after a rejoin, the new member resumes the services of the old one. */
const servingsByHandle = new WeakMap<Served, Serving>()

export class Hosting {
  readonly #options: HostingOptions
  readonly #moves: Moves
  /**
   * The latest server of each port on this member. When an earlier one ends, it must not remove anything of the latest.
   */
  readonly #latest = new Map<Port, Serving>()
  /** The member is leaving: only services that its running handlers may need are still accepted. */
  isLeaving = false
  /** Set when the member has ended. */
  #endError: CardumenError | undefined

  constructor(options: HostingOptions) {
    this.#options = options
    this.#moves = new Moves({ ...options, serve: this.serve.bind(this), arrive: this.#arrive.bind(this) })
  }

  /**
   * @throws CardumenError `name-invalid`, `option-invalid` (a handler is missing), `port-taken`, and what the engine
   * throws.
   */
  async serve<Ops extends Operations>(
    of: Service<Ops>,
    handlers: Handlers<Ops>,
    options: KernelServeOptions,
  ): Promise<Served> {
    this.#checkMayServe(of, options)
    const identity = await this.#identityOf(options)
    return await this.#start(this.#servingOf(of, handlers as unknown as Handlers<Operations>, identity, options))
  }

  /**
   * Serves what a member that has ended was serving, with the same capabilities and revocations. Resolves to undefined if
   * the service has moved away, or may have.
   */
  async resume(served: Served): Promise<Served | undefined> {
    const former = servingsByHandle.get(served)
    await former?.moving
    if (former === undefined || former.hasLeft) return undefined
    const { of, handlers, options, service } = former
    this.#checkMayServe(of, options)
    const serving = this.#servingOf(of, handlers, service.identity, options)
    // The revocations of a kept identity are loaded from the engine instead.
    if (service.identity.keptAs === undefined) serving.service.inherit(service.revoked())
    return await this.#start(serving)
  }

  async #start(serving: Serving): Promise<Served> {
    const { identity, name } = serving.service
    try {
      const rows =
        identity.keptAs === undefined ? await this.#begin(serving) : await this.#claim(serving, identity.keptAs)
      this.#announce(serving, rows)
      return this.#servedOf(serving, rows)
    } catch (cause) {
      throw this.#endError === undefined ? cause : refusalAfter(this.#endError, name, cause)
    }
  }

  async accept(of: Service, onArrival: OnArrival<Operations>): Promise<Accepting> {
    const offer = await this.#moves.accept(of, onArrival)
    return { close: (options) => offer.close(options), [Symbol.asyncDispose]: () => offer.close() }
  }

  /** Closes all services; those that handlers of the others may need are closed last. */
  async drain(time: ClosingTime): Promise<void> {
    this.isLeaving = true
    for (const isLast of [false, true]) {
      const servings = [...this.#latest.values()].filter(({ options }) => (options.closesLast === true) === isLast)
      const closing = servings.map((serving) => this.#close(serving, time))
      await time.allows(Promise.allSettled(closing))
    }
  }

  /**
   * Whether a leaving member must not call this server of its own any more. Such a call could wait for a service that
   * waits for the caller.
   */
  isClosing({ address, port }: ServerEntry): boolean {
    return this.isLeaving && address === this.#options.self && this.#latest.get(port)?.options.closesLast !== true
  }

  /** Call this when the member has ended. Its rows disappear with its lease. */
  close(endError: CardumenError): void {
    this.#endError = endError
  }

  #checkMayServe(of: Service, options: KernelServeOptions): void {
    if (this.isLeaving && options.closesLast !== true) throw refusalAfter(endErrors.left, of.name)
    if (options.name !== undefined) checkName(options.name)
    checkCount('concurrency', options.concurrency ?? defaultConcurrency, 1, Infinity)
    checkCount('mailbox', options.mailbox ?? defaultMailbox, 0, Infinity)
  }

  async #identityOf({ identity }: KernelServeOptions): Promise<Identity> {
    const { engine, crypto } = this.#options
    return identity === undefined ? drawnIdentity(crypto) : await keptIdentity(engine, crypto, identity)
  }

  #servingOf(of: Service, handlers: Handlers<Operations>, identity: Identity, options: KernelServeOptions): Serving {
    const { engine, clock, ownership, audit, publicKeyOf, refusals } = this.#options
    const isKept = identity.keptAs !== undefined
    const service: ServedService = new ServedService(of, handlers, {
      identity,
      systemId: engine.systemId,
      wallMs: () => clock.wallMs(),
      speaksForItself: options.speaksForItself === true,
      isAuxiliary: options.isAuxiliary === true,
      isBare: options.isBare === true,
      forwarder: options.forwarder,
      // Cardumen's own servers check that the object exists in the step that uses it.
      ...(options.speaksForItself !== true &&
        options.objects?.has && { has: options.objects.has.bind(options.objects) }),
      ...(isKept && { isOurs: () => serving.takesCalls && ownership.isHeld() && serving.release?.isMade !== true }),
      onServiceRevoked: () => this.#rename(serving),
    })
    addStandardOperations(service, options.objects ?? {}, { audit, publicKeyOf, refusals })
    const serving: Serving = { of, handlers, service, options, takesCalls: !isKept }
    return serving
  }

  async #begin(serving: Serving): Promise<ServerRows> {
    this.#listen(serving)
    try {
      return await this.#enter(serving)
    } catch (error) {
      this.#forget(serving)
      throw error
    }
  }

  /**
   * The name must lead to a capability of the current generation. An earlier server can still change the generation
   * until the row is ours, so it is read again afterwards; in the rare case that it changed, the rows are written
   * again.
   */
  async #claim(serving: Serving, keptAs: string): Promise<ServerRows> {
    const { entries } = this.#options
    const { service } = serving
    for (;;) {
      await this.#load(service, keptAs, noRevision)
      const seen = service.capabilityFor(0)
      const rows = await this.#enter(serving)
      try {
        await this.#load(service, keptAs, rows.owned?.revision ?? noRevision)
      } catch (error) {
        await entries.remove(rows).catch(() => undefined)
        throw error
      }
      if (!service.capabilityFor(0).equals(seen)) {
        await entries.remove(rows)
        continue
      }
      const { engine, ownership } = this.#options
      const { onBlocked } = serving.options
      const { owned } = rows
      if (onBlocked !== undefined && owned !== undefined)
        serving.release = engine.whenBlocked?.(
          { conditions: [owned.fence], then: [{ kind: 'delete', key: owned.key }] },
          onBlocked,
        )
      ownership.watchLease()
      serving.takesCalls = true
      this.#listen(serving)
      return rows
    }
  }

  /** Callers can see the new rows before this member hears that they are written, so it listens first. */
  async #arrive(of: Service, handlers: Handlers<Operations>, arriving: Arriving): Promise<Served> {
    const { identity, revoked, options, ticket } = arriving
    const { engine, clock, entries, ownership } = this.#options
    const { port, keptAs } = identity
    // The service may come back before this member has heard that it has left.
    await this.#latest.get(port)?.moving
    this.#checkMayServe(of, options)
    if (this.#latest.has(port)) throw new CardumenError('port-taken', `this member already serves ${of.name}.`)
    const serving = this.#servingOf(of, handlers, identity, options)
    const { service } = serving
    service.inherit(revoked)
    const endMove = beginMove(serving)
    this.#listen(serving, 0)
    try {
      const capability = service.capabilityFor(0, options.nameRights)
      const rows = await entries.takeOver({ name: options.name, capability, identity }, ticket)
      if (!this.#isLatest(serving)) {
        await entries.remove(rows)
        throw new CardumenError('closed', `${of.name} was closed as it arrived.`)
      }
      if (keptAs !== undefined && rows.owned !== undefined) {
        service.keep({ engine, identity: keptAs, port, portRevision: rows.owned.revision })
        ownership.watchLease()
      }
      this.#announce(serving, rows)
      serving.takesCalls = true
      // One turn later, so that handlers can use the `Served` that this resolves to.
      clock.soon(() => {
        if (serving.moving === undefined) this.#resume(serving)
      })
      return this.#servedOf(serving, rows)
    } catch (error) {
      if (this.#isLatest(serving)) this.#forget(serving)
      throw error
    } finally {
      endMove()
    }
  }

  async #move(serving: Serving, rows: ServerRows, to: string, given: MoveOptions): Promise<void> {
    const { dispatch, self, handlersAt } = this.#options
    const { service, options } = serving
    const operations = Object.keys(serving.of.operations)
    const checkIsOpen = (): void => {
      if (this.#endError !== undefined) throw refusalAfter(this.#endError, service.name)
      if (serving.closing !== undefined || !this.#isLatest(serving)) throw notHere(service)
    }
    checkMove(to, given)
    checkIsOpen()
    if (serving.moving !== undefined) throw new CardumenError('try-again', `${service.name} is already moving.`)
    if (to === memberOf(self)) return
    const spared = dispatch.sparedByMove(service)
    const endMove = beginMove(serving)
    const pause = (): void => dispatch.pause(service, options.mailbox ?? defaultMailbox)
    const isBusy = (): boolean => handlersAt(service.port) > spared()
    const seal = (): void => {
      serving.takesCalls = false
      dispatch.interruptEndless(service)
    }
    const end = (hasLeft: boolean): void => {
      endMove()
      if (hasLeft) this.#onLeft(serving, rows)
      else this.#resume(serving)
    }
    await this.#moves.send({ service, operations, options, rows, checkIsOpen, pause, isBusy, seal, end }, to, given)
  }

  /** Starts the calls that waited during a move, unless the service has begun to close meanwhile. */
  #resume(serving: Serving): void {
    if (this.#endError !== undefined || !this.#isLatest(serving)) return
    if (serving.closing !== undefined) return
    serving.takesCalls = true
    this.#listen(serving)
  }

  /** Refuses the waiting calls, whose callers then send them to the next server. */
  #onLeft(serving: Serving, { port }: ServerRows): void {
    const { names, locate, self: address } = this.#options
    const { service, options } = serving
    serving.hasLeft = true
    if (this.#endError !== undefined || !this.#isLatest(serving)) return
    if (options.name !== undefined)
      names.forgetServer(options.name, { capability: service.capabilityFor(0), address, port, isProven: true })
    locate.withdraw(service.port)
    this.#forget(serving)
  }

  #load(service: ServedService, identity: string, portRevision: Revision): Promise<void> {
    const { engine } = this.#options
    return service.load({ engine, identity, port: service.port, portRevision })
  }

  #listen(serving: Serving, concurrency = serving.options.concurrency ?? defaultConcurrency): void {
    const { service, options } = serving
    this.#latest.set(service.port, serving)
    this.#options.dispatch.add(service, {
      concurrency,
      mailboxMax: options.mailbox ?? defaultMailbox,
    })
  }

  #enter({ service, options }: Serving): Promise<ServerRows> {
    const capability = service.capabilityFor(0, options.nameRights)
    return this.#options.entries.enter({ name: options.name, capability, identity: service.identity })
  }

  #announce(serving: Serving, rows: ServerRows): void {
    const { service } = serving
    const { port } = service
    const { proof, isKept } = rows
    this.#options.locate.serve(port, {
      proof,
      isKept,
      isOurs: () => serving.takesCalls && service.isOurs(),
    })
    serving.rows = rows
    if (serving.isToBeRenamed) void this.#rename(serving)
    else this.#announceName(serving, rows)
  }

  #announceName({ service, options }: Serving, { proof, isKept }: ServerRows): void {
    const { name, nameRights } = options
    if (name === undefined) return
    const { port } = service
    const capability = service.capabilityFor(0, nameRights)
    this.#options.names.add({ name, capability, address: this.#options.self, port, proof, isKept })
  }

  /**
   * After the service was revoked: updates its name to the new capability. If the engine fails, it tries again later.
   */
  async #rename(serving: Serving): Promise<void> {
    const { rows, options, service } = serving
    const { entries, clock } = this.#options
    if (rows === undefined) serving.isToBeRenamed = true
    if (rows === undefined || options.name === undefined || this.#endError !== undefined || !this.#isLatest(serving))
      return
    this.#announceName(serving, rows)
    try {
      await entries.rewrite(rows, options.name, service.capabilityFor(0, options.nameRights))
    } catch (error) {
      this.#options.engine.background.report('register the name of a service', error, engineOutage)
      if (!isCardumenError(error, 'closed'))
        clock.after(renameRetryDelayMs, () => void this.#rename(serving), { background: true })
    }
  }

  #servedOf(serving: Serving, rows: ServerRows): Served {
    const { service } = serving
    let time: ClosingTime | undefined
    const close = async (given: CloseOptions = {}): Promise<void> => {
      this.#options.dispatch.excuseCaller()
      time ??= new ClosingTime(this.#options.clock, given)
      time.shorten(given)
      await this.#close(serving, time)
    }
    const served: Served = {
      capability: service.capabilityFor(0),
      capabilityFor: (object, rights) => service.capabilityFor(object, rights),
      revokeAll: (object) => this.#revoke(serving, { what: 'revoked', object }, () => service.revokeAll(object)),
      revokeBranch: (object, branch, expiresAtMs) =>
        this.#revoke(serving, { what: 'branch-revoked', object, branch }, () =>
          service.revokeBranch(object, branch, expiresAtMs),
        ),
      opens: (capability, use = {}) => {
        checkOptionNames('opens', use, ['operation', 'caller'])
        const { operation, caller } = use
        const publicKey = caller === undefined ? undefined : this.#options.publicKeyOf(caller)
        if (serving.hasLeft) return undefined
        const grant = service.opens(capability, { publicKey, ...(operation !== undefined && { operation }) })
        // A copy: the service's cached grant holds the capability's secret and decides what the capability allows.
        return grant && Object.freeze({ object: grant.object, rights: grant.rights })
      },
      fence: rows.owned === undefined ? [] : [rows.owned.fence],
      isOurs: () => serving.takesCalls && service.isOurs(),
      moveTo: (member, options = {}) => this.#move(serving, rows, member, options),
      close,
      [Symbol.asyncDispose]: () => close(),
    }
    servingsByHandle.set(served, serving)
    return served
  }

  /**
   * Executes and records a revocation by the server itself, which needs no right for it. Refuses once the member has
   * ended, even while its engine is still open.
   */
  async #revoke(
    serving: Serving,
    note: Pick<AuditNote, 'what' | 'object' | 'branch'>,
    act: () => Promise<void>,
  ): Promise<void> {
    const { name, port } = serving.service
    // The receiver of a move may already have its copy of the revocations.
    while (serving.moving !== undefined && !serving.takesCalls) await serving.moving
    if (this.#endError !== undefined) throw refusalAfter(this.#endError, name)
    if (serving.hasLeft) throw notHere(serving.service)
    const { audit, self: who } = this.#options
    try {
      await recordBeside(audit, { ...note, who, port, name }, act())
    } catch (error) {
      throw withCauseOf(this.#endError, name, error)
    }
  }

  /** If the engine fails, closing can be tried again. */
  #close(serving: Serving, time: ClosingTime): Promise<void> {
    serving.closing ??= this.#end(serving, time).catch((error: unknown) => {
      serving.closing = undefined
      throw error
    })
    return serving.closing
  }

  async #end(serving: Serving, time: ClosingTime): Promise<void> {
    if (serving.moving !== undefined) await time.allows(serving.moving)
    if (this.#endError !== undefined || serving.hasLeft) return
    const { service, options } = serving
    const { dispatch } = this.#options
    const isKept = service.identity.keptAs !== undefined
    const isOursToEnd = this.#isLatest(serving)
    try {
      if (!isKept) await this.#withdraw(serving, time)
      else if (isOursToEnd) dispatch.pause(service, options.mailbox ?? defaultMailbox)
    } finally {
      // Let the handlers finish even if the engine could not delete the row.
      const closing = time.allows(Promise.resolve(options.onClosing?.()))
      if (isOursToEnd) await dispatch.drain(service, time)
      await closing
    }
    if (isKept) await this.#withdraw(serving, time)
  }

  /**
   * Unregisters the service, which then takes no more calls. An engine that does not answer does not delay this beyond
   * the closing time.
   */
  async #withdraw(serving: Serving, time: ClosingTime): Promise<void> {
    const { service, options, rows } = serving
    const { engine, names, entries, locate } = this.#options
    const isKept = service.identity.keptAs !== undefined
    // These services have no other server to be found instead, and the lease is released in a moment.
    const goesWithLease = this.isLeaving && options.closesLast === true && !isKept
    if (isKept) serving.takesCalls = false
    if (options.name !== undefined && this.#isLatest(serving)) names.drop(options.name, service.port)
    try {
      const removing = rows === undefined || goesWithLease ? Promise.resolve() : entries.remove(rows)
      // The rows of a leaving member also go with its lease, so an engine that is away need not hold it up.
      if (this.isLeaving && engine.isRemote === true) await time.allowsAfterwards(removing, engineWaitMs)
      else if (await time.allows(removing)) await removing
    } finally {
      serving.release?.cancel()
      if (this.#isLatest(serving)) {
        locate.withdraw(service.port)
        this.#forget(serving)
      }
    }
  }

  /**
   * False if another server of the same port has started on this member since, which can happen before this one hears
   * that it has ended.
   */
  #isLatest(serving: Serving): boolean {
    return this.#latest.get(serving.service.port) === serving
  }

  #forget({ service }: Serving): void {
    this.#latest.delete(service.port)
    this.#options.dispatch.remove(service)
  }
}

/** Returns the function that ends the move. */
function beginMove(serving: Serving): () => void {
  const ended = Promise.withResolvers<void>()
  serving.moving = ended.promise
  return () => {
    serving.moving = undefined
    ended.resolve()
  }
}

function notHere({ name }: ServedService): CardumenError {
  return new CardumenError('closed', `This server of ${name} has closed, or has moved to another member.`)
}
