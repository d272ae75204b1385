/**
 * The parts of `.ci/full`. The first, `gate`, is `.ci/run`.
 *
 * The gate runs each feature once, with few seeds and small sizes, and leaves out the slow tests of `outside-gate.ts`. Each file runs thoroughly in
 * exactly one part: the first whose `tests` has a start of its path, or else `core`.
 */
import type { Effort } from './kept-results.ts'
import { isInGate } from './outside-gate.ts'
import { thoroughFiles } from './thorough-files.ts'

export interface Stage {
  /** Its results are kept under this name, so no two stages share one. */
  readonly name: string
  /** The arguments of `npm`, for a stage that is not `npm test`. */
  readonly npm?: readonly string[]
  readonly effort?: Effort
  /** By default, those that `npm test` selects. */
  readonly files?: readonly string[]
  /** Selects the tests whose names begin like this. The stage fails if that selects nothing. */
  readonly testName?: string
  /** A folder of the checkout, whose programs come before the machine's. */
  readonly programs?: string
  readonly env?: Readonly<Record<string, string>>
}

interface Part {
  readonly about: string
  readonly tests?: readonly string[]
  /** The starts of further paths whose change must pass this part, beside the sources next to its tests (`touched-parts.ts`). */
  readonly areas?: readonly string[]
  /** These run before its tests. */
  readonly stages?: readonly Stage[]
}

const script = (name: string, ...options: readonly string[]): Stage => ({
  name: ['npm run', name, ...(options.length > 0 ? ['--', ...options] : [])].join(' '),
  npm: ['run', name, '--', ...options],
})
const productFolders = ['core', 'coordination', 'work', 'files', 'compute', 'system'].map((name) => `src/${name}/`)
const onNewerEtcd = 'build/newer-etcd/usr/bin'
const faultTable = 'test/hosts/fault-table.test.ts'

