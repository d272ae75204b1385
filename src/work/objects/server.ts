/** Makes a member an owner of the objects of one service: opens each when it is called, and passes the calls on. */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, incarnationOf } from '../../base/identifiers.ts'
import { checkCount, checkNumber, checkOptionNames } from '../../base/option-checks.ts'
import type { Signal } from '../../base/signal.ts'
import { anyOutage, isTemporary } from '../../base/temporary-errors.ts'
import { serverSpan } from '../../kernel/calls/call-spans.ts'
import { handlerOf } from '../../kernel/calls/served-service.ts'
import { hasRights, rightsText } from '../../kernel/capabilities/rights.ts'
import type { Member } from '../../kernel/member.ts'
import type { CallContext } from '../../kernel/service.ts'
import type { Engine } from '../../platform/engine.ts'
import { rpcSpan, type Span, within } from '../../platform/tracer.ts'
import { DueIndex } from '../../core/store/due-index.ts'
import { OwnedResources, readResource, resourceIs } from '../../core/naming/resources/client.ts'
import { dutySetter } from '../runs/client.ts'
import { isWorkPaused, onWorkPauseChanged } from '../../core/members/work-pause.ts'
import type { ObjectOwners, ObjectRef, OwnerOperations } from './interface.ts'
import { sweepIdleAnswers } from './idle-answers.ts'
import { guardIsFalse } from './handler-invocation.ts'
import { type ObjectTurn, LiveObject, type LiveObjectParts } from './live-object.ts'
import { firstRowOf, keyRetentionMsOf } from './object-record.ts'
import { type ObjectOperation, operationsOf } from './operation-checks.ts'
import { alarmPrefixOf, readObject } from './rows.ts'
import { versionOf } from './object-state.ts'
import { checkReadable } from './stored-state.ts'
import { removeExpiredTransactions } from './transactions.ts'
import type { ObjectServeOptions, ServedObjects } from './object-types.ts'

/** An owner that takes longer continues to open the object, but does not hold up other alarms. */
const alarmAnswerMsMax = 1_000
const passOnAnswerMsMax = 5_000
/** How long alarms skip an object that could not be opened. A change of owners ends the pause early. */
const brokenMs = 60_000
const firstExpiryMs = 60_000
const expiryMs = 600_000

export type OwnerParts = Omit<LiveObjectParts, 'id' | 'path' | 'owned' | 'onEnded'>

/** @throws CardumenError `option-invalid`, `port-taken`, and what the engine throws. */
export async function serveObjects(
  owners: ObjectOwners,
  parts: OwnerParts,
  options: ObjectServeOptions,
): Promise<{ readonly served: ServedObjects; readonly closing: Signal }> {
  const { service, member } = parts
  checkServeOptions(parts, options)
  const version = versionOf(service)
  /** The refusals of the objects that this member is offering to others, by their ids. */
  const passing = new Map<string, CardumenError>()
  const active = new OwnedResources<OwnerOperations, ObjectRef, LiveObject>(owners, {
    ...options,
    version,
    create: async ({ id, object, newPath: path }) => {
      if (object === undefined || path === undefined) return undefined
      const row = await firstRowOf({ member, service, id, path })
      if (row === undefined) return undefined
      return {
        transaction: {
          conditions: [{ kind: 'absent', key: row.key }, resourceIs(object, { id, kind: 'object', path })],
          then: [{ kind: 'put', ...row }],
        },
        open: (owned, onEnded) =>
          LiveObject.open({ ...parts, id, path, owned, onEnded }, { ...row, revision: owned.revision }),
      }
    },
    check: async ({ id }) => {
      const row = await readObject(member.engine, id)
      if (row !== undefined) checkReadable(service, row)
    },
    open: async (ref, owned, onEnded) =>
      await LiveObject.open({ ...parts, id: ref.id, path: await pathOf(member.engine, ref), owned, onEnded }),
    // While two releases serve, an object that one of them cannot open goes to a member that can.
    onRefused: async (ref, error) => {
      if (ref.isPassedOn === true || !isCardumenError(error)) throw error
      let isServed = false
      if (error.code === 'state-newer') isServed = await owners.hasVersionAbove(version)
      else if (error.code === 'state-refused') {
        passing.set(ref.id, error)
        isServed = await wakeElsewhere(owners, version, ref).finally(() => passing.delete(ref.id))
      }
      // After `lease-lost`, the caller looks for the owner again.
      throw isServed ? new CardumenError('lease-lost', error.message) : error
    },
  })
  const holds = new Holds(member, active.closing)
  const operations = new Map(operationsOf(service).map((each) => [each.operation, each]))
  const traced = <Result>(operation: string, context: CallContext, work: (span?: Span) => Result): Result => {
    if (member.tracer === undefined) return work()
    const start = rpcSpan('server', service.name, operations.has(operation) ? operation : '_OTHER')
    const span = serverSpan(member.tracer, context, start)
    return within(span, () => work(span))
  }
  const served = await active.serve({
    call: ([id, object, operation, input, once, rights, newPath, run], context) => {
      checkAllowed(operations.get(operation), rights, once === null)
      const key = typeof once === 'string' ? once : undefined
      const number = typeof once === 'string' || once === null ? undefined : once
      return traced(operation, context, (span) =>
        active.use({ id, object, newPath }, (live) => live.call({ operation, input, key, run, number, context, span })),
      )
    },
    hold: ({ ref, token, mayWait }, context) => active.use(ref, (live) => holds.take(live, token, mayWait, context)),
    callHeld: async ({ token, rights, operation, input }, context) => {
      checkAllowed(operations.get(operation), rights, false)
      return await traced(operation, context, (span) =>
        holds.get(token).call({ operation, input, span }).catch(unlessGuarded),
      )
    },
    prepare: (token) => holds.get(token).change(),
    endHold: (token) => holds.end(token),
    wake: (ref) => {
      // Two members that offer each other the same object would otherwise wait for each other.
      const refusal = ref.isPassedOn === true ? passing.get(ref.id) : undefined
      if (refusal !== undefined) throw refusal
      return active.find(ref.id) === undefined && active.use(ref, () => true)
    },
    release: (id) => active.release(id),
    inspect: (id) => active.find(id)?.inspect(),
    skip: (id) => active.find(id)?.skip() ?? [],
    operations: () =>
      Object.fromEntries([...operations].map(([name, { reads, rights }]) => [name, { reads, right: rights }])),
  })
  wakeOnAlarms(owners, service.name, active.closing)
  expireKeys(owners, parts, active.closing)
  return {
    served: { close: (given) => served.close(given), [Symbol.asyncDispose]: () => served.close() },
    closing: active.closing,
  }
}

