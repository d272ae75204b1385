/** Planted bugs in the upgrades of kept services; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const file = 'src/compute/keeper/upgrades.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'kept-probation-passes-without-copies',
    breaks: 'A version passes its probation while all daemons are down.',
    file,
    find: 'readyCopies(row, row.current, world).length > 0',
    replace: 'true',
  },
  {
    name: 'kept-falls-back-to-unproven',
    breaks: 'A rollback returns to a version that was replaced during its own probation.',
    file,
    find: 'row.probation?.fallback ?? ',
    replace: '',
  },
]

export const keeperMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['kept-services'] }))
