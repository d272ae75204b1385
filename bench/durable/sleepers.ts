/** What 100,000 sleeping runs cost: the memory of members, and the time that a new process needs to join. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { canObserve, residentMb } from '../harness/processes.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import { startMember, startMembers } from './members.ts'

const RUNS = 100_000

export async function measureSleepers({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  if (!canObserve) return { rows: [], skipped: ['sleeping runs: memory is read on Linux only'], raw: null }
  const home = join(diskFolder, 'sleepers')
  const largestMb = async (members: readonly { pid: number }[], afterMs = effort.idleMs): Promise<number> => {
    await delay(afterMs)
    return Math.max(...members.map(({ pid }) => residentMb(pid)))
  }
  progress.say('starting 100,000 runs that sleep')
  await using stack = new AsyncDisposableStack()
  const starters = await startMembers(stack, home, 4)
  await Promise.all(starters.map((member) => member.request('startSleepers', RUNS / starters.length, 600_000)))
  const afterStartsMb = await largestMb(starters)
  // V8 keeps the heap that the burst needed for about 100 s.
  const restMs = 12 * effort.idleMs
  const restedMb = await largestMb(starters, restMs)
  await stack.disposeAsync()
  const startMs = performance.now()
  await using member = await startMember(home)
  const joinedMs = performance.now() - startMs
  const afterBurst = { atMost: 700, goal: 150 }
  const bound = { atMost: 190, goal: 150 }
  return {
    rows: [
      {
        what: '100,000 sleeping runs: largest member that started them',
        value: afterStartsMb,
        unit: 'MB',
        bound: afterBurst,
      },
      {
        what: `100,000 sleeping runs: the same, ${restMs / 1_000} s later`,
        value: restedMb,
        unit: 'MB',
        bound: afterBurst,
      },
      { what: '100,000 sleeping runs: a new member, alone', value: await largestMb([member]), unit: 'MB', bound },
      {
        what: '100,000 sleeping runs: a process starts and joins',
        value: joinedMs,
        unit: 'ms',
        bound: { atMost: 1_800, goal: 1_000 },
      },
    ],
    skipped: [],
    raw: null,
  }
}
