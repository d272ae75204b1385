/**
 * Decides which test files share a process, in which order the processes start, and which files belong to a shard.
 *
 * All three follow from the stored times (`stored-times.ts`). A time that is missing or outdated only makes a run less even.
 */
import { dirname } from 'node:path'
import type { Effort } from './kept-results.ts'
import { layerOf } from './layers.ts'
import { storedTimes, type Times } from './stored-times.ts'

export interface Group {
  readonly name: string
  readonly paths: readonly string[]
}

export interface Shard {
  /** From 1 to `count`. */
  readonly index: number
  readonly count: number
}

const unstoredSeconds = 0.5
/** A file that takes this long gets its own process, whose start then hardly counts. */
const ownProcessSeconds = 10
/** In a run of so few files, each gets its own process. */
const ungroupedFilesMax = 12

/**
 * Much of a quick file's time goes into loading and compiling, so trees that run the same code share a process. Their files must not
 * change it, or have a `beforeEach` outside of a suite. Each group lists the beginnings of its paths, and the first match counts.
 */
const sharingTrees: Readonly<Record<string, readonly string[]>> = {
  simulations: [
    ...['src/admin/', 'src/scenarios/', 'src/system/callers.', 'src/work/'],
    ...['fuzz', 'mutants', 'simulator', 'testing', 'workflows'].map((name) => `test/${name}/`),
  ],
  'kernel and services': ['kernel', 'core', 'coordination', 'files', 'compute', 'system', 'simulator'].map(
    (name) => `src/${name}/`,
  ),
  algorithms: ['src/base/', 'src/lab/', 'src/platform/', 'src/run-store/', 'src/protocols/', 'test/course/'],
  'durable work and commands': ['campaign', 'cli', 'documents', 'work', 'lab', 'problems'].map(
    (name) => `test/${name}/`,
  ),
  'files and HTTP': ['console', 'core/contents', 'files', 'gateway', 'http'].map((name) => `test/${name}/`),
  'engines and calls': ['conformance', 'coordination', 'engines', 'hosts', 'kernel', 'core/naming'].map(
    (name) => `test/${name}/`,
  ),
  compute: [
    'test/compute/',
    'test/core/members/metrics/handler.',
    'test/core/members/telemetry/logs.',
    'test/threads/threads-in-jobs.',
  ],
  adapters: [
    ...['cli', 'console', 'engines', 'gateway', 'http'].map((name) => `src/${name}/`),
    ...['src/cardumen.', 'test/builds/', 'test/memory/', 'test/network/'],
  ],
  // Not `waiting`, whose tests count and fill the process's table of waits.
  'thread primitives': ['data', 'pools', 'registers', 'scheduling', 'sending', 'user-space'].map(
    (name) => `src/threads/${name}/`,
  ),
  deadlocks: ['src/threads/deadlock/'],
  'threads under load': ['test/threads/late-waiter.', 'test/threads/matrix-', 'test/threads/registers/'],
  processes: ['test/threads/processes/'],
  'operating system': ['src/os/'],
  examples: ['examples/'],
  tools: ['bench/', 'test/checks/', 'test/install/', 'test/platforms/', 'test/previous-release/', 'test/tidy.'],
}
/** The tests in these folders start many members, so they run against the staged package. All others load the sources. */
export const stagedFolders: readonly string[] = [
  ...['campaign', 'cli', 'compute', 'conformance', 'console', 'core', 'controls', 'coordination', 'documents', 'work'],
  ...['engines', 'files', 'gateway', 'hosts', 'http', 'kernel', 'lab', 'problems', 'threads'],
  'stored-states',
]
  .map((name) => `test/${name}`)
  .concat('examples')
/** These simulate, load a second copy of a source file, start a daemon by its path, list the loaded sources, run the commands of a clone, or send code that imports the checkout by its own name. */
const needsSources =
  /^test\/(?:controls\/(?!processes)|work\/(?:replay\/|controls\.|staged-order\.)|compute\/starts|documents\/map-of|hosts\/postgres\/joining|core\/members\/state|lab\/protocol)|^examples\/prices\//

export function isStaged(path: string): boolean {
  return stagedFolders.some((folder) => path.startsWith(`${folder}/`)) && !needsSources.test(path)
}

/** A campaign keeps every core busy, and its members have leases of 4 s. Beside other tests, they time out before any fault. */
export function needsWholeMachine({ paths }: Group, effort: Effort): boolean {
  return (effort === 'slow' || effort === 'thorough') && paths.every((path) => path.startsWith('test/campaign/'))
}

/** Returns the expected seconds of a file. A thorough run takes at least as long as a slow one. */
export function secondsAt(effort: Effort, times: Times = storedTimes()): (path: string) => number {
  const tables = [times[effort], effort === 'thorough' ? times.slow : undefined]
  return (path) => Math.max(unstoredSeconds, ...tables.map((table) => table?.[path] ?? 0))
}

/** The longest come first, so that no core is idle at the end. */
export function groupsOf(paths: readonly string[], secondsOf: (path: string) => number): readonly Group[] {
  const isAlone = (path: string): boolean => paths.length <= ungroupedFilesMax || secondsOf(path) >= ownProcessSeconds
  const groups = Map.groupBy(paths, (path) => (isAlone(path) ? path : sharedNameOf(path)))
  const sumOf = (group: Group): number => group.paths.reduce((sum, path) => sum + secondsOf(path), 0)
  return Array.from(groups, ([name, own]) => ({ name, paths: own })).toSorted(
    (left, right) => sumOf(right) - sumOf(left),
  )
}

function sharedNameOf(path: string): string {
  if (needsSources.test(path)) return 'simulations'
  if (layerOf(path)?.name === 'node') return 'adapters'
  // The folders below this one register providers in their process.
  if (dirname(path) === 'test/core/members') return 'members'
  return Object.entries(sharingTrees).find(([, starts]) => starts.some((start) => path.startsWith(start)))?.[0] ?? path
}

/** Each file, from the longest to the shortest, goes to the shard that has the least so far. */
export function pathsOfShard(
  paths: readonly string[],
  { index, count }: Shard,
  secondsOf: (path: string) => number,
): readonly string[] {
  const sums = Array.from({ length: Math.min(count, paths.length) }, () => 0)
  const own = new Set<string>()
  for (const path of paths.toSorted().toSorted((left, right) => secondsOf(right) - secondsOf(left))) {
    const least = Math.min(...sums)
    const lightest = sums.indexOf(least)
    sums[lightest] = least + secondsOf(path)
    if (lightest === index - 1) own.add(path)
  }
  return paths.filter((path) => own.has(path))
}
