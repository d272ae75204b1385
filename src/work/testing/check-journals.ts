/** Saves the journal of a run under a test, and replays saved journals against the code of today. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import timers from 'node:timers'
import { fileURLToPath } from 'node:url'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { checkDuration, checkOptionNames } from '../../base/option-checks.ts'
import { attempt } from '../../base/thrown.ts'
import { workModuleOf, workNameOf } from '../../platform/work-modules.ts'
import type { SavedRun } from '../runs/read/inspect.ts'
import { isWork, workKey } from '../functions/interface.ts'
import {
  type CheckedCode,
  codeOfExports,
  codeOfWork,
  dryRun,
  middlewareProblem,
  replayTimeoutMsDefault,
} from './dry-run.ts'
import type { Incompatibility } from '../replay/changed-code/rehearsal.ts'
import { readJournalFile, writeJournalFile } from './journal-file.ts'
import { FamilyRun, type TestRun } from './test-run.ts'

const { setTimeout: after, clearTimeout: cancel } = timers
const timerMsMax = 2 ** 31 - 1
const findingsShownMax = 10

/** The options of `checkJournals`. */
export interface JournalCheckOptions {
  /** The limit for the replay of each journal. Default 10,000. */
  readonly timeoutMs?: number | undefined
}

/** A saved run that would not continue. */
export interface JournalFinding {
  readonly file: string
  /** The key of the run. */
  readonly key: string
  /** `fails`: the function throws, or takes too long. `unsure`: it depends on what a new step returns, so it would stop. */
  readonly verdict: 'stops' | 'fails' | 'unsure'
  readonly problem: string
}

/** What `checkJournals` has found. */
export interface JournalReport {
  /** The number of journals. */
  readonly checked: number
  readonly findings: readonly JournalFinding[]
}

/**
 * Writes what a run of `testRun` has recorded so far to a file, for `checkJournals`. Await `skip` or `result` first.
 * @throws CardumenError `option-invalid`.
 */
export async function saveJournal(run: TestRun, file: string | URL): Promise<void> {
  if (!(run instanceof FamilyRun)) throw invalidOption('The run to save', 'another value', 'the result of testRun')
  const saved = run.root.saved()
  if (saved.journal.length === 0)
    throw new CardumenError('option-invalid', `The run "${run.key}" has no records to save: await run.skip() first.`)
  await writeJournalFile(pathOf(file), saved)
}

/**
 * Replays saved journals against a module or a work, and runs no body.
 * @param path - a file, or a folder whose `.json` files are all journals of this code.
 * @param code - a work, or the exports of a module.
 * It runs on this thread, so only the test runner can end a loop that never awaits.
 * @throws CardumenError `run-stopped`, with the report as `cause`, if there is a finding; `state-damaged` or
 * `state-newer` for a file; `option-invalid` if there is none.
 */
export async function checkJournals(
  path: string | URL,
  code: object,
  options: JournalCheckOptions = {},
): Promise<JournalReport> {
  checkOptionNames('checkJournals', options, ['timeoutMs'])
  const { timeoutMs = replayTimeoutMsDefault } = options
  checkDuration('timeoutMs', timeoutMs)
  if (
    typeof code !== 'object' ||
    code === null ||
    code instanceof Promise ||
    (isWork(code) && !code[workKey].functions)
  )
    throw invalidOption('The code to check', 'not valid', 'a work with its functions, or the exports of a module')
  const files = filesAt(pathOf(path))
  const findings: JournalFinding[] = []
  for (const file of files) {
    const run = readJournalFile(file)
    const finding = await dryRunWithin(timeoutMs, run, codeFor(run, code, file))
    if (finding !== undefined) findings.push({ file, key: run.key, ...finding } as JournalFinding)
  }
  const report = { checked: files.length, findings }
  if (findings.length === 0) return report
  const lines = findings.slice(0, findingsShownMax).map(({ file, problem }) => `- ${file}: ${problem}`)
  const message = [`${findings.length} of ${files.length} saved runs would not continue with this code.`, ...lines]
  const needsPatch = findings.some(({ problem }) => !problem.startsWith(middlewareProblem))
  const cure = needsPatch ? 'Put the change behind step.patched' : 'Change the middleware'
  throw new CardumenError('run-stopped', message.join('\n'), {
    cause: report,
    hint: `${cure}, or delete the journals that no live run resembles any more.`,
  })
}

function pathOf(path: string | URL): string {
  if (path instanceof URL) return fileURLToPath(path)
  if (typeof path === 'string' && path !== '') return path
  throw invalidOption('The path of the journal', path, 'a path or a file URL')
}

function filesAt(path: string): string[] {
  if (attempt(() => statSync(path).isFile()) === true) return [path]
  const names = attempt(() => readdirSync(path, { recursive: true, encoding: 'utf8' })) ?? []
  const files = names.filter((name) => name.endsWith('.json')).map((name) => join(path, name))
  if (files.length > 0) return files.toSorted()
  throw new CardumenError('option-invalid', `There is no journal at ${excerptOf(path)}.`, {
    hint: 'Save some with "cardumen work journals FOLDER", or with saveJournal.',
  })
}

function codeFor({ module }: SavedRun, code: object, file: string): CheckedCode {
  const own = isWork(code) ? workModuleOf(code[workKey].name) : undefined
  if (own === undefined ? workNameOf(module) !== undefined : own !== module)
    throw new CardumenError('option-invalid', `${file} is a journal of ${module}, not of ${own ?? 'a module'}.`, {
      hint: 'Check the folder of each module or work by itself.',
    })
  const checked = isWork(code) ? codeOfWork(code) : codeOfExports(module, code)
  // A test does not see a module's exports, so its journals name a class like `Declined 0`.
  return {
    ...checked,
    exportNamed: (name) => checked.exportNamed(name) ?? checked.exportNamed(name.replace(/ \d+$/, '')),
  }
}

async function dryRunWithin(timeoutMs: number, run: SavedRun, code: CheckedCode): Promise<Incompatibility | undefined> {
  const { promise, resolve } = Promise.withResolvers<Incompatibility>()
  const problem = `The replay did not end within ${timeoutMs} ms: the function awaits something that is not a step.`
  const timer = after(() => resolve({ verdict: 'fails', problem }), Math.min(timeoutMs, timerMsMax))
  try {
    return await Promise.race([dryRun(run, code), promise])
  } finally {
    cancel(timer)
  }
}
