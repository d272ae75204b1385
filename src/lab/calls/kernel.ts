/**
 * What lies under the programs of `remote-call`: the machines of production for calls and for locating ports.
 *
 * They know lives by address, so this translates from and to names. Their messages, timers and outcomes have different
 * kinds and need no tags. The planted bugs are here too, because those machines have no switches for them.
 */
import { type Address, address, incarnation, memberId, memberOf, type Port, port } from '../../base/identifiers.ts'
import type { Effects } from '../../base/machine.ts'
import { locate } from '../../protocols/locate/locate.ts'
import type * as finding from '../../protocols/locate/messages.ts'
import * as locateState from '../../protocols/locate/state.ts'
import type * as calling from '../../protocols/rpc/messages.ts'
import { defaultLimits } from '../../protocols/rpc/state.ts'
import { numberedBody } from '../../simulator/runs/call-links.ts'
import type { LabContext, LabEffects, Setup } from '../protocol/algorithm.ts'
import type { Outcome, Settings } from './problem.ts'
import * as calls from './rpc-in-form.ts'

export interface KernelState {
  readonly calls: calls.State
  readonly locations: locateState.State
}

export type Message = calling.Message | finding.Message
export type KernelTimer = calling.Timer | finding.Timer
export type KernelEvent = calling.Outcome | finding.Outcome

export const servicePort = port('0123456789abcdef0123456789abcdef')
export const namesPort = port('fedcba9876543210fedcba9876543210')

/** The times are short, so that a run reaches them. */
const limits = {
  ...defaultLimits,
  enquireAfterMs: 40,
  enquireMsMax: 320,
  backOffMaxMs: 80,
  cancelGraceMs: 30,
  acknowledgeAfterMs: 60,
  wakeGrainMs: 1,
}

export function initialKernel({ self, life, settings: { reliability, buffering } }: Setup<Settings>): KernelState {
  const own = address(memberId(self), incarnation(life))
  return {
    calls: calls.initialState(own, life, limits, { reliability, buffering, holdMs: 4 }),
    locations: locateState.initialState(own, [], { ...locateState.defaultLimits, roundMs: 10 }),
  }
}

/** Lasts for one step. The body of every request and reply is one number. */
export class Kernel<Timer> {
  /** What the machines have reported. The program handles it when their step has ended. */
  readonly events: KernelEvent[] = []
  readonly context: LabContext<Settings>
  readonly effects: LabEffects<Message, Timer | KernelTimer, Outcome>
  readonly #state: KernelState
  readonly #sink: Effects<Message, KernelTimer, KernelEvent>

  constructor(state: KernelState, context: LabContext<Settings>, effects: Kernel<Timer>['effects']) {
    this.#state = state
    this.context = context
    this.effects = effects
    this.#sink = {
      send: (to, message) => {
        if (to === this.addressOf(memberOf(to))) effects.send(memberOf(to), message)
      },
      setTimer: (timer, delayMs) => effects.setTimer(timer, Math.max(0, delayMs)),
      clearTimer: (timer) => effects.clearTimer(timer),
      persist: (record) => effects.persist(record),
      outcome: (event) => void this.events.push(event),
    }
  }

  addressOf(member: string): Address {
    const { self, lifeOf } = this.context
    return member === self ? this.#state.calls.self : address(memberId(member), incarnation(lifeOf(member)))
  }

  rpc(call: calling.Call): void {
    calls.rpcInForm.step(this.#state.calls, { kind: 'call', call }, this.context, this.#sink)
  }

  locate(call: finding.Call): void {
    locate.step(this.#state.locations, { kind: 'call', call }, this.context, this.#sink)
  }

  request(token: number, member: string, at: Port, value: number, timeoutMs: number): void {
    // A life may end before the detector has seen it run, and then no notice names it.
    if (!this.context.isUp(member)) this.onPeer(member)
    const terms = { semantics: this.context.settings.semantics, priority: 1, window: 0, selector: new Uint8Array(0) }
    this.rpc({
      kind: 'call',
      token,
      to: this.addressOf(member),
      port: at,
      body: numberedBody(value, 4),
      timeoutMs,
      ...terms,
    })
  }

  reply({ caller, slot, sequence }: calling.Served, at: Port, value: number): void {
    this.rpc({ kind: 'reply', caller, slot, sequence, port: at, status: 'ok', body: numberedBody(value, 4) })
    if (this.context.bug === 'forget-reply') this.#receive(caller, { kind: 'ACK', slot, sequence })
  }

  /** Tells both machines whether the member runs. */
  onPeer(member: string): void {
    const peer = this.addressOf(member)
    const isUp = this.context.isUp(member)
    this.locate(isUp ? { kind: 'joined', address: peer } : { kind: 'parted', peer })
    this.rpc({ kind: isUp ? 'relinked' : 'parted', peer })
  }

  onTimer(timer: KernelTimer): void {
    if (timer.kind === 'round') locate.step(this.#state.locations, { kind: 'timer', timer }, this.context, this.#sink)
    else calls.rpcInForm.step(this.#state.calls, { kind: 'timer', timer }, this.context, this.#sink)
  }

  onMessage(member: string, message: Message): void {
    const from = this.addressOf(member)
    if (!('slot' in message))
      return locate.step(this.#state.locations, { kind: 'message', from, message }, this.context, this.#sink)
    const { bug, life } = this.context
    if (message.kind === 'REQ' && bug === 'any-life') return this.#receive(from, { ...message, incarnation: life })
    if (message.kind === 'REQ' && bug === 'no-filter') {
      const slot = this.#state.calls.callers.get(from)?.slots[message.slot]
      if (slot !== undefined) slot.sequence = Math.min(slot.sequence, message.sequence - 1)
    }
    this.#receive(from, message)
  }

  #receive(from: Address, message: calling.Message): void {
    calls.rpcInForm.step(this.#state.calls, { kind: 'message', from, message }, this.context, this.#sink)
  }
}
