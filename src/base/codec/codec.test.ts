/** The codec: a sendable value arrives unchanged, any other is refused with its path, and no bytes harm the reader. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Packr } from '#msgpackr'
import { isThorough, notQuick, slow } from '../../../test/support/effort.ts'
import { doubled, oversizedValues } from '../../../test/support/oversized-values.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../cardumen-error.ts'
import { decode, decodeCopy, encode, encodeWithin, registerClass } from './codec.ts'

class Ticket {
  readonly seat: number
  constructor(seat: number) {
    this.seat = seat
  }
}
registerClass({
  tag: 250,
  isInstance: (value) => value instanceof Ticket,
  toBytes: (value) => Uint8Array.of((value as Ticket).seat),
  fromBytes: (bytes) => new Ticket(bytes[0] ?? 0),
})

const wireTexts: readonly (readonly [unknown, string])[] = [
  [undefined, 'd40000'],
  [null, 'c0'],
  [true, 'c3'],
  [127, '7f'],
  [-1, 'ff'],
  [1.5, 'cb3ff8000000000000'],
  [5n, 'd30000000000000005'],
  ['tiza', 'a474697a61'],
  [Uint8Array.of(1, 2), 'c4020102'],
  [[1, [2]], '92019102'],
  [{ a: 1 }, 'de0001a16101'],
  [new Date(1_000), 'd6ff00000001'],
  [new Map([['a', 1]]), 'c19301a16101'],
  [new Set([[1]]), 'c19202920001'],
  [2n ** 64n, 'c19204b13130303030303030303030303030303030'],
  [Uint16Array.of(1), 'c1930603c4020100'],
  [new Ticket(7), 'c19307ccfac40107'],
]

for (const [value, text] of wireTexts) {
  test(`${describe(value)} travels as ${text}`, () => {
    assert.equal(Buffer.from(encode(value)).toString('hex'), text)
    assert.deepStrictEqual(decode(Buffer.from(text, 'hex')), value)
  })
}

/** Any UTF-16 units, so also halves of emojis, in short texts and in long ones. */
const cutText = fc
  .array(fc.oneof(fc.integer({ min: 0, max: 0xffff }), fc.integer({ min: 0xd800, max: 0xdfff })), { maxLength: 200 })
  .map((units) => String.fromCharCode(...units))

/** Every sendable value, nested in every way; `-0` is known to change. */
const sendable = fc.letrec((tie) => ({
  leaf: fc.oneof(
    fc.constantFrom(undefined, null, true, false, new Ticket(3)),
    fc.double().map((value) => (Object.is(value, -0) ? 0 : value)),
    fc.integer(),
    fc.bigInt({ min: -(2n ** 300n), max: 2n ** 300n }),
    fc.string({ unit: 'grapheme' }),
    fc.string({ minLength: 60, maxLength: 400 }),
    fc.date({ noInvalidDate: false }),
    fc.uint8Array().map((bytes) => new Uint8Array(bytes)),
    fc.float64Array(),
    fc.bigInt64Array(),
  ),
  any: fc.oneof(
    { depthSize: 'small' },
    tie('leaf'),
    fc.array(tie('any'), { maxLength: 5 }),
    fc.dictionary(
      fc.string().filter((key) => key !== '__proto__' && key !== 'constructor'),
      tie('any'),
      { maxKeys: 5, noNullPrototype: true },
    ),
    fc.array(fc.tuple(tie('any'), tie('any')), { maxLength: 4 }).map((entries) => new Map(entries)),
    fc.array(tie('any'), { maxLength: 4 }).map((items) => new Set(items)),
  ),
})).any

test('every sendable value arrives equal', async () => {
  await fc.assert(fc.property(sendable, (value) => assert.deepStrictEqual(decode(encode(value)), value)))
})

