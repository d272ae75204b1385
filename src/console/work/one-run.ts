/** One run for the view Work: its values, its timeline, its log and its events. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { hiddenInLogOf, programOfRun, withOwnVariables } from '../../admin/program-variables.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { linesBetween, weightOf } from '../../base/counted-lines.ts'
import { finiteNumber, objectOf, oneOf, optional, truth, wholeNumber } from '../../kernel/schemas.ts'
import type { Engine } from '../../platform/engine.ts'
import { workNameOf } from '../../platform/work-modules.ts'
import {
  findRun,
  isDelayed,
  lastEventOffset,
  outlineOf,
  owingChildOf,
  startedForksOf,
  type StepChoice,
  type StoredRun,
  type TimedStep,
  Timeline,
  type TimelinePage,
  wholeValueOf,
} from '../../work/runs/read/inspect.ts'
import type { LogLine, RunEvent, RunHandle } from '../../work/run-types.ts'
import { type ConsoleContext, query } from '../console-operation.ts'
import { rowsPerPage } from './list-bounds.ts'
import { programFacts } from './listed-programs.ts'
import { idText } from './resources.ts'
import { awaitsRetry } from './run-matches.ts'
import { longText, problemText, shortText, wholeText } from './value-text.ts'

const messagesMax = 20
const forksMax = 20
const linesMax = 500
const eventsMax = 100
const longTimelinesMax = 3
const idleMs = 15_000
const pagesPerTurn = 16

const runInput = objectOf({
  key: idText,
  /** The page of steps. Default: the last page. */
  page: optional(wholeNumber()),
  name: optional(idText),
  hasFailed: optional(truth()),
  /** The tag of the step whose values are wanted in full. */
  step: optional(idText),
})

const valueInput = objectOf({
  key: idText,
  part: oneOf('input', 'carried', 'continued', 'progress', 'result', 'error', 'messages'),
  step: optional(objectOf({ name: idText, occurrence: wholeNumber(), atMs: optional(finiteNumber()) })),
})

/** Each resolves to null if there is no such run. */
export function oneRunOperations({ system }: ConsoleContext) {
  const { member, contents } = system.internals
  const { runs } = system.internals.work
  const timelines = new Timelines(member.engine)
  // The handle checks the key.
  const about = async <Result>(key: string, read: (run: RunHandle) => Promise<Result>): Promise<Result | null> =>
    await Promise.try(() => read(runs.get(key))).catch(unlessUnknown)
  return {
    workRun: query(runInput, ({ key, page = Infinity, step, ...choice }, signal) =>
      about(key, async (handle) => {
        const [run, timeline] = await timelines.read(handle.key, { ...choice, page, limit: rowsPerPage }, signal)
        const outline = await outlineOf(member.engine, run, (row) => runs.problemOf(row), timeline.problem)
        const { input, carried, progress, result, error, messages, problem, continued, ...rest } = outline
        const { steps, start, total, counts, orders, last, interruption } = timeline
        const { state, failures, hasOutput = false } = run.row
        return {
          ...rest,
          program: await programFacts(system, outline),
          forks: (await startedForksOf(member.engine, run)).keys.slice(-forksMax),
          awaitsRetry: awaitsRetry(state.kind),
          counts,
          orders,
          last,
          interruption,
          hasOutput,
          owingChild: (await owingChildOf(member.engine, run.key, steps))?.key,
          problem: problemText(problem),
          canRunNow: isDelayed(run.row) || (state.kind === 'waiting' && rest.retrying !== undefined),
          work: workNameOf(run.row.module),
          input: longText(await withOwnVariables(system, input)),
          carried: longText(carried),
          progress: longText(progress),
          result: longText(result),
          error: longText(error),
          continued: continued && { ...continued, input: longText(continued.input) },
          messageCount: messages.length,
          messages: messages.slice(0, messagesMax).map(({ name, value }) => ({ name, value: shortText(value) })),
          awaitedMessages: (outline.awaitedMessages ?? []).map((each) =>
            each.type === undefined ? each : { ...each, type: problemText(each.type) ?? '' },
          ),
          failedAttempts: failures?.latest ?? [],
          steps: {
            number: start / rowsPerPage + 1,
            pages: Math.ceil(total / rowsPerPage),
            start,
            total,
            isCut: false,
            rows: steps.map((each) => shownStep(each, each.tag === step ? longText : shortText)),
          },
          nowMs: Date.now(),
        }
      }),
    ),

    workRunValue: query(valueInput, async (choice) =>
      wholeText(
        await withOwnVariables(
          system,
          await wholeValueOf(member.engine, contents, { ...choice, key: runs.get(choice.key).key }),
        ),
      ),
    ),

    /** The last lines; `omitted` counts all that were printed before them, or for a step those in the kept log. */
    workRunLog: query(objectOf({ key: idText, step: optional(idText) }), ({ key, step }, signal) =>
      about(key, async (run) => {
        const all: LogLine[] = []
        for await (const line of run.logs({ signal, colours: true }))
          if (step === undefined || line.step === step) all.push(line)
        const hidden = await hiddenInLogOf(system, await programOfRun(system, run.key))
        const lines = all.splice(-linesMax).map((line) => ({ ...line, text: hidden.inText(line.text) }))
        if (step !== undefined || lines[0] === undefined)
          return { lines, omitted: all.reduce((sum, line) => sum + weightOf(line), 0) }
        const { instance = 0 } = await run.describe({ stepsLimit: 0 })
        return { lines, omitted: linesBetween(undefined, lines[0], instance) }
      }),
    ),

    /** The last events, without those of attempts that were repeated. */
    workRunEvents: query(objectOf({ key: idText }), ({ key }, signal) =>
      about(key, async (run) => {
        const all = await lastEventsOf(run, signal)
        const stored = await findRun(member.engine, run.key)
        const isCut = all[0]?.missed !== undefined || (await lastEventOffset(member.engine, stored.key)) > eventsMax
        const events = all
          .slice(-eventsMax)
          .map(({ offset, step, atMs, value }) => ({ offset, step, atMs, value: shortText(value) }))
        return { events, isCut }
      }),
    ),
  }
}

