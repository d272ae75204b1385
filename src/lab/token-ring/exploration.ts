/**
 * The model for exploring the token ring: each member enters once and leaves again. The first member asks to enter a
 * second time once it has entered, either while it is still inside or later.
 *
 * The first member creates the first token. Because the hop number grows each time the token is passed on, the number
 * of timer firings must be limited. If the token is lost with its holder, the member that reports this creates a new
 * one, with a generation given to no other member.
 */
import { type Address, type MemberId, memberOf } from '../../base/identifiers.ts'
import type { Bounds, ExplorationModel, PlannedCall } from '../../simulator/explorer/exploration.ts'
import { joinedCalls, membersNamed, partedCalls } from '../models/lives.ts'
import { brokenInvariants, brokenTogether } from './invariants.ts'
import type { Call, Message, Outcome, Timer } from './messages.ts'
import { mutex } from './mutex.ts'
import { initialState, type State } from './state.ts'

/** All entries in the order in which they began, and the generations handed out. */
interface Entries {
  readonly entered: Entry[]
  /** The greatest generation that a member was told to create. */
  generation: number
}

interface Entry {
  readonly member: Address
  readonly request: number
  readonly generation: number
  readonly entry: number
  isInside: boolean
}

export function tokenRingModel(
  members: number,
  bounds: Bounds,
): ExplorationModel<State, Message, Timer, Call, Outcome, never, Entries> {
  const names = membersNamed(members)
  return {
    name: 'token-ring',
    about: 'Mutual exclusion by a token ring: the entries of one token never overlap, and their numbers grow.',
    machine: mutex,
    kinds: {
      message: ['TOKEN', 'ACK'],
      timer: ['rest', 'resend'],
      outcome: ['entered', 'left', 'overtaken', 'lost', 'refused'],
    },
    members: names,
    bounds,
    initialState: (self, live) => initialState(self, names, live),
    calls: [
      ...names.map((member) => enterAt(member, 1)),
      ...names.slice(0, 1).map((member) => regenerateAt(member, 1)),
    ],
    history: { entered: [], generation: 1 },
    onOutcome: (entries, member, outcome) => onOutcome(entries, member, outcome, names[0]),
    onCrash: (entries, member) => {
      for (const entry of entries.entered) if (entry.member === member) entry.isInside = false
      return partedCalls(names, member)
    },
    onRestart: (_entries, member) => joinedCalls(names, member),
    invariant: ({ members: all, history }) => {
      const states = all.flatMap(({ state }) => (state === undefined ? [] : [state]))
      return [...states.flatMap(brokenInvariants), ...brokenTogether(states), ...brokenEntries(history.value)][0]
    },
  }
}

function enterAt(member: MemberId, request: number): PlannedCall<Call> {
  return { member, call: { kind: 'enter', request } }
}

function regenerateAt(member: MemberId, generation: number): PlannedCall<Call> {
  return { member, call: { kind: 'regenerate', generation } }
}

function onOutcome(
  entries: Entries,
  member: Address,
  outcome: Outcome,
  first: MemberId | undefined,
): PlannedCall<Call>[] {
  switch (outcome.kind) {
    case 'entered': {
      const { request, fencingToken } = outcome
      const [generation, entry] = fencingToken
      entries.entered.push({ member, request, generation, entry, isInside: true })
      const leave: PlannedCall<Call> = {
        member: memberOf(member),
        call: { kind: 'leave', request },
        endsWithLife: true,
      }
      return memberOf(member) === first && request === 1 ? [leave, enterAt(first, 2)] : [leave]
    }
    case 'left':
      for (const entry of entries.entered) {
        if (entry.member === member && entry.request === outcome.request) entry.isInside = false
      }
      return []
    case 'lost':
      entries.generation++
      return [regenerateAt(memberOf(member), entries.generation)]
    default:
      return []
  }
}

function brokenEntries({ entered }: Entries): string[] {
  const broken: string[] = []
  entered.forEach((later, index) => {
    for (const earlier of entered.slice(0, index)) {
      if (earlier.generation !== later.generation) continue
      if (earlier.isInside && later.isInside)
        broken.push(`${earlier.member} and ${later.member} are inside with the same token`)
      if (earlier.entry >= later.entry) broken.push(`${later.member} entered with a number that was used before`)
    }
  })
  return broken
}
