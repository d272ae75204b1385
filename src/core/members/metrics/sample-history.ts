/**
 * The stored samples: a week of them, coarser with age.
 *
 * Each tier has three rows for each of its steps: the system's total, the detail by member, and the load, which older
 * steps lack. Rows are written once and kept small, because both engines keep a log of recent
 * writes, and SQLite's holds several days of these. So the detail, or the flows of the load, are left out of a step where
 * they are too large: the more members or queues a system has, the coarser is the history of each.
 */
import { encode } from '../../../base/codec/codec.ts'
import { sortableNumber } from '../../../base/sortable-number.ts'
import { checked, type Schema } from '../../../kernel/schemas.ts'
import { type Engine, type Entry, type Operation, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { valueOf } from '../../store/row-formats.ts'
import { addLoads, type Load, packedLoad, packLoad, unpackLoad } from './load.ts'
import { inSequence, pack, type PackedUsage, packedUsage, unpack, type Usage } from './member-usage.ts'

export interface Tier {
  readonly stepMs: number
  readonly keptMs: number
  readonly detailBytesMax: number
}

const hourMs = 3_600_000
export const sampleEveryMs = 10_000
export const historyKeptMs = 7 * 24 * hourMs
const finest: Tier = { stepMs: sampleEveryMs, keptMs: hourMs, detailBytesMax: 640 }
const middle: Tier = { stepMs: 60_000, keptMs: 6 * hourMs, detailBytesMax: 2_400 }
const coarsest: Tier = { stepMs: 600_000, keptMs: historyKeptMs, detailBytesMax: 14_000 }
const tiers: readonly Tier[] = [finest, middle, coarsest]
/** Total and detail of so many steps can be deleted in one transaction. */
const rowsPerPage = operationsPerTransactionMax / 2

export interface Sample {
  /** The start of its step, in milliseconds since 1970. */
  readonly atMs: number
  readonly total: Usage
  /** By the member's name, so that a member that starts again continues its history. */
  readonly members: ReadonlyMap<string, Usage>
  /** Missing in older samples. */
  readonly load?: Load | undefined
}

export interface Series<Point = Usage> {
  readonly stepMs: number
  /** Oldest first. A step in which nothing was sampled is missing. */
  readonly points: readonly (readonly [atMs: number, Point])[]
}

type Lister = Pick<Engine, 'list'>
type Part = 'total' | 'detail' | 'load'
type Detail = readonly (readonly [name: string, ...PackedUsage])[]

/** Only its outline: a reader checks the members that it uses. */
const detailRow: Schema<readonly (readonly unknown[])[]> = checked(
  'a list of members',
  (value): value is unknown[][] => Array.isArray(value) && value.every((each) => Array.isArray(each)),
)

/** One quantity of the history: where it is stored, and how its steps add up. */
interface Column<Point> {
  readonly part: Part
  read(entry: Entry): Point | undefined
  add(first: Point | undefined, second: Point): Point
}

const totals: Column<Usage> = { part: 'total', read: totalIn, add: inSequence }
const loads: Column<Load> = { part: 'load', read: loadIn, add: addLoads }

/** Turns samples into rows. It gathers the open step of each coarser tier in memory, and writes it when the next begins. */
export class HistoryWriter {
  readonly #open = new Map<Tier, Sample>()

  /** Continues where the last writer stopped: its open steps are gathered again from the rows of the finer tiers. */
  static async resume(engine: Engine): Promise<HistoryWriter> {
    const writer = new HistoryWriter()
    for (const [finer, tier] of [[finest, middle] as const, [middle, coarsest] as const]) {
      const points = await readPoints(engine, totals, finer, 0)
      const fromMs = startOf(tier, points.at(-1)?.[0] ?? 0)
      const loadsAt = new Map(await readPoints(engine, loads, finer, fromMs))
      for (const [atMs, total] of points.filter(([each]) => each >= fromMs)) {
        const detail = valueOf(detailRow, await engine.get(keyOf('detail', finer, atMs))) ?? []
        writer.#gather(tier, { atMs, total, members: new Map(detail.flatMap(memberOf)), load: loadsAt.get(atMs) })
      }
    }
    return writer
  }

  /** The writes for a sample, to be committed together. */
  add(sample: Sample): readonly Operation[] {
    const writes = putsOf(finest, sample)
    let closed: Sample | undefined = sample
    for (const tier of [middle, coarsest]) {
      closed = closed && this.#gather(tier, closed)
      if (closed !== undefined) writes.push(...putsOf(tier, closed))
    }
    return writes
  }

  /** Returns the step that this sample has closed, if any. */
  #gather(tier: Tier, sample: Sample): Sample | undefined {
    const atMs = startOf(tier, sample.atMs)
    const open = this.#open.get(tier)
    const same = open?.atMs === atMs ? open : undefined
    const members = new Map(same?.members)
    for (const [name, usage] of sample.members) members.set(name, inSequence(members.get(name), usage))
    const load = sample.load === undefined ? same?.load : addLoads(same?.load, sample.load)
    this.#open.set(tier, { atMs, total: inSequence(same?.total, sample.total), members, load })
    return same === undefined ? open : undefined
  }
}

