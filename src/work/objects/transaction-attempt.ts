/**
 * One run of a transaction's function. It holds each object from its first call to the end (two-phase locking), and the
 * owners run its calls on copies.
 *
 * An attempt waits for other transactions only in the order of the objects' ids, so there is no deadlock. If it needs
 * an object out of that order and the object is taken, the attempt ends. The next attempt begins by queueing, in order,
 * for all objects seen so far.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { unlessPrinted } from '../../base/logged.ts'
import { signalSource } from '../../base/signal.ts'
import { anyOutage, isTemporary } from '../../base/temporary-errors.ts'
import { optionsUnder } from '../../kernel/calls/call-spans.ts'
import type { Member } from '../../kernel/member.ts'
import { type Client, clientOf, type ObjectService, type Operations } from '../../kernel/service.ts'
import { rpcSpan, within } from '../../platform/tracer.ts'
import { type RunChange, together } from '../runs/client.ts'
import { checkTarget, type Resources, type ResourceTarget } from '../../core/naming/resources/client.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import { type ObjectOwners, type OwnerOperations, refOf } from './interface.ts'
import { checkHasState, type ObjectOperation, operationsOf, resultOf } from './operation-checks.ts'
import type { TransactionClient } from './object-types.ts'
import { type MadeCall, madeCallOf, recordedError } from './transaction-calls.ts'
import type { AttemptQueue } from './waiting-calls.ts'

/** Each object takes two of the engine's conditions. This many also fit etcd's default limit. */
const objectsPerTransactionMax = 50
/** The error is shared, because a stack trace for each transaction would be costly. */
const over = new CardumenError('closed', 'The transaction has ended; await each of its calls inside its function.')

export interface AttemptParts {
  readonly member: Pick<Member, 'tracer' | 'background'>
  readonly resources: Resources
  readonly queue: AttemptQueue
  ownersOf(service: string): ObjectOwners
  /** Each token is unique in the system. */
  drawToken(): string
}

export interface Participant {
  readonly service: ObjectService
  readonly resource: Resource
}

interface Held extends Participant {
  readonly owner: Client<OwnerOperations>
  readonly token: string
}

export class TransactionAttempt {
  /** The objects that the function has asked for, by id. */
  readonly used = new Map<string, Participant>()
  /** The calls that the function has made. Set if the transaction has a key. */
  calls: MadeCall[] | undefined
  /** Why this attempt cannot commit, even if the function has caught the error. */
  failure: CardumenError | undefined
  /** The object that the attempt is waiting for. */
  awaited: Participant | undefined
  /** Whether it is waiting for other attempts of this member to end. */
  isQueued = false
  readonly #parts: AttemptParts
  readonly #held = new Map<string, Held>()
  readonly #ending = signalSource()
  readonly #options = { signal: this.#ending.signal, timeoutMs: Infinity }
  #lastCall: Promise<unknown> = Promise.resolve()
  #unanswered = 0
  #takesCalls = true
  #released: Promise<unknown> | undefined

  constructor(parts: AttemptParts) {
    this.#parts = parts
  }

