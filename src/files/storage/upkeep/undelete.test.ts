/** Bringing back files and folders, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../../test/support/effort.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { collect } from './collection-pass.ts'
import { pauseMsMin } from './discarded-earlier.ts'
import { collectFully, graceMs, listed, play, removedFile } from './fixtures/passes.ts'

describe('undelete', () => {
  it('brings back a file before any pass and during its grace, but not afterwards', () =>
    play(async (system) => {
      const { files } = system
      for (const name of ['early\u202fone', 'late', 'never']) await removedFile(system, name)
      await files.undelete('/early\u202fone')
      await collect(system.internals)
      await files.undelete('/late')
      await system.sleep(graceMs)
      await collectFully(system)
      assert.deepEqual([await files.text('/early\u202fone'), await files.text('/late')], ['early\u202fone', 'late'])
      await assert.rejects(files.undelete('/never'), { code: 'name-unknown' })
      assert.deepEqual(await listed(files.deleted()), [])
    }))

  it('lists overwritten versions but no moves, and replaces a file only when asked to', () =>
    play(async ({ files }) => {
      for (const text of ['1', '22']) await files.put('/d/f', text, { parents: true })
      await files.put('/new', '333')
      await files.move('/new', '/d/f', { overwrite: true })
      const versions = await listed(files.deleted())
      assert.deepEqual(
        versions.map(({ path, how, sizeBytes }) => `${path} ${how} ${sizeBytes}`),
        ['/d/f replaced 1', '/d/f replaced 2'],
      )
      await assert.rejects(files.undelete('/d/f'), { code: 'name-exists' })
      await assert.rejects(files.undelete('/d/f', { as: '../f' }), { code: 'name-invalid' })
      await files.undelete('/d/f', { as: 'old' })
      await files.undelete('/d/f', { version: versions[0]?.version, overwrite: true })
      assert.deepEqual([await files.text('/d/old'), await files.text('/d/f')], ['22', '1'])
      assert.deepEqual(
        (await listed(files.deleted('/d/f'))).map(({ sizeBytes }) => sizeBytes),
        [3],
      )
    }))

  for (const how of ['its name', 'everything in it'])
    it(`brings back a folder with its masks, after ${how} was removed`, notQuick, () =>
      play(async (system) => {
        const { files, directory } = system
        for (let index = 0; index < 33; index++) await files.put(`/a/b/${index}`, `${index}`, { parents: true })
        await directory.chmod('/a/b', ['all'])
        await directory.enter('/a/b/up', (await directory.lookup('/a')).capability)
        await (how === 'its name' ? directory.remove('/a') : files.remove('/a', { recursive: true }))
        await collect(system.internals)
        assert.equal((await files.undelete('/a')).kind, 'folder')
        await collectFully(system)
        assert.deepEqual([await files.text('/a/b/up/b/32'), (await listed(files.list('/a/b'))).length], ['32', 34])
        assert.deepEqual(await directory.getMasks('/a/b'), [0xffff_ffff, 0, 0, 0])
      }),
    )

  for (const [between, skipDiscarded] of [
    ['a pause', false],
    ['a write', true],
  ] as const)
    it(`names what was discarded ${between} before its folder, and ${skipDiscarded ? 'skips' : 'restores'} it`, () =>
      play(async (system) => {
        const { files } = system
        const discarded = ['/d/build', '/d/e/draft']
        const last = ['/d/a', '/d/e/b', '/d/c']
        for (const path of ['/d/build/out', '/d/e/draft', ...last]) await files.put(path, path, { parents: true })
        for (const path of discarded) await files.remove(path, { recursive: true })
        await (between === 'a pause' ? system.sleep(pauseMsMin) : files.put('/d/a', '/d/a'))
        // A slow removal counts as one, however long it takes in all.
        for (const path of [...last, '/d/e', '/d']) {
          await system.sleep(pauseMsMin / 2)
          await files.remove(path)
        }
        assert.deepEqual((await files.undelete('/d', { skipDiscarded })).discarded, discarded)
        if (skipDiscarded) for (const path of discarded) assert.ok(!('discarded' in (await files.undelete(path))))
        for (const path of ['/d/build/out', '/d/e/draft', ...last]) assert.equal(await files.text(path), path)
      }))

  it('brings a folder back as a recursive removal found it, however soon that followed a discard', () =>
    play(async ({ files }) => {
      for (const path of ['/d/good', '/d/e/good', '/d/e/wrong']) await files.put(path, path, { parents: true })
      await files.remove('/d/e/wrong')
      for (let round = 0; round < 2; round++) {
        await files.remove('/d', { recursive: true })
        assert.deepEqual((await files.undelete('/d')).discarded, ['/d/e/wrong'])
        assert.deepEqual(
          (await listed(files.walk('/d'))).map(({ path }) => path),
          ['e', 'good', 'e/good'],
        )
      }
      await files.undelete('/d/e/wrong')
    }))

  it('gives no column what the masks of the old row denied it', () =>
    play(async ({ files, directory }) => {
      const others = files.at(directory.restrict({ rights: ['read', 'modify', 'create', 'other'] }))
      await files.put('/secret', 'secret')
      await directory.chmod('/secret', ['all'])
      await directory.remove('/secret')
      assert.deepEqual(await listed(others.deleted()), [])
      await assert.rejects(others.undelete('/secret'), { code: 'access-refused' })
      await files.put('/secret', 'public')
      await assert.rejects(files.undelete('/secret', { overwrite: true }), { code: 'access-refused' })
      await files.undelete('/secret', { as: 'back' })
      await assert.rejects(others.text('/back'), { code: 'name-unknown' })
      assert.equal(await files.text('/back'), 'secret')
    }))

  it('does not make a destroyed folder again for a capability that was narrowed or is not genuine', () =>
    play(async ({ files, directory }) => {
      await files.put('/private/file', 'secret', { parents: true })
      const { capability } = await directory.lookup('/private')
      const damaged = Capability.toBytes(capability).map((byte, at, all) => (at === all.length - 1 ? byte ^ 1 : byte))
      await directory.enter('/narrowed', capability.restrict({ rights: ['read', 'other'] }))
      await directory.enter('/damaged', new Capability(damaged))
      for (const path of ['/narrowed', '/damaged', '/private']) await files.remove(path, { recursive: true })
      for (const path of ['/narrowed', '/damaged']) await assert.rejects(files.undelete(path), { code: 'name-unknown' })
    }))

  it('keeps all rows of the largest install, and none in a system without files', notQuick, () =>
    play(async ({ files, directory, internals: { member } }) => {
      await directory.create('/plain')
      await directory.remove('/plain')
      assert.deepEqual((await member.engine.list('removed/')).entries, [])
      const paths = Array.from({ length: 32 }, (_, index) => `/${index}/file`)
      for (const path of paths) await files.put(path, path, { parents: true })
      await directory.install(paths.map((path) => ({ kind: 'remove', path })))
      assert.equal((await listed(files.deleted())).length, 32)
    }),
  )
})
