/** Frames between processes, whole and broken. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { serialize } from 'node:v8'
import { fc } from '../../../test/support/seeded-properties.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { asToHome } from './home-messages.ts'
import { inheritedArguments } from '../../os/node-arguments.ts'
import { MessageReader, writeMessage } from './process-messages.ts'
import { packError, unpackError } from '../../base/codec/tagged.ts'

/** Cuts the bytes at these offsets, given as shares of the whole. */
function cut(bytes: Buffer, shares: readonly number[]): Buffer[] {
  const offsets = [0, ...shares.map((share) => Math.floor(share * bytes.length)), bytes.length].sort((a, b) => a - b)
  return offsets.slice(1).map((end, index) => bytes.subarray(offsets[index], end))
}

const shares = fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { maxLength: 12 })

describe('messages of processes', () => {
  it('come out as they went in, wherever the stream is cut', async () => {
    const contents = fc.array(fc.oneof(fc.string(), fc.nat(), fc.uint8Array(), fc.dictionary(fc.string(), fc.nat())))
    await fc.assert(
      fc.property(contents, shares, (messages, offsets) => {
        const bytes = Buffer.concat(messages.map((message) => writeMessage(message, 'it')))
        const reader = new MessageReader()
        const read = cut(bytes, offsets).flatMap((chunk) => reader.push(chunk))
        assert.deepEqual(
          read,
          messages.map((message) => structuredClone(message)),
        )
      }),
    )
  })

  it('are refused with a code if malformed, whatever their bytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), shares, (bytes, offsets) => {
        const reader = new MessageReader(1_000)
        try {
          for (const chunk of cut(Buffer.from(bytes), offsets))
            for (const message of reader.push(chunk)) asToHome(message)
        } catch (error) {
          assert.ok(isCardumenError(error, 'too-large') || isCardumenError(error, 'input-refused'), String(error))
        }
      }),
    )
  })

  it('are never misread if they were corrupted in transit', async () => {
    const ask = { kind: 'ask', id: 1, thread: 1, threadName: 'a', number: 0, operation: 'acquire', timeoutMs: 5 }
    const mutated = fc.record({ at: fc.nat(200), value: fc.nat(255) })
    await fc.assert(
      fc.property(fc.array(mutated, { minLength: 1, maxLength: 6 }), (changes) => {
        const bytes = Buffer.concat([Buffer.alloc(4), serialize(ask)])
        bytes.writeUInt32LE(bytes.length - 4)
        for (const { at, value } of changes) bytes[4 + (at % (bytes.length - 4))] = value
        try {
          for (const message of new MessageReader(1_000).push(bytes)) {
            const heard = asToHome(message)
            if (heard?.kind === 'ask') assert.equal(typeof heard.number, 'number')
          }
        } catch (error) {
          assert.ok(isCardumenError(error, 'input-refused'), String(error))
        }
      }),
      { numRuns: 1_000 },
    )
  })

  it('are refused over their bound before they are read or written', () => {
    const long = Buffer.alloc(4)
    long.writeUInt32LE(1_001)
    assert.throws(() => new MessageReader(1_000).push(long), { code: 'too-large' })
    assert.throws(() => writeMessage('x'.repeat(2_000), 'It', 1_000), {
      code: 'too-large',
      message: /^It cannot be sent: \d+ bytes/,
    })
  })
})

describe('messages to a home', () => {
  const fine = { kind: 'ask', id: 1, thread: 1, threadName: 'a', number: 0, operation: 'set', argument: {} }
  const wrong: readonly unknown[] = [
    ...[undefined, null, 1, 'ask', [], {}],
    ...[
      { kind: 'nothing' },
      { kind: 'toString' },
      { kind: '__proto__' },
      { ...fine, id: '1' },
      { ...fine, operation: 5 },
    ],
    ...[
      { ...fine, timeoutMs: -1 },
      { ...fine, timeoutMs: Number.NaN },
      { kind: 'stack', id: 1 },
    ],
  ]

  it('are those whose fields are right, and no others', () => {
    assert.equal(asToHome(fine), fine)
    assert.deepEqual(asToHome({ ...fine, timeoutMs: 0 })?.kind, 'ask')
    for (const message of wrong) assert.equal(asToHome(message), undefined, JSON.stringify(message))
  })
})

describe('an error on its way to another process', () => {
  it('keeps name, message, code, stack and causes', () => {
    const cause = Object.assign(new RangeError('deep'), { code: 'ENOENT' })
    const error = new CardumenError('not-held', 'it was not held', { cause, executed: 'yes', hint: 'look' })
    const back = unpackError(structuredClone(packError(error))) as CardumenError
    assert.ok(back instanceof CardumenError)
    assert.deepEqual(
      [back.code, back.message, back.executed, back.hint],
      ['not-held', 'it was not held', 'yes', 'look'],
    )
    assert.equal(back.stack, error.stack)
    const deep = back.cause as Error & { code: string }
    assert.deepEqual([deep.name, deep.message, deep.code], ['RangeError', 'deep', 'ENOENT'])
  })

  it('is finite even if its causes form a cycle', () => {
    const error = new Error('round')
    error.cause = error
    assert.equal(unpackError(packError(error)).message, 'round')
  })
})

describe('arguments that Node passes on to a child', () => {
  it('include loaders and conditions, but not what to run, test or inspect', () => {
    const own = [
      '--import',
      './loader.ts',
      '--conditions=x',
      '-e',
      'code',
      '--inspect=0',
      '--test',
      '--watch',
      '--no-warnings',
    ]
    // The other Node may run in another folder.
    const loader = pathToFileURL('loader.ts').href
    assert.deepEqual(inheritedArguments(own), ['--import', loader, '--conditions=x', '--no-warnings'])
  })
})
