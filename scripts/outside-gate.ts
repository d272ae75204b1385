/**
 * The only test files whose slow tests the gate does not run, each with its reason. They run in their parts of `.ci/full`.
 *
 * Each plants bugs to check other tests, mainly tries other software, or has further variants of a feature that the gate tests elsewhere.
 */
const anotherState = 'What another release has stored; the gate opens the states of the last and of 0.1.1.'
const inDepth = 'Everyday commands in depth; the gate runs them in test/cli/tour.test.ts.'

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
  'src/scenarios/kernel/hosts-scenario.test.ts': 'Further seeds of this scenario; the gate runs its fixed seeds.',
  'src/scenarios/registry.test.ts': 'One seed of each scenario; the gate runs their fixed seeds.',
  'src/threads/pools/organisations.test.ts': 'Three organisations of a server of threads; the gate runs pools.',
  'src/threads/pools/pool-parties.test.ts':
    'The threads of a pool among others; the gate runs pools, and waits of threads.',
  'test/advice/doctor.test.ts': 'Each hint of doctor in its printed words; the gate runs its checks.',
  'test/advice/recipes.test.ts': 'Each recipe for operators in its own words; the gate runs the same commands.',
  'test/advice/repeated-commands.test.ts': 'Each setting of a repeated command; the gate repeats up and down.',
  'test/advice/status.test.ts': 'Each hint of status as each role; the gate follows those that could do harm.',
  'test/builds/separate-disks.test.ts': 'autotools and CMake; the gate runs the shell that make uses.',
  'test/campaign/planted-bugs.test.ts': 'Bugs in a member, for the checkers of campaigns.',
  'test/checks/selection.test.ts': 'What --changed selects; the gate does not use that option.',
  'test/cli/call-and-trace.test.ts': inDepth,
  'test/cli/capabilities.test.ts': inDepth,
  'test/cli/directory.test.ts': inDepth,
  'test/cli/exec.test.ts': inDepth,
  'test/cli/files.test.ts': inDepth,
  'test/cli/status-postgres.test.ts':
    'What status says of a PostgreSQL without commits; the gate has its faults in the engine.',
  'test/cli/waits.test.ts': 'Waits on a command line; the gate finds a deadlock among the problems.',
  'test/compute/colleagues.test.ts': "Several people on one pool; the gate has them in a lab's first week.",
  'test/compute/coming-from-slurm.test.ts': 'Each row of that page; the gate runs the same commands in other tests.',
  'test/compute/keeper-hosts.test.ts': 'Kept services on several hosts; the gate keeps them on several daemons.',
  'test/compute/named-things.test.ts':
    'What each command may reach on a shared pool; the gate has that from inside a home.',
  'test/compute/program-output.test.ts':
    "Output files and figures in depth; the gate reads output in a lab's first week.",
  'test/compute/programs-of-previous-release.test.ts': 'Daemons of two releases; the gate runs those of this one.',
  'test/compute/starts.test.ts': 'Starts after a module or folder is gone; the gate starts each kind of program.',
  'test/compute/sweep-failures.test.ts':
    "Failing items of sweeps; the gate has a host without a library in a lab's first week.",
  'test/compute/sweeps.test.ts': "Sweeps with wait and retry in depth; the gate has a sweep in a lab's first week.",
  'test/compute/waiting-programs.test.ts':
    "Dependencies and reservations in depth; the gate has a pipeline in a lab's first week.",
  'test/console/example.test.ts': 'The demo with its console; the gate runs each alone.',
  'test/console/first-view.test.ts': 'The view for an address without one; the gate opens views by their addresses.',
  'test/console/hosts-view.test.ts': 'The view Hosts on each engine; the gate drains a member in the view System.',
  'test/console/hosts.test.ts': "Killing another host's members; the gate kills a local one, and drains a host.",
  'test/console/owed-undos.test.ts': 'Owed undos on two interfaces; the gate repeats and waives them in the library.',
  'test/console/phone.test.ts': 'Each view on a phone; the gate opens most of them on a desktop.',
  'test/console/run-filter.test.ts': 'A bulk change in two consoles; the gate searches and changes runs in one.',
  'test/console/traces.test.ts': 'The view Traces with files and seeds; the gate opens an exported trace.',
  'test/console/waits.test.ts': 'The view Waits; the gate finds a deadlock among the problems.',
  'test/coordination/groups-on-hosts.test.ts': 'A group on two hosts; the gate has groups of processes.',
  'test/core/contents/database-copies.test.ts':
    'Copies of a database with a bucket; the gate has the commands for copies.',
  'test/core/contents/large-runs.test.ts': 'Large values through damage and migrations; the gate does that with files.',
  'test/core/members/metrics/history.test.ts': 'The stored history of metrics in depth; the gate draws charts from it.',
  'test/core/members/platforms.test.ts': 'What hosting platforms do to a worker; the gate freezes workers on demand.',
  'test/core/members/rejoining.test.ts':
    'Real processes that lose their lease; the gate simulates them, and stops hosts.',
  'test/core/members/small-container.test.ts': "Node under the kernel's limit of memory; the gate reads such limits.",
  'test/course/solutions-mutated.test.ts': 'Bugs in the solutions, for the grader.',
  'test/course/stored-state.test.ts': 'Bugs in what the solutions store, for the grader.',
  'test/documents/last-manual.test.ts': "The programs of the last manual; the gate runs those of today's.",
  'test/documents/learn/course.test.ts': "The course's experiments; the gate runs each algorithm of the lab.",
  'test/engines/background-tasks.test.ts':
    'The cost of background tasks in a large state; the gate checks the cost of a job.',
  'test/engines/postgres-login.test.ts': 'Tokens, certificates and several hosts; the gate logs in with a URL.',
  'test/engines/postgres-run-bugs.test.ts': 'Bugs in the SQL, for the model of run stores.',
  'test/engines/postgres-run-rosters.test.ts': 'Claims with and without a roster; the gate has the model of queues.',
  'test/engines/postgres-run-shapes.test.ts': 'The cost of a job in more shapes of queues; the gate checks the plans.',
  'test/engines/power-cut.test.ts': 'SQLite and ext4 in a power cut; the gate has disks that fail to sync.',
  'test/engines/shared-volume.test.ts':
    'Containers that share a SQLite volume; the gate has processes that share the file.',
  'test/engines/sqlite-runs.test.ts': 'The cost of a job on SQLite; the gate checks that on PostgreSQL.',
  'test/engines/stopped.test.ts': 'Stopped holders of a lock on the state file; the gate kills and stops its users.',
  'test/files/collection-on-etcd.test.ts': 'Collection on etcd; the gate collects on SQLite and PostgreSQL.',
  'test/files/copies-on-hosts.test.ts': 'Copies on three hosts; the gate simulates them, and drains a real host.',
  'test/files/dav/clients.test.ts': 'litmus, rclone, cadaver and davfs2; the gate sends the requests of WebDAV itself.',
  'test/files/mount-model.test.ts': 'Three mounts under faults; the gate uses two mounts at once.',
  'test/files/mount-programs.test.ts': 'Generated programs on a mount; the gate has generated operations on two.',
  'test/files/mount-roots.test.ts': 'Mounts with a chosen root; the gate mounts systems and homes.',
  'test/files/outages.test.ts':
    'A detached program in each kind of outage; the gate reboots the database under programs.',
  'test/gateway/command.test.ts': 'Gateways that are killed and started again; the gate calls through gateways.',
  'test/gateway/hosts.test.ts': 'Gateways on two hosts; the gate runs them on one.',
  'test/hosts/deploy/containers.test.ts': 'The files for Docker and Kubernetes; the gate starts and drains hosts.',
  'test/hosts/deploy/stop.test.ts': 'The files of a host that gets SIGTERM; the gate drains hosts.',
  'test/hosts/deploy/systemd.test.ts': "systemd's units; the gate starts and drains hosts.",
  'test/hosts/detached-programs.test.ts':
    "Detached programs on three hosts with etcd; the gate has them in a lab's first week.",
  'test/hosts/enrolment/full-etcd.test.ts': 'A full etcd; the gate fills the disks of SQLite and PostgreSQL.',
  'test/hosts/enrolment/moves-and-faults.test.ts':
    'A service that moves between hosts; the gate moves it between processes.',
  'test/hosts/lending.test.ts': 'A run on lent workstations; the gate lends one to a detached program.',
  'test/hosts/migration/growing.test.ts': 'All migrations of a project in a row; the gate has one in each direction.',
  'test/hosts/migration/run-store.test.ts': 'Queues through every engine; the gate moves a waiting run through each.',
  'test/hosts/parallel-make.test.ts': 'GNU make on three hosts; the gate runs the shell that make uses.',
  'test/hosts/postgres/colleagues.test.ts': "Several users of one machine; the gate has them in a lab's first week.",
  'test/hosts/postgres/cut-programs.test.ts':
    'Programs on a host that is cut off; the gate cuts off hosts in the table of faults.',
  'test/hosts/postgres/one-service.test.ts':
    'The connections and boot service of a joined host; the gate joins three machines.',
  'test/hosts/postgres/three-machines.test.ts':
    "The tutorial of three machines; the gate joins them in a lab's first week.",
  'test/hosts/postgres/waiting-drain.test.ts': "A waiting drain's timeout; the gate has such a drain in a lab's week.",
  'test/hosts/time-slices.test.ts': 'Time slices when a daemon dies; the gate lets two gangs of MPI take turns.',
  'test/hosts/tuples-and-networks.test.ts': 'Three examples on three hosts; the gate serves TCP, and lends a host.',
  'test/hosts/unreachable.test.ts': 'A host behind NAT; the gate simulates members that cannot be dialled.',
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
  'test/platforms/without-proc.test.ts': 'The code for systems without /proc; the gate runs that for Linux.',
  'test/rekey/model.test.ts': 'Kills of rekey in generated directories; the gate runs the command.',
  'test/rekey/programs.test.ts': 'Detached programs across rekey; the gate runs the command.',
  'test/simulator/determinism.test.ts':
    'Each scenario in other locales and folders; the gate repeats seeds in one process.',
  'test/simulator/pages/simulator.test.ts':
    'The simulator in a browser; the gate runs it in Node, and opens its exported page.',
  'test/stored-states/0.1.0/state.test.ts': anotherState,
  'test/stored-states/0.2.0/state.test.ts': anotherState,
  'test/stored-states/0.2.1/state.test.ts': anotherState,
  'test/stored-states/0.3.0/state.test.ts': anotherState,
  'test/stored-states/0.4.0/state.test.ts': anotherState,
  'test/stored-states/0.5.0/state.test.ts': anotherState,
  'test/stored-states/0.6.0/state.test.ts': anotherState,
  'test/threads/matrix-kills.test.ts': 'Random kills in further primitives; the gate has those of matrix-death.',
  'test/threads/processes/matrix.test.ts':
    'Each primitive across processes with each end of a wait; the gate shares primitives.',
  'test/work/controls-on-etcd.test.ts': 'Controls on etcd; the gate has them on PostgreSQL and in the simulator.',
  'test/work/neighbours.test.ts': 'Bad jobs on a real thread; the gate simulates them.',
  'test/work/object-state.test.ts': 'A deployment after a killed owner; the gate kills and stops owners of objects.',
  'test/work/queue-owner.test.ts':
    'A killed or busy owner of a queue; the gate kills workers, and has the model of queues.',
  'test/work/sql-starts-in-operation.test.ts': 'Migration, failover and pg_cron; the gate has calls from SQL.',
  'test/work/work-off-processes.test.ts': 'Frozen workers on each engine; the gate freezes those of an application.',
  'test/year/year.test.ts': 'The yearly tasks in a row; the gate restores, migrates and replaces keys separately.',
}

export function isInGate(path: string): boolean {
  return !Object.hasOwn(outsideGate, path)
}
