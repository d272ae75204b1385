/**
 * Plants each of our own bugs in a copy of the tree, and checks that the fixed seeds or the tests find it: `npm run mutants`.
 *
 *     npm run mutants -- [--seeds N] [--only PART OF A NAME] [--json]
 *
 * Every scenario and test also runs on the unchanged tree, since one that fails there would seem to find every bug. Exits with 1 if it does, if a bug
 * survives unexpectedly or needs more than the fixed seeds, or if one that is listed as surviving is found.
 */
import { availableParallelism } from 'node:os'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { root } from '../../scripts/tools.ts'
import { messageOf } from '../../src/base/thrown.ts'
import { ProgressBar } from '../../src/cli/shell/progress-bar.ts'
import { type Column, tableOf } from '../../src/cli/shell/table.ts'
import type { Finding } from './finding.ts'
import { fixedSeedsOf, rareSeeds } from './fixed-seeds.ts'
import type { Bug, Mutant, TestChoice } from './mutant.ts'
import { mutants, testedMutants } from './mutants.ts'
import { PlantedTree } from './planted-tree.ts'

interface Row {
  /** The name of the bug; null for the unchanged tree. */
  readonly mutant: string | null
  /** The name of a scenario, or the path of a test file. */
  readonly scenario: string
  /** The claim of a test is its name. */
  readonly finding?: Partial<Finding>
  readonly complaint?: string
}

type Trial = (tree: PlantedTree) => Promise<Row>

interface Options {
  readonly seedsOf: (scenario: string) => number
  readonly only: string
  readonly json: boolean
}

const columns: readonly Column<Row>[] = [
  { title: 'planted bug', cell: ({ mutant }) => mutant ?? '(none)' },
  { title: 'scenario or test', cell: ({ scenario }) => scenario },
  { title: 'first seed', align: 'right', cell: ({ finding }) => String(finding?.seed ?? '-') },
  { title: 'claim', cell: ({ finding }) => finding?.claim ?? '-' },
]
/** A change of the product changes what each seed does. If the fixed seeds miss a bug, so many more are tried, to say how many it needs now. */
const furtherSeeds = 400

