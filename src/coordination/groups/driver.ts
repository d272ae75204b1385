/** Runs the group machine of one membership over the links of its member. */
import type { Address } from '../../base/identifiers.ts'
import { LamportClock } from '../../base/lamport-time.ts'
import { MachineDriver } from '../../kernel/machine-driver.ts'
import type { Member } from '../../kernel/member.ts'
import { group } from '../../protocols/group/group.ts'
import type { Call, Message, Outcome, GroupMemberId, Timer } from '../../protocols/group/messages.ts'
import { initialState, type State } from '../../protocols/group/state.ts'
import { encodeMessage } from './group-wire.ts'

export interface DriverEvents {
  /** Called during a step. */
  onOutcome(outcome: Outcome): void
  onBroken(): void
}

export class GroupDriver extends MachineDriver<State, Message, Timer, Call, Outcome> {
  readonly #member: Member
  readonly #events: DriverEvents

  constructor(member: Member, id: GroupMemberId, events: DriverEvents) {
    const { address: self, clock, random } = member
    const onBroken = (): void => events.onBroken()
    super(group, initialState(id), { self, clock, random, lamport: new LamportClock(), onBroken })
    this.#member = member
    this.#events = events
  }

  onMessage(from: Address, message: Message): void {
    this.input({ kind: 'message', from, message })
  }

  protected override transmit(to: Address, message: Message): void {
    this.#member.groupFrames.send(to, encodeMessage(message))
  }

  protected override onOutcome(outcome: Outcome): void {
    this.#events.onOutcome(outcome)
  }

  protected override keyOf({ kind }: Timer): string {
    return kind
  }

  protected override isBackground(): boolean {
    return false
  }
}
