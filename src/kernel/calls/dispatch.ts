/**
 * The server's side of the kernel: passes a delivered request to its handler and sends the result back.
 *
 * Before any code of the program runs, it checks capability and operation (`served-service.ts`), then the input's
 * schema. Each refusal has a code and says that nothing ran. A handler's error is sent back with its stack as
 * `handler-failed`, whatever code it has, because that code is not about this call. The rpc protocol is told exactly
 * once for each delivered call that its handler has ended. A broken invariant is never sent to a caller: it stops the
 * member.
 */
import { holdSource } from '../../base/held-source.ts'
import type { CallScope } from '../../platform/call-scope.ts'
import type { Clock } from '../../platform/clock.ts'
import { BrokenInvariant } from '../../base/assert.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { Address, Port } from '../../base/identifiers.ts'
import { fieldOf, isInstance, isThenable } from '../../base/thrown.ts'
import type { Call, Outcome } from '../../protocols/rpc/messages.ts'
import { decode, encodeWithin } from '../../base/codec/codec.ts'
import { type Refusals, RefusedCapability } from '../capabilities/refusals.ts'
import { checked, type Refusal, refused } from '../../base/schema-check.ts'
import type { ClosingTime } from '../closing-time.ts'
import type { OperationDefinition } from '../service.ts'
import { UnknownObject } from '../standard/standard-objects.ts'
import type { LeaseGuard } from '../lease-guard.ts'
import { bodyBytesMax } from './call-binding.ts'
import { ServedCall } from './call-context.ts'
import { CallMeter } from './call-meter.ts'
import { encodeError, encodeThrown } from './errors-on-the-wire.ts'
import type { Callers, ServedOperation, ServedService, Target } from './served-service.ts'
import { StreamPump } from './stream-pump.ts'
import { StreamShare } from './stream-share.ts'

export const defaultConcurrency = 256
export const defaultMailbox = 1_024
const nothing = new Uint8Array(0)

type Delivered = Extract<Outcome, { kind: 'deliver' }>

export interface DispatchOptions {
  readonly clock: Clock
  /** Without it, refusals are not counted and no member is throttled. */
  readonly refusals?: Pick<Refusals, 'onRefused' | 'mayVerify'>
  /** The public key that a member has proved; undefined if it is not known. */
  publicKeyOf(caller: Address): Uint8Array | undefined
  /** Whether many messages wait to be sent to the caller. Default: never. */
  isBackedUp?(caller: Address): boolean
  /** Whether the caller of a running call reads a stream. Without it, every caller is taken to expect what it gets. */
  readsStream?(caller: Address, slot: number): boolean
  /** Receives the operations that were still running when the time limit of a close expired. */
  onLate?(operations: readonly string[]): void
  /**
   * Finds the call whose handler is running. Without it, a handler that closes its own server is recognised only before
   * its first `await`.
   */
  readonly scope?: CallScope | undefined
  /** Without it, a handler that has begun may always answer. */
  readonly leaseGuard?: Pick<LeaseGuard, 'isHeld'> | undefined
  submit(call: Call): void
  /** Stops the member after a broken invariant that no caller can catch. */
  onBroken(error: BrokenInvariant): void
}

class Running {
  readonly context: ServedCall
  readonly port: Port
  readonly startMs: number
  /** See `CallMeter.weightOf`. */
  readonly weight: number
  /** Set once the call was admitted. */
  operation: ServedOperation | undefined
  /** The caller has been answered; later results of the handler are ignored. */
  isAnswered = false
  /** Tells a waiting close that it need not wait for this handler any more. */
  onSettled: (() => void) | undefined
  /** A close does not wait for it: its caller is gone, or its handler waits for the close. */
  isExcused = false
  /** The handler was called, so any failure from now on counts as executed. */
  hasBegun = false
  /** For a program's handler of a kept identity: whether this member has owned it since the handler began. */
  ownership: 'held' | 'lapsed' | undefined
  pump: StreamPump | undefined

