/** What `/metrics` and OpenTelemetry tell of the runs that a real member has executed. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BatchObservableCallback, type Meter, metrics } from '@opentelemetry/api'
import { defineWork, join, step } from '../../../../src/cardumen.ts'
import { runFamilies } from '../../../../src/console/metrics/run-families.ts'
import { Readings } from '../../../../src/core/members/metrics/inspect.ts'
import { Sandbox } from '../../../cli/fixtures/sandbox.ts'
import { until } from '../../../support/until.ts'

const Shop = defineWork('shop', { order: () => step('pay', () => 1), refuse: () => assert.fail() })

test('runs are reported by function and state, with their durations and those of their steps', async () => {
  const callbacks: BatchObservableCallback[] = []
  const told: string[] = []
  const meter: Partial<Meter> = {
    createHistogram: (name) => ({
      record: (_seconds, by) => void told.push(`${name} ${String(by?.['cardumen.function'])}`),
    }),
    createObservableCounter: (name) => name as never,
    createObservableGauge: (name) => name as never,
    addBatchObservableCallback: (callback) => void callbacks.push(callback as BatchObservableCallback),
  }
  metrics.setGlobalMeterProvider({ getMeter: () => meter as Meter })
  await using sandbox = new Sandbox()
  await using system = await join({ home: sandbox.home })
  await system.serve(Shop)
  const shop = system.open(Shop)
  await (await shop.order.start()).result()
  await assert.rejects((await shop.refuse.start()).result())

  const readings = new Readings(system.internals.member, { isRecorded: false })
  let lines: readonly string[] = []
  await until(async () => {
    const [reading] = await readings.all()
    lines = runFamilies.flatMap(({ name, samplesOf }) =>
      samplesOf(reading?.values).map(
        ([suffix, value, labels]) => `${name}${suffix} ${Object.values(labels).join()} ${value}`,
      ),
    )
    return ['order,done', 'refuse,failed'].every((labels) => lines.includes(`cardumen_runs_ended_total ${labels} 1`))
  }, 'both runs are counted')
  for (const line of [
    'cardumen_runs_ended_total order,failed 0',
    'cardumen_run_duration_seconds_bucket refuse,+Inf 1',
    'cardumen_step_duration_seconds_count order 1',
  ])
    assert.ok(lines.includes(line), line)
  assert.ok(!lines.some((line) => line.startsWith('cardumen_step_duration_seconds_count refuse')))

  await callbacks[0]?.({
    observe: (name: unknown, value, by) =>
      void told.push(
        `${String(name)} ${Object.values(by ?? {})
          .slice(1)
          .join()} ${value}`,
      ),
  })
  for (const line of [
    'cardumen.runs.ended refuse,failed 1',
    'cardumen.run.duration order',
    'cardumen.step.duration order',
  ])
    assert.ok(told.includes(line), line)
})
