/**
 * A member's own measurements as OpenTelemetry metrics. `join` loads this only if a meter provider is registered.
 *
 * Counters and gauges are read when the SDK collects. The API cannot observe a histogram, so each call, run and step is recorded.
 */
import { type Histogram, metrics, type Observable } from '@opentelemetry/api'
import { latencyBoundsMs } from '../../../kernel/calls/call-meter.ts'
import { callDuration, quantities, runDurations, runsEnded } from '../../members/metrics/client.ts'
import { durationBoundsMs, endStates } from '../../members/run-meter.ts'
import type { System } from '../../../system/system.ts'

const units = { seconds: 's', bytes: 'By' }

export function reportMetrics(system: System): void {
  const meter = metrics.getMeter('cardumen')
  const attributes = { 'cardumen.member': system.name }
  const histogramOf = ({ name, help }: typeof callDuration, boundsMs: readonly number[]): Histogram =>
    meter.createHistogram(name, {
      ...{ unit: units.seconds, description: help },
      advice: { explicitBucketBoundaries: boundsMs.map((boundMs) => Math.round(boundMs * 1_000) / 1e6) },
    })
  const histograms = {
    calls: histogramOf(callDuration, latencyBoundsMs),
    runs: histogramOf(runDurations.runs, durationBoundsMs),
    steps: histogramOf(runDurations.steps, durationBoundsMs),
  }
  const measureMember = (): void => {
    system.internals.member.meter.onDuration = (tookMs) => histograms.calls.record(tookMs / 1_000, attributes)
    system.internals.runMeter.onDuration = (of, name, tookMs) =>
      histograms[of].record(tookMs / 1_000, { ...attributes, 'cardumen.function': name })
    // Starts the timer for the event loop's delay.
    system.internals.measure()
  }
  let hasEnded = false
  void system.memberships.ended.then(() => (hasEnded = true))
  const ended = meter.createObservableCounter(runsEnded.name, { description: runsEnded.help })
  const instruments = quantities.map(({ name, type, unit, help, valueOf }) => {
    const options = { description: help, ...(unit !== undefined && { unit: units[unit] }) }
    const observable: Observable =
      type === 'counter' ? meter.createObservableCounter(name, options) : meter.createObservableGauge(name, options)
    return { observable, valueOf }
  })
  const observables = [...instruments.map(({ observable }) => observable), ended]
  const onCollect: Parameters<typeof meter.addBatchObservableCallback>[0] = (result) => {
    const values = system.internals.measure()
    for (const { observable, valueOf } of instruments) result.observe(observable, valueOf(values) ?? 0, attributes)
    for (const counts of values.functions ?? [])
      for (const state of endStates)
        result.observe(ended, counts[state], {
          ...attributes,
          'cardumen.function': counts.name,
          'cardumen.state': state,
        })
    // Only now, since a program usually shuts its SDK down after it has left, and wants the last counts.
    if (hasEnded) meter.removeBatchObservableCallback(onCollect, observables)
  }
  meter.addBatchObservableCallback(onCollect, observables)
  measureMember()
  system.memberships.rejoined.add(measureMember)
}
