/** An exported folder is read as it is now, through the directory and as files, and nothing outside it is. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { type Capability, exportFolder, type System } from '../../src/cardumen.ts'
import { HostFolder } from '../../src/files/node/export/host-folder.ts'
import { DirectoryService } from '../../src/core/naming/directory/interface.ts'
import { FileService, pieceBytesMax } from '../../src/files/storage/interface.ts'
import { slow } from '../support/effort.ts'
import { canMount } from '../engines/small-disk.ts'
import { until } from '../support/until.ts'
import { Sandbox } from './fixtures/sandbox.ts'

const sandbox = new Sandbox()
let host: System
let reader: System
before(async () => {
  reader = await sandbox.member('reader')
  host = await sandbox.member('host')
})
after(() => sandbox[Symbol.asyncDispose]())

function folderWith(files: Readonly<Record<string, string | Uint8Array>>): string {
  const folder = mkdtempSync(join(sandbox.folder, 'shown-'))
  for (const [path, contents] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), contents)
  }
  return folder
}

async function namesIn(path: string): Promise<string[]> {
  return (await Array.fromAsync(reader.directory.list(path))).map(({ name }) => name)
}

async function capabilityAt(path: string): Promise<Capability> {
  return (await reader.directory.lookup(path)).capability
}

async function textOf(capability: Capability, range = {}): Promise<string> {
  return Buffer.concat(await Array.fromAsync(reader.open(FileService, capability).read(range))).toString()
}

describe('an exported folder', () => {
  it('is listed and read as it is now, and its name goes on request', async () => {
    const folder = folderWith({ 'a.txt': 'first', 'sub/empty': '' })
    const exported = await exportFolder(host, folder, '/hosts/now')
    assert.deepEqual(await namesIn('/hosts/now'), ['a.txt', 'sub'])
    assert.equal(await textOf(await capabilityAt('/hosts/now/sub/empty')), '')
    const first = await capabilityAt('/hosts/now/a.txt')
    assert.equal(await textOf(first, { offset: 3, sizeBytes: 9 }), 'st')
    writeFileSync(join(folder, 'a.txt'), 'the second')
    writeFileSync(join(folder, 'b.txt'), '')
    assert.deepEqual(await namesIn('/hosts/now'), ['a.txt', 'b.txt', 'sub'])
    assert.equal(await textOf(await capabilityAt('/hosts/now/a.txt')), 'the second')
    await assert.rejects(textOf(first), { code: 'object-unknown' })
    await assert.rejects(capabilityAt('/hosts/now/a.txt/x'), { code: 'not-a-directory' })
    await assert.rejects(reader.directory.remove('/hosts/now/a.txt'), { code: 'right-missing' })
    await exported.close({ keepName: false })
    assert.deepEqual(await namesIn('/hosts'), [])
  })

  it('is walked, read and copied by system.files, under its real names and despite a loop', slow, async () => {
    const names = ['10.00\u202fAM.png', 'cafe\u0301', '%{41}', 'ends with ']
    const large = Uint8Array.from({ length: 2 * pieceBytesMax + 1 }, (_, at) => at % 251)
    const folder = folderWith({ large, ...Object.fromEntries(names.map((name) => [`sub/${name}`, name])) })
    symlinkSync('..', join(folder, 'sub/loop'))
    await using _ = await exportFolder(host, folder, '/real')
    const { files } = reader
    const walked = (await Array.fromAsync(files.walk('/real'))).map(({ kind, path }) => `${kind} ${path}`)
    const expected = ['file large', 'folder sub', 'folder sub/loop', ...names.map((name) => `file sub/${name}`)]
    assert.deepEqual(walked.toSorted(), expected.toSorted())
    for (const name of names) assert.equal(await files.text(`/real/sub/${name}`), name)
    for (const path of ['/real', '/real/sub']) assert.equal((await files.stat(path)).kind, 'folder')
    await files.copy('/real/large', '/copied')
    assert.ok(Buffer.from(large).equals(await files.read('/copied')))
    await assert.rejects(files.put('/real/new', 'text'), { code: 'right-missing' })
    await assert.rejects(files.put('/real/large', 'text'), { code: 'right-missing' })
    await assert.rejects(files.remove('/real/sub', { recursive: true }), { code: 'right-missing' })
    await assert.rejects(files.mkdir('/real/new'), { code: 'right-missing' })
    const { capability } = await files.stat('/real/large')
    rmSync(join(folder, 'large'))
    await assert.rejects(files.read(capability), { code: 'object-unknown' })
    await assert.rejects(files.read('/real/sub'), { code: 'wrong-kind' })
  })

  it('is unreachable, not empty or absent, while it is missing on its host', async () => {
    const folder = folderWith({ a: '' })
    await using _exported = await exportFolder(host, folder, '/unplugged/disk')
    renameSync(folder, `${folder}-away`)
    await assert.rejects(reader.files.stat('/unplugged/disk/a'), { code: 'disk-failed' })
    await assert.rejects(Array.fromAsync(reader.files.walk('/unplugged')), { code: 'disk-failed' })
    renameSync(`${folder}-away`, folder)
    assert.equal((await reader.files.stat('/unplugged/disk/a')).kind, 'file')
  })

  it('is unreachable after its disk was unmounted', {
    skip: !canMount() && 'needs root, to mount a tmpfs',
  }, async () => {
    const folder = folderWith({})
    execFileSync('/bin/mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', folder])
    await using _exported = await exportFolder(host, folder, '/unmounted').finally(() =>
      execFileSync('/bin/umount', ['--lazy', folder]),
    )
    await assert.rejects(namesIn('/unmounted'), { code: 'disk-failed' })
  })

  it('lists a file that changes during the listing', async (t) => {
    const folder = folderWith({ log: '' })
    await using _exported = await exportFolder(host, folder, '/changing')
    const store = await reader.internals.files.store()
    const kindOf = store.kindOf.bind(store)
    t.mock.method(store, 'kindOf').mock.mockImplementationOnce((capability) => {
      writeFileSync(join(folder, 'log'), 'line')
      return kindOf(capability)
    })
    const [log] = await Array.fromAsync(reader.files.list('/changing', { stat: true }))
    assert.equal(log?.kind === 'file' && log.sizeBytes, 4)
  })

  it('is listed in pages', async () => {
    const names = Array.from({ length: 600 }, (_, at) => `n${1_000 + at}`)
    await using _ = await exportFolder(host, folderWith(Object.fromEntries(names.map((name) => [name, '']))), '/many')
    assert.deepEqual(await namesIn('/many'), names)
  })

  it('follows links that end inside, and leaves out all others, pipes, and names that are not UTF-8', async () => {
    const folder = folderWith({ 'in/file': 'inside' })
    // A neighbour whose path begins with that of the folder.
    mkdirSync(`${folder}-more`)
    writeFileSync(`${folder}-more/file`, 'outside')
    const links = { good: 'in/file', out: `${folder}-more`, up: '..', broken: 'nothing', loop: 'loop' }
    for (const [name, target] of Object.entries(links)) symlinkSync(target, join(folder, name))
    execFileSync('mkfifo', [join(folder, 'pipe')])
    if (process.platform === 'linux') writeFileSync(Buffer.concat([Buffer.from(`${folder}/`), Buffer.of(0xff)]), '')
    await using exported = await exportFolder(host, folder, '/links')
    assert.deepEqual(await namesIn('/links'), ['good', 'in'])
    assert.equal(await textOf(await capabilityAt('/links/good')), 'inside')
    const directory = reader.open(DirectoryService, exported.capability)
    for (const path of [['out', 'file'], ['up'], ['pipe'], ['..'], ['in/file'], ['%{2E}%{2E}'], ['in\0'], ['']])
      await assert.rejects(directory.lookup({ path }), { code: 'name-unknown' }, path.join())

    const [inner, file] = [await capabilityAt('/links/in'), await capabilityAt('/links/in/file')]
    renameSync(join(folder, 'in'), `${folder}-moved`)
    symlinkSync(`${folder}-moved`, join(folder, 'in'))
    await assert.rejects(textOf(file), { code: 'object-unknown' })
    await assert.rejects(reader.open(DirectoryService, inner).lookup({ path: ['file'] }), { code: 'object-unknown' })
  })

  it('never shows the state folder', async () => {
    await using _ = await exportFolder(host, dirname(host.stateFolder), '/around')
    await assert.rejects(capabilityAt('/around/main'), { code: 'name-unknown' })
    await assert.rejects(exportFolder(host, host.stateFolder, '/state'), { code: 'option-invalid' })
  })

  it('gives no more rights below a capability than it has', async () => {
    await using exported = await exportFolder(host, folderWith({ file: 'text' }), '/rights')
    await reader.directory.enter('/only-names', exported.capability.restrict({ rights: 'other' }))
    await assert.rejects(textOf(await capabilityAt('/only-names/file')), { code: 'right-missing' })
  })

  it('refuses what is not a folder, and a path that is in use', async () => {
    const folder = folderWith({ file: '' })
    for (const wrong of [join(folder, 'file'), join(folder, 'nothing'), ''])
      await assert.rejects(exportFolder(host, wrong, '/wrong'), { code: 'option-invalid' })
    await assert.rejects(exportFolder(host, folder, '/'), { code: 'name-invalid' })
    await reader.directory.create('/taken')
    await assert.rejects(exportFolder(host, folder, '/taken'), { code: 'name-exists' })
    await reader.directory.remove('/taken')
    await using _ = await exportFolder(host, folder, '/taken')
    await assert.rejects(exportFolder(reader, folder, '/taken'), { code: 'port-taken' })
  })
})

describe('a read of an exported file fails if, after its first piece, the file is', () => {
  const changes: Readonly<Record<string, (path: string) => void>> = {
    overwritten: (path) => writeFileSync(path, 'new', { flag: 'r+' }),
    shortened: (path) => truncateSync(path, 10),
    removed: (path) => rmSync(path),
    replaced: (path) => renameSync(join(folderWith({ other: '' }), 'other'), path),
  }
  for (const [name, change] of Object.entries(changes))
    it(name, async () => {
      const folder = folderWith({ file: new Uint8Array(2 * pieceBytesMax) })
      const disk = new HostFolder(folder, host.stateFolder)
      const pieces = disk.read((await disk.entryAt(join(folder, 'file'))) ?? assert.fail(), 0, Infinity)
      await pieces.next()
      change(join(folder, 'file'))
      await assert.rejects(pieces.next(), { code: 'object-unknown' })
    })
})

it('cardumen export starts again after kill -9, and leaves its name for rm when it is interrupted', slow, async () => {
  const started = async (text: string) => {
    const child = sandbox.start(['export', folderWith({ file: text }), '/command'])
    assert.match(String(await once(child.stderr ?? assert.fail(), 'data')), /is exported at \/command/)
    const isOnlyExport = () =>
      reader.members().every(({ tags, pid }) => tags['command'] !== 'export' || pid === child.pid)
    await until(isOnlyExport, 'the reader has noticed the end of an earlier export')
    assert.equal(await textOf(await capabilityAt('/command/file')), text)
    return child
  }
  const first = await started('first')
  const old = await capabilityAt('/command')
  first.kill('SIGKILL')
  await once(first, 'exit')
  const second = await started('second')
  await assert.rejects(reader.open(DirectoryService, old).lookup({ path: ['file'] }), { code: 'object-unknown' })
  second.kill('SIGINT')
  assert.deepEqual(await once(second, 'exit'), [130, null])
  assert.equal((await sandbox.run(['rm', '/command'])).code, 0)
  await assert.rejects(capabilityAt('/command'), { code: 'name-unknown' })
})

it('an export that is closed is unreachable, not absent, until the folder is exported again', async () => {
  const folder = folderWith({ 'a.txt': 'a' })
  await (await exportFolder(host, folder, '/restarted/docs')).close()
  await assert.rejects(Array.fromAsync(reader.files.walk('/restarted')), { code: 'address-unknown' })
  await using _again = await exportFolder(host, folder, '/restarted/docs')
  assert.equal(await reader.files.text('/restarted/docs/a.txt'), 'a')
})
