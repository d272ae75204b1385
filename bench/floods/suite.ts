/**
 * Suite `floods`: what honest members notice while another one, or strangers, flood the same server.
 *
 * All processes share this machine, and the question is what the server does to honest callers, not what a busy machine
 * does. So in each round the honest calls are measured four times for each attack: alone; under the attack; beside a
 * process that sends nothing and takes as much of the processor as the attacker took; and while the same attack goes to
 * another server of the machine. The bound is on the ratio of the second to the third; the other ratios are shown beside it.
 * The attacker and the process that only spins run at a lower priority of the operating system.
 * The JSON file also has the CPU time of each process, and how much the attacker sent and the server refused.
 */
import { aboveFloor } from '../harness/figure.ts'
import { canObserve, cpuMs } from '../harness/processes.ts'
import { Remote } from '../harness/remote.ts'
import type { Rounds } from '../harness/rounds.ts'
import { pick } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Context, Row, Suite, SuiteResult } from '../harness/suite.ts'
import type { AttackerMethods, Target } from './attacker-process.ts'
import { type Attack, attacks } from './attacks.ts'
import { type ServerName, servers } from './flooded-service.ts'
import type { HonestLatency, HonestMethods } from './honest-process.ts'
import type { ServerArgument, ServerMethods } from './server-process.ts'

const P99_RATIO_BOUND = { atMost: 8, goal: 3 }

interface Measured extends HonestLatency {
  /** Shares of one core. */
  readonly server: number
  readonly attacker: number
}

interface Sample {
  readonly alone: Measured
  readonly attacked: Measured
  readonly beside: Measured
  readonly neighbour: Measured
  /** Calls, items or connections of the attacker meanwhile. */
  readonly attacks: number
  readonly refused: number
}

interface Processes {
  readonly server: Remote<ServerMethods>
  readonly honest: Remote<HonestMethods>
  readonly attacker: Remote<AttackerMethods>
  readonly target: Target
  readonly neighbour: Target
}

export const floodsSuite: Suite = {
  name: 'floods',
  about: "honest calls' p99 while others drip, call, stream, forge and send garbage without end",
  run,
}

async function run(context: Context): Promise<SuiteResult> {
  if (!canObserve) return { rows: [], skipped: ['floods: the server’s socket can only be found on Linux'], raw: null }
  const home = context.folder
  const start = (name: ServerName): Remote<ServerMethods> =>
    new Remote(new URL('./server-process.ts', import.meta.url), { home, name } satisfies ServerArgument)
  await using server = start(servers[0])
  const target = { name: servers[0], address: await server.request('ready', null) }
  await using other = start(servers[1])
  const neighbour = { name: servers[1], address: await other.request('ready', null) }
  await using honest = new Remote<HonestMethods>(new URL('./honest-process.ts', import.meta.url), home)
  await using attacker = new Remote<AttackerMethods>(new URL('./attacker-process.ts', import.meta.url), home)
  await honest.request('latency', { durationMs: context.effort.warmUpMs })
  const processes = { server, honest, attacker, target, neighbour }
  const results = new Map<string, Sample[]>(attacks.map((attack) => [attack, []]))
  for (let round = 1; round <= context.effort.rounds; round++) {
    for (const attack of attacks) {
      context.progress.say(`round ${round}/${context.effort.rounds} ${attack}`)
      results.get(attack)?.push(await sample(attack, context.effort.throughputMs, processes))
    }
  }
  return { rows: attacks.flatMap((attack) => rowsOf(results, attack)), skipped: [], raw: Object.fromEntries(results) }
}

async function sample(attack: Attack, durationMs: number, processes: Processes): Promise<Sample> {
  const { server, attacker, target, neighbour } = processes
  const alone = await measured(durationMs, processes)
  const before = await server.request('refused', null)
  await attacker.request('begin', { attack, target })
  const attacked = await measured(durationMs, processes)
  const done = await attacker.request('end', null)
  const refused = (await server.request('refused', null)) - before
  await attacker.request('spin', { share: attacked.attacker })
  const beside = await measured(durationMs, processes)
  await attacker.request('end', null)
  await attacker.request('begin', { attack, target: neighbour })
  const away = await measured(durationMs, processes)
  await attacker.request('end', null)
  return { alone, attacked, beside, neighbour: away, attacks: done, refused }
}

async function measured(durationMs: number, { server, honest, attacker }: Processes): Promise<Measured> {
  const startedAt = performance.now()
  const [serverMs, attackerMs] = [cpuMs(server.pid), cpuMs(attacker.pid)]
  const latency = await honest.request('latency', { durationMs })
  const tookMs = performance.now() - startedAt
  return {
    ...latency,
    server: (cpuMs(server.pid) - serverMs) / tookMs,
    attacker: (cpuMs(attacker.pid) - attackerMs) / tookMs,
  }
}

function rowsOf(results: Rounds<Sample>, attack: Attack): Row[] {
  const figure = (what: string, unit: string, value: (sample: Sample) => number): Row => ({
    what: `${attack}: ${what}`,
    value: median(pick(results, attack, value)),
    unit,
  })
  const p99Us = (when: 'attacked' | 'beside'): number[] => pick(results, attack, (one) => one[when].p99Us)
  return [
    aboveFloor(`${attack}: honest calls' p99`, 'us', p99Us('attacked'), {
      name: 'beside an equally busy process',
      values: p99Us('beside'),
      bound: P99_RATIO_BOUND,
    }),
    figure('p99, flooded / neighbour flooded', 'x', (one) => one.attacked.p99Us / one.neighbour.p99Us),
    figure('p99, flooded / alone', 'x', (one) => one.attacked.p99Us / one.alone.p99Us),
    figure('median, flooded / alone', 'x', (one) => one.attacked.medianUs / one.alone.medianUs),
    { ...figure('honest calls that failed', '', (one) => one.attacked.failed), bound: { atMost: 0 } },
  ]
}
