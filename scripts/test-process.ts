/**
 * Runs a group of test files in one process, and returns the result of each file.
 *
 * Starting a process takes longer than most tests, so Node gets a generated file that imports the whole group. A file passes only if
 * its process has also ended properly: with all its tests, by itself, and without leaving another process behind.
 */
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative, resolve, sep } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { type CommandEnd, describeSurvivor, runOwned } from './owned-command.ts'
import type { ProcessMessage } from './test-events.ts'
import { root } from './tools.ts'

export interface FileResult {
  readonly path: string
  readonly passed: number
  /** Each begins with a line "✖ title". */
  readonly failures: readonly string[]
  /** The reason of each skipped test. A skipped suite counts as one, because Node does not look inside it. */
  readonly skips: readonly string[]
  /** With a share of the time that its process has spent outside of the tests. */
  readonly durationMs: number
  readonly cpuMs?: number
}

/** A test that finds a planted bug. Its file fails unless it has run. */
export interface NeededTest {
  readonly bug: string
  readonly file: string
  /** A part of the name of a test or suite. Without it, any test of the file counts. */
  readonly title?: string
}

export interface ProcessOptions {
  /** Options of `node --test`. */
  readonly nodeOptions: readonly string[]
  /** The folder of the staged package, if the files run against it. */
  readonly staged?: string | undefined
  /** After an abort, the results hold only the tests that had ended before it. */
  readonly signal: AbortSignal
  /** Called as soon as a test has ended. */
  readonly onTest: (failure: string | undefined) => void
  readonly neededTests?: readonly NeededTest[]
  readonly limits?: Partial<typeof defaultLimits>
}

export interface ProcessResult {
  readonly files: readonly FileResult[]
  /** The end of what the process has printed, or all of it for a reporter of the caller. */
  readonly output: string
}

const defaultLimits = {
  /** For each test and hook, and for loading the files. A file has no limit of its own. */
  testMs: 300_000,
  /** Node cannot time out a test that blocks its thread. No test sets itself a longer timeout than this. */
  blockedMs: 1_800_000,
  /** From the last test to the exit of the process. */
  exitMs: 120_000,
  /** From that exit to the end of the processes that it has started. A mount takes 5 s to give up on its system. */
  graceMs: 30_000,
}
const outputCharactersMax = 8_000
/** The name of the generated test that precedes the tests of each file in a shared process. */
const markerPrefix = 'begins: '

export const hooksUrl: string = import.meta.resolve('./test-hooks.mjs')

export async function runTestProcess(paths: readonly string[], options: ProcessOptions): Promise<ProcessResult> {
  const { nodeOptions, onTest } = options
  const limits = { ...defaultLimits, ...options.limits }
  using folder = mkdtempDisposableSync(join(tmpdir(), 'cardumen-group-'))
  const reporters = nodeOptions.filter((option) => option.startsWith('--test-reporter='))
  const selectsByName = nodeOptions.some((option) => option.startsWith('--test-name-pattern='))
  const command = [
    ...[process.execPath, '--test', `--test-timeout=${limits.testMs}`],
    ...[`--test-reporter=${import.meta.resolve('./test-events.ts')}`, '--test-reporter-destination=stdout'],
    ...nodeOptions,
    ...(selectsByName ? [`--test-name-pattern=^${markerPrefix}`] : []),
    ...reporters.map(() => '--test-reporter-destination=stdout'),
    writeGroup(folder.path, paths, options),
  ]
  const tally = new Tally(paths)
  const stall = new AbortController()
  let timer: NodeJS.Timeout | undefined
  const expect = (limitMs: number, complaint: string): void => {
    clearTimeout(timer)
    timer = setTimeout(() => stall.abort(`${complaint} within ${limitMs / 1_000} s.`), limitMs)
  }
  let output = ''
  const startMs = performance.now()
  expect(limits.testMs, 'No test has begun')
  const end = await runOwned(command, {
    env: { ...process.env, NODE_TEST_CONTEXT: undefined, TEST_FILE: undefined },
    signal: AbortSignal.any([options.signal, stall.signal]),
    graceMs: limits.graceMs,
    onOutput: (line) => {
      output += `${line}\n`
      if (reporters.length === 0) output = output.slice(-outputCharactersMax)
    },
    onMessage: (line) => {
      if (options.signal.aborted) return
      tally.add(JSON.parse(line) as ProcessMessage, onTest)
      if (tally.isInTest) expect(limits.blockedMs, 'No test has ended')
      else expect(limits.exitMs, 'The tests have ended, but their process has not')
    },
  })
  clearTimeout(timer)
  if (!options.signal.aborted) {
    tally.addEnd(end, stall.signal.reason as string | undefined)
    // Node does not report the tests that an option has filtered out.
    if (!nodeOptions.some((option) => /^--test-(?:name-pattern|skip-pattern|only)/.test(option)))
      tally.addAbsences(options.neededTests ?? [])
  }
  return { files: tally.results(performance.now() - startMs, end.cpuMs), output }
}

