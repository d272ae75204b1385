/** Runs for the view Work: the list with what needs attention first, and changes of one run or of many. */
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError } from '../../base/cardumen-error.ts'
import { unlessRemoved } from '../../admin/run-changes.ts'
import { listOf, objectOf, oneOf, optional, text, wholeNumber } from '../../kernel/schemas.ts'
import type { Engine } from '../../platform/engine.ts'
import {
  holdupBy,
  type IndexedRun,
  indexedRunOf,
  pageOfRuns,
  type RunPage,
} from '../../services/durable/runs/read/inspect.ts'
import { runStates, type RunSummary } from '../../services/durable/types.ts'
import { refusedWrites } from '../../store/staged-rows.ts'
import { change, type ConsoleContext, query } from '../operation.ts'
import { failedWith, failureGroupsOf, patternOf } from './failure-groups.ts'
import { pageOf } from './listing.ts'
import { changeMany } from './many-changes.ts'
import { idText } from './resources.ts'
import { actionFields, actorOf, type RunAction } from './run-actions.ts'
import { RunIndex } from './run-index.ts'
import { problemText } from './value-text.ts'

/** In the order of the list. A run is stuck if it has a problem, whatever its state. */
const groups = ['stuck', 'running', 'failed', 'ready', 'waiting', 'ended'] as const
const actions = ['retry', 'cancel', 'send', 'fork', 'runNow'] as const
const idleMs = 15_000
const firstAnswerMs = 100
const rereadMsMin = 30_000
const runsOfPrefixMax = 1_000
const keysMax = 200
const failureGroupsMax = 20
const refusedShownMax = 5

const filterSchema = objectOf({
  state: optional(oneOf('stuck', ...runStates)),
  prefix: optional(idText),
  functionName: optional(idText),
  tag: optional(idText),
  member: optional(idText),
  queue: optional(text(64)),
  /** A part of the error's text, and the pattern of a group of errors. */
  error: optional(idText),
  pattern: optional(idText),
})

export type RunFilter = NonNullable<(typeof filterSchema)['~standard']['types']>['output']

interface Match extends IndexedRun {
  readonly problem: string | undefined
  /** The problem is that of a child, so changes of all stuck runs leave this one alone. */
  readonly isHeldUp?: boolean
}

type Action = RunAction['action']

export function runOperations({ system }: ConsoleContext, finder: RunFinder) {
  return {
    workRuns: query(objectOf({ filter: filterSchema, page: optional(wholeNumber()) }), async ({ filter, page }) => {
      const index = await finder.index(firstAnswerMs)
      const { progress, revision } = index
      const { runs, cutStates } = await finder.find(index, filter)
      const counts: Partial<Record<NonNullable<RunFilter['state']>, number>> = {}
      for (const { summary, problem } of runs)
        for (const name of problem === undefined ? [summary.state] : ([summary.state, 'stuck'] as const))
          counts[name] = (counts[name] ?? 0) + 1
      const wanted = runs.filter((run) => isInState(run, filter))
      const isCut = cutStates.some((state) =>
        filter.state === 'stuck' ? !isEnd(state) : state === (filter.state ?? state),
      )
      const { rows, ...position } = pageOf({ rows: wanted.sort(byUrgency), isCut }, page)
      const failures = failureGroupsOf(wanted.map(({ summary }) => summary))
      const allowing = (action: Action): number => wanted.filter((run) => allows(run, action, filter)).length
      return {
        ...position,
        rows: rows.map((run) => ({
          ...run.summary,
          members: run.members,
          problem: problemText(run.problem),
          actions: actions.filter((action) => allows(run, action, {})),
        })),
        counts,
        failures: failures.slice(0, failureGroupsMax),
        failureCount: failures.length,
        refused: await refusedOf(system.internals.member.engine),
        cutStates,
        changeable: {
          retry: allowing('retry'),
          cancel: allowing('cancel'),
          send: allowing('send'),
          fork: allowing('fork'),
          runNow: allowing('runNow'),
        },
        progress,
        revision,
        nowMs: Date.now(),
      }
    }),

    /** Resolves to the key of a fork, or else to whether the run's state allowed the change. */
    workChangeRun: change(objectOf({ key: idText, ...actionFields }), ({ key, ...action }) =>
      actorOf(system.runs, action)(key),
    ),

    workChangeListedRuns: change(
      objectOf({ keys: listOf(idText, keysMax), ...actionFields }),
      ({ keys, ...action }, signal) => {
        const act = actorOf(system.runs, action)
        return changeMany([...new Set(keys)], (key) => act(key).catch(unlessRemoved), signal)
      },
    ),

    /** `count` and `revision` are those of the list that the user has confirmed: later runs are left alone. */
    workChangeRuns: change(
      objectOf({ filter: filterSchema, count: wholeNumber(), revision: wholeNumber(), ...actionFields }),
      async ({ filter, count, revision, ...given }, signal) => {
        if (!Object.values(filter).some(Boolean))
          throw new CardumenError('input-refused', 'Say which runs to change: give a filter, such as a state.')
        const act = actorOf(system.runs, given)
        const { runs } = await finder.find(await finder.index(Infinity), filter)
        const wanted = runs.filter((run) => isInState(run, filter) && run.since <= revision)
        return await changeMany(
          wanted.filter((run) => allows(run, given.action, filter)).slice(0, count),
          ({ summary }) => act(summary.key).catch(unlessRemoved),
          signal,
        )
      },
    ),
  }
}

/** Owns the index, which exists only while pages ask for it. */
export class RunFinder {
  readonly #context: ConsoleContext
  #current: { readonly index: RunIndex; readonly sinceMs: number; readonly idle: NodeJS.Timeout } | undefined

