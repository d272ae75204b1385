/** Shows and annotates the kept results of the checks, for `npm run results`. */
import process from 'node:process'
import { isInGate } from './outside-gate.ts'
import { allResults, isPass, KeptResults } from './kept-results.ts'
import { refuse } from './run-options.ts'
import { testFiles } from './source-files.ts'
import { gateCpuSecondsMax, storedTimes, storeTimes, sumOf, withResults } from './stored-times.ts'
import { failureLines, stageLines } from './test-report.ts'
import { root } from './tools.ts'

const help = `npm run results                             shows what has run on this tree
npm run results -- explain FILE CAUSE...    lets --resume accept a pass of a file, or a stage, that has failed on this tree
npm run results -- record-times [PATH...]   stores the latest times of all test files, or of those with one of these in their path
npm run results -- budget                   adds up the stored times of the gate's files`

const [command, ...operands] = process.argv.slice(2)
const [path, ...words] = operands
const results = new KeptResults()
const verdicts = results.verdicts(Infinity, true)

if (command === undefined) {
  const lines = verdicts.length > 0 ? stageLines(verdicts) : ['Nothing has run on it.']
  console.log([`The tree is ${results.tree}.`, ...lines, ...failureLines(verdicts)].join('\n'))
} else if (command === 'explain' && path !== undefined && words.join('').trim() !== '') {
  if (!verdicts.some(({ kind, latest }) => kind !== 'passed' && latest.path === path))
    refuse(`"${path}" has no failure on this tree. "npm run results" lists the failures.`)
  results.explain(path, words.join(' '))
} else if (command === 'record-times') recordTimes(operands)
else if (command === 'budget') showBudget()
else if (command === '--help') console.log(help)
else refuse(help)

function recordTimes(filters: readonly string[]): void {
  const passes = allResults().filter((result) => isPass(result) && result.variation === undefined)
  const unknown = filters.find((part) => !passes.some((result) => result.path.includes(part)))
  if (unknown !== undefined)
    refuse(`No file with "${unknown}" in its path has passed here. First run: npm test -- --slow ${unknown}`)
  const chosen = passes.filter((result) => filters.length === 0 || filters.some((part) => result.path.includes(part)))
  storeTimes(withResults(storedTimes(), chosen, testFiles(root)))
  showBudget()
}

function showBudget(): void {
  const { slow, cpu } = storedTimes()
  const files = testFiles(root).filter(isInGate)
  console.log(`The gate runs ${files.length} files. Their stored times add up to ${sumOf(slow, files)} s.`)
  console.log(`They use ${sumOf(cpu, files)} of the budget's ${gateCpuSecondsMax} CPU seconds.`)
}
