/** `runs.erase` in the simulator. `test/work/erasure.test.ts` searches the files and dumps of real engines. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { notQuick, sample } from '../../../../test/support/effort.ts'
import { withJobs } from '../../../../test/support/job-bed.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { fromUtf8Lenient } from '../../../base/text.ts'
import { defineWork, type ErasureOptions, type IncompleteErasure, step, type System } from '../../../cardumen.ts'
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { enrolledHostPrefix, inlineBytesMax } from '../../../core/contents/interface.ts'
import { removeRun } from '../state/run-removal.ts'
import { updateOf } from '../state/run-transactions.ts'
import { existingRun } from '../state/rows.ts'

const tag = 'customer:ana'
const large = (text: string): string => text.repeat(Math.ceil(inlineBytesMax / text.length) + 1)
const cleaned: string[] = []

const echo = (text: string): string => text
async function wait(text: string): Promise<void> {
  try {
    await step('ready', () => undefined)
    await step.receive('end', z.unknown())
  } finally {
    await step.cleanup(() => step('clean', () => void cleaned.push(text)))
  }
}
async function order(text: string, isFirst = true): Promise<void> {
  await step('large', () => large(`${text} ${isFirst}`))
  await step.with({ key: `${text}-${isFirst}` }).start('started', wait, text)
  if (isFirst) await step.continueAs(order, text, false)
  await step.call('called', wait, text)
}
async function owe(text: string): Promise<void> {
  await step('begin', () => text)
  await step('charge', () => large(text), { undo: () => Promise.reject(new Error(text)) })
  throw new Error(text)
}
const spawn = (text: string): Promise<string> => step.with({ key: 'child' }).start('child', wait, text)
const batch = (text: string): Promise<string> => step.with({ tags: [tag] }).call('item', echo, text)
const share = (tags: string[]): Promise<void> =>
  step.with({ key: 'shared', onConflict: 'use-existing', tags }).call('shared', order, 'common', false)
const shop = defineWork(
  'shop',
  { echo, wait, order, owe, spawn, batch, share, onFailure: (): void => undefined },
  { cleanups: 'declared', defaults: { functions: { owe: { onFailure: 'onFailure' } } } },
)

const keysOf = ({ runs }: System): Promise<string[]> => Array.fromAsync(runs.list(), ({ key }) => key)

async function untilWaiting({ runs, clock }: System, key: string): Promise<void> {
  while (
    (
      await runs
        .get(key)
        .describe()
        .catch(() => undefined)
    )?.state !== 'waiting'
  )
    await sleep(clock, 100, undefined)
}

/** Stores runs of every kind, with the name in their keys and values. */
async function plant(system: System, name: string): Promise<void> {
  const client = system.open(shop)
  const tags = [`customer:${name}`]
  await client.order.with({ key: `${name}-order`, tags }).start(name)
  const owing = { key: `${name}-owes`, tags, message: { name: 'note', value: large(name) } }
  await assert.rejects(client.owe.with(owing)(name))
  await assert.rejects((await system.runs.get(owing.key).fork('charge', { key: `${name}-fork` })).result())
  await client.echo.with({ key: owing.key, tags, replace: 'ended' })(name)
  await client.echo.with({ key: `${name}-equal`, tags })(large('equal'))
  await client.echo.with({ key: `${name}-expired`, tags })(large(`${name} expired`))
  await expire(system, `${name}-expired`)
  await client.echo.with({ key: 'reused', tags, replace: 'ended' })(large(`${name} reused`))
  await client.echo.with({ tags, debounce: { key: name, periodMs: 3_600_000 } }).start(name)
  await client.echo.with({ tags, queue: '/queues/q', group: name })(name)
  await untilWaiting(system, `${name}-false`)
}

async function expire({ internals: { member } }: System, key: string): Promise<void> {
  assert.ok(await removeRun(member.engine, await existingRun(member.engine, key)))
}

