/** One call of a durable function: it turns the function's requests into pending steps, and settles them when it is told to. */
import { randomBytes } from '@noble/hashes/utils.js'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { decode } from '../../../base/codec/codec.ts'
import { isGeneratorFunction } from '../../../base/generator-call.ts'
import { asError, messageOf, textOf } from '../../../base/thrown.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Crypto } from '../../../platform/crypto.ts'
import type { RunHistory, StepIdentity } from '../../../platform/journal.ts'
import { cancellationId, idOf } from './recorded-steps.ts'
import { FailedSteps } from './failed-steps.ts'
import { type Branch, type LiveContext, LiveSteps, type Outcome, type PendingStep } from './live-steps.ts'
import { PendingSteps } from './pending-steps.ts'
import { RaceTracker, trackerKey, unwatched, wrapRaces } from './races.ts'
import type { StandIns } from './rehearsal.ts'
import { Scopes } from './scopes.ts'
import type { KnownClasses } from './step-errors.ts'
import { StepLocations } from './step-locations.ts'
import { type Call, stepOver, type StepRequest } from './step-requests.ts'
import { currentRunOf, interceptRejectionsKey, sharedByCopies, type Step, stepOutputKey, withStep } from './step.ts'
import { tokenSecretBytes, tokenTextOf } from './token-text.ts'

export type DurableFunction = (...args: readonly unknown[]) => unknown
export type Returned = { readonly result: unknown } | { readonly error: unknown } | { readonly continuation: Call }

export interface CallThread extends KnownClasses {
  readonly clock: Clock
  /** For the secrets of tokens. Default: the host's Web Crypto. */
  readonly crypto?: Pick<Crypto, 'randomBytes'>
  /** Set in a rehearsal. */
  readonly standIns?: StandIns
  /** Lets a test replace what a step does. */
  intercept?(identity: StepIdentity, request: StepRequest): StepRequest
  /** Lets a test replace the body of a `step.map`. */
  mapBodyOf?(name: string): (() => unknown) | undefined
}

export interface Caller extends LiveContext {
  thread(): CallThread
  repeatsOf(id: string): number | undefined
  patched(name: string): boolean
  onAsked(step: PendingStep): void
}

/** A stored stack ends at this name (`run-ends.ts`). */
export function callDurableFunction(target: DurableFunction, input: Uint8Array): unknown {
  return target(...(decode(input.slice()) as unknown[]))
}

export class FunctionCall {
  readonly step: Step
  readonly live: LiveSteps
  readonly pending: PendingSteps
  readonly locations = new StepLocations<PendingStep>()
  readonly failed = new FailedSteps()
  returned: Returned | undefined
  askedCount = 0
  scopes: Scopes | undefined
  readonly #races = new RaceTracker()
  readonly #run: Step['run']
  readonly #caller: Caller
  #hasCausedRejection = false
  /** By the key that was chosen for a child, the id of the latest step that has called it. */
  #callsByKey: Map<string, string> | undefined

  constructor(history: RunHistory, caller: Caller) {
    this.#run = currentRunOf(history)
    this.#caller = caller
    this.live = new LiveSteps(history, caller)
    this.pending = new PendingSteps(this.live)
    this.step = this.#stepIn(undefined)
  }

  async call(target: DurableFunction, input: Uint8Array): Promise<void> {
    wrapRaces()
    try {
      if (isGeneratorFunction(target)) throw new TypeError('A generator cannot be a durable function.')
      this.onReturned({ result: await withStep(this.step, () => callDurableFunction(target, input)) })
    } catch (error) {
      this.onReturned({ error })
    }
  }

  onReturned(returned: Returned): void {
    this.returned ??= returned
    this.#caller.onChange()
  }

