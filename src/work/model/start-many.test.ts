/** `startMany` against a store in memory. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { startMany } from './start-many.ts'

const target = { options: { queue: '/queues/mails' } }

/** Stores a start one turn of the event loop later, and refuses negative items. */
function store() {
  const stored: [unknown, object][] = []
  const start = async ({ options }: { options: object }, [item]: readonly unknown[]) => {
    await new Promise(setImmediate)
    if (Number(item) < 0) throw new CardumenError('run-exists', 'The key is taken.')
    return { isNew: stored.push([item, options]) % 10 !== 0 }
  }
  return { stored, start }
}

function* numbers(count: number, onRead: (read: number) => void = () => undefined): Generator<number> {
  for (let number = 0; number < count; number++) {
    onRead(number)
    yield number
  }
}

async function* slowly<Item>(items: Iterable<Item>): AsyncGenerator<Item> {
  yield* items
}

describe('startMany', () => {
  for (const [kind, wrap] of [
    ['an iterable', <Item>(items: Iterable<Item>) => items],
    ['an async iterable', slowly],
  ] as const) {
    it(`starts the items of ${kind} in order, and reads at most 1,024 ahead`, async () => {
      const runs = store()
      const items = numbers(2_500, (read) => assert.ok(read - runs.stored.length < 1_024))
      assert.deepEqual(await startMany(runs, target, wrap(items)), { started: 2_250, existing: 250 })
      assert.deepEqual(
        runs.stored.map(([item]) => item),
        [...numbers(2_500)],
      )
    })

    it(`names the first item of ${kind} that is refused, and stops reading`, async () => {
      const runs = store()
      const endless = numbers(Infinity).map((number) => (number === 700 || number === 701 ? -1 : number))
      await assert.rejects(startMany(runs, target, wrap(endless)), {
        code: 'run-exists',
        executed: 'unknown',
        message: /at the item with index 700; .* The key is taken\.$/,
      })
      assert.deepEqual(runs.stored[699]?.[0], 699)
    })
  }

  it('adds the options of each item to those of the function', async () => {
    const runs = store()
    await startMany(runs, target, ['ana'], (item, index) => ({ key: `${String(item)}-${index}` }))
    assert.deepEqual(runs.stored, [['ana', { queue: '/queues/mails', key: 'ana-0' }]])
  })

  it('stores the items that it has read before it passes on the error of their source', async () => {
    const runs = store()
    const broken = numbers(9, (read) => assert.ok(read < 3, 'The file ends too early.'))
    await assert.rejects(startMany(runs, target, broken), /ends too early/)
    assert.equal(runs.stored.length, 3)
  })

  it('refuses a text or a single value as items, and options that are not a function', async () => {
    for (const items of ['ana', 3, null, { user: 'ana' }])
      await assert.rejects(startMany(store(), target, items as never), { code: 'option-invalid' })
    await assert.rejects(startMany(store(), target, [1], { key: 'k' } as never), { code: 'option-invalid' })
  })
})
