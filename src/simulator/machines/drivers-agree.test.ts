/**
 * `MachineWorld` and the explorer keep one contract (`src/base/machine.ts`): whatever a machine does with its effects,
 * each run of the world is one that the explorer has seen.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isThorough, notQuick } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { address, type Address, incarnation, memberId } from '../../base/identifiers.ts'
import type { Machine } from '../../base/machine.ts'
import type { AnyModel, ExplorationModel } from '../explorer/exploration.ts'
import { explore } from '../explorer/explore.ts'
import { smallBounds } from '../explorer/fixtures/counters.ts'
import type { Fault } from '../faults/fault.ts'
import { MachineWorld } from './machine-world.ts'

type Act = 'persist' | 'send' | 'outcome' | 'timer'

interface Diary {
  readonly notes: string[]
}

type Page = Readonly<Diary>

/** Passes on its own notes, which it continues changing. */
const diarist: Machine<Diary, Page, { readonly kind: 'ring' }, readonly Act[], Page, Page> = {
  name: 'diarist',
  step(state, input, _context, effects) {
    const { notes } = state
    if (input.kind === 'message') notes.push(`heard ${input.message.notes.join()}`)
    if (input.kind === 'timer') notes.push('rang')
    if (input.kind === 'persisted' || input.kind === 'persist-failed')
      notes.push(`${input.kind} ${input.record.notes.length}`)
    if (input.kind === 'recovered') notes.push(`found ${input.records.map((record) => record.notes.length).join()}`)
    if (input.kind !== 'call') return
    for (const act of input.call) {
      notes.push(act)
      if (act === 'persist') effects.persist(state)
      if (act === 'send') effects.send(reader, state)
      if (act === 'outcome') effects.outcome(state)
      if (act === 'timer') effects.setTimer({ kind: 'ring' }, 1)
    }
  },
  inspect: ({ notes }) => notes.join(),
}

const names = ['writer', 'reader'] as const
const writer = memberId('writer')
const reader = address(memberId('reader'), incarnation(1))

function seenByExplorer(calls: readonly (readonly Act[])[]): ReadonlySet<string> {
  const seen = new Set<string>()
  type Model = ExplorationModel<Diary, Page, { kind: 'ring' }, readonly Act[], Page, Page, string[]>
  const model: Model = {
    name: 'diarist',
    about: 'Notes what happens to it.',
    machine: diarist,
    members: names.map(memberId),
    mortal: [writer],
    bounds: { ...smallBounds, crashesMax: 1, persistFailuresMax: 2, timerFiringsMax: 9 },
    initialState: () => ({ notes: [] }),
    calls: calls.map((call) => ({ member: writer, call, endsWithLife: true })),
    history: [],
    onOutcome: (told, _member, { notes }) => (told.push(notes.join()), []),
    invariant: ({ members, history }) => {
      const lives = members.map(({ address: life, state }) => [life, state?.notes])
      seen.add(JSON.stringify([...lives, history.value]))
      return undefined
    },
  }
  assert.equal(explore(model as AnyModel, { nowMs: () => 0 }).verdict, 'holds')
  return seen
}

function endOfWorld(calls: readonly (readonly Act[])[], seed: number, faults: readonly Fault[]): string {
  const told: string[] = []
  const world = new MachineWorld({
    machine: diarist,
    seed,
    names,
    faults,
    initial: (): Diary => ({ notes: [] }),
    onOutcome: (_member, { notes }) => void told.push(notes.join()),
  })
  const first = world.start('writer')
  world.start('reader')
  calls.forEach((call, index) => world.after(index, () => world.submit(first, call)))
  world.run(1_000)
  const lives = names.map((name) => {
    const life = world.addressOf(name) as Address
    return [life, world.stateOf(life)?.notes]
  })
  return JSON.stringify([...lives, told])
}

const act = fc.constantFrom<Act>('persist', 'send', 'outcome', 'timer')
const crash = fc.record({
  kind: fc.constant('crash'),
  member: fc.constant('writer'),
  atMs: fc.double({ min: 0, max: 5, noNaN: true }),
  how: fc.constantFrom('process', 'machine'),
})
const fullDisk = fc.record({
  kind: fc.constant('disk-full'),
  member: fc.constant('writer'),
  atMs: fc.double({ min: 0, max: 2, noNaN: true }),
})

test('each run of a world of machines is one that the explorer has seen', notQuick, async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.array(act, { minLength: 1, maxLength: 3 }), { minLength: 1, maxLength: 2 }),
      fc.array(fc.tuple(fc.nat(), fc.option(crash), fc.option(fullDisk)), { minLength: 20, maxLength: 20 }),
      (calls, runs) => {
        const seen = seenByExplorer(calls)
        for (const [seed, dies, fills] of runs) {
          const faults = [dies, fills].flatMap((fault) =>
            fault === null ? [] : [{ ...fault, untilMs: fault.atMs + 3 } as Fault],
          )
          const end = endOfWorld(calls, seed, faults)
          assert.ok(seen.has(end), `${JSON.stringify(faults)} ends with ${end}`)
        }
      },
    ),
    { numRuns: isThorough ? 40 : 15 },
  )
})