  /** The `step` of the function, or of one branch of a `step.all` or `step.race`. */
  #stepIn(branch: Branch | undefined): Step {
    const caller = this.#caller
    const prefix = branch?.prefix ?? ''
    return stepOver({
      [stepOutputKey]: caller.run,
      [trackerKey]: this.#races,
      run: this.#run,
      ask: (name, request) => this.#ask(prefix + name, request, branch),
      log: (...values) => caller.run.output.print('log', values.map(textOf).join(' '), undefined),
      onRefused: () => this.#expectRejections(),
      askedCount: () => this.askedCount,
      patched: (name) => caller.patched(name),
      mapBodyOf: (name) => caller.thread().mapBodyOf?.(prefix + name),
      openScope: (request) => {
        this.scopes ??= new Scopes(
          () => caller.onChange(),
          (error) => this.failed.onDropped(caller.errors.stepThatCaused(error)),
        )
        return this.scopes.open(request, branch, (inner, work) => withStep(this.#stepIn(inner), work))
      },
      drawToken: (lifeMs) => {
        const { clock, crypto = { randomBytes } } = caller.thread()
        return tokenTextOf(this.#run.key, clock.wallMs() + lifeMs, crypto.randomBytes(tokenSecretBytes))
      },
      continueAs: (continuation) => this.onReturned({ continuation }),
      exportNameOf: (target) => caller.thread().exportNameOf(target),
      encode: (value, subject) => this.live.encode(value, () => subject, 'no'),
    })
  }

  #ask(name: string, request: StepRequest, branch: Branch | undefined): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    if (this.scopes?.admits(branch, name) === false) return promise
    const position = { type: request.type, name, occurrence: this.locations.countOf(name) }
    const id = idOf(position)
    if ('key' in request) this.#useKey(request.key, request.type === 'call' ? id : undefined)
    const repeats = this.#caller.repeatsOf(id)
    const identity = repeats === undefined ? position : { ...position, repeats }
    const step: PendingStep = {
      id,
      identity,
      number: this.askedCount++,
      branch,
      request: this.#caller.thread().intercept?.(identity, request) ?? request,
      tracked: this.#races.onAsked(promise, identity, 'map' in request ? request.map : undefined),
      location: this.locations.locationOf(request.type === 'step' ? request.body : undefined),
      resolve,
      reject(error) {
        // The function may await the step later, or never.
        const { isUsed = false } = step.tracked.input
        void unwatched(() => promise.catch(() => undefined))
        step.tracked.input.isUsed = isUsed
        reject(error)
      },
      needsLength: 0,
      latest: undefined,
      isInherited: false,
      beganAtMs: undefined,
      cancellation: undefined,
      abortedCount: 0,
    }
    this.pending.set(id, step)
    branch?.lineage.forEach(({ steps }) => steps.add(step))
    this.failed.onAsked(this.locations.after)
    this.locations.onAsked(step)
    this.#caller.onAsked(step)
    return promise
  }

  /** The outcome of a child reaches only one step, and another start would discard it. */
  #useKey(key: string, callId: string | undefined): void {
    if (key === this.#run.key || this.pending.get(this.#callsByKey?.get(key) ?? '') !== undefined)
      throw new CardumenError(
        'run-exists',
        `The key "${key}" is that of this run, or of a child that it still awaits: choose another.`,
      )
    if (callId !== undefined) (this.#callsByKey ??= new Map()).set(key, callId)
  }

  settle(step: PendingStep, outcome: Outcome): void {
    const { kind, value } = outcome
    this.pending.onDelivered(step, outcome, this.askedCount)
    this.locations.after = step.id
    this.#races.onOutcome(step.tracked)
    // Decoded byte arrays are views, through which the function could change a record that has not been sent yet.
    const decoded = decode(value.slice())
    const { standIns } = this.#caller.thread()
    if (kind === 'failed' || standIns !== undefined) this.#expectRejections()
    if (kind === 'done') {
      this.failed.onDone(step, this.askedCount)
      return step.resolve(standIns === undefined ? decoded : standIns.resultOf(step, decoded))
    }
    this.failed.onFailed(step, this.askedCount, this.returned !== undefined, this.pending.isStraggler(step))
    step.reject(this.#caller.errors.revive(decoded, step.identity))
  }

  cancel(error: Error): void {
    const steps = [...this.pending.values()]
    this.pending.clear()
    for (const { branch } of steps) branch?.lineage.forEach((each) => each.steps.clear())
    this.locations.after = cancellationId
    this.#races.onOutcome()
    this.scopes?.onCancelled(steps, undefined, error)
    this.#expectRejections()
    for (const step of steps) step.reject(error)
  }

  #expectRejections(): void {
    this.#hasCausedRejection = true
    sharedByCopies[interceptRejectionsKey]?.()
  }

  /** What an unhandled rejection between the steps means for the run. `foreign`: no step or stand-in can have caused it. */
  judgeRejection(reason: unknown): Error | 'foreign' | 'expected' {
    if (!this.#hasCausedRejection) return 'foreign'
    const source = this.#caller.errors.stepThatCaused(reason) ?? (reason as object)
    if (this.#caller.thread().standIns !== undefined || this.pending.cancelled?.has(source) === true) return 'expected'
    const message = `A promise was rejected and not handled: ${messageOf(reason)}`
    return new CardumenError('handler-failed', message, { executed: 'yes', cause: asError(reason) })
  }
}
