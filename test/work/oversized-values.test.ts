/** Every route refuses a value that is far too large without walking it. Otherwise these tests would never end. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import {
  defineService,
  defineTopic,
  defineWork,
  emit,
  isCardumenError,
  join,
  reportProgress,
  step,
} from '../../src/cardumen.ts'
import { checkCrashes, testRun } from '../../src/testing.ts'
import { isThorough } from '../support/effort.ts'
import { doubled, oversizedValues } from '../support/oversized-values.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const values = Object.entries(oversizedValues()).filter(([name]) => isThorough || /^holes|objects/.test(name))
const quiet = { warn: (): void => undefined, error: (): void => undefined }

function isRefusal(error: unknown): boolean {
  return isCardumenError(error, 'too-large') || (error instanceof Error && isRefusal(error.cause))
}

it('every route refuses an oversized value, and goes on working', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path, logger: quiet })
  let value: unknown
  const wrapped = (): { value: never } => ({ value: value as never })
  const anyJson = z.object({ value: z.json().optional() })
  const [take, give] = [{ input: anyJson }, { output: anyJson }]
  const Echo = defineService('echo', { take, give })
  const Cart = defineService('cart', { take, give, keep: {} }, { state: anyJson })
  const Shop = defineWork('shop', {
    take: (given: unknown) => void given,
    give: () => value,
    inStep: () => step('give', () => value),
    toChild: (): Promise<unknown> => step.call('child', Shop.take, value),
    emit: () => emit(value),
    wait: () => step.receive('message', z.unknown()),
  })
  await system.serve(Echo, { take: () => undefined, give: wrapped }, { name: 'echo' })
  await system.serve(Cart, {
    take: () => undefined,
    give: wrapped,
    keep: (_, { state }) => void Object.assign(state, { value }),
  })
  await system.serve(Shop)
  const [echo, cart, shop] = [system.open(Echo), system.open(Cart, '/cart'), system.open(Shop)]
  const waiting = await shop.wait.start()
  const routes: Record<string, () => unknown> = {
    'the argument of a call': () => echo.take(wrapped()),
    'the result of a call': () => echo.give(),
    'the argument of an object': () => cart.take(wrapped()),
    'the result of an object': () => cart.give(),
    'the state of an object': () => cart.keep(),
    'the argument of a run': () => shop.take(value),
    'the argument of a schedule': () => system.schedule('/daily', '@daily', shop.take, { args: [value] }),
    'the argument of a child': () => shop.toChild(),
    'the result of a run': () => shop.give(),
    'the result of a step': () => shop.inStep(),
    'an event': () => shop.emit(),
    'a message': () => waiting.send('message', value),
    'a topic': () => system.publish(defineTopic('news', anyJson), wrapped()),
    'a tuple': () => system.tuples('/tuples', anyJson).out(wrapped()),
    'the argument of a test': () => testRun((given: unknown) => void given, [value]).result(),
    'what a test observes': () => checkCrashes(() => undefined, [], { observe: () => value }),
  }
  for (const [name, each] of values) {
    value = each
    for (const [route, send] of Object.entries(routes))
      await assert.rejects(Promise.try(send), isRefusal, `${name} as ${route}`)
  }
  assert.equal(await shop.take('small'), undefined)
})

it('an oversized value may be logged, reported, thrown and mapped over', async () => {
  for (const [name, value] of values) {
    const run = testRun(async () => {
      step.log('Logged: %j %d', value, value)
      reportProgress(value)
      await step.map('items', [value, { value, describe() {} }], () => 1)
      await step('throw', () => Promise.reject(value)).catch(() => undefined)
      await step('fail', () => Promise.reject(Object.assign(new Error('failed'), { value, status: 503 })))
    }, [])
    await assert.rejects(run.result(), /failed/, name)
  }
})

it('an error with very many long texts keeps the first of them, and its other fields', async () => {
  const rows = new Array<string>(70_000).fill('x'.repeat(2_000))
  const run = testRun(async () => {
    const failing = step('fail', () => Promise.reject(Object.assign(new Error('failed'), { rows, status: 503 })))
    return await failing.catch((error: { rows?: string[]; status: number }) => [error.rows?.[0], error.status])
  }, [])
  assert.deepEqual(await run.result(), [rows[0], 503])
})

it('an undo gets the id beside an oversized part, also if that part is behind an instance', async () => {
  class Pair {
    readonly left: unknown
    readonly right: unknown
    constructor(part: unknown) {
      this.left = part
      this.right = part
    }
    swap(): void {}
  }
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path, logger: quiet })
  const parts = [...values.flatMap(([, value]) => [value, new Pair(value)]), doubled(1, (part) => new Pair(part))]
  const undone: number[] = []
  const book = (id: number) =>
    step('book', () => ({ id, part: parts[id] }), { undo: (booking) => void undone.push(booking.id) })
  const Hotel = defineWork('hotel', { book }, { classes: { Pair } })
  await system.serve(Hotel)
  for (const id of parts.keys()) await assert.rejects(system.open(Hotel).book(id), isRefusal, `${id}`)
  assert.deepEqual(undone, [...parts.keys()])
})
