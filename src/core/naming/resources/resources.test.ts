/** How paths and capabilities lead to locks and leaders, and who may use them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../../system/system.ts'
import { Resources, type ResourceTarget } from './client.ts'
import { ResourceService, resourcesIdentity } from './interface.ts'

const path = '/shop/locks/invoices'
const play = (run: (system: System) => Promise<void>) =>
  playOnHosts((world) => world.on('m1', run), { members: 1, hosts: 1, sites: 1 })
/** As a new process with this root would. */
const lock = (system: System, target: ResourceTarget = path, root = system.directory) =>
  new Resources(system.internals.member, () => root).open(target, 'lock', 'modify')

describe('a resource', () => {
  it('is created once, with its directories, when all members use it first at the same moment', () =>
    playOnHosts(async (world) => {
      const resources = await Promise.all(world.names.map((name) => world.on(name, (system) => lock(system))))
      assert.equal(new Set(resources.map(({ capability }) => capability.branch)).size, 1)
      await world.on('m2', async (system) => {
        assert.equal((await system.internals.member.engine.list('place/')).entries.length, 1)
        await assert.rejects(Array.fromAsync(system.directory.list(path)), { code: 'not-a-directory' })
        assert.equal(await system.standard(path).info(), 'lock')
      })
      world.crash('m2')
      await world.sleep(100)
      assert.equal(await world.on('m3', (system) => system.standard(path).info()), 'lock')
    }))

  it('is entered together with others, also when members want overlapping names', () =>
    playOnHosts(async (world) => {
      const create = (name: string, first: number) =>
        world.on(name, ({ internals: { resources } }) =>
          Promise.all([0, 1, 2, 3].map((index) => resources.open(`/locks/${first + index}`, 'lock', 'modify'))),
        )
      const resources = (await Promise.all([create('m1', 0), create('m2', 2)])).flat()
      assert.equal(new Set(resources.map(({ object }) => object)).size, 6)
      await world.on('m1', async ({ directory, internals: { member } }) => {
        assert.equal((await member.engine.list('place/')).entries.length, 6)
        const rows = await Array.fromAsync(directory.list('/locks'))
        assert.ok(new Set(rows.map(({ version }) => version)).size < 6)
      })
    }))

  it('keeps its id when it or a directory above it is removed, from whichever root it is created again', () =>
    play(async (system) => {
      const { id } = await lock(system)
      for (const removed of [path, '/shop/locks', '/shop']) {
        await system.directory.remove(removed)
        assert.equal((await lock(system)).id, id)
      }
      const shop = await system.directory.open('/shop')
      await shop.remove('/locks')
      assert.equal((await lock(system, '/locks/invoices', shop)).id, id)
      assert.notEqual((await lock(system, path, shop)).id, id)
    }))

  it('refuses other kinds of objects and invalid paths', () =>
    play(async (system) => {
      await lock(system)
      const message = `${path} is a lock, not a leader.`
      await assert.rejects(system.internals.resources.open(path, 'leader', 'read'), { code: 'wrong-kind', message })
      const refused = [
        ['/shop', 'wrong-kind'],
        [system.directory.capability, 'wrong-kind'],
        [`${path}/7`, 'not-a-directory'],
        ['/', 'name-invalid'],
        ['invoices', 'option-invalid'],
        [`/${'x'.repeat(65_536)}`, 'too-large'],
      ] as const
      for (const [target, code] of refused) await assert.rejects(lock(system, target), { code })
      await assert.rejects(system.serve(ResourceService, {}, { identity: resourcesIdentity }), { code: 'name-invalid' })
    }))

  it('follows the masks and rights of the directory', () =>
    play(async (system) => {
      await lock(system)
      const guest = system.directory.restrict({ rights: ['read', 'other'] })
      for (const target of [path, '/shop/new', '/new/lock'])
        await assert.rejects(lock(system, target, guest), { code: 'right-missing', message: new RegExp(target) })
      await system.directory.chmod(path, ['all', 0, 'modify'])
      assert.equal((await lock(system, path, guest)).path, path)
      const team = system.directory.restrict({ rights: ['create', 'read', 'modify', 'group'] })
      assert.equal((await lock(system, '/team/lock', team)).kind, 'lock')
    }))

  it('follows the restrictions of its capability', () =>
    play(async (system) => {
      const { capability } = await lock(system)
      const damaged = Capability.toBytes(capability).map((byte, at, { length }) => (at === length - 1 ? ~byte : byte))
      const refused = [
        [capability.restrict({ rights: 'read' }), 'right-missing'],
        [capability.restrict({ operations: ['observe'] }), 'right-missing'],
        [capability.restrict({ holder: new Uint8Array(32) }), 'capability-refused'],
        [Capability.fromBytes(damaged), 'capability-refused'],
      ] as const
      for (const [target, code] of refused) await assert.rejects(lock(system, target), { code })
      const brief = capability.restrict({ operations: ['hold'], expiresAtMs: Math.ceil(system.clock.wallMs()) + 300 })
      await system.internals.resources.open(brief, 'lock', 'modify')
      await system.sleep(301)
      assert.equal(system.internals.resources.cached(brief, 'lock', 'modify'), undefined)
      await assert.rejects(lock(system, brief), { code: 'capability-expired' })
    }))

  it('can be revoked and destroyed, which members notice within a second', () =>
    play(async (system) => {
      const { capability, id } = await lock(system)
      const branch = capability.restrict({ rights: 'modify' })
      await system.internals.resources.open(branch, 'lock', 'modify')
      assert.equal(system.internals.resources.cached(branch, 'lock', 'modify')?.id, id)
      await system.revoke(capability, { branch })
      await system.sleep(1_000)
      assert.equal(system.internals.resources.cached(branch, 'lock', 'modify'), undefined)
      await assert.rejects(lock(system, branch), { code: 'capability-revoked' })
      const fresh = await system.revoke(capability)
      await assert.rejects(lock(system), { code: 'capability-revoked' })
      await assert.rejects(system.standard(capability).info(), { code: 'capability-revoked' })
      assert.equal((await lock(system, fresh)).id, id)
      await system.standard(fresh).destroy()
      await assert.rejects(lock(system, fresh), { code: 'object-unknown' })
    }))

  it('is waited for while the engine is away, as long as each caller wants', () =>
    playOnHosts(async (world) => {
      world.inject({ kind: 'engine-no-quorum', atMs: 0, untilMs: 60_000 })
      await world.on('m1', async ({ clock, internals: { resources } }) => {
        const stopper = new AbortController()
        clock.after(100, () => stopper.abort())
        const waiting = resources.open(path, 'lock', 'modify')
        await assert.rejects(resources.open(path, 'lock', 'modify', stopper), { code: 'cancelled' })
        await assert.rejects(resources.open(path, 'lock', 'modify', { timeoutMs: 100 }), {
          code: 'timed-out',
          executed: 'no',
        })
        assert.equal((await waiting).path, path)
      })
    }))
})
