/** Stand-ins for an object that arrives later, or never. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { standInsFor } from './stand-in.ts'

class Shelf {
  readonly #items: unknown[] = []
  get self(): this {
    return this
  }
  add(item: unknown): Promise<number> {
    return Promise.resolve(this.#items.push(item))
  }
  with(): (item: unknown) => Promise<number> {
    return (item) => this.add(item)
  }
  refuse(): Shelf {
    throw new Error('refused')
  }
  async *items(): AsyncGenerator {
    yield* this.#items
  }
}

const standInFor = (coming: Promise<Shelf>): Shelf => standInsFor(coming)('self') as Shelf

describe('a stand-in', () => {
  it('makes its calls in their order, with real arguments, and forwards once the object is there', async () => {
    const real = new Shelf()
    const shelf = standInFor(Promise.resolve(real))
    const [calls, items] = [[shelf.self.with()('a'), shelf.add({ on: [shelf.self] })], shelf.items()]
    assert.deepEqual(await Promise.all(calls), [1, 2])
    assert.deepEqual(await Array.fromAsync(items), ['a', { on: [real] }])
    assert.equal(await shelf.add('c'), 3)
    assert.equal(shelf.self, real)
  })

  it('can be looped over before the object is there', async () => {
    const shelf = standInFor(Promise.resolve(new Shelf()))
    void shelf.add('a')
    assert.deepEqual(await Array.fromAsync(shelf.items()), ['a'])
  })

  it('rejects with what a call threw, or with why the object never came', async () => {
    await assert.rejects(async () => await standInFor(Promise.resolve(new Shelf())).refuse().add(1), /refused/)
    await assert.rejects(async () => await standInFor(Promise.reject(new Error('away'))).add(1), /away/)
  })

  it('does not pass for a plain value', () => {
    assert.throws(() => JSON.stringify(standInFor(Promise.resolve(new Shelf()))), { code: 'try-again' })
  })
})
