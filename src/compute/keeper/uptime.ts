/**
 * The record of when a service had ready copies, as plain state. A service is up while at least one copy takes calls.
 *
 * The record is a list of spans, and the state since the last of them. It stays small because neighbouring spans are
 * merged. That keeps all sums, so only a span in which a reader's period begins has to be estimated.
 */
import { checked, finiteNumber, listOf, objectOf, type Schema, text } from '../../kernel/schemas.ts'
import { servingCopies, type World } from './keeper-decisions.ts'
import type { ServiceRow } from './rows.ts'

export const spansMax = 64
const keptMs = 7 * 86_400_000

/** In the order in which they are stored. `copy…Ms` are summed over copies. Failures happen at the start of a span. */
const sumNames = ['upMs', 'downMs', 'unobservedMs', 'copyReadyMs', 'copyWantedMs', 'outages', 'copyFailures'] as const

export type Uptime = Readonly<Record<(typeof sumNames)[number], number>>
type Span = readonly [fromMs: number, ...sums: number[]]

/** What the rows say of a service at one moment. */
export interface Standing {
  readonly life: string
  readonly ready: number
  readonly wanted: number
  readonly failures: number
  readonly copiesMade: number
}

export interface UptimeRecord {
  readonly spans: readonly Span[]
  /** The span that is still open. `outages` and `copyFailures` are those with which it began. */
  readonly open: Standing & Pick<Uptime, 'outages' | 'copyFailures'> & { readonly sinceMs: number }
}

const amount = finiteNumber()
const span = checked(
  'a span',
  (value): value is Span => Array.isArray(value) && value.length > sumNames.length && value.every(Number.isFinite),
)
export const uptimeRecord: Schema<UptimeRecord> = objectOf({
  spans: listOf(span, Infinity),
  open: objectOf({
    ...{ life: text(100), ready: amount, wanted: amount, failures: amount, copiesMade: amount },
    ...{ outages: amount, copyFailures: amount, sinceMs: amount },
  }),
})

export function standingOf(row: ServiceRow, world: Pick<World, 'ready'>): Standing {
  const { life, failures, copiesMade, placement } = row
  return { life, ready: servingCopies(row, world).length, wanted: placement.copies, failures, copiesMade }
}

/** Returns the same record if nothing has changed. A record begins when a copy is first ready, or first fails. */
export function recorded(record: UptimeRecord | undefined, now: Standing, atMs: number): UptimeRecord | undefined {
  if (record?.open.life !== now.life) {
    if (now.ready === 0 && now.failures === 0) return undefined
    const count = Number(now.ready === 0)
    return { spans: [], open: { ...now, sinceMs: atMs, outages: count, copyFailures: count } }
  }
  const { open } = record
  if (open.ready === now.ready && open.wanted === now.wanted && open.failures === now.failures)
    return open.copiesMade === now.copiesMade ? record : { ...record, open: { ...open, copiesMade: now.copiesMade } }
  const sinceMs = Math.max(open.sinceMs, Math.round(atMs))
  const outages = Number(open.ready > 0 && now.ready === 0)
  return {
    spans: bounded([...record.spans, closed(open, sinceMs)], sinceMs),
    open: { ...now, sinceMs, outages, copyFailures: Math.max(0, now.failures - open.failures) },
  }
}

/**
 * Brings a record up to date that no keeper has written since `watchedMs`.
 *
 * Without a keeper no copy starts, so the copies that are missing have ended since: at `changedMs` if the caller saw that,
 * and otherwise right away, which is what happens when all daemons end. If copies were started or counted as failed, a
 * keeper was at work without recording it, and the time is unobserved.
 */
