/**
 * A process that has the engine open and writes or reads on request.
 *
 * It measures itself: how long each put took, and how late a timer of its main thread came meanwhile. It decides
 * nothing and compares nothing; the suite does.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { answer, childArgument } from '../harness/answer.ts'
import { loadAdapter } from '../harness/adapter.ts'
import { monotonicMs } from '../harness/monotonic.ts'
import { cpuHereUs, type Latency, measureLatency } from '../harness/load.ts'
import { percentile, sorted } from '../harness/statistics.ts'
import { type EngineAdapter, type Keys, REWRITTEN_KEYS, VALUE_BYTES } from './bench-engine.ts'

const FILL_IN_FLIGHT = 1_024
const LATE_TIMER_MS = 1

export interface EngineArgument {
  readonly module: string
  readonly folder: string
  readonly address?: string | undefined
  /** Tells this process's keys from another's. */
  readonly writer: number
}

export interface Puts {
  readonly puts: number
  readonly putsPerSecond: number
  readonly p50Us: number
  readonly p99Us: number
  readonly maxMs: number
  /** How late a timer of the main thread came meanwhile, p99.9. */
  readonly lateP999Ms: number
}

export type EngineMethods = {
  ready(argument: null): boolean
  /** Keeps `inFlight` puts in flight for `durationMs`, from `startAtMs` of the system's clock on. */
  puts(argument: { inFlight: number; durationMs: number; startAtMs: number; keys?: Keys }): Promise<Puts>
  fill(argument: { puts: number; keys: Keys }): Promise<void>
  cpuUs(argument: null): number
  reads(argument: { durationMs: number }): Promise<Latency>
  /** Puts a key once; resolves to the times of start and end, by the machine's monotonic clock. */
  touch(argument: { key: string }): Promise<readonly [number, number]>
  /** Puts a key that is deleted when this process dies. */
  hold(argument: { key: string }): Promise<void>
  /** Replaces the earlier watches. */
  follow(argument: { prefixes: readonly string[] }): void
  /** When the next change of a followed key was seen, by the same clock. Ask before it happens. */
  seen(argument: { key: string }): Promise<number>
}

const { module, folder, address, writer } = childArgument<EngineArgument>()
const engine = await (await loadAdapter<EngineAdapter>(new URL(module))).open(folder, address)
let next = 0
const watches: AbortController[] = []
/** One for each request that waits. */
const awaited = new Map<string, (atMs: number) => void>()

const methods: EngineMethods = {
  ready: () => true,
  puts: async ({ inFlight, durationMs, startAtMs, keys = REWRITTEN_KEYS }) => {
    await delay(Math.max(0, startAtMs - Date.now()))
    return measurePuts(inFlight, durationMs, keys)
  },
  fill: async ({ puts, keys }) => {
    let left = puts
    const loop = async (): Promise<void> => {
      while (left-- > 0) await putNext(keys)
    }
    await Promise.all(Array.from({ length: FILL_IN_FLIGHT }, loop))
  },
  cpuUs: cpuHereUs,
  reads: async ({ durationMs }) => {
    const key = keyOf(0)
    await engine.put(key, new Uint8Array(VALUE_BYTES))
    return measureLatency(
      () => present(key),
      durationMs,
      async () => 0,
    )
  },
  touch: async ({ key }) => {
    const atMs = monotonicMs()
    await engine.put(key, Buffer.alloc(VALUE_BYTES, next++ % 256))
    return [atMs, monotonicMs()]
  },
  hold: async ({ key }) => {
    if (engine.hold === undefined) throw new Error('this engine has no leases')
    await engine.hold(key)
  },
  follow: ({ prefixes }) => {
    if (engine.follow === undefined) throw new Error('this engine has no watch')
    for (const watch of watches.splice(0)) watch.abort()
    for (const prefix of prefixes) {
      const watch = new AbortController()
      watches.push(watch)
      engine.follow(prefix, onChange, watch.signal)
    }
  },
  seen: ({ key }) => new Promise((resolve) => awaited.set(key, resolve)),
}

answer(methods, () => engine.close())

function onChange(key: string): void {
  awaited.get(key)?.(monotonicMs())
  awaited.delete(key)
}

function putNext({ first, count }: Keys): Promise<unknown> {
  return engine.put(keyOf(first + (next++ % count)), Buffer.alloc(VALUE_BYTES, next % 256))
}

async function measurePuts(inFlight: number, durationMs: number, keys: Keys): Promise<Puts> {
  const waitsUs: number[] = []
  const lateness = watchLateness()
  const start = performance.now()
  const end = start + durationMs
  const loop = async (): Promise<void> => {
    for (let before = performance.now(); before < end;) {
      await putNext(keys)
      const after = performance.now()
      waitsUs.push((after - before) * 1000)
      before = after
    }
  }
  await Promise.all(Array.from({ length: inFlight }, loop))
  const elapsedS = (performance.now() - start) / 1000
  const lateP999Ms = percentile(sorted(lateness()), 0.999)
  const ascending = sorted(waitsUs)
  return {
    puts: waitsUs.length,
    putsPerSecond: waitsUs.length / elapsedS,
    p50Us: percentile(ascending, 0.5),
    p99Us: percentile(ascending, 0.99),
    maxMs: percentile(ascending, 1) / 1000,
    lateP999Ms,
  }
}

/** Sets a timer repeatedly. The returned function stops it and returns each delay, in milliseconds. */
function watchLateness(): () => number[] {
  const late: number[] = []
  let armedAt = performance.now()
  const timer = setInterval(() => {
    const now = performance.now()
    late.push(Math.max(0, now - armedAt - LATE_TIMER_MS))
    armedAt = now
  }, LATE_TIMER_MS)
  return () => {
    clearInterval(timer)
    late.push(Math.max(0, performance.now() - armedAt - LATE_TIMER_MS))
    return late
  }
}

async function present(key: string): Promise<void> {
  if ((await engine.get(key)) === undefined) throw new Error('a key that was put is missing')
}

function keyOf(index: number): string {
  return `bench/${writer}/${index}`
}
