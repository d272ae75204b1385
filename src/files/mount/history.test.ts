/** What becomes of the earlier versions of a mount's files: `undelete` finds them, and readers outlive them. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { concatBytes } from '../../base/bytes.ts'
import { recoverWith } from '../../base/cardumen-error.ts'
import { fromUtf8Lenient } from '../../base/text.ts'
import type { VirtualKernel } from '../../scenarios/mount/virtual-kernel.ts'
import { collect } from '../storage/client.ts'
import { errnoOf } from './client.ts'
import { caller, playTwoMounts, write } from './fixtures/two-mounts.ts'

async function create(kernel: VirtualKernel, path: string, text: string): Promise<void> {
  await (text === '' ? kernel.close(await kernel.open(caller, path, 'wx')) : write(kernel, path, text))
}

/** The ways in which programs give an existing file new contents. */
const saves = {
  truncate: write,
  async truncateAndSync(kernel, path, text) {
    const file = await kernel.open(caller, path, 'w')
    await kernel.fsync(file)
    await kernel.change(caller, file, { modifiedMs: 1 })
    await kernel.fsync(file)
    await kernel.write(file, text)
    await kernel.close(file)
  },
  async ftruncate(kernel, path, text) {
    const file = await kernel.open(caller, path, 'r+')
    await kernel.change(caller, file, { sizeBytes: 0 })
    await kernel.fsync(file)
    await kernel.write(file, text)
    await kernel.close(file)
  },
  async git(kernel, path, text) {
    await kernel.unlink(caller, path)
    await create(kernel, path, text)
  },
  async sed(kernel, path, text) {
    await create(kernel, `${path}.sed`, text)
    await kernel.rename(caller, `${path}.sed`, path)
  },
  async emacs(kernel, path, text) {
    await kernel.rename(caller, path, `${path}~`)
    await create(kernel, path, text)
  },
  async vim(kernel, path, text) {
    await kernel.rename(caller, path, `${path}~`)
    await create(kernel, path, text)
    await kernel.change(caller, path, { mode: 0o664 })
    await kernel.unlink(caller, `${path}~`)
  },
  async twoRenames(kernel, path, text) {
    await create(kernel, `${path}.new`, text)
    await kernel.rename(caller, path, `${path}.old`)
    await kernel.rename(caller, `${path}.new`, path)
    await kernel.unlink(caller, `${path}.old`)
  },
  async otherLink(kernel, path, text) {
    await kernel.link(caller, path, `${path}.link`)
    kernel.dropCaches()
    await write(kernel, `${path}.link`, text)
    await kernel.unlink(caller, `${path}.link`)
  },
} satisfies Record<string, (kernel: VirtualKernel, path: string, text: string) => Promise<void>>

const step = fc.record({
  how: fc.constantFrom('remove', ...(Object.keys(saves) as (keyof typeof saves)[])),
  by: fc.constantFrom('a', 'b'),
  path: fc.constantFrom('/f', '/g'),
  isEmpty: fc.constantFrom(false, false, false, true),
  isJudged: fc.boolean(),
})

it('undelete gives the contents that a name had before its last save or removal', async () => {
  const holds = fc.property(fc.array(step, { minLength: 40, maxLength: 60 }), (steps) =>
    playTwoMounts(async ({ system: { files }, ...kernels }) => {
      const present = new Map<string, string>()
      /** The contents that each name has lost last, unless they have been brought back since. */
      const lost = new Map<string, string>()
      for (const [at, { how, by, path, isEmpty, isJudged }] of steps.entries()) {
        const before = present.get(path)
        const text = isEmpty && before !== '' ? '' : `<${at}>`
        if (before === undefined) await create(kernels[by], path, text)
        else if (how === 'remove') await kernels[by].unlink(caller, path)
        else await saves[how](kernels[by], path, text)
        if (before !== undefined) lost.set(path, before)
        if (before !== undefined && how === 'remove') present.delete(path)
        else present.set(path, text)
        if (!isJudged || !lost.has(path)) continue
        const restored = await files.undelete(path, { as: `back-${at}` })
        assert.equal(await files.text(restored.path), lost.get(path), `step ${at}, ${how}`)
        assert.equal(await files.text(path).catch(recoverWith(undefined, 'name-unknown')), present.get(path))
        lost.delete(path)
      }
    }),
  )
  await fc.assert(holds, { numRuns: isThorough ? 100 : 5, endOnFailure: true })
})

