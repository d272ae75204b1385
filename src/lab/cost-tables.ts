/**
 * Compares theoretical costs of protocols with measured ones: it runs the machines in a virtual world, counts their
 * messages, and lists each count beside its formula.
 *
 * Each message takes one virtual millisecond, so delays in milliseconds equal delays in messages. The textbook costs of
 * the token ring count TOKEN messages only; this implementation also acknowledges each one, which would double the
 * counts. The costs of the bully algorithm are for n members including the dead leader, and include the ELECTION
 * messages sent to it.
 */
import { assert } from '../base/assert.ts'
import { address, incarnation, memberId } from '../base/identifiers.ts'
import type { NetworkOptions } from '../simulator/faults/network-conditions.ts'
import { MachineWorld } from '../simulator/machines/machine-world.ts'
import { memberNames } from '../simulator/scenario.ts'
import { election } from './bully/election.ts'
import * as electionState from './bully/state.ts'
import type * as entering from './token-ring/messages.ts'
import { mutex } from './token-ring/mutex.ts'
import * as mutexState from './token-ring/state.ts'

export interface CostRow {
  readonly table: TableName
  readonly what: string
  readonly members: number
  readonly formula: string
  readonly expected: number
  readonly measured: number
}

export type TableName = 'token-ring' | 'bully'

export const tableNames: readonly TableName[] = ['token-ring', 'bully']

const membersMin = 2
const membersMax = 10
const network: NetworkOptions = { delay: { kind: 'constant', ms: 1 }, bytesPerMs: Number.POSITIVE_INFINITY }

/** Returns the rows of a table for each number of members from 2 to 10. */
export function costRows(table: TableName): CostRow[] {
  const measure = table === 'bully' ? bullyCosts : tokenRingCosts
  return Array.from({ length: membersMax - membersMin + 1 }, (_, index) => membersMin + index).flatMap((members) =>
    measure(members).map(([what, formula, expected, measured]) => ({
      table,
      members,
      what,
      formula,
      expected,
      measured,
    })),
  )
}

type Cost = readonly [what: string, formula: string, expected: number, measured: number]

function tokenRingCosts(members: number): Cost[] {
  const idleMs = 1_000
  return [
    ['delay, the holder enters', '0', 0, ringDelayMs(members, 0)],
    ['delay, the token just left', 'n-1', members - 1, ringDelayMs(members, 1)],
    ['messages per entry, all enter', '1', 1, messagesPerEntry(members)],
    [`messages, idle for ${idleMs} delays`, 'unbounded', idleMs, idleMessages(members, idleMs)],
  ]
}

function bullyCosts(members: number): Cost[] {
  return [
    ['best, second highest starts', 'n-1', members - 1, electionMessages(members, members - 2)],
    ['worst, lowest starts', 'n^2-n-1', members * members - members - 1, electionMessages(members, 0)],
  ]
}

class RingWorld {
  tokens = 0
  readonly entries: { readonly name: string; readonly atMs: number }[] = []
  readonly #names: readonly string[]
  readonly #world: MachineWorld<mutexState.State, entering.Message, entering.Timer, entering.Call, entering.Outcome>

  /** @param onEntered - called when a member has entered. The first member creates the token. */
  constructor(members: number, onEntered: (ring: RingWorld, at: number) => void) {
    const names = memberNames(members)
    this.#names = names
    this.#world = new MachineWorld({
      machine: mutex,
      seed: 1,
      names,
      network,
      initial: (self) =>
        mutexState.initialState(self, names.map(memberId), firstLives(names), {
          ...mutexState.defaultLimits,
          restMs: 0,
        }),
      onOutcome: (member, outcome) => {
        if (outcome.kind !== 'entered') return
        const at = firstLives(names).indexOf(member)
        this.entries.push({ name: names[at] ?? '', atMs: this.#world.nowMs })
        onEntered(this, at)
      },
      onEvent: (event) => {
        if (event.kind === 'sent' && event.message.kind === 'TOKEN') this.tokens++
      },
    })
    for (const name of names) this.#world.start(name)
  }

  tell(at: number, call: entering.Call): void {
    const to = firstLives(this.#names)[at]
    if (to !== undefined) this.#world.submit(to, call)
  }

  run(untilMs: number): void {
    this.#world.run(untilMs)
  }
}

/**
 * Measures the time from when a member asks to enter until it is inside. The member is `placesBefore` places before the
 * token's holder on the ring.
 */
function ringDelayMs(members: number, placesBefore: number): number {
  const ring = new RingWorld(members, () => undefined)
  const holder = 1
  const wishing = holder - placesBefore
  ring.tell(holder, { kind: 'enter', request: 1 })
  ring.tell(holder, { kind: 'regenerate', generation: 1 })
  if (placesBefore > 0) {
    ring.tell(wishing, { kind: 'enter', request: 2 })
    ring.tell(holder, { kind: 'leave', request: 1 })
  }
  ring.run(2 * members)
  const entry = ring.entries.find(({ name }) => name === `m${wishing + 1}`)
  assert(entry !== undefined, 'a member that asks to enter does so within one round')
  return entry.atMs
}

/** Measures the messages per entry if every member asks to enter again as soon as it has left. */
function messagesPerEntry(members: number): number {
  let requests = members
  const ring = new RingWorld(members, (world, at) => {
    world.tell(at, { kind: 'enter', request: ++requests })
    world.tell(at, { kind: 'leave', request: inside[at] ?? 0 })
    inside[at] = requests
  })
  const inside = Array.from({ length: members }, (_, at) => at + 1)
  for (const [at, request] of inside.entries()) ring.tell(at, { kind: 'enter', request })
  ring.tell(0, { kind: 'regenerate', generation: 1 })
  ring.run(10 * members)
  // The first token was created where it was used, and the last one is still in transit.
  return ring.tokens / ring.entries.length
}

function idleMessages(members: number, idleMs: number): number {
  const ring = new RingWorld(members, () => undefined)
  ring.tell(0, { kind: 'regenerate', generation: 1 })
  ring.run(idleMs - 0.5)
  return ring.tokens
}

/**
 * Counts the messages from when a member of the given rank suspects the crashed leader until the next leader is known.
 */
function electionMessages(members: number, starterRank: number): number {
  const names = memberNames(members).toSorted()
  const lives = firstLives(names)
  const limits = { ...electionState.defaultLimits, answerMs: 10, announceMs: Number.POSITIVE_INFINITY }
  let sent = 0
  const world = new MachineWorld({
    machine: election,
    seed: 1,
    names,
    network,
    initial: (self) => electionState.initialState(self, names.map(memberId), lives, limits),
    onOutcome: () => undefined,
    onEvent: (event) => {
      if (event.kind === 'sent') sent++
    },
  })
  for (const name of names) world.start(name)
  const [leader, next, starter] = [lives.at(-1), lives.at(-2), lives[starterRank]]
  assert(leader !== undefined && next !== undefined && starter !== undefined, 'an election has at least two members')
  world.submit(leader, { kind: 'start' })
  world.run(100)
  world.crash(leader)
  sent = 0
  world.submit(starter, { kind: 'start' })
  world.run(10_000)
  const followers = lives.slice(0, -1).filter((life) => world.stateOf(life)?.leader === next)
  assert(followers.length === members - 1, 'all live members follow the highest of them')
  return sent
}

function firstLives(names: readonly string[]): ReturnType<typeof address>[] {
  return names.map((name) => address(memberId(name), incarnation(1)))
}
