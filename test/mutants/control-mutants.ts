/** Planted bugs of tokens, starts with messages, triggers and the rates of groups; `mutant.ts` explains the fields. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'controls-end-ignores-bell',
    breaks: 'A run ends although the message of a start has just come.',
    file: 'src/work/runs/execute/run-record.ts',
    find: ' || mayBeginAgain',
    replace: '',
  },
  {
    name: 'controls-token-stays-open',
    breaks: 'A token takes a second answer.',
    file: 'src/work/runs/wait/run-tokens.ts',
    find: "{ kind: 'used', runId,",
    replace: "{ kind: 'open', runId,",
  },
  {
    name: 'controls-trigger-joins-begun-run',
    breaks: 'A trigger gives its arguments to a run that has begun.',
    file: 'src/work/runs/start/triggers.ts',
    find: ' && isPending(latest.row)',
    replace: " && latest.row.state.kind !== 'done'",
  },
  {
    name: 'controls-group-rate-forgotten',
    breaks: 'A new worker gives every group its full rate.',
    file: 'src/run-store/keyed-runs/claim-index.ts',
    find: ': onOtherClock(starts, clock.wallMs(), clock.now())',
    replace: ': group !== wholeQueue ? [] : onOtherClock(starts, clock.wallMs(), clock.now())',
  },
]

export const controlMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['controls'] }))