/**
 * The last `rangeMs` of the system or of one member, in the finest steps that are kept for so long and have the detail.
 * @throws CardumenError what the engine throws.
 */
export async function readSeries(engine: Lister, nowMs: number, rangeMs: number, member?: string): Promise<Series> {
  const tier = await tierFor(engine, nowMs, rangeMs, member)
  const column: Column<Usage> =
    member === undefined ? totals : { ...totals, part: 'detail', read: (entry) => memberIn(entry, member) }
  return await seriesOf(engine, column, tier, nowMs - rangeMs)
}

/**
 * The load of the last `rangeMs`, in the finest steps that are kept for so long. With `needsFlows`, most of them must have those.
 * @throws CardumenError what the engine throws.
 */
export async function readLoads(
  engine: Lister,
  nowMs: number,
  rangeMs: number,
  needsFlows = false,
): Promise<Series<Load>> {
  for (const tier of [finest, middle].filter(({ keptMs }) => keptMs >= rangeMs)) {
    const series = await seriesOf(engine, loads, tier, nowMs - rangeMs)
    const surplusMs = series.points.reduce((sum, [, { flowsMs, sampledMs }]) => sum + 2 * flowsMs - sampledMs, 0)
    if (!needsFlows || surplusMs >= 0) return series
  }
  return await seriesOf(engine, loads, coarsest, nowMs - rangeMs)
}

async function seriesOf<Point>(
  engine: Lister,
  column: Column<Point>,
  tier: Tier,
  sinceMs: number,
): Promise<Series<Point>> {
  const points = new Map<number, Point>()
  let fromMs = startOf(tier, sinceMs)
  // The steps that are still open have rows only in the finer tiers.
  for (const source of tiers.slice(0, tiers.indexOf(tier) + 1).toReversed())
    for (const [atMs, point] of await readPoints(engine, column, source, fromMs)) {
      points.set(startOf(tier, atMs), column.add(points.get(startOf(tier, atMs)), point))
      fromMs = atMs + source.stepMs
    }
  return { stepMs: tier.stepMs, points: [...points] }
}

/** When the newest sample ended; 0 if there is none. */
export async function lastSampledMs(engine: Engine): Promise<number> {
  const last = (await readPoints(engine, totals, finest, 0)).at(-1)
  return last === undefined ? 0 : last[0] + finest.stepMs
}

/** Deletes the steps that their tiers no longer keep. */
export async function expireSamples(engine: Engine, nowMs: number): Promise<void> {
  // An older system may have loads whose other rows are gone, so loads are listed by themselves.
  for (const tier of tiers)
    for (const parts of [['total', 'detail'], ['load']] as const)
      for await (const page of pagesFrom(engine, parts[0], tier, 0)) {
        const expired = page.map(timeOf).filter((atMs) => atMs + tier.stepMs < nowMs - tier.keptMs)
        const keys = expired.flatMap((atMs) => parts.map((part) => keyOf(part, tier, atMs)))
        if (keys.length > 0) await engine.transact({ then: keys.map((key) => ({ kind: 'delete', key })) })
        if (expired.length < page.length) break
      }
}

async function tierFor(engine: Lister, nowMs: number, rangeMs: number, member: string | undefined): Promise<Tier> {
  for (const tier of [finest, middle])
    if (tier.keptMs >= rangeMs && (member === undefined || (await hasDetail(engine, tier, nowMs - rangeMs))))
      return tier
  return coarsest
}

