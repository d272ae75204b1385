/** Any thrown value can be sent, and arrives as an error that says what it was. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deserialize, serialize } from 'node:v8'
import { createContext, runInContext } from 'node:vm'
import { fc } from '../../test/support/seeded-properties.ts'
import { unreadable } from './fixtures/unreadable.ts'
import { decodeError, encodeThrown } from '../kernel/calls/errors-on-the-wire.ts'
import { CardumenError } from './cardumen-error.ts'
import { decode, encode } from './codec/codec.ts'
import { type PackedError, packError, unpackError } from './codec/tagged.ts'

const sent = (thrown: unknown): Error => unpackError(structuredClone(packError(thrown)))

class Secretive extends Error {
  override get name(): string {
    throw new Error('no name for you')
  }

  override get message(): string {
    throw new Error('no message for you')
  }

  override get cause(): unknown {
    throw new Error('no cause for you')
  }
}

const silent = new Proxy(new Error('a'), {
  get() {
    throw new Error('no')
  },
  getPrototypeOf() {
    throw new Error('no')
  },
})

for (const [what, thrown, name, text] of [
  ['undefined', undefined, 'Error', /not an Error was thrown: undefined/],
  ['null', null, 'Error', /not an Error was thrown: null/],
  ['a symbol', Symbol('s'), 'Error', /not an Error was thrown: Symbol\(s\)/],
  ['a plain object', { status: 404 }, 'Error', /not an Error was thrown: \{"status":404\}/],
  ['an object without a prototype', Object.create(null), 'Error', /not an Error was thrown/],
  ['an error of another realm', runInContext('new TypeError("far")', createContext({})), 'TypeError', /^far$/],
  ['an abort', new DOMException('gone', 'AbortError'), 'AbortError', /^gone$/],
  ['an error whose properties throw', new Secretive(), 'Error', /^$/],
  ['a proxy that lets nobody look', silent, 'Error', /not an Error was thrown/],
  ['an error with a name that is no text', Object.assign(new Error('a'), { name: 5 }), '5', /^a$/],
] as const)
  test(`${what} arrives as an error that says what it was`, () => {
    const arrived = sent(thrown)
    assert.equal(arrived.name, name)
    assert.match(arrived.message, text)
  })

class PaymentError extends RangeError {
  override name = 'PaymentError'
  status = 402
  body = { items: [{ id: 7n, at: new Date(5) }], tags: new Map([['a', new Set([1])]]) }
  output = Buffer.from('out')
  inner = new TypeError('inner', { cause: 'a word' })
  retry = (): void => undefined
  request = new PaymentRequest()
}
class PaymentRequest {
  secret = 'x'
}

const routes: readonly (readonly [string, (error: Error) => Error])[] = [
  ['through the codec', (error) => decode(encode(error)) as Error],
  ['to another thread', sent],
  ['to another process', (error) => unpackError(deserialize(serialize(packError(error))) as PackedError)],
  ['from a service', (error) => decodeError(encodeThrown(error)).cause as Error],
]

for (const [route, send] of routes) {
  test(`${route}, an error keeps its class, its code and those of its fields that can be sent`, () => {
    const error = Object.assign(new PaymentError('no money'), { code: 2 })
    const arrived = send(error) as PaymentError & { code: number }
    assert.ok(arrived instanceof RangeError && arrived.inner instanceof TypeError)
    assert.deepEqual(
      [arrived.name, arrived.message, arrived.code, arrived.status, arrived.stack],
      ['PaymentError', 'no money', 2, 402, error.stack],
    )
    assert.deepEqual([arrived.body, arrived.inner.cause], [error.body, 'a word'])
    assert.deepEqual(Buffer.from(arrived.output), error.output)
    assert.ok(!('retry' in arrived) && !('request' in arrived))
  })

  test(`${route}, a CardumenError arrives as one`, () => {
    const error = new CardumenError('not-held', 'it was not held', { executed: 'yes', hint: 'look' })
    const arrived = send(error)
    assert.ok(arrived instanceof CardumenError)
    assert.deepEqual([arrived.code, arrived.executed, arrived.hint], ['not-held', 'yes', 'look'])
  })

  test(`${route}, an error with endless, huge or shared fields arrives without them`, () => {
    const error = Object.assign(new Error('x'.repeat(2_000_000)), { small: 1, holes: new Array(4_000_000_000) })
    const loop: { self?: unknown } = {}
    loop.self = loop
    let doubled: unknown[] = []
    for (let level = 0; level < 60; level++) doubled = [doubled, doubled]
    Object.assign(error, { loop, doubled, error, toString: 5, memory: new Uint8Array(new SharedArrayBuffer(9)) })
    const arrived = send(
      Object.assign(new Error('outer'), Object.fromEntries(Object.entries(error)), { cause: error }),
    ) as Error & typeof error
    assert.equal(arrived.small, 1)
    assert.match(String(arrived), /outer/)
    assert.ok(encode(arrived).length < 8_000_000)
  })
}

test('an error that is unpacked twice is the same twice', () => {
  const packed = packError(new Error('x', { cause: { list: [1, [2]] } }))
  assert.deepEqual(unpackError(packed), unpackError(packed))
})

test('an AggregateError arrives with its errors', () => {
  const arrived = sent(new AggregateError([new RangeError('far'), 'text'], 'many'))
  assert.ok(arrived instanceof AggregateError)
  assert.deepEqual(
    arrived.errors.map(({ name, message }: Error) => [name, message]),
    [
      ['RangeError', 'far'],
      [undefined, undefined],
    ],
  )
  assert.equal(arrived.errors[1], 'text')
})

for (const [what, thrown] of Object.entries(unreadable)) {
  test(`${what} arrives as an error`, () => {
    assert.ok(sent(thrown) instanceof Error)
    assert.ok(sent(Object.assign(new AggregateError([]), { errors: thrown })) instanceof Error)
  })
}

test('errors that hold each other end in a tree that ends', () => {
  const round: AggregateError = new AggregateError([], 'round')
  round.errors = Array.from({ length: 100 }, () => round)
  round.cause = round
  const count = (error: unknown): number => {
    if (!(error instanceof AggregateError)) return 0
    return error.errors.map(count).reduce((sum, each) => sum + each, 1 + count(error.cause))
  }
  const errors = count(sent(round))
  assert.ok(errors > 1 && errors <= 32, `${errors}`)
})

test('nothing that can be thrown stops the one who packs it', async () => {
  await fc.assert(
    fc.property(fc.anything({ withNullPrototype: true, withBigInt: true, withDate: true }), (thrown) => {
      assert.ok(sent(thrown) instanceof Error)
    }),
  )
})
