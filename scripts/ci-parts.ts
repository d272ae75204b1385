/**
 * The parts of `.ci/full`. The first, `gate`, is `.ci/run`.
 *
 * The gate runs each feature once, with few seeds and small sizes, and leaves out the files of `outsideGate`. Each file runs thoroughly in
 * exactly one part: the first whose `tests` has a start of its path, or else `core`.
 */
import type { Effort } from './kept-results.ts'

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
const onNewerEtcd = 'build/newer-etcd/usr/bin'
const faultTable = 'test/hosts/fault-table.test.ts'
const anotherState = 'What another release has stored; the gate opens the states of the last and of 0.1.1.'

/** The only files that the gate does not run. Each plants bugs to check other tests, mainly tries other software, or has further variants of a feature. */
export const outsideGate: Readonly<Record<string, string>> = {
  'examples/index-files/main.test.ts': 'An example under kills; the gate kills members in its campaigns.',
  'examples/learn-cost/main.test.ts': 'A teaching program; the gate runs threads in user space.',
  'examples/learn-lost-updates/main.test.ts': 'A teaching program; the gate runs each primitive of threads.',
  'examples/learn-parallel/main.test.ts': 'A teaching program; the gate runs other teaching programs on threads.',
  'examples/learn-printer-and-scanner/main.test.ts': 'A teaching program; the gate runs deadlocks of threads.',
  'examples/learn-producers-and-consumers/main.test.ts': 'A teaching program; the gate runs each primitive of threads.',
  'examples/learn-quadrants/main.test.ts': 'A teaching program; the gate runs other teaching programs on threads.',
  'examples/learn-readers-and-writers/main.test.ts': 'A teaching program; the gate runs each primitive of threads.',
  'examples/matrix/main.test.ts': 'An example on three hosts; the gate runs segments in processes.',
  'examples/prices/main.test.ts': 'An example; the gate keeps and upgrades services.',
  'examples/shop/shop.test.ts': 'An example under kills; the gate kills members in its campaigns.',
  'test/advice/doctor.test.ts': 'Each hint of doctor in its printed words; the gate runs its checks.',
  'test/advice/recipes.test.ts': 'Each recipe for operators in its own words; the gate runs the same commands.',
  'test/advice/status.test.ts': 'Each hint of status as each role; the gate follows those that could do harm.',
  'test/builds/separate-disks.test.ts': 'autotools and CMake; the gate runs the shell that make uses.',
  'test/campaign/planted-bugs.test.ts': 'Bugs in a member, for the checkers of campaigns.',
  'test/compute/coming-from-slurm.test.ts': 'Each row of that page; the gate runs the same commands in other tests.',
  'test/compute/keeper-hosts.test.ts': 'Kept services on several hosts; the gate keeps them on several daemons.',
  'test/compute/programs-of-previous-release.test.ts': 'Daemons of two releases; the gate runs those of this one.',
  'test/console/example.test.ts': 'The demo with its console; the gate runs each alone.',
  'test/console/first-view.test.ts': 'The view for an address without one; the gate opens each view.',
  'test/console/hosts.test.ts': "Killing another host's members; the gate kills a local one, and drains a host.",
  'test/console/phone.test.ts': 'Each view on a phone; the gate walks through each on a desktop.',
  'test/console/run-filter.test.ts': 'A bulk change in two consoles; the gate searches and changes runs in one.',
  'test/console/traces.test.ts': 'The view Traces with files and seeds; the gate opens each view.',
  'test/coordination/groups-on-hosts.test.ts': 'A group on two hosts; the gate has groups of processes.',
  'test/course/solutions-mutated.test.ts': 'Bugs in the solutions, for the grader.',
  'test/course/stored-state.test.ts': 'Bugs in what the solutions store, for the grader.',
  'test/documents/learn/course.test.ts': "The course's experiments; the gate runs each algorithm of the lab.",
  'test/documents/last-manual.test.ts': "The programs of the last manual; the gate runs those of today's.",
  'test/durable/sql-starts-in-operation.test.ts': 'Migration, failover and pg_cron; the gate has calls from SQL.',
  'test/durable/work-off-processes.test.ts': 'Frozen workers on each engine; the gate freezes those of an application.',
  'test/engines/postgres-run-bugs.test.ts': 'Bugs in the SQL, for the model of run stores.',
  'test/engines/postgres-run-shapes.test.ts': 'The cost of a job in more shapes of queues; the gate checks the plans.',
  'test/engines/power-cut.test.ts': 'SQLite and ext4 in a power cut; the gate has disks that fail to sync.',
  'test/files/collection-on-etcd.test.ts': 'Collection on etcd; the gate collects on SQLite and PostgreSQL.',
  'test/files/copies-on-hosts.test.ts': 'Copies on three hosts; the gate simulates them, and drains a real host.',
  'test/files/dav/clients.test.ts': 'litmus, rclone, cadaver and davfs2; the gate sends the requests of WebDAV itself.',
  'test/files/mount-model.test.ts': 'Three mounts under faults; the gate uses two mounts at once.',
  'test/gateway/hosts.test.ts': 'Gateways on two hosts; the gate runs them on one.',
  'test/hosts/deploy/containers.test.ts': 'The files for Docker and Kubernetes; the gate starts and drains hosts.',
  'test/hosts/deploy/systemd.test.ts': "systemd's units; the gate starts and drains hosts.",
  'test/hosts/enrolment/full-etcd.test.ts': 'A full etcd; the gate fills the disks of SQLite and PostgreSQL.',
  'test/hosts/enrolment/moves-and-faults.test.ts':
    'A service that moves between hosts; the gate moves it between processes.',
  'test/hosts/lending.test.ts': 'A run on lent workstations; the gate lends one to a detached program.',
  'test/hosts/migration/growing.test.ts': 'All migrations of a project in a row; the gate has one in each direction.',
  'test/hosts/migration/run-store.test.ts': 'Queues through every engine; the gate moves a waiting run through each.',
  'test/hosts/parallel-make.test.ts': 'GNU make on three hosts; the gate runs the shell that make uses.',
  'test/hosts/postgres/colleagues.test.ts': "Several users of one machine; the gate has them in a lab's first week.",
  'test/hosts/postgres/waiting-drain.test.ts': "A waiting drain's timeout; the gate has such a drain in a lab's week.",
  'test/hosts/time-slices.test.ts': 'Time slices when a daemon dies; the gate lets two gangs of MPI take turns.',
  'test/hosts/tuples-and-networks.test.ts': 'Three examples on three hosts; the gate serves TCP, and lends a host.',
  'test/hosts/unreachable.test.ts': 'A host behind NAT; the gate simulates members that cannot be dialled.',
  'test/members/small-container.test.ts': "Node under the kernel's limit of memory; the gate reads such limits.",
  'test/package/agent-providers.test.ts': "Each model provider's package; the gate runs steps and streams.",
  'test/package/agent-template.test.ts': "The AI SDK in the agent's template; the gate runs the other templates.",
  'test/package/apps.test.ts': 'Next.js, Vite, NestJS and Hono; the gate runs the tutorials.',
  'test/package/console-servers.test.ts': "Three web frameworks and nginx; the gate serves the console's handler.",
  'test/package/day-at-home.test.ts': "Everyday programs on a mount; the gate has those of a lab's first week.",
  'test/package/nestjs-queues.test.ts': 'NestJS with queues; the gate runs queues.',
  'test/package/observability.test.ts': "OpenTelemetry's exporters and a logger; the gate checks the spans.",
  'test/package/oldest-compiler.test.ts': 'The oldest TypeScript; the gate compiles the same programs with the newest.',
  'test/package/production-builds.test.ts': 'Next.js and Nitro; the gate installs the tarball.',
  'test/package/sql-libraries.test.ts': "Each SQL library's transactions; the gate runs those of pg.",
  'test/package/ways-to-install.test.ts': 'The package from git and from a folder; the gate installs the tarball.',
  'test/platforms/first-minute.test.ts': 'Older Nodes, Bun and Deno.',
  'test/stored-states/0.1.0/state.test.ts': anotherState,
  'test/stored-states/0.2.0/state.test.ts': anotherState,
  'test/stored-states/0.2.1/state.test.ts': anotherState,
  'test/stored-states/0.3.0/state.test.ts': anotherState,
  'test/stored-states/0.4.0/state.test.ts': anotherState,
  'test/stored-states/0.5.0/state.test.ts': anotherState,
  'test/stored-states/0.6.0/state.test.ts': anotherState,
  'test/threads/matrix-kills.test.ts': 'Random kills in further primitives; the gate has those of matrix-death.',
}