/** Gives a child a row from a day ago, when children inherited no tags. */
async function asOlderRow({ internals: { member } }: System, key: string, hasLineage = true): Promise<void> {
  const run = await existingRun(member.engine, key)
  const startedAtMs = run.row.startedAtMs - 86_400_000
  const fields = {
    startedAtMs,
    tags: undefined,
    inheritedTagCount: undefined,
    ...(!hasLineage && { lineage: undefined }),
  }
  assert.ok((await member.engine.transact(updateOf(run, fields as never))).succeeded)
}

/** The rows and files that have the text. The simulator keeps its runs in rows too. */
async function placesOf({ internals: { member, contents } }: System, text: string): Promise<string[]> {
  const files = (await contents.files.list()).map(async (key) => ({ key, value: await contents.files.read(key) }))
  return [...(await entriesBelow(member.engine, '')), ...(await Promise.all(files))]
    .filter(({ key, value }) => new RegExp(`\\b${text}`).test(`${key} ${fromUtf8Lenient(value ?? new Uint8Array(0))}`))
    .map(({ key }) => key)
}

async function leftBy({ runs }: System, options?: ErasureOptions): Promise<string[]> {
  const error = (await runs.erase({ tag }, options).then(
    () => assert.fail('The erasure has succeeded.'),
    (thrown: unknown) => thrown,
  )) as IncompleteErasure
  assert.equal(error.code, 'erasure-incomplete')
  for (const { name } of error.left) assert.ok(error.message.includes(name))
  return error.left.map(({ kind, name }) => `${kind} ${name}`)
}

function withShop(test: (system: System) => Promise<void>): Promise<void> {
  return withJobs(async ({ system }) => {
    await system.serve(shop)
    await test(system)
  })
}