  constructor(context: ServedCall, port: Port, startMs: number, weight: number) {
    this.context = context
    this.startMs = startMs
    this.weight = weight
    this.port = port
  }
}

export class Dispatch {
  readonly meter: CallMeter
  /** The live members that have called a service which is not auxiliary. */
  readonly clients: Set<Address> = new Set()
  readonly #options: DispatchOptions
  readonly #callers: Callers
  readonly #scope: CallScope
  readonly #services = new Map<Port, ServedService>()
  /** Running handlers by caller, then by slot. Bounded by the slots that the rpc protocol allows. */
  readonly #running = new Map<Address, (Running | undefined)[]>()
  /** Stream quotas of the callers that have opened a stream. */
  readonly #streamShares = new Map<Address, StreamShare>()

  constructor(options: DispatchOptions) {
    this.#options = options
    this.meter = new CallMeter(options.clock)
    this.#scope = options.scope ?? scopeOfTurn()
    this.#callers = {
      publicKeyOf: (caller) => options.publicKeyOf(caller),
      mayVerify: (caller) => options.refusals?.mayVerify(caller) ?? true,
    }
  }

  add(service: ServedService, options: { readonly concurrency: number; readonly mailboxMax: number }): void {
    this.#services.set(service.port, service)
    this.#options.submit({ kind: 'listen', port: service.port, ...options })
  }

  remove(service: ServedService): void {
    this.#options.submit({ kind: 'deafen', port: service.port })
    this.#services.delete(service.port)
  }

  services(): readonly ServedService[] {
    return [...this.#services.values()]
  }

  /** Starts no further handlers: calls wait in the mailbox until the service is removed. */
  pause(service: ServedService, mailboxMax: number): void {
    this.#options.submit({ kind: 'listen', port: service.port, concurrency: 0, mailboxMax })
  }

  /** A close requested by a handler does not wait for that handler, because it may itself be waiting for the close. */
  excuseCaller(): void {
    const running = this.#current()
    if (running !== undefined) excuse(running)
  }

  /**
   * Returns a function that counts the handlers which a move of the service does not wait for: endless streams, and the
   * handler that is asking now.
   */
  sparedByMove({ port }: ServedService): () => number {
    const asking = this.#current()
    const isSpared = (each: Pick<Running, 'operation'>): boolean =>
      each === asking || each.operation?.definition.endless === true
    return () => this.handlers().filter((each) => each.port === port && isSpared(each)).length
  }

  interruptEndless({ port }: ServedService): void {
    for (const running of this.#awaited(port)) if (running.operation?.definition.endless) this.#interrupt(running)
  }

  #current(): Running | undefined {
    const call = this.#scope.current()
    return call instanceof ServedCall ? this.#find(call) : undefined
  }

  /**
   * Waits for the running handlers of a paused service until they have ended or the time is up; endless streams are
   * interrupted at once. Handlers that are still running then may finish as long as the member stays.
   */
  async drain({ port }: ServedService, time: ClosingTime): Promise<void> {
    const ended: Promise<void>[] = []
    for (const running of this.#awaited(port)) {
      if (running.operation?.definition.endless === true) this.#interrupt(running)
      else ended.push(new Promise((resolve) => (running.onSettled = resolve)))
    }
    if (!(await time.allows(Promise.all(ended)))) this.#tellLate(this.#awaited(port))
  }

  handlers(): readonly Pick<Running, 'context' | 'port' | 'operation'>[] {
    return [...this.#running.values()].flat().filter((running) => running !== undefined)
  }

  /** Operations of the running handlers, one entry for each call. */
  operationsRunning(): readonly string[] {
    return this.handlers().flatMap(({ operation }) => operation?.refusal.subject ?? [])
  }

  /** The member is leaving: tells every caller that still waits for a handler. */
  interruptAll(): void {
    this.#tellLate(this.#awaited())
    for (const slots of this.#running.values()) for (const running of slots) if (running) this.#interrupt(running)
  }

  /**
   * Another member may soon serve the kept identities: aborts their handlers, whose results then no longer count.
   * Cardumen's own handlers continue, because the engine refuses the writes of a former owner.
   */
  disown(): void {
    for (const running of [...this.#running.values()].flat()) {
      if (running?.ownership !== 'held') continue
      running.ownership = 'lapsed'
      running.context.abort()
      running.pump?.stop()
    }
  }

  /** Also asks the clock, because after a pause a handler can continue before any timer fires. */
  #isDisowned(running: Running): boolean {
    if (running.ownership === 'held' && this.#options.leaseGuard?.isHeld() === false) this.disown()
    return running.ownership === 'lapsed'
  }

  /** Reports each late handler only once. */
  #tellLate(late: readonly Running[]): void {
    for (const running of late) running.isExcused = true
    if (late.length > 0) this.#options.onLate?.(late.map(({ operation }) => operation?.refusal.subject ?? 'a call'))
  }

  /** Drops all calls of a peer that is gone. */
  forget(caller: Address): void {
    for (const running of this.#running.get(caller) ?? []) if (running !== undefined) excuse(running)
    this.#running.delete(caller)
    this.#streamShares.delete(caller)
    this.clients.delete(caller)
  }

  onDeliver(request: Delivered): void {
    const { clock } = this.#options
    const nowMs = clock.now()
    const context = new ServedCall(request, request.deadline, clock, nowMs)
    const running = new Running(context, request.port, nowMs, this.meter.weightOf(nowMs))
    this.#remember(running)
    try {
      this.#run(running, request)
    } catch (error) {
      this.#failed(running, error)
    }
  }

  onAbort(outcome: Extract<Outcome, { kind: 'abort' }>): void {
    const running = this.#find(outcome)
    if (running === undefined) return
    running.context.abort()
    excuse(running)
    running.pump?.stop()
  }

  onPull(outcome: Extract<Outcome, { kind: 'pull' }>): void {
    const running = this.#find(outcome)
    const { pump } = running ?? {}
    if (running !== undefined && pump !== undefined) this.#scope.run(running.context, () => pump.pull(outcome.count))
  }

  #run(running: Running, request: Delivered): void {
    const service = this.#services.get(request.port)
    if (service === undefined || !service.isOurs()) {
      throw new CardumenError('address-unknown', 'This member no longer serves the object.')
    }
    const target = this.#admit(service, request)
    if (!service.isAuxiliary) this.clients.add(request.caller)
    running.context.admitted(target, service)
    const { asStream } = target.operation
    const mayStream = asStream !== undefined || target.operation.definition.stream === true
    const readsStream = mayStream ? this.#options.readsStream?.(request.caller, request.slot) : undefined
    running.operation = asStream !== undefined && readsStream === true ? asStream : target.operation
    const { definition, handler, refusal } = running.operation
    if (definition.stream === true && readsStream === false) throw unreadStream(refusal.subject)
    if (service.identity.keptAs !== undefined && !target.operation.speaksForItself) running.ownership = 'held'
    const input = definition.raw === true ? request.body : readInput(request.body, refusal)
    const result = checked(definition.raw === true ? undefined : definition.input, input, refusal, (accepted) => {
      running.hasBegun = true
      return this.#scope.run(running.context, handler, accepted, running.context)
    })
    if (definition.stream === true) return this.#startPump(running, definition, result)
    if (isThenable(result)) {
      // A thenable that is not a promise could call back twice.
      Promise.resolve(result).then(
        (value) => this.#unawaited(() => this.#succeeded(running, definition, value)),
        (error: unknown) => this.#unawaited(() => this.#failed(running, error)),
      )
    } else this.#succeeded(running, definition, result)
  }

  #admit(service: ServedService, { selector, caller }: Delivered): Target {
    try {
      return service.admit(selector, caller, this.#callers)
    } catch (error) {
      if (error instanceof RefusedCapability) this.#options.refusals?.onRefused(caller, error.reason)
      throw error
    }
  }

  /** The credit for the first items arrives by `pull`, right after the delivery. */
  #startPump(running: Running, definition: OperationDefinition, result: unknown): void {
    const iterable = isThenable(result) ? fromPromise(result) : result
    if (!isAsyncIterable(iterable)) return this.#refuse(running, notAStream())
    const share = this.#streamShareOf(running.context.caller)
    const takeSlot = (): Promise<void> | undefined => share.take()
    running.pump = new StreamPump(heldResult(iterable), takeSlot, {
      onItem: (value) => share.onSent(this.#send(running, definition, value)),
      onEnd: () => this.#reply(running, 'ok', nothing),
      onError: (error) => this.#failed(running, error),
      onStopped: () =>
        this.#refuse(running, new CardumenError('cancelled', 'The caller cancelled the stream.', { executed: 'yes' })),
      onBroken: (error) => this.#options.onBroken(error),
    })
  }

  #streamShareOf(caller: Address): StreamShare {
    const known = this.#streamShares.get(caller)
    if (known !== undefined) return known
    const share = new StreamShare(this.#options.clock, () => this.#options.isBackedUp?.(caller) ?? false)
    this.#streamShares.set(caller, share)
    return share
  }

  /** Returns the size of the item in bytes. */
  #send(running: Running, definition: OperationDefinition, value: unknown): number {
    if (this.#isDisowned(running)) throw disowned()
    const { caller, slot, sequence } = running.context
    const body = encodeResult(definition, value)
    this.#options.submit({ kind: 'item', caller, slot, sequence, body })
    return body.length
  }

  #succeeded(running: Running, definition: OperationDefinition, value: unknown): void {
    let body: Uint8Array
    try {
      body = encodeResult(definition, value)
    } catch (error) {
      return this.#failed(running, error)
    }
    this.#reply(running, 'ok', body)
  }

  #failed(running: Running, error: unknown): void {
    if (isInstance(error, BrokenInvariant)) throw error
    if (isInstance(error, UnfitResult)) return this.#refuse(running, error.refusal)
    const isTheHandlers =
      running.hasBegun && running.operation?.speaksForItself !== true && !isInstance(error, UnknownObject)
    if (!running.hasBegun && isCardumenError(error, 'input-refused')) {
      this.#options.refusals?.onRefused(running.context.caller, 'input')
    }
    this.#reply(running, 'failed', isTheHandlers ? encodeThrown(error) : encodeError(error))
  }

  /**
   * Runs what follows an asynchronous handler. No caller awaits that, so a broken invariant is reported instead of
   * thrown.
   */
  #unawaited(run: () => void): void {
    try {
      run()
    } catch (error) {
      if (!isInstance(error, BrokenInvariant)) throw error
      this.#options.onBroken(error)
    }
  }

  #refuse(running: Running, error: CardumenError): void {
    this.#reply(running, 'failed', encodeError(error))
  }

  /** Answers the caller now; later results of the handler are ignored. */
  #interrupt(running: Running): void {
    running.context.abort()
    running.pump?.stop()
    this.#reply(running, 'interrupted', nothing)
  }

  /** Handlers that a close waits for, of one port or of all. */
  #awaited(port?: Port): readonly Running[] {
    const all = [...this.#running.values()].flat().filter((running) => running !== undefined)
    return all.filter((running) => !running.isExcused && running.port === (port ?? running.port))
  }

  #reply(running: Running, status: 'ok' | 'failed' | 'interrupted', body: Uint8Array): void {
    if (running.isAnswered) return
    if (this.#isDisowned(running)) {
      running.ownership = undefined
      return this.#refuse(running, disowned())
    }
    running.isAnswered = true
    this.#count(running, status)
    running.onSettled?.()
    running.context.end()
    const { caller, slot, sequence } = running.context
    const slots = this.#running.get(caller)
    if (slots?.[slot] === running) slots[slot] = undefined
    this.#options.submit({ kind: 'reply', caller, slot, sequence, port: running.port, status, body })
  }

  /** A stream lasts as long as its reader wants, so it is not timed, and it has not failed if it was stopped. */
  #count({ port, pump, isExcused, startMs, weight }: Running, status: 'ok' | 'failed' | 'interrupted'): void {
    if (pump === undefined) this.meter.onAnswered(port, status !== 'ok', startMs, weight)
    else this.meter.onAnswered(port, status === 'failed' && !isExcused, startMs, 0)
  }

  #remember(running: Running): void {
    const { caller, slot } = running.context
    let slots = this.#running.get(caller)
    if (slots === undefined) {
      slots = []
      this.#running.set(caller, slots)
    }
    while (slots.length < slot) slots.push(undefined)
    slots[slot] = running
  }

  #find(of: { readonly caller: Address; readonly slot: number; readonly sequence: number }): Running | undefined {
    const running = this.#running.get(of.caller)?.[of.slot]
    return running?.context.sequence === of.sequence ? running : undefined
  }
}

