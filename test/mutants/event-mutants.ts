/** Planted bugs that lose or splice the events of a run; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'events-spliced-after-take-over',
    breaks: 'A new owner does not know which steps have events, so it tells no reader to drop them.',
    file: 'src/work/replay/output-writer.ts',
    find: "new Set(open === 'all' ? [] : open)",
    replace: 'new Set()',
  },
  {
    name: 'events-after-outcome',
    breaks: "A step's outcome is committed while its last events still wait for their own commit.",
    file: 'src/work/runs/output/output-record.ts',
    find: 'const parts = this.#takeParts()',
    replace: 'const parts: OutputItem[][] = []',
  },
]

export const eventMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['events'] }))
