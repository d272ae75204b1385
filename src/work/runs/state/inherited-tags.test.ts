/** The tags of children, and what a filter by tag does with them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { withJobs } from '../../../../test/support/job-bed.ts'
import { defineWork, step, type System } from '../../../cardumen.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { tagsMax } from '../../model/job-options.ts'
import { withoutAwaitedHeirs } from '../control/left-to-parents.ts'
import { inheritedTagsMax } from './inherited-tags.ts'

const tagsOfLevel = (level: number): string[] => Array.from({ length: tagsMax }, (_, at) => `${level}.${at}`)
const tagsOf = async ({ runs }: System, key: string) => (await runs.get(key).describe()).tags
const keysOf = ({ runs }: System, tag: string) => Array.fromAsync(runs.list({ tag }), ({ key }) => key)

describe('a child', () => {
  it("has its ancestors' tags beside all of its own, however many start together, up to a bound", () =>
    withJobs(async ({ system }) => {
      const leaf = (): void => undefined
      async function link(level: number): Promise<void> {
        const below = step.with({ key: `link-${level + 1}`, tags: tagsOfLevel(level + 1) })
        if (level < 7) return await below.call('next', link, level + 1)
        await Promise.all(tagsOfLevel(0).map((name) => step.with({ tags: tagsOfLevel(8) }).call(name, leaf)))
      }
      const work = defineWork('chain', { link, leaf })
      await system.serve(work)
      await system.open(work).link.with({ tags: tagsOfLevel(0) })(0)
      assert.deepEqual(await tagsOf(system, 'link-2'), [0, 1, 2].flatMap(tagsOfLevel))
      assert.equal((await tagsOf(system, 'link-7'))?.length, inheritedTagsMax + tagsMax)
      assert.equal((await keysOf(system, '0.9')).length, 8 + tagsMax)
      assert.equal((await keysOf(system, '7.0')).length, 1 + tagsMax)
    }))

  it('keeps them when it gets its declared tags late, unless it then turns out to be shared', () =>
    withJobs(async ({ system }) => {
      const functions = { own: (_id: number): void => undefined, common: (_id: number): void => undefined }
      const named = defineWork<typeof functions>('late')
      async function main(): Promise<void> {
        await step.with({ key: 'own', tags: tagsOfLevel(1).slice(1) }).start('own', named.own, 1)
        await step.start('common', named.common, 2)
        await step.with({ key: 'early', onConflict: 'use-existing' }).start('early', named.own, 3)
      }
      const work = defineWork('main', { main })
      await system.serve(work)
      await system.open(work).main.with({ tags: ['a', 'b'] })()
      const tags = ['id:{0}'] as const
      const common = { fromArguments: { key: 'common-{0}', tags }, onConflict: 'use-existing' } as const
      await system.serve(
        defineWork('late', functions, { defaults: { functions: { own: { fromArguments: { tags } }, common } } }),
      )
      await system.runs.get('own').result()
      await system.runs.get('early').result()
      const [, provisional = ''] = await keysOf(system, 'a')
      await system.runs.get(provisional).result()
      assert.deepEqual(await tagsOf(system, 'own'), ['a', 'b', ...tagsOfLevel(1).slice(1), 'id:1'])
      assert.deepEqual([await tagsOf(system, 'common-2'), await tagsOf(system, 'early')], [['id:2'], ['id:3']])
    }))

  it('is left to its parent by a cancellation and a deletion that reach both through the tag', () =>
    withJobs(async ({ system }) => {
      const quick = (): void => undefined
      const refund = (): Promise<string> => step.receive('bank', z.string())
      async function main(): Promise<void> {
        await step.call('quick', quick)
        await step.sleep('long', 3_600_000).finally(() => step.cleanup(() => step.call('refund', refund)))
      }
      const work = defineWork('main', { main, quick, refund }, { cleanups: 'declared' })
      await system.serve(work)
      const keys = ['p', 'p/quick', 'p/refund']
      const run = await system
        .open(work)
        .main.with({ key: 'p', tags: ['a'] })
        .start()
      while ((await run.describe()).wakeAtMs === undefined) await sleep(system.clock, 100, undefined)
      await run.cancel()
      while ((await keysOf(system, 'a')).length < keys.length) await sleep(system.clock, 100, undefined)
      assert.deepEqual(await system.runs.delete({ tag: 'a' }), {
        deleted: 0,
        kept: [{ key: 'p', reason: 'not-ended' }],
      })
      const { engine } = system.internals.member
      assert.deepEqual(await withoutAwaitedHeirs(engine, keys, 'a'), ['p'])
      assert.deepEqual(await withoutAwaitedHeirs(engine, keys.slice(1), 'a'), keys.slice(1))
      assert.deepEqual((await system.runs.cancel({ tag: 'a' })).cancelled, ['p'])
      await system.runs.get('p/refund').send('bank', 'refunded')
      assert.equal(await system.runs.get('p/refund').result(), 'refunded')
    }))
})
