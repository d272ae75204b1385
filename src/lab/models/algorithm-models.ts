/** The names by which `cardumen explore` knows some algorithms of the lab, each with bounds of its own. */
import type { AnyModel, Bounds } from '../../simulator/explorer/exploration.ts'
import { bully, withRestart } from '../election/bully-election.ts'
import { tokenRing } from '../exclusion/token-ring.ts'
import type { AnyAlgorithm } from '../protocol/algorithm.ts'
import { modelOf } from '../protocol/algorithm-model.ts'
import { variantOf } from '../protocol/variant.ts'
import { bakery, dekker, onSafeRegisters, peterson, testAndSet, ticketLock } from '../registers/lock-algorithms.ts'

export interface BuiltInModel {
  readonly name: string
  readonly members: { readonly min: number; readonly usual: number; readonly max: number }
  readonly bounds: Bounds
  readonly make: (members: number, bounds: Bounds) => AnyModel
  /** Translates a choice of an older saved schedule. */
  readonly upgrade?: (choice: unknown, members: number) => unknown
}

const few = { min: 2, usual: 3, max: 5 }
const overlapping = { ...onSafeRegisters, about: 'the same if a read that overlaps a write can return anything' }
const noChoosing = { ...bakery, ...bakery.bugs?.['no-choosing']?.change, about: 'the bakery without its flags' }

export const algorithmModels: readonly BuiltInModel[] = [
  named('token-ring', { ...tokenRing, exploration: { timerFiringsMax: 2, lossesMax: 1 } }, few),
  named('bully', bully, few),
  named('bully-restarts', { ...bully, ...withRestart, about: 'the same with a restart' }, { min: 2, usual: 2, max: 3 }),
  lock('bakery', bakery, 1),
  lock('bakery-overlapping', { ...bakery, ...overlapping }),
  lock('bakery-without-choosing', noChoosing),
  lock('peterson', peterson, 1),
  lock('peterson-overlapping', { ...peterson, ...overlapping }),
  lock('dekker', dekker, 1),
  lock('dekker-overlapping', { ...dekker, ...overlapping }),
  lock('ticket-lock', ticketLock),
  lock('test-and-set', testAndSet),
]

function named(name: string, algorithm: AnyAlgorithm, members: BuiltInModel['members']): BuiltInModel {
  const variant = variantOf({ ...algorithm, name })
  const make: BuiltInModel['make'] = (count, bounds) => modelOf(variant, { ...bounds, members: count })
  return { name, members, bounds: modelOf(variant).bounds, make }
}

/** These count only the customers, any of which may die. The memory's timers are not limited. */
function lock(name: string, algorithm: AnyAlgorithm, crashesMax = 0): BuiltInModel {
  const max = variantOf(algorithm).algorithm.members.max - 1
  const customers = { min: 2, usual: Math.min(3, max), max }
  const model = named(name, { ...algorithm, mortal: ({ members }) => members.slice(0, -1) }, customers)
  return {
    ...model,
    bounds: { ...model.bounds, crashesMax, timerFiringsMax: 0 },
    make: (count, bounds) => model.make(count + 1, { ...bounds, timerFiringsMax: Number.POSITIVE_INFINITY }),
    upgrade: (choice, count) => withMemoryAs(`m${count + 1}`, choice),
  }
}

/** In older saved schedules the memory is called `memory`, and ends a write by a message to itself. */
function withMemoryAs(member: string, choice: unknown): unknown {
  const { from, to, member: called, ...rest } = { ...(choice as Record<string, unknown>) }
  if (called === 'memory') return { ...rest, member, what: 'peer down' }
  if (to !== 'memory#1') return choice
  return from === to ? { ...rest, kind: 'timer', member, what: 'settle' } : { ...rest, from, to: `${member}#1` }
}