  /** What the next attempt should hold from its start. */
  get expected(): Participant[] {
    const all = new Map<string, Participant>([...this.used, ...this.#held])
    return [...all.values()].slice(0, objectsPerTransactionMax)
  }

  /** Waits in each object's queue, and then holds these objects. */
  async begin(participants: readonly Participant[]): Promise<void> {
    this.isQueued = true
    await this.#parts.queue.enter(this.#ending.signal)
    this.isQueued = false
    this.#checkMayContinue()
    for (const each of participants.toSorted((left, right) => (left.resource.id < right.resource.id ? -1 : 1)))
      await this.#hold(each)
  }

  open<Ops extends Operations>(service: ObjectService<Ops>, target: ResourceTarget): TransactionClient<Ops> {
    checkHasState(service)
    checkTarget(target, 'object')
    const functions = operationsOf(service).map((operation) => {
      const send = async (argument: unknown, options?: unknown): Promise<unknown> => {
        if (typeof options === 'object')
          throw new CardumenError(
            'option-invalid',
            `${operation.refusal.subject} takes no options in a transaction; pass them to system.transaction.`,
          )
        const input = encode(argument)
        const made = this.calls && madeCallOf(target, operation, input)
        if (made !== undefined) this.calls?.push(made)
        try {
          return await this.#inOrder(() => this.#call(service, target, operation, input, made))
        } catch (error) {
          throw made === undefined ? error : recordedError(made, error)
        }
      }
      const call = (argument: unknown, options?: unknown): Promise<unknown> => {
        const isInTime = this.#takesCalls
        const answer: Promise<unknown> = send(argument, options).catch((error: unknown) => {
          // A failed attempt rejects all its calls, which must not count as unhandled: the transaction reports it.
          if (this.failure !== undefined || (isInTime && this.#ending.signal.aborted)) answer.catch(() => undefined)
          throw error
        })
        return answer
      }
      return [operation.operation, unlessPrinted(operation.operation, call)] as const
    })
    return clientOf(service, functions) as TransactionClient<Ops>
  }

  /** Collects the writes of all objects, under their owners' fences. */
  async prepare(): Promise<RunChange> {
    this.#takesCalls = false
    this.#checkMayContinue()
    if (this.#unanswered > 0)
      throw new CardumenError(
        'not-durable',
        'The function of a transaction returned before all its calls were answered, so nothing was committed. Await each call.',
      )
    const held = [...this.#held.values()].filter(({ resource }) => this.used.has(resource.id))
    const changes = await Promise.all(held.map(({ owner, token }) => this.#vital(owner.prepare(token, this.#options))))
    const keys = changes.flatMap(({ runs = [] }) => runs.map(({ key }) => key))
    const twice = keys.find((key, index) => keys.indexOf(key) !== index)
    if (twice !== undefined)
      throw new CardumenError(
        'run-exists',
        `Two objects of the transaction start the run ${twice}; give each its own key.`,
      )
    return together(...changes)
  }

  /** Frees the objects. When it resolves, `failure` is set if one of them had been lost before. */
  release(): Promise<unknown> {
    this.#ending.abort(over)
    return (this.#released ??= Promise.all(
      [...this.#held.values()].map(({ owner, token }) =>
        owner.endHold(token).catch((error: unknown) => this.#onError(error)),
      ),
    ))
  }

  #inOrder(call: () => Promise<unknown>): Promise<unknown> {
    if (!this.#takesCalls) throw over
    this.#unanswered++
    const answer = this.#lastCall.then(call).finally(() => this.#unanswered--)
    this.#lastCall = answer.catch(() => undefined)
    return answer
  }

  async #call(
    service: ObjectService,
    target: ResourceTarget,
    use: ObjectOperation,
    input: Uint8Array,
    made: MadeCall | undefined,
  ): Promise<unknown> {
    this.#checkMayContinue()
    const { resources } = this.#parts
    const resource =
      resources.cached(target, 'object', use) ?? (await resources.open(target, 'object', use, this.#options))
    this.used.set(resource.id, { service, resource })
    if (made !== undefined) made.id = resource.id
    if (this.used.size > objectsPerTransactionMax) {
      this.failure = new CardumenError(
        'transaction-too-large',
        `A transaction can use at most ${objectsPerTransactionMax} objects, and ${resource.path} is one more; split it.`,
      )
      throw this.failure
    }
    const { owner, token, service: actual } = this.#held.get(resource.id) ?? (await this.#hold({ service, resource }))
    if (actual.name !== service.name)
      throw new CardumenError(
        'wrong-kind',
        `${resource.path} is an object of the service ${actual.name}, not of ${service.name}.`,
      )
    const request = { token, operation: use.operation, input, rights: resource.rights }
    const span = this.#parts.member.tracer?.start(
      rpcSpan('client', service.name, use.operation, { 'cardumen.target': resource.path }),
    )
    const result = await this.#vital(
      span === undefined
        ? owner.callHeld(request, this.#options)
        : within(span, () => owner.callHeld(request, optionsUnder(span, this.#options))),
    )
    if (made !== undefined) made.result = result
    if (result !== undefined) return resultOf(use, result)
    this.failure = new CardumenError('try-again', `The guard of ${use.operation} of ${resource.path} did not hold.`)
    throw this.failure
  }

  async #hold({ service, resource }: Participant): Promise<Held> {
    const { id, path } = resource
    const owners = this.#parts.ownersOf(service.name)
    const ref = refOf(owners, resource)
    const mayWait = [...this.#held.keys()].every((other) => other < id)
    const ask = async (owner: Client<OwnerOperations>): Promise<Held | undefined> => {
      const held = { service, resource, owner, token: this.#parts.drawToken() }
      try {
        if (!(await owner.hold({ ref, token: held.token, mayWait }, this.#options))) return undefined
        this.#checkMayContinue()
      } catch (error) {
        owner.endHold(held.token).catch(reportAs(this.#parts.member, 'end the hold of a transaction', anyOutage))
        throw error
      }
      this.#held.set(id, held)
      return held
    }
    this.awaited = { service, resource }
    try {
      const held = await this.#vital(owners.ask(id, path, this.#options, ask))
      if (held !== undefined) return held
    } catch (error) {
      this.used.delete(id)
      throw error
    } finally {
      this.awaited = undefined
    }
    this.failure = new CardumenError('try-again', `Another transaction was using ${path}.`)
    throw this.failure
  }

  /** Awaits a call to an owner. A temporary failure or a cancellation fails the whole attempt; a refusal does not. */
  async #vital<Answer>(call: Promise<Answer>): Promise<Answer> {
    try {
      return await call
    } catch (error) {
      if (!this.#ending.signal.aborted) this.#onError(error)
      throw error
    }
  }

  #onError(error: unknown): void {
    if (isCardumenError(error) && (isTemporary(error) || error.code === 'cancelled'))
      this.failure ??= restated(error, { executed: 'no' })
  }

  #checkMayContinue(): void {
    if (this.#ending.signal.aborted) throw over
    if (this.failure !== undefined) throw this.failure
  }
}
