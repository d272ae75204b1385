/** The rule: whatever a caller or a worker has wrongly kept, a start gives the same run and the same answer, on every route. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import pg from 'pg'
import { z } from 'zod'
import { defineWork, join, step, type System } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import { StagedWrites } from '../../src/core/store/staged-writes.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { staleDeclarations, wrongGuesses } from '../support/wrong-guesses.ts'
import { assertSameRun, fullCall, routes, simulated } from './fixtures/start-routes.ts'

interface Order {
  readonly id: string
  readonly tenant: string
}

function newShop(name: string) {
  const failed = new Set<string>()
  const functions = {
    order: ({ id }: Order) =>
      step('charge', () => {
        if (failed.has(id)) return 'charged'
        failed.add(id)
        throw new Error('The bank is closed.')
      }),
    report: (): void => undefined,
  }
  const order = { queue: '/shop', fromArguments: { key: 'order-{0.id}', group: '{0.tenant}' } } as const
  const work = defineWork(name, functions, { defaults: { functions: { order } } })
  return { work, named: defineWork<typeof functions>(name) }
}

const refusal = { code: 'option-invalid' }

async function queuesOf(system: System): Promise<string[]> {
  return (await system.internals.work.queues.byPath()).map(([path]) => path)
}

for (const [what, force] of Object.entries(wrongGuesses))
  describe(`if ${what}`, () => {
    it('every route starts the declared run', slow, async ({ mock }) => {
      force(mock)
      await simulated(async (system) => {
        for (const route of Object.values(routes)) await assertSameRun(system, route, fullCall, route, ['by name'])
        assert.ok(!(await queuesOf(system)).includes('/old'))
      })
    })

    it('a retry and a fork keep what was declared', slow, async ({ mock }) => {
      force(mock)
      await simulated(async (system) => {
        const { work, named } = newShop('shop')
        await system.serve(work)
        const run = await system.open(named).order.start({ id: '1', tenant: 'acme' })
        await assert.rejects(run.result(), /bank/)
        await run.retry()
        assert.equal(await run.result(), 'charged')
        for (const each of [run, await run.fork('charge')]) {
          assert.equal(await each.result(), 'charged')
          assert.partialDeepStrictEqual(await each.describe(), { queue: '/shop', group: 'acme' })
        }
      })
    })
  })

for (const [what, force] of Object.entries(staleDeclarations))
  it(`a schedule with unfit arguments is refused if ${what}`, async ({ mock }) => {
    force(mock)
    await simulated(async (system) => {
      const { work, named } = newShop('shop')
      await system.serve(work)
      const { order } = system.open(named)
      await assert.rejects(
        system.schedule('/daily', { every: 86_400_000 }, order, { args: [{ id: '1', tenant: '' }] }),
        refusal,
      )
    })
  })

it('a declaration that a caller has kept does not bring back a removed queue', () =>
  playOnHosts(
    async (world) => {
      const functions = { send: (): void => undefined }
      const send = () => world.on('m1', (system) => system.open(defineWork<typeof functions>('mails')).send())
      const serve = (queue: string) =>
        world.on('m2', (system) => system.serve(defineWork('mails', functions, { defaults: { queue } })))
      const former = await serve('/old')
      await send()
      await world.on('m2', async (system) => {
        await former.close()
        await serve('/new')
        await system.standard('/old').destroy()
        await system.directory.remove('/old')
        await system.sleep(2_000)
      })
      await send()
      await world.on('m2', async (system) => {
        assert.deepEqual(await queuesOf(system), ['/new'])
        await assert.rejects(system.directory.lookup('/old'), { code: 'name-unknown' })
      })
    },
    { members: 2, hosts: 1, sites: 1 },
  ))

it('a start that remembers a destroyed queue obeys the one that has its path now', () =>
  playOnHosts(
    async (world) => {
      const work = defineWork('mails', { send: (): void => undefined })
      const start = () => world.on('m1', (system) => system.open(work).send.with({ queue: '/mails' }).start())
      await world.on('m2', (system) => system.serve(work))
      const first = await start()
      await world.on('m1', () => first.result())
      await world.on('m2', async (system) => {
        await system.standard('/mails').destroy()
        await system.directory.remove('/mails')
        await system.queue('/mails').pause()
      })
      const { key } = await start()
      await world.on('m2', async (system) => {
        await system.sleep(5_000)
        assert.partialDeepStrictEqual(await system.runs.get(key).describe(), { state: 'ready', queue: '/mails' })
        await system.queue('/mails').resume()
        await system.runs.get(key).result()
      })
    },
    { members: 2, hosts: 1, sites: 1 },
  ))

it(
  'a thin client and a transaction get the same answers, whatever declaration they keep',
  needsPostgres,
  async (test) => {
    await using stack = new AsyncDisposableStack()
    const server = stack.adopt(await TestPostgres.start(), (each) => each.close())
    const engine = server.newSystem()
    const system = stack.use(await join({ engine, home: temporaryFolder().path }))
    const client = stack.use(connect({ engine }))
    const transaction = stack.adopt(new pg.Client(server.url), (each) => each.end())
    await transaction.connect()
    const ways = [
      { caller: client, options: {} },
      { caller: client, options: { transaction } },
      { caller: system, options: { transaction } },
    ]
    let count = 0
    for (const [what, force] of Object.entries(staleDeclarations))
      for (const { caller, options } of ways) {
        const id = String(++count)
        const { work, named } = newShop(`shop${id}`)
        await using _served = await system.serve(work)
        const start = async (order: Order) => {
          force(test.mock)
          await transaction.query('begin')
          try {
            return await caller.open(named).order.with(options).start(order)
          } finally {
            await transaction.query('commit')
            test.mock.reset()
          }
        }
        await assert.rejects(start({ id, tenant: '' }), refusal, what)
        const run = await start({ id, tenant: 'acme' })
        assert.deepEqual([what, run.key, run.isNew], [what, `order-${id}`, true])
        await assert.rejects(run.result(), /bank/)
        assert.partialDeepStrictEqual(await run.describe(), { queue: '/shop', group: 'acme' })
        assert.deepEqual(await queuesOf(system), ['/shop'], what)
        await assert.rejects(start({ id, tenant: 'bodega' }), { code: 'run-exists' }, what)
        assert.equal((await start({ id, tenant: 'acme' })).isNew, false, what)
      }
  },
)

it('a write that another process has staged is late for a read, and precedes a change', needsPostgres, async (test) => {
  await using stack = new AsyncDisposableStack()
  const server = stack.adopt(await TestPostgres.start(), (each) => each.close())
  const engine = server.newSystem()
  // No process applies a staged write unless a call needs it.
  test.mock.method(StagedWrites.prototype, 'onRows', () => undefined)
  const system = stack.use(await join({ engine, home: temporaryFolder().path }))
  const transaction = stack.adopt(new pg.Client(server.url), (each) => each.end())
  await transaction.connect()
  const work = defineWork('desk', { listen: () => step.receive('word', z.string()) })
  const { listen } = system.open(work)
  const [read, changed] = [await listen.start(), await listen.start()]

  await transaction.query('begin')
  {
    await using writer = connect({ engine })
    for (const { key } of [read, changed]) await writer.runs.get(key).send('word', 'heard', { transaction })
  }
  await transaction.query('commit')

  for (const run of [read, changed]) assert.equal((await run.describe()).state, 'ready')
  await changed.runNow()
  assert.equal(await system.internals.member.engine.staging?.count(), 0)
  await system.serve(work)
  assert.deepEqual([await changed.result(), await read.result()], ['heard', 'heard'])
})
