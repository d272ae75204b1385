/** Planted bugs in the cancellation of many runs; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

export const cancellationMutants: readonly TestedMutant[] = [
  {
    name: 'cancel-many-in-given-order',
    breaks: 'A parent takes the cancellation of its child for a failure, and continues.',
    file: 'src/work/runs/control/cancellation.ts',
    find: 'parentsFirst(selected, sharedCalls)',
    replace: '[selected]',
    test: { file: 'src/work/runs/control/cancellation.test.ts' },
  },
]
