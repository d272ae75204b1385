/** Jobs and programs between hosts, each with its own copy of the project. The hosts are played by members of one process. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, beforeEach, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { RunClient } from '../../src/compute/client.ts'
import type { RemoteModule } from '../../src/compute/jobs/remote-module.ts'
import { ProjectFiles } from '../../src/compute/node/jobs/project-files.ts'
import { slow } from '../support/effort.ts'
import { newSystem, type RunningSystem } from './fixtures/members.ts'

interface Shop {
  rate(item?: unknown): string
  rates(): Generator<string>
}

const hosts = ['a', 'b', 'c']
const shopText = `
import { writeFileSync } from 'node:fs'
import { value } from './lib/rate.mjs'
writeFileSync(new URL('./loaded', import.meta.url), '')
export const rate = async () => (await value()) + ' on ' + /project #(.)/.exec(import.meta.dirname)[1]
export async function* rates() { yield rate() }
if (import.meta.main) process.stdout.write(await rate())
`
const rateText = (rate: number): string => `export const value = () => ${rate}`

describe('a module on other hosts', () => {
  let system: RunningSystem
  let client: RunClient
  let shop: RemoteModule<Shop>
  let tests = 0

  const projectOf = (host: string): ProjectFiles => new ProjectFiles(join(system.home, `project #${host}`), host)
  const pathOf = (host: string, file: string): string => join(projectOf(host).folder, `${tests}`, file)
  const write = (to: readonly string[], file: string, text: string): void => {
    for (const host of to) {
      mkdirSync(dirname(pathOf(host, file)), { recursive: true })
      writeFileSync(pathOf(host, file), text)
    }
  }
  const ways: Record<string, (options: { on?: string }) => Promise<unknown>> = {
    call: (options) => shop.rate.with(options)(),
    map: async (options) => [...new Set(await shop.rate.with(options).map(Array.from({ length: 20 })))].join(),
    generator: async (options) => (await Array.fromAsync(shop.rates.with(options)())).join(),
    program: async (options) => (await client.runProgram(pathOf('a', 'shop.mjs'), options)).stdout.text(),
  }
  const onB = (): Promise<string> => shop.rate.with({ on: 'b' })()
  const refusal = (message: RegExp, executed = 'no'): object => ({ code: 'module-differs', executed, message })

  before(async () => {
    system = await newSystem()
    for (const host of ['b', 'c']) await system.addServer(host, { project: projectOf(host) })
    client = new RunClient(system.caller.internals.member, { project: projectOf('a') })
  })
  after(async () => {
    await client.close()
    await system[Symbol.asyncDispose]()
  })
  beforeEach(() => {
    tests++
    write(hosts, 'shop.mjs', shopText)
    write(hosts, 'lib/rate.mjs', rateText(1))
    shop = client.importModule<Shop>(pathToFileURL(pathOf('a', 'shop.mjs')))
  })

  it('is refused before it is loaded where an import differs, runs elsewhere, and runs there once that is put right', async () => {
    write(['b'], 'lib/rate.mjs', rateText(2))
    for (const [way, run] of Object.entries(ways)) {
      await assert.rejects(run({ on: 'b' }), refusal(/at b: \d+\/lib\/rate\.mjs on host \S+ differs/), way)
      assert.equal(await run({}), '1 on c', way)
    }
    assert.deepEqual(
      hosts.filter((host) => existsSync(pathOf(host, 'loaded'))),
      ['c'],
    )
    write(['b'], 'lib/rate.mjs', rateText(1))
    for (const [way, run] of Object.entries(ways)) assert.equal(await run({ on: 'b' }), '1 on b', way)
  })

  it('follows an upgrade of one host after another', slow, async () => {
    await shop.rate()
    write(['a'], 'lib/rate.mjs', rateText(2))
    for (const run of Object.values(ways)) await assert.rejects(run({}), refusal(/rate\.mjs/))
    write(['c'], 'lib/rate.mjs', rateText(2))
    for (const run of Object.values(ways)) assert.equal(await run({}), '2 on c')
    write(['b'], 'lib/rate.mjs', rateText(2))
    for (let seen: string[] = []; !seen.includes('2 on b');)
      seen = await shop.rate.map(Array.from({ length: 20 }), { concurrency: 20 })
  })

  it('says on which side a file is missing', slow, async () => {
    rmSync(pathOf('b', 'shop.mjs'))
    await assert.rejects(onB(), refusal(/shop\.mjs does not exist on host/))
    write(['b'], 'shop.mjs', shopText)
    rmSync(pathOf('a', 'lib/rate.mjs'))
    await assert.rejects(onB(), refusal(/rate\.mjs exists on host \S+, but the caller has no copy/))
  })

  it('is the same version wherever symbolic links lead', async () => {
    for (const host of hosts) {
      write([host], `release-${host}/rate.mjs`, rateText(3))
      rmSync(pathOf(host, 'lib'), { recursive: true })
      symlinkSync(pathOf(host, `release-${host}`), pathOf(host, 'lib'))
    }
    assert.deepEqual(await shop.rate.with({ on: 'b' }).map([1, 2]), ['3 on b', '3 on b'])
  })

  for (const [when, text, executed] of [
    ['when it loads', `export const { value } = await import('./plug' + 'in.mjs')`, 'no'],
    ['when it is called', `export const value = async () => (await import('./plug' + 'in.mjs')).value()`, 'yes'],
  ] as const)
    it(`gives no result from a differing file whose name it computes ${when}`, slow, async () => {
      write(hosts, 'lib/rate.mjs', text)
      write(hosts, 'lib/plugin.mjs', rateText(1))
      write(['b'], 'lib/plugin.mjs', rateText(2))
      await assert.rejects(onB(), refusal(/lib\/plugin\.mjs/, executed))
      await assert.rejects(onB(), refusal(/lib\/plugin\.mjs/))
      await assert.rejects(
        async () => await shop.rate.with({ on: 'b' }).map([1]),
        refusal(/lib\/plugin\.mjs/, executed),
      )
      assert.equal(await shop.rate(), '1 on c')
      write(['b'], 'lib/plugin.mjs', rateText(1))
      assert.equal(await onB(), '1 on b')
    })

  for (const [what, plugin, run] of [
    ['item', rateText(2), () => shop.rates.with({ on: 'b' })()[Symbol.asyncIterator]().next()],
    ['error', 'export const value = () => { throw new Error("of version 2") }', onB],
  ] as const)
    it(`gives no ${what} from a differing file whose name it computes`, slow, async () => {
      write(hosts, 'lib/rate.mjs', `export const value = async () => (await import('./plug' + 'in.mjs')).value()`)
      write(hosts, 'lib/plugin.mjs', rateText(1))
      write(['b'], 'lib/plugin.mjs', plugin)
      await assert.rejects(run(), refusal(/lib\/plugin\.mjs/, 'yes'))
      assert.deepEqual(await Array.fromAsync(shop.rates()), ['1 on c'])
    })

  it('ends a stream where it begins to use a differing file', slow, async () => {
    const later = `yield (await import('./lib/ra' + 'te.mjs')).value()`
    write(hosts, 'shop.mjs', `export async function* rates() { yield 0; ${later} }`)
    write(['b'], 'lib/rate.mjs', rateText(2))
    const items = shop.rates.with({ on: 'b' })()[Symbol.asyncIterator]()
    assert.equal((await items.next()).value, 0)
    await assert.rejects(items.next(), refusal(/at b: \d+\/lib\/rate\.mjs/, 'yes'))
  })

  it('runs as a program in the same folder of the project', slow, async () => {
    for (const host of hosts) writeFileSync(join(projectOf(host).folder, 'package.json'), '{ "name": "shop" }')
    write(hosts, 'folder.mjs', 'process.stdout.write(process.cwd())')
    const program = await client.runProgram(pathOf('a', 'folder.mjs'), { on: 'b', workingFolder: pathOf('a', 'lib') })
    assert.equal(await program.stdout.text(), realpathSync(pathOf('b', 'lib')))
  })
})
