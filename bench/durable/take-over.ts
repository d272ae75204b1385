/** The time from the SIGKILL of a member until its runs have ended on three others, as a caller sees it. */
import { mkdtemp } from 'node:fs/promises'
import { join as joinPath } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { join } from '../../src/cardumen.ts'
import { interleave, pick } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import { startMember, startMembers } from './members.ts'

/** Lets the members finish starting, so that their start is not measured. */
const SETTLE_MS = 1_000

export async function measureTakeOver({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const rounds = await interleave(['one', 'cold', 'many'], effort.rounds, progress, async (name) =>
    takeOverMs(await mkdtemp(joinPath(diskFolder, 'take-over-')), name === 'many' ? 1_000 : 1, name !== 'cold'),
  )
  const times = (name: string): number[] => pick(rounds, name, (ms) => ms)
  return {
    rows: [
      {
        what: 'SIGKILL to the result, median',
        value: median(times('one')),
        unit: 'ms',
        bound: { atMost: 250, goal: 100 },
      },
      { what: 'SIGKILL to the result, worst', value: Math.max(...times('one')), unit: 'ms', bound: { atMost: 300 } },
      { what: 'the same if no other member has used the module', value: median(times('cold')), unit: 'ms' },
      {
        what: 'SIGKILL to the results of 1,000 runs',
        value: median(times('many')),
        unit: 'ms',
        bound: { atMost: 2_000, goal: 1_000 },
      },
    ],
    skipped: [],
    raw: Object.fromEntries(rounds),
  }
}

async function takeOverMs(home: string, count: number, isLoaded: boolean): Promise<number> {
  await using stack = new AsyncDisposableStack()
  const victim = stack.use(await startMember(home))
  const keys = await victim.request('startStuck', count)
  const others = await startMembers(stack, home, 3)
  if (isLoaded) await Promise.all(others.map((member) => member.request('loadModule', null)))
  const system = stack.use(await join({ home }))
  const results = Promise.all(keys.map((key) => system.runs.get(key).result()))
  await delay(SETTLE_MS)
  const startMs = performance.now()
  process.kill(victim.pid, 'SIGKILL')
  await results
  return performance.now() - startMs
}
