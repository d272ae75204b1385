/** The bytes of files in a simulated world: m1 and m4 run on h1, m2 on h2, m3 on h3; h2 is alone in its site. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { describe, it } from 'node:test'
import { firstCaseOnly, notQuick, slow } from '../../../test/support/effort.ts'
import { concatBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { ContentFiles } from '../../platform/content-files.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { blockBytes } from '../members/content-operations.ts'
import { markDrained } from '../members/drained-hosts.ts'
import { collect } from './collect.ts'
import { beforeEachChange, bytesOf, heldBy } from './fixtures/stored-files.ts'
import { type CommitOptions, type ContentReference, draftLifeMs, type ReadOptions } from './interface.ts'
import { asCardumenError } from './local-store.ts'

const caseOptions = firstCaseOnly()

const small = bytesOf(4_096)
const large = bytesOf(2 * blockBytes + 100)
const twoBlocks = large.subarray(0, blockBytes + 100)
const oneHost = { members: 2, hosts: 1, sites: 1 }
const twoHosts = { members: 2, hosts: 2 }

function referenceOf(bytes: Uint8Array): ContentReference {
  return { digest: hash('sha256', bytes), sizeBytes: bytes.length }
}

function commit(world: World, bytes: Uint8Array, options: Partial<CommitOptions> = {}): Promise<ContentReference> {
  return world.on('m1', ({ internals: { contents } }) => contents.commit(bytes, heldBy('holder', options)))
}

async function assertReads(world: World, name: string, bytes: Uint8Array, range: ReadOptions = {}): Promise<void> {
  const pieces = await world.on(name, async ({ internals: { contents } }) => {
    const all: Uint8Array[] = []
    for await (const piece of contents.read(referenceOf(bytes), range)) all.push(piece)
    return all
  })
  const { offset = 0, sizeBytes = bytes.length } = range
  assert.equal(Buffer.compare(concatBytes(pieces), bytes.subarray(offset, offset + sizeBytes)), 0)
}

function filesOf(world: World, name: string): ContentFiles {
  return world.system(name).internals.contents.files
}

async function everythingOn(world: World, name: string): Promise<string[]> {
  const folders = [undefined, 'sums', 'pending', 'drafts']
  return (await Promise.all(folders.map((folder) => filesOf(world, name).list(folder)))).flat()
}

async function membersWith(world: World, { digest }: ContentReference): Promise<string[]> {
  const names: string[] = []
  for (const name of ['m1', 'm2', 'm3']) if (await filesOf(world, name).has(digest)) names.push(name)
  return names
}

async function flip(world: World, member: string, name: string, offset: number): Promise<void> {
  const bytes = (await filesOf(world, member).read(name)) as Uint8Array
  bytes[offset] = (bytes[offset] as number) ^ 1
  await filesOf(world, member).write(name, bytes)
}

async function sweepAfter(world: World, name: string, jumpMs: number): Promise<void> {
  const undo = world.inject({ kind: 'clock-jump', member: name, atMs: 0, jumpMs })
  await world.sleep(1)
  await world.on(name, ({ internals: { contents } }) => contents.upkeep())
  undo()
}

function stateOn(world: World, name: string, { digest }: ContentReference): Promise<string> {
  return world.system(name).internals.contents.local.check(digest)
}

describe('a commit', () => {
  it('is on as many hosts as were asked for and exist, and no sweep adds a copy', slow, () =>
    playOnHosts(async (world) => {
      const cases = [
        [{ copies: 1 }, ['m1']],
        [{}, ['m1', 'm2']],
        [{ copies: 5 }, ['m1', 'm2', 'm3']],
        [{ durability: 'local' }, ['m1']],
        [{ durability: 'written' }, ['m1']],
      ] as const
      for (const [seed, [options, names]] of cases.entries())
        for (const sizeBytes of [100, blockBytes + 1]) {
          const reference = await commit(world, bytesOf(sizeBytes, seed), options)
          await world.on('m1', ({ internals: { contents } }) => contents.upkeep())
          assert.deepEqual(await membersWith(world, reference), names)
        }
    }),
  )

  it('uses a drained host only if there is no choice, and does not count its own', () =>
    playOnHosts(async (world) => {
      await world.on('m1', ({ internals: { member } }) => markDrained(member.engine, 'h2'))
      await world.sleep(1_000)
      assert.deepEqual(await membersWith(world, await commit(world, small)), ['m1', 'm3'])
      assert.deepEqual(await membersWith(world, await commit(world, bytesOf(9), { copies: 3 })), ['m1', 'm2', 'm3'])
      await world.on('m1', ({ internals: { member } }) => markDrained(member.engine, 'h1'))
      await world.sleep(1_000)
      assert.deepEqual(await membersWith(world, await commit(world, bytesOf(8), { copies: 1 })), ['m1', 'm3'])
    }))

  it('leaves nothing if its hash, an option or a condition is wrong, or it is cancelled', () =>
    playOnHosts(async (world) => {
      const refusals: [Partial<CommitOptions>, string][] = [
        [{ expectedDigest: '0'.repeat(64) }, 'digest-mismatch'],
        [{ copies: 0 }, 'option-invalid'],
        [{ durability: 'maybe' as never }, 'option-invalid'],
        [{ signal: AbortSignal.abort() }, 'cancelled'],
        [{ rowsOf: () => ({ conditions: [{ kind: 'present', key: 'other' }], then: [] }) }, 'name-clash'],
      ]
      for (const [options, code] of refusals)
        for (const bytes of [small, twoBlocks]) await assert.rejects(commit(world, bytes, options), { code })
      assert.deepEqual((await world.system('m1').internals.member.engine.list('content/')).entries, [])
      await world.on('m1', ({ internals: { contents } }) => contents.upkeep())
      assert.deepEqual(await everythingOn(world, 'm1'), [])
    }, oneHost))

  it('does not replace a synced file with one that is not', () =>
    playOnHosts(async (world) => {
      await commit(world, small)
      const { local } = world.system('m1').internals.contents
      const sync = local.sync.bind(local)
      const synced: string[] = []
      local.sync = (name) => sync(name).finally(() => synced.push(name))
      await commit(world, bytesOf(9), { durability: 'written' })
      assert.equal(synced.length, 0)
      await commit(world, small, { durability: 'written' })
      assert.equal(synced.length, 1)
    }, oneHost))

  for (const [size, bytes] of Object.entries({ small, large: twoBlocks }))
    for (const victim of ['m1', 'm2'])
      for (const fault of ['a full disk', 'a crash'])
        it(
          `of a ${size} file is whole or absent after ${fault} at each step on ${victim}`,
          size === 'large' ? slow : {},
          async () => {
            const reference = referenceOf(bytes)
            let step = 0
            for (let isReached = true; isReached; step++)
              await playOnHosts(async (world) => {
                let steps = 0
                const end = beforeEachChange(filesOf(world, victim), async () => {
                  if (steps++ < step) return
                  // Each attempt at the copy sends all blocks again, which takes the test long.
                  if (victim === 'm2' && size === 'large' && steps > step + 3) return
                  if (fault === 'a full disk') throw new CardumenError('disk-full', 'The disk is full.')
                  world.crash(victim)
                  await new Promise(() => {})
                })
                const outcome = await commit(world, bytes).catch(asCardumenError)
                isReached = steps > step
                end()
                if (!world.isUp(victim)) await world.restart(victim)
                const { engine } = world.system('m1').internals.member
                const isHeld = (await engine.get('holder')) !== undefined
                if (!(outcome instanceof CardumenError)) assert.ok(isHeld)
                else if (fault === 'a full disk') assert.ok(!isHeld && /disk.* full/.test(outcome.message))
                for (const name of ['m1', 'm2']) {
                  assert.notEqual(
                    (await filesOf(world, name).has(reference.digest)) && (await stateOn(world, name, reference)),
                    'damaged',
                  )
                  if (isHeld) await assertReads(world, name, bytes)
                }
                await engine.delete('holder')
                for (const name of ['m1', 'm2']) {
                  await sweepAfter(world, name, 2 * draftLifeMs)
                  assert.deepEqual(await everythingOn(world, name), [])
                }
              }, twoHosts)
            assert.ok(step > 3)
          },
        )
})

describe('a draft', () => {
  async function begin(world: World, sizeBytes: number, closes: boolean) {
    const draft = await world.on('m1', ({ internals: { contents } }) => contents.openDraft('upload'))
    for (let start = 0; start < sizeBytes; start += 300_000)
      await draft.append(large.subarray(start, Math.min(sizeBytes, start + 300_000)))
    if (closes) await draft.close()
    return draft
  }

  /** Returns how much was there. */
  function finish(world: World): Promise<number> {
    return world.on('m2', async ({ internals: { contents } }) => {
      const draft = await contents.openDraft('upload')
      const { sizeBytes } = draft
      await draft.append(large.subarray(sizeBytes))
      assert.deepEqual(await contents.commit(draft, heldBy('holder')), referenceOf(large))
      assert.equal(await stateOn(world, 'm2', referenceOf(large)), 'intact')
      assert.deepEqual(await contents.files.list('drafts'), [])
      return sizeBytes
    })
  }

  it('continues at the byte where it was closed', slow, () =>
    playOnHosts(async (world) => {
      for (const sizeBytes of [0, 10, blockBytes, blockBytes + 10, large.length]) {
        await begin(world, sizeBytes, true)
        assert.equal(await finish(world), sizeBytes)
      }
    }, oneHost),
  )

  it('continues after the last intact block when its writer has died', () =>
    playOnHosts(async (world) => {
      await begin(world, large.length, false)
      world.crash('m1')
      const names = await filesOf(world, 'm2').list('drafts')
      await flip(world, 'm2', names.find((name) => !name.endsWith('.sums')) as string, blockBytes + 5)
      assert.equal(await finish(world), blockBytes)
    }, oneHost))

  it('continues after a full disk', notQuick, () =>
    playOnHosts(async (world) => {
      const draft = await begin(world, blockBytes + 10, false)
      const lift = world.inject({ kind: 'disk-full', member: 'm1', atMs: 0 })
      await assert.rejects(draft.append(large.subarray(draft.sizeBytes)), { code: 'disk-full' })
      lift()
      await assert.rejects(draft.append(small), { code: 'closed' })
      await draft.close()
      assert.equal(await finish(world), blockBytes)
    }, oneHost),
  )

  it('belongs to the writer that opened it last', notQuick, () =>
    playOnHosts(async (world) => {
      const first = await begin(world, blockBytes, false)
      await finish(world)
      await assert.rejects(first.append(new Uint8Array(blockBytes)), { code: 'closed', message: /another writer/ })
      await first.discard()
      assert.equal(await stateOn(world, 'm2', referenceOf(large)), 'intact')
    }, oneHost),
  )

  it('is not damaged by a writer with other bytes that was paused before any of its steps', slow, async () => {
    let step = 0
    for (let wasPaused = true; wasPaused; step++)
      await playOnHosts(async (world) => {
        await begin(world, 10, true)
        const [paused, resumed] = [Promise.withResolvers<boolean>(), Promise.withResolvers<void>()]
        let steps = 0
        beforeEachChange(filesOf(world, 'm1'), () => {
          if (steps++ === step) paused.resolve(true)
          return steps > step ? resumed.promise : undefined
        })
        const write = async (): Promise<boolean> => {
          await using draft = await world.system('m1').internals.contents.openDraft('upload')
          await draft.append(bytesOf(blockBytes, 1))
          return false
        }
        const earlier = write().catch((error: unknown) => asCardumenError(error).code !== 'closed' && assert.fail())
        wasPaused = await Promise.race([paused.promise, earlier])
        const { contents } = world.system('m2').internals
        const draft = await contents.openDraft('upload')
        await draft.append(twoBlocks.subarray(draft.sizeBytes))
        const reference = await contents.commit(draft, heldBy('holder'))
        resumed.resolve()
        await earlier
        assert.equal(await stateOn(world, 'm2', reference), 'intact', `step ${step}`)
      }, oneHost)
    assert.ok(step > 3)
  })

  it('keeps its progress when an earlier writer goes on, and gives up', notQuick, () =>
    playOnHosts(async (world) => {
      const first = await world.system('m1').internals.contents.openDraft('upload')
      await begin(world, blockBytes + 10, true)
      await first.append(bytesOf(blockBytes, 1))
      await first.discard()
      assert.equal(await finish(world), blockBytes + 10)
    }, oneHost),
  )

  it('keeps its progress when a writer dies while it copies the draft', notQuick, () =>
    playOnHosts(async (world) => {
      await begin(world, large.length, true)
      const stopped = Promise.withResolvers<void>()
      let steps = 0
      beforeEachChange(filesOf(world, 'm1'), () => (++steps < 5 ? undefined : new Promise(() => stopped.resolve())))
      void world.system('m1').internals.contents.openDraft('upload')
      await stopped.promise
      world.crash('m1')
      assert.equal(await finish(world), large.length)
    }, oneHost),
  )

  it('continues from an earlier block if the disk has no room for a copy of all', notQuick, () =>
    playOnHosts(async (world) => {
      await begin(world, large.length, true)
      filesOf(world, 'm2').freeBytes = () => Promise.resolve(3 * blockBytes)
      assert.equal(await finish(world), blockBytes)
    }, oneHost),
  )

  it('is not cut short by the commit of an earlier writer', notQuick, () =>
    playOnHosts(async (world) => {
      const first = await begin(world, blockBytes, false)
      const { contents } = world.system('m2').internals
      const draft = await contents.openDraft('upload')
      await draft.append(large.subarray(draft.sizeBytes))
      await assert.rejects(world.system('m1').internals.contents.commit(first, heldBy('first')), { code: 'closed' })
      await contents.commit(draft, heldBy('holder'))
      assert.equal(await stateOn(world, 'm2', referenceOf(large)), 'intact')
    }, oneHost),
  )

  it('drops the damaged end of an earlier upload that was longer', () =>
    playOnHosts(async (world) => {
      await begin(world, large.length, true)
      const { contents } = world.system('m2').internals
      const names = await contents.files.list('drafts')
      await flip(world, 'm2', names.find((name) => !name.endsWith('.sums')) as string, blockBytes + 5)
      const reference = await contents.commit(await contents.openDraft('upload'), heldBy('holder'))
      assert.deepEqual([reference.sizeBytes, await stateOn(world, 'm2', reference)], [blockBytes, 'intact'])
    }, oneHost))

  it('expires after a day, and not before', () =>
    playOnHosts(async (world) => {
      await begin(world, 10, true)
      await sweepAfter(world, 'm2', draftLifeMs - 60_000)
      assert.equal((await everythingOn(world, 'm2')).length, 2)
      await sweepAfter(world, 'm2', draftLifeMs)
      assert.deepEqual(await everythingOn(world, 'm2'), [])
    }, oneHost))
})

