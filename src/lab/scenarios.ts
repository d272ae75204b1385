/**
 * All scenarios by name, those of the product and those of the lab, for the command line, the tests and the soak.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import type { Scenario } from '../simulator/scenario.ts'
import { productScenarios } from '../simulator/scenarios/registry.ts'
import { bullyScenario } from './bully/scenario.ts'
import { callFormsScenario } from './call-forms/scenario.ts'
import { recordLog } from './record-log/scenario.ts'
import { tokenRingScenario } from './token-ring/scenario.ts'

export const scenarios: readonly Scenario[] = [
  ...productScenarios,
  callFormsScenario,
  tokenRingScenario(),
  bullyScenario(),
  recordLog,
]

/** @throws CardumenError `scenario-unknown`. */
export function scenarioNamed(name: string): Scenario {
  const found = scenarios.find((scenario) => scenario.name === name)
  if (found !== undefined) return found
  throw new CardumenError('scenario-unknown', `There is no scenario "${name}".`, {
    hint: `There are ${scenarios.map((scenario) => scenario.name).join(', ')}; a file's path ends with .ts, .js or .mjs.`,
  })
}
