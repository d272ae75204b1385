/**
 * Turns an algorithm, which knows its peers by name, into an ordinary machine, which knows lives by address.
 *
 * Drivers report crashes and restarts as `Notice` calls, late and in any order. The algorithm sees a clean sequence for
 * each peer instead: messages, `down`, `up`, messages.
 */
import { type Address, address, incarnation, incarnationOf, memberId, memberOf } from '../../base/identifiers.ts'
import type { Context, Effects, Input, Machine } from '../../base/machine.ts'
import { kindOf } from '../../simulator/explorer/choices.ts'
import { clonePlain } from '../../simulator/explorer/plain-data.ts'
import type { LabContext, LabEffects, LabInput, Setup } from './algorithm.ts'
import { dataText, fieldTexts } from './data-text.ts'
import { setupOf, type Variant } from './variant.ts'

export interface HostedState {
  readonly self: Address
  /** With a detector, the latest known life of each member; negated once it has ended. */
  readonly lives: Record<string, number>
  isStarted: boolean
  readonly inner: unknown
}

/** Calls of the driver. A first life needs `life starts` if the algorithm has a `start`. */
export type Notice =
  { readonly kind: 'life starts' } | { readonly kind: 'peer down' | 'peer up'; readonly peer: Address }

/** Outcomes for the driver, from `effects.note` and `effects.reached`. */
export interface Remark {
  readonly kind: 'note:' | 'reached:'
  readonly text: string
}

export function isNotice(call: unknown): call is Notice {
  const kind = kindOf(call)
  return kind === 'life starts' || kind === 'peer down' || kind === 'peer up'
}

export function isRemark(outcome: unknown): outcome is Remark {
  const kind = kindOf(outcome)
  return kind === 'note:' || kind === 'reached:'
}

type AnyInput = Input<unknown, unknown, unknown, unknown>
type AnyEffects = Effects<unknown, unknown, unknown, unknown>

/** The most messages that one input may cause a member to send to itself. */
const ownMessagesMax = 10_000

export class HostedMachine implements Machine<HostedState, unknown, unknown, unknown, unknown, unknown> {
  readonly name: string
  readonly #variant: Variant
  readonly #members: readonly string[]
  readonly #setups = new Map<Address, Setup>()

  constructor(variant: Variant, members: readonly string[]) {
    this.name = variant.algorithm.name
    this.#variant = variant
    this.#members = members
  }

  /** @param live - the lives that run when this one starts, including itself. */
  initial(self: Address, live: readonly Address[]): HostedState {
    const { algorithm } = this.#variant
    const known = algorithm.detector ? live : []
    const lives = Object.fromEntries(known.map((life) => [memberOf(life), incarnationOf(life)]))
    return { self, lives, isStarted: algorithm.start === undefined, inner: algorithm.initial(this.#setupOf(self)) }
  }

  step(state: HostedState, input: AnyInput, context: Context, effects: AnyEffects): void {
    new Step(this.#variant, this.#setupOf(state.self), state, context, effects).take(input)
  }

  inspect({ inner }: HostedState): string {
    return dataText(inner)
  }

  fieldsOf({ inner }: HostedState): Readonly<Record<string, string>> {
    return fieldTexts(inner)
  }

  #setupOf(life: Address): Setup {
    return this.#setups.getOrInsertComputed(life, () =>
      setupOf(this.#variant, this.#members, memberOf(life), incarnationOf(life)),
    )
  }
}

/** One step of the hosted machine, which may be several of the algorithm. */
class Step implements LabEffects<unknown, unknown, unknown, unknown> {
  readonly #algorithm: Variant['algorithm']
  readonly #state: HostedState
  readonly #context: LabContext
  readonly #effects: AnyEffects
  readonly #ownMessages: unknown[] = []

  constructor({ algorithm }: Variant, setup: Setup, state: HostedState, { now, random }: Context, effects: AnyEffects) {
    const { members, settings, bug, self, life, others, index } = setup
    const isUp = (member: string): boolean => !algorithm.detector || (state.lives[member] ?? 0) > 0
    const lifeOf = (member: string): number => Math.abs(state.lives[member] ?? 1)
    this.#algorithm = algorithm
    this.#state = state
    this.#context = { members, settings, bug, self, life, others, index, now, random, isUp, lifeOf }
    this.#effects = effects
  }

  take(input: AnyInput): void {
    if (input.kind === 'recovered') this.#feed(input)
    if (!this.#state.isStarted) {
      this.#state.isStarted = true
      this.#algorithm.start?.(this.#state.inner, this.#context, this)
      this.#feedOwnMessages()
    }
    if (input.kind === 'message') {
      if (!this.#algorithm.detector || this.#learn(input.from, true))
        this.#feed({ kind: 'message', from: memberOf(input.from), message: input.message })
    } else if (input.kind === 'call' && isNotice(input.call)) {
      if (input.call.kind !== 'life starts') this.#learn(input.call.peer, input.call.kind === 'peer up')
    } else if (input.kind !== 'recovered') this.#feed(input)
  }

  /** Takes in that a life has begun or ended. Returns whether it is believed to run. */
  #learn(life: Address, isRunning: boolean): boolean {
    const { lives } = this.#state
    const peer = memberOf(life)
    const number: number = incarnationOf(life)
    const known = lives[peer] ?? 0
    if (known === number && isRunning) return true
    if (known !== number && Math.abs(known) >= number) return false
    if (known > 0) {
      lives[peer] = -known
      this.#feed({ kind: 'down', peer })
    }
    lives[peer] = isRunning ? number : -number
    if (isRunning) this.#feed({ kind: 'up', peer })
    return isRunning
  }

  #feed(input: LabInput<unknown, unknown, unknown, unknown>): void {
    this.#algorithm.step(this.#state.inner, input, this.#context, this)
    if (this.#state.isStarted) this.#feedOwnMessages()
  }

  #feedOwnMessages(): void {
    const from = this.#context.self
    // The list grows while it is read.
    for (const message of this.#ownMessages)
      this.#algorithm.step(this.#state.inner, { kind: 'message', from, message }, this.#context, this)
    this.#ownMessages.length = 0
  }

  send(to: string | Iterable<string>, message: unknown): void {
    const { self, members } = this.#context
    for (const member of typeof to === 'string' ? [to] : to) {
      if (!members.includes(member)) throw new Error(`${self} sends to "${member}", which is not a member.`)
      const life = incarnation(Math.abs(this.#state.lives[member] ?? 1))
      if (member !== self) this.#effects.send(address(memberId(member), life), message)
      else if (this.#ownMessages.push(clonePlain(message)) > ownMessagesMax)
        throw new Error(`${self} sends messages to itself without end.`)
    }
  }

  setTimer(timer: unknown, delayMs: number): void {
    this.#effects.setTimer(timer, delayMs)
  }

  clearTimer(timer: unknown): void {
    this.#effects.clearTimer(timer)
  }

  persist(record: unknown): void {
    this.#effects.persist(record)
  }

  outcome(outcome: unknown): void {
    this.#effects.outcome(outcome)
  }

  note(text: string): void {
    this.outcome({ kind: 'note:', text } satisfies Remark)
  }

  reached(label: string): void {
    this.outcome({ kind: 'reached:', text: label } satisfies Remark)
  }
}