describe('an erasure', () => {
  it('lets the runs clean up, leaves nothing of them, and changes nothing of another customer', () =>
    withShop(async (system) => {
      await plant(system, 'ana')
      await plant(system, 'ben')
      const others = await placesOf(system, 'ben')
      const stages = new Set<string>()
      cleaned.length = 0
      const erasure = await system.runs.erase({ tag }, { onProgress: ({ stage }) => stages.add(stage) })
      assert.deepEqual([await placesOf(system, 'ana'), await placesOf(system, 'ben')], [[], others])
      assert.deepEqual(cleaned, ['ana', 'ana', 'ana'])
      assert.deepEqual([...stages], ['runs', 'traces', 'values', 'history'])
      assert.equal(erasure.waived.length, 2)
      assert.equal(await system.runs.get('ben-equal').result(), large('equal'))
      assert.equal(await system.runs.get('reused').result(), large('ben reused'))
      const audited = (await Array.fromAsync(system.audit.read())).filter(({ what }) => what === 'erased')
      assert.deepEqual(
        audited.map(({ name, failed }) => [name, failed]),
        [[`${erasure.id} runs=${erasure.runs} calls=0 waivedUndos=true`, undefined]],
      )
      const notes = await entriesBelow(system.internals.member.engine, 'durable/erasure/')
      assert.deepEqual(
        notes.map(({ key }) => key),
        ['durable/erasure/searched'],
      )
    }))

  const cuts = Array.from({ length: 36 }, (_, index) => 3 + index)
  for (const writesMax of sample(cuts, 4))
    it(`is completed by another member if the first writes nothing after its ${writesMax} writes`, notQuick, () =>
      playOnHosts(
        async (world) => {
          await world.on('m1', async (system) => {
            await system.serve(shop)
            await plant(system, 'ana')
          })
          await world.on('m2', async (system) => {
            const { engine } = system.internals.member
            const cut = new AbortController()
            let writes = 0
            for (const name of ['transact', 'put'] as const) {
              const write = engine[name].bind(engine) as (...args: unknown[]) => never
              engine[name] = (...args: unknown[]): Promise<never> => {
                if (++writes <= writesMax) return write(...args)
                cut.abort()
                return Promise.reject(new CardumenError('closed', 'The member is cut off.'))
              }
            }
            await assert.rejects(system.runs.erase({ tag }, { signal: cut.signal }))
            for (const name of ['transact', 'put']) Reflect.deleteProperty(engine, name)
          })
          await world.on('m1', async (system) => {
            assert.equal((await Array.fromAsync(system.audit.read()))[0]?.failed, 'unfinished')
            await system.runs.erase({ tag })
            assert.deepEqual(await placesOf(system, 'ana'), [])
          })
        },
        { members: 2, hosts: 1, sites: 1 },
      ),
    )

  it('names a run that cannot clean up, and ends it with force', () =>
    withJobs(async ({ system }) => {
      const worker = await system.serve(shop)
      await system
        .open(shop)
        .wait.with({ key: 'stuck', tags: [tag] })
        .start('ana')
      await untilWaiting(system, 'stuck')
      await worker.close()
      assert.deepEqual(await leftBy(system, { timeoutMs: 500 }), ['not-ended stuck'])
      assert.equal((await Array.fromAsync(system.audit.read()))[0]?.failed, 'erasure-incomplete')
      assert.equal((await system.runs.erase({ tag }, { force: true })).runs, 1)
    }))

  for (const tags of [[], [tag]])
    it(`never cancels a shared child ${tags.length > 0 ? 'with the tag, and names it' : 'without the tag'}`, () =>
      withShop(async (system) => {
        await system
          .open(shop)
          .share.with({ key: 'ana', tags: [tag] })
          .start(tags)
        await untilWaiting(system, 'shared/called')
        const other = await system.open(shop).share.with({ key: 'ben' }).start(tags)
        await untilWaiting(system, 'ben')
        if (tags.length > 0) assert.deepEqual(await leftBy(system), ['shared shared'])
        else assert.deepEqual((await system.runs.erase({ tag })).shared, ['shared'])
        assert.deepEqual(await keysOf(system), ['ben', 'common-false', 'shared', 'shared/called'])
        await system.runs.get('shared/called').send('end', 1)
        await other.result()
        assert.equal((await system.runs.erase({ tag })).runs, 3 * tags.length)
      }))

  it('spares a run that a program has started while the run of another customer awaits it', () =>
    withShop(async (system) => {
      await system
        .open(shop)
        .order.with({ key: 'shared', tags: [tag] })
        .start('common', false)
      await system.open(shop).share.with({ key: 'ben' }).start([])
      await untilWaiting(system, 'ben')
      assert.deepEqual(await leftBy(system), ['shared shared'])
      await system.runs.get('shared').cancel()
      await assert.rejects(system.runs.get('ben').result())
      await system.runs.erase({ tag })
      assert.deepEqual(await keysOf(system), ['ben'])
    }))

  it("names the run of others that has recorded the customer's child, at every call until that is deleted", () =>
    withShop(async (system) => {
      await system.open(shop).batch.with({ key: 'all' })('ana')
      assert.deepEqual([await leftBy(system), await leftBy(system)], [['copy all'], ['copy all']])
      await system.runs.delete('all')
      await system.runs.erase({ tag })
      assert.deepEqual(await placesOf(system, 'ana'), [])
    }))

  it("spares the child of another customer's earlier run with the same key", () =>
    withShop(async (system) => {
      const leave = (text: string): Promise<string> => step.start('child', shop.wait, text)
      const work = defineWork('leaving', { leave })
      await system.serve(work)
      const start = (name: string) =>
        system.open(work).leave.with({ key: 'k', tags: [`customer:${name}`], replace: 'ended' })(name)
      const child = await start('ben')
      await start('ana')
      await system.runs.erase({ tag })
      await untilWaiting(system, child)
      assert.deepEqual(await keysOf(system), [child])
    }))

  it('names a run that cannot be read', () =>
    withShop(async (system) => {
      await system.open(shop).echo.with({ key: 'broken', tags: [tag] })('ana')
      const { engine } = system.internals.member
      const [{ version, facts } = assert.fail()] = await engine.runs.read(['broken'])
      const put = { facts, details: Uint8Array.of(0xc1) }
      await engine.transact({ then: [], runs: [{ key: 'broken', ifVersion: version, put }] })
      assert.deepEqual(await leftBy(system), ['unreadable broken'])
    }))

  it('finds a run that has yet to get its declared tag', () =>
    withJobs(async ({ system }) => {
      const named = defineWork<{ echo: typeof echo }>('late')
      for (const key of ['ana', 'ben']) await system.open(named).echo.with({ key, delayMs: 3_600_000 }).start(key)
      const fromArguments = { tags: ['customer:{0}'] } as const
      await system.serve(defineWork('late', { echo }, { defaults: { functions: { echo: { fromArguments } } } }))
      await system.runs.erase({ tag })
      assert.deepEqual(await keysOf(system), ['ben'])
    }))

  it('removes large values from every host, and names a host that is off until it is back', notQuick, () =>
    playOnHosts(
      async (world) => {
        const store = (system: System) => system.open(shop).echo.with({ tags: [tag] })(large('ana'))
        await world.on('m1', async (system) => {
          await system.serve(shop)
          await store(system)
          assert.notDeepEqual(await world.system('m2').internals.contents.files.list(), [])
          await system.runs.erase({ tag })
        })
        assert.deepEqual(await world.on('m2', (system) => placesOf(system, 'ana')), [])
        await world.on('m1', async (system) => {
          const { engine } = system.internals.member
          await engine.put(`${enrolledHostPrefix}off`, new Uint8Array(0))
          await system.runs.erase({ tag })
          await store(system)
          assert.deepEqual([await leftBy(system), await leftBy(system)], [['host off'], ['host off']])
          await engine.delete(`${enrolledHostPrefix}off`)
          await system.runs.erase({ tag })
        })
      },
      { members: 2, hosts: 2, sites: 1 },
    ),
  )

  it('refuses anything but one tag', () =>
    withJobs(async ({ system }) => {
      for (const runs of [undefined, tag, {}, { tag: undefined }, { tag: '' }, { tag, prefix: 'a' }])
        await assert.rejects(system.runs.erase(runs as never), { code: 'option-invalid' })
      for (const options of [{ force: 1 }, { databases: [{}] }, { onProgress: 1 }, { timeoutMs: -1 }])
        await assert.rejects(system.runs.erase({ tag }, options as never), { code: 'option-invalid' })
    }))
})

