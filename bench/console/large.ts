/**
 * The time from the link to the first rows of a view over a large system, beside a small one. Each round has a new
 * console, which has read nothing yet.
 *
 * Names and runs are real. Two cores cannot run 200 members, so there the console's answer repeats the real ones, and the
 * figure covers only the page.
 */
import { join } from 'node:path'
import { join as joinSystem } from '../../src/cardumen.ts'
import { fill } from '../capabilities/filling.ts'
import { startMembers } from '../durable/members.ts'
import { figure } from '../harness/figure.ts'
import { interleave } from '../harness/rounds.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import { type BenchConsole, startConsole } from './bench-console.ts'
import { launchBrowser, timeToDraw, withoutBrowser } from './browser.ts'

const bound = { atMost: 1_200, goal: 500 }
const ROUNDS_MAX = 3
const SIZES = {
  large: { members: 200, names: 10_000, runs: 100_000 },
  small: { members: 4, names: 10, runs: 10 },
} as const
const VIEWS = [
  { what: 'System with 200 members, the page alone', address: '/system', selector: 'main tbody tr', bound },
  { what: 'Names with 10,000 rows', address: '/names?id=/many/name-0', selector: 'main a[href*="name-1"]', bound },
  { what: 'Work with 100,000 runs', address: '/work', selector: 'main tbody a[href*="id="]', bound },
  // Meanwhile, a notice stands above the table.
  {
    what: 'the same, until all runs are read',
    address: '/work',
    selector: 'main:not(:has(.notice ~ .table)) tbody tr',
  },
]

type Size = keyof typeof SIZES

export async function measureLarge({ effort, progress, folder }: Context): Promise<SuiteResult> {
  if (withoutBrowser !== undefined) return withoutBrowser
  await using stack = new AsyncDisposableStack()
  for (const [size, { names, runs }] of Object.entries(SIZES)) {
    progress.say(`filling the ${size} system`)
    const home = join(folder, size)
    await using starting = new AsyncDisposableStack()
    const starters = await startMembers(starting, home, 2)
    await Promise.all(starters.map((member) => member.request('startSleepers', runs / starters.length, 600_000)))
    await using system = await joinSystem({ home })
    await fill(system.directory, '/many', names)
  }
  for (const size of Object.keys(SIZES)) await startMembers(stack, join(folder, size), 2)
  const browser = stack.use(await launchBrowser())
  const rows: Row[] = []
  const raw: Record<string, unknown> = {}
  for (const { address, selector, ...row } of VIEWS) {
    const rounds = await interleave(Object.keys(SIZES), Math.min(effort.rounds, ROUNDS_MAX), progress, async (size) => {
      await using watcher = await startConsole(join(folder, size))
      if (address === '/system') await repeatMembers(watcher, SIZES[size as Size].members)
      return await timeToDraw(browser, watcher.link(address), selector)
    })
    rows.push(figure(rounds, 'large', { ...row, unit: 'ms', value: Number, floor: 'small' }))
    raw[row.what] = Object.fromEntries(rounds)
  }
  return { rows, skipped: [], raw }
}

async function repeatMembers(watcher: BenchConsole, length: number): Promise<void> {
  const real = await watcher.ask<{ readonly members: readonly object[] }>('overview', {})
  const members = Array.from({ length }, (_, index) => ({
    ...real.members[index % real.members.length],
    name: `m${index + 1}`,
  }))
  watcher.replaced.set('overview', () => ({ ...real, members }))
}