export function resumed(
  record: UptimeRecord | undefined,
  now: Standing,
  { watchedMs, changedMs = 0, nowMs }: { watchedMs: number; changedMs?: number | undefined; nowMs: number },
): UptimeRecord | undefined {
  if (record?.open.life !== now.life) return recorded(record, now, nowMs)
  const { open } = record
  if (open.copiesMade === now.copiesMade && open.failures === now.failures)
    return recorded(record, now, Math.min(nowMs, Math.max(watchedMs, changedMs)))
  const fromMs = Math.max(open.sinceMs, Math.min(watchedMs, nowMs))
  const sinceMs = Math.max(fromMs, Math.round(nowMs))
  const spans = [...record.spans, closed(open, fromMs), spanOf(fromMs, { unobservedMs: sinceMs - fromMs })]
  const outages = Number(open.ready > 0 && now.ready === 0)
  return {
    spans: bounded(spans, sinceMs),
    open: { ...now, sinceMs, outages, copyFailures: Math.max(0, now.failures - open.failures) },
  }
}

/** The sums of a period that ends now. An outage that was under way at its start counts. */
export function uptimeSince(record: UptimeRecord, fromMs: number, nowMs: number): Uptime {
  const spans = [...record.spans, closed(record.open, Math.max(nowMs, record.open.sinceMs))]
  const [first, ...rest] = spans.filter((each) => each[0] >= fromMs || endOf(each) > fromMs)
  if (first === undefined) return sumsOf([fromMs])
  const share = first[0] >= fromMs ? 1 : (endOf(first) - fromMs) / (endOf(first) - first[0])
  const part = sumsOf(first, share)
  const outages = Math.max(Math.ceil(part.outages), Number(part.downMs > 0))
  const head = spanOf(fromMs, { ...part, outages, copyFailures: Math.floor(part.copyFailures) })
  return sumsOf(rest.reduce(merged, head))
}

/** When the latest series of failures began. It reaches back until the service was up, without a failure, for `calmMs`. */
export function failingSinceMs({ spans, open }: UptimeRecord, calmMs: number): number | undefined {
  let sinceMs = open.copyFailures > 0 ? open.sinceMs : undefined
  let upMs = 0
  for (const each of spans.toReversed()) {
    const sums = sumsOf(each)
    if (sinceMs !== undefined) upMs += sums.upMs + sums.unobservedMs
    if (upMs >= calmMs) break
    if (sums.copyFailures > 0) [sinceMs, upMs] = [each[0], 0]
  }
  return sinceMs
}

function closed({ sinceMs, ready, wanted, outages, copyFailures }: UptimeRecord['open'], untilMs: number): Span {
  const ms = untilMs - sinceMs
  const copies = { copyReadyMs: Math.min(ready, wanted) * ms, copyWantedMs: wanted * ms }
  return spanOf(sinceMs, { [ready > 0 ? 'upMs' : 'downMs']: ms, ...copies, outages, copyFailures })
}

/** Merges the neighbours that are shortest for their age, so that recent times stay exact longest. */
function bounded(all: readonly Span[], nowMs: number): readonly Span[] {
  const spans = all.filter((each) => endOf(each) >= nowMs - keptMs)
  while (spans.length > spansMax) {
    const costs = spans.slice(1).map((later, at) => {
      const fromMs = spans[at]?.[0] ?? 0
      return (endOf(later) - fromMs) / Math.max(1, nowMs - fromMs)
    })
    const at = costs.indexOf(Math.min(...costs))
    spans.splice(at, 2, spans.slice(at, at + 2).reduce(merged))
  }
  return spans
}

function merged([fromMs, ...sums]: Span, later: Span): Span {
  return [fromMs, ...sums.map((sum, at) => sum + (later[at + 1] ?? 0))]
}

function spanOf(fromMs: number, sums: Partial<Uptime>): Span {
  return [fromMs, ...sumNames.map((name) => sums[name] ?? 0)]
}

function sumsOf([, ...sums]: Span, share = 1): Uptime {
  return Object.fromEntries(sumNames.map((name, at) => [name, (sums[at] ?? 0) * share])) as Uptime
}

function endOf([fromMs, upMs = 0, downMs = 0, unobservedMs = 0]: Span): number {
  return fromMs + upMs + downMs + unobservedMs
}