export const parts: Readonly<Record<string, Part>> = {
  gate: {
    about: 'what every change must pass',
    stages: [script('verify'), script('verify:tools')],
  },
  'npm-test': {
    about: 'all of npm test, as a contributor runs it',
    stages: [{ name: 'the tests of npm test', effort: 'plain' }],
  },
  core: { about: 'the services, durable work and the engines', areas: ['src/platform/', 'src/store/'] },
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
      'src/services/members',
      'src/services/network/',
      'src/node/join',
      'src/node/client/',
      'src/node/conversion/',
      'src/node/network/',
      'src/node/platform/',
      'src/node/telemetry/',
      'deploy/',
    ],
    tests: [
      ...['base', 'protocols', 'kernel'].map((name) => `src/${name}/`),
      ...['members/', 'kernel/calls/', 'kernel/ports/', 'network/', 'options/'].map((name) => `test/${name}`),
    ],
  },
  scenarios: {
    about: 'each scenario, until every fault and expected result has occurred, and a minute of new seeds',
    areas: [
      'src/protocols/',
      'src/platform/',
      'src/kernel/',
      'src/store/',
      'src/services/',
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
    areas: ['src/kernel/', 'src/engines/', 'src/node/hosts/', 'src/node/platform/', 'src/services/durable/runs/'],
    tests: [
      faultTable,
      'src/services/durable/runs/code/duties',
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
      ...['neighbours', 'kill-points', 'outages', 'blocked-member'].map((name) => `test/durable/${name}`),
      ...['hosts/bed', 'kernel/floods/', 'kernel/links/', 'fuzz/'].map((name) => `test/${name}`),
    ],
  },
  'run-stores': {
    about: 'the models of runs and queues on real servers, and the plans and planted bugs of the SQL',
    areas: [
      'src/platform/',
      'src/engines/postgres/runs/',
      'src/engines/postgres/postgres-run-store',
      'src/engines/sqlite/runs/',
      'src/services/durable/queues/',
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
      'durable/queue-model',
    ].map((name) => `test/${name}`),
  },
  controls: {
    about: 'every control on every kind of work, in the simulator and with real processes; a week of workers on demand',
    areas: [
      'src/services/durable/',
      'src/services/detached/',
      'src/services/pool/',
      'src/services/compute/keeper/',
      'src/services/members/work-pause.ts',
      'src/node/operations/',
      'src/node/hosts/moving/',
    ],
    tests: ['test/controls/', 'test/week/'],
  },
  storage: {
    about: 'power cuts on a loop device, and containers that share a SQLite volume',
    areas: ['src/engines/sqlite/', 'src/node/local/'],
    tests: ['test/engines/power-cut', 'test/engines/shared-volume'],
  },
  sagas: {
    about: 'thousands of generated sagas, against the ledger of their effects',
    areas: [
      'src/services/durable/journal/',
      'src/services/durable/replay/',
      'src/services/durable/runs/',
      'src/testing',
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
      'src/node/hosts/',
      'src/node/daemons/',
      'src/node/detached/',
      'src/services/detached/',
      'src/node/lending/',
      'src/node/operations/',
      'src/services/pool/',
    ],
    tests: ['hosts/', 'files/copies-on-hosts', 'coordination/groups-on-hosts', 'compute/keeper-hosts'].map(
      (name) => `test/${name}`,
    ),
  },
  compute: {
    about: 'jobs, programs, kept services, large values and mounts in real processes',
    areas: [
      'src/services/compute/',
      'src/services/contents/',
      'src/services/files/',
      'src/services/mount/',
      'src/services/pool/',
      'src/cli/compute/',
      'src/node/buckets/',
      'src/node/bundles/',
      'src/node/daemons/',
      'src/node/detached/',
      'src/services/detached/',
      'src/node/jobs/',
      'src/node/mount/',
      'src/node/programs/',
      'src/node/working-folders/',
    ],
    tests: [
      'test/compute/',
      'test/contents/',
      'test/files/mount',
      'test/files/outages',
      'test/package/first-week',
      'test/package/day-at-home',
    ],
  },
  builds: {
    about: 'make, autotools and CMake on hosts with separate disks',
    areas: ['bin/cardumen-sh', 'src/node/programs/', 'src/node/working-folders/'],
    tests: ['test/builds/'],
  },
  campaigns: {
    about: 'random faults in real processes, on each engine',
    areas: ['src/kernel/', 'src/engines/', 'src/store/'],
    tests: ['test/campaign/'],
  },
  applications: {
    about: 'the examples, the tutorials and the ways to install',
    areas: [
      'docs/tutorials/',
      'src/node/bundles/',
      'src/node/reloads/',
      'src/node/telemetry/',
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
    areas: ['src/node/bundles/', 'src/node/reloads/'],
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
    areas: [
      'test/stored-states/',
      'src/base/codec/',
      'src/engines/',
      'src/store/',
      'src/services/',
      'src/node/',
      'src/cardumen.ts',
    ],
    tests: ['test/stored-states/', 'test/documents/last-manual'],
  },
  'previous-release': {
    about: 'an upgrade from the previous release',
    areas: [
      'test/previous-release/',
      'src/base/version.ts',
      'src/kernel/',
      'src/engines/',
      'src/services/',
      'src/node/conversion/',
      'src/node/detached/',
      'src/services/detached/',
      'src/node/mount/',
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
    areas: ['test/platforms/', 'src/os/', 'src/node/local/', 'src/node/platform/'],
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
  const tests: Stage =
    name === 'gate'
      ? { name: 'the tests, with few seeds', effort: 'slow', files: testFiles.filter(isInGate) }
      : {
          name: `the tests of the part "${name}"`,
          effort: 'thorough',
          files: testFiles.filter((path) => partOf(path) === name),
        }
  return [...(parts[name]?.stages ?? []), ...(tests.files?.length === 0 ? [] : [tests])]
}

export function isInGate(path: string): boolean {
  return !Object.hasOwn(outsideGate, path)
}
