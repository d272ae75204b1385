/** Suite `gangs`: two gangs of two ranks exchange messages on the same two cores, with and without time slices. */
import { execFile, execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { join, type System } from '../../src/cardumen.ts'
import { halvesOfCores } from '../harness/cores.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, Row, Suite, SuiteResult } from '../harness/suite.ts'

const MAIN = fileURLToPath(new URL('../../src/cli/main.ts', import.meta.url))
const RANK = fileURLToPath(new URL('rank-process.mjs', import.meta.url))
const [SLICED, UNSLICED] = ['with time slices', 'without time slices']
const GANGS = ['red', 'blue']
const ROUNDS_MAX = 2
const START_MS_MAX = 30_000
/** Two slices for each gang. */
const WINDOW_MS = 1_000

export const gangsSuite: Suite = {
  name: 'gangs',
  about: 'two gangs on the same cores, with and without time slices',
  run,
}

async function run({ folder, effort, progress }: Context): Promise<SuiteResult> {
  if (halvesOfCores().length === 0) return { rows: [], skipped: ['It needs two cores and taskset.'], raw: {} }
  await cardumen(folder, ['up', '--members', '1', '--cores', '4'])
  try {
    await using system = await join({ home: folder })
    for (const gang of GANGS) execFileSync('mkfifo', [`${gang}.0`, `${gang}.1`], { cwd: folder })
    const rows: Row[] = []
    const raw: Record<string, unknown> = {}
    for (const waiting of ['poll', 'sleep']) {
      const rounds = await interleave([SLICED, UNSLICED], Math.min(effort.rounds, ROUNDS_MAX), progress, (name) =>
        exchangeRate(system, folder, waiting, name === SLICED),
      )
      const what = `two gangs in time slices, whose ranks ${waiting} for a message`
      rows.push(figure(rounds, SLICED, { what, unit: 'exchanges/s', value: (rate) => rate, peers: [UNSLICED] }))
      raw[waiting] = Object.fromEntries(rounds)
    }
    return { rows, skipped: [], raw }
  } finally {
    await cardumen(folder, ['down'])
  }
}

async function exchangeRate(system: System, folder: string, waiting: string, isSliced: boolean): Promise<number> {
  // The host declares four cores. So gangs that ask for two run at once, and are left to the operating system.
  const flags = isSliced ? ['--cores', '2', '--time-slices'] : []
  const prefixes = GANGS.map((gang) => `${folder}/${gang}`)
  const starts = prefixes.map((prefix) => {
    writeFileSync(`${prefix}.count`, new Float64Array(1))
    const [first = [], second = []] = halvesOfCores().map(([core]) => ['taskset', '-c', String(core)])
    const rank = [process.execPath, RANK, prefix, waiting]
    return cardumen(folder, ['exec', '-d', '--gang', '1,1', ...flags, ...first, ...rank, ':', ...second, ...rank])
  })
  const runs = (await Promise.all(starts)).map((name) => system.runs.get(name))
  const counts = (): number[] => prefixes.map((prefix) => readFileSync(`${prefix}.count`).readDoubleLE())
  const total = (): number => counts().reduce((sum, count) => sum + count)
  const signal = AbortSignal.timeout(START_MS_MAX)
  while (counts().includes(0)) await delay(20, undefined, { signal })
  await delay(WINDOW_MS / 4)
  const [before, startMs] = [total(), performance.now()]
  await delay(WINDOW_MS)
  const rate = ((total() - before) * 1_000) / (performance.now() - startMs)
  await Promise.all(runs.map((each) => each.cancel()))
  await Promise.allSettled(runs.map((each) => each.result()))
  return rate
}

async function cardumen(home: string, args: readonly string[]): Promise<string> {
  const env = { ...process.env, CARDUMEN_HOME: home }
  return (await promisify(execFile)(process.execPath, [MAIN, ...args], { env, cwd: home })).stdout.trim()
}
