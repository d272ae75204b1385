/**
 * Checks the source tree: `npm run verify`.
 *
 * First every tool checks the tree as it is, then a copy with planted violations, since a check that never fails looks the same as one that works.
 * It prints one line with the time for each step, and the whole output of the tool if a step fails.
 * Tests are not run here; `npm test` does that. The benches and the site have their own packages, so `npm run verify:tools` checks their types and lint.
 */
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import process from 'node:process'
import { boundaryViolations } from './boundaries.ts'
import { boundaryPlants, deadPlants, formatPlants, lintPlants, type Plant, typePlants } from './plants.ts'
import {
  checkBenchTypes,
  checkFormat,
  checkSite,
  checkTypes,
  type Finding,
  findDeadCode,
  lint,
  lintBenches,
  root,
} from './tools.ts'

type Step = {
  readonly title: string
  /** Resolves to the complaints; empty if there are none. */
  readonly run: () => Promise<string>
}

/** It writes the declarations that an import of 'cardumen' resolves to, so other checks of types wait for it. */
const built = checkTypes(root)

const toolSteps: readonly Step[] = [
  { title: 'types of every layer (tsc -b)', run: () => clean(built) },
  { title: 'types of the benches (tsc -p bench)', run: () => clean(built.then(() => checkBenchTypes(root))) },
  { title: 'lint of the benches (oxlint)', run: () => clean(built.then(() => lintBenches(root))) },
  { title: 'types and lint of the site', run: () => clean(built.then(() => checkSite(root))) },
]

/** Sources can bring Node's types into a pure layer, which the plants would show. Tests cannot. */
const tests = /\.test\.ts$/
/** Only the settings decide what the linter and the formatter say about a plant. */
const allCode = /(?<!\.d)\.tsx?$/

const steps: readonly Step[] = [
  { title: 'types of every layer (tsc -b)', run: () => clean(built) },
  { title: 'lint, with types (oxlint)', run: () => clean(lint(root)) },
  { title: 'imports between the layers (boundaries)', run: () => clean(checkBoundaries(root)) },
  { title: 'format (biome)', run: () => clean(checkFormat(root)) },
  { title: 'dead code and dependencies (knip)', run: () => clean(findDeadCode(root)) },
  planted('tsc', typePlants, checkTypes, isNamedOnOneLine, tests),
  planted('oxlint', lintPlants, (folder) => lint(folder, 'json'), isNamedOnOneLine, allCode),
  planted('boundaries', boundaryPlants, checkBoundaries, isNamedOnOneLine),
  planted('biome', formatPlants, checkFormat, isNamed, allCode),
  planted('knip', deadPlants(readFileSync(join(root, 'package.json'), 'utf8')), findDeadCode, isNamed),
]

process.exitCode = (await runSteps(process.argv.includes('--tools') ? toolSteps : steps)) ? 0 : 1

/** Runs two steps at a time, since each tool uses several cores. All steps run, even if some fail. */
async function runSteps(all: readonly Step[]): Promise<boolean> {
  const started = performance.now()
  const waiting = [...all]
  const failed: string[] = []
  const work = async (): Promise<void> => {
    for (let step = waiting.shift(); step !== undefined; step = waiting.shift()) {
      if (!(await runStep(step))) failed.push(step.title)
    }
  }
  await Promise.all([work(), work()])
  const seconds = secondsSince(started)
  console.log(
    failed.length === 0
      ? `\nall ${all.length} steps passed (${seconds})`
      : `\n${failed.length} of ${all.length} steps failed (${seconds}): ${failed.join('; ')}`,
  )
  return failed.length === 0
}

async function runStep(step: Step): Promise<boolean> {
  const started = performance.now()
  const complaint = await step
    .run()
    .catch((error: unknown) => (error instanceof Error ? (error.stack ?? error.message) : String(error)))
  console.log(`${complaint === '' ? '✔' : '✖'} ${step.title} (${secondsSince(started)})`)
  if (complaint !== '') console.log(complaint.trimEnd().replace(/^/gm, '    '))
  return complaint === ''
}

function secondsSince(started: number): string {
  return `${((performance.now() - started) / 1000).toFixed(1)} s`
}

async function clean(finding: Promise<Finding>): Promise<string> {
  const { code, output } = await finding
  return code === 0 ? '' : output || `exited with code ${code} and without output`
}

function checkBoundaries(folder: string): Promise<Finding> {
  const violations = boundaryViolations(folder)
  return Promise.resolve({ code: violations.length === 0 ? 0 : 1, output: violations.join('\n') })
}

/**
 * A step that plants all of a tool's violations in one copy of the tree, and expects each of them to be reported.
 * @param unneeded - the files that the copy leaves out, so that the tool does not check them a second time.
 */
function planted(
  tool: string,
  plants: readonly Plant[],
  check: (folder: string) => Promise<Finding>,
  isFound: (plant: Plant, output: string) => boolean,
  unneeded?: RegExp,
): Step {
  const run = async (): Promise<string> => {
    const folder = copyTree(unneeded)
    try {
      for (const plant of plants) for (const file of [plant, ...(plant.beside ?? [])]) write(folder, file)
      const { code, output } = await check(folder)
      const missed = plants.filter((plant) => !isFound(plant, output))
      if (code === 0) return `${tool} accepts all of the planted violations`
      return missed.length === 0
        ? ''
        : `${tool} misses:\n${missed.map((plant) => `- ${plant.title} (${plant.path}: ${plant.says})`).join('\n')}\n\n${output}`
    } finally {
      rmSync(folder, { recursive: true, force: true })
    }
  }
  return { title: `${tool} catches each of ${plants.length} planted violations`, run }
}

/** For tools that print the file and its fault on one line: another complaint about the same file does not count. */
function isNamedOnOneLine(plant: Plant, output: string): boolean {
  return output.split('\n').some((line) => line.includes(plant.path) && line.includes(plant.says))
}

/** For tools that print a table, or the code itself. */
function isNamed(plant: Plant, output: string): boolean {
  return output.includes(plant.path) && output.includes(plant.says)
}

/** Copies the sources without built files, and links the packages. */
function copyTree(unneeded: RegExp | undefined): string {
  const folder = mkdtempSync(join(tmpdir(), 'cardumen-verify-'))
  const leftOut = new Set(['node_modules', 'build', '.git', '.cardumen', '.install-queue'])
  cpSync(root, folder, { recursive: true, filter: (path) => !leftOut.has(basename(path)) && !unneeded?.test(path) })
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'), 'junction')
  return folder
}

function write(folder: string, file: { readonly path: string; readonly text: string }): void {
  const path = join(folder, file.path)
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, file.text)
}