const interruption = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort())
try {
  process.exitCode = await runMutants(optionsOf())
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`)
  process.exitCode = interruption.signal.aborted ? 130 : 1
}

function optionsOf(): Options {
  const { values } = parseArgs({
    options: { seeds: { type: 'string' }, only: { type: 'string' }, json: { type: 'boolean' } },
  })
  const { seeds, only = '', json = false } = values
  if (seeds === undefined) return { seedsOf: fixedSeedsOf, only, json }
  if (!/^[1-9]\d{0,6}$/.test(seeds)) throw new Error(`--seeds must be a whole number from 1 to 9999999, not "${seeds}"`)
  return { seedsOf: () => Number(seeds), only, json }
}

async function runMutants(options: Options): Promise<number> {
  const chosen = mutants.filter(({ name }) => name.includes(options.only))
  const tested = testedMutants.filter(({ name }) => name.includes(options.only))
  const count = chosen.length + tested.length
  if (count === 0) throw new Error(`no planted bug has "${options.only}" in its name`)
  const started = performance.now()
  const rows = await runTrials([
    ...[...new Set(chosen.flatMap((mutant) => mutant.scenarios))].map((scenario) =>
      trialOf(null, scenario, (tree) => tryUnchanged(tree, scenario, options)),
    ),
    ...chosen.map((mutant) =>
      trialOf(mutant.name, mutant.scenarios.join(', '), (tree) => tryMutant(tree, mutant, options)),
    ),
    ...[...new Set(tested.map(({ test }) => test))].map((test) =>
      trialOf(null, test.file, (tree) => tryTest(tree, test)),
    ),
    ...tested.map((bug) => trialOf(bug.name, bug.test.file, (tree) => tryTest(tree, bug.test, bug))),
  ])
  const seconds = Math.round((performance.now() - started) / 1_000)
  const complaints = rows.flatMap(({ complaint }) => complaint ?? [])
  const found = rows.filter(({ mutant, finding }) => mutant !== null && finding !== undefined).length
  const lines = [
    tableOf(columns, rows),
    '',
    ...chosen.flatMap(({ name, survives }) => (survives === undefined ? [] : `known to survive: ${name}: ${survives}`)),
    `${found} of ${count} planted bugs found (${seconds} s)`,
    ...complaints.map((complaint) => `✖ ${complaint}`),
  ]
  process.stdout.write(`${options.json ? JSON.stringify({ seconds, rows }) : lines.join('\n')}\n`)
  return complaints.length === 0 ? 0 : 1
}

/** A trial that cannot be made fails the run, but does not cost it the results of the others. */
function trialOf(mutant: string | null, scenario: string, trial: Trial): Trial {
  return (tree) =>
    trial(tree).catch((error: unknown) => {
      if (interruption.signal.aborted) throw error
      return { mutant, scenario, complaint: `${mutant ?? scenario} could not be tried. ${messageOf(error)}` }
    })
}

async function searchFixed(
  tree: PlantedTree,
  mutant: Mutant | undefined,
  scenario: string,
  count: number,
): Promise<Finding | undefined> {
  let finding = await tree.search(mutant, scenario, 1, count)
  for (const seed of rareSeeds[scenario] ?? []) finding ??= await tree.search(mutant, scenario, seed, seed)
  return finding
}

async function tryUnchanged(tree: PlantedTree, scenario: string, { seedsOf }: Options): Promise<Row> {
  const finding = await searchFixed(tree, undefined, scenario, seedsOf(scenario))
  if (finding === undefined) return { mutant: null, scenario }
  return { mutant: null, scenario, finding, complaint: unsoundText(scenario, finding) }
}

async function tryMutant(tree: PlantedTree, mutant: Mutant, { seedsOf }: Options): Promise<Row> {
  const { name, scenarios, survives } = mutant
  for (const scenario of scenarios) {
    const finding = await searchFixed(tree, mutant, scenario, seedsOf(scenario))
    if (finding === undefined) continue
    const row = { mutant: name, scenario, finding }
    return survives === undefined ? row : { ...row, complaint: `${name} is found now: remove its "survives".` }
  }
  const missed = { mutant: name, scenario: scenarios.join(', ') }
  if (survives !== undefined) return missed
  for (const scenario of scenarios) {
    const finding = await tree.search(mutant, scenario, seedsOf(scenario) + 1, seedsOf(scenario) + furtherSeeds)
    if (finding === undefined) continue
    const unplanted = await tree.search(undefined, scenario, finding.seed, finding.seed)
    const complaint =
      unplanted === undefined
        ? `${name} needs ${finding.seed} seeds of ${scenario}: raise the number, or add a rare seed, in test/mutants/fixed-seeds.ts.`
        : unsoundText(scenario, unplanted)
    return { mutant: name, scenario, finding, complaint }
  }
  return { ...missed, complaint: `${name} survives.` }
}

async function tryTest(tree: PlantedTree, test: TestChoice, bug?: Bug): Promise<Row> {
  const claim = await tree.test(bug, test)
  const row = { mutant: bug?.name ?? null, scenario: test.file }
  if (claim === undefined) return bug === undefined ? row : { ...row, complaint: `${bug.name} survives.` }
  const failed = { ...row, finding: { claim } }
  return bug === undefined ? { ...failed, complaint: `"${claim}" fails without a planted bug.` } : failed
}

function unsoundText(scenario: string, { seed, text }: Finding): string {
  return `The seed ${seed} of ${scenario} fails without a planted bug: ${text.split('\n')[0]}`
}

async function runTrials(trials: readonly Trial[]): Promise<readonly Row[]> {
  using bar = new ProgressBar('planting bugs', trials.length)
  const rows: Row[] = []
  const waiting = [...trials.entries()]
  let done = 0
  const work = async (): Promise<void> => {
    using tree = new PlantedTree(root, interruption.signal)
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const [index, trial] = next
      const row = await trial(tree)
      rows[index] = row
      bar.advanceTo(++done, row.mutant ?? row.scenario)
    }
  }
  const stopAll = (error: unknown): never => {
    waiting.length = 0
    throw error
  }
  const ends = await Promise.allSettled(Array.from({ length: availableParallelism() }, () => work().catch(stopAll)))
  for (const end of ends) if (end.status === 'rejected') throw end.reason
  return rows
}