/** Asks one member at a time, because each holds the claim while it tries. */
async function wakeElsewhere(owners: ObjectOwners, ownVersion: number, ref: ObjectRef): Promise<boolean> {
  const { member } = owners
  for (const { address, version, isOverloaded, isUnreachable = false, client } of owners.offers()) {
    const takesObjects = version >= ownVersion && !isOverloaded && !isUnreachable && !member.isSilent(address)
    if (address === member.address || !takesObjects) continue
    const isTaken = await client.wake({ ...ref, isPassedOn: true }, { timeoutMs: passOnAnswerMsMax }).then(
      () => true,
      (error: unknown) => isCardumenError(error, 'lease-lost'),
    )
    if (isTaken) return true
  }
  return false
}

function unlessGuarded(error: unknown): undefined {
  if (error !== guardIsFalse) throw error
  return undefined
}

/** Checks the rights, and refuses a change sent as a read: without a key or number it could take effect twice. */
function checkAllowed(operation: ObjectOperation | undefined, held: number, isSentAsRead: boolean): void {
  if (operation === undefined) return
  const { rights, reads, refusal } = operation
  if (!hasRights(held, rights))
    throw new CardumenError(
      'right-missing',
      `${refusal.subject} needs the right ${rightsText(rights)}; you have ${rightsText(held)}.`,
    )
  if (isSentAsRead && !reads)
    throw new CardumenError(
      'option-invalid',
      `${refusal.subject} has "reads" in the caller's definition but not in the owner's; use the same one.`,
    )
}

/** The path is read under the claim, so that a late call cannot bring a destroyed object back. */
async function pathOf(engine: Engine, { id, object }: ObjectRef): Promise<string> {
  const row = await (object === undefined ? readObject(engine, id) : readResource(engine, object))
  if (row === undefined) throw new CardumenError('object-unknown', 'The object was destroyed.')
  return row.path
}

function checkServeOptions({ service, handlers }: OwnerParts, options: ObjectServeOptions): void {
  for (const operation of Object.keys(service.operations)) handlerOf(service, handlers, operation)
  checkOptionNames(`The server of ${service.name}, a service with state,`, options, ['idleMs', 'activeMax'])
  const { idleMs = 0, activeMax = 1 } = options
  checkNumber('idleMs', idleMs, { kind: 'duration', allowsInfinity: true })
  checkCount('activeMax', activeMax, 1, Infinity)
}

interface Holder {
  readonly caller: Address
  readonly object: LiveObject
  /** Undefined while the transaction waits for the object. */
  hold?: ObjectTurn
}

