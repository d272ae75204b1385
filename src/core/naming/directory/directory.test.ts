/** The directory between members of a simulated world: what each operation does, and what it refuses. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineService } from '../../../kernel/service.ts'
import { text } from '../../../kernel/schemas.ts'
import { rights } from '../../../kernel/capabilities/rights.ts'
import { withHomeView } from './home-view.ts'
import { playDirectory, refusedAs } from './fixtures/directory-world.ts'

const Echo = defineService('echo', { say: { input: text(100), output: text(100) } })

describe('the directory', () => {
  it('leads every member from a name to the object that was entered under it', () =>
    playDirectory(async ({ on }) => {
      await on('m2', async (root, system) => {
        const served = await system.serve(Echo, { say: (said) => said })
        await root.enter('/echo', served.capability)
      })
      const said = await on('m3', async (root, system) =>
        system.open(Echo, (await root.lookup('echo')).capability).say('hello'),
      )
      assert.equal(said, 'hello')
    }))

  it('walks a path through directories in one call, and lists, removes and moves names', () =>
    playDirectory(async ({ on }) => {
      await on('m2', async (root) => {
        const services = await root.create('/services')
        await services.create('mail')
        await root.enter('/services/mail/again', services.capability)
        const found = await root.lookup('/services/mail/again/mail/again')
        assert.equal(found.name, 'again')
        const names = async (path: string): Promise<string[]> => {
          const all: string[] = []
          for await (const row of root.list(path)) all.push(row.isDirectory ? `${row.name}/` : row.name)
          return all
        }
        assert.deepEqual(await names('/'), ['services/'])
        assert.deepEqual(await names('/services/mail'), ['again/'])
        await root.move('/services/mail', '/post')
        assert.deepEqual(await names('/'), ['post/', 'services/'])
        await root.remove('/post/again')
        assert.deepEqual(await names('/post'), [])
        await refusedAs('name-unknown', () => root.lookup('/services/mail'))
      })
    }))

  it('installs all of several changes or none, and of two that clash one', () =>
    playDirectory(async ({ on }) => {
      const { capability, version } = await on('m1', async (root) => {
        await root.create('/a')
        await root.create('/b')
        return { capability: root.capability, version: await root.enter('/a/x', root.capability) }
      })
      const attempt = (member: string): Promise<string> =>
        on(member, (root) =>
          root
            .install([
              { kind: 'remove', path: '/a/x', expected: version },
              { kind: 'enter', path: `/b/${member}`, capability },
            ])
            .then(
              () => 'won',
              (error: { code: string }) => error.code,
            ),
        )
      const outcomes = await Promise.all([attempt('m2'), attempt('m3'), attempt('m1')])
      assert.deepEqual(outcomes.toSorted(), ['name-clash', 'name-clash', 'won'])
      await on('m2', async (root) => {
        let count = 0
        for await (const row of root.list('/b')) count += row.count
        assert.equal(count, 1)
      })
    }))

  it('installs only if the rows that it checks are as expected, and leaves those unchanged', () =>
    playDirectory(({ on }) =>
      on('m1', async (root) => {
        const { capability } = root
        const expected = await root.enter('/x', capability)
        const enter = { kind: 'enter', path: '/y', capability } as const
        for (const wrong of [{ path: '/x' }, { path: '/x', expected: expected + 1 }, { path: '/z', expected }])
          await assert.rejects(root.install([{ kind: 'check', ...wrong }, enter]), { code: 'name-clash' })
        const checks = [
          { kind: 'check', path: '/x', expected },
          { kind: 'check', path: '/z' },
        ] as const
        await root.restrict({ rights: ['read', 'owner'] }).install(checks)
        await assert.rejects(root.restrict({ rights: ['read'] }).install(checks), { code: 'access-refused' })
        await root.install([...checks, enter])
        assert.equal((await root.lookup('/x')).version, expected)
      }),
    ))

  it('reports each change to watchers once, even if the server moves', () =>
    playDirectory(async ({ on, world }) => {
      const seen: string[] = []
      const watched = on('m3', async (root) => {
        for await (const { changes } of root.watch('/')) {
          for (const { kind, name } of changes) seen.push(`${kind} ${name}`)
          if (seen.length === 4) break
        }
      })
      await world.sleep(100)
      await on('m2', async (root) => {
        await root.enter('one', root.capability)
        await root.chmod('one', [0xffff_ffff])
      })
      await on('m1', (_, __, host) => host.close())
      await on('m2', async (root) => {
        const { version } = await root.lookup('one')
        await root.replace('one', root.capability, { expected: version })
        await root.remove('one')
      })
      await watched
      assert.deepEqual(seen, ['entered one', 'masks one', 'replaced one', 'removed one'])
    }))

  it('gives out no more than the masks of the columns held', () =>
    playDirectory(async ({ on }) => {
      await on('m2', async (root) => {
        await root.create('/shared', { masks: [0xffff_ffff, rights.read | rights.group, 0] })
        const group = root.restrict({ rights: ['group', 'read'] })
        assert.equal((await group.lookup('shared')).capability.rights, rights.read | rights.group)
        const other = root.restrict({ rights: ['other', 'read'] })
        await refusedAs('name-unknown', () => other.lookup('shared'))
        await refusedAs('access-refused', () => root.restrict({ rights: ['read', 'modify'] }).lookup('shared'))
        await refusedAs('right-missing', () => group.enter('shared/x', root.capability))
      })
    }))
})

describe("a person's root", () => {
  it('shows one home and all common folders, by every way to the folder of homes', () =>
    playDirectory(async ({ on }) => {
      await on('m2', async (whole, system) => {
        const own = withHomeView(whole.capability, [['home', 'ben']])
        await whole.enter('/link', own)
        const root = await whole.open('/link')
        const created = await root.create('/home')
        for (const path of ['/home/ana', '/home/ana/notes', '/home/ben', '/later', '/later/ana'])
          await whole.create(path)
        const [listed] = await Array.fromAsync(root.list('/', { prefix: 'home', capabilities: true }))
        await whole.enter('/listed', listed?.capabilities ?? [])
        for (const [from, homes] of [
          [root, '/home'],
          [whole, '/link/home'],
          [whole, '/listed'],
          [created, ''],
          [await root.open('/home'), ''],
        ] as const) {
          assert.deepEqual(await Array.fromAsync(from.list(homes), ({ name }) => name), ['ben'])
          assert.deepEqual(await from.lookupMany([`${homes}/ana`, `${homes}/ana/notes`]), [undefined, undefined])
          for (const read of [
            () => from.lookup(`${homes}/ana`),
            () => from.getMasks(`${homes}/ana`),
            () => from.remove(`${homes}/ana/notes`),
          ])
            await assert.rejects(read, { code: 'name-unknown', hint: /--everyone/ })
          for (const change of [
            () => from.remove(`${homes}/ana`),
            () => from.create(`${homes}/cleo`),
            () => from.move(`${homes}/ana`, `${homes}/ben/taken`),
            () => from.move(`${homes}/ben`, `${homes}/cleo`),
          ])
            await assert.rejects(change, { code: 'access-refused' })
        }
        for (const change of [
          () => root.remove('/home'),
          () => root.move('/home', '/old'),
          () => root.chmod('/home', [0]),
        ])
          await assert.rejects(change, { code: 'access-refused' })
        for (const path of ['/later/ana', '/home/ben'])
          assert.ok((await root.lookup(path)).capability.equals((await system.directory.lookup(path)).capability))
      })
    }))
})