function writeGroup(folder: string, paths: readonly string[], { nodeOptions, staged }: ProcessOptions): string {
  const urlOf = (path: string): string => JSON.stringify(pathToFileURL(resolve(root, path)))
  const imports = paths.flatMap((path) => [...(paths.length > 1 ? [markerOf(path)] : []), urlOf(path)])
  writeFileSync(join(folder, 'imports.mjs'), imports.map((url) => `import ${url}\n`).join(''))
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  const lines = [
    ...(nodeOptions.includes('--test-force-exit') ? [] : [`import ${urlOf('scripts/test-early-exit.ts')}`]),
    `import ${urlOf('scripts/test-turns.ts')}`,
    ...(paths.length === 1 ? paths.map(namingCodeOf) : []),
    ...(staged === undefined
      ? []
      : [
          `process.env.STAGED_CODE = ${JSON.stringify(pathToFileURL(staged))}`,
          `await import(${JSON.stringify(`${hooksUrl}?again`)})`,
        ]),
    // Tests after a top-level `await` would be lost unnoticed if it never ends, or if --test-force-exit does not wait for it.
    'let isLoading = true',
    "process.prependOnceListener('beforeExit', () => { if (isLoading) throw new Error('A test file has not finished loading.') })",
    "process.once('exit', () => { if (isLoading) process.exitCode = 1 })",
    "await import('./imports.mjs').finally(() => { isLoading = false })",
  ]
  const entry = join(folder, 'tests.group.js')
  writeFileSync(entry, lines.join('\n'))
  return entry
}

/** The marker tells us whose tests follow. The processes that they start inherit its variable. */
function markerOf(path: string): string {
  const code = `import { it } from 'node:test'
    it(${JSON.stringify(markerPrefix + path)}, () => {
      process.env.TEST_FILE = ${JSON.stringify(path)}
      ${namingCodeOf(path)}
    })`
  return JSON.stringify(`data:text/javascript,${encodeURIComponent(code)}`)
}

/** A failed simulation prints the command that runs it again, which should name the test file. */
function namingCodeOf(path: string): string {
  return `process.argv[1] = ${JSON.stringify(resolve(root, path))}`
}

interface FileTally {
  passed: number
  durationMs: number
  readonly failures: string[]
  readonly skips: string[]
  /** The names of the tests that have passed, and of the suites around them. */
  readonly passedNames: string[]
}

/** Assigns the events of a process to its files, whose top-level tests run one after another. */
class Tally {
  readonly #files: ReadonlyMap<string, FileTally>
  #current: FileTally | undefined
  #runningTests = 0
  /** A test is reported before the suites around it. Those with a smaller nesting than this contain a test that has passed. */
  #passedNesting = 0
  #isDone = false
  #hasStrayError = false

