/** The rule: arguments are stored as given, and checked by a caller that imports the work and by the worker before each execution. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import {
  checked,
  declaresCleanups,
  declaresSteps,
  defineWork,
  pinned,
  step,
  type System,
  type Work,
} from '../../src/cardumen.ts'
import { hasDeclaredCleanups, hasDeclaredSteps, isPinned } from '../../src/services/durable/replay/function-flags.ts'
import { WorkExecutor } from '../../src/services/durable/work/server.ts'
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

  it('refuses what is not a list of schemas with a function, and an asynchronous schema', () => {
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
    for (const schema of [z.string().refine(() => Promise.resolve(true)), z.string().transform(JSON.parse as never)])
      assert.throws(() => checked([schema], body)('a'), { ...refused, message: /has thrown or is asynchronous/ })
  })

  it('refuses a schedule whose time would take the place of an optional argument, and says so', () =>
    simulated(async (system) => {
      const { list } = system.open(defineWork('reports', { list: checked([z.number().default(10)], (count) => count) }))
      await assert.rejects(system.schedule('/nightly', '0 3 * * *', list as never), {
        ...refused,
        message: /^The argument of list, whose schedule appends { plannedAtMs }, was refused/,
      })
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

  it('fails a check of crashes if a default differs in each replay', async () => {
    const stamp = checked([z.date().default(() => new Date())], async (at) => {
      await step.sleep('pause', 60_000)
      return await step('save', () => at.getTime())
    })
    await assert.rejects(checkCrashes(stamp, []), /new Date\(\)/)
  })
})
