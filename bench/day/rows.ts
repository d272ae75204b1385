/** Makes the rows of a working day from its samples. What was not measured is left out. */
import { ratio, withBoundOnWorst } from '../harness/figure.ts'
import type { Rounds } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Ratio, Row } from '../harness/suite.ts'
import type { ContenderName } from './contender-process.ts'
import type { Sample } from './deployment.ts'
import { type Engine, ENGINES, type Load, type Plan, type RowPlan } from './plans.ts'

const PREVIOUS = 'the previous release'
const UNITS: Readonly<Record<RowPlan['field'], string>> = {
  perSecond: '/s',
  medianWaitMs: 'ms',
  p99WaitMs: 'ms',
  cpuMs: 'ms',
  logKb: 'KB',
  workerMb: 'MB',
  statements: '',
  rowWrites: '',
  indexEntries: '',
}

export function sampleName(load: Load, contender: string): string {
  return `${load.name}${load.hasSteps ? ' with steps' : ''}: ${contender}`
}

export function previousOf(engine: Engine): string {
  return `${PREVIOUS} on ${engine}`
}

export function rowsOf({ contenders, rows }: Plan, rounds: Rounds<Sample>): Row[] {
  const peers = contenders.filter((name) => !ENGINES.some((engine) => engine === name))
  return ENGINES.flatMap((engine) => rows.flatMap((row) => rowOf(row, engine, peers, rounds) ?? []))
}

function rowOf(plan: RowPlan, engine: Engine, names: ContenderName[], rounds: Rounds<Sample>): Row | undefined {
  const { load, field, floor, best, alsoBest } = plan
  const valuesOf = (name: string, under: Load = load, of: keyof Sample = field): number[] =>
    (rounds.get(sampleName(under, name)) ?? []).flatMap((sample) => sample[of] ?? [])
  const ours = valuesOf(engine + (plan.option ?? ''))
  if (ours.length === 0) return undefined
  const floorRatio = ({ of, bounds }: NonNullable<RowPlan['floor']>): Ratio => {
    if (of === 'ideal') return ratio('the ideal', ours, valuesOf(engine, load, 'idealPerSecond'), bounds[engine])
    if (of === 'default') return ratio('without the option', ours, valuesOf(engine), bounds[engine])
    return ratio('without steps', ours, valuesOf(engine, of), bounds[engine])
  }
  const peers = names.filter((name) => valuesOf(name).length > 0).map((name) => ratio(name, ours, valuesOf(name)))
  const previous = valuesOf(previousOf(engine))
  if (previous.length > 0) peers.push(ratio(PREVIOUS, ours, previous))
  const row: Row = {
    what: `${engine}: ${plan.what}`,
    unit: UNITS[field],
    value: median(ours),
    bound: plan.bounds?.[engine],
    ...(floor !== undefined && { floor: floorRatio(floor) }),
    peers,
  }
  return [best, alsoBest].reduce(
    (bounded, rivals) => withBoundOnWorst(bounded, rivals?.of ?? [], rivals?.bounds[engine]),
    row,
  )
}