/**
 * The owner's side of transactions: which of them hold or wait for its objects.
 *
 * A hold may be taken away at any moment, because the engine refuses the commit of a transaction whose objects have
 * moved on. So it ends as soon as its caller dies or falls silent.
 */
class Holds {
  readonly #holders = new Map<string, Holder>()
  readonly #counts = new WeakMap<LiveObject, number>()

  constructor(member: Member, closing: Signal) {
    const stops = [
      member.left.add(({ address }) => this.#dropAllOf(address)),
      member.silence.add((address) => {
        if (member.isSilent(address)) this.#dropAllOf(address)
      }),
    ]
    for (const stop of stops) closing.addEventListener('abort', stop)
  }

  /**
   * Without `mayWait`, resolves to false rather than wait for another transaction. It always waits for ordinary calls.
   */
  async take(object: LiveObject, token: string, mayWait: boolean, { caller, signal }: CallContext): Promise<boolean> {
    const count = this.#counts.get(object) ?? 0
    if (count > 0 && !mayWait) return false
    const holder: Holder = { caller, object }
    this.#holders.set(token, holder)
    this.#counts.set(object, count + 1)
    try {
      holder.hold = await object.hold(signal)
    } catch (error) {
      this.#drop(token)
      throw error
    }
    if (this.#holders.has(token)) return true
    void holder.hold.release()
    throw holdLost()
  }

  /** @throws CardumenError `lease-lost`. */
  get(token: string): ObjectTurn {
    const hold = this.#holders.get(token)?.hold
    if (hold === undefined) throw holdLost()
    return hold
  }

  /** @throws CardumenError if the hold has not lasted until now. */
  end(token: string): void {
    try {
      this.get(token).check()
    } finally {
      this.#drop(token)
    }
  }

  #drop(token: string): void {
    const holder = this.#holders.get(token)
    if (holder === undefined) return
    this.#holders.delete(token)
    this.#counts.set(holder.object, (this.#counts.get(holder.object) ?? 1) - 1)
    void holder.hold?.release()
  }

  #dropAllOf(address: Address): void {
    for (const [token, { caller }] of this.#holders) if (caller === address) this.#drop(token)
  }
}

function holdLost(): CardumenError {
  return new CardumenError('lease-lost', 'An owner has lost contact with the transaction.')
}

/**
 * Wakes the objects of one service when their alarms are due; an active object rings its own. The oldest of the
 * service's owners does this. It writes nothing, so two wakers for a moment do no harm.
 *
 * Continues until the signal aborts.
 */
function wakeOnAlarms(owners: ObjectOwners, service: string, closing: Signal): void {
  const { member } = owners
  const broken = new Set<string>()

  const wake = async (id: string): Promise<boolean> => {
    if (broken.has(id)) return false
    try {
      return await owners.ask(id, 'An alarm', { timeoutMs: alarmAnswerMsMax }, (owner, options) =>
        owner.wake({ id }, options),
      )
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (!isTemporary(error)) {
        broken.add(id)
        if (broken.size === 1) member.clock.after(brokenMs, () => broken.clear(), { background: true })
      }
      return false
    }
  }

  const offer = async (ids: readonly string[]): Promise<number> =>
    (await Promise.all(ids.map(wake))).filter(Boolean).length
  const setIndexes = dutySetter((prefix, signal) =>
    new DueIndex(member, { task: 'ring alarms', prefix, signal, offer }).start(),
  )
  const review = (): void => {
    broken.clear()
    setIndexes(hasElder(owners) || closing.aborted || isWorkPaused(member) ? [] : [alarmPrefixOf(service)])
  }

  const unlisten = owners.changed.add(review)
  const unlistenToPause = onWorkPauseChanged(member, review)
  closing.addEventListener('abort', () => {
    unlisten()
    unlistenToPause()
    review()
  })
  review()
}

/** The oldest of the service's owners removes the keys that no later call or transaction does, until the signal aborts. */
function expireKeys(owners: ObjectOwners, parts: OwnerParts, closing: Signal): void {
  const { member, service } = parts
  const pass = async (): Promise<void> => {
    if (hasElder(owners)) return
    await removeExpiredTransactions(member)
    const retentionMs = keyRetentionMsOf(parts)
    if (retentionMs < Infinity) await sweepIdleAnswers(member, service.name, retentionMs, closing)
  }
  void member.periodic.repeat({
    firstAfterMs: firstExpiryMs,
    everyMs: expiryMs,
    signal: closing,
    pass: () => pass().catch(reportAs(member, 'remove the expired keys of objects', anyOutage)),
  })
}

function hasElder(owners: ObjectOwners): boolean {
  return owners.offers().some(({ address }) => incarnationOf(address) < incarnationOf(owners.member.address))
}
