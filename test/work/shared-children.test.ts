/** Shared children in `cardumen/testing` and on real engines. The simulated interleavings are beside the source. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork, join, step } from '../../src/cardumen.ts'
import { checkCrashes, testRun } from '../../src/testing.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const existing = { onConflict: 'use-existing' } as const
const convert = { ...existing, fromArguments: { key: 'convert-{0}' } } as const

const files = defineWork(
  'files',
  {
    async convert(_id: string, note: string): Promise<string> {
      await step('book', () => note, { undo: () => undefined })
      await step.sleep('work', 60_000)
      return note
    },
    share: (note: string): Promise<string> => step.call('convert', files.convert, 'a', note),
    async all(): Promise<string[]> {
      const calls = ['one', 'two'].map((note) => step.call('share', files.share, note))
      await step.sleep('pause', 1_000)
      const early = step.call('convert', files.convert, 'a', 'three')
      await step.race('race', { call: () => files.share('four'), late: () => step.sleep('late', 1_000) })
      await step.start('start', files.convert, 'a', 'five')
      return await Promise.all([...calls, early, files.share('six')])
    },
    async impatient(): Promise<string[]> {
      const first = step.with({ deadlineMs: 1_000 }).call('first', files.share, 'one')
      await step.sleep('pause', 500)
      const second = step.call('second', files.share, 'two')
      return [await first.catch((error: { code: string }) => error.code), await second]
    },
    async fail(): Promise<void> {
      await step.call('done', files.convert, 'a', 'one')
      throw new Error('no')
    },
  },
  { cleanups: 'declared', defaults: { functions: { convert } } },
)

it('in a test, all parents and all steps of one parent get the result of the first call', async () => {
  assert.deepEqual(await testRun(files.all).result(), ['one', 'one', 'one', 'one'])
})

it('in a test, a shared child is the same after a crash at any point', slow, async () => {
  await checkCrashes(files.all)
})

it('in a test, the child outlives a parent that times out or is cancelled', async () => {
  assert.deepEqual(await testRun(files.impatient).result(), ['timed-out', 'one'])
  const run = testRun(files.share, ['one'])
  await run.cancel()
  await assert.rejects(run.result(), { code: 'cancelled' })
  assert.equal(run.elapsedMs, 0)
  assert.doesNotThrow(() => run.send('word', 1, { to: 'convert-a' }))
})

it('a parent that fails owes no undo for a shared child', async () => {
  const run = testRun(files.fail)
  await assert.rejects(run.result(), /no/)
  assert.equal(run.problem, undefined)
})

it('onConflict is refused with an undo, without a key, and with an unknown value', async () => {
  const mistakes = [
    () => step.with({ undo: () => undefined }).call('child', files.convert, 'a', 'one'),
    () => step.with(existing).call('child', files.share, 'one'),
    () => step.with({ key: 'k', onConflict: 'ignore' as never }).start('child', files.share, 'one'),
  ]
  for (const mistake of mistakes)
    await assert.rejects(testRun((): Promise<string> => mistake()).result(), /(key|onConflict) of step "child"/)
  assert.throws(() => defineWork('w', { f: () => 1 }, { defaults: { onConflict: 'ignore' as never } }), /onConflict/)
})

/** The parents join while the child is being executed, and one of them is cancelled. */
async function assertShared(engine?: string): Promise<void> {
  const [hasBegun, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const joined = new Map(['one', 'two', 'three'].map((note) => [note, Promise.withResolvers<void>()]))
  let executions = 0
  const work = defineWork(
    'real',
    {
      async convert(_id: string, note: string): Promise<string> {
        executions++
        hasBegun.resolve()
        return await mayEnd.promise.then(() => note)
      },
      async share(note: string): Promise<string> {
        const call = step.call('convert', work.convert, 'a', note)
        await step('tell', () => joined.get(note)?.resolve())
        return await call
      },
    },
    { cleanups: 'declared', defaults: { functions: { convert: { ...convert, retentionMs: 0 } } } },
  )
  await using system = await join({ home: temporaryFolder().path, ...(engine !== undefined && { engine }) })
  await system.serve(work)
  await system.open(work).convert.start('a', 'web')
  await hasBegun.promise
  const [first, ...others] = await Promise.all(Array.from(joined.keys(), (note) => system.open(work).share.start(note)))
  for (const { promise } of joined.values()) await promise
  await first?.cancel({ descendants: true })
  await assert.rejects(Promise.resolve(first?.result()), { code: 'cancelled' })
  mayEnd.resolve()
  assert.deepEqual([executions, ...(await Promise.all(others.map((run) => run.result())))], [1, 'web', 'web'])
}

it('on SQLite, parents await a run that a program has started', () => assertShared())

it('on PostgreSQL, parents await a run that a program has started', needsPostgres, async () => {
  await using postgres = await TestPostgres.start()
  await assertShared(postgres.url)
})
