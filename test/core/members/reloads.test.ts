/** Code that joins, and is evaluated again in the same process. `test/package/apps.test.ts` has the real dev servers. */
import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { z } from 'zod'
import {
  defineService,
  defineTopic,
  defineWork,
  join,
  type JoinOptions,
  step,
  type System,
} from '../../../src/cardumen.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import type * as reloaded from './fixtures/reloaded.ts'
import { slow } from '../../support/effort.ts'

process.env['NODE_ENV'] = 'development'
let versions = 0

const ordersOf = (result: string) => defineWork('orders', { order: () => step('ship', () => result) })

/** Returns a function that evaluates an expression as Vite evaluates a module, always in one new system. */
function devServer(test: TestContext, more: JoinOptions = {}): (code?: string) => Promise<[System, ...System[]]> {
  const options = { home: temporaryFolder().path, engine: '', ...more }
  return async (code = 'join(options)') => {
    // oxlint-disable-next-line typescript/no-implied-eval -- as Vite does
    const module = new Function('join', 'options', `return Promise.all([${code}])\n//# sourceURL=/app.ts`)
    const systems = (await Reflect.apply(module, undefined, [join, options])) as [System, ...System[]]
    for (const system of systems) test.after(() => system.close())
    return systems
  }
}

it('each call of join keeps its member through reloads, also when its line moves', async (test) => {
  const evaluate = devServer(test)
  const namesAfter = async (gap: string) =>
    (await evaluate(`${gap}join(options), join(options)`)).map(({ name }) => name)
  const names = await namesAfter('')
  assert.equal(new Set(names).size, 2)
  for (const gap of ['', '\n']) assert.deepEqual(await namesAfter(gap), names)
})

it('a module that is imported with another query gets the members that it had', slow, async () => {
  using folder = temporaryFolder()
  const load = async () => (await import(`./fixtures/reloaded.ts?version=${++versions}`)) as typeof reloaded
  const [before, after] = [await load(), await load()]
  await using first = await before.joinAt(folder.path)
  await using second = await before.joinAt(folder.path)
  await using again = await after.joinAt(folder.path)
  assert.notEqual(second.name, first.name)
  assert.equal(again.name, first.name)
})

it('the next run uses the definition that was served or first opened last', slow, async (test) => {
  const evaluate = devServer(test)
  const [[first], [second], old] = [await evaluate(), await evaluate(), ordersOf('old')]
  await first.serve(old, { queues: ['/queues/orders'] })
  const served = await second.serve(ordersOf('served'))
  assert.equal(await first.open(old).order.with({ queue: '/queues/orders' })(), 'served')
  await served.setConcurrency(3)
  assert.equal(await first.open(ordersOf('opened')).order(), 'opened')
  assert.equal(await first.open(old).order(), 'opened')
  assert.equal(served.concurrency, 3)
})

it('a reload replaces the works of a list', async (test) => {
  const evaluate = devServer(test)
  const [[first], [second], old] = [await evaluate(), await evaluate(), ordersOf('old')]
  await first.serve([old])
  await using _served = await second.serve([ordersOf('served')])
  assert.equal(await first.open(ordersOf('opened')).order(), 'opened')
})

it('a reload replaces a service, a leader and a subscriber', async (test) => {
  const evaluate = devServer(test)
  const Version = defineService('version', { get: { input: z.void(), output: z.string() } })
  const news = defineTopic('news', z.string())
  const load = async (version: string) => {
    const [system] = await evaluate()
    await system.serve(Version, { get: () => version }, { name: 'version', identity: 'version' })
    const leading = system.lead<unknown>(
      '/leader',
      {},
      ({ signal }) => version === 'new' || system.sleep(600_000, { signal }),
    )
    return { system, leading, next: system.subscribe(news, { as: 'reader' }).next() }
  }
  const [before, after] = [await load('old'), await load('new')]
  assert.equal(await before.system.open(Version).get(), 'new')
  assert.deepEqual([await before.leading, await after.leading], [undefined, true])
  assert.equal((await before.next).done, true)
})

it('the member leaves when all evaluations have closed, and the next one takes its name', slow, async (test) => {
  const evaluate = devServer(test, { name: 'web' })
  const [[first], [second]] = [await evaluate(), await evaluate()]
  await first.close()
  await first.close()
  assert.equal(second.internals.member.isClosing, false)
  void second.close()
  const [[third], [fourth]] = [await evaluate(), await evaluate()]
  assert.notEqual(third.internals.member, second.internals.member)
  assert.equal(third.internals.member, fourth.internals.member)
})

it(
  'ordinary code gets a member for each call, and a warning if one line serves two definitions',
  slow,
  async (test) => {
    const warnings = test.mock.method(process, 'emitWarning', () => undefined).mock
    const [home, orders] = [temporaryFolder().path, ordersOf('old')]
    const names = new Set<string>()
    for (const [work, options, count] of [
      [orders, {}, 0],
      [orders, {}, 0],
      [ordersOf('other'), { name: 'other' }, 0],
      [ordersOf('new'), {}, 1],
    ] as const) {
      const system = await join({ home, engine: '', ...options })
      test.after(() => system.close())
      await system.serve(work)
      names.add(system.name)
      assert.equal(warnings.callCount(), count)
    }
    assert.equal(names.size, 4)
  },
)
