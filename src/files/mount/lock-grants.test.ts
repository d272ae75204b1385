/** What the grant of a lock does to the other open files of its mount. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fromUtf8Lenient } from '../../base/text.ts'
import { callerWith, type VirtualKernel } from '../../scenarios/mount/virtual-kernel.ts'
import { errnoOf } from './client.ts'
import { caller, playTwoMounts, write } from './fixtures/two-mounts.ts'

const stranger = callerWith(2)

/** The file, and then its conflicts. */
async function textsOf(kernel: VirtualKernel, name: string): Promise<string[]> {
  const names = (await kernel.list('/')).filter((each) => each.split('.')[0] === name).sort()
  return await Promise.all(names.map((each) => kernel.text(caller, `/${each}`)))
}

it('a write outside a lock becomes a conflict, although a grant came after the write of another host', () =>
  playTwoMounts(async ({ a, b }) => {
    const cases = [
      { flags: 'w', locker: stranger, locksFile: false, conflict: 'mine' },
      { flags: 'w', locker: stranger, locksFile: true, conflict: 'miners' },
      { flags: 'w', locker: caller, locksFile: false, conflict: 'miners' },
      { flags: 'r+', locker: stranger, locksFile: false, conflict: 'miners' },
      { flags: 'r+', locker: stranger, locksFile: true, conflict: 'miners' },
    ] as const
    for (const [at, { flags, locker, locksFile, conflict }] of cases.entries())
      for (const isSynced of [false, true]) {
        const name = `${at}-${isSynced}`
        await write(a, `/${name}`, 'old')
        const file = await a.open(caller, `/${name}`, flags)
        const lock = await a.open(locker, locksFile ? `/${name}` : '/lock', 'a')
        if (isSynced) await a.fsync(file)
        await write(b, `/${name}`, 'theirs')
        await a.flock(lock, 'exclusive')
        await a.close(lock)
        await a.write(file, 'mine')
        assert.equal(await a.close(file).catch(errnoOf), 'ESTALE', name)
        assert.deepEqual(await textsOf(b, name), ['theirs', conflict], name)
      }
  }))

it('the holder of a lock reads and overwrites what another host wrote, also after a grant to another program', () =>
  playTwoMounts(async ({ a, b }) => {
    for (const [at, flags] of (['w', 'r+'] as const).entries())
      for (const locksFile of [false, true]) {
        const name = `${at}-${locksFile}`
        await write(a, `/${name}`, 'old')
        const file = await a.open(caller, `/${name}`, flags)
        await write(b, `/${name}`, 'theirs')
        const other = await a.open(stranger, '/other', 'a')
        await a.flock(other, 'exclusive')
        await a.close(other)
        const lock = locksFile ? file : await a.open(caller, '/lock', 'a')
        await a.flock(lock, 'exclusive')
        assert.equal(fromUtf8Lenient(await a.read(file)), 'theirs', name)
        await a.write(file, 'my own')
        for (const descriptor of new Set([file, lock])) await a.close(descriptor)
        assert.deepEqual(await textsOf(b, name), ['my own'], name)
      }
  }))

it('the holder of a lock reads what another host wrote into an empty file that it has inherited', () =>
  playTwoMounts(async ({ a, b }) => {
    await write(a, '/data', '')
    const file = Object.assign(await a.open(stranger, '/data', 'r+'), { caller })
    await write(b, '/data', 'theirs')
    const lock = await a.open(caller, '/lock', 'a')
    await a.flock(lock, 'exclusive')
    assert.equal(fromUtf8Lenient(await a.read(file)), 'theirs')
    await a.write(file, ' and mine', 6)
    for (const descriptor of [file, lock]) await a.close(descriptor)
    assert.deepEqual(await textsOf(b, 'data'), ['theirs and mine'])
  }))
