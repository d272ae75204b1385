/** Functions by name, in a simulated world: `m1` and `m3` may serve them, and `m2` starts them. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { CardumenError, defineService, defineWork, emit, step, type System } from 'cardumen'
import { simulate, type World } from 'cardumen/simulate'
import { testRun } from 'cardumen/testing'
import { z } from 'zod'
import { rowNameOf } from '../../src/platform/run-store.ts'

function play(name: string, director: (world: World, system: System) => Promise<void>): void {
  it(name, async () => {
    await simulate({ members: 3, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', (system) => director(world, system)),
    )
  })
}

class Declined extends Error {}

describe('a work', () => {
  for (const limit of ['rate', 'ratePerGroup'])
    play(`whose worker is busy neither uses up nor exceeds the ${limit} of its queue`, async (world, system) => {
      const begun: number[] = []
      const videos = defineWork('videos', { encode: () => (begun.push(world.nowMs), world.sleep(2_000)) })
      await system.serve(videos, { concurrency: 2 })
      const queue = system.queue('/queues/videos', { [limit]: { calls: 6, perMs: 60_000 } })
      const encode = system.open(videos).encode.with({ queue, group: 'acme' })
      await Promise.all(Array.from({ length: 9 }, () => encode()))
      const periods = begun.map((atMs) => Math.round((atMs - (begun[0] ?? 0)) / 30_000) / 2)
      assert.deepEqual(periods, [0, 0, 0, 0, 0, 0, 1, 1, 1])
    })

  play(
    'takes about two round trips for each wave of quick jobs with a step, and keeps limit and pause',
    async (world, system) => {
      const [concurrency, tripMs] = [4, 20]
      const begun: number[] = []
      let running = 0
      const mails = defineWork('mails', {
        async send() {
          begun.push(world.nowMs)
          assert.ok(++running <= concurrency)
          await step('send', () => undefined)
          running--
        },
      })
      await system.serve(mails, { concurrency })
      const { engine } = system.internals.member
      const afterTrip = <Answer>(answer: Answer): Promise<Answer> => system.sleep(tripMs).then(() => answer)
      const [transact, claim] = [engine.transact.bind(engine), engine.runs.claim.bind(engine.runs)]
      engine.transact = (transaction) => transact(transaction).then(afterTrip)
      engine.runs.claim = (offer) => claim(offer).then(afterTrip)
      const queue = system.queue('/queues/mails')
      const runs = await Promise.all(Array.from({ length: 200 }, () => system.open(mails).send.with({ queue }).start()))
      await world.until(() => begun.length > 140, { withinMs: 60_000 })
      const tripsPerWave = ((begun[140] ?? NaN) - (begun[60] ?? NaN)) / tripMs / (80 / concurrency)
      assert.equal(Math.round(tripsPerWave), 2)
      await queue.pause()
      const { length } = begun
      await world.sleep(1_000)
      assert.ok(begun.length === length && length < runs.length)
      await queue.resume()
      await Promise.all(runs.map((run) => run.result()))
      assert.equal(begun.length, runs.length)
    },
  )

  play('describes a branch that waits without a step, and does not list its run as stuck', async (world, system) => {
    const turns = defineWork('turns', {
      main() {
        const turn = Promise.withResolvers<void>()
        return step.all('both', {
          first: () => step.sleep('nap', 3_000).then(turn.resolve),
          second: () => turn.promise,
        })
      },
    })
    await system.serve(turns)
    const run = await system.open(turns).main.start()
    await world.sleep(1_000)
    assert.match((await run.describe()).problem ?? '', /branch "both.second" awaits something/)
    assert.deepEqual(await Array.fromAsync(system.runs.list(), ({ problem }) => problem), [undefined])
    await run.result()
  })

  play('that is served twice runs in the latest version that is not closed', async (_, system) => {
    const versionOf = (version: number) => defineWork('reloaded', { version: () => version })
    const { version } = system.open(versionOf(0))
    await system.serve(versionOf(1))
    const second = await system.serve(versionOf(2))
    const third = await system.serve(versionOf(3))
    await second.close()
    assert.equal(await version(), 3)
    await third.close()
    assert.equal(await version.with({ timeoutMs: 5_000 })(), 1)
  })

  play('has none of the hooks that NestJS calls on its providers', async (_, system) => {
    const named = defineWork('orders')
    const defined = defineWork('orders', { order() {}, onModuleInit() {} })
    for (const provider of [named, defined, system.open(named), system.open(defined)]) {
      assert.equal(typeof Reflect.get(provider, 'order'), 'function')
      assert.equal(Reflect.get(provider, 'onModuleInit'), undefined)
    }
  })

  play('is the hint for a module that a bundler has copied', async (_, system) => {
    for (const url of [
      'file:///app/.next/server/assets/flow.0q~k3_x.9a-1b.ts',
      '/_next/static/media/flow.3f9a1c2e.ts',
      'file:///app/dist/31d6cfe0d16ae931b73c.js',
    ])
      await assert.rejects(system.import<{ flow(): void }>(url).flow.start(), {
        code: 'module-failed',
        hint: /use functions by name/,
      })
    for (const url of ['file:///app/dist/flow.js', 'file:///app/server/assets/flow.workflow.ts'])
      await system.import<{ flow(): void }>(url).flow.start()
  })

  play('runs on the member that serves it, with its closures, and moves when that dies', async (world, system) => {
    const ran: string[] = []
    const ordersOn = (member: string) =>
      defineWork('orders', {
        async order(id: string) {
          const receipt = await step('charge', ({ key }) => ran.push(member) && `${key} ${step.run.key}`)
          await step.receive('go', z.boolean())
          return await step('ship', () => ran.push(member) && `${id} ${receipt}`)
        },
      })
    const orders = system.open(defineWork<ReturnType<typeof ordersOn>>('orders'))
    const run = await orders.order.with({ key: 'k' }).start('42')
    assert.match((await run.describe()).problem ?? '', /none serves the work orders/)
    await world.on('m1', (other) => other.serve(ordersOn('m1')))
    await world.until(() => ran.length > 0, { withinMs: 5_000 })
    await world.sleep(500)
    world.crash('m1')
    await world.on('m3', (other) => other.serve(ordersOn('m3')))
    await run.send('go', true)
    assert.equal(await run.result(), '42 k/charge k')
    assert.deepEqual(ran, ['m1', 'm3'])
  })

  play(
    'may be an instance, knows its errors and its attempt, and calls its own and other work',
    async (world, system) => {
      const mails = defineWork('mails', {
        send: (to: string) => (step.run.attempt < 2 ? assert.fail('down') : `to ${to}`),
      })
      const named = defineWork<typeof mails>('mails')
      class Shop {
        readonly #name = 'shop'
        async order(): Promise<unknown[]> {
          const error = await step('pay', () => Promise.reject(new Declined())).catch((thrown: unknown) => thrown)
          const own = await step.call('own', this.sign, 'ana')
          return [error instanceof Declined, own, await step.with({ attempts: 2 }).call('mail', named.send, 'ana')]
        }
        readonly sign = (text: string): string => `${text}, ${this.#name}`
      }
      const shop = defineWork('shop', new Shop(), { errors: { Declined } })
      await system.serve(shop)
      await world.on('m3', (other) => other.serve(mails))
      assert.deepEqual(await system.open(shop).order(), [true, 'ana, shop', 'to ana'])
    },
  )

  play('is started by schedules and by objects', async (world, system) => {
    const got: unknown[] = []
    const work = defineWork('notes', { note: (text: string) => void got.push(text) })
    const { note } = system.open(work)
    const Bell = defineService('bell', { ring: { right: 'modify' } }, { state: z.object({}) })
    await system.serve(work)
    await system.serve(Bell, { ring: (_, { start }) => void start(note, 'object') })
    await system.open(Bell, '/bell').ring()
    await (await (await system.schedule('/nightly', '0 2 * * *', note, { args: ['schedule'] })).runNow()).result()
    await world.until(() => got.length === 2, { withinMs: 5_000 })
    assert.deepEqual(new Set(got), new Set(['object', 'schedule']))
  })

  play('goes to the workers that have chosen its queue, within their concurrency', async (world, system) => {
    const seen = new Set<string>()
    for (const [member, queue, concurrency] of [
      ['m1', '/a', 2],
      ['m3', '/b', 1],
    ] as const) {
      let running = 0
      const job = (from: string) =>
        step('work', async () => {
          seen.add(`${member} ${from} ${++running}`)
          await world.sleep(100)
          running--
        })
      await world.on(member, (other) => other.serve(defineWork('jobs', { job }), { queues: [queue], concurrency }))
    }
    const { job } = system.open(defineWork<{ job(from: string): void }>('jobs'))
    await Promise.all(['/a', '/b'].flatMap((queue) => Array.from({ length: 10 }, () => job.with({ queue })(queue))))
    assert.deepEqual([...seen].toSorted(), ['m1 /a 1', 'm1 /a 2', 'm3 /b 1'])
    await Promise.all(Array.from({ length: 20 }, () => job('none')))
    assert.deepEqual([...seen].filter((each) => each.includes('none')).toSorted(), [
      'm1 none 1',
      'm1 none 2',
      'm3 none 1',
    ])
    const stray = await job.with({ queue: '/c' }).start('/c')
    assert.match((await stray.describe()).problem ?? '', /has its queue in "queues"/)
  })

  play('is handed over when its server closes: after its step, or when the time is up', async (world, system) => {
    const log: string[] = []
    const on = (member: string) =>
      defineWork('slow', {
        async slow(ms: number) {
          for (const name of ['first', 'second'])
            await step(name, () => log.push(`${ms} ${name} ${member}`) && world.sleep(member === 'm1' ? ms : 0))
        },
      })
    const served = await world.on('m1', (other) => other.serve(on('m1')))
    const runs = await Promise.all([1_000, 60_000].map((ms) => system.open(on('m2')).slow.start(ms)))
    await world.until(() => log.length === 2, { withinMs: 5_000 })
    await system.serve(on('m2'))
    await served.close({ timeoutMs: 2_000 })
    for (const run of runs) await run.result({ timeoutMs: 5_000 })
    assert.deepEqual(log.slice(2), ['1000 second m2', '60000 first m2', '60000 second m2'])
  })

  play('is served in a list, with one handle for all of it', async (_, system) => {
    const [mails, shop] = [defineWork('mails', { send: () => 'sent' }), defineWork('shop', { ship: () => 'shipped' })]
    const { send } = system.open(mails)
    const { ship } = system.open(shop)
    const assertUnserved = async (): Promise<void> => {
      for (const each of [send, ship]) await assert.rejects(each.with({ timeoutMs: 5_000 })(), { code: 'timed-out' })
    }
    const limits = { concurrency: -1 }
    const unfit = defineWork('unfit', { run: () => 0 }, { defaults: { queue: 'unfit', limits } })
    for (const list of [[], [mails, undefined], [mails, [shop]], [mails, defineWork('shop')], [mails, shop, unfit]])
      await assert.rejects(system.serve(list as never), { code: 'option-invalid' })
    await assertUnserved()
    const served = await system.serve([mails, shop], { concurrency: 2 })
    assert.deepEqual([await send(), await ship(), served.concurrency], ['sent', 'shipped', 2])
    await served.setConcurrency(3)
    assert.equal(served.concurrency, 3)
    await served.close()
    await assertUnserved()
  })

  play('takes the name of a queue for its path in /queues, on every route', async (_, system) => {
    const functions = {
      plain: (): void => undefined,
      declared: (): void => undefined,
      parent: (): Promise<void> => step.with({ queue: 'mails' }).call('child', functions.plain),
    }
    const declared = { queue: 'mails', limits: { concurrency: 3 } }
    const work = defineWork('mails', functions, { defaults: { functions: { declared } } })
    await system.serve(work, { queues: ['mails'] })
    const [known, named] = [system.open(work), system.open(defineWork<typeof functions>('mails'))]
    const queue = system.queue('mails', { perGroup: 2 })
    const plain = known.plain.with({ queue: 'mails' })
    await Promise.all([plain(), plain.with({ queue })(), known.declared(), named.declared(), known.parent()])
    await (await (await system.schedule('/schedules/daily', '0 3 * * *', plain)).runNow()).result()
    const described = await system.queue('/queues/mails').describe({ countDone: true })
    assert.partialDeepStrictEqual(described, { concurrency: 3, perGroup: 2, done: 6 })
    assert.equal((await Array.fromAsync(system.runs.list({ queue: 'mails' }))).length, 6)
    const twice = { functions: { declared, plain: { ...declared, queue: '/queues/mails' } } }
    assert.throws(() => defineWork('mails', functions, { defaults: twice }), /given twice/)
  })

  play('names the cause of a failure, and of an attempt that another follows', async (world, system) => {
    const [declined, closed] = [new Error('card declined, password=hunter2'), new Error('closed')]
    const errors = [
      new Error('No charge', { cause: declined }),
      new Error(`Failed query: ${'select '.repeat(100)}`, { cause: declined }),
      new AggregateError([new Error('No charge', { cause: declined })], 'All failed'),
      new SuppressedError(closed, new AggregateError([declined]), 'Suppressed'),
    ]
    const backoff = { initialMs: 60_000 }
    const pay = (at: number) => step('charge', () => Promise.reject(errors[at]), { attempts: 2, backoff })
    const work = defineWork('shop', { pay, order: (at: number): Promise<void> => step.call('pay', pay, at) })
    await system.serve(work)
    for (const at of errors.keys()) {
      const run = await system.open(work).order.start(at)
      const child = system.runs.get(`${run.key}/pay`)
      await world.sleep(1_000)
      const texts = [(await child.describe()).retrying?.failure, await run.result().then(String, String)]
      for (const text of [...texts, (await run.describe()).failure, (await child.describe()).failure]) {
        assert.equal(text?.match(/card declined/g)?.length, 1, text)
        assert.doesNotMatch(text, /hunter2/)
      }
    }
    assert.equal((await Array.fromAsync(system.runs.list({ error: 'card declined' }))).length, 2 * errors.length)
  })

  play('says that a function is unknown, without blaming the steps of its run', async (world, system) => {
    await system.serve(defineWork('mails', { welcome: () => 'sent' }))
    const run = await system.open(defineWork<{ welcom(): string }>('mails')).welcom.start()
    await world.sleep(5_000)
    assert.match(
      (await run.describe()).problem ?? '',
      /^The run waits, because no live code has its function\..*welcom/,
    )
  })

  it('runs a job inline when it is called, and names calls that work if it needs a run', async () => {
    const needs = {
      step: () => step('charge', () => 1),
      run: () => step.run,
      now: () => step.now(),
      signal: () => step.signal,
      emit: () => emit(1),
    }
    assert.equal(defineWork('shop', { job: () => 1 }).job(), 1)
    for (const call of Object.values(defineWork('shop', needs)))
      await assert.rejects(Promise.try<unknown, []>(call), {
        code: 'not-durable',
        message: /system\.open\(work\)\.fn\.start\(…\).*testRun\(work\.fn, \[…\]\)/,
      })
  })

  play('refuses bad input, and says what to do', async (_, system) => {
    const work = defineWork('fine', { one: () => 1 })
    assert.throws(() => defineWork('No Good', { one: () => 1 }), { code: 'name-invalid' })
    assert.throws(() => defineWork('empty', {}), { message: /an object of functions/ })
    assert.throws(() => defineWork('a', { one: () => 1 }, { errors: [Declined] as never }), {
      message: /classes by name/,
    })
    assert.throws(() => defineWork<typeof work>('fine').one(), { message: /only named here/ })
    assert.throws(() => step.run, { code: 'not-durable' })
    await assert.rejects(system.serve(defineWork('fine')), { message: /defined with its functions/ })
    for (const options of [{ concurrency: 0 }, { queues: '/a' }, { queue: '/a' }])
      await assert.rejects(system.serve(work, options as never), { code: 'option-invalid' })
    await assert.rejects(system.open(work as typeof work & { two(): void }).two.start(), { code: 'function-unknown' })
  })
})

describe('a run that is claimed in the commit that starts or wakes it', () => {
  const child = (): Promise<number> => step('count', () => 1)
  const family = defineWork('family', {
    child,
    async parent() {
      const first = await step.receive('first', z.number())
      return [first, await step.call('child', child), await step.receive('second', z.number())]
    },
  })

  for (const fault of ['its answer is lost', 'another message comes just before'])
    for (const [commit, written] of Object.entries({
      message: /inbox.*m0+$/,
      start: /run\/p\/./,
      outcome: /inbox.*child/,
    }))
      play(`goes on after the commit of the ${commit} if ${fault}`, async (world, system) => {
        await system.serve(family)
        const run = await system.open(family).parent.with({ key: 'p' }).start()
        await world.sleep(100)
        const sendSecond = () => world.on('m1', (other) => other.runs.get('p').send('second', 2, { key: 'once' }))
        const { engine } = system.internals.member
        const transact = engine.transact.bind(engine)
        let isHit = false
        mock.method(engine, 'transact', async (...[transaction]: Parameters<typeof transact>) => {
          const names = (transaction.runs ?? []).flatMap(({ key, put, parts = [] }) => [
            ...(put === undefined ? [] : [rowNameOf(key)]),
            ...parts.flatMap(({ name, value }) => (value === undefined ? [] : rowNameOf(key, name))),
          ])
          if (isHit || !names.some((name) => written.test(name))) return await transact(transaction)
          isHit = true
          if (fault !== 'its answer is lost') return await sendSecond().then(() => transact(transaction))
          await transact(transaction)
          throw new CardumenError('engine-failed', 'The connection broke.', { executed: 'unknown' })
        })
        await run.send('first', 0)
        await world.until(() => isHit, { withinMs: 1_000 })
        await sendSecond()
        assert.deepEqual(await run.result({ timeoutMs: 5_000 }), [0, 1, 2])
      })
})

describe('the hooks of a worker', () => {
  const queue = '/queues/mails'

  play('hear once of each run that fails, wherever it ends', async (world, system) => {
    // The oldest runner acts on deadlines, and does not serve the work.
    await world.on('m1', (senior) => senior.serve(defineWork('other', { idle: () => undefined })))
    const send = (count: number): number => (count % 50 === 0 ? assert.fail('down') : count)
    const mails = defineWork('mails', { send, parent: () => step.call('child', send, 0) })
    const heard: string[] = []
    await system.serve(mails, {
      onFailed({ code }, { functionName, args, attempt, attempts }) {
        heard.push(`${functionName}(${args.join()}) ${attempt}/${attempts} ${code}`)
        throw new Error('The tracker is down.')
      },
    })
    const client = system.open(mails)
    await client.parent.start()
    await client.send.with({ queue, attempts: 2 }).start(50)
    await client.send.with({ queue }).startMany(Array.from({ length: 99 }, (_, index) => index + 51))
    await system.queue('/queues/paused').pause()
    await client.send.with({ queue: '/queues/paused', deadlineMs: 500 }).start(1)
    await (await client.send.with({ delayMs: 1_000 }).start(2)).cancel()
    await world.sleep(5_000)
    assert.deepEqual(heard.sort(), [
      'parent() 1/1 handler-failed',
      'send(0) 1/1 handler-failed',
      'send(1) 1/1 timed-out',
      'send(100) 1/1 handler-failed',
      'send(50) 2/2 handler-failed',
    ])
  })
})

describe('a child with its own key or deadline', () => {
  const codeOf = (error: CardumenError): string => error.code
  const bill = (amount: number): string => `${step.run.key} ${amount}`
  const nap = (): Promise<void> => step.sleep('nap', 60_000)
  const shop = defineWork('shop', {
    bill,
    nap,
    async keys() {
      const [one, two] = [step.with({ key: 'one' }), step.with({ key: 'two' })]
      return [
        ...(await Promise.all([one.call('a', bill, 1), one.call('b', bill, 1).catch(codeOf)])),
        await one.call('c', bill, 1),
        await one.call('d', bill, 2).catch(codeOf),
        ...(await Promise.all([two.start('e', bill, 2), two.start('f', bill, 2), two.call('g', bill, 2)])),
      ]
    },
    deadlines: async () => [
      await step.with({ deadlineMs: 500 }).call('begun', nap).catch(codeOf),
      await step
        .with({ deadlineMs: 500, delayMs: 9_000, queue: '/queues/bills' })
        .call('queued', bill, 1)
        .catch(codeOf),
    ],
    startedAtMs: () => step.run.startedAtMs,
  })
  const expected = {
    keys: ['one 1', 'run-exists', 'one 1', 'run-exists', 'two', 'two', 'two 2'],
    deadlines: ['timed-out', 'timed-out'],
  }

  play('is started once for all parents, and reports its deadline', async (_, system) => {
    await system.serve(shop)
    for (const name of ['keys', 'keys', 'deadlines'] as const)
      assert.deepEqual(await system.open(shop)[name](), expected[name])
    const run = await system.open(shop).startedAtMs.with({ queue: '/queues/bills', delayMs: 500 }).start()
    assert.equal(await run.result(), (await run.describe()).startedAtMs)
  })

  it('behaves alike under testRun', async () => {
    for (const name of ['keys', 'deadlines'] as const)
      assert.deepEqual(await testRun<[], unknown>(shop[name], []).result(), expected[name])
  })
})

describe('a work that was not opened', () => {
  play('says how to start its functions', async (_, system) => {
    const shop = defineWork('shop', { nap: () => undefined })
    const cure = /use system\.open\(work\)\.nap/
    await assert.rejects(system.schedule('/schedules/naps', '0 2 * * *', shop.nap as never), cure)
    for (const method of ['start', 'startMany', 'with'])
      assert.throws(Reflect.get(shop.nap, method) as () => void, cure)
  })
})