describe('a read', () => {
  it('returns any range, also on a host that has no copy and keeps none', slow, () =>
    playOnHosts(async (world) => {
      for (const bytes of [new Uint8Array(0), small, large]) {
        const reference = await commit(world, bytes, { copies: 1 })
        const ranges = [
          {},
          { offset: 7, sizeBytes: 0 },
          { offset: 97, sizeBytes: 98 },
          { offset: blockBytes - 97, sizeBytes: 200 },
          { offset: 2 * blockBytes, sizeBytes: 1_000 },
          { offset: bytes.length + 1 },
        ]
        for (const name of ['m1', 'm3']) for (const range of ranges) await assertReads(world, name, bytes, range)
        assert.deepEqual(await membersWith(world, reference), ['m1'])
      }
      for (const range of [{ offset: -1 }, { offset: 0.5 }, { sizeBytes: -1 }, { sizeBytes: Number.NaN }])
        await assert.rejects(assertReads(world, 'm1', small, range), { code: 'option-invalid' })
      await assert.rejects(assertReads(world, 'm1', large, { signal: AbortSignal.abort() }), { code: 'cancelled' })
    }),
  )

  const damages: Record<string, (world: World, digest: string) => Promise<unknown>> = {
    'a flipped bit': (world, digest) => flip(world, 'm1', digest, blockBytes + 1),
    'a lost end': (world, digest) => filesOf(world, 'm1').write(digest, large.subarray(0, 10)),
    'a flipped bit in the sums': (world, digest) => flip(world, 'm1', `sums/${digest}`, 33),
    'lost sums': (world, digest) => filesOf(world, 'm1').remove(`sums/${digest}`),
    'flipped bits in both': (world, digest) =>
      Promise.all([flip(world, 'm1', digest, 1), flip(world, 'm1', `sums/${digest}`, 33)]),
    'flipped bits in different blocks of both copies': (world, digest) =>
      Promise.all([flip(world, 'm1', digest, 1), flip(world, 'm2', digest, blockBytes)]),
  }
  for (const [name, damage] of Object.entries(damages))
    it(`is right after ${name}, and repairs the copy`, caseOptions(), () =>
      playOnHosts(async (world) => {
        const { digest } = await commit(world, large)
        // It has the sums in memory.
        world.crash('m1')
        await world.restart('m1')
        const files = filesOf(world, 'm1')
        const sums = await files.read(`sums/${digest}`)
        await damage(world, digest)
        await assertReads(world, 'm1', large)
        await world.sleep(10_000)
        assert.equal(Buffer.compare((await files.read(digest)) as Uint8Array, large), 0)
        assert.deepEqual(await files.read(`sums/${digest}`), sums)
      }, twoHosts),
    )

  it('hands out no damaged byte if there is no other copy, but still the other blocks', notQuick, () =>
    playOnHosts(async (world) => {
      for (const bytes of [small, large]) {
        await flip(world, 'm1', (await commit(world, bytes)).digest, 1)
        await assert.rejects(assertReads(world, 'm1', bytes, { offset: 5, sizeBytes: 1 }), { code: 'content-missing' })
      }
      await assertReads(world, 'm1', large, { offset: blockBytes })
    }, oneHost),
  )

  it('goes to another host after a read error, and reports the error if there is none', notQuick, () =>
    playOnHosts(async (world) => {
      for (const bytes of [small, large]) await commit(world, bytes)
      const files = filesOf(world, 'm1')
      const fail = (): Promise<never> => Promise.reject(new CardumenError('disk-failed', 'The read failed.'))
      const open = files.open.bind(files)
      files.read = fail
      files.open = (name, mode) => open(name, mode).then((file) => file && { ...file, read: fail })
      for (const bytes of [small, large]) await assertReads(world, 'm1', bytes)
      world.crash('m2', 'machine')
      for (const bytes of [small, large]) await assert.rejects(assertReads(world, 'm1', bytes), { code: 'disk-failed' })
    }, twoHosts),
  )
})

