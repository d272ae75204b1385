/** Histories are read strictly: errors name their line. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { modelOf } from './fixtures/histories.ts'
import { randomHistory } from './fixtures/random-history.ts'
import { HistoryReader, lineCharactersMax, pairEvents, readHistory } from './read-history.ts'
import { checkLinearizable } from './linearizable.ts'

const register = modelOf('register')
const invoke = '{"index":0,"time":1,"process":0,"type":"invoke","f":"write","value":1}'
const ok = '{"index":1,"time":2,"process":0,"type":"ok","f":"write","value":1}'

const refused: readonly (readonly [fact: string, lines: readonly string[], message: RegExp])[] = [
  [
    'two invocations without a completion',
    [invoke, invoke.replace('"index":0', '"index":1')],
    /Line 2 .*before its write has completed/,
  ],
  ['a completion without an invocation', [ok], /Line 1 .*not invoked/],
  ['two completions of one call', [invoke, ok, ok.replace('"index":1', '"index":2')], /Line 3 .*not invoked/],
  ['a completion of another operation', [invoke, ok.replace('write', 'read')], /Line 2 .*invoked write/],
  ['a completion with another key', [invoke, ok.replace('"f"', '"key":"x","f"')], /Line 2 .*key/],
  ['a completion with another value', [invoke, ok.replace('"value":1', '"value":2')], /Line 2 .*a different value/],
  [
    'a completion after an info',
    [invoke, ok.replace('"ok"', '"info"'), ok.replace('"index":1', '"index":2')],
    /Line 3 .*after an info/,
  ],
  [
    'an invocation after an info',
    [invoke, ok.replace('"ok"', '"info"'), invoke.replace('"index":0,"time":1', '"index":2,"time":9')],
    /Line 3 .*after an info/,
  ],
  ['a time that runs back', [invoke, ok.replace('"time":2', '"time":0')], /Line 2 .*runs back/],
  ['an index that does not grow', [invoke, ok.replace('"index":1', '"index":0')], /Line 2 .*index/],
  ['an unknown operation', [invoke.replace('write', 'increment')], /Line 1 .*no operation "increment"/],
  ['an operation named as a method of objects', [invoke.replace('write', 'constructor')], /no operation "constructor"/],
  ['an unknown type', [invoke.replace('"invoke"', '"begin"')], /Line 1 .*type/],
  ['a cas without its pair', ['{"process":0,"type":"invoke","f":"cas","value":1}'], /Line 1 .*\[expected, new\]/],
  [
    'a name that a terminal would obey, which it spells out',
    ['{"process":"\\u001b[31m","type":"ok","f":"read"}'],
    /^Line 1 of the history: process "\\u001b\[31m" completes/,
  ],
  ['what is no JSON', ['', '{"index":'], /Line 2 .*not JSON/],
  ['what is no object', ['1'], /Line 1 .*not a JSON object/],
  ['a list', ['[1]'], /Line 1 .*it is a list; write one object a line/],
  ['a process that is an object', ['{"process":{},"type":"invoke","f":"read"}'], /Line 1 .*process/],
  [
    'a value that is nested without end',
    [`{"process":0,"type":"invoke","f":"write","value":${'['.repeat(5_000)}${']'.repeat(5_000)}}`],
    /Line 1 .*nested/,
  ],
]

describe('a history is refused for', () => {
  for (const [fact, lines, message] of refused) {
    it(fact, () => {
      assert.throws(
        () => readHistory(lines.join('\n'), register),
        (error) => isCardumenError(error, 'history-invalid') && message.test(error.message),
      )
    })
  }

  it('a line that has no end', () => {
    const reader = new HistoryReader(register)
    const piece = ' '.repeat(65_536)
    assert.throws(() => {
      for (let length = 0; length <= lineCharactersMax; length += piece.length) reader.addText(piece)
    }, /Line 1 .*longer/)
  })

  it('a kv operation without a key', () => {
    assert.throws(() => readHistory('{"process":0,"type":"invoke","f":"get"}', modelOf('kv')), /no key/)
  })
})

describe('a history is read', () => {
  it('ignoring unknown fields, and treating incomplete operations as unknown', () => {
    const lines = [
      invoke.replace('"f"', '"node":"n1","f"'),
      '{"process":"nemesis","type":"info","f":"partition"}',
      '',
      '{"process":1,"type":"invoke","f":"read"}',
      ok,
    ]
    const [write, read] = readHistory(lines.join('\r\n'), register)
    assert.deepEqual(
      [write?.type, write?.value, write?.invokedAt, write?.returnedAt, write?.returnedTime],
      ['ok', 1, 0, 2, 2],
    )
    assert.deepEqual([read?.type, read?.returnedAt], ['info', undefined])
  })

  it('with null for whatever is not known: index, time, and the key of a completion', () => {
    const lines = [
      '{"index":null,"time":null,"process":"a","type":"invoke","f":"get","key":"x"}',
      '{"index":null,"time":1700000000123456789.5,"process":"a","type":"ok","f":"get","key":null}',
    ]
    const [get] = readHistory(lines.join('\n'), modelOf('kv'))
    assert.deepEqual([get?.type, get?.key, get?.result], ['ok', 'x', null])
  })

  it('the same however its text is cut', async () => {
    const events = randomHistory('kv', { seed: 4, operations: 30, processes: 4, keys: 3, unknown: 0.2 })
    const text = events.map((each) => JSON.stringify(each)).join('\n')
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 200 }), { maxLength: 60 }), (sizes) => {
        const reader = new HistoryReader(modelOf('kv'))
        let at = 0
        for (const size of sizes) {
          reader.addText(text.slice(at, at + size))
          at += size
        }
        reader.addText(text.slice(at))
        assert.deepEqual(reader.end(), pairEvents(events, modelOf('kv')))
      }),
    )
  })

  it('or refused with its code, whatever the text', async () => {
    await fc.assert(
      fc.property(
        fc.oneof(
          fc.string(),
          fc.json(),
          fc.array(fc.constantFrom(invoke, ok, '{}', '{"process":"__proto__"}')).map((lines) => lines.join('\n')),
        ),
        (text) => {
          try {
            readHistory(text, register)
          } catch (error) {
            assert.ok(isCardumenError(error, 'history-invalid'))
          }
        },
      ),
    )
  })
})

describe('whole numbers beyond 2^53', () => {
  const near = ['1152921504606846977', '1152921504606846978', '1152921504606846976', '1152921504606847000']
  const lines = (f: string, given: string, other: string, result: string): string =>
    [
      `{"process":1,"type":"invoke","f":"${f}","value":${given},"key":${near[0]}}`,
      `{"process":1,"type":"ok","f":"${f}","value":${given}}`,
      `{"process":2,"type":"invoke","f":"${other}","key":${near[0]}}`,
      `{"process":2,"type":"ok","f":"${other}","value":${result}}`,
    ].join('\n')

  for (const [model, f, other] of [
    ['register', 'write', 'read'],
    ['kv', 'put', 'get'],
    ['queue', 'enqueue', 'dequeue'],
  ] as const) {
    it(`are compared exactly in a ${model}`, () => {
      for (const given of near)
        for (const result of near) {
          const history = readHistory(lines(f, given, other, result), modelOf(model))
          assert.equal(checkLinearizable(history, modelOf(model)).holds, given === result, `${given} ${result}`)
        }
    })
  }

  it('are fencing tokens that grow, or do not', () => {
    const tokens = (first: string, second: string): boolean | undefined => {
      const grant = (process: number, token: string): string =>
        ['acquire', 'release']
          .map(
            (f) =>
              `{"process":${process},"type":"invoke","f":"${f}"}\n{"process":${process},"type":"ok","f":"${f}","value":${f === 'acquire' ? token : null}}`,
          )
          .join('\n')
      const history = readHistory(`${grant(1, first)}\n${grant(2, second)}`, modelOf('lock'))
      return checkLinearizable(history, modelOf('lock')).holds
    }
    assert.equal(tokens(near[0] ?? '', near[1] ?? ''), true)
    assert.equal(tokens(near[1] ?? '', near[0] ?? ''), false)
    assert.equal(tokens(near[0] ?? '', near[0] ?? ''), false)
  })

  it('may be intermediate sums of a counter', () => {
    const max = Number.MAX_SAFE_INTEGER
    const events = [max, 2, -max].flatMap((value) =>
      ['invoke', 'ok'].map((type) => `{"process":1,"type":"${type}","f":"add","value":${value}}`),
    )
    const read = (value: number): string =>
      `{"process":1,"type":"invoke","f":"read"}\n{"process":1,"type":"ok","f":"read","value":${value}}`
    const holds = (value: number): boolean | undefined =>
      checkLinearizable(readHistory([...events, read(value)].join('\n'), modelOf('counter')), modelOf('counter')).holds
    assert.deepEqual([holds(1), holds(2), holds(3)], [false, true, false])
  })

  it('are times of the day in nanoseconds', () => {
    const history = readHistory(
      '{"process":1,"time":1766078932123456789,"type":"invoke","f":"read"}\n{"process":1,"time":1766078932123456790,"type":"ok","f":"read"}',
      register,
    )
    assert.equal(history.length, 1)
  })
})
