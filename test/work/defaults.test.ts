/** The rule: a run has each option of its start, else that of its function, else that of its work, on every route. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import pg from 'pg'
import { defineWork, join, step } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { sleep } from '../../src/kernel/sleep.ts'
import { hang, testRun } from '../../src/testing.ts'
import { isThorough, slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { assertSameRun, type Call, calls, fullCall, type Route, routes, simulated } from './fixtures/start-routes.ts'

const nothing = (): void => undefined

function forCalls(check: (call: Call) => Promise<void>, count = 2): Promise<void> {
  return fc.assert(fc.property(calls, check), {
    examples: [[fullCall]],
    numRuns: isThorough ? 6 * count : count,
    endOnFailure: true,
  })
}

describe('the defaults give a run what the same options would, also if its work is only named:', () => {
  // The others add fields of their own, such as a parent.
  const likeStart = ['startMany', 'object', 'console and command']
  for (const [name, route] of Object.entries(routes))
    it(name, name === 'start' ? {} : slow, () =>
      forCalls((call) =>
        simulated((system) => assertSameRun(system, route, call, likeStart.includes(name) ? routes.start : route)),
      ),
    )

  it('thin client and transaction', needsPostgres, async () => {
    await using stack = new AsyncDisposableStack()
    const server = stack.adopt(await TestPostgres.start(), (each) => each.close())
    const engine = server.newSystem()
    const system = stack.use(await join({ engine, home: temporaryFolder().path }))
    const client = stack.use(connect({ engine }))
    const transaction = stack.adopt(new pg.Client(server.url), (each) => each.end())
    await transaction.connect()
    const thin: Route = { start: (_, work, options, item) => client.open(work).job.with(options).start(item) }
    const staged: Route = {
      async start(_, work, options, item) {
        await transaction.query('begin')
        const run = await system
          .open(work)
          .job.with({ ...options, transaction })
          .start(item)
        await transaction.query('commit')
        await run.describe()
        return run
      },
    }
    for (const route of [thin, staged]) await forCalls((call) => assertSameRun(system, route, call, routes.start), 1)
  })
})

it('a start by name is in its queue at once, and then costs the requests of an imported one', slow, () =>
  simulated(async (system) => {
    const functions = { send: (_: number): void => undefined }
    const work = defineWork('mails', functions, {
      defaults: { queue: '/mails', functions: { send: { fromArguments: { key: '{0}' } } } },
    })
    await system.serve(work, { queues: ['/others'] })
    const { engine } = system.internals.member
    let requests: string[] = []
    for (const method of ['get', 'list', 'transact'] as const) {
      const ask = engine[method].bind(engine) as (...given: unknown[]) => unknown
      Reflect.set(engine, method, (...given: unknown[]) => {
        requests.push(method)
        return ask(...given)
      })
    }
    const requestsOf = async (each: typeof work, id: number): Promise<string[]> => {
      const { send } = system.open(each)
      assert.equal((await (await send.start(id)).describe()).queue, '/mails')
      await sleep(system.clock, 200, undefined)
      requests = []
      await send.start(id + 1)
      return [...requests]
    }
    const imported = await requestsOf(work, 10)
    assert.ok(imported.includes('transact'))
    assert.deepEqual(await requestsOf(defineWork<typeof functions>('mails'), 20), imported)
  }),
)

it('starts that are not awaited keep their order, whether the declaration is unread, known or stale', slow, () =>
  simulated(async (system) => {
    const sent: number[] = []
    const functions = { send: (index: number) => void sent.push(index) }
    const { send } = system.open(defineWork<typeof functions>('mails'))
    // Reads overtake each other, as in a pool of connections.
    const { engine, random } = system.internals.member
    const read = engine.runs.read.bind(engine.runs)
    engine.runs.read = (...given) => sleep(system.clock, random.below(50), undefined).then(() => read(...given))
    for (const attempts of [1, 1, 2, 3]) {
      const defaults = { queue: '/mails', limits: { concurrency: 1 }, attempts }
      await using _served = await system.serve(defineWork('mails', functions, { defaults }))
      const results: Promise<void>[] = []
      for (let index = 0; index < 24; index++) {
        results.push(send(index))
        if (index % 4 === 3) await sleep(system.clock, attempts, undefined)
      }
      await Promise.all(results)
      assert.deepEqual(sent.splice(0), [...results.keys()])
    }
  }),
)

it('a run that has begun keeps its step keys when a short retention and a key are declared', slow, () =>
  simulated(async (system) => {
    const keys: string[] = []
    const begun = Promise.withResolvers<void>()
    const functions = {
      pay: (_: string) =>
        step('charge', async ({ key }) => {
          if (keys.push(key) === 2) begun.resolve()
          if (keys.length <= 2) await new Promise(nothing)
        }),
    }
    const { pay } = system.open(defineWork<typeof functions>('shop'))
    const runs = [await pay.with({ key: 'given' }).start('a'), await pay.start('b')]
    const earlier = await system.serve(defineWork('shop', functions))
    await begun.promise
    await earlier.close({ timeoutMs: 0 })
    await system.serve(
      defineWork('shop', functions, {
        defaults: { retentionMs: 60_000, functions: { pay: { fromArguments: { key: '{0}' } } } },
      }),
    )
    for (const run of runs) await run.result()
    assert.deepEqual(keys.slice(2).sort(), keys.slice(0, 2).sort())
  }),
)

it('the limits and the order hold for jobs that were added by name before the work was served', () =>
  simulated(async (system) => {
    const log: string[] = []
    const functions = {
      send: (name: string) =>
        step('send', async () => {
          log.push(name)
          await new Promise<void>((resolve) => system.clock.after(100, resolve))
          log.push(name)
        }),
    }
    const { send } = system.open(defineWork<typeof functions>('mails'))
    const jobs = await Promise.all(['a', 'b', 'c'].map((name) => send.start(name)))
    await system.serve(defineWork('mails', functions, { defaults: { queue: '/mails', limits: { concurrency: 1 } } }))
    await Promise.all(jobs.map((job) => job.result()))
    assert.equal(log.join(''), 'aabbcc')
  }))

it('steps, undos and children have their defaults in a test too', async () => {
  const calls: Record<string, number> = {}
  const failing = (name: string) => (): never => {
    calls[name] = (calls[name] ?? 0) + 1
    throw new Error(name)
  }
  const child = failing('child')
  const order = async () => {
    await step('charge', nothing, { undo: failing('undo') })
    await step('plain', failing('plain'), { attempts: undefined }).catch(nothing)
    await step('own', failing('own'), { attempts: 1 }).catch(nothing)
    await step('once', failing('once'), { once: true }).catch(nothing)
    await step.map('map', [1], failing('map')).catch(nothing)
    await step.call('child', child).catch(nothing)
    await step('slow', hang)
  }
  const functions = { order: { steps: { attempts: 3 } }, child: { attempts: 4 } }
  const shop = defineWork(
    'shop',
    { order, child },
    { defaults: { steps: { attempts: 2, timeoutMs: 9_000 }, functions } },
  )
  await assert.rejects(testRun(shop.order).result(), /slow/)
  assert.deepEqual(calls, { undo: 3, plain: 3, own: 1, once: 1, map: 3, child: 4 })
  await assert.rejects(testRun(shop.child).result())
  assert.equal(calls['child'], 8)
})

it('a mistake in the defaults is refused where the work is defined', () => {
  const limited = { queue: '/a', limits: { concurrency: 1 } }
  const mistakes = [
    [3, /an object/],
    [{ retries: 3 }, /"retries"/],
    [{ functions: { sned: {} } }, /"sned".*send/],
    [{ functions: { send: { attempts: 0 } } }, /attempts in the defaults of mails.send/],
    [{ steps: { timeoutMs: -1 } }, /steps.timeoutMs/],
    [{ deadlineMs: Number.NaN }, /deadlineMs/],
    [{ retentionMs: -1 }, /retentionMs/],
    [{ priority: 0 }, /with a queue/],
    [{ limits: limited.limits }, /queue.*a path/],
    [{ ...limited, functions: { send: limited } }, /twice/],
  ] as const
  for (const [defaults, message] of mistakes)
    assert.throws(() => defineWork('mails', { send: nothing }, { defaults: defaults as never }), {
      code: 'option-invalid',
      message,
    })
  assert.throws(() => defineWork('mails', undefined, { defaults: {} }), /without its functions/)
})