  constructor(paths: readonly string[]) {
    this.#files = new Map(
      paths.map((path) => [path, { passed: 0, durationMs: 0, failures: [], skips: [], passedNames: [] }]),
    )
    this.#current = this.#files.values().next().value
  }

  get isInTest(): boolean {
    return this.#runningTests > 0
  }

  add(message: ProcessMessage, onTest: ProcessOptions['onTest']): void {
    if (message.kind === 'done') {
      this.#isDone = true
      return
    }
    if (message.kind === 'stray') {
      this.#hasStrayError = true
      return
    }
    const { kind, name, nesting, skipReason } = message
    const isTopLevel = nesting === 0
    const source = relative(root, message.file).replaceAll(sep, '/')
    const isMarker = isTopLevel && name.startsWith(markerPrefix)
    if (isTopLevel) {
      this.#runningTests = Math.max(0, this.#runningTests + (kind === 'began' ? 1 : -1))
      this.#current = this.#files.get(isMarker ? name.slice(markerPrefix.length) : source) ?? this.#current
    }
    const file = this.#current
    if (kind === 'began' || file === undefined || (isMarker && message.failure === undefined)) return
    if (isTopLevel) file.durationMs += message.durationMs ?? 0
    if (message.failure !== undefined) {
      file.failures.push(`✖ ${name} (${source}:${message.line})\n${indent(message.failure)}`)
      onTest(file.failures.at(-1))
    } else if (skipReason !== undefined) file.skips.push(skipReason)
    else if (message.isSuite !== true) {
      file.passed++
      this.#passedNesting = nesting + 1
      onTest(undefined)
    }
    if (nesting < this.#passedNesting) {
      file.passedNames.push(name)
      this.#passedNesting = nesting
    }
  }

  /** A fault whose file is unknown fails them all. */
  addEnd({ exitCode, survivors }: CommandEnd, stall: string | undefined): void {
    const hasFailedTest = this.#files.values().some(({ failures }) => failures.length > 0)
    const isCutOff = exitCode !== 0 && (!this.#isDone || !hasFailedTest || this.#hasStrayError)
    const fault = stall ?? (isCutOff ? `The process of its tests has failed, with the code ${exitCode}.` : undefined)
    for (const path of this.#files.keys()) {
      const own = survivors.filter(({ testFile = '' }) => testFile === path || !this.#files.has(testFile))
      this.#fail(path, [...(fault === undefined ? [] : [fault]), ...own.map(describeSurvivor)])
    }
  }

  /** Fails the files that would pass although a test is missing. */
  addAbsences(neededTests: readonly NeededTest[]): void {
    for (const [path, { passed, failures, skips, passedNames }] of this.#files) {
      if (failures.length > 0) continue
      const absent = neededTests
        .filter(({ file, title = '' }) => file === path && !passedNames.some((name) => name.includes(title)))
        .map(({ bug, title = path }) => `The gate must run the test "${title}", which finds the planted bug ${bug}.`)
      this.#fail(path, passed + skips.length === 0 ? ['The file has no test. Write one, or remove it.'] : absent)
    }
  }

  #fail(path: string, lines: readonly string[]): void {
    if (lines.length > 0) this.#files.get(path)?.failures.push(`✖ ${path}\n${indent(lines.join('\n'))}`)
  }

  results(wholeMs: number, cpuMs: number | undefined): readonly FileResult[] {
    const inTestsMs = this.#files.values().reduce((sum, { durationMs }) => sum + durationMs, 0)
    const shareMs = Math.max(0, wholeMs - inTestsMs) / this.#files.size
    return Array.from(this.#files, ([path, file]) => {
      const durationMs = Math.round(file.durationMs + shareMs)
      const { passed, failures, skips } = file
      return {
        path,
        passed,
        failures,
        skips,
        durationMs,
        ...(cpuMs && { cpuMs: Math.round((cpuMs * durationMs) / wholeMs) }),
      }
    })
  }
}

export function indent(text: string): string {
  return text.trimEnd().replace(/^/gm, '    ')
}
