/** The rule: arguments are stored as given, with the outputs of their schemas. A caller that imports the work computes those, or else the worker. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import {
  checked,
  declaresCleanups,
  declaresSteps,
  defineTopic,
  defineWork,
  pinned,
  step,
  type System,
  type Work,
} from '../../src/cardumen.ts'
import { hasDeclaredCleanups, hasDeclaredSteps, isPinned } from '../../src/work/replay/function-flags.ts'
import { WorkExecutor } from '../../src/work/functions/server.ts'
import { checkCrashes, testRun } from '../../src/testing.ts'
import { fc } from '../support/seeded-properties.ts'
import { simulated } from './fixtures/start-routes.ts'

const Order = z.object({ id: z.number().int(), at: z.coerce.date(), note: z.string().default('none') })
const refused = { code: 'input-refused' }

type Shop = Work<{ order(order: unknown): Promise<unknown>; viaChild(order: unknown): Promise<unknown> }>

function newShop(name: string, bodies: unknown[] = []): Shop {
  const order = checked([Order], async (each) => {
    bodies.push(each)
    await step.sleep('pause', 60_000)
    return each
  })
  const viaChild = (each: never): Promise<unknown> =>
    step.call('child', order, each).catch((error: { code: string }) => error.code)
  const defaults = { functions: { order: { attempts: 4 } } }
  return defineWork(name, { order, viaChild }, { defaults }) as never
}

/** Each resolves to the result, or to the code of the refusal. */
const routes: Record<string, (system: System, shop: Shop, order: unknown) => Promise<unknown>> = {
  call: (system, shop, order) => system.open(shop).order(order),
  options: (system, shop, order) => system.open(shop).order.with({ priority: 5, queue: '/orders' })(order),
  async startMany(system, shop, order) {
    await system.open(shop).order.startMany([order], () => ({ key: 'many' }))
    return await system.runs.get('many').result()
  },
  async schedule(system, shop, order) {
    const options = { args: [order], runsMax: 1 } as const
    await system.schedule('/nightly', { every: 1_000 }, system.open(shop).order.with({ tags: ['due'] }), options)
    await system.sleep(5_000)
    const [run] = await Array.fromAsync(system.runs.list({ tag: 'due' }))
    return await system.runs.get(run?.key ?? '').result()
  },
}

const orders = fc.oneof(
  fc.record({ id: fc.integer(), at: fc.constantFrom('2027-01-05', 0, new Date(5)), note: fc.string() }),
  fc.record({ id: fc.oneof(fc.integer(), fc.string()), at: fc.constantFrom('2027-01-05', 'soon') }),
  fc.jsonValue({ maxDepth: 1 }),
)

