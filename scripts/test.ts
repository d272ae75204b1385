/**
 * Runs the tests: `npm test -- [--quick | --slow | --thorough] [--changed[=COMMIT]] [part of a path...] [options of node --test...]`.
 *
 * It passes the test files to Node's own test runner, and exits with the same code. Arguments that are not options select the files whose path
 * contains one of them; `test/support/effort.ts` explains the efforts. Type tests (`*.types.test.ts`) are left out, because `tsc -b` checks them.
 *
 * Node starts a process for each file, in the order of their names, and starting one takes longer than most tests. So it gets generated, numbered
 * files, each of which imports a group of test files.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { layerOf } from './layers.ts'
import { codeFiles, testFiles } from './source-files.ts'
import { affectedTests, changedFiles, isCommit } from './test-imports.ts'
import { stageForTests } from './test-staging.ts'
import { thoroughFiles } from './thorough-files.ts'
import { root } from './tools.ts'

/** Two more than there are cores, because some tests are always waiting for a lease or a deadline. */
const groupsAtOnce = Math.min(6, availableParallelism() + 2)
/** Limit for each test; a file has no limit of its own. */
const timeoutMs = 300_000

/** In a run of so few files, each gets its own process. */
const ungroupedFilesMax = 12
/** From so many files on, filling the compile cache first saves more time than it takes. */
const filesForCacheMin = 500

/** Folders whose files can share a process, as those of pure layers can: they do not change it, and have no `beforeEach` outside of a suite. */
const sharingFolders = new Set([
  ...['cli', 'compute', 'coordination', 'engines', 'members', 'simulator/pages'].map((name) => `test/${name}`),
  ...['calls', 'links', 'ports'].map((name) => `test/kernel/${name}`),
  ...['directory', 'resources'].map((name) => `test/naming/${name}`),
  ...['scheduling', 'user-space'].map((name) => `src/threads/${name}`),
])
/**
 * Without the slow tests, much of the time goes into loading and compiling. So trees that run the same code share a process, under the same
 * conditions as above. Each group lists the beginnings of its paths, and the first match counts.
 */
const sharingTrees: Readonly<Record<string, readonly string[]>> = {
  simulations: [
    ...['src/admin/', 'src/scenarios/', 'src/services/callers.', 'src/services/durable/'],
    ...['fuzz', 'mutants', 'simulator', 'testing', 'workflows'].map((name) => `test/${name}/`),
  ],
  'kernel and services': ['src/kernel/', 'src/services/', 'src/simulator/', 'src/store/'],
  algorithms: ['src/base/', 'src/lab/', 'src/platform/', 'src/protocols/', 'test/course/'],
  'durable work and commands': ['campaign', 'cli', 'documents', 'durable', 'lab', 'problems'].map(
    (name) => `test/${name}/`,
  ),
  'files and HTTP': ['console', 'contents', 'files', 'gateway', 'http'].map((name) => `test/${name}/`),
  'engines and calls': ['conformance', 'coordination', 'engines', 'hosts', 'kernel', 'naming'].map(
    (name) => `test/${name}/`,
  ),
  compute: [
    'test/compute/',
    'test/members/metrics/handler.',
    'test/members/telemetry/logs.',
    'test/threads/threads-in-jobs.',
  ],
  adapters: [
    ...['cli', 'console', 'engines', 'gateway', 'http', 'node'].map((name) => `src/${name}/`),
    ...['src/cardumen.', 'test/builds/', 'test/memory/', 'test/network/'],
  ],
  'thread primitives': ['data', 'pools', 'registers', 'scheduling', 'sending', 'user-space', 'waiting'].map(
    (name) => `src/threads/${name}/`,
  ),
  deadlocks: ['src/threads/deadlock/'],
  'threads under load': ['test/threads/late-waiter.', 'test/threads/matrix-', 'test/threads/registers/'],
  processes: ['test/threads/processes/'],
  'operating system': ['src/os/'],
  examples: ['examples/'],
  tools: ['bench/', 'test/ci.', 'test/install/', 'test/platforms/', 'test/previous-release/', 'test/tidy.'],
}
/** The tests in these folders start many members, so they run against the staged package. All others load the sources. */
const stagedFolders = [
  ...['campaign', 'cli', 'compute', 'conformance', 'console', 'contents', 'coordination', 'documents', 'durable'],
  ...['engines', 'files', 'gateway', 'hosts', 'http', 'kernel', 'lab', 'members', 'naming', 'problems', 'threads'],
]
  .map((name) => `test/${name}`)
  .concat('examples')
