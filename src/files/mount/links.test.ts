/** Hard links and ctime, by two simulated mounts and `system.files`. The local disk is the model. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { temporaryFolder } from '../../../test/support/temporary-folder.ts'
import { decode } from '../../base/codec/codec.ts'
import type { VirtualKernel } from '../../scenarios/mount/virtual-kernel.ts'
import { splitLinks } from '../storage/client.ts'
import { linksMax } from '../../core/naming/directory/interface.ts'
import { errnoOf } from './client.ts'
import { renameAsInMount } from './fixtures/local-rename.ts'
import { caller, playTwoMounts, write } from './fixtures/two-mounts.ts'

const folders = ['d', 'e']
const name = fc.constantFrom('a', 'b', 'c', 'e\u0301')
const step = fc.record({
  kind: fc.constantFrom('write', 'append', 'link', 'link', 'link', 'rename', 'rename', 'unlink', 'chmod', 'utimes'),
  by: fc.constantFrom('a', 'a', 'b', 'b', 'library'),
  folder: fc.constantFrom('d', 'd', 'e'),
  otherFolder: fc.constantFrom(...folders),
  name,
  other: name,
  judge: fc.constantFrom('a', 'b', 'none'),
})

const failureOf = (work: Promise<unknown>) => work.then(() => undefined, errnoOf)

async function treeOf(kernel: VirtualKernel) {
  const files = []
  for (const folder of folders)
    for (const name of (await kernel.list(`/${folder}`)).sort().map((each) => `/${folder}/${each}`))
      files.push({ name, ...(await kernel.stat(name)), text: await kernel.text(caller, name) })
  return files
}

function localTreeOf(root: string) {
  return folders
    .flatMap((folder) => fs.readdirSync(`${root}/${folder}`).map((name) => `/${folder}/${name}`))
    .sort()
    .map((name) => {
      const { ino: number, nlink: linkCount, mode } = fs.statSync(root + name)
      return { name, number, linkCount, mode: mode & 0o777, text: fs.readFileSync(root + name, 'utf8') }
    })
}

function comparable(files: ReturnType<typeof localTreeOf>) {
  return files.map(({ name, number, linkCount, mode, text }) => {
    return { name, linkCount, mode, text, firstName: files.find((other) => other.number === number)?.name }
  })
}

it('the names of two folders behave as on a local disk, and each change advances ctime', async () => {
  const holds = fc.property(fc.array(step, { minLength: 40, maxLength: 60 }), async (steps) => {
    using local = temporaryFolder()
    await playTwoMounts(async ({ world, system, a, b }) => {
      for (const folder of folders) {
        await a.mkdir(caller, `/${folder}`)
        fs.mkdirSync(`${local.path}/${folder}`)
      }
      for (const [at, { kind, by, folder, otherFolder, name, other, judge }] of steps.entries()) {
        const kernel = by === 'b' ? b : a
        const files = by === 'library' ? system.files : undefined
        const [path, target] = [`/${folder}/${name}`, `/${kind === 'rename' ? otherFolder : folder}/${other}`]
        const [own, ownTarget] = [local.path + path, local.path + target]
        const before = fs.statSync(own, { throwIfNoEntry: false })
        if (kind === 'rename' && before?.ino === fs.statSync(ownTarget, { throwIfNoEntry: false })?.ino) continue
        const mode = (before?.mode ?? 0o644) & 0o777
        const text = `<${at}>`
        const [inModel, inSystem] = (
          {
            write: [
              () => fs.writeFileSync(own, text),
              () => files?.put(path, text, { mode }) ?? write(kernel, path, text),
            ],
            append: [() => fs.appendFileSync(own, text), () => write(kernel, path, text, 'a')],
            link: [() => fs.linkSync(own, ownTarget), () => kernel.link(caller, path, target)],
            rename: [
              () => renameAsInMount(own, ownTarget),
              () => files?.move(path, target, { overwrite: true }) ?? kernel.rename(caller, path, target),
            ],
            unlink: [() => fs.unlinkSync(own), () => files?.remove(path) ?? kernel.unlink(caller, path)],
            chmod: [() => fs.chmodSync(own, mode ^ 0o044), () => kernel.change(caller, path, { mode: mode ^ 0o044 })],
            utimes: [() => fs.utimesSync(own, 0, 0), () => kernel.change(caller, path, { modifiedMs: at })],
          } as const
        )[kind]
        await world.sleep(2)
        const beganMs = Math.floor(system.clock.wallMs())
        const expected = await Promise.try(inModel).catch(({ code }) => code as string)
        // The umask of this process must not count.
        if (before === undefined && expected === undefined) fs.chmodSync(own, mode)
        assert.equal(await failureOf(inSystem()), expected, `step ${at}`)
        if (judge === 'none') continue
        const [found, model] = [await treeOf({ a, b }[judge]), localTreeOf(local.path)]
        assert.deepEqual(comparable(found), comparable(model), `step ${at}`)
        const changed = found.filter((_, index) => expected === undefined && model[index]?.number === before?.ino)
        for (const file of changed) assert.ok(file.changedMs >= beganMs, `the ctime of ${file.name} at step ${at}`)
      }
      const timesIn = async (kernel: VirtualKernel) => (await treeOf(kernel)).map(({ changedMs }) => changedMs)
      assert.deepEqual(await timesIn(a), await timesIn(b))
    })
  })
  await fc.assert(holds, { numRuns: isThorough ? 100 : 5, endOnFailure: true })
})

it('what a program writes reaches the other names after its own is removed, by either mount', () =>
  playTwoMounts(async ({ a, b }) => {
    for (const remover of [a, b]) {
      const descriptor = await a.open(caller, '/first', 'w')
      await remover.link(caller, '/first', '/second')
      await a.write(descriptor, 'before')
      assert.equal(await a.text(caller, '/second'), 'before')
      await remover.unlink(caller, '/first')
      await a.write(descriptor, ' and after')
      await a.close(descriptor)
      assert.deepEqual([await b.list('/'), await b.text(caller, '/second')], [['system', 'second'], 'before and after'])
      await b.unlink(caller, '/second')
    }
  }))

it('a hard link comes back as a file of its own, alone or with its folder', () =>
  playTwoMounts(async ({ system: { files }, a }) => {
    for (const [folder, removed] of [
      ['/d', '/d/b'],
      ['/e', '/e'],
    ] as const) {
      await files.put(`${folder}/a`, 'kept', { parents: true })
      await a.link(caller, `${folder}/a`, `${folder}/b`)
      await files.remove(removed, { recursive: true })
      await files.undelete(removed)
      const descriptor = await a.open(caller, `${folder}/b`, 'a')
      await files.remove(`${folder}/b`)
      await a.write(descriptor, ' astray')
      assert.deepEqual([await failureOf(a.close(descriptor)), await files.text(`${folder}/a`)], ['ESTALE', 'kept'])
    }
  }))

it('no hard link crosses folders, and a folder takes its links along', () =>
  playTwoMounts(async ({ system: { directory, files }, a }) => {
    await files.put('/d/a', 'linked', { parents: true })
    assert.equal(await failureOf(a.link(caller, '/d/a', '/b')), 'EPERM')
    await a.link(caller, '/d/a', '/d/b')
    await assert.rejects(directory.move('/d/a', '/new'), /has hard links/)
    await a.rename(caller, '/d', '/e')
    assert.equal((await a.stat('/e/a')).linkCount, 2)
    await files.remove('/e', { recursive: true, expected: (await files.stat('/e')).version })
    assert.deepEqual(await a.list('/'), ['system'])
  }))

it('a name that moves to another folder takes what was written, and descriptors stay with the other names', () =>
  playTwoMounts(async ({ system: { files }, a, b }) => {
    const movers = {
      own: (source: string, target: string) => a.rename(caller, source, target),
      other: (source: string, target: string) => b.rename(caller, source, target),
      library: (source: string, target: string) => files.move(source, target, { overwrite: true }),
    }
    for (const [by, move] of Object.entries(movers))
      for (const moved of ['first', 'second'])
        for (const over of ['nothing', 'file', 'link']) {
          const top = `/${by}-${moved}-${over}`
          const [source, kept] = [`${top}/${moved}`, `${top}/${moved === 'first' ? 'second' : 'first'}`]
          const target = `${top}/archive/new`
          await files.put(`${top}/archive/old`, 'old', { parents: true })
          if (over === 'file') await files.put(target, 'replaced')
          if (over === 'link') await a.link(caller, `${top}/archive/old`, target)
          const descriptor = await a.open(caller, `${top}/first`, 'w', 0o640)
          await a.link(caller, `${top}/first`, `${top}/second`)
          await a.write(descriptor, 'before')
          if (by !== 'own') await a.fsync(descriptor)
          await move(source, target)
          await a.write(descriptor, ' and after')
          await write(a, target, ' the move', 'a')
          await a.close(descriptor)
          for (const kernel of [a, b]) {
            const texts = [kept, target, `${top}/archive/old`].map((path) => kernel.text(caller, path))
            assert.deepEqual(await Promise.all(texts), ['before and after', 'before the move', 'old'], top)
            for (const { mode, linkCount } of [await kernel.stat(kept), await kernel.stat(target)])
              assert.deepEqual([mode, linkCount], [0o640, 1], top)
            assert.equal((await kernel.list(top)).length, 2, top)
          }
        }
  }))

it('the name that the kernel has cached from before a link leads to the copy after its move', () =>
  playTwoMounts(async ({ world, a }) => {
    await a.mkdir(caller, '/d')
    await world.sleep(2_000)
    await write(a, '/first', 'one')
    await a.stat('/first')
    await a.link(caller, '/first', '/second')
    await a.rename(caller, '/second', '/third')
    await a.rename(caller, '/first', '/d/first')
    await write(a, '/d/first', ' two', 'a')
    assert.deepEqual([await a.text(caller, '/third'), await a.text(caller, '/d/first')], ['one', 'one two'])
  }))

it('a file that once had links loses its cached name when another mount renames it', () =>
  playTwoMounts(async ({ a, b }) => {
    await write(a, '/first', 'one')
    await a.link(caller, '/first', '/second')
    await a.unlink(caller, '/second')
    await b.rename(caller, '/first', '/third')
    assert.equal(await a.text(caller, '/third'), 'one')
    assert.equal(await failureOf(a.stat('/first')), 'ENOENT')
  }))

it('a move that is refused splits nothing', () =>
  playTwoMounts(async ({ system: { files }, a }) => {
    await write(a, '/a', 'linked')
    await a.link(caller, '/a', '/b')
    await files.put('/d/taken', 'other', { parents: true })
    await assert.rejects(files.move('/a', '/d/taken'), { code: 'name-exists' })
    await assert.rejects(files.move('/a', '/d', { overwrite: true }), { code: 'wrong-kind' })
    await assert.rejects(files.move('/a', '/missing/a'), { code: 'name-unknown' })
    assert.equal((await a.stat('/a')).linkCount, 2)
  }))

it('files with the most names are stored together, renamed, and watched', () =>
  playTwoMounts(async ({ system, a, b }) => {
    const descriptors = []
    for (const file of 'vwxyz') {
      descriptors.push(await a.open(caller, `/${file}0`, 'w'))
      for (let count = 1; count < linksMax; count++) await a.link(caller, `/${file}0`, `/${file}${count}`)
    }
    assert.equal(await failureOf(b.link(caller, '/x0', '/more')), 'EMLINK')
    for (const descriptor of descriptors) await a.write(descriptor, 'together')
    for (const descriptor of descriptors) await a.close(descriptor)
    for (const file of 'vwxyz') assert.equal(await b.text(caller, `/${file}30`), 'together')
    const from = await system.directory.sequence()
    await b.rename(caller, '/x0', '/y0')
    assert.deepEqual([(await a.stat('/y0')).linkCount, (await a.stat('/y1')).linkCount], [linksMax, linksMax - 1])
    for await (const { changes } of system.directory.watch('/', { from }))
      return assert.equal(changes.length, 2 * linksMax)
  }))

it('hard links can be split for a release that cannot read them', () =>
  playTwoMounts(async ({ system, a, b }) => {
    const { member } = system.internals
    await write(a, '/a', 'one')
    await a.change(caller, '/a', { mode: 0o600, modifiedMs: 5 })
    for (const path of ['/b', '/c']) await a.link(caller, '/a', path)
    const formats = async () =>
      (await member.engine.list('row/')).entries.map(({ value }) => (decode(value) as number[])[0])
    assert.deepEqual(await formats(), [2, 2, 2])
    assert.equal(await splitLinks(system.internals, await system.internals.files.store()), 2)
    assert.deepEqual(await formats(), [1, 1, 1])
    await write(b, '/a', ' two', 'a')
    for (const path of ['/b', '/c']) {
      const { mode, modifiedMs, linkCount } = await a.stat(path)
      assert.deepEqual([await a.text(caller, path), mode, modifiedMs, linkCount], ['one', 0o600, 5, 1])
    }
  }))

it('a linked file keeps its inode and its unstored bytes when another mount removes its first name', () =>
  playTwoMounts(async ({ a, b }) => {
    const descriptor = await a.open(caller, '/first', 'w')
    await a.link(caller, '/first', '/second')
    await a.write(descriptor, 'unstored')
    await b.unlink(caller, '/first')
    assert.equal(await a.text(caller, '/second'), 'unstored')
    assert.equal((await a.stat('/second')).number, descriptor.file.number)
    await a.close(descriptor)
    assert.equal(await b.text(caller, '/second'), 'unstored')
  }))
