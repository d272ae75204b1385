/** Replays a saved run against other code, with the rehearsal of production. */
import { CardumenError } from '../base/cardumen-error.ts'
import { functionUnknown } from '../base/module-errors.ts'
import { messageOf } from '../base/thrown.ts'
import { currentJob } from '../os/workers/current-job.ts'
import { RunningJob } from '../platform/running-job.ts'
import { workModuleOf, workTargetOf } from '../platform/work-targets.ts'
import { type Incompatibility, rehearse, type Stage } from '../services/durable/replay/rehearsal.ts'
import { Replayer } from '../services/durable/replay/replayer.ts'
import type { KnownClasses } from '../services/durable/replay/step-errors.ts'
import { withSystem, workRunOf } from '../services/durable/replay/step.ts'
import type { SavedRun } from '../services/durable/runs/read/inspect.ts'
import { nameInWork, type Work, workKey } from '../services/durable/work/interface.ts'
import type { System } from '../services/system.ts'
import type { Target } from './memory-run.ts'
import { TestTime } from './test-time.ts'
import { wrapBody } from '../services/durable/replay/middleware.ts'

/** A module or a work. */
export interface CheckedCode extends KnownClasses {
  /** @throws CardumenError `function-unknown`. */
  find(functionName: string): Target
}

type Verdict = Awaited<ReturnType<typeof rehearse>>

export const replayTimeoutMsDefault = 10_000

const noSystem = new Proxy({} as System, {
  get(_, name) {
    if (typeof name === 'symbol' || name === 'then') return undefined
    throw new CardumenError('not-durable', `It uses system.${name} outside of a step, which a check does not allow.`)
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

/** Resolves to undefined if the run would continue. It never settles if the function awaits something else that does not. */
export async function dryRun(run: SavedRun, code: CheckedCode): Promise<Incompatibility | undefined> {
  let target: Target
  try {
    target = code.find(run.functionName)
  } catch (error) {
    return { verdict: 'stops', problem: messageOf(error) }
  }
  // A function without steps does its work when it is called.
  if (!run.journal.some((entry) => 'type' in entry)) return undefined
  const { clock } = new TestTime(Date.now())
  const thread = { ...code, clock, system: noSystem }
  const begin: Stage['begin'] = (history, standIns) => Replayer.rehearsing(history, thread, standIns, target)
  const replay = (): Promise<Verdict> => rehearse({ history: { ...run, code: 'changed' }, clock, begin })
  const verdict = await currentJob.run(new RunningJob(), () =>
    withSystem(noSystem, () => inContext(run, target, replay)),
  )
  if (!('problem' in verdict)) return undefined
  // Without their keys, runs with the same problem have the same text.
  return { ...verdict, problem: verdict.problem.replace(`The run "${run.key}"`, 'The run') }
}

/** The function may need the context of its middleware to choose its steps. */
async function inContext(run: SavedRun, target: Target, replay: () => Promise<Verdict>): Promise<Verdict> {
  const middleware = (workTargetOf(target)?.work?.() as Work | undefined)?.[workKey].middleware
  if (middleware?.execution === undefined) return await replay()
  try {
    return (await wrapBody('execution', (next) => middleware.execution?.(workRunOf(run), next), replay)) as Verdict
  } catch (error) {
    return { verdict: 'unsure', problem: `Its middleware threw: ${messageOf(error)}` }
  }
}
