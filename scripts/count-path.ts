/**
 * Counts the functions of `src/work/` that one queued run of two steps executes: `node scripts/count-path.ts`.
 *
 * One process starts the run, executes it and awaits its result, on SQLite. V8's coverage counts closures too.
 */
import { mkdtempDisposableSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { tmpdir } from 'node:os'
import { join as joinPath } from 'node:path'

const session = new Session()
session.connect()
await session.post('Profiler.enable')
await session.post('Profiler.startPreciseCoverage', { callCount: true })
const { defineWork, join, step } = await import('../src/cardumen.ts')

const work = defineWork('path', {
  async twoSteps(): Promise<void> {
    await step('first', () => 1)
    await step('second', () => 2)
  },
})

using folder = mkdtempDisposableSync(joinPath(tmpdir(), 'cardumen-path-'))
await using system = await join({ engine: 'sqlite', home: folder.path })
await system.serve(work)
const queued = system.open(work).twoSteps.with({ queue: system.queue('/queues/path') })
await countSinceLast()
for (const title of ['the first run of a queue', 'a later run']) {
  await (await queued.start()).result()
  console.log(`${title}: ${await countSinceLast()} functions`)
}

async function countSinceLast(): Promise<number> {
  const { result } = await session.post('Profiler.takePreciseCoverage')
  const functions = result.filter(({ url }) => url.includes('/src/work/')).flatMap((file) => file.functions)
  return functions.filter(({ ranges }) => (ranges[0]?.count ?? 0) > 0).length
}
