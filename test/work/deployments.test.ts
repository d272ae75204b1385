/** The code changes while runs wait. Each release is a project folder with its own `shop.mjs` and its own member. */
import assert from 'node:assert/strict'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { ordersUrl, longTimeout, Shop, untilState } from './fixtures/shop.ts'

function sourceOf(version: string, { functionName = 'order', first = 'charge' } = {}): string {
  return `import { approval, noted } from '${ordersUrl}'
export const ping = () => '${version}'
export async function ${functionName}(folder) {
  await noted(folder, '${first}')
  await approval()
  return '${version}'
}`
}

async function release(shop: Shop, version: string) {
  const project = join(shop.folder, version)
  const file = join(project, 'shop.mjs')
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{}')
  writeFileSync(file, sourceOf(version))
  const member = await shop.addMember({ project })
  const start = (key: string, functionName = 'order'): Promise<void> =>
    shop.start(member, key, { module: pathToFileURL(file).href, functionName })
  return { project, file, member, start }
}

describe('a waiting run', slow, () => {
  it('continues on the newest live version, whichever started last, and on the old one after a rollback', async () => {
    await using shop = new Shop()
    const [old, next, { runs }] = await Promise.all([release(shop, 'v1'), release(shop, 'v2'), shop.join()])
    await old.start('a')
    await untilState(runs.get('a'), 'waiting')
    await next.start('b')
    await untilState(runs.get('b'), 'waiting')
    await old.start('last', 'ping')
    await runs.get('a').send('approved', true)
    assert.equal(await runs.get('a').result(longTimeout), 'v2')

    await next.member.kill()
    await runs.get('b').send('approved', true)
    assert.equal(await runs.get('b').result(longTimeout), 'v1')
    const [a, b] = [await runs.get('a').describe(), await runs.get('b').describe()]
    assert.equal(new Set(a.versions).size, 2)
    assert.deepEqual(b.versions, a.versions.toReversed())
    for (const step of ['a/charge', 'b/charge']) assert.equal(shop.pidsOf(step).length, 1)
  })

  for (const [what, change, says] of [
    ['function', { functionName: 'purchase' }, /order/],
    ['recorded step', { first: 'pay' }, /charge/],
  ] as const)
    it(`stops if its ${what} was renamed, and can be retried after a rollback`, async () => {
      await using shop = new Shop()
      const [{ file, start }, { runs }] = await Promise.all([release(shop, 'v1'), shop.join()])
      const run = runs.get('a')
      await start('a')
      await untilState(run, 'waiting')
      writeFileSync(file, sourceOf('second', change))
      await start('deployment', 'ping')
      await run.send('approved', true)
      await assert.rejects(run.result(longTimeout), { code: 'run-stopped', message: says })
      assert.match((await run.describe()).problem ?? '', says)

      writeFileSync(file, sourceOf('v1'))
      await start('rollback', 'ping')
      await run.retry({ skipUnasked: what === 'recorded step' })
      assert.equal(await run.result(longTimeout), 'v1')
      assert.equal(shop.pidsOf('a/charge').length, 1)
    })

  it('shows that no member has its module, and continues when one that has it joins', async () => {
    await using shop = new Shop()
    const [{ project, file, member, start }, { runs }] = await Promise.all([release(shop, 'v1'), shop.join()])
    const run = runs.get('a')
    await start('a')
    await untilState(run, 'waiting')
    await member.kill()
    rmSync(file)
    await shop.addMember({ project })
    await run.send('approved', true)
    await until(async () => /shop\.mjs/.test((await run.describe()).problem ?? ''), 'the problem of the run')
    writeFileSync(file, sourceOf('v1'))
    await shop.addMember({ project })
    assert.equal(await run.result(longTimeout), 'v1')
  })
})