function excuse(running: Running): void {
  running.isExcused = true
  running.onSettled?.()
}

function readInput(body: Uint8Array, refusal: Refusal): unknown {
  try {
    return decode(body)
  } catch (cause) {
    throw refused(refusal, 'it cannot be read', cause)
  }
}

/** The handler has run, but its result cannot be sent. */
class UnfitResult extends Error {
  readonly refusal: CardumenError

  constructor(error: CardumenError) {
    super(error.message)
    this.refusal = restated(error, { executed: 'yes' })
  }
}

/** @throws UnfitResult */
function encodeResult(definition: OperationDefinition, value: unknown): Uint8Array {
  try {
    const body = definition.raw === true ? rawResult(value) : encodeWithin(value, bodyBytesMax)
    if (body !== undefined && body.length <= bodyBytesMax) return body
    throw new CardumenError('too-large', `The result is over the limit of ${bodyBytesMax} bytes.`)
  } catch (error) {
    throw isCardumenError(error) ? new UnfitResult(error) : error
  }
}

function rawResult(value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return value
  throw new CardumenError('cannot-travel', 'The handler of a raw operation must return a Uint8Array.')
}

function disowned(): CardumenError {
  const message =
    'The server could not renew its lease during the call and may have been replaced; the call may have run.'
  return new CardumenError('lease-lost', message, { executed: 'unknown' })
}

