/** Runs bypass the log of SQLite and PostgreSQL, but the collector of files must learn of the capabilities in them. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { it } from 'node:test'
import { encode } from '../../src/base/codec/codec.ts'
import { Capability, join } from '../../src/cardumen.ts'
import { runMentionsKey } from '../../src/platform/run-mentions.ts'
import type { RunWrite } from '../../src/platform/run-store.ts'
import { objectIn } from '../../src/core/naming/file-objects.ts'
import { Marking } from '../../src/files/storage/upkeep/marking.ts'
import { readyJob } from '../engines/fixtures/ready-job.ts'
import { furtherVariant } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const mentions: Record<string, (file: Capability) => Partial<RunWrite>> = {
  input: (file) => ({ put: { ...readyJob, input: encode([file]) } }),
  details: (file) => ({ put: { ...readyJob, details: encode(encodeURIComponent(Capability.toText(file))) } }),
  part: (file) => ({ parts: [{ name: 'inbox/1', value: encode(file) }] }),
  key: (file) => ({ key: Capability.toText(file) }),
}

const key = randomBytes(32).toString('base64')

for (const [name, options, encryptionKey] of [
  ['SQLite', {}, undefined],
  ['SQLite with a key', {}, key],
  ['PostgreSQL', needsPostgres, undefined],
  ['PostgreSQL with a key', needsPostgres.skip ? needsPostgres : furtherVariant, key],
] as const)
  it(`on ${name}, a pass counts what a run gets after the scan, and only while the run exists`, options, async () => {
    using folder = temporaryFolder()
    await using server = name.startsWith('SQLite') ? undefined : await TestPostgres.start()
    await using system = await join({ home: folder.path, engine: server?.url, encryptionKey })
    const { engine } = system.internals.member
    const write = (run: RunWrite) => engine.transact({ then: [], runs: [run] })
    const isMarked = async (file: Capability, afterScan?: () => Promise<unknown>): Promise<boolean> => {
      const marking = await Marking.begin(system.internals, undefined)
      await marking.markNamed()
      await afterScan?.()
      await marking.catchUp(() => engine.put('barrier', new Uint8Array(0)))
      marking.close()
      return marking.mentionsOf(objectIn(file)) > 0
    }
    await write({
      key: 'plain',
      ifVersion: 0,
      put: { ...readyJob, input: encode(['A'.repeat(99), Int32Array.of(1, ...Array(20).fill(0))]) },
    })
    assert.equal(await engine.get(runMentionsKey), undefined)
    for (const [place, mention] of Object.entries(mentions)) {
      const { capability } = await system.files.put('/file', place)
      await system.files.remove('/file')
      const run = { key: place, ifVersion: 0, put: readyJob, ...mention(capability) }
      assert.deepEqual([await isMarked(capability, () => write(run)), await isMarked(capability)], [true, true], place)
      await write({ key: run.key, ifVersion: (await engine.runs.read([run.key]))[0]?.version, removes: true })
      assert.equal(await isMarked(capability), false, place)
    }
  })
