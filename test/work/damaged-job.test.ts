/** Damage in the tables of a real SQLite file. `src/work/runs/standing-still.test.ts` has the other rules. */
import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import { it } from 'node:test'
import { defineWork, join } from '../../src/cardumen.ts'
import { removeDamagedRow, unreadableRows } from '../../src/work/runs/read/inspect.ts'
import { firstCaseOnly } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const work = defineWork('mail', { send: (to: string) => to })
const effort = firstCaseOnly()
const damages = {
  details: "update runs set details = substr(details, 1, 5) where key = 'one'",
  arguments: "update run_inputs set input = substr(input, 1, 5) where run = (select id from runs where key = 'one')",
}

async function storeJobsAndDamage(home: string, sql: string): Promise<void> {
  await using system = await join({ home })
  const queue = system.queue('/queues/mails', { concurrency: 1 })
  for (const key of ['one', 'two', 'three']) await system.open(work).send.with({ queue, key }).start(key)
  await system.close()
  using database = new DatabaseSync(globSync(`${home}/**/*.{sqlite,db}`)[0] ?? assert.fail())
  assert.equal(database.prepare(sql).run().changes, 1)
}

for (const [name, sql] of Object.entries(damages))
  it(`a job whose ${name} are cut short does not hold up the jobs behind it`, effort(), async () => {
    using home = temporaryFolder()
    await storeJobsAndDamage(home.path, sql)
    await using system = await join({ home: home.path })
    await system.serve(work)
    assert.equal(await system.runs.get('three').result({ timeoutMs: 60_000 }), 'three')
    assert.deepEqual(await Array.fromAsync(unreadableRows(system.internals.member)), [
      { row: 'durable/run/one', holds: 'a run', code: 'state-damaged' },
    ])
    await assert.rejects(system.runs.get('one').describe(), { code: 'state-damaged' })
    await system.runs.get('one').cancel({ force: true })
    assert.partialDeepStrictEqual(await system.queue('/queues/mails').describe(), { ready: 0, running: 0, failed: 0 })
  })

it('a queue continues once its damaged limits are removed', effort(), async () => {
  using home = temporaryFolder()
  await storeJobsAndDamage(home.path, 'update run_queues set limits = substr(limits, 1, 5)')
  await using system = await join({ home: home.path })
  await system.serve(work)
  const [damaged] = await Array.fromAsync(unreadableRows(system.internals.member))
  assert.equal(damaged?.holds, 'the limits of a queue')
  assert.equal((await system.queue('/queues/mails').describe()).ready, 3)
  for (const wasDamaged of [true, false])
    assert.equal(await removeDamagedRow(system.internals, damaged.row), wasDamaged)
  assert.equal(await system.runs.get('three').result({ timeoutMs: 60_000 }), 'three')
})
