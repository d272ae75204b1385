/**
 * Replays a journal against other code, with the replayer of production, and executes no step.
 *
 * The function cannot get past a new step without a result, and a renamed step looks like a new one until the function
 * ends. So new steps get stand-ins, one kind after the other, and the journal fits if any leads to all its records.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import { decode } from '../base/codec/codec.ts'
import { functionUnknown } from '../base/module-errors.ts'
import { messageOf } from '../base/thrown.ts'
import { currentJob } from '../os/workers/current-job.ts'
import type { Entry, ReplayEnd, StepIdentity } from '../platform/journal.ts'
import { RunningJob } from '../platform/running-job.ts'
import { workTargetOf } from '../platform/work-targets.ts'
import { contentBytesMax } from '../services/contents/interface.ts'
import { idOf, recordsInForce } from '../services/durable/replay/backlog.ts'
import { Replayer } from '../services/durable/replay/replayer.ts'
import type { KnownClasses } from '../services/durable/replay/step-errors.ts'
import { type BodyRequest, labelOf } from '../services/durable/replay/step-requests.ts'
import { withSystem } from '../services/durable/replay/step.ts'
import type { SavedRun } from '../services/durable/runs/read/inspect.ts'
import { type Work, workKey } from '../services/durable/work/interface.ts'
import type { System } from '../services/system.ts'
import type { Target } from './memory-run.ts'
import { TestTime } from './test-time.ts'

/** Why a run would not continue with other code. */
export interface Misfit {
  /** `unsure`: it depends on what a new step returns. */
  readonly verdict: 'stops' | 'fails' | 'unsure'
  readonly problem: string
}

/** A module or a work. */
export interface CheckedCode extends KnownClasses {
  /** @throws CardumenError `function-unknown`. */
  find(functionName: string): Target
}

interface Replay {
  /** Undefined if the function has asked for all records. */
  readonly end: ReplayEnd | 'endless' | undefined
  readonly firstNew: StepIdentity | undefined
}

export const replayTimeoutMsDefault = 10_000
const newStepsMax = 20_000

/** Has every field and method, and is empty as a list or a text. */
const anything: unknown = new Proxy(() => undefined, {
  get(_, key) {
    if (key === Symbol.iterator) return () => [].values()
    if (key === Symbol.toPrimitive) return () => ''
    return key === 'then' || typeof key === 'symbol' ? undefined : anything
  },
  apply: () => anything,
})
const standIns = [undefined, true, anything]

const noBody: BodyRequest = {
  type: 'step',
  body: () => undefined,
  attempts: Infinity,
  timeoutMs: undefined,
  once: false,
  cancellable: true,
  pauseMsAfter: () => 0,
}

const noSystem = new Proxy({} as System, {
  get(_, name) {
    if (typeof name === 'symbol' || name === 'then') return undefined
    throw new CardumenError('not-durable', `It uses system.${name} outside of a step, which a check does not allow.`)
  },
})

export function codeOfWork(work: Work): CheckedCode {
  const { name, functions = {}, errors = {} } = work[workKey]
  const own = codeOfExports(`work:${name}`, work)
  return {
    find: (functionName) => own.find(functionName),
    exportNamed: (className) => errors[className],
    exportNameOf: (value) =>
      workTargetOf(value)?.functionName ?? Object.keys(work).find((each) => Reflect.get(functions, each) === value),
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
export async function dryRun(run: SavedRun, code: CheckedCode): Promise<Misfit | undefined> {
  let target: Target
  try {
    target = code.find(run.functionName)
  } catch (error) {
    return { verdict: 'stops', problem: messageOf(error) }
  }
  // A function without steps does its work when it is called.
  if (!run.journal.some((entry) => 'type' in entry)) return undefined
  const journal = withoutOpenInsertions(run.journal)
  const misfits: Misfit[] = []
  for (const standIn of standIns) {
    const replay = await replayWith(standIn, { ...run, journal }, code, target)
    const misfit = misfitOf(replay, run.key, journal)
    if (misfit === undefined || replay.firstNew === undefined) return misfit
    misfits.push(misfit)
  }
  return misfits.find(({ verdict }) => verdict === 'stops') ?? misfits[0]
}

/** Recorded steps follow such a step, so it needs a stand-in too. */
function withoutOpenInsertions(journal: readonly Entry[]): readonly Entry[] {
  const ended = new Set(
    journal.flatMap((entry) => (entry.kind === 'done' || entry.kind === 'failed' ? idOf(entry) : [])),
  )
  return journal.filter((entry) => !('isInserted' in entry) || ended.has(idOf(entry)))
}

function replayWith(standIn: unknown, run: SavedRun, code: CheckedCode, target: Target): Promise<Replay> {
  const { promise, resolve } = Promise.withResolvers<Replay>()
  const recorded = new Set(recordsInForce(run.journal).map(({ id }) => id))
  const { clock } = new TestTime(Date.now())
  const job = new RunningJob()
  let firstNew: StepIdentity | undefined
  let newCount = 0
  const finish = (end: Replay['end']): void => {
    replayer.close()
    resolve({ end, firstNew })
  }
  const history = { ...run, inbox: [], code: 'changed' as const, valueBytesMax: contentBytesMax }
  const replayer: Replayer = Replayer.of(history, {
    clock,
    system: noSystem,
    exportNameOf: (value) => code.exportNameOf(value),
    exportNamed: (name) => code.exportNamed(name),
    intercept: (identity, request) => (request.type === 'step' || !recorded.has(idOf(identity)) ? noBody : request),
    resultOf(identity, result) {
      if (recorded.has(idOf(identity))) return result
      firstNew ??= identity
      if (++newCount > newStepsMax) finish('endless')
      return standIn
    },
    send: ({ kind }) => void (kind === 'entries' && clock.soon(() => replayer.onMessage({ kind: 'recorded' }))),
    abortJob: () => job.cancel(),
    onReplayed: () => finish(undefined),
    onEnd: finish,
  })
  currentJob.run(job, () => withSystem(noSystem, () => replayer.start(target)))
  return promise
}

function misfitOf({ end, firstNew }: Replay, key: string, journal: readonly Entry[]): Misfit | undefined {
  const label = firstNew && labelOf(firstNew)
  const unsure = {
    verdict: 'unsure',
    problem: `It depends on what ${label ?? 'a step that is under way'} returns.`,
  } as const
  const withoutKey = (message: string): string => message.replace(`The run "${key}"`, 'The run')
  if (end === undefined) return undefined
  if (end === 'endless' || end.kind === 'suspended') return unsure
  if (end.kind === 'stopped') {
    if (label === undefined) return { verdict: 'stops', problem: withoutKey(end.message) }
    if (end.message.includes('but its function threw')) return unsure
    return {
      verdict: 'stops',
      problem: `${withoutKey(end.message)} This was found with stand-ins for the result of the new ${label}.`,
    }
  }
  if (end.kind !== 'failed' || label !== undefined) return undefined
  // The old code was failing too, or about to.
  const isEnding = journal.some(({ kind }) => kind === 'cancelled') || /failed|threw/.test(journal.at(-1)?.kind ?? '')
  if (isEnding) return undefined
  return { verdict: 'fails', problem: withoutKey(messageOf(decode(end.value))) }
}