export const parts: Readonly<Record<string, Part>> = {
  gate: {
    about: 'what every change must pass',
    stages: [script('verify'), script('verify:tools')],
  },
  'npm-test': {
    about: 'all of npm test, as a contributor runs it',
    stages: [{ name: 'the tests of npm test', effort: 'plain' }],
  },
  core: {
    about: 'the services, durable work and the engines',
    areas: ['src/platform/', 'src/run-store/', 'src/core/store/'],
  },
  interfaces: {
    about: 'the command line, the console, HTTP, WebDAV and gateways',
    areas: ['bin/', 'src/admin/', 'src/console', 'src/gateway', 'src/http'],
    tests: [
      'src/cli/',
      ...['cli', 'console', 'problems', 'http', 'files/dav', 'gateway'].map((name) => `test/${name}/`),
    ],
  },
  members: {
    about: 'the kernel and its protocols, membership, metrics and telemetry',
    areas: [
      'src/core/members',
      'src/compute/network/',
      'src/system/node/join',
      'src/system/node/client/',
      'src/system/node/conversion/',
      'src/compute/node/network/',
      'src/core/node/platform/',
      'src/core/node/telemetry/',
      'deploy/',
    ],
    tests: [
      ...['base', 'protocols', 'kernel'].map((name) => `src/${name}/`),
      ...['core/members/', 'kernel/calls/', 'kernel/ports/', 'network/', 'options/'].map((name) => `test/${name}`),
    ],
  },
  scenarios: {
    about: 'each scenario, until every fault and expected result has occurred, and a minute of new seeds',
    areas: [
      'src/protocols/',
      'src/platform/',
      'src/kernel/',
      'src/run-store/',
      ...productFolders,
      'src/simulator/',
      'test/soak/',
    ],
    stages: [script('soak', '--minutes', '1')],
    tests: ['src/scenarios/'],
  },
  lab: {
    about: 'the simulator, the lab and the course',
    areas: ['src/lab.ts', 'src/simulate.ts', 'src/cli/lab/', 'docs/course/', 'docs/lab/'],
    tests: [
      'src/simulator/',
      'src/lab/',
      ...['simulator', 'lab', 'course', 'documents/learn'].map((name) => `test/${name}/`),
    ],
  },
  threads: {
    about: 'threads and processes, with their matrices',
    areas: ['src/threads.ts', 'src/os/'],
    tests: ['src/threads/', 'test/threads/'],
  },
  faults: {
    about: 'the table of faults, failing engines, a kill at every write, bad neighbours, and hostile peers',
    areas: ['src/kernel/', 'src/engines/', 'src/core/node/hosts/', 'src/core/node/platform/', 'src/work/runs/'],
    tests: [
      faultTable,
      'src/work/runs/code/duties',
      ...[
        'postgres-clock',
        'postgres-faults',
        'postgres-login',
        'postgres-operation',
        'postgres-timeouts',
        'etcd-cluster',
        'etcd-opening',
        'failing-disk',
        'stopped',
      ].map((name) => `test/engines/${name}`),
      ...['neighbours', 'kill-points', 'outages', 'blocked-member'].map((name) => `test/work/${name}`),
      ...['hosts/bed', 'kernel/floods/', 'kernel/links/', 'fuzz/'].map((name) => `test/${name}`),
    ],
  },
  'run-stores': {
    about: 'the models of runs and queues on real servers, and the plans and planted bugs of the SQL',
    areas: [
      'src/platform/',
      'src/run-store/',
      'src/engines/postgres/runs/',
      'src/engines/postgres/postgres-run-store',
      'src/engines/sqlite/runs/',
      'src/work/queues/',
    ],
    stages: [
      {
        name: 'more seeds of the model of run stores',
        effort: 'thorough',
        testName: 'the operations of seed',
        env: { SEEDS: '30' },
        files: ['sqlite', 'postgres', 'etcd', 'virtual'].map((name) => `test/conformance/${name}.test.ts`),
      },
    ],
    tests: [
      'engines/postgres-run-bugs',
      'engines/postgres-run-plans',
      'engines/postgres-run-rosters',
      'engines/postgres-run-shapes',
      'engines/postgres-run-stress',
      'work/queue-model',
    ].map((name) => `test/${name}`),
  },
  controls: {
    about: 'every control on every kind of work, in the simulator and with real processes; a week of workers on demand',
    areas: [
      'src/work/',
      'src/compute/detached/',
      'src/compute/pool/',
      'src/compute/keeper/',
      'src/core/members/work-pause.ts',
      'src/system/node/operations/',
      'src/core/node/hosts/moving/',
    ],
    tests: ['test/controls/', 'test/week/'],
  },
  storage: {
    about: 'power cuts on a loop device, and containers that share a SQLite volume',
    areas: ['src/engines/sqlite/', 'src/core/node/local/'],
    tests: ['test/engines/power-cut', 'test/engines/shared-volume'],
  },
  sagas: {
    about: 'thousands of generated sagas, against the ledger of their effects',
    areas: [
      'src/work/journal/',
      'src/work/replay/',
      'src/work/runs/',
      'src/work/model/',
      'src/work/testing/',
      'src/testing.ts',
    ],
    stages: ['2', '3', '4'].map((seed) => ({
      name: `the sagas of seed ${seed}`,
      effort: 'thorough',
      testName: 'generated sagas',
      env: { PROPERTY_SEED: seed, SEEDS: '1000' },
      files: ['test/workflows/sagas/sagas.test.ts'],
    })),
  },
  hosts: {
    about: 'enrolment, migration and deployment of hosts, and services on several',
    areas: [
      'deploy/',
      'src/engines/',
      'src/cli/hosts/',
      'src/core/node/hosts/',
      'src/system/node/daemons/',
      'src/compute/node/detached/',
      'src/compute/detached/',
      'src/system/node/lending/',
      'src/system/node/operations/',
      'src/compute/pool/',
    ],
    tests: ['hosts/', 'files/copies-on-hosts', 'coordination/groups-on-hosts', 'compute/keeper-hosts'].map(
      (name) => `test/${name}`,
    ),
  },
  compute: {
    about: 'jobs, programs, kept services, large values and mounts in real processes',
    areas: [
      'src/compute/',
      'src/core/contents/',
      'src/files/storage/',
      'src/files/mount/',
      'src/compute/pool/',
      'src/cli/compute/',
      'src/core/node/buckets/',
      'src/compute/node/bundles/',
      'src/system/node/daemons/',
      'src/compute/node/detached/',
      'src/compute/detached/',
      'src/compute/node/jobs/',
      'src/files/node/mount/',
      'src/compute/node/programs/',
      'src/compute/node/working-folders/',
    ],
    tests: [
      'test/compute/',
      'test/core/contents/',
      'test/files/mount',
      'test/files/outages',
      'test/package/first-week',
      'test/package/day-at-home',
    ],
  },
  builds: {
    about: 'make, autotools and CMake on hosts with separate disks',
    areas: ['bin/cardumen-sh', 'src/compute/node/programs/', 'src/compute/node/working-folders/'],
    tests: ['test/builds/'],
  },
  campaigns: {
    about: 'random faults in real processes, on each engine',
    areas: ['src/kernel/', 'src/engines/', 'src/core/store/'],
    tests: ['test/campaign/'],
  },
  applications: {
    about: 'the examples, the tutorials and the ways to install',
    areas: [
      'docs/tutorials/',
      'src/compute/node/bundles/',
      'src/system/node/reloads/',
      'src/core/node/telemetry/',
      'src/console/serve',
      'src/http/http-handler',
    ],
    tests: [
      'examples/',
      'test/install/',
      ...[
        'agent-providers',
        'agent-template',
        'apps',
        'console-servers',
        'nestjs-queues',
        'observability',
        'on-demand',
        'sql-libraries',
        'tutorials',
        'ways-to-install',
      ].map((name) => `test/package/${name}`),
    ],
  },
  frameworks: {
    about: 'production builds of Next.js and Nitro, on SQLite and PostgreSQL',
    areas: ['src/compute/node/bundles/', 'src/system/node/reloads/'],
    tests: ['test/package/production-builds'],
  },
  package: {
    about: 'the packed package, its types, and the programs of the manual',
    areas: [
      '.github/workflows/release.yml',
      'README.md',
      'docs/',
      'bin/',
      'src/cardumen.ts',
      'src/client.ts',
      'src/console.ts',
      'src/gateway.ts',
      'src/http.ts',
      'src/lab.ts',
      'src/simulate.ts',
      'src/testing.ts',
      'src/threads.ts',
    ],
    tests: [
      'package/packed-tarball',
      'package/declarations',
      'package/oldest-compiler',
      'package/release-workflow',
      'documents/snippets',
    ].map((name) => `test/${name}`),
  },
  'stored-states': {
    about: 'what every release has stored, and the programs of the last manual',
    areas: ['test/stored-states/', 'src/base/codec/', 'src/engines/', ...productFolders, 'src/cardumen.ts'],
    tests: ['test/stored-states/', 'test/documents/last-manual'],
  },
  'previous-release': {
    about: 'an upgrade from the previous release',
    areas: [
      'test/previous-release/',
      'src/base/version.ts',
      'src/kernel/',
      'src/engines/',
      ...productFolders,
      'src/system/node/conversion/',
      'src/compute/node/detached/',
      'src/compute/detached/',
      'src/files/node/mount/',
    ],
    stages: [script('test:previous-release')],
  },
  'newer-etcd': {
    about: 'what depends most on the version of etcd',
    areas: ['src/engines/etcd/'],
    stages: [
      {
        name: 'the engine on a newer etcd',
        effort: 'thorough',
        programs: onNewerEtcd,
        files: ['conformance/etcd', 'engines/etcd-watches', 'engines/etcd-inspector', 'hosts/enrolment/full-etcd'].map(
          (name) => `test/${name}.test.ts`,
        ),
      },
      {
        name: 'a pause on a newer etcd',
        effort: 'thorough',
        testName: 'pause',
        programs: onNewerEtcd,
        files: [faultTable],
      },
    ],
  },
  'newest-postgres': {
    about: 'the engine on the newest PostgreSQL of conda-forge',
    areas: ['src/engines/postgres/'],
    stages: [
      {
        name: 'the engine on the newest PostgreSQL',
        effort: 'thorough',
        programs: 'build/newest-postgres/bin',
        files: [
          'conformance/postgres',
          'engines/postgres-operation',
          'engines/postgres-traffic',
          'engines/postgres-upgrade',
        ].map((name) => `test/${name}.test.ts`),
      },
    ],
  },
  runtimes: {
    about: "the README's first program on Bun and Deno, and the refusal of older Nodes",
    areas: ['test/platforms/', 'src/check-node', 'src/os/', 'scripts/bundle.ts', 'scripts/check-node'],
    tests: ['test/platforms/first-minute'],
  },
  windows: {
    about: "the short suite on Windows' Node, under Wine",
    areas: ['test/platforms/', 'src/os/', 'src/core/node/local/', 'src/core/node/platform/'],
    stages: [script('test:windows')],
  },
  site: {
    about: 'the site, and its course in Chromium and Firefox',
    areas: ['site/', 'docs/', 'src/lab/'],
    stages: [script('docs', '--check')],
  },
  'planted-bugs': {
    about: 'whether the fixed seeds find every planted bug',
    areas: ['test/mutants/', 'src/scenarios/', 'src/simulator/'],
    stages: [script('mutants')],
  },
}

export function partOf(path: string): string {
  return Object.entries(parts).find(([, { tests }]) => tests?.some((start) => path.startsWith(start)))?.[0] ?? 'core'
}

export function stagesOf(name: string, testFiles: readonly string[]): readonly Stage[] {
  const stages = [...(parts[name]?.stages ?? []), ...testStagesOf(name, testFiles)]
  return stages.filter(({ files }) => files?.length !== 0)
}

function testStagesOf(name: string, testFiles: readonly string[]): readonly Stage[] {
  if (name !== 'gate') {
    const files = testFiles.filter((path) => partOf(path) === name)
    return [{ name: `the tests of the part "${name}"`, effort: 'thorough', files }]
  }
  const restOfNpmTest = testFiles.filter((path) => !isInGate(path) && !thoroughFiles.has(path))
  return [
    { name: 'the tests, with few seeds', effort: 'slow', files: testFiles.filter(isInGate) },
    { name: 'the rest of npm test', effort: 'plain', files: restOfNpmTest },
  ]
}