  constructor(context: ConsoleContext) {
    this.#context = context
    context.signal.addEventListener('abort', () => this.#stop())
  }

  /** Waits at most `waitMsMax` for it to have read all runs. */
  async index(waitMsMax: number): Promise<RunIndex> {
    const old = this.#current
    const isWornOut = old?.index.isDepleted === true && performance.now() - old.sinceMs > rereadMsMin
    if (isWornOut || old?.index.failure !== undefined) this.#stop()
    this.#context.signal.throwIfAborted()
    const { index, idle } = (this.#current ??= {
      index: new RunIndex(this.#context.system.internals.member.engine),
      sinceMs: performance.now(),
      idle: setTimeout(() => this.#stop(), idleMs).unref(),
    })
    const endMs = performance.now() + waitMsMax
    do {
      idle.refresh()
      await Promise.race([index.whenRead, delay(firstAnswerMs, undefined, { ref: false })])
      if (index.failure !== undefined) throw index.failure.error
      this.#context.signal.throwIfAborted()
    } while (index.progress !== undefined && performance.now() < endMs)
    return index
  }

  /** Applies all of the filter but its state. A prefix or a tag also reaches runs that are too old for the index. */
  async find(index: RunIndex, { prefix = '', functionName, tag, member, queue, error, pattern }: RunFilter) {
    const { system } = this.#context
    const isIncomplete = index.cutStates.length > 0 || index.progress !== undefined
    const { engine } = system.internals.member
    let stored: { readonly rows: readonly IndexedRun[]; readonly isCut: boolean } | undefined
    if (isIncomplete && (tag !== undefined || prefix !== '')) stored = await storedRuns(engine, tag, prefix)
    const older = stored?.rows.filter(({ summary }) => !index.get(summary.key))
    const problems = new Map<string, string | undefined>()
    const all = new Map<string, Match>()
    for (const run of index.all().concat(older ?? [])) {
      const { summary, situation } = run
      if (situation !== undefined && !problems.has(situation.id))
        problems.set(situation.id, await system.internals.runs.problemOf(situation))
      all.set(summary.key, { problem: situation && problems.get(situation.id), ...run })
    }
    markHeldUp(all)
    const runs = [...all.values()].filter(
      (run) =>
        run.summary.key.startsWith(prefix) &&
        run.summary.functionName === (functionName ?? run.summary.functionName) &&
        (tag === undefined || run.summary.tags?.includes(tag) === true) &&
        run.queue === (queue ?? run.queue) &&
        (error === undefined || failedWith(run.summary, error)) &&
        (pattern === undefined || patternOf(run.summary) === pattern) &&
        (member === undefined || run.members.includes(member)),
    )
    return { runs, cutStates: stored?.isCut === false ? [] : index.cutStates }
  }

  #stop(): void {
    this.#current?.index.close()
    clearTimeout(this.#current?.idle)
    this.#current = undefined
  }
}

async function storedRuns(
  engine: Engine,
  tag: string | undefined,
  prefix: string,
): Promise<{ rows: IndexedRun[]; isCut: boolean }> {
  const rows: IndexedRun[] = []
  let after: string | undefined = ''
  while (after !== undefined && rows.length < runsOfPrefixMax) {
    const { entries, last }: RunPage = await pageOfRuns(engine, { tag, prefix, after })
    rows.push(...entries.map((entry) => indexedRunOf(entry)))
    after = last
  }
  return { rows, isCut: after !== undefined }
}

/** Passes problems up to the runs that await them. Unlike `describe`, this reads no journal. */
function markHeldUp(runs: Map<string, Match>): void {
  for (const stuck of [...runs.values()]) {
    const { summary, problem } = stuck
    if (problem === undefined) continue
    // A run that cannot be read has no function, and only its key tells of its parent.
    let key =
      summary.functionName === '' ? summary.key.slice(0, Math.max(0, summary.key.lastIndexOf('/'))) : stuck.awaiter
    while (key !== undefined) {
      const parent = runs.get(key)
      const state = parent?.situation?.state
      if (parent === undefined || parent.problem !== undefined || state?.kind !== 'waiting' || state.children === 0)
        break
      runs.set(key, { ...parent, problem: holdupBy(summary.key, problem).problem, isHeldUp: true })
      key = parent.awaiter
    }
  }
}

/** The oldest staged writes that were refused after their commit. */
async function refusedOf(engine: Engine): Promise<string[]> {
  const texts: string[] = []
  if (engine.staging === undefined) return texts
  for await (const { subject, code } of refusedWrites(engine))
    if (texts.push(`${subject} [${code}]`) === refusedShownMax) break
  return texts
}

function isInState({ summary, problem }: Match, { state }: RunFilter): boolean {
  return state === 'stuck' ? problem !== undefined : summary.state === (state ?? summary.state)
}

function isEnd(state: RunSummary['state']): boolean {
  return state === 'done' || state === 'failed' || state === 'cancelled'
}

function allows(
  { summary: { state, wakeAtMs }, problem, isHeldUp }: Match,
  action: Action,
  filter: RunFilter,
): boolean {
  if (action === 'fork') return true
  if (action === 'runNow') return wakeAtMs !== undefined && problem === undefined
  if (action === 'retry')
    return state === 'failed' || state === 'cancelled' || (problem !== undefined && isHeldUp !== true)
  return !isEnd(state) && !(isHeldUp === true && filter.state === 'stuck')
}

function byUrgency(left: Match, right: Match): number {
  return rankOf(left) - rankOf(right) || right.atMs - left.atMs || (left.summary.key < right.summary.key ? -1 : 1)
}

function rankOf({ summary: { state }, problem }: Match): number {
  if (problem !== undefined || state === 'stopped') return 0
  return groups.indexOf(state === 'done' || state === 'cancelled' ? 'ended' : state)
}
