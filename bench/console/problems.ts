/** How long the console takes to find the problems beside a million runs, and beside a hundred. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { defineWork, join as joinSystem } from '../../src/cardumen.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import { startMembers } from '../durable/members.ts'
import { type BenchConsole, startConsole } from './bench-console.ts'

const SIZES = { large: 1_000_000, small: 100 }
/** The console shares an answer for up to this long. */
const SHARED_MS = 2_000

const work = defineWork('bench', {
  nothing: (_: number): void => undefined,
  fail(_: number): void {
    throw new Error('It fails.')
  },
})

export async function measureProblems({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  await using stack = new AsyncDisposableStack()
  const consoles = new Map<string, BenchConsole>()
  for (const [size, runs] of Object.entries(SIZES)) {
    progress.say(`storing ${runs} runs`)
    const home = join(diskFolder, `problems-${size}`)
    await fill(home, runs)
    await startMembers(stack, home, 2)
    consoles.set(size, stack.use(await startConsole(home)))
  }
  const rounds = await interleave(Object.keys(SIZES), effort.rounds, progress, async (size) => {
    await delay(SHARED_MS)
    const found = await consoles.get(size)?.ask<{ tookMs: number; problems: { kind: string }[] }>('problems', {})
    if (found?.problems.some(({ kind }) => kind === 'runs-failed') !== true) throw new Error('No failed run was found.')
    return found.tookMs
  })
  const what = 'finding the problems beside 1,000,000 runs'
  const row = figure(rounds, 'large', { what, unit: 'ms', value: Number, floor: 'small', bound: { atMost: 100 } })
  return { rows: [row], skipped: [], raw: Object.fromEntries(rounds) }
}

/** 2 % have failed, 8 % are delayed and have rows of their own, 30 % are ready in a paused queue, and the others are done. */
export async function fill(home: string, runs: number): Promise<void> {
  await using system = await joinSystem({ home })
  await system.serve(work)
  const { nothing, fail } = system.open(work)
  const share = (percent: number): number[] => Array.from({ length: (runs * percent) / 100 }, (_, index) => index)
  const queue = system.queue('/queues/bench')
  await fail.with({ queue }).startMany(share(2))
  await nothing.with({ queue }).startMany(share(60))
  for (let left = 1; left > 0; await delay(200))
    left = await queue.describe().then(({ ready, running }) => ready + running)
  await queue.pause()
  await nothing.with({ queue }).startMany(share(30))
  await nothing.with({ delayMs: 86_400_000 }).startMany(share(8))
}
