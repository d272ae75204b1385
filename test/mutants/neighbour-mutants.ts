/** Planted bugs that let one job harm another; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'neighbours-suspects-share',
    breaks: 'A run that has lost its thread goes back to the ordinary threads.',
    file: 'src/compute/jobs/suspects.ts',
    find: 'Math.max(run.threadLosses ?? 0,',
    replace: 'Math.max(0,',
  },
  {
    name: 'neighbours-once-stays',
    breaks: 'A `once` step runs on a thread that other functions use too.',
    file: 'src/compute/jobs/job-pool.ts',
    find: "lane === 'shared' || lane === 'spread')",
    replace: 'false)',
  },
  {
    name: 'neighbours-once-shared',
    breaks: 'The `once` steps of one function share a thread although there are threads to spare.',
    file: 'src/compute/jobs/job-pool.ts',
    find: 'own?.jobCount === 0 ? own',
    replace: 'own !== undefined ? own',
  },
  {
    name: 'neighbours-left-on-blocked-thread',
    breaks: 'Runs that have begun stay on a thread that another job blocks.',
    file: 'src/compute/jobs/blocked-thread.ts',
    find: 'onBlocked({ culprit, waiting, overdue })',
    replace: 'onBlocked({ culprit, waiting, overdue: [] })',
  },
  {
    name: 'neighbours-load-error-stops',
    breaks: 'A job with attempts left is stopped because its module does not load.',
    file: 'src/work/runs/decide/owner-decisions.ts',
    find: 'if (!waitsWithoutLimit && (isBroken',
    replace: 'if ((isBroken',
  },
]

export const neighbourMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['neighbours'] }))
