/**
 * What checking a capability costs a call: CPU time of both processes, beside the same call checked by its port alone.
 *
 * The capability has been verified before, and is narrowed by a right, an operation and an expiry, of which the
 * last is checked in every call. Both ways share one pair of processes and one link and take turns of a fraction of
 * a second, since the difference is smaller than what two equal processes differ by. What a first use costs in a call
 * is reported without a bound: the callers' side of it is larger than the noise, the servers' side is measured alone in
 * `first-use.ts`.
 */
import { aboveFloor } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import type { Context, Row } from '../harness/suite.ts'
import type { CheckedClientMethods, Comparison } from './checked-client-process.ts'
import type { Part } from './part.ts'

const ROUNDS = 15
const IN_FLIGHT = [1, 64] as const
const CPU_RATIO_BOUND = { atMost: 1.3, goal: 1.1 }
const CHAINS = [1, 4, 16] as const
const CHAINS_COUNT = 1_000

export async function measureCheckedCalls(context: Context, home: string): Promise<Part> {
  const { effort, progress } = context
  progress.say('starting client and server')
  await using client = new Remote<CheckedClientMethods>(new URL('./checked-client-process.ts', import.meta.url), home)
  await client.request('ready', null)
  const comparisons = new Map<number, Comparison[]>(IN_FLIGHT.map((inFlight) => [inFlight, []]))
  for (const inFlight of IN_FLIGHT) await client.request('compare', { inFlight, durationMs: effort.warmUpMs })
  for (let round = 1; round <= ROUNDS; round++) {
    for (const inFlight of IN_FLIGHT) {
      progress.say(`round ${round}/${ROUNDS}, ${inFlight} in flight`)
      const durationMs = effort.throughputMs
      comparisons.get(inFlight)?.push(await client.request('compare', { inFlight, durationMs }))
    }
  }
  const firstUses: { caveats: number; us: number }[] = []
  for (const caveats of CHAINS) {
    progress.say(`first uses of ${caveats} caveats`)
    firstUses.push({ caveats, us: await client.request('firstUse', { caveats, count: CHAINS_COUNT }) })
  }
  return {
    rows: [...[...comparisons].map(([inFlight, rounds]) => rowOf(inFlight, rounds)), ...firstUses.map(firstUseRow)],
    raw: { comparisons: Object.fromEntries(comparisons), firstUses },
  }
}

function rowOf(inFlight: number, rounds: readonly Comparison[]): Row {
  const checked = rounds.map((round) => round.checkedCpuUsPerCall)
  const bare = rounds.map((round) => round.bareCpuUsPerCall)
  const floor = { name: 'a check of the port alone', values: bare, bound: CPU_RATIO_BOUND }
  return aboveFloor(`CPU per call with a verified capability, ${inFlight} in flight`, 'us', checked, floor)
}

function firstUseRow({ caveats, us }: { readonly caveats: number; readonly us: number }): Row {
  return { what: `extra cost of a first call, ${caveats} caveats: CPU of both sides`, value: us, unit: 'us' }
}
