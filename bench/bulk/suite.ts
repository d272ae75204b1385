/**
 * Suite `bulk`: large messages, and small calls while large messages flow.
 *
 * The floor stores a message until it is complete and then sends it back, over the same socket as its small calls, so
 * a small call waits behind a large message. Ours sends large messages in cells between which small calls pass, and
 * must keep both its speed and their p99 with the same setting.
 * Ours runs twice: with `--expose-gc`, which makes a program collect garbage as a daemon does, and without flags.
 */
import type { Transport } from '../calls/contender.ts'
import { type Entrant, FLOORS, OURS } from '../calls/entrants.ts'
import { type Client, withPairs } from '../calls/pairs.ts'
import { figure } from '../harness/figure.ts'
import { interleave, type Rounds } from '../harness/rounds.ts'
import { type Bound, type Context, inParts, type Row, type Suite, type SuiteResult } from '../harness/suite.ts'

const MIB = 2 ** 20
const ECHO_BYTES = MIB
const FLOW_BYTES = 64 * MIB

const ECHO_RATIO_BOUND = { atLeast: 0.75, goal: 0.85 }
const UNFLAGGED_ECHO_RATIO_BOUND: Readonly<Record<Transport, Bound>> = {
  unix: { atLeast: 0.33, goal: 0.6 },
  tcp: { atLeast: 0.33, goal: 0.4 },
}
const SMALL_P99_RATIO_MAX: Readonly<Record<Transport, number>> = { unix: 3, tcp: 5 }

interface Flow {
  readonly idleP99Us: number
  readonly p99Us: number
  readonly bulkMibPerSecond: number
}

export const bulkSuite: Suite = inParts(
  'bulk',
  '1 MiB echoes beside the floor; small calls while 64 MiB messages flow',
  {
    unix: (context) => measure(context, 'unix'),
    tcp: (context) => measure(context, 'tcp'),
  },
)

async function measure(context: Context, transport: Transport): Promise<SuiteResult> {
  const { effort, progress } = context
  const entrants = [...FLOORS, ...OURS.map(withGc), ...(effort.isQuick ? [] : OURS)].filter(
    (one) => one.transport === transport,
  )
  const names = entrants.map((entrant) => entrant.name)
  const [floor = '', ours = '', unflagged] = names
  return withPairs(entrants, context, undefined, async (client) => {
    const echo = (name: string, durationMs: number): Promise<number> =>
      client(name).request('bulk', { durationMs, sizeBytes: ECHO_BYTES })
    for (const name of names) {
      progress.say(`warming up ${name}`)
      await echo(name, effort.warmUpMs)
    }
    const echoes = await interleave(names, effort.rounds, progress, (name) => echo(name, effort.throughputMs))
    const echoRow = (name: string, how: string, bound: Bound): Row =>
      figure(echoes, name, {
        what: `1 MiB echo, ${how}`,
        unit: 'MiB/s',
        value: (rate) => rate,
        floor: [floor, bound],
      })
    const rows = [echoRow(ours, 'with --expose-gc', ECHO_RATIO_BOUND)]
    const raw = { echoes: Object.fromEntries(echoes) }
    if (unflagged === undefined) return { rows, skipped: [], raw }

    for (const name of names) await client(name).request('latency', { durationMs: effort.warmUpMs / 2 })
    const flows = await interleave(names, effort.rounds, progress, (name) => flowOf(client(name), effort.throughputMs))
    rows.push(
      echoRow(unflagged, 'without flags', UNFLAGGED_ECHO_RATIO_BOUND[transport]),
      figure(flows, unflagged, {
        what: '64 MiB echo next to small calls',
        unit: 'MiB/s',
        value: (flow) => flow.bulkMibPerSecond,
        floor,
      }),
      figure(flows, unflagged, {
        what: 'small calls next to 64 MiB messages, p99',
        unit: 'us',
        value: (flow) => flow.p99Us,
        floor,
      }),
      slowdownRow(flows, unflagged, 'without flags', transport),
      slowdownRow(flows, ours, 'with --expose-gc', transport),
    )
    return { rows, skipped: [], raw: { ...raw, flows: Object.fromEntries(flows) } }
  })
}

function withGc(entrant: Entrant): Entrant {
  const NODE_OPTIONS = `${process.env['NODE_OPTIONS'] ?? ''} --expose-gc`
  return { ...entrant, name: `${entrant.name} with --expose-gc`, environment: { NODE_OPTIONS } }
}

async function flowOf(client: Client, durationMs: number): Promise<Flow> {
  const idle = await client.request('latency', { durationMs: durationMs / 2 })
  const flow = await client.request('latencyUnderBulk', { durationMs, sizeBytes: FLOW_BYTES })
  return { ...flow, idleP99Us: idle.p99Us }
}

function slowdownRow(flows: Rounds<Flow>, name: string, how: string, transport: Transport): Row {
  return figure(flows, name, {
    what: `that p99 compared with an idle link, ${how}`,
    unit: 'x',
    value: (flow) => flow.p99Us / flow.idleP99Us,
    bound: { atMost: SMALL_P99_RATIO_MAX[transport] },
  })
}
