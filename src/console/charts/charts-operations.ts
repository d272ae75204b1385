/** The operations of the view Charts, and of the first page's charts. While a console is open, it fills the history if no daemon or worker does. */
import process from 'node:process'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { safeText } from '../../base/safe-text.ts'
import { messageOf } from '../../base/thrown.ts'
import { objectOf, oneOf, optional, text } from '../../kernel/schemas.ts'
import { type Engine, keyBytesMax } from '../../platform/engine.ts'
import type { Mark } from '../../core/members/history-rows.ts'
import {
  historyKeptMs,
  isMeasured,
  type Load,
  percentileMs,
  readLoads,
  readMarks,
  readSeries,
  type Series,
  type Usage,
} from '../../core/members/metrics/inspect.ts'
import { sampleWithoutWorkers } from '../../system/sampling.ts'
import { type ConsoleContext, query } from '../console-operation.ts'

export const marksShownMax = 200
const minuteMs = 60_000
const rangesMs = {
  '5m': 5 * minuteMs,
  '15m': 15 * minuteMs,
  '1h': 60 * minuteMs,
  '6h': 360 * minuteMs,
  '1d': 1_440 * minuteMs,
  '7d': historyKeptMs,
}

const lines = {
  callsPerSecond: ({ work, sampledMs }) => work && (work.calls * 1_000) / sampledMs,
  errorsPerSecond: ({ work, sampledMs }) => work && (work.errors * 1_000) / sampledMs,
  p50Ms: ({ work }) => work && percentileMs(work.latency, 0.5),
  p95Ms: ({ work }) => work && percentileMs(work.latency, 0.95),
  p99Ms: ({ work }) => work && percentileMs(work.latency, 0.99),
  loopDelayMs: ({ work }) => work?.loopDelayMs,
  residentBytes: ({ residentBytes }) => residentBytes,
  cpuPercent: ({ cpuMs, sampledMs }) => (cpuMs * 100) / sampledMs,
  writesPerSecond: ({ work, sampledMs }) => work && (work.engineWrites * 1_000) / sampledMs,
} satisfies Record<string, (usage: Usage) => number | undefined>

const loadLines = {
  donePerSecond: ({ done, sampledMs }) => (done * 1_000) / sampledMs,
  failedPerSecond: ({ failed, sampledMs }) => (failed * 1_000) / sampledMs,
  readyJobs: ({ readyJobs }) => readyJobs,
} satisfies Record<string, (load: Load) => number>

export type Range = keyof typeof rangesMs
export type LineName = keyof typeof lines

export type LoadLineName = keyof typeof loadLines

export interface Charts<Name extends string = LineName> {
  readonly fromMs: number
  readonly toMs: number
  readonly stepMs: number
  /** The end of each step in the range, sampled or not. */
  readonly timesMs: readonly number[]
  /** A value for each time; null where there is none. */
  readonly lines: Readonly<Record<Name, readonly (number | null)[]>>
  /** The events of all members, since a member's death shows in the charts of the others. Newest first. */
  readonly marks: readonly Mark[]
  readonly hasMoreMarks: boolean
  /** Whether the member, or any member, runs now, so that samples will come. */
  readonly isRunning: boolean
}

export function chartsOperations({ system, signal: closing }: ConsoleContext) {
  const { engine, clock } = system.internals.member
  sampleWithoutWorkers(system.internals.member, system.internals.work.workers, closing).catch((error: unknown) =>
    process.emitWarning(`The console stopped sampling: ${safeText(messageOf(error))}`, { type: 'CardumenWarning' }),
  )
  const input = objectOf({ range: oneOf(...(Object.keys(rangesMs) as Range[])), member: optional(text(keyBytesMax)) })
  // SQLite answers without yielding to the event loop, and a week of one member fills many megabytes.
  const yielding = (signal: AbortSignal): Pick<Engine, 'list'> => ({
    list: (...given) => nextTurn(undefined, { signal }).then(() => engine.list(...given)),
  })
  const chartsOf = async <Name extends string, Point>(
    wanted: Readonly<Record<Name, (point: Point) => number | undefined>>,
    { rangeMs, member }: { readonly rangeMs: number; readonly member?: string | undefined },
    read: (toMs: number) => Promise<Series<Point>>,
  ): Promise<Charts<Name>> => {
    const toMs = clock.wallMs()
    const fromMs = toMs - rangeMs
    const { stepMs, points } = await read(toMs)
    const marks = await readMarks(engine, { sinceMs: fromMs, entriesMax: marksShownMax + 1 })
    const starts: number[] = []
    for (let atMs = Math.floor(fromMs / stepMs) * stepMs; atMs < toMs; atMs += stepMs) starts.push(atMs)
    const pointsAt = new Map(points)
    const columns = (Object.keys(wanted) as Name[]).map((name) => [
      name,
      starts.map((atMs) => pointsAt.get(atMs)).map((point) => rounded(point && wanted[name](point))),
    ])
    return {
      fromMs,
      toMs,
      stepMs,
      timesMs: starts.map((atMs) => Math.min(toMs, atMs + stepMs)),
      lines: Object.fromEntries(columns) as Charts<Name>['lines'],
      marks: marks.slice(0, marksShownMax),
      hasMoreMarks: marks.length > marksShownMax,
      isRunning: system.members().some((entry) => isMeasured(entry) && entry.id === (member ?? entry.id)),
    }
  }
  return {
    charts: query(input, ({ range, member }, signal): Promise<Charts> => {
      const rangeMs = rangesMs[range]
      return chartsOf(lines, { rangeMs, member }, (toMs) => readSeries(yielding(signal), toMs, rangeMs, member))
    }),
    /** Uses a shorter range while there are too few samples to fill the chart of an hour. */
    lastHour: query(objectOf({}), async (_input, signal): Promise<Charts<LoadLineName>> => {
      const nowMs = clock.wallMs()
      const series = await readLoads(yielding(signal), nowMs, rangesMs['1h'])
      const sampledMs = nowMs - (series.points[0]?.[0] ?? nowMs)
      const rangeMs = [rangesMs['5m'], rangesMs['15m']].find((each) => each > sampledMs) ?? rangesMs['1h']
      return await chartsOf(loadLines, { rangeMs }, async () => series)
    }),
  }
}

/** Whole numbers, such as counts of jobs, stay exact. */
function rounded(value: number | undefined): number | null {
  if (value === undefined || !Number.isFinite(value)) return null
  return Number.isInteger(value) ? value : Number(value.toPrecision(3))
}