describe('a host', () => {
  for (const name of ['h1', 'h3'])
    it(`fetches at a limited rate, checks, and drops under a fence (${name})`, slow, () =>
      playOnHosts(async (world) => {
        const reference = await commit(world, large)
        const { digest } = reference
        const member = name.replace('h', 'm')
        await filesOf(world, member).remove(digest)
        await world.on('m1', async ({ internals: { contents } }) => {
          const host = (await contents.hosts()).find((each) => each.host === name)
          assert.ok(host !== undefined && host.freeBytes > 0)
          assert.deepEqual([await host.missing([digest]), await host.check(digest)], [[digest], 'missing'])
          const startMs = world.nowMs
          await host.fetch(reference, 100_000)
          assert.ok(world.nowMs - startMs >= large.length / 100)
          await flip(world, member, digest, 0)
          assert.deepEqual([await host.missing([digest]), await host.check(digest)], [[], 'damaged'])
          await host.fetch(reference)
          assert.equal(await host.drop(digest, [{ kind: 'absent', key: 'holder' }]), false)
          assert.equal(await host.check(digest), 'intact')
          assert.equal(await host.drop(digest, [{ kind: 'present', key: 'holder' }]), true)
          assert.deepEqual(await everythingOn(world, member), [])
          await assert.rejects(host.fetch(referenceOf(twoBlocks)), { code: 'content-missing' })
        })
      }),
    )

  it('sweeps in rounds, with few transactions, and keeps exactly what is held', slow, () =>
    playOnHosts(async (world) => {
      const { contents, member } = world.system('m1').internals
      const references = await Promise.all(
        Array.from({ length: 2_400 }, (_, index) =>
          contents.commit(Uint8Array.of(index, index >> 8), heldBy(`row/${index}`)),
        ),
      )
      await Promise.all(
        references.map(async (_, index) => index % 10 === 0 && (await member.engine.delete(`row/${index}`))),
      )
      const transact = member.engine.transact.bind(member.engine)
      let transactions = 0
      member.engine.transact = (transaction) => transact(transaction).finally(() => transactions++)
      await collect(member, contents.local, async () => {}, 500)
      const held = references.filter((_, index) => index % 10 !== 0).map(({ digest }) => digest)
      assert.deepEqual((await everythingOn(world, 'm1')).toSorted(), [...held, 'collected'].toSorted())
      assert.ok(transactions < 50)
    }, oneHost),
  )

  it('installs what a collector or a writer of either version left behind', () =>
    playOnHosts(async (world) => {
      const { digest } = await commit(world, small)
      for (const name of [`${digest}.1-1.old`, `pending/${digest}.0.1-1`]) {
        await filesOf(world, 'm1').rename(digest, name)
        await sweepAfter(world, 'm2', draftLifeMs)
        assert.deepEqual(await everythingOn(world, 'm1'), [digest])
      }
    }, oneHost))
})
