/**
 * The bench's command line: which suites, how much effort, and what to do with the outcome.
 */
import { parseArgs } from 'node:util'
import type { Effort, Suite } from './suite.ts'

const FULL = { rounds: 7, warmUpMs: 1500, latencyMs: 700, throughputMs: 1000, idleMs: 10_000, isQuick: false }
const QUICK = { rounds: 11, warmUpMs: 1000, latencyMs: 100, throughputMs: 200, idleMs: 3_000, isQuick: true }

const QUICK_SUITES = ['calls/unix', 'calls/unix-pinned', 'bulk/unix', 'tasks', 'engine', 'start']

export interface Options {
  readonly suites: readonly string[]
  readonly effort: Effort
  readonly jsonFile: string | undefined
  readonly earlierFile: string | undefined
  readonly record: boolean
  readonly failOnBound: boolean
  readonly help: boolean
}

/** Reads the arguments after the script's name; throws a TypeError with a message for the user if one is not valid. */
export function parseOptions(argv: readonly string[]): Options {
  const { values, positionals } = parseArgs({
    args: [...argv],
    allowPositionals: true,
    options: {
      rounds: { type: 'string' },
      only: { type: 'string' },
      longer: { type: 'string', default: '1' },
      fraction: { type: 'string', default: '1' },
      quick: { type: 'boolean', default: false },
      json: { type: 'string' },
      compare: { type: 'string' },
      record: { type: 'boolean', default: false },
      'no-fail': { type: 'boolean', default: false },
      help: { type: 'boolean', short: 'h', default: false },
    },
  })
  if (values.quick && values.record) throw new TypeError('--record needs all rows and peers: leave out --quick')
  const only = values.only?.split(',')
  if (only && values.record) throw new TypeError('--record needs all rows and peers: leave out --only')
  const fraction = Number(values.fraction)
  if (!(fraction >= 0.01 && fraction <= 100))
    throw new TypeError(`--fraction takes a number from 0.01 to 100, not "${values.fraction}"`)
  if (fraction !== 1 && values.record) throw new TypeError('--record needs the full size: leave out --fraction')
  const base = values.quick ? QUICK : FULL
  const rounds = values.rounds === undefined ? base.rounds : parseCount('--rounds', values.rounds)
  const throughputMs = base.throughputMs * parseCount('--longer', values.longer)
  return {
    suites: values.quick && positionals.length === 0 ? QUICK_SUITES : positionals,
    effort: { ...base, rounds, throughputMs, fraction, ...(only && { only }) },
    jsonFile: values.json,
    earlierFile: values.compare,
    record: values.record,
    failOnBound: !values['no-fail'],
    help: values.help,
  }
}

function parseCount(flag: string, text: string): number {
  const count = Number(text)
  if (!Number.isInteger(count) || count < 1)
    throw new TypeError(`${flag} takes a whole number of at least 1, not "${text}"`)
  return count
}

export function helpText(suites: readonly Suite[]): string {
  return `Usage: npm run bench -- [suite...] [options]

Measures Cardumen beside a bare floor and its peers, and compares each figure with its bound and its goal.
Exit code: 1 if a bound is broken, a ratio got worse or a suite broke off; 2 for a bad argument. A missed goal is only shown.

Suites (all but scale if none is named; name a part as suite/part):
${suites.map(suiteHelp).join('\n')}

Options:
  --rounds N      interleaved rounds (default ${FULL.rounds}; ${QUICK.rounds} with --quick)
  --quick         short rounds of the main ratios; by default of ${QUICK_SUITES.join(', ')}
  --only WORDS    in the suite day, only these loads and contenders, such as postgres,bullmq,steady;
                  in files/home, any of tar,venv,status,rm; in files/warm, long pauses for ten minutes;
                  in features, the rows that begin with one of these, such as send,cancel
  --longer N      make the timed samples of throughput N times as long
  --fraction F    in scale, features and files/home, use F times the runs, the files or the duration, such as 0.1
  --json FILE     also write machine, options, rows and every round as JSON
  --compare FILE  report the ratios that got worse since the run that wrote FILE
  --record        write the figures of the parts that ran to docs/reference/benchmarks.md or bench/baselines.json;
                  day/jobs and day/steps also renew the table in README.md
  --no-fail       do not fail for a broken bound
  --help          this text

Examples:
  npm run bench -- calls durable/functions --record
  npm run bench -- --quick --no-fail --json before.json
  npm run bench -- --quick --no-fail --compare before.json
`
}

function suiteHelp(suite: Suite): string {
  const line = (name: string, text: string): string => `  ${name.padEnd(14)}${text}`
  if (!('parts' in suite)) return line(suite.name, suite.about)
  const parts = suite.parts.map(({ name }) => name.slice(suite.name.length + 1))
  return `${line(suite.name, suite.about)}\n${line('', `parts: ${parts.join(', ')}`)}`
}
