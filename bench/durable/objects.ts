/** Changes and reads of durable objects that another process owns, with zod schemas. */
import { join } from 'node:path'
import { figure } from '../harness/figure.ts'
import { Remote } from '../harness/remote.ts'
import { interleave } from '../harness/rounds.ts'
import { median } from '../harness/statistics.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'
import type { Load, ObjectMethods } from './object-process.ts'

const IN_FLIGHT = 1_000
const changes = [
  ['one object: changes', 'change', 1, { atLeast: 20_000, goal: 30_000 }],
  ['1,000 objects: changes', 'change', 1_000, { atLeast: 10_000, goal: 15_000 }],
  ['one object: changes with keys', 'change with a key', 1, undefined],
  ['1,000 objects: changes with keys', 'change with a key', 1_000, undefined],
] as const

export async function measureObjects({ effort, progress, diskFolder }: Context): Promise<SuiteResult> {
  const start = () =>
    new Remote<ObjectMethods>(new URL('./object-process.ts', import.meta.url), join(diskFolder, 'objects'))
  await using owner = start()
  await owner.request('serve', null)
  await using caller = start()
  const measure = async (load: Load, forMs: number) => {
    await caller.request('run', { ...load, forMs: effort.warmUpMs })
    const { calls, ms } = await caller.request('run', { ...load, forMs })
    return { rate: (1_000 * calls) / ms }
  }
  progress.say('creating objects')
  const rows: Row[] = [
    { what: 'the first 1,000 objects of two new processes', value: await caller.request('create', 1_000), unit: '/s' },
  ]
  for (const [what, call, objects, bound] of changes) {
    progress.say(what)
    const rounds = []
    for (let round = 0; round < effort.rounds; round++)
      rounds.push(await measure({ call, objects, inFlight: IN_FLIGHT }, effort.throughputMs))
    rows.push({ what, value: median(rounds.map(({ rate }) => rate)), unit: '/s', bound })
  }
  const alone = (call: Load['call']) => measure({ call, objects: 1, inFlight: 1 }, effort.latencyMs)
  const reads = await interleave(['read', 'a null call'], effort.rounds, progress, (name) =>
    alone(name === 'read' ? name : 'null'),
  )
  rows.push(
    figure(reads, 'read', {
      what: 'a read of an object alone',
      unit: 'us',
      value: ({ rate }) => 1e6 / rate,
      floor: ['a null call', { atMost: 2 }],
    }),
  )
  // Last, because the owner goes on releasing these objects.
  const changed = 'changes of one object'
  const creations = await interleave(['create', changed], effort.rounds, progress, (name) =>
    measure({ call: name === 'create' ? name : 'change', objects: 1, inFlight: IN_FLIGHT }, effort.throughputMs),
  )
  rows.push(
    figure(creations, 'create', {
      what: 'new objects in one directory',
      unit: '/s',
      value: ({ rate }) => rate,
      floor: [changed, { atLeast: 0.05, goal: 0.1 }],
    }),
  )
  return { rows, skipped: [], raw: Object.fromEntries([...reads, ...creations]) }
}
