/**
 * Remote calls in all their classical forms: measures the cost of each over a lossy network and, as a scenario, checks
 * that the call semantics hold in each form, whatever goes wrong.
 */
import { pick, randomStream } from '../../simulator/random-streams.ts'
import type { Plan } from '../../simulator/scenario.ts'
import { machineScenario } from '../../simulator/scenarios/machine-run.ts'
import { callsWithLocate } from './machine.ts'
import { type CallForm, callForms } from './rpc-in-form.ts'
import { FormRun, type FormRunOptions } from './scenario-run.ts'

export interface FormFigures {
  readonly form: CallForm
  readonly calls: number
  readonly completed: number
  /** Calls that failed, including those that never found the server. */
  readonly failed: number
  /** Calls with no answer or an unknown outcome. They are also counted in `failed`. */
  readonly lost: number
  /** All messages of the run by kind, including broadcasts and calls to the name server. */
  readonly messages: Readonly<Record<string, number>>
  readonly messagesPerCall: number
  /** For completed calls: the time from when the program wanted to make the call until the reply. */
  readonly latencyMeanMs: number
  readonly latencyP99Ms: number
  /** Calls that ran more than once. */
  readonly duplicatesExecuted: number
  /** Duplicate requests that were not executed again. */
  readonly duplicatesFiltered: number
  /**
   * How long the client's processor stood still for each call. `overheadMsPerCall` is the time for copying and
   * interrupts.
   */
  readonly idleMsPerCall: number
  readonly overheadMsPerCall: number
}

export interface FormTerms {
  readonly seed: number
  /** The fraction of messages that are lost; half as many are duplicated. */
  readonly lossRate: number
}

const tableMembers = 8
const tableMoveMs = 800
const tableRounds = 30
/** Longer than any form takes. */
const tableMsMax = 60_000
const tableTimeoutMs = 500
const everyTerm = ['at-most-once', 'at-least-once', 'maybe'] as const

/** Measures every form with the same work and at-most-once calls. */
export function callFormFigures(terms: FormTerms): readonly FormFigures[] {
  return callForms.map((form) => runForm(form, terms))
}

export function runForm(form: CallForm, { seed, lossRate }: FormTerms): FormFigures {
  const run = new FormRun({
    seed,
    form,
    semantics: 'at-most-once',
    members: tableMembers,
    durationMs: tableMsMax,
    moveAtMs: tableMoveMs,
    roundsMax: tableRounds,
    faults: [
      { kind: 'loss', atMs: 0, rate: lossRate },
      { kind: 'duplicate', atMs: 0, rate: lossRate / 2 },
    ],
    timeoutsMs: [tableTimeoutMs],
    machine: callsWithLocate,
    isChecked: false,
  })
  run.play()
  return figuresOf(form, run)
}

/** Derives the options of a run from its plan; the form and the semantics follow from the seed. */
export function formRunOptions(plan: Plan): FormRunOptions {
  const random = randomStream(plan.seed, 'form')
  return {
    ...plan,
    form: pick(random, callForms),
    semantics: pick(random, everyTerm),
    moveAtMs: plan.durationMs / 2,
    roundsMax: Number.POSITIVE_INFINITY,
    timeoutsMs: [100, 500, 8_000],
    machine: callsWithLocate,
    isChecked: true,
  }
}

export const callFormsScenario = machineScenario(
  {
    name: 'call-forms',
    about: 'calls in one of the 81 classical forms, to a service that moves: the three semantics keep their promises',
    members: { min: 4, usual: 5, max: 8 },
    durationMs: 3_000,
  },
  (plan, tracing) => new FormRun({ ...formRunOptions(plan), ...tracing }),
)

function figuresOf(form: CallForm, run: FormRun): FormFigures {
  const calls = [...run.ledger.calls.values()]
  const completed = calls.filter(({ end }) => end?.code === 'completed')
  const latencies = completed
    .map(({ end, wishedMs }) => (end?.atMs ?? wishedMs) - wishedMs)
    .sort((left, right) => left - right)
  const messages = Object.fromEntries(run.sent)
  const sent = Object.values(messages).reduce((sum, count) => sum + count, 0)
  return {
    form,
    calls: calls.length,
    completed: completed.length,
    failed: calls.length - completed.length,
    lost: calls.filter(({ end }) => end === undefined || end.executed === 'unknown').length,
    messages,
    messagesPerCall: sent / calls.length,
    latencyMeanMs: latencies.reduce((sum, each) => sum + each, 0) / Math.max(1, latencies.length),
    latencyP99Ms: latencies[Math.floor(latencies.length * 0.99)] ?? 0,
    duplicatesExecuted: calls.filter(({ begun }) => begun > 1).length,
    duplicatesFiltered: run.duplicatesFiltered,
    idleMsPerCall: run.clientFigures.idleMs / calls.length,
    overheadMsPerCall: run.clientFigures.overheadMs / calls.length,
  }
}