describe('a checked function', () => {
  it('gets the outputs of its schemas or is refused, on every route', () =>
    fc.assert(
      fc.property(orders, (generated) =>
        simulated(async (system) => {
          const order: unknown = structuredClone(generated)
          const bodies: unknown[] = []
          const shop = newShop('shop', bodies)
          const { data: expected = 'input-refused', success } = Order.safeParse(order)
          const codeOf = (error: { code: string }): string => error.code
          await system.serve(shop)
          for (const [name, route] of Object.entries(routes))
            assert.deepEqual([name, await route(system, shop, order).catch(codeOf)], [name, expected])
          assert.equal((await Array.fromAsync(system.runs.list())).length, success ? 4 : 0)

          const byName = await system.open(defineWork<Shop>('shop')).order.start(order)
          assert.deepEqual(await byName.result().catch(codeOf), expected)
          const { input, attempt } = await byName.describe()
          assert.deepEqual({ input, attempt }, { input: [order], attempt: 1 })
          assert.deepEqual(await system.open(shop).viaChild(order), expected)
          assert.equal(bodies.length > 0, success)
        }),
      ),
      { numRuns: 12 },
    ))

  it('names the path and the issue, and cuts a long issue', async () => {
    const wordy = z.string({ error: 'x'.repeat(10_000) })
    const greet = checked([Order, wordy], async function greet() {})
    await assert.rejects(greet({ id: 1.5, at: 0 }, 5 as never), {
      ...refused,
      executed: 'no',
      message: /^The argument of greet was refused: it does not match its schema: 0\.id: .*; 1: x{200}\.$/,
    })
  })

  it('passes further arguments and "this", and keeps the marks and the text of its body', () => {
    const body = function (this: { base: number }, count: number, more: string): string {
      return `${this.base + count} ${more}`
    }
    const sum = checked([z.coerce.number()], pinned(declaresCleanups(declaresSteps(body))))
    assert.equal(sum.call({ base: 1 }, '2', 'more'), '3 more')
    assert.ok(isPinned(sum) && hasDeclaredCleanups(sum) && hasDeclaredSteps(sum))
    const digestOf = (each: object): string =>
      new WorkExecutor({ member: {} } as never, defineWork('sums', { each })).digest
    assert.equal(digestOf(sum), digestOf(body))
    assert.notEqual(digestOf(sum), digestOf(checked([z.coerce.number()], () => 1)))
  })

  it('refuses what is not a list of schemas with a function', () => {
    const body = (): void => undefined
    for (const [schemas, given] of [
      [Order, body],
      [[{}], body],
      [[null], body],
      [[Order], undefined],
      [[Order], function* () {}],
      [[Order], checked([], body)],
    ])
      assert.throws(() => checked(schemas as never, given as never), { code: 'option-invalid' })
  })

  it('returns a promise from a direct call if a schema is asynchronous', async () => {
    const known = checked([z.string().refine(async (name) => await Promise.resolve(name === 'ana'))], (name) => name)
    assert.equal(await Promise.resolve(known('ana')), 'ana')
    await assert.rejects(Promise.resolve(known('bo')), refused)
  })

  it('takes any falsy issues for success', () => {
    const validate = (text: unknown) => ({ value: String(text).trim(), issues: null })
    assert.equal(
      checked([{ '~standard': { version: 1, vendor: 'own', validate } } as unknown as z.ZodString], String)(' a '),
      'a',
    )
  })

  it('gives an argument that a schedule leaves out its default, and the time to a schema that asks for it', () =>
    simulated(async (system) => {
      const Options = z.object({ days: z.number().optional() }).default({ days: 30 })
      const Time = z.object({ plannedAtMs: z.number() })
      const work = defineWork('reports', {
        count: checked([z.number().default(10)], (...args: unknown[]) => args),
        purge: checked([Options], (...args: unknown[]) => args),
        timed: checked([Time.optional()], (...args: unknown[]) => args),
      })
      await system.serve(work)
      for (const client of [system.open(work), system.open(defineWork<typeof work>('reports'))])
        for (const [name, defaults] of Object.entries({ count: [10], purge: [{ days: 30 }], timed: [] })) {
          const schedule = await system.schedule(`/${name}`, '0 3 * * *', Reflect.get(client, name) as never)
          const args = (await (await schedule.runNow()).result()) as unknown[]
          assert.deepEqual(args.slice(0, -1), defaults)
          assert.ok(Time.safeParse(args.at(-1)).success)
        }
    }))

  it('is not needed for a parameter to keep its default in a scheduled run', () =>
    simulated(async (system) => {
      const hasTime = (value: unknown): boolean => 'plannedAtMs' in Object(value)
      const work = defineWork('logs', {
        plain: (_: string, options = { days: 30, note: ')' }) => options.days === 30,
        destructured({ length }: string = 'a,b', /* = */ { days = 7 } = { days: 30 }) {
          return length === 1 && days === 30
        },
        timed: (_ = ',', time?: object) => hasTime(time),
        rest: (...args: unknown[]) => hasTime(args[1]),
        optional: (_: string, { plannedAtMs } = { plannedAtMs: 0 }) => plannedAtMs > 0,
      })
      await system.serve(work)
      for (const name of Object.keys(work)) {
        const target = Reflect.get(system.open(work), name) as never
        const schedule = await system.schedule(`/${name}`, '0 3 * * *', target, { args: ['a'] } as never)
        assert.equal(await (await schedule.runNow()).result(), true, name)
      }
    }))

  it('is refused again by a retry, until the schema accepts it', () =>
    simulated(async (system) => {
      const workOf = (schema: z.ZodType) => defineWork('sums', { double: checked([schema], (n) => 2 * Number(n)) })
      const strict = await system.serve(workOf(z.number()))
      const run = await system.open(defineWork<{ double(n: string): number }>('sums')).double.start('21')
      await assert.rejects(run.result(), { ...refused, message: /^The argument of double was refused/ })
      assert.equal(await run.retry(), true)
      await assert.rejects(run.result(), refused)
      await strict.close()
      await system.serve(workOf(z.string()))
      assert.equal(await run.retry(), true)
      assert.equal(await run.result(), 42)
    }))

  it('keeps its attempts if a function that it calls refuses a value', () =>
    simulated(async (system) => {
      const inner = checked([z.number()], (n) => n)
      const answers: unknown[] = ['busy', 7]
      const work = defineWork('sums', { outer: checked([z.string()], () => inner(answers.shift() as number)) })
      await system.serve(work)
      assert.equal(await system.open(work).outer.with({ attempts: 2 })('fine'), 7)
    }))

  it('stops a waiting run under a stricter schema, and undoes nothing', () =>
    simulated(async (system) => {
      const undone: string[] = []
      const workOf = (schema: z.ZodString) =>
        defineWork('shop', {
          order: checked([schema], async (id) => {
            await step('charge', () => id, { undo: (each) => undone.push(each) })
            return await step.receive('go', z.string())
          }),
        })
      const first = await system.serve(workOf(z.string()))
      const run = await system.open(workOf(z.string())).order.start('7')
      await system.sleep(60_000)
      await first.close()
      const strict = await system.serve(workOf(z.string().min(3)))
      await run.send('go', 'shipped')
      await assert.rejects(run.result(), { code: 'run-stopped', message: /began under another schema.*0: Too small/ })
      await strict.close()
      await system.serve(workOf(z.string()))
      await run.retry()
      assert.deepEqual([await run.result(), undone], ['shipped', []])
    }))

  it('is refused in a test as in production', () =>
    assert.rejects(testRun(newShop('shop').order, [{ id: 'x' }]).result(), refused))
})

