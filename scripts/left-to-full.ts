/**
 * The only list of the test files whose slow tests the gate leaves to `.ci/full`. The gate runs every test of every other file.
 *
 * Of a listed file, the gate runs what `npm test` does, and its samples. A file may be listed only if the gate still runs its feature on
 * the real component: by a sample, or by the file in `coveredBy`. `test/ci.test.ts` checks that.
 */

export interface Omission {
  /** A test file, or a folder with a final slash. */
  readonly path: string
  readonly reason: string
  /** The beginnings of the names of the tests or suites that the gate runs all the same. */
  readonly samples?: readonly string[]
  /** A file in the gate that tests the same feature. */
  readonly coveredBy?: string
}

export const leftToFull: readonly Omission[] = [
  // Searches and repetitions.
  {
    path: 'src/scenarios/',
    reason: 'Each scenario runs seeds until every fault and result has occurred.',
    coveredBy: 'test/mutants/fixed-seeds.test.ts',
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

  // Features with many tests, each of which takes seconds.
  ...sampled('Each test starts several commands, and members for them.', {
    'test/cli/call-and-trace.test.ts': ['takes JSON from the command line', 'without --follow ends by itself'],
    'test/cli/capabilities.test.ts': [
      'prints a capability that the server accepts',
      'takes back a capability that was narrowed',
      'params shows what can be tuned',
    ],
    'test/cli/completion.test.ts': ['for bash completes names', 'for fish completes names'],
    'test/cli/directory.test.ts': [
      'are moved, removed and replaced',
      'decide what holders of a column get',
      'draws each directory once',
    ],
    'test/cli/doctor-postgres.test.ts': ['doctor checks a server without a system', 'doctor finds a pooler'],
    'test/cli/exec.test.ts': [
      'passes on arguments, variables',
      'with -n keeps lines whole',
      'finds the only host that has it',
    ],
    'test/cli/files.test.ts': [
      'comes back with the same names',
      'continues a partial file',
      'are listed, added up, moved',
    ],
    'test/cli/lab.test.ts': ['counts the traffic on a topology'],
    'test/cli/logs.test.ts': ['prints all copies of a service', 'prints a run, or one of its steps'],
    'test/cli/run.test.ts': ['passes input, arguments, variables', 'ps shows what runs'],
    'test/cli/state-folder.test.ts': ['is chosen by --home'],
    'test/cli/status-postgres.test.ts': ['status names the process that has locked'],
    'test/cli/up-and-down.test.ts': ['up starts the requested members', 'down lets a job end'],
    'test/cli/waits.test.ts': ['rejects the youngest wait with an error', 'names a cycle of a lock and a call'],
    'test/cli/work-runs.test.ts': [
      'refuses to retry a run that has cleaned up',
      'lists, filters, shows, retries and cancels runs',
      'purges ended runs with all',
    ],
    'test/course/commands.test.ts': ['earns nothing with members that share', 'gets names as text in every format'],
    'test/lab/live.test.ts': ["runs a program's own machine through a crash", 'prints the messages, delay and order'],
    'examples/ten-lines/main.test.ts': ['uses the other members if there are any'],
  }),
  ...sampled('Each test opens the console on real members, most of them in Chromium.', {
    'test/console/calls.test.ts': ['draws a death, shows the call'],
    'test/console/charts.test.ts': ['draws real samples'],
    'test/console/hosts-view.test.ts': ['drains a host in PostgreSQL'],
    'test/console/names.test.ts': ['narrows a capability, shows its text once'],
    'test/console/outage.test.ts': ['says on the command line what a retry has left out'],
    'test/console/owed-undos.test.ts': [
      'fail the check of status until each',
      'are waived by a purge that says so',
      'are waived by a deletion in the page',
    ],
    'test/console/production.test.ts': [
      'lets a viewer change nothing',
      'hides fields in values',
      'records each action once',
    ],
    'test/console/starts.test.ts': [
      "gets the work's defaults unless",
      'repeats a run with the arguments of an edited file',
      'is refused to a viewer',
    ],
    'test/console/system.test.ts': ['kills a member by keyboard'],
    'test/console/traces.test.ts': ['opens the first file of the command line'],
    'test/console/waits.test.ts': ['marks and names a deadlock between members'],
    'test/console/work.test.ts': ['keeps hostile text as text', 'opens a step with its log'],
  }),
  ...sampled('Each test starts a server or members, and most outlast a lease or a timeout.', {
    'test/engines/death.test.ts': [
      'loses nothing that was acknowledged and leaves',
      'ends at once when its process is killed',
    ],
    'test/engines/etcd-cluster.test.ts': ['fails clearly without a quorum'],
    'test/engines/etcd-deaths.test.ts': ['is revoked by a survivor that holds no lease'],
    'test/engines/etcd-opening.test.ts': ['refuses a missing user, a wrong password'],
    'test/engines/etcd-requests.test.ts': ['gives the results of the model although'],
    'test/engines/etcd-watches.test.ts': ['starts again at the present'],
    'test/engines/postgres-clock.test.ts': ['the first claim after the clock was set back'],
    'test/engines/postgres-faults.test.ts': [
      'restarts and crashes under load',
      'a failover that loses commits repeats no revision',
      'a full disk refuses writes as not executed',
      'a write whose answer is lost runs once',
    ],
    'test/engines/postgres-login.test.ts': [
      'a slow function gives every new connection',
      'sslaccept=strict checks',
      'passes over a standby',
    ],
    'test/engines/postgres-writers.test.ts': [
      'keep the contract while connections are cut',
      'a commit whose writer has died is flushed',
    ],
    'test/engines/shared-volume.test.ts': ['take over from one that is killed'],
    'test/engines/stopped.test.ts': ['loses its lease while the others continue'],
    'test/members/etcd-troubles.test.ts': ['catch up with members and names'],
    'test/members/membership.test.ts': ['that is killed is noticed', 'can be joined over TCP'],
    'test/members/platforms.test.ts': [
      'leaves its backlog after one Ctrl-C',
      'shares its connections with its threads',
    ],
    'test/members/rejoining.test.ts': ['a member that was cut off from PostgreSQL', 'with rejoin: false says why'],
    'test/durable/lost-owner.test.ts': ['stays with its owner when a member joins'],
    'test/durable/module-identity.test.ts': ['stay with their app from any working folder'],
    'test/durable/neighbours.test.ts': [
      'process.exit ends only the job',
      'fails a run that was kept warm',
      'a memory hog cuts off no',
    ],
    'test/durable/outages.test.ts': ['wait while the disk is full, and continue'],
    'test/durable/pinned.test.ts': [
      'finishes on its release with its children',
      'finishes from its bundle when its folder is gone',
    ],
    'test/compute/keeper.test.ts': [
      'without a daemon a declaration waits',
      'copies share the calls',
      'a version that does not become ready',
    ],
    'test/compute/starts.test.ts': ['is found after a compiler has made'],
    'test/threads/processes/matrix.test.ts': ['a lock used in other processes'],
  }),
  ...sampled('The same tests run on several servers, or through several kinds of connection.', {
    'test/conformance/postgres.test.ts': [
      'engine conformance: PostgreSQL directly',
      'run store conformance: PostgreSQL directly',
      'engine conformance: PostgreSQL, borrowed',
      'run store conformance: PostgreSQL through PgBouncer',
    ],
    'test/durable/queue-model.test.ts': ['queues on SQLite', 'queues on PostgreSQL'],
    'test/contents/shared-stores.test.ts': [
      'a run, a bundle and a file need no folder',
      'a sweep removes what no row needs',
    ],
  }),
  ...sampled('Each test sets up its own hosts or mounts.', {
    'test/hosts/detached-programs.test.ts': ['outlives its terminal', 'takes its files along when it is moved'],
    'test/hosts/postgres/joining.test.ts': ['joins an empty system beside others'],
    'test/hosts/postgres/one-service.test.ts': [
      'starts a program again after its mount has died',
      'starts at boot with its settings',
    ],
    'test/hosts/postgres/relay.test.ts': ['work through the database while all packets'],
    'test/hosts/postgres/three-machines.test.ts': ['works as the tutorial prints it'],
    'test/files/mount.test.ts': [
      'behaves as a local folder does',
      'shows at once what another mount',
      'gives O_EXCL to one of two mounts',
      'keeps the version of a writer that has lost',
      'excludes other mounts with flock',
      'serves a shell without privileges',
      'fails its programs when it is killed',
    ],
    'test/files/outages.test.ts': ['a detached program in a mount', 'the copied folders of detached programs'],
    'test/hosts/postgres/colleagues.test.ts': [
      'join with the same line',
      'leave no lock of their join',
      "keep a venv on each other's hosts",
    ],
    'test/files/mount-model.test.ts': ['a lock that is lost during a commit'],
  }),
  ...sampled('Each test installs other packages, compiles or runs an example.', {
    'test/package/packed-tarball.test.ts': [
      'brings no package with an install script',
      'runs the program of',
      'has one copy of each module',
      'is one copy for require and import',
      "serves the console's page from the package",
      'runs threads and a process that share a lock',
      'starts members by its command',
      'runs jobs on SQLite',
      'has types that a strict program',
      'takes less than 13 MB',
      'has the pages that its pages link to',
    ],
  }),
  {
    path: 'test/members/etcd-away.test.ts',
    reason: 'Each test outlasts a lease.',
    coveredBy: 'test/engines/etcd-cluster.test.ts',
  },
  {
    path: 'test/console/example.test.ts',
    reason: 'The example starts several members for the console.',
    coveredBy: 'test/console/system.test.ts',
  },
  {
    path: 'test/console/hosts.test.ts',
    reason: 'Hosts are enrolled in etcd for one view.',
    coveredBy: 'test/console/hosts-view.test.ts',
  },
  {
    path: 'test/console/on-call.test.ts',
    reason: 'A walk in Chromium repeats what the view Work does.',
    coveredBy: 'test/console/work.test.ts',
  },
  {
    path: 'test/console/run-filter.test.ts',
    reason: 'Two consoles repeat a change of many runs in Chromium.',
    coveredBy: 'test/console/work-operations.test.ts',
  },
  {
    path: 'test/hosts/enrolment/full-etcd.test.ts',
    reason: 'An etcd is filled to its quota.',
    coveredBy: 'test/hosts/enrolment/three-commands.test.ts',
  },
  {
    path: 'examples/lock/lock.test.ts',
    reason: 'Each variant of the example searches many seeds.',
    coveredBy: 'examples/greeter/greeter.test.ts',
  },
  {
    path: 'examples/shop/shop.test.ts',
    reason: 'Members are killed for as long as the shop has orders.',
    coveredBy: 'test/campaign/campaign.test.ts',
  },
  ...sampled('Each test starts and ends its own threads or processes.', {
    'src/threads/pools/pool.test.ts': ['runs exported functions in its threads', 'answers each of 10,000 tasks'],
    'src/threads/pools/organisations.test.ts': ['answers every request'],
    'src/threads/pools/pool-parties.test.ts': ['is named in a deadlock'],
    'src/threads/running/failures.test.ts': ['an error of a thread reaches its joiner'],
    'src/threads/data/threads.test.ts': [
      'is read by promises while a thread writes',
      'gives every item to one consumer',
    ],
    'src/threads/deadlock/policies.test.ts': ['"report" passes the cycle', '"raise" fails the wait of one'],
    'test/threads/processes/sharing.test.ts': ['is the same channel there', 'because it was killed makes current'],
    'test/threads/programs.test.ts': ['a program whose threads have ended', 'a daemon thread keeps no program alive'],
    'test/compute/deaths.test.ts': ['fails its calls at once as unknown', 'in the middle of a map of idempotent calls'],
    'test/compute/generators.test.ts': ['streams all items in order'],
    'test/kernel/calls/caller-killed.test.ts': ['in the middle of a large argument leaves'],
    'test/naming/directory/killed.test.ts': ['loses no row that was acknowledged before'],
    'test/gateway/command.test.ts': ['grants, lists and revokes'],
    'test/engines/surroundings.test.ts': [
      'keeps its log when another comes and goes',
      'acknowledges nothing once another program',
    ],
    'test/engines/power-cut.test.ts': ['after job 1 loses'],
    'test/members/small-container.test.ts': ['one large allocation that fits', 'a leak loses its thread'],
    'test/simulator/run-again.test.ts': ['is run again alone by the printed command'],
    'test/simulator/pages/space-time.test.ts': ['opens at the violation'],
    'test/files/mount-roots.test.ts': ['lets none of them write if it is read-only'],
    'test/files/dav/clients.test.ts': ['litmus passes all of its suites', 'rclone syncs, lists, copies'],
    'test/hosts/enrolment/three-commands.test.ts': ["the README's program runs unchanged"],
    'test/durable/queue-owner.test.ts': ['repeats nothing when a member joins'],
    'examples/matrix/main.test.ts': ['three members multiply the matrices'],
  }),
  ...sampled('Each program of the manual starts its own system. The gate compiles them all.', {
    'test/documents/snippets.test.ts': ['all compile', 'README.md', 'docs/recipes/'],
  }),
  {
    path: 'src/services/durable/queues/many-workers.test.ts',
    reason: 'Fifty workers are simulated.',
    coveredBy: 'test/durable/queue-model.test.ts',
  },
  {
    path: 'test/hosts/postgres/waiting-drain.test.ts',
    reason: 'A host is drained several times.',
    coveredBy: 'test/package/first-week.test.ts',
  },
  {
    path: 'test/hosts/time-slices.test.ts',
    reason: 'A daemon stays paused for longer than its lease.',
    coveredBy: 'test/package/first-week.test.ts',
  },
  {
    path: 'test/hosts/deploy/stop.test.ts',
    reason: 'Three hosts are enrolled, to stop two at once.',
    coveredBy: 'test/hosts/deploy/drain.test.ts',
  },
  {
    path: 'test/naming/directory/large.test.ts',
    reason: 'A directory has 100,000 rows.',
    coveredBy: 'test/cli/directory.test.ts',
  },
  {
    path: 'test/kernel/links/without-etcd.test.ts',
    reason: 'Hosts are enrolled, and etcd stays away for long.',
    coveredBy: 'test/hosts/fault-table.test.ts',
  },
  {
    path: 'examples/prices/main.test.ts',
    reason: 'A service is upgraded and rolled back under load.',
    coveredBy: 'test/compute/keeper.test.ts',
  },

  // Large inputs.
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
    path: 'test/engines/postgres-run-rosters.test.ts',
    reason: 'The tests of their size need hundreds of queues.',
    samples: ['give the results of the model', 'begin only beside an old snapshot', 'miss no run that 0.4.0'],
  },
  {
    path: 'test/engines/postgres-run-shapes.test.ts',
    reason: 'Each shape runs hundreds of jobs, one at a time.',
    samples: [
      'passes no earlier jobs beside an old snapshot in {"queues":8}',
      'wakes each idle worker in turn',
      'is not parked below',
      'passes no groups',
      'passes no queues',
      'passes no jobs',
    ],
  },
  {
    path: 'test/contents/large-runs.test.ts',
    reason: 'Each test writes and copies large values.',
    samples: ['continues from a backup in another project folder', 'is refused on a full disk'],
  },
  {
    path: 'test/contents/file-bytes.test.ts',
    reason: 'The backups hold files of every size.',
    samples: ['give their space back'],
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
    samples: ['survives its kills on a temporary server'],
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
    samples: ['NestJS with queues', 'pg, postgres, Drizzle'],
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

function sampled(reason: string, samplesByPath: Readonly<Record<string, readonly string[]>>): readonly Omission[] {
  return Object.entries(samplesByPath).map(([path, samples]) => ({ path, reason, samples }))
}

export function omissionOf(file: string): Omission | undefined {
  return leftToFull.find(({ path }) => file.startsWith(path))
}
