/** What each contender's process answers: it starts two-step functions, awaits their results, and measures that. */
import { type Latency, measureLatency, measureThroughput, type Throughput } from '../harness/load.ts'

export type ContenderMethods = {
  latency(argument: { durationMs: number }): Promise<Latency>
  throughput(argument: { durationMs: number; inFlight: number }): Promise<Throughput>
}

/** @param run - runs a function under a new key; each of its two steps adds 1. */
export function contenderMethods(run: (key: string, input: number) => Promise<unknown>): ContenderMethods {
  let next = 0
  const call = async (): Promise<void> => {
    const input = next++
    const result = await run(`${process.pid}-${String(input).padStart(9, '0')}`, input)
    if (result !== input + 2) throw new Error(`${input} + 2 came back as ${JSON.stringify(result)}`)
  }
  const noCpu = (): Promise<number> => Promise.resolve(0)
  return {
    latency: ({ durationMs }) => measureLatency(call, durationMs, noCpu),
    throughput: ({ durationMs, inFlight }) => measureThroughput(call, inFlight, durationMs, noCpu),
  }
}
