/** The gate's seeds of each scenario pass. They find the planted bugs, so a change that brings one of those back fails here. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { scenarioNamed } from '../../src/lab/scenarios.ts'
import { productScenarios } from '../../src/scenarios/registry.ts'
import { nodeSurroundings } from '../../src/simulator/node/surroundings.ts'
import { runSeeds } from '../../src/simulator/search/seeds.ts'
import { slow } from '../support/effort.ts'
import { gateSeedsOf, rareSeeds } from './gate-seeds.ts'
import { mutants } from './mutants.ts'

for (const name of new Set([
  ...productScenarios.map((each) => each.name),
  ...mutants.flatMap(({ scenarios }) => scenarios),
]))
  it(`the claims of "${name}" hold with ${gateSeedsOf(name)} seeds`, slow, async () => {
    const rare = rareSeeds[name]?.map((first) => ({ first, count: 1 })) ?? []
    for (const seeds of [{ first: 1, count: gateSeedsOf(name) }, ...rare]) {
      const { failure } = await runSeeds(scenarioNamed(name), seeds, nodeSurroundings())
      const replay = `run it again with: npm run cardumen -- simulate ${name} --seed ${failure?.plan.seed}`
      assert.deepEqual(failure?.report.violations ?? [], [], replay)
    }
  })