it('a new file has no history, and neither has a name that was only renamed', () =>
  playTwoMounts(async ({ system: { files }, a }) => {
    await write(a, '/new', 'text')
    await write(a, '/moved', 'text')
    await a.rename(caller, '/moved', '/target')
    assert.deepEqual(await Array.fromAsync(files.deleted()), [])
    for (const path of ['/new', '/moved'])
      await assert.rejects(files.undelete(path, { as: 'back' }), { code: 'name-unknown' })
  }))

it('a version under another name is listed, outlasts a pass, and comes back once for each name', () =>
  playTwoMounts(async ({ system: { files, internals }, a }) => {
    await write(a, '/f', 'x'.repeat(300_000))
    await saves.vim(a, '/f', 'y'.repeat(200_000))
    await a.change(caller, '/f', { modifiedMs: 5 })
    await collect(internals)
    assert.equal((await files.undelete('/f', { as: 'large' })).sizeBytes, 300_000)
    await write(a, '/one', 'old')
    await a.link(caller, '/one', '/two')
    await write(a, '/two', 'newer')
    await collect(internals)
    for (const name of ['one', 'two']) {
      const [listed, ...more] = await Array.fromAsync(files.deleted(`/${name}`))
      assert.deepEqual([listed?.sizeBytes, more], [3, []])
      await files.undelete(`/${name}`, { as: `${name}.old`, version: listed?.version })
      assert.equal(await a.text(caller, `/${name}.old`), 'old')
    }
  }))

for (const how of ['purged', 'bounded'])
  it(`an open file stays readable when its version is ${how}, if the latest one has its bytes`, () =>
    playTwoMounts(async ({ world, system: { files, internals }, a, b }) => {
      const changes: Record<string, (path: string, text: string) => Promise<unknown>> = {
        nothing: () => Promise.resolve(),
        chmod: (path) => b.change(caller, path, { mode: 0o600 }),
        touch: (path) => b.change(caller, path, { modifiedMs: 5 }),
        append: (path) => write(b, path, 'more', 'a'),
        put: (path, text) => files.put(path, text),
        rename: (path) =>
          b.rename(caller, path, `${path}.2`).then(() => b.change(caller, `${path}.2`, { mode: 0o600 })),
        rewrite: (path) => write(b, path, 'other'),
      }
      const readers = []
      for (const [name, change] of Object.entries(changes))
        for (const flags of ['r', 'r+'] as const) {
          const path = `/${name}-${flags}`
          // Too large to be kept with its neighbours.
          const text = path.padEnd(140_000, '.')
          await write(b, path, text)
          readers.push({ name, text, file: (await a.open(caller, path, flags)).file })
          await change(path, text)
        }
      if (how === 'purged') await files.purge('/')
      else await files.setHistory('/', 0)
      for (let pass = 0; pass < 2; pass++) await collect(internals)
      await world.sleep(2_000)
      // Linux reads without asking for the attributes first.
      for (const { name, text, file } of readers) {
        const reading = Promise.resolve(a.mounted.files.read(file, 0, 200_000))
        const found = await reading.then((pieces) => fromUtf8Lenient(concatBytes(pieces)), errnoOf)
        assert.ok(found === (name === 'rewrite' ? 'ESTALE' : text), `${name}: ${found.slice(0, 20)}`)
      }
    }))

it('undelete gives a folder as rm found it, although rm followed a discard at once and then paused', () =>
  playTwoMounts(async ({ world, system: { files }, a }) => {
    for (const name of ['first', 'last', 'wrong']) await files.put(`/d/${name}`, name, { parents: true })
    const rm = { ...caller, pid: 2, name: 'rm (pid 2)' }
    await a.unlink(caller, '/d/wrong')
    await a.unlink(rm, '/d/first')
    await world.sleep(5_000)
    await a.unlink(rm, '/d/last')
    await a.rmdir(rm, '/d')
    assert.deepEqual((await files.undelete('/d')).discarded, ['/d/wrong'])
  }))
