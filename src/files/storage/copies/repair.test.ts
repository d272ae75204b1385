/** The repair of copies in a simulated world: m1 and m4 run on h1, m2 on h2, m3 on h3; h2 is alone in its site. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import { markDrained } from '../../../core/members/drained-hosts.ts'
import { evacuate, strandedOn } from './evacuation.ts'
import { allWantedCopies, repair, repairAll, type RepairOptions, setBandwidth } from './repair.ts'
import { readShortage } from '../upkeep/rows.ts'

const bytes = Uint8Array.of(1, 2, 3)
const members = ['m1', 'm2', 'm3']

async function put(world: World, copies: number, path = '/a', content = bytes): Promise<string> {
  return (await world.on('m1', ({ files }) => files.put(path, content, { copies }))).digest as string
}

function repairOn(world: World, name: string, options?: RepairOptions): ReturnType<typeof repair> {
  return world.on(name, (system) => repair(system.internals, allWantedCopies(system.internals.member), options))
}

async function holders(world: World, digest: string): Promise<string> {
  const states = await Promise.all(members.map((name) => world.system(name).internals.contents.local.check(digest)))
  return members.filter((_, index) => states[index] === 'intact').join()
}

describe('the repair of copies', () => {
  it('follows the highest wanted number of copies among the holders, and keeps two sites', () =>
    playOnHosts(async (world) => {
      const digest = await put(world, 1)
      await put(world, 3, '/b')
      assert.equal((await repairOn(world, 'm3')).dropped, 0)
      await world.on('m1', ({ files }) => files.setCopies('/b', 1))
      await world.on('m1', ({ internals: { contents } }) => contents.storeFile(bytes, 'a-run'))
      await world.on('m1', (system) => repair(system.internals, [[{ digest, sizeBytes: bytes.length, copies: 1 }]]))
      assert.equal(await holders(world, digest), 'm1,m2,m3')
      await repairOn(world, 'm3')
      assert.match(await holders(world, digest), /^(m1,m2|m2,m3)$/)
    }))

  it('records what is short of copies or lost, until that has passed', () =>
    playOnHosts(async (world) => {
      const shortage = (): Promise<string> =>
        world.on('m1', async ({ internals }) => {
          await repairAll(internals)
          return (await readShortage(internals.member.engine))
            .map(({ copies, count }) => `${count} with ${copies}`)
            .sort()
            .join()
        })
      await put(world, 3)
      await world.on('m2', ({ files }) => files.put('/b', Uint8Array.of(4), { copies: 1 }))
      assert.equal(await shortage(), '')
      world.crash('m2', 'machine')
      await world.sleep(60_000)
      assert.equal(await shortage(), '1 with 0,1 with 2')
      await world.on('m1', ({ files }) => files.setCopies('/a', 2))
      assert.equal(await shortage(), '1 with 0')
    }))

  it('runs by itself after a host is lost', () =>
    playOnHosts(async (world) => {
      const digest = await put(world, 2)
      world.crash('m2', 'machine')
      await world.sleep(60_000)
      assert.equal(await world.system('m3').internals.contents.local.check(digest), 'intact')
    }))

  for (const step of ['rename', 'remove'] as const)
    it(`keeps the last copy when a drop is stopped before its ${step}, and a later repair chooses that copy`, () =>
      playOnHosts(async (world) => {
        const digest = await put(world, 1)
        await world.system('m2').internals.contents.write(digest, bytes)
        const { files } = world.system('m2').internals.contents
        const freeBytes = files.freeBytes.bind(files)
        const original = files[step].bind(files)
        files.freeBytes = () => Promise.resolve(0)
        let wasStopped = false
        const stopped = async (source: string, target: string): Promise<unknown> => {
          Object.assign(files, { [step]: original, freeBytes: async () => 2 * (await freeBytes()) })
          wasStopped = (await repairOn(world, 'm3')).dropped === 1
          return await original(source, target)
        }
        Object.assign(files, { [step]: stopped })
        await repairOn(world, 'm1')
        assert.ok(wasStopped)
        assert.equal(await holders(world, digest), 'm2')
      }))

  it('keeps a copy on which a put has counted since the drop was decided', () =>
    playOnHosts(async (world) => {
      const digest = await put(world, 1)
      const { contents } = world.system('m2').internals
      await contents.write(digest, bytes)
      const rename = contents.files.rename.bind(contents.files)
      contents.files.freeBytes = () => Promise.resolve(0)
      contents.files.rename = async (source, target) => {
        contents.files.rename = rename
        await put(world, 2, '/b')
        return await rename(source, target)
      }
      await repairOn(world, 'm3')
      assert.equal(await holders(world, digest), 'm1,m2')
    }))

  it('keeps to the bandwidth, and changes nothing in a dry run', () =>
    playOnHosts(async (world) => {
      await world.on('m1', async ({ files, internals: { member } }) => {
        await assert.rejects(setBandwidth(member.engine, 0), { code: 'option-invalid' })
        await setBandwidth(member.engine, 100_000)
        for (let index = 0; index < 10; index++)
          await files.put(`/${index}`, new Uint8Array(20_000).fill(index), { durability: 'local' })
      })
      assert.equal((await repairOn(world, 'm3', { dryRun: true })).added, 0)
      const startMs = world.nowMs
      assert.equal((await repairOn(world, 'm3')).added, 10)
      assert.ok(world.nowMs - startMs >= 2_000 && world.nowMs - startMs < 3_000)
    }))
})

describe('a drained host', () => {
  it('is needed until the others have room for its files, but not for one that is damaged', () =>
    playOnHosts(async (world) => {
      const digest = await put(world, 1)
      await world.system('m1').internals.contents.files.write(await put(world, 1, '/b', Uint8Array.of(4)), bytes)
      const lifts = ['m2', 'm3'].map((member) => world.inject({ kind: 'disk-full', member, atMs: 0 }))
      let attempts = 0
      const onStranded = (): void => void (++attempts === 3 && lifts.map((lift) => lift()))
      await world.on('m1', async (system) => {
        await markDrained(system.internals.member.engine, 'h1')
        await evacuate(system.internals, 'h1', { onStranded })
      })
      assert.ok(attempts >= 3)
      await repairOn(world, 'm2')
      assert.match(await holders(world, digest), /^m[23]$/)
    }))

  it('needs only one copy elsewhere for a restart', () =>
    playOnHosts(async (world) => {
      await put(world, 2)
      await world.on('m1', async (system) => {
        await markDrained(system.internals.member.engine, 'h1', { untilRestart: true })
        assert.equal((await strandedOn(system.internals, 'h1')).count, 0)
        await markDrained(system.internals.member.engine, 'h1')
        assert.equal((await strandedOn(system.internals, 'h1')).count, 1)
      })
    }))
})
