/** Leases on names, in a simulated world: m1 serves the directory and writes, and m2 caches. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { Standard } from '../../../kernel/standard/standard-service.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { LeasingDirectoryService } from './interface.ts'
import { leaseMs, NameLease } from './name-leases.ts'

it('a change is answered when the holder has dropped the name, or has lost its lease', () =>
  playOnHosts(async (world) => {
    const [writer, holder] = [world.system('m1'), world.system('m2')]
    await writer.directory.create('uncached')
    const root = holder.directory.capability
    const dropped: string[] = []
    const lease = new NameLease({
      member: () => holder.internals.member,
      root,
      async drop(recalls) {
        for (const { name = 'whole' } of recalls === 'all' ? [{ name: 'all' }] : recalls) {
          await holder.sleep(name === 'stuck' ? 2 * leaseMs : 500)
          dropped.push(name)
        }
      },
    })
    while (!(await lease.cover(root))) await holder.sleep(100)
    await holder.sleep(3 * leaseMs)
    await holder.directory.create('own')
    await writer.directory.create('uncached/inner')
    await writer.directory.create('new')
    assert.deepEqual(dropped, ['new'])
    await writer.directory.create('stuck')
    assert.deepEqual([dropped, lease.leftMs], [['new'], 0])
    while (lease.leftMs === 0) await holder.sleep(100)
    assert.deepEqual(dropped, ['new', 'stuck', 'all'])
    await lease.close()
  }))

it("the lease of a home outlasts the revocation of the system's root, but not that of its own", () =>
  playOnHosts(async (world) => {
    const [writer, holder] = [world.system('m1'), world.system('m2')]
    const home = await writer.directory.create('home')
    const dropped: string[] = []
    const lease = new NameLease({
      member: () => holder.internals.member,
      root: home.capability,
      async drop(recalls) {
        dropped.push(...(recalls === 'all' ? ['all'] : recalls.map(({ name = 'whole' }) => name)))
      },
    })
    while (!(await lease.cover(home.capability))) await holder.sleep(100)
    await writer.open(Standard, writer.directory.capability).revoke({})
    while (dropped.length === 0 || !(await lease.cover(home.capability))) await holder.sleep(100)
    await home.create('new')
    assert.deepEqual(dropped, ['all', 'new'])
    await writer.open(Standard, home.capability).revoke({})
    await holder.sleep(2 * leaseMs)
    assert.equal(lease.leftMs, 0)
    await lease.close()
  }))

it('a change does not wait for a holder that has closed', () =>
  playOnHosts(async (world) => {
    const [writer, holder] = [world.system('m1'), world.system('m2')]
    const home = await writer.directory.create('home')
    const root = home.capability
    const lease = new NameLease({ member: () => holder.internals.member, root, drop: async () => undefined })
    while (!(await lease.cover(root))) await holder.sleep(100)
    await lease.close()
    const closedAtMs = writer.clock.now()
    await home.create('new')
    assert.ok(writer.clock.now() - closedAtMs < leaseMs / 4)
  }))

it('a holder does not wait to return its lease to a server that has left', () =>
  playOnHosts(async (world) => {
    const [server, holder] = [world.system('m1'), world.system('m2')]
    const { capability: root } = await server.directory.create('home')
    const lease = new NameLease({ member: () => holder.internals.member, root, drop: async () => undefined })
    while (!(await lease.cover(root))) await holder.sleep(100)
    await server.close()
    const closedAtMs = holder.clock.now()
    await lease.close()
    assert.equal(holder.clock.now(), closedAtMs)
  }))

it('only an owner of the root gets a lease', () =>
  playOnHosts(async (world) => {
    const system = world.system('m1')
    const { capability } = await system.directory.create('home')
    await assert.rejects(system.open(LeasingDirectoryService, capability).recalls({}), { code: 'right-missing' })
  }))
