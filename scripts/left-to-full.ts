/**
 * The only list of the test files whose slow tests the gate leaves to `.ci/full`. The gate runs every test of every other file.
 *
 * Of a listed file, the gate runs the tests that are not slow, and its samples. A file may be listed only if the gate still runs its feature on
 * the real component: by a sample, or by the file in `coveredBy`. `test/ci.test.ts` checks that.
 */

export interface Omission {
  /** A test file, or a folder with a final slash. */
  readonly path: string
  readonly reason: string
  /** The beginnings of the names of the slow tests or suites that the gate runs all the same. */
  readonly samples?: readonly string[]
  /** A file in the gate that tests the same feature. */
  readonly coveredBy?: string
}

export const leftToFull: readonly Omission[] = [
  // Searches and repetitions.
  {
    path: 'src/scenarios/',
    reason: 'Each scenario runs seeds until every fault and result has occurred.',
    coveredBy: 'test/mutants/gate-seeds.test.ts',
  },
  {
    path: 'src/lab/',
    reason: 'The explorer searches all runs of each algorithm, and of each of its planted bugs.',
    coveredBy: 'test/lab/live.test.ts',
  },
  {
    path: 'test/simulator/determinism.test.ts',
    reason: 'Every scenario runs three more times.',
    coveredBy: 'test/simulator/run-again.test.ts',
  },
  ...['solutions', 'solutions-mutated', 'extremes'].map((name) => ({
    path: `test/course/${name}.test.ts`,
    reason: 'The grader searches the runs of many solutions of each exercise.',
    coveredBy: 'test/course/commands.test.ts',
  })),
  {
    path: 'test/documents/learn/course.test.ts',
    reason: 'Each experiment of the course starts a command that searches.',
    coveredBy: 'test/cli/lab.test.ts',
  },
  {
    path: 'test/fuzz/fuzzer.test.ts',
    reason: 'The subject is the fuzzer, not the product.',
    coveredBy: 'test/fuzz/mutated-frames.test.ts',
  },
  {
    path: 'test/engines/postgres-run-bugs.test.ts',
    reason: 'The comparison with the model runs again for each bug that is planted in the SQL.',
    coveredBy: 'test/conformance/postgres.test.ts',
  },
  ...['death', 'kills', 'load'].map((name) => ({
    path: `test/threads/matrix-${name}.test.ts`,
    reason: 'Every primitive goes through many rounds.',
    coveredBy: 'test/threads/matrix.test.ts',
  })),
  {
    path: 'test/campaign/campaign.test.ts',
    reason: 'Each campaign takes both cores for up to a minute.',
    samples: ['finds no violation on PostgreSQL'],
  },
  {
    path: 'test/durable/kill-points.test.ts',
    reason: 'Two processes start for each write of a run, on each engine.',
    coveredBy: 'test/durable/lost-owner.test.ts',
  },
  {
    path: 'test/simulator/pages/simulator.test.ts',
    reason: 'Every scenario runs again, in Node and in Chromium.',
    samples: ['runs "calls" as Node does', 'needs nothing but its sources'],
  },
  {
    path: 'test/contents/database-copies.test.ts',
    reason: 'Each way to copy a database starts members on both copies.',
    samples: ['a copy from a template', 'as a copy dials and signals no member'],
  },

  // Large inputs.
  {
    path: 'test/console/traces.test.ts',
    reason: 'One trace has 300 MB, and others are opened in each encoding.',
    samples: [
      'opens the first file of the command line',
      'reads no file and runs no module',
      'runs a seed with a planted bug',
    ],
  },
  {
    path: 'test/console/system.test.ts',
    reason: 'One system has 200 members, and each test starts its own.',
    samples: ['kills a member by keyboard', 'speaks Spanish to a Spanish browser', 'tells a browser without a token'],
  },
  {
    path: 'test/members/metrics/history.test.ts',
    reason: 'The histories have many members and queues, and eight days of samples.',
    coveredBy: 'test/members/metrics/daemons.test.ts',
  },
  {
    path: 'test/kernel/floods/floods.test.ts',
    reason: 'Each flood takes both cores.',
    coveredBy: 'test/kernel/links/floods.test.ts',
  },
  {
    path: 'test/engines/postgres-run-plans.test.ts',
    reason: 'Each shape needs large tables of its own.',
    samples: ['an old snapshot does not slow later jobs'],
  },
  {
    path: 'test/contents/large-runs.test.ts',
    reason: 'Each test writes and copies large values.',
    samples: ['continues from a backup in another project folder', 'is refused on a full disk'],
  },
  {
    path: 'test/contents/file-bytes.test.ts',
    reason: 'The backups hold files of every size.',
    samples: ['are whole, or can be continued', 'give their space back'],
  },
  ...['cost', 'parallel'].map((name) => ({
    path: `examples/learn-${name}/main.test.ts`,
    reason: 'The example is a measurement that takes both cores.',
    coveredBy: 'examples/learn-threads/six-programs.test.ts',
  })),

  // Hosts, each of which is several processes.
  {
    path: 'examples/index-files/main.test.ts',
    reason: 'Each test runs the whole main job.',
    samples: ['loses a host half-way', 'survives its kills on a temporary server'],
  },
  {
    path: 'test/hosts/fault-table.test.ts',
    reason: 'Each fault sets up three hosts, and outlasts a lease.',
    samples: ['minority:'],
  },
  {
    path: 'test/hosts/addresses.test.ts',
    reason: 'Each test enrols its own hosts.',
    samples: ['a host whose own name resolves to loopback'],
  },
  {
    path: 'test/hosts/deploy/containers.test.ts',
    reason: 'Each deployment on etcd starts three hosts twice.',
    samples: ['the commands for PostgreSQL'],
  },
  {
    path: 'test/hosts/deploy/drain.test.ts',
    reason: 'Each test restarts the members of a host.',
    samples: ['lets a job finish and names it at the timeout'],
  },
  {
    path: 'test/hosts/enrolment/init.test.ts',
    reason: 'Each test sets up the authentication of an etcd, some after every interruption.',
    coveredBy: 'test/hosts/enrolment/three-commands.test.ts',
  },
  {
    path: 'test/hosts/enrolment/lives-of-hosts.test.ts',
    reason: 'Each test enrols its own hosts.',
    samples: ['an expelled host can neither', 'host serve restarts a member'],
  },
  {
    path: 'test/hosts/enrolment/tokens.test.ts',
    reason: 'Each test enrols further hosts.',
    samples: ['a used token works again', 'an expired or revoked token'],
  },
  {
    path: 'test/hosts/migration/etcd-backup.test.ts',
    reason: 'Each test enrols its own hosts.',
    samples: ['is restored in place, with the hosts'],
  },
  ...['growing', 'migrate'].map((name) => ({
    path: `test/hosts/migration/${name}.test.ts`,
    reason: 'A system moves to etcd many times, through real commands.',
    coveredBy: 'test/hosts/migration/run-store.test.ts',
  })),
  {
    path: 'test/hosts/migration/postgres.test.ts',
    reason: 'A migration is interrupted after each of its statements.',
    samples: ['takes a system with a waiting run', 'is restored in place, in a new schema', 'takes along what'],
  },
  {
    path: 'test/hosts/parallel-make.test.ts',
    reason: 'A C project is compiled on one machine and on three.',
    samples: ['run the recipes of a nested make'],
  },
  {
    path: 'test/builds/separate-disks.test.ts',
    reason: 'Projects are configured and compiled with autotools and CMake.',
    coveredBy: 'test/hosts/parallel-make.test.ts',
  },
  {
    path: 'test/compute/keeper-hosts.test.ts',
    reason: 'Three hosts run under load, through a crash and a drain.',
    coveredBy: 'test/compute/keeper.test.ts',
  },
  {
    path: 'test/files/copies-on-hosts.test.ts',
    reason: 'Each test restarts or drains one of three hosts.',
    samples: ['verify replaces a damaged copy'],
  },

  // Installations of other packages and releases.
  {
    path: 'test/members/releases.test.ts',
    reason: 'Each test starts an earlier release from its sources, on each engine.',
    samples: ['from 0.3.0 waits'],
  },
  {
    path: 'test/package/apps.test.ts',
    reason: 'Each application installs and builds its framework.',
    samples: ['Hono', 'NestJS with queues', 'pg, postgres, Drizzle'],
  },
  {
    path: 'test/package/production-builds.test.ts',
    reason: 'Next.js and Nitro are installed, and build twice each. The gate traces a program with their tracer.',
    coveredBy: 'test/package/packed-tarball.test.ts',
  },
  {
    path: 'test/package/agent-providers.test.ts',
    reason: "Each provider's package is installed.",
    coveredBy: 'test/package/agent-template.test.ts',
  },
  {
    path: 'test/package/console-servers.test.ts',
    reason: 'Three web frameworks and nginx are installed.',
    coveredBy: 'test/console/handler.test.ts',
  },
  {
    path: 'test/package/observability.test.ts',
    reason: "OpenTelemetry's exporters and a logger are installed.",
    coveredBy: 'test/members/telemetry/spans.test.ts',
  },
  {
    path: 'test/package/tutorials.test.ts',
    reason: 'Each tutorial installs a project of its own.',
    samples: ['follows first-workflow.md'],
  },
  {
    path: 'test/package/ways-to-install.test.ts',
    reason: 'The package is built again for each way to install it.',
    coveredBy: 'test/package/packed-tarball.test.ts',
  },
  ...['first-minute', 'oldest-node'].map((name) => ({
    path: `test/platforms/${name}.test.ts`,
    reason: 'Other runtimes, or their types, are installed.',
    coveredBy: 'test/package/packed-tarball.test.ts',
  })),
]

export function omissionOf(file: string): Omission | undefined {
  return leftToFull.find(({ path }) => file.startsWith(path))
}
