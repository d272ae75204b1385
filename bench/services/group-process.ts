/** A member of three groups, one for each resilience, that also serves and makes a plain call. */
import { z } from 'zod'
import { defineService, join, type JoinedGroup } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'
import { afterLeadIn, type Latency, measureLatency, measureThroughput, type Throughput } from '../harness/load.ts'

/** A resilience, or undefined for a call to the oldest member. */
type Way = number | undefined

export type GroupMethods = {
  join(resiliences: readonly number[]): Promise<void>
  serve(nothing: null): Promise<void>
  latency(load: { way: Way; forMs: number }): Promise<Latency>
  throughput(load: { way: Way; forMs: number; inFlight: number }): Promise<Throughput>
}

const Echo = defineService('echo', { echo: { input: z.number(), output: z.number() } })
const system = await join({ home: childArgument<string>() })
const client = system.open(Echo)
const groups = new Map<Way, JoinedGroup<number>>()
const noCpu = (): Promise<number> => Promise.resolve(0)

function senderOf(way: Way): () => Promise<unknown> {
  const group = groups.get(way)
  return group === undefined ? () => client.echo(1) : () => group.send(1)
}

const methods: GroupMethods = {
  async join(resiliences) {
    for (const resilience of resiliences) {
      const options = { resilience, timeLimitMs: 60_000, onMessage: () => undefined }
      groups.set(resilience, await system.group<number>(`/groups/r${resilience}`).join(options))
    }
  },
  serve: async () => void (await system.serve(Echo, { echo: (number) => number }, { name: 'echo' })),
  latency: ({ way, forMs }) => afterLeadIn(forMs, (ms) => measureLatency(senderOf(way), ms, noCpu)),
  throughput: ({ way, forMs, inFlight }) =>
    afterLeadIn(forMs, (ms) => measureThroughput(senderOf(way), inFlight, ms, noCpu)),
}

answer(methods, () => system.close())