/** Whether most steps since `fromMs` have their detail. It is missing where the system had too many members. */
async function hasDetail(engine: Lister, tier: Tier, fromMs: number): Promise<boolean> {
  const counts = { total: 0, detail: 0 }
  for (const part of ['total', 'detail'] as const)
    for await (const page of pagesFrom(engine, part, tier, fromMs)) counts[part] += page.length
  return counts.detail * 2 >= counts.total
}

async function readPoints<Point>(
  engine: Lister,
  column: Column<Point>,
  tier: Tier,
  fromMs: number,
): Promise<Series<Point>['points']> {
  const points: [number, Point][] = []
  for await (const page of pagesFrom(engine, column.part, tier, fromMs))
    for (const entry of page) {
      const point = column.read(entry)
      if (point !== undefined && Number.isFinite(timeOf(entry))) points.push([timeOf(entry), point])
    }
  return points
}

function totalIn(entry: Entry): Usage | undefined {
  const packed = valueOf(packedUsage, entry)
  return packed && unpack(packed)
}

function loadIn(entry: Entry): Load | undefined {
  const packed = valueOf(packedLoad, entry)
  return packed && unpackLoad(packed)
}

function memberIn(entry: Entry, member: string): Usage | undefined {
  return memberOf(valueOf(detailRow, entry)?.find(([name]) => name === member) ?? [])[0]?.[1]
}

function memberOf([name, ...rest]: readonly unknown[]): readonly (readonly [string, Usage])[] {
  const result = packedUsage['~standard'].validate(rest)
  return typeof name === 'string' && 'value' in result ? [[name, unpack(result.value)]] : []
}

async function* pagesFrom(engine: Lister, part: Part, tier: Tier, fromMs: number): AsyncGenerator<readonly Entry[]> {
  for (let after: string | undefined = keyOf(part, tier, fromMs - 1); after !== undefined;) {
    const { entries, more } = await engine.list(prefixOf(part, tier), { after, entriesMax: rowsPerPage })
    yield entries
    after = more ? entries.at(-1)?.key : undefined
  }
}

function putsOf(tier: Tier, { atMs, total, members, load }: Sample): Operation[] {
  const puts: Operation[] = [{ kind: 'put', key: keyOf('total', tier, atMs), value: encode(pack(total)) }]
  let detail: Detail = [...members]
    .toSorted(([, left], [, right]) => right.cpuMs - left.cpuMs)
    .map(([name, usage]) => [name, ...pack(usage)] as const)
  let value = encode(detail)
  // No other tier can stand in for the coarsest, so it keeps the members that used the most CPU.
  while (tier === coarsest && value.length > tier.detailBytesMax) {
    detail = detail.slice(0, Math.floor(detail.length * Math.min(0.95, tier.detailBytesMax / value.length)))
    value = encode(detail)
  }
  if (value.length <= tier.detailBytesMax) puts.push({ kind: 'put', key: keyOf('detail', tier, atMs), value })
  if (load !== undefined) puts.push({ kind: 'put', key: keyOf('load', tier, atMs), value: loadRowOf(tier, load) })
  return puts
}

/** The coarsest tier keeps the busiest flows, and the others all or none. */
function loadRowOf(tier: Tier, load: Load): Uint8Array {
  const bytesMax = tier.detailBytesMax / 2
  let value = encode(packLoad(load, Infinity))
  for (let count = load.flows.size; value.length > bytesMax;) {
    count = tier === coarsest ? Math.floor(count * Math.min(0.95, bytesMax / value.length)) : 0
    value = encode(packLoad(load, count))
  }
  return value
}

function startOf({ stepMs }: Tier, atMs: number): number {
  return Math.floor(atMs / stepMs) * stepMs
}

function prefixOf(part: Part, { stepMs }: Tier): string {
  return `metrics/${part}/${stepMs / 1_000}/`
}

function keyOf(part: Part, tier: Tier, atMs: number): string {
  return prefixOf(part, tier) + sortableNumber(atMs)
}

function timeOf({ key }: Entry): number {
  return Number(key.slice(key.lastIndexOf('/') + 1))
}