/** Keeps the timelines of the last long runs for as long as pages ask for them. */
class Timelines {
  readonly #engine: Engine
  readonly #kept = new BoundedMap<string, Timeline>(longTimelinesMax)
  #lastRead: Promise<unknown> = Promise.resolve()
  #idle: NodeJS.Timeout | undefined

  constructor(engine: Engine) {
    this.#engine = engine
  }

  /** Serialises the reads, since a `Timeline` allows only one at a time. */
  read(key: string, choice: StepChoice, signal: AbortSignal): Promise<[StoredRun, TimelinePage]> {
    const read = (): Promise<[StoredRun, TimelinePage]> => this.#read(key, choice, signal)
    const result = this.#lastRead.then(read, read)
    this.#lastRead = result
    return result
  }

  async #read(given: string, choice: StepChoice, signal: AbortSignal): Promise<[StoredRun, TimelinePage]> {
    const run = await findRun(this.#engine, given)
    const { key } = run
    const kept = this.#kept.get(key)
    const timeline = kept?.isOf(run) === true ? kept : new Timeline(this.#engine, run)
    this.#kept.delete(key)
    if (run.row.pages > pagesPerTurn) this.#kept.set(key, timeline)
    clearTimeout(this.#idle)
    this.#idle = setTimeout(() => this.#kept.clear(), idleMs).unref()
    let pages = 0
    const pause = async (): Promise<void> => {
      pages++
      if (pages % pagesPerTurn === 0) await nextTurn(undefined, { signal })
    }
    return [run, await timeline.read(run, choice, pause)]
  }
}

function shownStep({ input, result, error: _last, spans, ...step }: TimedStep, textOf: typeof shortText) {
  return {
    ...step,
    input: textOf(input),
    result: textOf(result),
    spans: spans.map(({ error, ...span }) => ({ ...span, error: textOf(error) })),
  }
}

async function lastEventsOf(run: RunHandle, signal: AbortSignal): Promise<RunEvent[]> {
  let events: RunEvent[] = []
  for await (const event of run.events({ tail: eventsMax, follow: false, signal }))
    if (event.kind === 'drop') events = events.filter(({ step }) => step !== event.step)
    else events.push(event)
  return events
}

const unlessUnknown = recoverWith(null, 'run-unknown', 'name-invalid')
