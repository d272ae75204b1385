/**
 * A group of three processes. The youngest member sends, and is timed until its own message has been delivered to it.
 * The floor is a call from the same process to the sequencer's.
 */
import { join } from 'node:path'
import { figure } from '../harness/figure.ts'
import type { Latency } from '../harness/load.ts'
import { Remote } from '../harness/remote.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import type { GroupMethods } from './group-process.ts'

const RESILIENCES = [0, 1, 2]
const IN_FLIGHT = 256
const CALL = 'a call'

export async function measureGroups({ effort, progress, folder }: Context): Promise<SuiteResult> {
  await using stack = new AsyncDisposableStack()
  const start = async (): Promise<Remote<GroupMethods>> => {
    const script = new URL('./group-process.ts', import.meta.url)
    const member = stack.use(new Remote<GroupMethods>(script, join(folder, 'groups')))
    await member.request('join', RESILIENCES)
    return member
  }
  await (await start()).request('serve', null)
  await start()
  const sender = await start()
  const ways = new Map([[CALL, undefined], ...RESILIENCES.map((way) => [`r = ${way}`, way] as const)])
  const names = [...ways.keys()]
  for (const way of ways.values()) await sender.request('latency', { way, forMs: effort.warmUpMs })
  const rounds = await interleave(names, effort.rounds, progress, (name) =>
    sender.request('latency', { way: ways.get(name), forMs: effort.latencyMs }),
  )
  const flood = await sender.request('throughput', { way: 0, forMs: effort.throughputMs, inFlight: IN_FLIGHT })
  const value = ({ medianUs }: Latency): number => medianUs
  const rows = [
    ...names.slice(1).map((name, resilience) => {
      const floor = [CALL, resilience === 0 ? { atMost: 1.5 } : undefined] as const
      return figure(rounds, name, { what: `group of 3: send to all, ${name}`, unit: 'us', value, floor })
    }),
    { what: `group of 3: send to all, r = 0, ${IN_FLIGHT} in flight`, value: flood.callsPerSecond, unit: '/s' },
  ]
  return { rows, skipped: [], raw: { latency: Object.fromEntries(rounds), flood } }
}
