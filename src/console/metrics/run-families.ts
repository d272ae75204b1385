/** The families of `/metrics` that tell of the durable runs that each member has executed. */
import { runDurations, runsEnded } from '../../core/members/metrics/client.ts'
import type { Reading } from '../../core/members/metrics/inspect.ts'
import { durationBoundsMs, type Durations, endStates } from '../../core/members/run-meter.ts'

type Sample = readonly [suffix: string, value: number, labels: Readonly<Record<string, string>>]

export const runFamilies = [
  {
    name: runsEnded.name.replaceAll('.', '_'),
    type: 'counter' as const,
    help: runsEnded.help,
    samplesOf: (values: Reading['values']): readonly Sample[] =>
      (values?.functions ?? []).flatMap((counts) =>
        endStates.map((state): Sample => ['_total', counts[state], { function: counts.name, state }]),
      ),
  },
  ...(['runs', 'steps'] as const).map((of) => ({
    name: `${runDurations[of].name.replaceAll('.', '_')}_seconds`,
    type: 'histogram' as const,
    unit: 'seconds',
    help: runDurations[of].help,
    samplesOf: (values: Reading['values']): readonly Sample[] =>
      (values?.functions ?? []).flatMap((counts) => histogramOf(counts[of], { function: counts.name })),
  })),
]

/** An empty histogram is left out, since most jobs have no steps. */
function histogramOf({ counts, sumMs }: Durations, labels: Sample[2]): readonly Sample[] {
  let count = 0
  const buckets = [...durationBoundsMs, Infinity].map((boundMs, bucket): Sample => {
    count += counts[bucket] ?? 0
    return ['_bucket', count, { ...labels, le: boundMs === Infinity ? '+Inf' : String(boundMs / 1_000) }]
  })
  return count === 0 ? [] : [...buckets, ['_count', count, labels], ['_sum', sumMs / 1_000, labels]]
}