test('an array arrives with its fields, also if it has holes', async () => {
  const match = /(?<id>\d+)/d.exec('ticket 42')
  const arrived = decode(encode(match)) as RegExpExecArray
  assert.deepEqual([arrived.index, arrived.groups?.['id'], arrived.indices?.groups?.['id']], [7, '42', [7, 9]])
  await fc.assert(
    fc.property(fc.sparseArray(fc.integer(), { maxLength: 20 }), sendable, (items, total) => {
      const expected = Object.assign([...items], { total })
      assert.deepStrictEqual(decode(encode(Object.assign(items, { total }))), expected)
    }),
  )
})

test('a field that would be lost is refused, and named', () => {
  const builtIns = [new Map(), new Set(), new Date(0), /a/, new URL('https://a.test'), new ArrayBuffer(1)]
  const views = [Buffer.alloc(2), new Uint8Array(5_000), Float64Array.of(Number.NaN)]
  for (const value of [...builtIns, ...views, Temporal.PlainDate.from('2030-01-01')])
    assert.throws(() => encode({ value: Object.assign(value, { total: 1 }) }), { message: /\$\.value .* field total/ })
  for (const value of [{}, [], new Map(), Buffer.alloc(2)])
    assert.throws(() => encode([Object.assign(value, { [Symbol('gt')]: 1 })]), { message: /\$\[0\] .*Symbol\(gt\)/ })
  assert.throws(() => encode(Object.assign([], { map: 1 })), { message: /may not have the field map/ })
  class Digest extends Uint8Array {
    get text(): string {
      return this.toHex()
    }
  }
  assert.throws(() => encode(new Digest(1)), { message: /instance of Digest/ })
})

const zoned = fc
  .tuple(
    fc.bigInt({ min: -(10n ** 20n), max: 10n ** 20n }),
    fc.constantFrom('UTC', 'Africa/Monrovia', 'Europe/Madrid', '+05:30'),
    fc.constantFrom('iso8601', 'gregory', 'japanese'),
  )
  .map((parts) => new Temporal.ZonedDateTime(...parts))

test('every value of Temporal arrives with its type, also in an error', async () => {
  await fc.assert(
    fc.property(zoned, (time) => {
      const date = time.toPlainDate()
      const others = [time.toPlainDateTime(), time.toPlainTime(), date.toPlainYearMonth(), date.toPlainMonthDay()]
      for (const value of [time, date, time.toInstant(), ...others]) {
        const [error, arrived] = decode(encode([Object.assign(new Error(), { value }), value])) as [object, object]
        for (const each of [arrived, Reflect.get(error, 'value') as object])
          assert.ok(each.constructor === value.constructor && value.equals(each as never), String(value))
      }
    }),
  )
})

test('a duration keeps each of its units', () => {
  const sent = Temporal.Duration.from({ months: -2, seconds: -70, milliseconds: -1_500 })
  const { months, seconds, milliseconds } = decode(encode(sent)) as Temporal.Duration
  assert.deepEqual([months, seconds, milliseconds], [-2, -70, -1_500])
})

test('a value that only resembles one of Temporal is refused', () => {
  class Birthday extends Temporal.PlainDate {}
  const polyfilled = Object.create({ [Symbol.toStringTag]: 'Temporal.PlainDate' }) as object
  for (const value of [new Birthday(2_000, 1, 1), polyfilled])
    assert.throws(() => encode(value), { code: 'cannot-travel' })
})

test('text that was cut inside an emoji arrives unchanged, in any position', async () => {
  await fc.assert(
    fc.property(cutText, cutText, (text, other) => {
      const value = [text, { [text]: 1, [other]: [text] }, new Map([[text, other]]), new Set([text, other])]
      assert.deepStrictEqual(decode(encode(value)), value)
      assert.deepStrictEqual(decode(encode({ [text]: text })), { [text]: text })
    }),
  )
})

