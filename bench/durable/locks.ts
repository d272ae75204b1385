/** What a lock costs: when it is free, when its member held it last, and among 64 contenders. */
import { join } from 'node:path'
import { ratio } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import type { LockMethods } from './lock-process.ts'

export async function measureLocks({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  await using stack = new AsyncDisposableStack()
  const start = (): Remote<LockMethods> =>
    stack.use(new Remote<LockMethods>(new URL('./lock-process.ts', import.meta.url), join(diskFolder, 'locks')))
  const contend = async (members: readonly Remote<LockMethods>[], tasks: number) => {
    const run = (forMs: number) => Promise.all(members.map((member) => member.request('contend', { tasks, forMs })))
    await run(effort.warmUpMs)
    const results = await run(effort.throughputMs)
    const sum = (of: 'grants' | 'writes' | 'ms'): number => results.reduce((total, each) => total + each[of], 0)
    return {
      results,
      rate: (1_000 * members.length * sum('grants')) / sum('ms'),
      writesEach: sum('writes') / sum('grants'),
    }
  }
  progress.say('locks')
  const first = start()
  const again = await contend([first], 1)
  const free = await first.request('takeFree', null)
  const members = [first, start(), start(), start()]
  const many = await contend(members, 16)
  const few = await contend(members, 1)
  return {
    rows: [
      {
        what: 'free locks in a row: acquire and release',
        value: free.writesEach,
        unit: 'writes',
        bound: { atMost: 1.5 },
      },
      {
        what: 'free lock: acquire and release, with the look-up',
        value: free.lockMs,
        unit: 'ms',
        floor: ratio('one durable write', [free.lockMs], [free.writeMs]),
      },
      {
        what: 'lock taken again by its member',
        value: again.rate,
        unit: '/s',
        bound: { atLeast: 80_000, goal: 100_000 },
      },
      {
        what: 'lock, 64 contenders on 4 members: a hand-over',
        value: many.writesEach,
        unit: 'writes',
        bound: { atMost: 1 },
      },
      { what: 'lock, 64 contenders on 4 members: grants', value: many.rate, unit: '/s' },
      { what: 'lock, 4 contenders on 4 members: a hand-over', value: few.writesEach, unit: 'writes' },
      { what: 'lock, 4 contenders on 4 members: grants', value: few.rate, unit: '/s' },
    ],
    skipped: [],
    raw: { free, again, many, few },
  }
}
