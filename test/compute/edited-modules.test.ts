/** Which version of a module runs, when it is edited while members are up that have loaded it. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { dirname, join as joinPath } from 'node:path'
import { after, afterEach, before, beforeEach, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { isCardumenError } from '../../src/cardumen.ts'
import type { RemoteModule } from '../../src/compute/jobs/remote-module.ts'
import { slow, firstCaseOnly } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { newSystem, type RunningSystem } from './fixtures/members.ts'

const caseOptions = firstCaseOnly()

interface Shop {
  tax(sum: number): number
  thread(): number
}

/** The text has the same length for each rate, so that only the content tells them apart. */
const taxOf = (rate: number): string => `
import { threadId } from 'node:worker_threads'
export const tax = (sum) => sum * ${rate}
export const thread = () => threadId
`

describe('a module that is edited while its members are up', () => {
  let system: RunningSystem
  let folder: string
  let shop: RemoteModule<Shop>

  before(async () => {
    system = await newSystem()
    await system.addServer('runner', { threadsMax: 2 })
  })
  after(() => system[Symbol.asyncDispose]())
  beforeEach(() => {
    folder = temporaryFolder().path
    shop = importShop()
  })
  afterEach(() => rmSync(folder, { recursive: true }))

  const write = (file: string, text: string): void => {
    mkdirSync(dirname(joinPath(folder, file)), { recursive: true })
    writeFileSync(joinPath(folder, file), text)
  }
  const importShop = (): RemoteModule<Shop> =>
    system.client.importModule<Shop>(pathToFileURL(joinPath(folder, 'shop.mjs')))

  it('runs in its current version at each call, however soon after the edit that comes', slow, async () => {
    for (let rate = 1; rate <= 9; rate++) {
      write('shop.mjs', taxOf(rate))
      assert.equal(await shop.tax(100), rate * 100)
    }
  })

  for (const [link, file, specifier] of [
    ['shop.mjs', 'index.js', undefined],
    ['current', '', './current/index.js'],
    ['node_modules/tax', '', 'tax'],
  ] as const)
    it(`follows the symbolic link ${link} when it is moved`, caseOptions(), async () => {
      mkdirSync(joinPath(folder, 'node_modules'))
      if (specifier !== undefined) write('shop.mjs', `export { tax } from '${specifier}'`)
      for (const rate of [2, 3]) {
        write(`${rate}/package.json`, '{ "type": "module", "main": "index.js" }')
        write(`${rate}/index.js`, taxOf(rate))
        rmSync(joinPath(folder, link), { force: true })
        symlinkSync(joinPath(folder, `${rate}`, file), joinPath(folder, link))
        assert.equal(await shop.tax(100), rate * 100)
      }
    })

  it('runs the new version while streams of several older ones are open', slow, async () => {
    const { rates } = system.client.importModule<{ rates(): Generator<number> }>(joinPath(folder, 'rates.mjs'))
    await using streams = new AsyncDisposableStack()
    for (let rate = 1; rate <= 5; rate++) {
      write('rates.mjs', `export function* rates() { for (;;) yield ${rate} }`)
      assert.equal((await streams.use(await rates()).next()).value, rate)
    }
  })

  it('runs in one version for all items of a later map', async () => {
    write('shop.mjs', taxOf(2))
    const items = Array.from({ length: 40 }, () => 100)
    assert.deepEqual(new Set(await shop.tax.map(items)), new Set([200]))
    write('shop.mjs', taxOf(3))
    assert.deepEqual(new Set(await shop.tax.map(items)), new Set([300]))
  })

  const dependencies: readonly (readonly [what: string, file: string, shop: string, text: (rate: number) => string])[] =
    [
      [
        'a module that it imports',
        'rate.mjs',
        `export { rate } from './rate.mjs'`,
        (rate) => `export const rate = ${rate}`,
      ],
      [
        'a CommonJS module that it requires',
        'rate.cjs',
        `import { createRequire } from 'node:module'
         export const { rate } = createRequire(import.meta.url)('./rate.cjs')`,
        (rate) => `exports.rate = ${rate}`,
      ],
      [
        'a module that it imports when it is called',
        'rate.mjs',
        `export const rate = undefined; export const later = async () => (await import('./rate.mjs')).rate`,
        (rate) => `export const rate = ${rate}`,
      ],
    ]
  for (const [what, file, text, dependency] of dependencies) {
    it(`runs with ${what} in its version at the call`, async () => {
      write('rates.mjs', text)
      write(
        'shop.mjs',
        `import * as rates from './rates.mjs'\nexport const tax = async (sum) => sum * (rates.rate ?? (await rates.later()))`,
      )
      for (const rate of [2, 3]) {
        write(file, dependency(rate))
        assert.equal(await shop.tax(100), rate * 100)
      }
    })
  }

  it('runs with the installed version of a package', async () => {
    write('shop.mjs', `import { rate } from 'rates'\nexport const tax = (sum) => sum * rate`)
    for (const rate of [2, 3]) {
      write('node_modules/rates/index.js', `export const rate = ${rate}`)
      write('node_modules/rates/package.json', `{ "type": "module", "main": "index.js", "version": "${rate}.0.0" }`)
      assert.equal(await shop.tax(100), rate * 100)
    }
  })

  it('is loaded again by a later call after its top level has thrown, or was not there', async () => {
    await assert.rejects(shop.tax(1), { code: 'module-failed', executed: 'no' })
    write('shop.mjs', `import './config.mjs'\n${taxOf(2)}`)
    write('config.mjs', `throw new Error('no configuration yet')`)
    await assert.rejects(shop.tax(1), { code: 'module-failed', executed: 'no' })
    write('config.mjs', '')
    assert.equal(await shop.tax(1), 2)
  })

  it('that was deleted does not run any more', async () => {
    write('shop.mjs', taxOf(2))
    assert.equal(await shop.tax(1), 2)
    rmSync(joinPath(folder, 'shop.mjs'))
    await assert.rejects(shop.tax(1), { code: 'module-failed' })
  })

  it('keeps its thread if it was only touched', async () => {
    await using other = await newSystem()
    await other.addServer('runner', { threadsMax: 1 })
    write('shop.mjs', taxOf(2))
    const { thread } = other.client.importModule<Shop>(pathToFileURL(joinPath(folder, 'shop.mjs')))
    const before = await thread()
    utimesSync(joinPath(folder, 'shop.mjs'), 1, 1)
    assert.equal(await thread(), before)
  })

  it('continues in the old version in a map that has begun, or the map fails and says why', async () => {
    write('shop.mjs', taxOf(2))
    const asked: ((item: number) => void)[] = []
    async function* items(): AsyncGenerator<number> {
      for (;;) yield await new Promise<number>((resolve) => asked.push(resolve))
    }
    const results = shop.tax.map(items(), { concurrency: 1 })[Symbol.asyncIterator]()
    const resultOf = async (item: number): Promise<number> => {
      const result = results.next()
      while (asked.length === 0) await new Promise((resolve) => setImmediate(resolve))
      asked.shift()?.(item)
      return (await result).value as number
    }

    assert.equal(await resultOf(1), 2)
    write('shop.mjs', taxOf(3))
    const untilItFails = async (): Promise<never> => {
      for (;;) {
        assert.equal(await resultOf(1), 2)
        // Sooner or later this other caller has the thread replaced that the map ran on.
        assert.equal(await importShop().tax(1), 3)
      }
    }
    await assert.rejects(
      untilItFails(),
      (error) =>
        isCardumenError(error, 'module-failed') && /shop\.mjs was edited while the map ran/.test(error.message),
    )
  })
})
