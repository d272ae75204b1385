/** Planted bugs of runs that stand still; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'standstill-grandchild-unnamed',
    breaks: 'A parent has no problem although its grandchild is stopped.',
    file: 'src/work/runs/wait/stuck-children.ts',
    find: 'await holdupOf(engine, child, problemOf, [...above, run.key])',
    replace: 'undefined',
  },
  {
    name: 'standstill-damaged-job-stays-first',
    breaks: 'A damaged job stays at the head of its queue.',
    file: 'src/work/runs/claim/owned-runs.ts',
    find: 'if (before === undefined) return this.#giveBack(entry)',
    replace: 'if (before === undefined) return undefined',
  },
  {
    name: 'standstill-restored-run-forgotten',
    breaks: 'A run that was set aside does not continue when its row can be read again.',
    file: 'src/work/runs/state/set-aside.ts',
    find: "flag: 'unreadable',",
    replace: '',
  },
  {
    name: 'standstill-deadline-not-indexed',
    breaks: 'A job in a paused queue outlives its deadline.',
    file: 'src/work/runs/state/run-facts.ts',
    find: 'deadlineMs: unownedDeadlineOf(row),',
    replace: '',
  },
  {
    name: 'standstill-cleanup-waits-in-queue',
    breaks: 'A cancelled job waits for a slot to clean up.',
    file: 'src/work/runs/state/run-transactions.ts',
    find: '...outOfQueue(run.row), ',
    replace: '',
  },
]

export const standstillMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['standstill'] }))
