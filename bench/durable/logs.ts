/** What a log costs functions of two steps: the same functions, with and without a line in each run's log. */
import { join } from 'node:path'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import { load } from './functions.ts'
import { startMembers } from './members.ts'

const PROCESSES = 2

export async function measureLogs({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  await using stack = new AsyncDisposableStack()
  const members = await startMembers(stack, join(diskFolder, 'logs'), PROCESSES)
  const measure = async (name: string, durationMs: number): Promise<number> => {
    await Promise.all(members.map((member) => member.request('choose', name === 'a line' ? 'printing' : 'silent')))
    return (await load(members, durationMs)).perSecond
  }
  const names = ['a line', 'no line']
  for (const name of names) await measure(name, 10 * effort.warmUpMs)
  const rounds = await interleave(names, effort.rounds, progress, (name) => measure(name, 3 * effort.throughputMs))
  const row = figure(rounds, 'a line', {
    what: 'two-step functions that print a line, two members',
    unit: '/s',
    value: Number,
    floor: ['no line', { atLeast: 0.6, goal: 0.95 }],
  })
  return { rows: [row], skipped: [], raw: Object.fromEntries(rounds) }
}
