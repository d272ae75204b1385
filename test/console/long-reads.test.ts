/** A console may run in a user's process, and SQLite answers without leaving the turn. So long reads must pause. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { join } from '../../src/cardumen.ts'
import { scan } from '../../src/console/work/listing.ts'
import { RunIndex } from '../../src/console/work/run-index.ts'
import { runPrefix } from '../../src/services/durable/runs/state/rows.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { numbered, storeRuns } from './fixtures/stored-runs.ts'

it('the event loop turns while the console reads many rows', async () => {
  await using sandbox = new Sandbox()
  await using system = await join({ home: sandbox.home })
  const { engine } = system.internals.member
  await storeRuns(engine, numbered('run-', 1_100), 'done')
  const readers = {
    scan: () => scan(engine, { prefix: runPrefix, read: ({ key }) => key }),
    async index() {
      const index = new RunIndex(engine)
      await index.whenRead
      index.close()
    },
  }
  for (const [name, read] of Object.entries(readers)) {
    let hasTurned = false
    setImmediate(() => (hasTurned = true))
    await read()
    assert.ok(hasTurned, name)
  }
})
