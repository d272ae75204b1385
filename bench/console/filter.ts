/** How long it takes to list the last hour's failures of one function among a million runs. */
import { join } from 'node:path'
import { join as joinSystem } from '../../src/cardumen.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import { fill } from './problems.ts'

export async function measureFilter({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const home = join(diskFolder, 'filter')
  progress.say('storing 1000000 runs')
  await fill(home, 1_000_000)
  await using system = await joinSystem({ home })
  const rounds = await interleave(['list'], effort.rounds, progress, async () => {
    const startMs = performance.now()
    const filter = { state: 'failed', functionName: 'fail', sinceMs: Date.now() - 3_600_000 } as const
    const { length } = await Array.fromAsync(system.runs.list(filter))
    if (length !== 20_000) throw new Error(`${length} failed runs were found.`)
    return performance.now() - startMs
  })
  const what = "the last hour's 20,000 failures of one function among 1,000,000 runs"
  const row = figure(rounds, 'list', { what, unit: 'ms', value: Number, bound: { atMost: 1_000 } })
  return { rows: [row], skipped: [], raw: Object.fromEntries(rounds) }
}
