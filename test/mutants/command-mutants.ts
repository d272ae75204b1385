/** Real bugs of the command line, planted again; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

export const commandMutants: readonly TestedMutant[] = [
  {
    name: 'cli-log-shows-variables',
    breaks: 'The log of a detached program shows the values of its variables.',
    reverts: '74bd2216',
    file: 'src/cli/durable/print-run-output.ts',
    find: 'hidden?.inText(line.text) ?? line.text',
    replace: 'line.text',
    test: { file: 'test/console/programs.test.ts', title: 'hides its variables, as do a sweep' },
  },
  {
    name: 'cli-check-fails-on-detached',
    breaks: '"work check" fails while a detached program is in progress.',
    reverts: 'bd50eae8',
    file: 'src/cli/durable/checker.ts',
    find: 'new Set([...skipped, detachedWork])',
    replace: 'new Set(skipped)',
    test: { file: 'test/cli/work-check.test.ts', title: 'work check finds what a release would stop' },
  },
  {
    name: 'cli-purge-counts-no-children',
    breaks: 'A purge removes more runs than its question and its dry run have counted.',
    reverts: '0b5c4a63',
    file: 'src/cli/durable/purge-runs.ts',
    find: 'all.add(each)',
    replace: 'void each',
    test: { file: 'test/work/deletion.test.ts', title: 'counts children in a dry run' },
  },
  {
    name: 'cli-detach-waits-out-pause',
    breaks: '"exec --detach" hangs for as long as all work is paused.',
    reverts: '95958e08',
    file: 'src/cli/compute/detached.ts',
    find: 'if (isWorkPaused(system.internals.member)) {',
    replace: 'if (false) {',
    test: { file: 'test/cli/work-pause.test.ts', title: 'returns while all work is paused' },
  },
]
