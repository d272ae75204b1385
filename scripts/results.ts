/** Shows and annotates the kept results of the checks, for `npm run results`. */
import { writeFileSync } from 'node:fs'
import process from 'node:process'
import { allResults, isPass, KeptResults } from './kept-results.ts'
import { refuse } from './run-options.ts'
import { testFiles } from './source-files.ts'
import { storedSecondsMin, storedTimes, timesFile } from './test-groups.ts'
import { failureLines, stageLines } from './test-report.ts'
import { root } from './tools.ts'

const help = `npm run results                           shows what has run on this tree
npm run results -- explain FILE CAUSE...  lets --resume accept a pass of a file, or a stage, that has failed on this tree
npm run results -- record-times           writes the latest times of the test files to scripts/test-times.json`

const [command, path, ...words] = process.argv.slice(2)
const results = new KeptResults()
const verdicts = results.verdicts(Infinity, true)

if (command === undefined) {
  const lines = verdicts.length > 0 ? stageLines(verdicts) : ['Nothing has run on it.']
  console.log([`The tree is ${results.tree}.`, ...lines, ...failureLines(verdicts)].join('\n'))
} else if (command === 'explain' && path !== undefined && words.join('').trim() !== '') {
  if (!verdicts.some(({ kind, latest }) => kind !== 'passed' && latest.path === path))
    refuse(`"${path}" has no failure on this tree. "npm run results" lists the failures.`)
  results.explain(path, words.join(' '))
} else if (command === 'record-times') recordTimes()
else if (command === '--help') console.log(help)
else refuse(help)

/** A file that has no result keeps its time. */
function recordTimes(): void {
  const files = new Set(testFiles(root))
  const whole = allResults().filter((result) => isPass(result) && result.variation === undefined)
  const stored = storedTimes()
  const tables = (['plain', 'slow', 'thorough'] as const).map((effort) => {
    const own = whole.filter((result) => result.effort === effort)
    const seconds = new Map([
      ...Object.entries(stored[effort] ?? {}),
      ...own.map((result) => [result.path, Math.round(result.durationMs / 1_000)] as const),
    ])
    const kept = [...seconds].filter(([file, time]) => files.has(file) && time >= storedSecondsMin)
    return [effort, Object.fromEntries(kept.toSorted(([left], [right]) => (left < right ? -1 : 1)))]
  })
  writeFileSync(timesFile, `${JSON.stringify(Object.fromEntries(tables), undefined, 2)}\n`)
}