test('an error whose texts were cut inside an emoji arrives with them', () => {
  for (const message of ['fish \ud83d', `${'long '.repeat(20)}\ud83d`]) {
    const error = Object.assign(new Error(message, { cause: message }), { code: message })
    const arrived = decode(encode([error])) as readonly [typeof error]
    assert.deepEqual([arrived[0].message, arrived[0].cause, arrived[0].code], [message, message, message])
  }
})

test('bytes that are not UTF-8 read as the decoder of the platform reads them, but for lone surrogates', async () => {
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  const surrogate = /[\ud800-\udfff]/u
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 40 }), (bytes) => {
      const text = decode(Uint8Array.of(0xd9, bytes.length, ...bytes)) as string
      if (!surrogate.test(text)) assert.equal(text, decoder.decode(bytes))
    }),
    { numRuns: isThorough ? 5_000 : 1_000 },
  )
})

test('objects, Maps, Sets and arrays arrive whole, however many entries they have', slow, () => {
  for (const count of [65_535, 65_536]) {
    const keys = Array.from({ length: count }, (_, index) => `key ${index}`)
    const object = Object.fromEntries(keys.map((key, index) => [key, index]))
    const text = JSON.stringify(object)
    assert.equal(JSON.stringify(decode(encode(object))), text)
    const [inner, map, set] = decode(encode([object, new Map(Object.entries(object)), new Set(keys)])) as [
      ...[object, Map<string, number>, Set<string>],
    ]
    assert.equal(JSON.stringify(inner), text)
    assert.equal(JSON.stringify(Object.fromEntries(map)), text)
    assert.deepEqual([...set], keys)
  }
})

test(
  'bytes of any kind are decoded or refused with a code, and what comes out can be sent again',
  notQuick,
  async () => {
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 300 }), decodesOrRefuses), {
      numRuns: isThorough ? 3_000 : 1_000,
    })
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => decodesOrRefuses(Uint8Array.of(0xc1, 0x95, ...bytes))),
      { numRuns: isThorough ? 3_000 : 1_000 },
    )
  },
)

test('a value with a byte changed or its end cut off is decoded or refused with a code', async () => {
  await fc.assert(
    fc.property(sendable, fc.nat(), fc.nat(255), (value, at, byte) => {
      const bytes = encode(value).slice()
      decodesOrRefuses(bytes.subarray(0, at % bytes.length))
      bytes[at % bytes.length] = byte
      decodesOrRefuses(bytes)
    }),
  )
})

function decodesOrRefuses(bytes: Uint8Array): void {
  let value: unknown
  try {
    value = decode(bytes)
  } catch (error) {
    assert.ok(isCardumenError(error, 'frame-refused'), String(error))
    return
  }
  encode(value)
}

const refusedBytes: readonly (readonly [string, string])[] = [
  ['no bytes', ''],
  ['a second value behind the first', '0101'],
  ['a string that is cut off', 'a36161'],
  ['an array that says it has four thousand million items', 'ddffffffff'],
  ['a map with a key that is no text', '810101'],
  ['a record definition, for which msgpackr would compile a reader', 'd4724091a16101'],
  ['a regular expression', 'd4780092a12ba0'],
  ['a reference to another part', 'd67000000000'],
  ['an instance of an unknown class', 'c19307cc01c40107'],
  ['an array without a tag in the tagged form', 'c1918101'],
  ['a Map with a key without a value', 'c19201a161'],
  ['a bigint that is no number', 'c19204a27a7a'],
  ['a field named __proto__', '81a95f5f70726f746f5f5f81a161c3'],
  ['a field named constructor', '81ab636f6e7374727563746f72c3'],
  ['an array that says it has more items than bytes are left', '93c0'],
  ['text in pieces of which one is a number', 'c1920801'],
  ['a field named __proto__ in the tagged form', 'c19309a95f5f70726f746f5f5f01'],
  ['nesting over the bound', `${'91'.repeat(200)}01`],
]

