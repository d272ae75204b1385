/**
 * Combines two machines, rpc for calls and locate for finding ports, because a world runs only one machine.
 *
 * Their messages, timers and outcomes have different kinds, so they need no tags. The death of a peer is reported to
 * both. This machine makes no decisions; the program that uses it decides whom to call once a port was located.
 */
import type { Address } from '../../base/identifiers.ts'
import type { Context, Effects, Input, Machine } from '../../base/machine.ts'
import { locate } from '../../protocols/locate/locate.ts'
import type * as finding from '../../protocols/locate/messages.ts'
import type * as places from '../../protocols/locate/state.ts'
import type * as calling from '../../protocols/rpc/messages.ts'
import { rpcInForm, type State as Calls } from './rpc-in-form.ts'

export interface State {
  readonly calls: Calls
  readonly places: places.State
}

export type Message = calling.Message | finding.Message
export type Timer = calling.Timer | finding.Timer
export type Call = calling.Call | Exclude<finding.Call, { readonly kind: 'cancel' | 'parted' }>
export type Outcome = calling.Outcome | finding.Outcome
export type Sink = Effects<Message, Timer, Outcome>
export type CallsWithLocate = Machine<State, Message, Timer, Call, Outcome>

export const callsWithLocate: CallsWithLocate = {
  name: 'calls-with-locate',
  step,
  inspect: (state) => `${rpcInForm.inspect(state.calls)}\n${locate.inspect(state.places)}`,
}

function step(state: State, input: Input<Message, Timer, Call>, context: Context, effects: Sink): void {
  switch (input.kind) {
    case 'message':
      return onMessage(state, input.from, input.message, context, effects)
    case 'timer':
      if (input.timer.kind === 'round')
        return locate.step(state.places, { kind: 'timer', timer: input.timer }, context, effects)
      return rpcInForm.step(state.calls, { kind: 'timer', timer: input.timer }, context, effects)
    case 'call':
      return onCall(state, input.call, context, effects)
    case 'persisted':
    case 'persist-failed':
    case 'recovered':
      return // Neither machine persists anything.
  }
}

function onMessage(state: State, from: Address, message: Message, context: Context, effects: Sink): void {
  switch (message.kind) {
    case 'LOCATE':
    case 'HEREIS':
    case 'NOTHERE':
      return locate.step(state.places, { kind: 'message', from, message }, context, effects)
    default:
      return rpcInForm.step(state.calls, { kind: 'message', from, message }, context, effects)
  }
}

function onCall(state: State, call: Call, context: Context, effects: Sink): void {
  switch (call.kind) {
    case 'locate':
    case 'serve':
    case 'withdraw':
    case 'not-here':
    case 'joined':
      return locate.step(state.places, { kind: 'call', call }, context, effects)
    case 'parted':
      locate.step(state.places, { kind: 'call', call }, context, effects)
      return rpcInForm.step(state.calls, { kind: 'call', call }, context, effects)
    default:
      return rpcInForm.step(state.calls, { kind: 'call', call }, context, effects)
  }
}
