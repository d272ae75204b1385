/**
 * The costly test files that a run of everything leaves to `--thorough`. A path or `--changed` still selects them.
 *
 * A file may be listed only if one that is not listed tests the same feature, with real processes or in a simulation.
 */
const namesByFolder: Readonly<Record<string, readonly string[]>> = {
  'examples/index-files': ['main'],
  'examples/learn-client-and-server': ['main'],
  'examples/learn-threads': ['six-programs'],
  'src/scenarios/compute': ['run'],
  'src/services/contents': ['file-bytes'],
  'src/services/durable/runs/read': ['endings', 'listing'],
  'src/services/durable/runs/state': ['segments'],
  'src/services/durable/schedules': ['backlog'],
  'src/services/files/access': ['handle'],
  'src/threads/data': ['threads'],
  'src/threads/deadlock': ['policies', 'report-threads', 'shared-resources'],
  'src/threads/pools': ['edited-module', 'organisations', 'pool', 'pool-parties', 'pool-process'],
  'src/threads/running': ['failures', 'terminations'],
  'test/cli': [
    'call-and-trace',
    'capabilities',
    'directory',
    'exec',
    'file-collection',
    'files',
    'run',
    'state-folder',
    'status',
    'up-and-down',
  ],
  'test/compute': ['edited-modules', 'generators', 'keeper', 'other-hosts', 'programs', 'stopped'],
  'test/conformance': ['sqlite'],
  'test/contents': ['large-runs', 'shared-races'],
  'test/durable': ['code-of-a-run', 'lost-owner', 'neighbours', 'releases'],
  'test/engines': ['death', 'failing-disk', 'failures', 'stopped'],
  'test/files': ['uploads'],
  'test/fuzz': ['mutated-frames'],
  'test/gateway': ['command', 'hosts'],
  'test/kernel/calls': ['callee-killed', 'caller-killed', 'forms-of-open', 'servers-of-a-name', 'stopped'],
  'test/kernel/links': ['traffic'],
  'test/kernel/ports': ['impostor', 'moving'],
  'test/members': ['membership', 'restart'],
  'test/members/metrics': ['history'],
  'test/members/telemetry': ['short-programs'],
  'test/naming/directory': ['killed', 'watches'],
  'test/naming/resources': ['environment'],
  'test/package': ['apps', 'packed-tarball'],
  'test/simulator': ['bad-commands', 'bad-input'],
  'test/threads': ['matrix', 'matrix-death', 'programs'],
  'test/threads/processes': ['matrix', 'parents', 'sharing'],
}

export const thoroughFiles: ReadonlySet<string> = new Set(
  Object.entries(namesByFolder).flatMap(([folder, names]) => names.map((name) => `${folder}/${name}.test.ts`)),
)
