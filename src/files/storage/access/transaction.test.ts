/** What a transaction validates and refuses. `src/scenarios/files/file-semantics.test.ts` adds faults. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../../test/support/effort.ts'
import { signalSource } from '../../../base/signal.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { Files } from '../interface.ts'
import type { FileTransaction } from './interface.ts'

/** The files /a and /b contain "1" at first. */
function play(director: (files: Files, others: Files) => Promise<void>): Promise<void> {
  return playOnHosts(
    async (world) => {
      const [files, others] = [world.system('m1').files, world.system('m2').files]
      await files.put('/a', '1')
      await files.put('/b', '1')
      await director(files, others)
    },
    { members: 2, hosts: 2 },
  )
}

describe('a transaction over files', () => {
  it('sees its own changes, and shows them only when it commits', () =>
    play(async (files, others) => {
      const result = await files.transaction(async (view) => {
        await view.put('/c', `${await view.text('/a')}2`)
        await view.remove('/a')
        await view.put('/brief', '')
        await view.remove('/brief')
        assert.deepEqual([await view.exists('a'), await others.text('/a')], [false, '1'])
        await assert.rejects(others.stat('/c'), { code: 'name-unknown' })
        return await view.text('c')
      })
      assert.deepEqual([result, await others.text('/c')], ['12', '12'])
      assert.deepEqual(await Array.fromAsync(others.list('/'), ({ name }) => name), ['b', 'c'])
    }))

  for (const [what, path, change] of [
    ['a file that it only read is replaced', '/a', (files: Files) => files.put('/a', '2')],
    ['a file that it only read is removed', '/a', (files: Files) => files.remove('/a')],
    ['a file that it missed appears', '/new', (files: Files) => files.put('/new', '')],
    ['a file appears with its folders', '/x/y/z', (files: Files) => files.put('/x/y/z', '', { parents: true })],
    ['the folder of a file is moved', '/d/e', (files: Files) => files.move('/d', '/moved')],
  ] as const)
    it(`runs again if ${what}`, () =>
      play(async (files, others) => {
        await files.put('/d/e', '', { parents: true })
        let attempts = 0
        await files.transaction(async (view) => {
          await view.exists(path)
          if (++attempts === 1) await change(others)
          await view.put('/b', `${attempts}`)
        })
        assert.equal(await others.text('/b'), '2')
      }))

  for (const target of ['/blue/f', '/a'])
    it(`runs again if a folder gives way to one whose row has the same version, before it writes ${target}`, () =>
      play(async (files, others) => {
        for (const name of ['blue', 'green']) await files.mkdir(name)
        await files.transaction((both) => Promise.all([both.put('/blue/f', 'blue'), both.put('/green/f', 'green')]))
        await files.transaction(async (view) => {
          const text = await view.text('/blue/f')
          if (text === 'blue') await others.move('/blue', '/old').then(() => others.move('/green', '/blue'))
          await view.put(target, `${text}+`)
        })
        assert.equal(await others.text(target), 'green+')
      }))

  it('changes nothing if its paths lead through too many folders', slow, () =>
    play(async (files) => {
      const paths = Array.from({ length: 32 }, (_, index) => `/folder${index}/inner/file`)
      for (const path of paths) await files.put(path, '1', { parents: true })
      const work = (view: FileTransaction) => Promise.all(paths.map((path) => view.put(path, '2')))
      await assert.rejects(files.transaction(work), { code: 'transaction-too-large', executed: 'no' })
      assert.equal(await files.text('/folder0/inner/file'), '1')
    }),
  )

  it('runs again if it threw after it saw files of different moments', () =>
    play(async (files, others) => {
      let attempts = 0
      await files.transaction(async (view) => {
        const a = await view.text('/a')
        if (++attempts === 1)
          await others.transaction((both) => Promise.all([both.put('/a', '2'), both.put('/b', '2')]))
        assert.equal(await view.text('/b'), a)
      })
      assert.equal(attempts, 2)
    }))

  const manyPaths = Array.from({ length: 32 }, (_, index) => `/${index}`)
  for (const [code, fail] of [
    ['name-exists', (_: FileTransaction, files: Files) => files.mkdir('/b')],
    ['name-unknown', (view: FileTransaction) => void view.put('/no-folder/x', '')],
    ['name-unknown', (view: FileTransaction) => view.remove('/none').catch(() => undefined)],
    ['wrong-kind', (view: FileTransaction) => view.put('/', '')],
    ['too-large', (view: FileTransaction) => Promise.all(manyPaths.map((path) => view.exists(path)))],
  ] as const)
    it(`changes nothing after ${code}`, () =>
      play(async (files) => {
        const work = (view: FileTransaction) => view.put('/a', '2').then((): unknown => fail(view, files))
        await assert.rejects(files.transaction(work), { code })
        assert.equal(await files.text('/a'), '1')
      }))

  it('can change 32 files, but none after its end', () =>
    play(async (files) => {
      const view = await files.transaction(async (view) => {
        for (const path of manyPaths) await view.put(path, path)
        return view
      })
      assert.equal(await files.text('/31'), '/31')
      await assert.rejects(view.put('/a', ''), { code: 'closed' })
    }))

  it('gives up at its time limit, and at its signal', () =>
    play(async (files, others) => {
      const losing = (view: FileTransaction) => view.put('/a', 'mine').then(() => others.put('/a', 'theirs'))
      await assert.rejects(files.transaction(losing, { timeoutMs: 1_000 }), { code: 'try-again', executed: 'no' })
      const source = signalSource()
      const cancelled = (view: FileTransaction) => view.put('/a', 'mine').then(() => source.abort())
      await assert.rejects(files.transaction(cancelled, { signal: source.signal }), { code: 'cancelled' })
      assert.equal(await files.text('/a'), 'theirs')
    }))
})
