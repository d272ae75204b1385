/**
 * `npm run sagas` records the transcripts of generated sagas, and compares a tree with such a recording. A recording has one
 * line of JSON for each saga. It includes the saga, so it outlives changes of the generator.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { isDeepStrictEqual, parseArgs } from 'node:util'
import { fc } from '../../support/seeded-properties.ts'
import { type Saga, sagas } from './programs.ts'
import { sourceOf } from './source.ts'
import { transcriptOf } from './transcript.ts'

const usage = `npm run sagas -- record FILE [--count 3000]
npm run sagas -- compare FILE [--from 0] [--count N] [--matching REGEXP] [--timings 1] [--verbose]

--matching  only the sagas whose line in the recording matches
--timings   play a saga that differs under up to so many seeds, in case a race has ended otherwise
--verbose   print the program and both transcripts of a saga that differs`

interface Recorded {
  readonly number: number
  readonly saga: Saga
  readonly transcript: readonly string[]
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    from: { type: 'string', default: '0' },
    count: { type: 'string' },
    matching: { type: 'string', default: '' },
    timings: { type: 'string', default: '1' },
    verbose: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

async function record(path: string): Promise<void> {
  writeFileSync(path, '')
  const drawn = await fc.sample(fc.noBias(sagas), { numRuns: Number(values.count ?? 3_000) })
  for (const [number, saga] of drawn.entries())
    appendFileSync(path, `${JSON.stringify({ number, saga, transcript: await transcriptOf(saga, 1) })}\n`)
  console.log(`${drawn.length} sagas are recorded in ${path}.`)
}

async function compare(path: string): Promise<void> {
  const pattern = new RegExp(values.matching)
  const lines = readFileSync(path, 'utf8')
    .split('\n')
    .slice(Number(values.from), -1)
    .filter((line) => pattern.test(line))
    .slice(0, Number(values.count ?? Infinity))
  const counts = { same: 0, raced: 0, different: 0 }
  for (const line of lines) counts[await compareOne(JSON.parse(line) as Recorded)]++
  console.log(`${counts.same} the same, ${counts.raced} the same under another timing, ${counts.different} different.`)
  if (counts.different > 0 || lines.length === 0) process.exitCode = 1
}

async function compareOne({ number, saga, transcript }: Recorded): Promise<'same' | 'raced' | 'different'> {
  const played = await transcriptOf(saga, 1)
  if (isDeepStrictEqual(played, transcript)) return 'same'
  for (let seed = 2; seed <= Number(values.timings); seed++)
    if (isDeepStrictEqual(await transcriptOf(saga, seed), transcript)) return 'raced'
  const at = [...transcript, undefined].findIndex((line, index) => line !== played[index])
  console.log(`Saga ${number} differs in line ${at + 1}:\n- ${transcript[at]}\n+ ${played[at]}`)
  if (values.verbose)
    console.log([JSON.stringify(saga), sourceOf(saga.program), transcript.join('\n'), played.join('\n')].join('\n\n'))
  return 'different'
}

const [command, file] = positionals
const hasWholeNumbers = [values.from, values.count ?? '1', values.timings].every((each) => /^\d+$/.test(each))
if (values.help || file === undefined || !hasWholeNumbers || (command !== 'record' && command !== 'compare')) {
  console.log(usage)
  process.exitCode = values.help ? 0 : 2
} else await { record, compare }[command](file)
