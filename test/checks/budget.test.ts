/** The gate stays within its budget, which neither a fast machine nor an unrecorded file can get around. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { KeptResult } from '../../scripts/kept-results.ts'
import { MachineSpeed, speedOf } from '../../scripts/machine-speed.ts'
import { isInGate } from '../../scripts/outside-gate.ts'
import { testFiles } from '../../scripts/source-files.ts'
import {
  budgetComplaints,
  budgetLines,
  gateCpuSecondsMax,
  storedTimes,
  withResults,
} from '../../scripts/stored-times.ts'
import { root } from '../../scripts/tools.ts'
import { fc } from '../support/seeded-properties.ts'

const resultOf = (path: string, more: Partial<KeptResult> = {}): KeptResult => ({
  ...{ path, stage: 'tests', effort: 'slow', atMs: 0, passed: 1, failures: [], skips: [] },
  ...{ durationMs: 20_000, cpuMs: 10_000, speed: 1, ...more },
})

it("the stored CPU times of the gate's files are within its budget", () => {
  // This file cannot pass, and so cannot be recorded, while its own time is missing.
  const files = testFiles(root).filter((path) => isInGate(path) && !import.meta.url.endsWith(path))
  assert.deepEqual(budgetComplaints(files, storedTimes()), [])
})

it('the budget counts only the files of the gate, and refuses one without a time', () => {
  const cpu = { a: gateCpuSecondsMax - 1, b: 1, c: 2 }
  assert.deepEqual(budgetComplaints(['a', 'b'], { cpu }), [])
  assert.match(budgetComplaints(['a', 'b', 'c'], { cpu }).join(), /^The gate is 2 s over its budget/)
  assert.match(budgetComplaints(['a', 'd'], { cpu }).join(), /--slow d && npm run results -- record-times d$/)
})

it('a faster machine stores the same times', async () => {
  const recordedWith = (factor: number, seconds: number) => {
    const speed = speedOf([250, 9_000, 240].map((cpuMs) => cpuMs / factor))
    const measured = { speed, durationMs: (2_000 * seconds) / factor, cpuMs: (1_000 * seconds) / factor }
    return withResults({}, [resultOf('a', measured)], ['a'])
  }
  await fc.assert(
    fc.property(fc.constantFrom(0.25, 0.5, 2, 4), fc.nat(500), (factor, seconds) => {
      assert.deepEqual(recordedWith(factor, seconds), recordedWith(1, seconds))
    }),
  )
})

it('only the latest whole pass with --slow gives a CPU time, and a removed file loses its own', () => {
  const results = [
    resultOf('a', { cpuMs: 99_000 }),
    resultOf('a', { durationMs: 400, cpuMs: 200, speed: 2 }),
    resultOf('b', { failures: ['✖'] }),
    resultOf('b', { variation: 'SEEDS=1' }),
    resultOf('b', { speed: undefined }),
    resultOf('b', { effort: 'thorough' }),
  ]
  const stored = { slow: { a: 9, b: 9, removed: 9 }, cpu: { b: 5, removed: 5 } }
  assert.deepEqual(withResults(stored, results, ['a', 'b']), {
    plain: {},
    slow: { b: 9 },
    thorough: { b: 20 },
    cpu: { a: 0.4, b: 5 },
  })
})

it('the report names the files that have outgrown their stored time', () => {
  const results = [resultOf('same'), resultOf('grown', { speed: 3 }), resultOf('other', { effort: 'thorough' })]
  const text = budgetLines(results, { cpu: { same: 9, grown: 10 } }).join('\n')
  assert.match(text, /took 40 CPU seconds .*; 19 are stored[^]*record-times grown$/)
})

it('the reference workload runs here', async () => {
  using speed = new MachineSpeed()
  assert.ok(Number.isFinite(await speed.recent()))
})
