/**
 * The report of `npm test`: a line for each group of files, each failure in full, and a summary. `--test-reporter=spec` lists every test.
 *
 * A test counts as skipped only if this machine lacks something that it needs. Slow tests, and those that do not apply here, are counted apart
 * (`test/support/effort.ts`). A skipped suite counts as one test, because Node does not look inside it.
 *
 * If TEST_SUMMARY names a file, the report is also written there as JSON, for `ci.ts`.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { basename, relative, sep } from 'node:path'
import process from 'node:process'
import type { TestEvent } from 'node:test/reporters'
import { inspect } from 'node:util'

export interface TestSummary {
  readonly passed: number
  readonly skipped: number
  readonly failed: number
  readonly failedFiles: readonly string[]
  /** The names of the tests and suites that have run and passed. */
  readonly passedNames: readonly string[]
  /** The time of each file's top-level tests and suites. */
  readonly durationsMs: Readonly<Record<string, number>>
}

/** The end of what a group has printed is shown if one of its tests fails. */
const outputCharactersMax = 8_000
/** A large group may take a minute. */
const testsPerProgressLine = 500

// oxlint-disable-next-line import/no-default-export -- Node takes a reporter from the default export.
export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const failed: string[] = []
  const skipped: string[] = []
  const passedNames: string[] = []
  const counts = { passed: 0, slow: 0, inapplicable: 0, groups: 0, endedGroups: 0, endedTests: 0 }
  const outputs = new Map<string | undefined, string>()
  /** The generated file of each, by its name. */
  const failedGroups = new Map<string, string>()
  const failedSources = new Set<string>()
  const durationsMs: Record<string, number> = {}

  for await (const { type, data } of events) {
    if (type === 'test:enqueue' && groupOf(data.name) !== undefined) counts.groups++
    if (type === 'test:stdout' || type === 'test:stderr') {
      const group = groupOf(data.file)
      outputs.set(group, ((outputs.get(group) ?? '') + data.message).slice(-outputCharactersMax))
    }
    if (type === 'test:pass' && groupOf(data.name) === undefined) {
      if (data.skip === undefined) {
        passedNames.push(data.name)
        if (data.details.type !== 'suite') counts.passed++
      } else if (String(data.skip).startsWith('slow:')) counts.slow++
      else if (String(data.skip).startsWith('not applicable:')) counts.inapplicable++
      else skipped.push(data.skip === true ? data.name : String(data.skip))
    }
    if (type === 'test:fail' && isOwnFailure(data.details.error)) failed.push(titleOf(data))
    // Node holds the other events back until all earlier groups have ended. This one comes at once.
    if (type !== 'test:complete') continue
    const { error, duration_ms: durationMs } = data.details
    if (error !== undefined && isOwnFailure(error))
      yield `\n${titleOf(data)}\n${indent(inspect(error.cause ?? error))}\n\n`
    const group = groupOf(data.name)
    if (group === undefined && data.nesting === 0) {
      const path = pathOf(data.file)
      durationsMs[path] = (durationsMs[path] ?? 0) + durationMs
      if (error !== undefined) failedSources.add(path)
    }
    const hasRun = group === undefined && data.details.type !== 'suite' && data.skip === undefined
    if (hasRun && ++counts.endedTests % testsPerProgressLine === 0) yield `${counts.endedTests} tests have run.\n`
    if (group === undefined) continue
    if (error !== undefined) failedGroups.set(group, data.file ?? data.name)
    yield `[${++counts.endedGroups}/${counts.groups}] ${error === undefined ? '✔' : '✖'} ${group} (${seconds(durationMs)})\n`
  }

  for (const group of failedGroups.keys())
    if (outputs.has(group)) yield `\nOutput of ${group}:\n${indent(outputs.get(group) ?? '')}\n`
  yield '\n'
  for (const line of failed) yield `${line}\n`
  for (const [reason, { length }] of Map.groupBy(skipped, String)) yield `${length} skipped: ${reason}\n`
  if (counts.slow > 0) yield `${counts.slow} slow tests and suites run only with --slow.\n`
  if (counts.inapplicable > 0) yield `${counts.inapplicable} tests do not apply to this system or user.\n`
  yield `The tests took ${seconds(performance.now())}.\n`
  yield `${counts.passed} passed, ${failed.length} failed, ${skipped.length} skipped\n`
  if (!process.env['TEST_SUMMARY']) return
  const failedFiles = [...failedGroups.values()].flatMap((path) => failedFilesOf(path, failedSources))
  const summary = {
    passed: counts.passed,
    failed: failed.length,
    skipped: skipped.length,
    failedFiles,
    passedNames,
    durationsMs,
  }
  writeFileSync(process.env['TEST_SUMMARY'], JSON.stringify(summary satisfies TestSummary))
}

/** If no test of a group has failed, its process has, and any of its files may be the cause. */
function failedFilesOf(groupPath: string, failedSources: ReadonlySet<string>): readonly string[] {
  const files = JSON.parse(readFileSync(groupPath.replace(/\.js$/, '.json'), 'utf8')) as string[]
  const failed = files.filter((path) => failedSources.has(path))
  return failed.length > 0 ? failed : files
}

function pathOf(file = ''): string {
  return relative(process.cwd(), file).replaceAll(sep, '/')
}

function isOwnFailure(error: Error): boolean {
  return !('failureType' in error) || error.failureType !== 'subtestsFailed'
}

function titleOf({
  name,
  file = '',
  line,
}: {
  name: string
  file?: string | undefined
  line?: number | undefined
}): string {
  return `✖ ${groupOf(name) ?? `${name} (${pathOf(file)}:${line})`}`
}

/** Node reports each generated file of `test.ts` as a test with the name of the file. */
function groupOf(name: string): string | undefined {
  return /^\d+-(.*)\.group\.js$/.exec(basename(name))?.[1]?.replaceAll('+', '/')
}

function seconds(durationMs: number): string {
  return `${(durationMs / 1000).toFixed(1)} s`
}

function indent(text: string): string {
  return text.trimEnd().replace(/^/gm, '    ')
}
