/** Replays a saved run against other code, with the rehearsal of production. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { functionUnknown } from '../../base/module-errors.ts'
import { type Redaction, withoutHook } from '../../base/redaction.ts'
import { messageOf } from '../../base/thrown.ts'
import { captureConsole } from '../node/emit-and-log.ts'
import { currentJob } from '../../os/workers/current-job.ts'
import { RunningJob } from '../../platform/running-job.ts'
import { workTargetOf } from '../model/work-targets.ts'
import { workModuleOf } from '../../platform/work-modules.ts'
import { argumentsOf } from '../replay/values/checked-arguments.ts'
import { schemaOf } from '../replay/function-flags.ts'
import {
  type Fit,
  type Incompatibility,
  lateStepsOf,
  rehearse,
  type Stage,
  stepsSkippedByCancellation,
} from '../replay/changed-code/rehearsal.ts'
import { Replayer } from '../replay/replayer.ts'
import type { KnownClasses } from '../replay/values/error-lineage.ts'
import { skipCure } from '../replay/cancellation/skipped-steps.ts'
import { listOf } from '../replay/step-requests.ts'
import { withSystem, workRunOf } from '../replay/step.ts'
import type { SavedRun } from '../runs/read/inspect.ts'
import { nameInWork, type Work, workKey } from '../functions/interface.ts'
import type { System } from '../../system/system.ts'
import type { Target } from './memory-run.ts'
import { TestTime } from './test-time.ts'
import { type ExecutionState, type Middleware, wrapBody } from '../replay/middleware.ts'
import { retryAdviceOf } from '../replay/values/retry-errors.ts'
import { secrecyOf } from '../replay/work-secrecy.ts'

/** A module or a work. */
export interface CheckedCode extends KnownClasses {
  /** @throws CardumenError `function-unknown`. */
  find(functionName: string): Target
}

type Verdict = Awaited<ReturnType<typeof rehearse>> | undefined

/** Begins the problem of a run that its middleware refuses. No patch helps such a run. */
export const middlewareProblem = 'The middleware threw'

export const replayTimeoutMsDefault = 10_000
/** A `step.map` may add thousands. */
const lateStepsMax = 20

const noSystem = new Proxy({} as System, {
  get(_, name) {
    if (typeof name === 'symbol' || name === 'then') return undefined
    throw new CardumenError(
      'not-durable',
      `The function uses system.${name} outside of a step, which a check does not allow.`,
    )
  },
})

export function codeOfWork(work: Work): CheckedCode {
  const { name, errors = {} } = work[workKey]
  return {
    ...codeOfExports(workModuleOf(name), work),
    exportNamed: (className) => errors[className],
    exportNameOf: (value) => nameInWork(work, value),
  }
}

export function codeOfExports(module: string, exports: object): CheckedCode {
  const named = (name: string): unknown => (Object.hasOwn(exports, name) ? Reflect.get(exports, name) : undefined)
  return {
    find(functionName) {
      const found = named(functionName)
      if (typeof found !== 'function') throw functionUnknown(module, functionName)
      return found as Target
    },
    exportNamed: named,
    exportNameOf: (value) => Object.keys(exports).find((name) => named(name) === value),
  }
}

/**
 * Resolves to undefined if the run would continue. It never settles if the function awaits something else that does not.
 * @param isLive - also finds the added steps that the run would execute late, and those that a cancellation would skip now.
 */