describe('the output of a schema', () => {
  /** Each call stands for another process with the same code. `world` holds what the schema reads besides its input. */
  const ticketOf = (world: { isOpen: boolean; count: number }, isAsync = false) =>
    z
      .object({ text: z.string().transform((text) => `<${text}>`), id: z.number().default(() => ++world.count) })
      .refine(() => (isAsync ? Promise.resolve(world.isOpen) : world.isOpen))

  it('is the same in every attempt and replay, although the schema would now refuse the argument', () =>
    fc.assert(
      fc.property(
        fc.constantFrom(...Object.keys(routes), 'name', 'child'),
        fc.constantFrom(1, 100_000),
        fc.boolean(),
        fc.boolean(),
        (route, length, isAsync, hasSteps) =>
          simulated(async (system) => {
            const world = { isOpen: true, count: 0 }
            const seen: unknown[] = []
            const shopOf = (): Shop => {
              const order = checked([ticketOf(world, isAsync)], async (ticket) => {
                seen.push(ticket)
                world.isOpen = false
                if (hasSteps) await step.sleep('pause', 600_000)
                if (step.run.attempt < 3) throw new Error('busy')
                return ticket.text
              })
              const viaChild = (each: never): Promise<unknown> => step.call('child', order, each)
              return defineWork(
                'shop',
                { order, viaChild },
                { defaults: { functions: { order: { attempts: 3 } } } },
              ) as never
            }
            await system.serve(shopOf())
            const ticket = { text: 'x'.repeat(route === 'schedule' ? 1 : length) }
            const byName = system.open(defineWork<Shop>('shop'))
            const all: typeof routes = {
              ...routes,
              name: () => byName.order(ticket),
              child: () => byName.viaChild(ticket),
            }
            assert.equal(await all[route]?.(system, shopOf(), ticket), `<${ticket.text}>`)
            assert.ok(seen.length >= 3)
            for (const each of seen) assert.deepEqual(each, seen[0])
          }),
      ),
      { numRuns: 24 },
    ))

  it('is computed at the start, and a repeated start with the key finds that run', () =>
    simulated(async (system) => {
      for (const text of ['small', 'x'.repeat(100_000)]) {
        const world = { isOpen: true, count: 0 }
        const workOf = () => defineWork(`desk${text.length}`, { open: checked([ticketOf(world)], ({ id }) => id) })
        const { open } = system.open(workOf())
        const run = await open.with({ key: `k${text.length}` }).start({ text })
        const latestId = world.count
        assert.equal((await open.with({ key: run.key }).start({ text })).isNew, false)
        await assert.rejects(open.with({ key: run.key }).start({ text: `${text}!` }), { code: 'run-exists' })
        world.isOpen = false
        await system.serve(workOf())
        assert.ok((await run.result()) <= latestId)
      }
    }))

  it('of a child that has to wait is computed when its parent starts it', () =>
    simulated(async (system) => {
      const world = { isOpen: true, count: 0 }
      const open = checked([ticketOf(world)], ({ text }) => text)
      const parent = () => step.with({ delayMs: 60_000 }).call('child', open, { text: 'a' })
      const work = defineWork('desk', { open, parent })
      await system.serve(work)
      const run = await system.open(work).parent.start()
      await system.sleep(30_000)
      world.isOpen = false
      assert.equal(await run.result(), '<a>')
    }))

  it('has the new defaults of a later schema, and keeps those that a run has used', () =>
    simulated(async (system) => {
      const workOf = (schema: z.ZodType) =>
        defineWork('shop', { order: checked([schema], async (order) => (await step.receive('go', z.null())) ?? order) })
      const before = workOf(z.object({ days: z.number().default(30) }))
      const first = await system.serve(before)
      const begun = await system.open(before).order.start({})
      await system.sleep(60_000)
      await first.close()
      const queued = await system.open(before).order.start({})
      await system.serve(workOf(z.object({ days: z.number().default(60), currency: z.string().default('EUR') })))
      for (const run of [begun, queued]) await run.send('go', null)
      assert.deepEqual(await begun.result(), { days: 30, currency: 'EUR' })
      assert.deepEqual(await queued.result(), { days: 60, currency: 'EUR' })
    }))

  it('is refused if it cannot be stored', () =>
    simulated(async (system) => {
      const Lazy = z.number().transform((count) => () => count)
      const work = defineWork('sums', { get: checked([Lazy], (read) => read()) })
      const refusal = { ...refused, message: /the output of its schema cannot be stored/ }
      await system.serve(work)
      await assert.rejects(system.open(work).get.start(1), refusal)
      await assert.rejects(system.open(defineWork<typeof work>('sums')).get(1), refusal)
      await assert.rejects(system.publish(defineTopic('sums', Lazy), 1), refusal)
    }))

  it('keeps the order of starts whose schema answers out of order', () =>
    simulated(async (system) => {
      const order: number[] = []
      const Slow = z.number().refine((delayMs) => system.sleep(delayMs).then(() => true))
      const work = defineWork('line', { add: checked([Slow], (delayMs) => void order.push(delayMs)) })
      const add = system.open(work).add.with({ queue: system.queue('/line', { concurrency: 1 }) })
      const runs = await Promise.all([300, 200, 100].map((delayMs) => add.start(delayMs)))
      await system.serve(work, { queues: ['/line'] })
      for (const run of runs) await run.result()
      assert.deepEqual(order, [300, 200, 100])
    }))

  for (const isAsync of [false, true])
    it(`of a message is the same in each delivery, with ${isAsync ? 'an asynchronous' : 'a synchronous'} schema`, () =>
      simulated(async (system) => {
        const world = { isOpen: true, count: 0 }
        const firstOf = async (schema: z.ZodType, as: string): Promise<unknown> => {
          for await (const message of system.subscribe(defineTopic('tickets', schema), { as })) return message
          return undefined
        }
        await system.publish(defineTopic('tickets', ticketOf(world, isAsync)), { text: 'a' })
        world.isOpen = false
        const first = (await firstOf(ticketOf(world, isAsync), 'one')) as { text: string; id: number }
        assert.equal(first.text, '<a>')
        assert.deepEqual(await firstOf(ticketOf(world, isAsync), 'one'), first)
        const Own = z.object({ text: z.string().transform((text) => text.length), id: z.number().default(() => 0) })
        assert.deepEqual(await firstOf(Own, 'other'), { text: 1, id: first.id })
      }))

  it('passes a check of crashes with a generated default', async () => {
    const stamp = checked([z.string().default(() => crypto.randomUUID())], async (id) => {
      const saved = await step('save', () => id)
      await step.sleep('pause', 60_000)
      assert.equal(saved, id)
    })
    await checkCrashes(stamp, [])
  })

  it('is refused in a test before a key is taken from the arguments', async () => {
    const ship = checked([z.object({ id: z.string() })], ({ id }) => id)
    const defaults = { functions: { ship: { fromArguments: { key: 'ship-{0.id}' } } } } as const
    await assert.rejects(testRun(defineWork('shop', { ship }, { defaults }).ship, [{} as never]).result(), refused)
  })
})
