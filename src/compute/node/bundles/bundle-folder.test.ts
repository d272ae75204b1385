/** Packing, unpacking and removing bundles, on a real disk and without members. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { hash } from 'node:crypto'
import * as fs from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { afterEach, beforeEach, describe, it } from 'node:test'
import { promisify } from 'node:util'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import type { OpenBundle } from '../../../platform/bundle-files.ts'
import { type ArchiveIndex, readHead, writeArchive } from './archive.ts'
import { BundleFolder, bundleUnusedMsMax } from './bundle-folder.ts'
import { ownCodeFolder } from './own-package.ts'
import { bundleBytesMax } from './pack.ts'

describe('a bundle', () => {
  let home: string
  let project: string
  let bundles: string
  let folder: BundleFolder
  let fetches: number

  const write = (files: Readonly<Record<string, string>>): void => {
    for (const [name, text] of Object.entries(files)) {
      fs.mkdirSync(dirname(join(project, name)), { recursive: true })
      if (text.startsWith('-> ')) fs.symlinkSync(text.slice(3), join(project, name))
      else fs.writeFileSync(join(project, name), text)
    }
  }
  const packed = async (): Promise<Uint8Array> => {
    const { archive } = await folder.pack(join(project, 'main.ts'))
    assert.ok(archive instanceof Uint8Array, JSON.stringify(archive))
    return archive
  }
  const open = (archive: Uint8Array, digest = hash('sha256', archive)): Promise<OpenBundle> => {
    const fetch = async (): Promise<Uint8Array> => {
      fetches++
      return archive
    }
    return folder.open(digest, fetch, true)
  }
  /** Runs it confined, when the project is gone. */
  const outputOf = async (archive: Uint8Array): Promise<string> => {
    fs.rmSync(project, { recursive: true })
    const { module, nodeArguments = [], env } = (await open(archive)).program({ env: {} })
    const options = { env: { ...process.env, ...env } }
    return (await promisify(execFile)(process.execPath, [...nodeArguments, module], options)).stdout.trim()
  }
  const unpacked = (): string[] => fs.readdirSync(bundles).filter((name) => !name.includes('.'))
  const madeUp = (index: Partial<ArchiveIndex>): Uint8Array => {
    const empty = { format: 1, module: 'main.js', query: '', project: '', files: [], links: [], ownLinks: [] }
    return writeArchive({ ...empty, ...index }, [])
  }

  beforeEach(() => {
    home = fs.realpathSync(temporaryFolder().path)
    project = join(home, 'project')
    bundles = join(home, 'state/bundles')
    const stateFolder = dirname(bundles)
    folder = new BundleFolder({ stateFolder, projectFolder: project, contentFolder: join(stateFolder, 'contents') })
    fetches = 0
    write({ 'package.json': '{ "type": "module", "imports": { "#rate": "./lib/rate.ts" } }', 'main.ts': '' })
  })
  afterEach(() => fs.rmSync(home, { recursive: true, force: true, maxRetries: 5 }))

  it('has aliases, links, named files, and packages with their dependencies, but nothing else', async () => {
    const store = 'node_modules/.pnpm/tax@1/node_modules'
    write({
      'main.ts': `import { readFileSync } from 'node:fs'
        import { rate } from '#rate'
        import tax from 'tax'
        import { shared } from '@shop/shared'
        console.log(rate, tax, shared, readFileSync(new URL('some%20words.txt', import.meta.url), 'utf8'))`,
      'release/rate.ts': 'export const rate: number = 1',
      lib: '-> release',
      'some words.txt': 'four',
      'secret.txt': '',
      [`${store}/tax/package.json`]: '{ "dependencies": { "round": "1" } }',
      [`${store}/tax/index.js`]: `module.exports = require('./ra' + 'tes.json') * require('round')`,
      [`${store}/tax/rates.json`]: '2',
      [`${store}/round`]: '-> ../../round@1/node_modules/round',
      'node_modules/.pnpm/round@1/node_modules/round/package.json': '{}',
      'node_modules/.pnpm/round@1/node_modules/round/index.js': 'module.exports = 1',
      'node_modules/tax': '-> .pnpm/tax@1/node_modules/tax',
      'node_modules/unused/package.json': '{}',
      'node_modules/@shop/shared': '-> ../../packages/shared',
      'packages/shared/package.json': '{ "type": "module", "exports": "./shared.ts" }',
      'packages/shared/shared.ts': 'export const shared: number = 3',
    })
    const archive = await packed()
    assert.doesNotMatch(JSON.stringify(readHead(archive).index), /secret|unused|cardumen-bundles/)
    assert.equal(await outputOf(archive), '1 2 3 four')
  })

  it("imports the host's own Cardumen, by its name or by a path", async () => {
    const path = relative(project, join(ownCodeFolder, 'base/cardumen-error.ts'))
    write({
      'main.ts': `import { CardumenError } from '${path}'\nconsole.log(CardumenError.name, import.meta.resolve('cardumen'))`,
      'node_modules/cardumen/package.json': '{}',
    })
    const archive = await packed()
    assert.equal(readHead(archive).index.files.length, 2)
    assert.equal(await outputOf(archive), `CardumenError ${new URL('../../../cardumen.ts', import.meta.url).href}`)
  })

  for (const [text, obstacle] of [
    ['await import(`./${name}.ts`)', /^main\.ts imports a computed name: import\(`/],
    [`import '/srv/shop/rate.ts'`, /^main\.ts imports the absolute path \/srv/],
    [`new URL('./large.bin', import.meta.url)`, /^with large\.bin it has more than 67108864 bytes/],
  ] as const)
    it(`is not made of ${text}`, async () => {
      write({ 'main.ts': text, 'large.bin': '' })
      if (text.includes('large')) fs.truncateSync(join(project, 'large.bin'), bundleBytesMax)
      const { archive, isCurrent } = await folder.pack(join(project, 'main.ts'))
      assert.match('obstacle' in archive ? archive.obstacle : '', obstacle)
      assert.equal(isCurrent(), true)
      write({ 'main.ts': '' })
      assert.equal(isCurrent(), false)
    })

  it('is refused with a native addon for another platform', async () => {
    write({ 'main.ts': `import 'fast'`, 'node_modules/fast/package.json': '{}', 'node_modules/fast/fast.node': '' })
    const archive = await packed()
    assert.ok((await open(archive)).program({ env: {} }).nodeArguments?.includes('--allow-addons'))
    await assert.rejects(open(madeUp({ addon: { path: 'fast.node', platform: 'aix-ppc64' } })), {
      code: 'module-differs',
      message: /fast\.node is a native addon for aix-ppc64/,
    })
  })

  it('is fetched once, and again when its files were damaged', async () => {
    const archive = await packed()
    await Promise.all([open(archive), open(archive)])
    const { module } = (await open(archive)).program({ env: {} })
    assert.equal(fetches, 1)
    fs.writeFileSync(module, 'damaged')
    await open(archive)
    assert.deepEqual([fetches, fs.readFileSync(module, 'utf8')], [2, ''])
  })

  it('is not unpacked with another hash, a wrong size, or a path that leaves its folder', async () => {
    const file = (path: string, sizeBytes = 0): Partial<ArchiveIndex> => ({ files: [{ path, sizeBytes }] })
    await assert.rejects(open(await packed(), '0'.repeat(64)), { code: 'state-damaged', message: /hash/ })
    await assert.rejects(open(madeUp(file('a', 1))), { code: 'state-damaged', message: /size/ })
    await assert.rejects(open(new Uint8Array(2)), { code: 'state-damaged', message: /index/ })
    await assert.rejects(open(madeUp({ format: 2 })), { code: 'module-differs', message: /newer release/ })
    for (const index of [
      file('../../a'),
      file(join(home, 'a')),
      file('..\\a'),
      { module: '../a.js' },
      { project: '..' },
      { links: [{ path: 'a', target: '../..' }] },
      { ownLinks: [{ path: 'a', target: '..' }] },
      { ownLinks: [{ path: 'a', target: 'src' }], ...file('A/b') },
    ])
      await assert.rejects(open(madeUp(index)), { code: 'state-damaged', message: /leaves its folder/ })
    assert.deepEqual(fs.readdirSync(bundles), [])
  })

  it('is removed when no live process has used it for an hour', async () => {
    await open(await packed())
    const path = join(bundles, unpacked()[0] as string)
    const sweepAfter = async (unusedMs: number): Promise<number> => {
      fs.utimesSync(path, 0, new Date(Date.now() - unusedMs))
      await folder.sweep()
      return fs.readdirSync(bundles).length
    }
    assert.equal(await sweepAfter(2 * bundleUnusedMsMax), 2)
    const use = fs.readdirSync(bundles).find((name) => name.includes('.')) as string
    // The same process number with another start time.
    const dead = `${path}.${Number(use.split('.')[1]) + 1}.dead`
    fs.renameSync(join(bundles, use), `${dead}.1`)
    assert.equal(await sweepAfter(0), 2, 'a process of another container may be alive')
    fs.renameSync(`${dead}.1`, dead)
    assert.equal(await sweepAfter(0), 1)
    assert.equal(await sweepAfter(2 * bundleUnusedMsMax), 0)
  })
})
