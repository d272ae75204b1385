/** How long a unit test of a durable function takes with `cardumen/testing`. */
import { testRun } from '../../src/testing.ts'
import { onboarding } from '../../test/work/fixtures/measured.ts'
import { median } from '../harness/statistics.ts'
import type { SuiteResult } from '../harness/suite.ts'

const TESTS = 21

export async function measureTests(): Promise<SuiteResult> {
  const timesMs: number[] = []
  while (timesMs.length < TESTS) {
    const startMs = performance.now()
    await testRun(onboarding, [], { steps: { mail: () => 'sent' } }).result()
    timesMs.push(performance.now() - startMs)
  }
  const what = 'a test of five steps, a child and three days of sleep'
  const rows = [
    { what: `${what}, median`, value: median(timesMs), unit: 'ms', bound: { atMost: 20 } },
    { what: 'the first such test of a process', value: timesMs[0] ?? NaN, unit: 'ms' },
  ]
  return { rows, skipped: [], raw: timesMs }
}
