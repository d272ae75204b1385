/** The pages of the API reference, in their order: what a reader wants to do, and which declarations serve that. */

export interface Task {
  readonly group: string
  readonly title: string
  readonly route: string
  /** The route of the page whose first program opens the task. Examples come from its folder if possible. */
  readonly guide: string
  /** Prefixes of paths under `src/`. An export goes to the task with the longest prefix of its file. */
  readonly paths: readonly string[]
  /** Takes exports of `cardumen` by their names, whatever their files, and members of `System` as `system.name`. */
  readonly names: RegExp | undefined
}

type Row = readonly [page: string, title: string, guide: string, paths: string, names?: RegExp]

const groups: Readonly<Record<string, readonly Row[]>> = {
  'Start here': [
    [
      'system',
      'Join a system',
      'members/join-a-system',
      'system/node/join core/node/local/exit-on-signal core/node/local/logger core/node/local/state-folder engines/ system/system kernel/membership kernel/member-ending kernel/closing platform/clock',
    ],
    ['errors', 'Handle errors', '../reference/errors', 'base/cardumen-error base/error-codes'],
  ],
  'Durable work': [
    [
      'work',
      'Define and serve workflows',
      'durable/functions-by-name',
      'work/functions/',
      /^(?:system\.(?:serve|open)|pinned)$/,
    ],
    [
      'steps',
      'Write steps',
      'durable/durable-functions',
      'compute/node/jobs/ work/node/ work/replay/ platform/step-summaries platform/sql-libraries',
    ],
    [
      'runs',
      'Start and manage runs',
      'durable/runs',
      'work/ compute/jobs/durable-module platform/run- platform/job-',
      /^system\.runs$/,
    ],
    ['queues', 'Queue jobs', 'durable/queues', '', /^system\.queue$|^Queue|edJob$/],
    ['schedules', 'Schedule runs', 'durable/schedules', 'work/schedules/', /^system\.schedule/],
    [
      'objects',
      'Keep state in objects',
      'durable/durable-objects',
      'work/objects/',
      /^system\.(?:createObject|transaction)$/,
    ],
    ['client', 'Start runs without joining', 'durable/on-demand', 'system/node/client/ client.ts'],
    ['testing', 'Test workflows', 'durable/testing', 'work/testing/'],
  ],
  Coordination: [
    [
      'locks',
      'Lock, signal and lead',
      'coordination/locks',
      'coordination/',
      /^system\.(?:lock|semaphore|event|lead|watchLeader)/,
    ],
    [
      'topics',
      'Publish and subscribe',
      'coordination/topics',
      'coordination/topics/',
      /^system\.(?:publish|subscri|readTopic)/,
    ],
    ['groups', 'Send to a group', 'coordination/groups', 'coordination/groups/', /^system\.group$/],
    ['tuples', 'Share tuples', 'coordination/tuple-space', 'coordination/tuples/', /^system\.tuples$/],
  ],
  'Calls and access': [
    ['calls', 'Call another process', 'members/call-another-process', 'kernel/serv kernel/schemas', /^system\.accept$/],
    [
      'capabilities',
      'Grant and revoke access',
      'naming/capabilities',
      'kernel/capabilities/ kernel/standard/',
      /^system\.(?:standard|revoke|audit)$|^Revoke|^Audit/,
    ],
    ['directory', 'Name things', 'naming/directory', 'core/naming/', /^system\.\w*directory$/i],
    ['http', 'Serve HTTP and WebDAV', 'http/http', 'http/ core/node/local/access-log'],
    ['gateway', 'Connect systems and networks', 'http/gateway', 'gateway/ compute/node/network/'],
  ],
  'Files and compute': [
    ['files', 'Store files', 'files/files', 'files/storage/ core/contents/ files/node/export/', /^system\.files$/],
    ['memory', 'Share memory between hosts', 'compute/segments', 'files/memory/', /^system\.(?:segments|map)$/],
    [
      'compute',
      'Run functions and programs',
      'compute/run-work',
      'compute/ os/workers/ platform/processes',
      /^system\.(?:import|run|runTogether|exec|offerRun)$/,
    ],
    [
      'services',
      'Keep services and daemons up',
      'compute/services',
      'compute/keeper/ system/node/daemons/ system/node/lending/ core/members/',
      /^system\.(?:keep|services)$/,
    ],
    ['console', 'Serve the console and metrics', 'operations/console', 'console/'],
  ],
  Threads: [
    ['threads', 'Start threads and pools', 'threads/threads', 'threads/'],
    ['processes', 'Start processes', 'threads/processes', 'threads/processes/'],
    [
      'waiting',
      'Synchronise threads',
      'threads/wait-for-each-other',
      'threads/waiting/ threads/registers/ protocols/shared-memory/',
    ],
    ['shared-data', 'Share data between threads', 'threads/shared-memory', 'threads/data/'],
    ['deadlocks', 'Find and avoid deadlocks', 'threads/deadlocks', 'threads/deadlock/ protocols/deadlock/'],
    [
      'scheduling',
      'Schedule tasks on a CPU',
      'threads/scheduling',
      'threads/scheduling/ threads/user-space/ protocols/scheduling/',
    ],
  ],
  'Simulator and lab': [
    ['simulate', 'Simulate a system', 'simulator/simulate', 'simulator/ simulate.ts base/random'],
    ['checkers', 'Check histories', 'simulator/check-histories', 'simulator/checkers/'],
    [
      'explore',
      'Explore a protocol',
      'simulator/explore-a-protocol',
      'simulator/explorer/ simulator/machines/ base/machine base/identifiers',
    ],
    ['lab', 'Run the textbook algorithms', '../lab/index', 'lab/'],
  ],
  Appendix: [
    [
      'types',
      'Supporting types',
      '../reference/values',
      'base/ platform/ core/store/ core/system-type kernel/ protocols/',
    ],
  ],
}

export const apiIndex = 'reference/api/index.md'

export const tasks: readonly Task[] = Object.entries(groups).flatMap(([group, rows]) =>
  rows.map(([page, title, guide, paths, names]) => ({
    group,
    title,
    route: `reference/api/${page}.md`,
    guide: `guides/${guide}.md`.replace('guides/../', ''),
    paths: paths.split(' ').filter(Boolean),
    names,
  })),
)
