/** Small messages with 1,000 keys through one topic: on one member, and on four that compete for its rows. */
import { join } from 'node:path'
import { Remote } from '../harness/remote.ts'
import type { Context, SuiteResult } from '../harness/suite.ts'
import type { TopicMethods, Work } from './topic-process.ts'

export async function measureTopics({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  await using stack = new AsyncDisposableStack()
  progress.say('topics')
  const members = Array.from({ length: 4 }, () =>
    stack.use(new Remote<TopicMethods>(new URL('./topic-process.ts', import.meta.url), join(diskFolder, 'topics'))),
  )
  const publish = (count: number, tasks: number, forMs = effort.throughputMs) =>
    Promise.all(members.slice(0, count).map((member) => member.request('publish', { tasks, forMs })))
  const consume = (count: number) =>
    Promise.all(members.slice(0, count).map((member) => member.request('consume', `of-${count}`)))
  await publish(4, 256, effort.warmUpMs)
  const raw = {
    'publish, one at a time': await publish(1, 1),
    'publish, 256 in flight': await publish(1, 256),
    'publish, 256 in flight on each of 4 members': await publish(4, 256),
    'consume and acknowledge': await consume(1),
    'consume, 4 members share a subscription': await consume(4),
  }
  return { rows: Object.entries(raw).flatMap(([what, works]) => rowsOf(`topic: ${what}`, works)), skipped: [], raw }
}

function rowsOf(what: string, works: readonly Work[]): SuiteResult['rows'] {
  const sum = (of: keyof Work): number => works.reduce((total, each) => total + each[of], 0)
  return [
    { what, value: (1_000 * sum('messages')) / Math.max(...works.map(({ ms }) => ms)), unit: '/s' },
    { what: `${what}: CPU a message`, value: sum('cpuUs') / sum('messages'), unit: 'us' },
  ]
}
