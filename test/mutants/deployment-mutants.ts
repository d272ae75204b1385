/** Planted bugs in the choice of the code that gets a run. */
import type { Mutant, TestedMutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'scenarios'>[] = [
  {
    name: 'deployments-oldest-first',
    breaks: 'Runs go to the oldest live release.',
    file: 'src/work/runs/decide/routing.ts',
    find: 'Math.max(...able',
    replace: 'Math.min(...able',
  },
  {
    name: 'deployments-misfit-stays',
    breaks: 'A run that did not fit stays stopped when fitting code is deployed.',
    file: 'src/work/runs/code/incompatible-runs.ts',
    find: 'route.mayFit',
    replace: 'false',
  },
  {
    name: 'deployments-records-unmatched',
    breaks: 'Changed code gets records by name and count alone.',
    file: 'src/work/replay/replayer.ts',
    find: 'new RecordMatch(history.code,',
    replace: "new RecordMatch('same',",
  },
  {
    name: 'deployments-pin-not-inherited',
    breaks: 'The child of a pinned run goes to the newest release.',
    file: 'src/work/runs/create/children.ts',
    find: 'module === parent.row.module ?',
    replace: 'false ?',
  },
  {
    name: 'deployments-pinned-bundle-removed',
    breaks: 'A bundle is removed although a run is pinned to it.',
    file: 'src/work/runs/code/bundle-rows.ts',
    find: 'await hasPins(engine, bundle)',
    replace: 'false',
  },
]

export const deploymentMutants: readonly Mutant[] = bugs.map((bug) => ({ ...bug, scenarios: ['deployments'] }))

const model = { file: 'test/work/deployment-model.test.ts' }
const edge = (title: string): TestedMutant['test'] => ({ file: 'test/work/rollbacks-and-regions.test.ts', title })

export const releaseMutants: readonly TestedMutant[] = [
  {
    name: 'releases-hash-is-number',
    breaks: 'A commit hash of only digits counts as a rollback.',
    file: 'src/work/runs/code/release-order.ts',
    find: 'hashPattern.test(release) &&',
    replace: 'false &&',
    test: { file: 'src/work/runs/decide/routing.test.ts' },
  },
  {
    name: 'releases-outranked-in-silence',
    breaks: 'A new release that ranks below a live one does not say so.',
    file: 'src/work/runs/code/release-order.ts',
    find: 'each.appearedAtMs < own.appearedAtMs',
    replace: 'false',
    test: model,
  },
  {
    name: 'regions-schedule-follows-last',
    breaks: 'A schedule takes the defaults of another instance of its release.',
    file: 'src/work/schedules/rows.ts',
    find: 'asGiven !== undefined && known.disputes?.has(functionName)',
    replace: 'false',
    test: edge('each instant of a schedule'),
  },
  {
    name: 'regions-schedule-moves-while-down',
    breaks: 'A schedule moves to another region while its own is down.',
    file: 'src/work/schedules/rows.ts',
    find: 'isUndeclared || isOfOthers',
    replace: 'isUndeclared',
    test: edge('stays out of another region'),
  },
  {
    name: 'regions-agreement-stays',
    breaks: 'A caller does not learn that an instance with other defaults has returned.',
    file: 'src/work/runs/code/declarer.ts',
    find: 'variantsOf(current, live).length === 0',
    replace: 'true',
    test: edge('a start by name warns once'),
  },
  {
    name: 'rollback-frees-abandoned-queue',
    breaks: 'A queue that a rollback abandons loses its limits.',
    file: 'src/work/queues/declared-limits.ts',
    find: '{ ...own, limits: stricterOf(own.limits, limits ?? own.before) }',
    replace: "'withdrawn'",
    test: edge('a queue that a rollback abandons'),
  },
  {
    name: 'rollback-claims-under-higher-limit',
    breaks: 'Workers claim before they have lowered the limit of a withdrawn release.',
    file: 'src/work/runs/code/declarer.ts',
    find: 'this.#departedRivalsOf(work).length === 0 &&',
    replace: '',
    test: edge('no job begins under the higher limit'),
  },
  {
    name: 'rollback-limit-raised-before-serving',
    breaks: 'A release that never serves leaves its higher limit.',
    file: 'src/work/queues/declared-limits.ts',
    find: 'stricterOf(origin.limits, stored ?? {})',
    replace: 'origin.limits',
    test: edge('fails to serve raises no limit'),
  },
  {
    name: 'serve-needs-directory',
    breaks: 'A worker cannot start while the server of the directory is silent.',
    file: 'src/work/queues/client.ts',
    find: 'const stored = mayRead',
    replace: 'const stored = false',
    test: edge('the server of the directory is silent'),
  },
  {
    name: 'patterns-old-instance-wins',
    breaks: 'An old instance that restarts brings its pattern back.',
    file: 'src/work/schedules/standby-declarations.ts',
    find: 'releases.live.some((each) => each.rank > rank)',
    replace: 'false',
    test: edge('cannot repeat its pattern'),
  },
  {
    name: 'patterns-outlast-release',
    breaks: 'The pattern of a withdrawn canary stays.',
    file: 'src/work/schedules/server.ts',
    find: '    void this.#followReleases()\n',
    replace: '',
    test: edge('returns when a canary crashes'),
  },
  {
    name: 'patterns-rollback-undoes-choice',
    breaks: 'A rollback undoes a declaration that no later process repeats.',
    file: 'src/work/schedules/standby-declarations.ts',
    find: 'incarnationOf(worker.address) <= standby.incarnationMax',
    replace: 'true',
    test: edge('the choice of a customer'),
  },
]
