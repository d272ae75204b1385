/** Planted bugs in the choice of the code that gets a run. */
import type { Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'deployments-oldest-first',
    breaks: 'Runs go to the oldest live release.',
    file: 'src/services/durable/runs/decide/routing.ts',
    find: 'Math.max(...able',
    replace: 'Math.min(...able',
  },
  {
    name: 'deployments-misfit-stays',
    breaks: 'A run that did not fit stays stopped when fitting code is deployed.',
    file: 'src/services/durable/runs/code/incompatible-runs.ts',
    find: '(await workers.routeOf(run.row)).mayFit',
    replace: 'false',
  },
  {
    name: 'deployments-records-unmatched',
    breaks: 'Changed code gets records by name and count alone.',
    file: 'src/services/durable/replay/replayer.ts',
    find: 'new RecordMatch(history.code,',
    replace: "new RecordMatch('same',",
  },
  {
    name: 'deployments-pin-not-inherited',
    breaks: 'The child of a pinned run goes to the newest release.',
    file: 'src/services/durable/runs/create/children.ts',
    find: 'module === parent.row.module ?',
    replace: 'false ?',
  },
  {
    name: 'deployments-pinned-bundle-removed',
    breaks: 'A bundle is removed although a run is pinned to it.',
    file: 'src/services/durable/runs/code/bundle-rows.ts',
    find: 'await hasPins(engine, bundle)',
    replace: 'false',
  },
]

export const deploymentMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['deployments'] }))