for (const [what, text] of refusedBytes) {
  test(`the decoder refuses ${what}`, () => {
    assert.throws(() => decode(Buffer.from(text, 'hex')), { code: 'frame-refused' })
  })
}

test('a value in the plain form is MessagePack that msgpackr reads alike', async () => {
  const packr = new Packr({ useRecords: false, mapsAsObjects: true, useToJSON: false, moreTypes: false })
  await fc.assert(
    fc.property(sendable, (value) => {
      const bytes = encode(value)
      if (bytes[0] !== 0xc1) assert.deepStrictEqual(packr.unpack(bytes.slice()), value)
    }),
  )
})

const loop: { self?: unknown } = {}
loop.self = loop
class Person {
  name = 'Ana'
  greet(): string {
    return `I am ${this.name}`
  }
}

const refusedValues: readonly (readonly [unknown, RegExp])[] = [
  [() => 1, /^\$ cannot travel: it is a function/],
  [Symbol('s'), /^\$ cannot travel: it is a symbol/],
  [{ items: [1, 2, 3, { callback: () => {} }] }, /^\$\.items\[3\]\.callback cannot travel: it is a function/],
  [{ 'two words': { when: Promise.resolve() } }, /^\$\["two words"\]\.when cannot travel: it is a promise/],
  [[new Person()], /^\$\[0\] cannot travel: it is an instance of Person/],
  [new Map([['k', [() => 1]]]), /^\$\.get\("k"\)\[0\] cannot travel/],
  [new Set([Symbol('s')]), /^\$\.values\(\) cannot travel/],
  [JSON.parse('{"a":{"__proto__":1}}'), /^\$\.a\.__proto__ cannot travel/],
  [{ a: [{ constructor: 1 }] }, /^\$\.a\[0\]\.constructor cannot travel: no field may have this name/],
  [{ then: () => {} }, /^\$\.then cannot travel/],
  [loop, /^\$\.self cannot travel: it contains itself/],
  [{ huge: 2n ** 70_000n }, /^\$\.huge cannot travel: it is a bigint/],
  [{ query: new URLSearchParams() }, /^\$\.query cannot travel: it is an instance of URLSearchParams/],
]

for (const [value, message] of refusedValues) {
  test(`encoding refuses with a message like ${message.source}`, () => {
    assert.throws(() => encode(value), { code: 'cannot-travel', message })
  })
}

test('a getter that throws is a value that cannot be sent', () => {
  const value = {
    get broken(): never {
      throw new Error('no')
    },
  }
  assert.throws(() => encode(value), { code: 'cannot-travel' })
})

test('a limit refuses exactly the values whose bytes exceed it', async () => {
  const anything = fc.anything({
    withBigInt: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withSparseArray: true,
    withTypedArray: true,
    key: fc.stringMatching(/^[a-z]{0,6}$/),
  })
  await fc.assert(
    fc.property(anything, fc.constantFrom(1, 16, isThorough ? 2_000 : 100), fc.boolean(), (part, count, hasError) => {
      const value = Array<unknown>(count).fill(hasError ? [part, Object.assign(new Error('failed'), { part })] : part)
      const { length } = encode(value)
      assert.equal(encodeWithin(value, length)?.length, length)
      assert.equal(encodeWithin(value, length - 1), undefined)
    }),
    { numRuns: isThorough ? 100 : 20 },
  )
})

test('a value that is small in memory and huge in bytes is refused, and an error leaves it out', () => {
  for (const [name, value] of Object.entries(oversizedValues())) {
    assert.throws(() => encode({ inside: [value] }), { code: 'too-large' }, name)
    assert.throws(() => encode([() => {}, value]), { code: 'cannot-travel', message: /^\$\[0\]/ }, name)
    if (isThorough || name === 'holes')
      assert.ok(encode(Object.assign(new Error('failed', { cause: value }), { value })).length < 8_000_000, name)
  }
})

