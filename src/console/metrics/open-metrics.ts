/** Writes the members' readings and the state of the system in OpenMetrics 1.0, or in the classic text format of Prometheus. */
import { latencyBoundsMs } from '../../kernel/calls/call-meter.ts'
import { callDuration, quantities } from '../../core/members/metrics/client.ts'
import type { Reading } from '../../core/members/metrics/inspect.ts'
import { runFamilies } from './run-families.ts'
import { type SystemFacts, systemFamilies } from './system-families.ts'
import { redacted } from '../../base/safe-text.ts'

export const contentTypes = {
  open: 'application/openmetrics-text; version=1.0.0; charset=utf-8',
  classic: 'text/plain; version=0.0.4; charset=utf-8',
}

type Format = keyof typeof contentTypes

/** In the classic format, a family has the name of its samples. */
const classicSuffixes: Readonly<Record<string, string>> = { counter: '_total', info: '_info' }

type Sample = readonly [suffix: string, value: number | undefined, labels?: Readonly<Record<string, string>>]

interface Family {
  readonly name: string
  readonly type: 'gauge' | 'counter' | 'info' | 'histogram'
  readonly unit?: string | undefined
  readonly help: string
  /** A sample without a value is left out. */
  samplesOf(values: Reading['values']): readonly Sample[]
}

const families: readonly Family[] = [
  {
    name: 'cardumen_member_up',
    type: 'gauge',
    help: 'Whether the member answered this request; 0 also for a daemon that has died.',
    samplesOf: (values) => [['', values === undefined ? 0 : 1]],
  },
  {
    name: 'cardumen_member',
    type: 'info',
    help: 'The version of Cardumen that the member runs.',
    samplesOf: (values) => (values === undefined ? [] : [['_info', 1, { version: values.version }]]),
  },
  ...quantities.map(
    ({ name, type, unit, help, valueOf }): Family => ({
      name: nameOf(name, unit),
      type,
      unit,
      help,
      samplesOf: (values) => [[type === 'counter' ? '_total' : '', values && valueOf(values)]],
    }),
  ),
  {
    name: nameOf(callDuration.name, 'seconds'),
    type: 'histogram',
    unit: 'seconds',
    help: callDuration.help,
    samplesOf: histogramOf,
  },
  ...runFamilies,
]

/** A daemon that has died counts as a member that does not answer. */
export function metricsTextOf(readings: readonly Reading[], facts: SystemFacts, format: Format): string {
  const dead = facts.deaths.filter(
    ({ member, isDaemon }) => isDaemon && !readings.some(({ entry }) => entry.id === member),
  )
  const members = [
    ...readings.map(({ entry, values }) => ({ member: entry.id, host: entry.host, values })),
    ...dead.map(({ member, host }) => ({ member, host, values: undefined })),
  ]
  const lines: string[] = []
  const write = ({ name, type, unit, help }: Omit<Family, 'samplesOf'>, samples: readonly Sample[]): void => {
    const isClassic = format === 'classic'
    const whole = isClassic ? name + (classicSuffixes[type] ?? '') : name
    lines.push(`# TYPE ${whole} ${isClassic && type === 'info' ? 'gauge' : type}`)
    if (unit !== undefined && !isClassic) lines.push(`# UNIT ${name} ${unit}`)
    lines.push(`# HELP ${whole} ${isClassic ? help : help.replaceAll('"', '\\"')}`)
    // A series that appears twice makes a scraper refuse all of them.
    const series = new Map<string, number>()
    for (const [suffix, value, labels = {}] of samples) {
      const id = `${name}${suffix}{${labelsOf(labels)}}`
      if (value !== undefined) series.set(id, (series.get(id) ?? 0) + value)
    }
    for (const [id, value] of series) lines.push(`${id} ${value}`)
  }
  for (const family of families)
    write(
      family,
      members.flatMap(({ values, ...own }) =>
        family.samplesOf(values).map(([suffix, value, labels]): Sample => [suffix, value, { ...own, ...labels }]),
      ),
    )
  for (const family of systemFamilies) {
    const { type = 'gauge' } = family
    const suffix = type === 'counter' ? '_total' : ''
    write(
      { ...family, type },
      family.samplesOf(facts).map(([labels, value]) => [suffix, value, labels]),
    )
  }
  return `${lines.join('\n')}\n${format === 'classic' ? '' : '# EOF\n'}`
}

/** OpenMetrics, unless the header prefers the classic format. */
export function formatFor(accept = ''): Format {
  const qualityOf = (type: string): number => {
    const ranges = accept
      .toLowerCase()
      .split(',')
      .filter((range) => range.split(';')[0]?.trim() === type)
    return Math.max(0, ...ranges.map((range) => Number(/;\s*q\s*=\s*([\d.]+)/.exec(range)?.[1] ?? 1) || 0))
  }
  return qualityOf('text/plain') > qualityOf('application/openmetrics-text') ? 'classic' : 'open'
}

function nameOf(name: string, unit: string | undefined): string {
  return name.replaceAll('.', '_') + (unit === undefined ? '' : `_${unit}`)
}

function histogramOf(values: Reading['values']): readonly Sample[] {
  if (values === undefined) return []
  const { latency, latencySumMs } = values
  let count = 0
  const buckets = [...latencyBoundsMs, Infinity].map((boundMs, bucket): Sample => {
    count += latency[bucket] ?? 0
    return ['_bucket', count, { le: boundMs === Infinity ? '+Inf' : String(Math.round(boundMs * 1_000) / 1e6) }]
  })
  return [...buckets, ['_count', count], ['_sum', latencySumMs / 1_000]]
}

function labelsOf(labels: Readonly<Record<string, string>>): string {
  const escaped = (value: string): string =>
    redacted(value).toWellFormed().replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n')
  return Object.entries(labels)
    .map(([name, value]) => `${name}="${escaped(value)}"`)
    .join()
}
