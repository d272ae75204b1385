/** What a function catches from its steps and children, live and replayed. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, get, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { describe, it } from 'node:test'
import { CardumenError } from '../../../src/base/cardumen-error.ts'
import { decode, encode } from '../../../src/base/codec/codec.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import { NonRetryableError } from '../../../src/work/replay/values/retry-errors.ts'
import { StepErrors } from '../../../src/work/replay/values/step-errors.ts'
import { fc } from '../../support/seeded-properties.ts'
import { resultOf } from './owned-run.ts'
import { ExportedError, VirtualRun } from './virtual-run.ts'

class Declined extends ExportedError {}
class Unnamed extends TypeError {}
class Rejection {
  readonly reason = 'late'
}
class Private extends Error {
  readonly #status = 429
  get status(): number {
    return this.#status
  }
}

const exported: Record<string, unknown> = { ExportedError, Rejection, Private }
const errors = new StepErrors({
  exportNameOf: (target) => Object.keys(exported).find((name) => exported[name] === target),
  exportNamed: (name) => exported[name],
})
const identity = { type: 'step', name: 'charge', occurrence: 0 } as const
const stored = (thrown: unknown): Uint8Array => encode(errors.recordOf(thrown))
const caught = <Thrown>(thrown: Thrown): Thrown => errors.revive(decode(stored(thrown)), identity) as Thrown
const errorWith = <Fields extends object>(fields: Fields) => Object.assign(new Error('failed'), fields)
const noop = (): void => undefined

describe('an error of an unlisted class', () => {
  const unlisted = (listed: Record<string, unknown> = {}): StepErrors =>
    new StepErrors({
      exportNameOf: (target) => Object.keys(listed).find((name) => listed[name] === target),
      exportNamed: (name) => listed[name],
    })
  const revived = (thrown: unknown, by: StepErrors, recorder = by): unknown =>
    by.revive(decode(encode(recorder.recordOf(thrown))), identity)
  class Refused extends RangeError {
    advice(): string {
      return 'wait'
    }
  }
  class Stolen extends Refused {
    override advice(): string {
      return 'block'
    }
  }
  class Final extends NonRetryableError {}
  const namesake = () => class NotFound extends Error {}

  it('has its classes live, in a replay, and when it is thrown on, whichever is asked for first', async () => {
    const classes = [Stolen, Refused, RangeError, Error, Final, NonRetryableError, Unnamed, TypeError]
    await fc.assert(
      fc.property(fc.constantFrom(...classes), fc.shuffledSubarray(classes), fc.nat(2), (Thrown, asked, hops) => {
        const thrown = new Thrown('no')
        let error = hops === 0 ? revived(thrown, unlisted()) : thrown
        for (let hop = 0; hop < hops; hop++) error = revived(error, unlisted(), unlisted())
        for (const each of asked) assert.equal(error instanceof each, thrown instanceof each, each.name)
        if (error instanceof Stolen) assert.equal(error.advice(), 'block')
      }),
    )
  })

  it('is not taken for another class of its name', () => {
    const [Ours, Theirs] = [namesake(), namesake()]
    assert.throws(() => revived(new Ours(), unlisted()) instanceof Theirs, /Two classes of errors have the name/)
    for (const listed of [{ NotFound: Ours }, { NotFound: Theirs }])
      for (const recorder of [undefined, unlisted(listed)]) {
        const error = revived(new Ours(), unlisted(listed), recorder)
        assert.deepEqual([error instanceof Theirs, error instanceof Ours], [false, true])
      }
  })

  it('stops a replay that needs a class which it cannot find, until that is listed', async () => {
    const run = new VirtualRun(async () => {
      const error = await step('screen', () => Promise.reject(new Stolen())).catch((thrown: unknown) => thrown)
      await step.sleep('pause', 60_000)
      return error instanceof Refused && error.advice()
    })
    await run.executeFor(10)
    const end = await run.finish()
    assert.match(end?.kind === 'stopped' ? end.message : '', /calls the method advice .* its class "Stolen"/)
    assert.equal((revived(new Stolen(), unlisted({ Stolen }), unlisted()) as Stolen).advice(), 'block')
  })

  it('stops a replay if the class of its name has another source', () => {
    const Edited = class NotFound extends Error {
      readonly status = 404
    }
    const replay = unlisted()
    assert.throws(() => revived(new (namesake())(), replay, unlisted()) instanceof Edited)
    assert.match(replay.doubt ?? '', /has been edited/)
    assert.ok(revived(new (namesake())(), unlisted({ NotFound: Edited }), unlisted()) instanceof Edited)
  })
})

describe('a caught error', () => {
  it('is the same live and replayed', async () => {
    const seen: unknown[] = []
    const run = new VirtualRun(async () => {
      for (const thrown of [new Declined('no funds'), { status: 402 }, 'busy'])
        await step('charge', () => Promise.reject(thrown as Error)).catch((error: unknown) =>
          seen.push(error instanceof ExportedError ? error.name : error),
        )
      await step.sleep('pause', 60_000)
      return 'done'
    })
    await run.executeFor(10)
    assert.equal(resultOf(await run.finish()), 'done')
    assert.ok(seen.length >= 6)
    for (let at = 0; at < seen.length; at += 3)
      assert.deepEqual(seen.slice(at, at + 3), ['Declined', { status: 402 }, 'busy'])
  })

  it('has its nearest exported or built-in class, also as a cause or among several', () => {
    const error = caught(new AggregateError([new Declined('a'), new Unnamed('b')], 'all', { cause: new Rejection() }))
    const [declined, unnamed] = error.errors as Error[]
    assert.ok(error instanceof AggregateError && error.cause instanceof Rejection)
    assert.ok(declined instanceof ExportedError && unnamed instanceof TypeError)
    assert.deepEqual([error.name, declined.name, unnamed.name], ['AggregateError', 'Declined', 'Unnamed'])
    assert.ok(caught(new Rejection()) instanceof Rejection)
    assert.equal(caught(new Private()).status, 429)
    const timeout = caught(new DOMException('slow', 'TimeoutError'))
    assert.ok(timeout instanceof DOMException)
    assert.deepEqual([timeout.name, timeout.message, timeout.code], ['TimeoutError', 'slow', 23])
    assert.equal(caught(new DOMException('other')).code, 0)
    const ours = caught(new CardumenError('timed-out', 'late'))
    assert.deepEqual([ours instanceof CardumenError, ours.code, ours.executed], [true, 'timed-out', 'no'])
  })

  it('has the brands by which its library recognises it, although its class is not known', () => {
    const [own, inherited, secret] = [Symbol.for('sdk.error'), Symbol.for('sdk.kind'), Symbol.for('sdk.token')]
    class Branded extends Error {}
    Object.defineProperties(Branded.prototype, { [inherited]: { get: () => 'rate' }, isSdkError: { value: true } })
    const thrown = Object.assign(new Branded('slow down'), { [own]: true, [secret]: 'SECRET' })
    const cause = caught(new Error('wrapped', { cause: thrown })).cause as Error
    for (const error of [caught(thrown), caught(caught(thrown)), cause])
      assert.deepEqual(
        [own, inherited, 'isSdkError', secret].map((key): unknown => Reflect.get(error, key)),
        [true, 'rate', true, undefined],
      )
  })

  it("keeps a child's wrapper, with what the child threw as its cause", () => {
    const causeOf = (thrown: unknown): unknown => {
      const wrapper = new CardumenError('handler-failed', 'failed', { cause: errors.recordOf(thrown) })
      const error = errors.revive(decode(encode(wrapper)), { ...identity, type: 'call' })
      assert.ok(error instanceof CardumenError)
      return error.cause
    }
    assert.ok(causeOf(new Declined('no funds')) instanceof ExportedError)
    assert.deepEqual(causeOf({ status: 402 }), { status: 402 })
  })

  it('is whatever was thrown, and leads back to its step', () => {
    for (const thrown of ['busy', 0, null, undefined, [1], { code: 'P2002', meta: { target: new Set(['mail']) } }]) {
      const value = caught(thrown)
      assert.deepEqual(value, thrown)
      assert.equal(errors.stepThatCaused(value), identity)
    }
    assert.equal(errors.stepThatCaused(new Error('another')), undefined)
  })

  it('is a plain Error if an earlier version recorded it', () => {
    const error = errors.revive(decode(encode(new Declined('no funds'))), identity) as Error
    assert.deepEqual([error.constructor, error.name], [Error, 'Error'])
  })

  it('keeps the data beside cycles, functions, throwing getters and large values', () => {
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    const response = {
      body: 'x'.repeat(3_000_000),
      rows: Array.from({ length: 300_000 }, (_, id) => ({ id })),
      status: 503,
      data: { errors: [{ title: 'too short', retry: noop }], at: new Date(5) },
      proxy,
      get broken(): never {
        throw new Error('unreadable')
      },
    }
    const thrown = errorWith({ response })
    Object.assign(response, { thrown, self: response })
    const error = caught(thrown)
    assert.deepEqual([error.message, error.response.status], ['failed', 503])
    assert.deepEqual(error.response.data, { errors: [{ title: 'too short' }], at: new Date(5) })
    assert.ok(error.response.body.startsWith('xxx') && stored(thrown).length < 1_100_000)
  })

  it('keeps the responses of HTTP clients, and stores none of their credentials', async () => {
    await using server = createServer((_, reply) =>
      reply.writeHead(429, { 'retry-after': '7', 'set-cookie': 'session=SECRET' }).end(),
    ).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const url = `http://ana:SECRET@127.0.0.1:${(server.address() as AddressInfo).port}/pay?page=2&api_key=SECRET`
    const headers = { Authorization: 'Bearer SECRET', 'X-Custom': 'SECRET', Accept: 'text/plain' }
    const request = get(url, { headers, agent: false })
    const [message] = (await once(request, 'response')) as [IncomingMessage]
    await once(message.resume(), 'end')
    const config = { url, method: 'get', headers, auth: { password: 'SECRET' }, data: 'card=SECRET', adapter: noop }
    const thrown = errorWith({
      config,
      request,
      response: { status: 429, headers: message.headers, data: { next: 'abc', idToken: 'SECRET' }, config, request },
      fetched: new Response('', { status: 404, headers: { 'Retry-After': '9', 'Set-Cookie': 'SECRET' } }),
      incoming: message,
    })
    Object.defineProperty(thrown, 'incoming', { enumerable: false })
    assert.ok(!Buffer.from(stored(thrown)).includes('SECRET'))
    const error = caught(thrown)
    assert.deepEqual(
      [error.response.headers['retry-after'], error.response.data],
      ['7', { next: 'abc', idToken: '[hidden]' }],
    )
    assert.deepEqual([error.config.method, error.config.headers.Accept], ['get', 'text/plain'])
    assert.match(error.config.url, /\/pay\?page=2/)
    assert.deepEqual([error.fetched.status, error.fetched.headers.get('Retry-After')], [404, '9'])
    assert.deepEqual([error.incoming.statusCode, error.incoming.headers['retry-after']], [429, '7'])
    assert.ok(!Object.keys(error).includes('incoming'))
  })

  it('keeps fields of plain data as they are, unless their names are those of secrets', () => {
    const fields = { cursor: 'next', hasToken: false, options: { key: 'id', data: [1] } }
    assert.deepEqual(Object.entries(caught(errorWith(fields))), Object.entries(fields))
    assert.equal(caught(errorWith({ token: 'next' })).token, '[hidden]')
  })
})
