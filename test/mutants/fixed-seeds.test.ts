/** The fixed seeds of each scenario pass. Together they find the planted bugs; the gate runs an eighth, and the rare ones. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { scenarioNamed } from '../../src/lab/scenarios.ts'
import { productScenarios } from '../../src/scenarios/registry.ts'
import { nodeSurroundings } from '../../src/simulator/node/surroundings.ts'
import { runSeeds } from '../../src/simulator/search/seeds.ts'
import { isThorough, slow } from '../support/effort.ts'
import { fixedSeedsOf, rareSeeds } from './fixed-seeds.ts'
import { mutants } from './mutants.ts'

const countOf = (name: string): number => Math.ceil(fixedSeedsOf(name) / (isThorough ? 1 : 8))

for (const name of new Set([
  ...productScenarios.map((each) => each.name),
  ...mutants.flatMap(({ scenarios }) => scenarios),
]))
  it(`the claims of "${name}" hold with ${countOf(name)} seeds`, slow, async () => {
    const rare = rareSeeds[name]?.map((first) => ({ first, count: 1 })) ?? []
    for (const seeds of [{ first: 1, count: countOf(name) }, ...rare]) {
      const { failure } = await runSeeds(scenarioNamed(name), seeds, nodeSurroundings())
      const replay = `run it again with: npm run cardumen -- simulate ${name} --seed ${failure?.plan.seed}`
      assert.deepEqual(failure?.report.violations ?? [], [], replay)
    }
  })
