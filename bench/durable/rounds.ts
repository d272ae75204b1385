/** What one wake of a polling run costs in processor time, after few records and after many. */
import { join } from 'node:path'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import { startMember } from './members.ts'

const RECORDS = new Map([
  ['20,000 records', 20_000],
  ['40 records', 40],
])

export async function measureRounds({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  let homes = 0
  const rounds = await interleave([...RECORDS.keys()], effort.rounds, progress, async (name) => {
    await using member = await startMember(join(diskFolder, `rounds-${homes++}`))
    return await member.request('cpuMsPerWake', RECORDS.get(name) ?? 0)
  })
  const row = figure(rounds, '20,000 records', {
    what: 'processor time for a wake of a run with 20,000 records, median',
    unit: 'ms',
    value: (cpuMs) => cpuMs,
    floor: ['40 records', { atMost: 2 }],
  })
  return { rows: [row], skipped: [], raw: Object.fromEntries(rounds) }
}
