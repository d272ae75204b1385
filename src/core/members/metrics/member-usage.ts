/** What a member, or the whole system, did in a span of time; how such spans add up; and their compact stored form. */
import { latencyBoundsMs } from '../../../kernel/calls/call-meter.ts'
import { checked, type Schema } from '../../../kernel/schemas.ts'
import type { Reading } from './readings.ts'

export interface Usage {
  /** The part of the span that was sampled. */
  readonly sampledMs: number
  readonly cpuMs: number
  /** The largest reading. */
  readonly residentBytes: number
  /** Undefined in older stored samples. */
  readonly work: Work | undefined
}

interface Work {
  readonly calls: number
  readonly errors: number
  readonly engineWrites: number
  /** The largest reading. */
  readonly loopDelayMs: number
  readonly latency: readonly number[]
}

type Values = NonNullable<Reading['values']>

/** The stored form of `Usage`. The five fields of `work` are all present or all absent. */
export type PackedUsage = readonly [
  sampledMs: number,
  cpuMs: number,
  residentUnits: number,
  ...work: [] | [calls: number, errors: number, engineWrites: number, loopDelayUs: number, latency: Uint8Array],
]

const residentUnitBytes = 65_536
/** A bucket's count is stored in one byte, as a logarithm. That changes it by at most 5 %. */
const stepsPerDoubling = 8

export const packedUsage: Schema<PackedUsage> = checked(
  'a stored sample',
  (value): value is PackedUsage =>
    Array.isArray(value) &&
    (value.length === 3 || (value.length === 8 && value[7] instanceof Uint8Array)) &&
    value.slice(0, 7).every((part) => Number.isFinite(part)),
)

/** What a member did between two of its readings. */
export function usageBetween(before: Values, after: Values): Usage {
  const growthOf = (name: 'calls' | 'errors' | 'engineWrites' | 'cpuMs' | 'upMs'): number =>
    Math.max(0, after[name] - before[name])
  const work = {
    calls: growthOf('calls'),
    errors: growthOf('errors'),
    engineWrites: growthOf('engineWrites'),
    loopDelayMs: after.loopDelayMs,
    latency: after.latency.map((count, bucket) => Math.max(0, count - (before.latency[bucket] ?? 0))),
  }
  return { sampledMs: growthOf('upMs'), cpuMs: growthOf('cpuMs'), residentBytes: after.residentBytes, work }
}

/** Adds up two consecutive spans. */
export function inSequence(first: Usage | undefined, second: Usage): Usage {
  if (first === undefined) return second
  return {
    sampledMs: first.sampledMs + second.sampledMs,
    cpuMs: first.cpuMs + second.cpuMs,
    residentBytes: Math.max(first.residentBytes, second.residentBytes),
    work: addWork(first.work, second.work),
  }
}

/** All members in one span. CPU and memory count once for a process, however many members it has. */
export function totalOf(sampledMs: number, members: readonly (readonly [process: string, Usage])[]): Usage {
  const processes = [...new Map(members).values()]
  return {
    sampledMs,
    cpuMs: processes.reduce((sum, { cpuMs }) => sum + cpuMs, 0),
    residentBytes: processes.reduce((sum, { residentBytes }) => sum + residentBytes, 0),
    work: members.map(([, { work }]) => work).reduce(addWork, undefined),
  }
}

function addWork(left: Work | undefined, right: Work | undefined): Work | undefined {
  if (left === undefined || right === undefined) return left ?? right
  const length = Math.max(left.latency.length, right.latency.length)
  return {
    calls: left.calls + right.calls,
    errors: left.errors + right.errors,
    engineWrites: left.engineWrites + right.engineWrites,
    loopDelayMs: Math.max(left.loopDelayMs, right.loopDelayMs),
    latency: Array.from({ length }, (_, bucket) => (left.latency[bucket] ?? 0) + (right.latency[bucket] ?? 0)),
  }
}

/** The duration within which `share` of the calls were answered, interpolated in its bucket. Undefined without calls. */
export function percentileMs(latency: readonly number[], share: number): number | undefined {
  let rank = share * latency.reduce((sum, count) => sum + count, 0)
  for (const [bucket, count] of latency.entries()) {
    const boundMs = latencyBoundsMs[bucket]
    if (count > 0 && rank <= count)
      return boundMs === undefined ? latencyBoundsMs.at(-1) : boundMs * 2 ** (rank / count - 1)
    rank -= count
  }
  return undefined
}

export function pack({ sampledMs, cpuMs, residentBytes, work }: Usage): PackedUsage {
  const process = [Math.round(sampledMs), Math.round(cpuMs), Math.round(residentBytes / residentUnitBytes)] as const
  if (work === undefined) return process
  const latency = Uint8Array.from(
    work.latency.slice(0, work.latency.findLastIndex((count) => count > 0) + 1),
    (count) => (count < 1 ? 0 : Math.min(255, 1 + Math.round(Math.log2(count) * stepsPerDoubling))),
  )
  return [...process, work.calls, work.errors, work.engineWrites, Math.round(work.loopDelayMs * 1_000), latency]
}

export function unpack([sampledMs, cpuMs, residentUnits, ...rest]: PackedUsage): Usage {
  const process = { sampledMs, cpuMs, residentBytes: residentUnits * residentUnitBytes }
  if (rest.length === 0) return { ...process, work: undefined }
  const [calls, errors, engineWrites, loopDelayUs, steps] = rest
  const latency = Array.from(steps, (step) => (step === 0 ? 0 : Math.round(2 ** ((step - 1) / stepsPerDoubling))))
  return { ...process, work: { calls, errors, engineWrites, loopDelayMs: loopDelayUs / 1_000, latency } }
}
