/** Real bugs of the console, planted again; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

export const consoleMutants: readonly TestedMutant[] = [
  {
    name: 'console-dialog-sends-unseen-value',
    breaks: 'A reopened message dialog shows an empty field, but sends its earlier text.',
    reverts: 'cec8acac',
    file: 'src/console/page/work/message-fields.tsx',
    find: "defaultValue={draft.json ?? ''}",
    replace: '',
    test: { file: 'test/console/work.test.ts', title: 'sends a message to the ticked runs' },
  },
  {
    name: 'console-scan-holds-event-loop',
    breaks: 'A long read holds up the process that mounts the console.',
    reverts: '5753c35b',
    file: 'src/console/work/list-bounds.ts',
    find: 'if (page.more) await nextTurn()',
    replace: '',
    test: { file: 'test/console/long-reads.test.ts', title: 'the event loop turns while the console reads many rows' },
  },
  {
    name: 'console-groups-show-hidden-values',
    breaks: 'The groups of failed runs show a hidden value that an error quotes.',
    reverts: 'b68a7236',
    file: 'src/console/work/failure-groups.ts',
    find: 'hiddenFields().inText(run.failure)',
    replace: 'run.failure',
    test: { file: 'test/console/production.test.ts', title: 'neither lists nor finds a hidden value' },
  },
  {
    name: 'console-run-now-counts-sleepers',
    breaks: '"Run now" counts and offers runs that sleep, which it cannot change.',
    reverts: '803fc78e',
    file: 'src/console/work/run-matches.ts',
    find: 'mayRunNow === true && ',
    replace: '',
    test: { file: 'test/console/bulk-changes.test.ts', title: 'for a delay and a backoff, but not for a sleep' },
  },
]
