/**
 * Handles a failed run: shrinks it, runs it once more with a trace, saves the trace, and describes the failure.
 *
 * `simulate` and the command line both use it, so that failures look the same in both.
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import type { TraceEvent } from '../../platform/trace.ts'
import type { Plan, Report, Scenario, Surroundings } from '../scenario.ts'
import { failureText } from '../search/seed-failure-text.ts'
import type { Failure } from '../search/seeds.ts'
import { shrink } from '../search/shrink.ts'
import { traced } from '../search/traced.ts'
import { encodeTrace } from '../traces/saved-trace.ts'
import { stateFolderOf } from '../../core/node/local/state-folder.ts'
import { commandWord, shellWord } from '../../os/command-word.ts'
import { pathFromTrace } from './scenario-files.ts'

export interface FailedRun {
  readonly scenario: Scenario
  readonly failure: Failure
  readonly surroundings: Surroundings
  /** Returns the command that runs the plan saved in this trace. */
  replayCommand(traceFile: string): string
  /** The command that runs the original seed; undefined if the run came from a trace. */
  readonly seedCommand: string | undefined
  /** Path of the user's file that contains the scenario. */
  readonly module: string | undefined
  readonly isShrunk: boolean
  /** Where to save the trace; default: in the state folder. */
  readonly traceFile: string | undefined
  readonly onTrial?: (trials: number) => void
}

export interface FailureReport {
  readonly text: string
  readonly plan: Plan
  readonly report: Report
  /** Undefined if the trace could not be written; the text says why. */
  readonly traceFile: string | undefined
  /** The command that repeats the run. */
  readonly again: string | undefined
}

/** Describes the failure even if its trace cannot be saved. */
export async function reportFailedRun(run: FailedRun): Promise<FailureReport> {
  const { scenario, failure, surroundings } = run
  const shrunk = run.isShrunk ? await shrink(scenario, failure.plan, failure.report, surroundings, run) : undefined
  const { plan } = shrunk ?? failure
  const isDrawn = run.seedCommand !== undefined && plan === failure.plan
  const { events, report } = await traced(scenario, plan, surroundings)
  const traceFile = run.traceFile ?? defaultTraceFile(`${scenario.name}-${failure.plan.seed}`)
  const facts = { scenario, failure, shrunk, asDrawn: run.seedCommand }
  try {
    saveTrace(traceFile, { scenario, plan, report, module: run.module }, events)
  } catch (error) {
    if (!(error instanceof CardumenError)) throw error
    const text = `${failureText({ ...facts, again: undefined, step: undefined })}\n${error.message}`
    return { text, plan, report, traceFile: undefined, again: run.seedCommand }
  }
  const file = shellWord(relative(process.cwd(), traceFile))
  const again = isDrawn ? undefined : run.replayCommand(file)
  const text = failureText({ ...facts, again, step: `${commandWord} simulate --replay ${file} --step` })
  return { text, plan, report, traceFile, again: again ?? run.seedCommand }
}

export interface TracedRun {
  readonly scenario: Scenario
  readonly plan: Plan
  readonly report: Report
  readonly module: string | undefined
}

/** @throws CardumenError `state-unwritable`. */
export function saveTrace(file: string, run: TracedRun, events: readonly TraceEvent[]): void {
  const [violation] = run.report.violations
  const header = {
    kind: 'run' as const,
    scenario: run.scenario.name,
    plan: run.plan,
    digest: run.report.digest,
    nodeVersion: process.versions.node,
    ...(violation && { violation }),
    ...(run.module !== undefined && { module: pathFromTrace(file, run.module) }),
  }
  try {
    makeFolder(dirname(file))
    writeFileSync(file, encodeTrace(header, events))
  } catch (cause) {
    if (cause instanceof CardumenError) throw cause
    throw new CardumenError('state-unwritable', `The trace cannot be written to ${file}: ${messageOf(cause)}`, {
      cause,
    })
  }
}

/** Creates folders one by one: where that is impossible, as below /proc, Node's recursive `mkdir` never returns. */
function makeFolder(folder: string): void {
  if (existsSync(folder)) return
  makeFolder(dirname(folder))
  mkdirSync(folder)
}

/** How many traces this process has saved under each name: two tests may fail with the same name and seed. */
const saved = new Map<string, number>()

function defaultTraceFile(name: string): string {
  const count = (saved.get(name) ?? 0) + 1
  saved.set(name, count)
  const file = `${name}${count === 1 ? '' : `-${count}`}.trace.jsonl`
  return join(stateFolderOf({ system: 'simulations' }), file)
}