/** A plain call gives a stream no credit, and would wait until its deadline. */
function unreadStream(subject: string): CardumenError {
  return new CardumenError('input-refused', `${subject} returns a stream, but was called for one result.`, {
    executed: 'no',
    hint: 'Add "stream: true" in the caller\'s definition, or --stream for "cardumen call".',
  })
}

function notAStream(): CardumenError {
  return new CardumenError('output-refused', 'The handler of a stream must return an async iterable.', {
    executed: 'yes',
  })
}

async function* fromPromise(promise: PromiseLike<unknown>): AsyncGenerator<unknown> {
  const iterable = await promise
  if (!isAsyncIterable(iterable)) throw new UnfitResult(notAStream())
  yield* heldResult(iterable)
}

/** A generator is made for its call, and need not pay for a hold. A stream may have had another reader. */
function heldResult(iterable: AsyncIterable<unknown>): AsyncIterable<unknown> {
  if ('next' in iterable) return iterable
  return holdSource(iterable, { subject: 'The stream that the handler returned', isShareable: true }).source
}

function isAsyncIterable(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && typeof fieldOf(value, Symbol.asyncIterator) === 'function'
}

/** A call scope without platform support: it knows the current call only until the handler's first `await`. */
function scopeOfTurn(): CallScope {
  let current: object | undefined
  return {
    run: (call, work, ...given) => {
      const before = current
      current = call
      try {
        return work(...given)
      } finally {
        current = before
      }
    },
    current: () => current,
  }
}