test('a part is read a few times at most, however often it occurs or contains itself', () => {
  let reads = 0
  const counted = Object.defineProperty({}, 'field', { enumerable: true, get: () => ++reads })
  const cyclic: unknown[] = [counted]
  cyclic.push(cyclic)
  assert.throws(() => encode(cyclic), { code: 'cannot-travel' })
  assert.ok(reads < 12, `${reads}`)
  assert.throws(() => encode(doubled(counted, (part) => [part, part])), { code: 'too-large' })
  assert.ok(reads < 10_000, `${reads}`)
})

test('an error arrives with its class, message, stack, code and causes', () => {
  const cause = Object.assign(new Error('disk'), { code: 'ENOSPC' })
  const arrived = decode(encode(new RangeError('far', { cause }))) as RangeError & { cause: Error & { code: string } }
  assert.ok(arrived instanceof RangeError)
  assert.equal(arrived.message, 'far')
  assert.match(arrived.stack ?? '', /codec\.test/)
  assert.equal(arrived.cause.message, 'disk')
  assert.equal(arrived.cause.code, 'ENOSPC')
})

test('reading an error leaves the stacks of later errors as they are', () => {
  decode(encode(new Error('from elsewhere')))
  assert.throws(() => decode(Buffer.from('c19403a0a001', 'hex')), { code: 'frame-refused' })
  assert.match(new Error('here').stack ?? '', /codec\.test/)
})

test('an error can be sent even when its cause cannot', () => {
  const arrived = decode(encode(new Error('outer', { cause: () => 1 }))) as Error
  assert.equal(arrived.cause, '() => 1')
})

test('an error as deep as a value may be arrives with all its causes', () => {
  let cause: unknown = { why: [[[new Map([['deep', [1]]])]]] }
  for (let level = 0; level < 8; level++) cause = new Error(`level ${level}`, { cause })
  let value: unknown = cause
  for (let level = 0; level < 127; level++) value = [value]
  assert.deepStrictEqual(decode(encode(value)), value)
})

for (const leaf of [new Uint8Array(3), new Date(5), 2n ** 70n]) {
  test(`${describe(leaf)} at the greatest depth arrives equal, in both forms`, () => {
    for (const other of [1, new Set()]) {
      let value: unknown = leaf
      for (let level = 1; level < 128; level++) value = [value]
      assert.deepStrictEqual(decode(encode([value, other])), [value, other])
    }
  })
}

test('the tagged form is refused where it is nested deeper than a value may be', () => {
  const nested = (depth: number): Uint8Array => Buffer.from(`c1${'9200'.repeat(depth)}01`, 'hex')
  assert.doesNotThrow(() => decode(nested(128)))
  assert.throws(() => decode(nested(129)), { code: 'frame-refused' })
})

test('encoded bytes are not changed by later encoding', () => {
  const first = encode({ text: 'first' })
  const copy = first.slice()
  for (let round = 0; round < 5_000; round++) encode({ round, text: 'x'.repeat(round % 100) })
  assert.deepEqual(first, copy)
})

test('plain bytes are decoded as a Uint8Array, even from a Buffer', () => {
  const bytes = decode(Buffer.from(encode(Uint8Array.of(1, 2)))) as Uint8Array
  assert.equal(bytes.constructor, Uint8Array)
})

function describe(value: unknown): string {
  return typeof value === 'bigint'
    ? `${value}n`
    : value instanceof Map || value instanceof Set || value instanceof Ticket
      ? value.constructor.name
      : String(JSON.stringify(value))
}

test('a decoded copy shares no memory with its bytes', () => {
  const arrays = [Uint8Array.of(1), Buffer.of(2), Buffer.alloc(70_000, 3), Float64Array.of(4), Int8Array.of(5)]
  for (const value of [...arrays, arrays.slice(0, 3), new Set(arrays)]) {
    const bytes = encode(value).slice()
    const copy = decodeCopy(bytes)
    bytes.fill(0)
    assert.deepEqual(copy, value)
  }
})
