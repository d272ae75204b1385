/** The algorithm `crdt-counter`: the textbook's machine with its problem and its assumptions. */
import { withCrashes, withoutCrashes } from '../../problems/assumptions.ts'
import { counterProblem } from '../../problems/counter-problem.ts'
import { underProblem } from '../../problems/problem.ts'
import type { Claim } from '../../protocol/algorithm-claim.ts'
import { crdtCounter } from '../crdt-counter.ts'

/**
 * The members repeat their state without end, so the explorer finds no rest at which to compare them. But they can never
 * converge to the true count once the merge of all copies lacks an increment.
 */
const noIncrementLost: Claim<unknown, unknown, unknown, { total: number }> = {
  name: 'convergence',
  ways: ['explore'],
  ledger: () => ({ total: 0 }),
  observe(ledger, { kind }) {
    if (kind === 'call') ledger.total++
  },
  atEnd({ members, states }, { total }) {
    const copies = members.map((member) => (states.get(member) as { readonly counts?: unknown } | undefined)?.counts)
    // A member is down, or a student's version has another state.
    if (!copies.every((copy): copy is number[] => Array.isArray(copy) && copy.length === members.length))
      return undefined
    const merged = members.reduce((sum, _, at) => sum + Math.max(...copies.map((copy) => copy[at] ?? 0)), 0)
    return merged < total ? `all copies together count ${merged}, but the true count is ${total}` : undefined
  },
}

export const crdtCounterInLab = underProblem(counterProblem, crdtCounter, {
  name: 'crdt-counter',
  about: 'copies of a counter merge in any order',
  source: 'Shapiro, Preguiça, Baquero and Zawirski, 2011',
  faults: withoutCrashes,
  exploration: { lossesMax: 1, duplicatesMax: 1, timerFiringsMax: 0 },
  bugs: {
    restart: {
      about: 'a member restarts, and counts from zero again',
      breaks: 'convergence',
      change: {
        faults: withCrashes,
        claims: [...counterProblem.claims, noIncrementLost],
        exploration: { crashesMax: 1, timerFiringsMax: 0 },
      },
    },
  },
})
