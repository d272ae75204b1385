/**
 * Generated workflows, on every path, against a reference interpreter and a ledger of their effects.
 * `PROPERTY_SEED=7 SEEDS=1000 npm test -- workflows` plays so many other trials.
 */
import assert from 'node:assert/strict'
import process from 'node:process'
import { it } from 'node:test'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'
import { paths } from './paths.ts'
import { trials } from './trials.ts'
import { judge, reportOf, shrink } from './verdict.ts'

const seed = fc.readConfigureGlobal().seed
const drawn = await fc.sample(fc.noBias(trials), {
  numRuns: Number(process.env['SEEDS'] ?? (isThorough ? 120 : 2)),
})

for (const path of paths)
  it(`generated workflows keep the rules ${path}`, async () => {
    for (const [index, trial] of drawn.entries()) {
      const [violation] = (await judge(trial, path)).ledger.violations
      if (violation === undefined) continue
      const small = await shrink(trial, path, violation.claim)
      const report = reportOf(small, path, await judge(small, path))
      assert.fail(`${report}\n\nrun it again: PROPERTY_SEED=${seed} SEEDS=${index + 1} npm test -- workflows`)
    }
  })
