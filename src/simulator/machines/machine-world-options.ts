/**
 * The options, counters and events of a world of machines.
 */
import type { Address } from '../../base/identifiers.ts'
import type { Input, Machine } from '../../base/machine.ts'
import type { TraceHook } from '../../platform/trace.ts'
import type { Distribution, Fault } from '../faults/fault.ts'
import type { NetworkOptions } from '../faults/network-conditions.ts'
import type { Summarize } from './life-trace.ts'
import type { DiskCounts } from './record-disk.ts'

/** The options of a `MachineWorld`. */
export interface MachineWorldOptions<State, Message, Timer, Call, Outcome, Persisted = never> {
  readonly machine: Machine<State, Message, Timer, Call, Outcome, Persisted>
  readonly seed: number
  /** The names of all members. None runs before `start`. */
  readonly names: readonly string[]
  readonly network?: NetworkOptions | undefined
  readonly faults?: readonly Fault[]
  /** `reliable` sends lost messages again and drops copies; `fifo` also keeps their order. Default `lossy`. */
  readonly links?: 'lossy' | 'reliable' | 'fifo'
  /** How long a disk sync takes. */
  readonly sync?: Distribution | undefined
  /** Returns the initial state of a life. */
  initial(self: Address, incarnation: number, names: readonly string[]): State
  /**
   * Called with each outcome, after the step that caused it and once everything persisted before it is durable. This is
   * where the program that uses the machine reacts.
   */
  onOutcome(member: Address, outcome: Outcome): void
  /** Called when a life has started, by `start` or by the fault script, and has recovered. */
  onStarted?(member: Address): void
  onCrashed?(member: Address, how: 'process' | 'machine'): void
  /** Called when the link between two members broke in both directions; messages in transit are lost. */
  onBreak?(one: Address, other: Address): void
  readonly onEvent?: (event: WorldEvent<Message, Timer, Call, Outcome, Persisted>) => void
  readonly onTrace?: TraceHook | undefined
  /** Returns the size of a message in bytes, for the bandwidth. */
  readonly sizeOf?: ((message: Message) => number) | undefined
  /** Whether a message addressed to a life that has ended may reach the member's next life. */
  strays?(message: Message): boolean
  /** Returns the delay of each copy of a message, for a scripted story. Undefined leaves it to the network. */
  readonly fate?: ((from: Address, to: Address, message: Message) => readonly number[] | undefined) | undefined
  /**
   * The order of events at the same moment. `drawn` (default): random, from the seed. `caused`: the order in which they
   * were scheduled.
   */
  readonly order?: 'drawn' | 'caused' | undefined
  readonly summary?: Summarize
  /** Whether clearing or setting a timer also withdraws a firing that is queued at a paused or busy member. */
  readonly hasExactTimers?: boolean
}

/** What has happened in a `MachineWorld` so far. */
export interface WorldCounts extends DiskCounts {
  /** The number of steps taken by machines. */
  events: number
  sent: number
  /** Messages delivered to a running or paused life. */
  delivered: number
  /** Copies that never arrived or had no receiver. */
  lost: number
  duplicated: number
}

/**
 * Events that observers of a world of machines receive, in order, for transcripts and for checks between two steps.
 *
 * They are more detailed than a trace and contain the actual objects instead of text, so they cost more and are never
 * saved.
 */
export type WorldEvent<Message, Timer, Call, Outcome, Persisted = never> =
  | { readonly kind: 'input'; readonly member: Address; readonly input: Input<Message, Timer, Call, Persisted> }
  | { readonly kind: 'stepped'; readonly member: Address }
  | {
      readonly kind: 'sent'
      readonly from: Address
      readonly to: Address
      readonly message: Message
      /** The delay of each copy that arrives. No entry means that the message was lost, two that it was duplicated. */
      readonly delaysMs: readonly number[]
    }
  | { readonly kind: 'timer'; readonly member: Address; readonly timer: Timer; readonly delayMs: number }
  | { readonly kind: 'persist'; readonly member: Address; readonly record: Persisted }
  | { readonly kind: 'outcome'; readonly member: Address; readonly outcome: Outcome }
  | { readonly kind: 'started' | 'crashed' | 'paused' | 'resumed'; readonly member: Address }
