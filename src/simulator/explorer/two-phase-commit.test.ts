/**
 * Textbook two-phase commit is correct if it persists before it sends, and is caught if it does not.
 * The same machine runs in a world of machines, where a seed draws the faults.
 */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough, notQuick } from '../../../test/support/effort.ts'
import { type Address, memberId, memberOf } from '../../base/identifiers.ts'
import type { Effects, Machine } from '../../base/machine.ts'
import { swarmFaults } from '../faults/swarm.ts'
import { MachineWorld } from '../machines/machine-world.ts'
import type { AnyModel, ExplorationModel } from './exploration.ts'
import { explore } from './explore.ts'
import { smallBounds } from './fixtures/counters.ts'

type Decision = 'commit' | 'abort'
type Message = 'PREPARE' | 'YES' | 'ASK' | Decision
type Kept = 'voted' | Decision
interface Party {
  readonly self: Address
  readonly others: Address[]
  readonly votes: string[]
  hasVoted: boolean
  decision: Decision | undefined
}
type Sink = Effects<Message, 'give-up', Decision, Kept>

const names = ['coordinator', 'a', 'b']
const isCoordinator = ({ self }: Party): boolean => memberOf(self) === 'coordinator'

/** `forgets`: what it sends without persisting it. */
function twoPhaseCommit(forgets?: 'vote' | 'decision'): Machine<Party, Message, 'give-up', 'begin', Decision, Kept> {
  const decide = (party: Party, decision: Decision, effects: Sink): void => {
    if (party.decision !== undefined) return
    party.decision = decision
    if (forgets !== 'decision') effects.persist(decision)
    effects.outcome(decision)
    if (isCoordinator(party)) for (const other of party.others) effects.send(other, decision)
  }
  const onMessage = (party: Party, from: Address, message: Message, effects: Sink): void => {
    if (!party.others.includes(from)) party.others.push(from)
    if (message === 'commit' || message === 'abort') return decide(party, message, effects)
    if (message === 'ASK' && party.decision !== undefined) return effects.send(from, party.decision)
    if (message === 'PREPARE' && !party.hasVoted && party.decision === undefined) {
      party.hasVoted = true
      if (forgets !== 'vote') effects.persist('voted')
      effects.send(from, 'YES')
    }
    if (message !== 'YES') return
    if (!party.votes.includes(memberOf(from))) party.votes.push(memberOf(from))
    if (party.votes.length === names.length - 1) decide(party, 'commit', effects)
  }
  return {
    name: 'two-phase-commit',
    step(party, input, _context, effects) {
      if (input.kind === 'message') return onMessage(party, input.from, input.message, effects)
      if (input.kind === 'timer') return decide(party, 'abort', effects)
      if (input.kind === 'call') {
        for (const other of party.others) effects.send(other, 'PREPARE')
        return effects.setTimer('give-up', 50)
      }
      if (input.kind !== 'recovered') return
      party.hasVoted = input.records.includes('voted')
      party.decision = input.records.find((record) => record !== 'voted')
      if (party.decision !== undefined && isCoordinator(party))
        for (const other of party.others) effects.send(other, party.decision)
      // A participant that has not voted and an undecided coordinator may abort; after voting, it must ask.
      else if (party.decision === undefined && (isCoordinator(party) || !party.hasVoted))
        decide(party, 'abort', effects)
      else for (const other of party.others) effects.send(other, 'ASK')
    },
    inspect: ({ decision }) => decision ?? 'undecided',
  }
}

function partyOf(self: Address, live: readonly Address[]): Party {
  const others = live.filter((each) => each !== self)
  return { self, others, votes: [], hasVoted: false, decision: undefined }
}

function modelOf(forgets?: 'vote' | 'decision'): AnyModel {
  const model: ExplorationModel<Party, Message, 'give-up', 'begin', Decision, Kept, Decision[]> = {
    name: 'two-phase-commit',
    about: 'All who are told a decision are told the same.',
    machine: twoPhaseCommit(forgets),
    members: names.map(memberId),
    bounds: { ...smallBounds, crashesMax: 1, timerFiringsMax: 1 },
    initialState: partyOf,
    calls: [{ member: memberId('coordinator'), call: 'begin' }],
    history: [],
    onOutcome: (told, _member, decision) => {
      if (!told.includes(decision)) told.push(decision)
      told.sort()
      return []
    },
    invariant: ({ history }) => (history.value.length > 1 ? 'one was told to commit, and another to abort' : undefined),
  }
  return model as AnyModel
}

describe('two-phase commit', () => {
  for (const forgets of ['vote', 'decision'] as const)
    it(`is caught if a ${forgets} is not written down`, () => {
      assert.equal(explore(modelOf(forgets), { nowMs: () => 0 }).verdict, 'violated')
    })

  it('holds if it persists before it sends, and in fewer states if writes end at once', notQuick, () => {
    const options = { nowMs: () => 0 }
    const full = explore(modelOf(), options)
    assert.equal(full.verdict, 'holds')
    const reduced = explore({ ...modelOf(), writesEnd: 'at-once' }, options)
    assert.equal(reduced.verdict, 'holds')
    assert.ok(reduced.states < full.states)
    assert.equal(explore({ ...modelOf('decision'), writesEnd: 'at-once' }, options).verdict, 'violated')
  })

  it('agrees under every fault that a seed draws', notQuick, () => {
    const told = new Set<string>()
    for (let seed = 1; seed <= (isThorough ? 300 : 100); seed++) {
      const decisions = new Set<Decision>()
      const kinds = [
        'loss',
        'duplicate',
        'reorder',
        'crash',
        'disk-full',
        'sync-failure',
        'torn-write',
        'pause',
      ] as const
      const world = new MachineWorld({
        machine: twoPhaseCommit(),
        seed,
        names,
        faults: swarmFaults({ seed, names, durationMs: 100, kinds }),
        initial: (self): Party =>
          partyOf(
            self,
            names.flatMap((name) => world.addressOf(name) ?? []),
          ),
        onOutcome: (_member, decision) => void decisions.add(decision),
      })
      for (const name of names.toReversed()) world.start(name)
      const coordinator = world.addressOf('coordinator')
      if (coordinator !== undefined) world.submit(coordinator, 'begin')
      world.run(1_000)
      assert.ok(decisions.size <= 1, `seed ${seed}`)
      for (const decision of decisions) told.add(decision)
    }
    assert.deepEqual([...told].sort(), ['abort', 'commit'])
  })
})
