/** Executions of durable runs on real threads. */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { JobPool } from '../../../src/compute/jobs/job-pool.ts'
import { hostClock } from '../../../src/os/host-clock.ts'
import { workerThreads } from '../../../src/compute/node/jobs/job-workers.ts'
import { slow } from '../../support/effort.ts'
import { errorOf, OwnedRun, resultOf } from './owned-run.ts'

function onPool(test: TestContext, threadsMax = 1): (name: string, ...args: unknown[]) => OwnedRun {
  const pool = new JobPool(workerThreads, hostClock, {
    name: 'test',
    threadsMax,
    memoryMegabytesMax: 256,
    idleMs: 60_000,
  })
  test.after(() => pool.close())
  return (name, ...args) => new OwnedRun(pool, import.meta.resolve('./fixtures/functions.ts'), name, ...args)
}

describe('a durable run on a real thread', () => {
  it('finds its run from any copy of the package, and its children among the exports', async (test) => {
    const run = onPool(test)
    assert.equal(resultOf(await run('twoSteps', 'a').execute()), 'A run/second')
    assert.deepEqual(resultOf(await run('withSecondCopy').execute()), [false, 1, 2])
    assert.partialDeepStrictEqual(await run('parent').execute(), {
      entries: [{ functionName: 'twoSteps' }],
      children: ['run/child'],
    })
  })

  it('stays awake for a timer that began before its first step', slow, async (test) => {
    assert.equal(resultOf(await onPool(test)('pausesBesideWait').execute()), 42)
  })

  it('shares one thread with a thousand others that wait inside a step', slow, async (test) => {
    const run = onPool(test)
    const ends = await Promise.all(Array.from({ length: 1_000 }, () => run('meet', 1_000).execute()))
    assert.deepEqual(new Set(ends.map((end) => end.kind)), new Set(['done']))
  })

  it('is lost if its function is gone or its thread exits', slow, async (test) => {
    const run = onPool(test)
    assert.partialDeepStrictEqual(await run('renamed').execute(), { failure: { code: 'function-unknown' } })
    assert.partialDeepStrictEqual(await run('exit').execute(), { failure: { code: 'worker-exited' } })
  })

  it('times out in a step that blocks its thread, and cleans up on another', slow, async (test) => {
    const run = onPool(test)('spin', 20)
    assert.partialDeepStrictEqual(await run.execute(), { kind: 'suspended', wakeAtMs: 0 })
    assert.match(errorOf(await run.execute()).message, /step "spin" did not end within 20 ms/)
    assert.partialDeepStrictEqual(run.journal, [{ kind: 'done', name: 'clean up' }])
  })

  it('keeps no later run waiting while it blocks its thread, and can be cancelled', slow, async (test) => {
    const run = onPool(test, 2)
    const blocker = run('spin')
    const ending = blocker.execute()
    await new Promise<void>((resolve) => (blocker.onBatch = resolve))
    blocker.execution?.recorded()
    await run('twoSteps', 'a').execute()
    for (const end of await Promise.all(Array.from({ length: 100 }, () => run('twoSteps', 'a').execute())))
      assert.equal(end.kind, 'done')
    blocker.execution?.cancel('cancelled')
    assert.partialDeepStrictEqual(await ending, { kind: 'suspended', wakeAtMs: 0 })
    blocker.onBatch = () => blocker.execution?.recorded()
    assert.partialDeepStrictEqual(await blocker.execute({ cancel: 'cancelled' }), {
      kind: 'cancelled',
      entries: [{ name: 'clean up' }],
    })
  })
})