export async function dryRun(run: SavedRun, code: CheckedCode, isLive = false): Promise<Incompatibility | undefined> {
  let target: Target
  try {
    target = code.find(run.functionName)
  } catch (error) {
    return { verdict: 'stops', problem: messageOf(error) }
  }
  const definition = (workTargetOf(target)?.work?.() as Work | undefined)?.[workKey]
  const middleware = definition?.middleware
  const { redaction = withoutHook } = secrecyOf(definition ?? {})
  const hasSteps = run.journal.some((entry) => 'type' in entry)
  const schemas = schemaOf(target)
  try {
    if (schemas !== undefined && run.input.length > 0)
      await argumentsOf(schemas, run, run.functionName, () => undefined)
  } catch (error) {
    return { verdict: hasSteps ? 'stops' : 'fails', problem: redaction.ofMessage(messageOf(error)) }
  }
  // A run without a key only asks whether the function exists.
  if (!hasSteps && (run.key === '' || !lacksValue(run, middleware))) return undefined
  const { clock } = new TestTime(Date.now())
  captureConsole()
  const thread = { ...code, clock, system: noSystem, redaction }
  const begin: Stage['begin'] = (history, standIns) => Replayer.rehearsing(history, thread, standIns, target)
  const stage: Stage = { history: { ...run, code: 'changed' }, clock, begin }
  const replay = async (): Promise<Verdict> => {
    // A function without steps does its work when it is called.
    if (!hasSteps) return undefined
    const verdict = await rehearse(stage)
    if ('problem' in verdict || !isLive) return verdict
    const [owes, late] = [await skippedStepsIn(stage), lateStepsIn(run, verdict)]
    return owes && late ? { ...late, ...owes, problem: `${owes.problem} ${late.problem}` } : (owes ?? late)
  }
  const verdict = await currentJob.run(new RunningJob(), () =>
    withSystem(noSystem, () => inContext(run, middleware, redaction, replay)),
  )
  if (verdict === undefined || !('problem' in verdict)) return undefined
  // Without their keys, runs with the same problem have the same text.
  return { ...verdict, problem: verdict.problem.replace(`The run "${run.key}"`, 'The run') }
}

function lateStepsIn({ journal, isAsleep }: SavedRun, fit: Fit): Incompatibility | undefined {
  const lateSteps = [...new Set(lateStepsOf(fit, journal, isAsleep === true).map(({ name }) => name))]
  if (lateSteps.length === 0) return undefined
  const names = listOf(lateSteps.map((name) => `"${name}"`))
  const problem = `The run has passed the place of the added ${names}, and would execute that when it continues. If only new runs should, put it behind step.patched.`
  return { verdict: 'late', problem, lateSteps: lateSteps.slice(0, lateStepsMax) }
}

async function skippedStepsIn(stage: Stage): Promise<Incompatibility | undefined> {
  const names = new Set((await stepsSkippedByCancellation(stage)).map(({ name }) => `"${name}"`))
  if (names.size === 0) return undefined
  const problem = `A cancellation or deadline would skip ${listOf([...names])}, which a new run would then owe. ${skipCure} Otherwise rethrow the cancellation.`
  return { verdict: 'owes', problem, ...(stage.history.hasPlainCleanups === true && { isOnlyForNewRuns: true }) }
}

/** The function may need the context of its middleware to choose its steps. */
async function inContext(
  run: SavedRun,
  middleware: Middleware | undefined,
  redaction: Redaction,
  replay: () => Promise<Verdict>,
): Promise<Verdict> {
  if (middleware?.execution === undefined) return await replay()
  let verdict: Verdict
  const execute = async (): Promise<ExecutionState> => {
    verdict = await replay()
    return 'waiting'
  }
  try {
    await wrapBody('execution', (next) => middleware.execution?.(workRunOf(run), next), execute)
    return verdict
  } catch (error) {
    const isFinal = retryAdviceOf(error, Date.now()) === 'never'
    const fate = isFinal ? 'The run would fail' : 'If a worker does the same, the run uses up its attempts and fails'
    const cure = lacksValue(run, middleware)
      ? 'The run carries no value: let middleware.execution call next() when run.carried is undefined.'
      : 'Let middleware.execution accept this run, or give the check the environment that it needs.'
    const problem = `${middlewareProblem}: ${redaction.ofMessage(messageOf(error)).replace(/\.$/, '')}. ${fate} without running its undos. ${cure}`
    return { verdict: isFinal ? 'fails' : 'unsure', problem }
  }
}

/** True of the runs that were started before their work had a middleware, and of most scheduled runs. */
function lacksValue({ carried }: SavedRun, middleware: Middleware | undefined): boolean {
  return carried === undefined && middleware?.carry !== undefined
}