describe('a child in an older row, which has inherited no tag,', () => {
  async function withOlderChild(hasLineage: boolean, test: (system: System) => Promise<void>): Promise<void> {
    await withShop(async (system) => {
      await system.open(shop).spawn.with({ key: 'parent', tags: [tag] })('ana')
      await untilWaiting(system, 'child')
      await asOlderRow(system, 'child', hasLineage)
      await test(system)
    })
  }

  it('is erased through its parent, and so is its fork', () =>
    withOlderChild(false, async (system) => {
      await system.runs.get('child').fork('ready', { key: 'fork' })
      await system.runs.erase({ tag })
      assert.deepEqual(await keysOf(system), [])
    }))

  it('is erased after its parent has expired, also after the search of another erasure', () =>
    withOlderChild(true, async (system) => {
      await expire(system, 'parent')
      await system.runs.erase({ tag: 'customer:ben' })
      assert.deepEqual(await keysOf(system), ['child'])
      await system.runs.erase({ tag })
      assert.deepEqual(await keysOf(system), [])
    }))

  it('keeps its parent from a deletion by tag until both can go', () =>
    withOlderChild(true, async (system) => {
      const kept = [
        { key: 'child', reason: 'not-ended' },
        { key: 'parent', reason: 'ancestor' },
      ]
      assert.deepEqual(await system.runs.delete({ tag }), { deleted: 0, kept })
      await system.runs.get('child').send('end', 1)
      await system.runs.get('child').result()
      assert.deepEqual(await system.runs.delete({ tag }), { deleted: 2, kept: [] })
    }))
})