/** These load a second copy of a source file, start a daemon by its path, list the loaded sources, run the commands of a clone, or send code that imports the checkout by its own name. */
const needsSources =
  /^test\/(?:durable\/(?:replay\/|controls\.)|compute\/starts|documents\/map-of|hosts\/postgres\/joining|members\/state|lab\/protocol)|^examples\/prices\//
/** These start first, so that no core is idle at the end. Other groups of several files come next. */
const longest = [
  'files and HTTP',
  'test/cli',
  'test/engines',
  'test/package',
  'src/simulator',
  'test/members/telemetry/spans.test.ts',
  'test/documents/snippets.test.ts',
  'test/threads/processes/matrix.test.ts',
  'test/files/mount.test.ts',
  'test/hosts/postgres/three-machines.test.ts',
  'test/hosts/postgres/relay.test.ts',
  'test/durable/kill-points.test.ts',
  'test/mutants/fixed-seeds.test.ts',
]

/** Separate for each run, because several may run in the same checkout at once. */
const groupsFolder = join(root, 'build', 'test-groups', String(process.pid))

const given = process.argv.slice(2)
const options = given.filter((argument) => /^-(?!-(?:thorough|slow|quick|changed(?:=.*)?)$)/.test(argument))
const filters = given.filter((argument) => !argument.startsWith('-'))
const isThorough = given.includes('--thorough')
const runsSlowTests = isThorough || given.includes('--slow')
const isQuick = given.includes('--quick')
const changedSince = given.map((argument) => /^--changed(?:=(.+))?$/.exec(argument)).find((match) => match !== null)
const changedBase = changedSince?.[1] ?? 'HEAD'
const afterChanged = given.find((argument, index) => given[index - 1] === '--changed' && !argument.startsWith('-'))
if (afterChanged !== undefined && isCommit(afterChanged))
  refuse(`"${afterChanged}" would be taken as a part of a path. For the commit, write --changed=${afterChanged}.`)
if (changedSince && !isCommit(changedBase))
  refuse(`Git knows no commit "${changedBase}" here: give --changed= a branch, a tag or a hash.`)
const isEverything = filters.length === 0 && !isQuick && !changedSince

const affected = changedSince && new Set(affectedTests(codeFiles(root), changedFiles(changedBase)))
const files = testFiles(root)
  .filter((path) => affected?.has(path) ?? true)
  .filter((path) => filters.length === 0 || filters.some((part) => path.includes(part)))
  .filter((path) => !isQuick || layerOf(path)?.isPure === true)
  .filter((path) => !isEverything || runsSlowTests || !thoroughFiles.has(path))

