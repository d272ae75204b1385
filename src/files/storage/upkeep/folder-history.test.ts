/** Purging a path and bounding a folder's history, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { recoverWith } from '../../../base/cardumen-error.ts'
import type { Transaction } from '../../../platform/engine.ts'
import { objectIn } from '../../../core/naming/file-objects.ts'
import { decodeRemovedRow, putRemovedRow } from '../../../core/naming/directory/client.ts'
import type { Files } from '../interface.ts'
import { collect } from './collection-pass.ts'
import { historyBytesMin, wholeVersionsKept } from './default-bound.ts'
import { checkEveryMs } from './offer-upkeep.ts'
import { collectFully, exists, listed, play, removedFile } from './fixtures/passes.ts'
import { graceMsDefault } from '../../../core/contents/interface.ts'
import { setGraceMs, setNeedsTrimming } from './rows.ts'

const parents = { parents: true }
const unlessRefused = recoverWith(undefined, 'name-unknown', 'name-exists')

async function keptPaths(files: Files): Promise<string[]> {
  return (await listed(files.deleted())).map(({ path }) => path).sort()
}

describe('a purge', () => {
  const aFile = fc.constantFrom('/a/f', '/a/b/f', '/a/b/g', '/ab/f')
  const aPath = fc.oneof(aFile, fc.constantFrom('/a', '/a/b'))
  const aStep = fc.tuple(fc.constantFrom('put', 'put', 'link', 'remove', 'rebuild'), aFile, aPath)

  it('ends the history at and below its path only, and at the root leaves just the present files', notQuick, () =>
    fc.assert(
      fc.property(fc.array(aStep, { minLength: 8 }), aPath, (steps, purged) =>
        play(async ({ files, internals: { member } }) => {
          let last = await files.put('/first', 'first')
          for (const [index, [kind, file, path]] of steps.entries()) {
            if (kind === 'put') last = await files.put(file, `${index % 3}`, parents)
            else if (kind === 'link') await files.link(file, last.capability, parents)
            else await files.remove(path, { recursive: true }).catch(unlessRefused)
            if (kind === 'rebuild') await files.undelete(path).catch(unlessRefused)
          }
          const present = (await listed(files.walk())).filter(({ kind }) => kind === 'file')
          const outside = (await keptPaths(files)).filter((path) => !`${path}/`.startsWith(`${purged}/`))
          await files.purge(purged).catch(unlessRefused)
          assert.deepEqual(await keptPaths(files), outside)
          await files.purge('/')
          for (const { path } of present) await files.read(path)
          const records = (await member.engine.list('file/')).entries
          assert.equal(records.length, new Set(present.map(({ capability }) => objectIn(capability))).size)
          assert.deepEqual((await member.engine.list('removed/')).entries, [])
        }),
      ),
      { numRuns: 12 },
    ),
  )

  it('stays within a home, and out of the folders that it only links to', () =>
    play(async ({ files, directory }) => {
      for (const text of ['old', 'new'])
        for (const path of ['/home/f', '/shared/f']) await files.put(path, text, parents)
      await directory.enter('/home/link', (await directory.lookup('/shared')).capability)
      const home = await directory.open('/home')
      for (const rights of [
        ['read', 'owner'],
        ['read', 'modify', 'other'],
      ] as const) {
        const guest = files.at(home.restrict({ rights }))
        for (const path of ['/', '/f']) await assert.rejects(guest.purge(path), { code: 'access-refused' })
        await assert.rejects(guest.setHistory('/', 0), { code: 'access-refused' })
      }
      assert.deepEqual(await files.at(home).purge('/'), {
        versions: 1,
        deleted: { files: 1, bytes: 3 },
        skipped: ['/link'],
      })
      assert.equal((await files.purge('/shared')).versions, 1)
    }))

  it('spares a file that was touched after its removal, or that its row could only read', () =>
    play(async (system) => {
      const { files } = system
      const touched = await removedFile(system, 'touched')
      await system.sleep(100)
      await files.touch(touched)
      const { capability: lent } = await files.create('lent')
      await files.link('/lent', lent.restrict({ rights: ['read'] }))
      await files.remove('/lent')
      await files.purge('/')
      assert.deepEqual([await exists(system, touched), await exists(system, lent)], [true, true])
    }))

  it('leaves no name without its file when it overtakes an undelete', (test) =>
    play(async (system) => {
      const { files } = system
      const { engine } = system.internals.member
      const file = await removedFile(system, 'f')
      const transact = engine.transact.bind(engine)
      const mocked = test.mock.method(engine, 'transact', async (transaction: Transaction) => {
        const result = await transact(transaction)
        if (transaction.then[0]?.key.startsWith('removed/') !== true) return result
        mocked.mock.restore()
        assert.equal((await files.purge('/f')).versions, 1)
        return result
      })
      await files.undelete('/f')
      assert.ok(await exists(system, file))
    }))

  it('refuses bad input', () =>
    play(async ({ files }) => {
      await files.put('/f', 'f')
      await assert.rejects(files.purge(''), { code: 'name-invalid' })
      await assert.rejects(files.purge('/absent'), { code: 'name-unknown' })
      await assert.rejects(files.setHistory('/f', 1), { code: 'not-a-directory' })
      for (const bytes of [-1, 0.5, Number.NaN, '1', undefined])
        await assert.rejects(files.setHistory('/', bytes as number), { code: 'option-invalid' })
    }))
})

describe('a bound on history', () => {
  it('holds by default and between passes, but not for a last version, an older row or a small file', notQuick, () =>
    play(
      async (system) => {
        const { files } = system
        const { engine } = system.internals.member
        await setGraceMs(engine, graceMsDefault)
        await files.put('/d/model', 'older', parents)
        await files.put('/d/model', 'removed')
        for (const entry of (await engine.list('removed/')).entries) {
          const { isBounded: _, ...older } = decodeRemovedRow(entry)
          await engine.transact({ then: [putRemovedRow(older)] })
        }
        await files.remove('/d/model')
        await collect(system.internals)
        const sizeBytes = historyBytesMin / wholeVersionsKept
        for (let at = 0; at < wholeVersionsKept + 2; at++) {
          await files.put('/d/model', new Uint8Array(sizeBytes).fill(at))
          await files.put('/d/note', `${at}`)
        }
        const sizesOf = async (path: string): Promise<unknown[]> =>
          (await listed(files.deleted(path))).map((deleted) => deleted.sizeBytes)
        await files.setHistory('/', Infinity)
        assert.equal((await collect(system.internals)).deleted.files, 0)
        await files.setHistory('/', 'default')
        await setNeedsTrimming(engine, true)
        await system.sleep(checkEveryMs + 60_000)
        assert.deepEqual(await sizesOf('/d/model'), [
          5,
          7,
          ...Array.from({ length: wholeVersionsKept }, () => sizeBytes),
        ])
        assert.equal((await sizesOf('/d/note')).length, wholeVersionsKept + 1)
        assert.equal((await collect(system.internals)).deleted.files, 0)
      },
      { members: 1, hosts: 1, sites: 1 },
    ),
  )

  it('keeps the newest versions that fit, and counts no content twice or while it is present', notQuick, () =>
    fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 6 }), { minLength: 4 }), fc.nat(12), (sizes, bytesMax) =>
        play(async (system) => {
          const { files, internals } = system
          await setGraceMs(internals.member.engine, graceMsDefault)
          await removedFile(system, 'outside')
          for (const size of sizes) await files.put('/d/e/f', 'x'.repeat(size), parents)
          await files.setHistory('/d', bytesMax)
          const old = sizes.slice(0, -1)
          const costFrom = (at: number): number =>
            [...new Set(old.slice(at))].reduce((sum, size) => (size === sizes.at(-1) ? sum : sum + size), 0)
          // The first pass only notices them.
          for (const expected of [old, old.filter((_, at) => costFrom(at) <= bytesMax)]) {
            assert.equal((await collect(internals)).deleted.files, old.length - expected.length)
            assert.deepEqual(
              (await listed(files.deleted('/d'))).map(({ sizeBytes }) => sizeBytes),
              expected,
            )
          }
          await files.undelete('/outside')
        }),
      ),
      { numRuns: 8 },
    ),
  )

  it('comes back with its folder, and goes when nothing is left of that', () =>
    play(async (system) => {
      const { files, internals } = system
      await files.put('/d/f', 'f', parents)
      await files.setHistory('/d', 5)
      await files.remove('/d', { recursive: true })
      await files.undelete('/d')
      const { folders } = await (await internals.files.store()).historyOf(system.directory).sizes('/')
      assert.deepEqual(folders, [{ path: '/d', presentBytes: 1, historyBytes: 0, historyBytesMax: 5 }])
      await files.remove('/d', { recursive: true })
      await files.purge('/d')
      await collectFully(system)
      for (const prefix of ['file-upkeep/bound/', 'file-upkeep/rebuilt/', 'file-upkeep/removal/'])
        assert.deepEqual((await internals.member.engine.list(prefix)).entries, [])
    }))
})
