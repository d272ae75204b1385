/**
 * The fixed seeds of each scenario, from 1 up: enough to find every planted bug that seeds find.
 *
 * `fixed-seeds.test.ts` runs them. `npm run mutants` runs the same ones with each bug, and says which number must be raised.
 */
const seedsUsual = 4
const seedsByScenario: Readonly<Record<string, number>> = {
  bully: 20,
  'call-machine': 200,
  calls: 50,
  controls: 12,
  directory: 12,
  'directory-watch': 8,
  durable: 45,
  files: 20,
  groups: 7,
  leaders: 8,
  locate: 20,
  locks: 38,
  mount: 32,
  moving: 30,
  names: 8,
  neighbours: 16,
  objects: 22,
  pool: 8,
  queues: 32,
  'record-log': 20,
  revoking: 12,
  run: 18,
  schedules: 26,
  scheduling: 200,
  segments: 20,
  'token-ring': 40,
  topics: 13,
  transactions: 13,
  workers: 33,
}

/** Single later seeds, each for a bug that few seeds find. */
export const rareSeeds: Readonly<Record<string, readonly number[]>> = {
  durable: [131],
  mount: [56],
}

export function fixedSeedsOf(scenario: string): number {
  return seedsByScenario[scenario] ?? seedsUsual
}