const hooks = import.meta.resolve('./test-hooks.mjs')
process.env['NODE_COMPILE_CACHE'] ??= join(root, 'node_modules', '.cache', 'node-compile')
process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} --import=${hooks}`
// The tests expect English, unless they choose a locale themselves.
for (const name of ['LC_ALL', 'LC_MESSAGES', 'LANG']) if (/^es/i.test(process.env[name] ?? '')) delete process.env[name]
if (isThorough) process.env['THOROUGH'] = '1'
else if (runsSlowTests) process.env['SLOW'] = '1'
else if (isQuick) process.env['QUICK'] = '1'

if (files.length > 0) {
  if (isEverything && !runsSlowTests)
    console.log(`${thoroughFiles.size} costly files run only with --slow, or by name.`)
  const [staged] = await Promise.all([
    files.some(isStaged) ? stageForTests(stagedFolders, runsSlowTests || process.env['MINIFIED'] === '1') : undefined,
    ...(files.length >= filesForCacheMin ? [fillCompileCache(), fillCompileCache('threads')] : []),
  ])
  runTests(writeGroups(staged))
} else if (changedSince) console.log('No test depends on a changed file.\n0 passed, 0 failed, 0 skipped')
else refuse(`No test file ${isQuick ? 'of a pure layer ' : ''}has ${filters.join(' or ')} in its path.`)

function refuse(message: string): never {
  console.error(message)
  process.exit(1)
}

function isStaged(path: string): boolean {
  return stagedFolders.some((folder) => path.startsWith(`${folder}/`)) && !needsSources.test(path)
}

/** A failure only makes the tests slower. */
function fillCompileCache(...args: readonly string[]): Promise<unknown> {
  const script = join(root, 'scripts', 'fill-compile-cache.ts')
  return once(spawn(process.execPath, [script, ...args], { stdio: 'inherit', timeout: timeoutMs }), 'exit')
}

function groupOf(path: string): string {
  const folder = dirname(path)
  // These must share a process, because they all need the one folder that the package is made in.
  if (folder === 'test/package') return folder
  if (files.length <= ungroupedFilesMax) return path
  if (needsSources.test(path)) return runsSlowTests ? path : 'simulations'
  const tree = Object.entries(sharingTrees).find(([, starts]) => starts.some((start) => path.startsWith(start)))
  if (tree !== undefined && !runsSlowTests) return tree[0]
  const layer = layerOf(path)
  if (layer?.isPure === true) return `src/${layer.name}`
  return sharingFolders.has(folder) ? folder : path
}

function writeGroups(staged: string | undefined): readonly string[] {
  mkdirSync(groupsFolder, { recursive: true })
  const groups = [...Map.groupBy(files, groupOf)]
  const weight = ([name, paths]: [string, string[]]): number =>
    paths.length + (longest.includes(name) ? files.length : 0)
  const urlOf = (path: string): string => JSON.stringify(pathToFileURL(join(root, path)))
  return groups
    .toSorted((left, right) => weight(right) - weight(left))
    .map(([name, paths], index) => {
      const base = join(groupsFolder, `${String(index).padStart(3, '0')}-${name.replaceAll('/', '+')}.group`)
      writeFileSync(`${base}.imports.js`, paths.map((path) => `import ${urlOf(path)}\n`).join(''))
      writeFileSync(`${base}.json`, JSON.stringify(paths))
      const lines = [
        `import ${urlOf('scripts/untracked-promises.ts')}`,
        ...(options.includes('--test-force-exit') ? [] : [`import ${urlOf('scripts/test-early-exit.ts')}`]),
        // A failed simulation prints the command that runs it again, which should name the test file.
        ...(paths.length === 1 ? paths.map((path) => `process.argv[1] = ${JSON.stringify(join(root, path))}`) : []),
        ...(staged !== undefined && paths.every(isStaged)
          ? [
              `process.env.STAGED_CODE = ${JSON.stringify(pathToFileURL(staged))}`,
              `await import(${JSON.stringify(`${hooks}?again`)})`,
            ]
          : []),
        `await import(${JSON.stringify(pathToFileURL(`${base}.imports.js`))})`,
      ]
      writeFileSync(`${base}.js`, lines.join('\n'))
      return `${base}.js`
    })
}

function runTests(paths: readonly string[]): void {
  const defaults = ['--test', `--test-concurrency=${groupsAtOnce}`, `--test-timeout=${timeoutMs}`]
  if (!options.some((option) => option.startsWith('--test-reporter=')))
    defaults.push(`--test-reporter=${import.meta.resolve('./test-reporter.ts')}`)
  const child = spawn(process.execPath, [...defaults, ...options, ...paths], { cwd: root, stdio: 'inherit' })
  const pass = (signal: NodeJS.Signals): void => {
    if (signal !== 'SIGINT' || !process.stdin.isTTY) child.kill(signal)
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, pass)
  child.once('exit', (code, signal) => {
    process.exitCode = code ?? (signal === null ? 1 : 130)
    rmSync(groupsFolder, { recursive: true, force: true })
    for (const each of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.off(each, pass)
  })
}
