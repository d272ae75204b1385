/** How the client of a path finds what the path leads to, and when it looks again. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CardumenError, type Executed } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { type Address, type Port, port } from '../../base/identifiers.ts'
import { seededRandom } from '../../base/random.ts'
import type { CallOf } from '../../protocols/rpc/messages.ts'
import { Calls } from '../calls/calls.ts'
import { encodeError } from '../calls/errors-on-the-wire.ts'
import { HandClock } from '../fixtures/hand-clock.ts'
import { madeCapability } from '../fixtures/made-capability.ts'
import { wholeNumber } from '../schemas.ts'
import { type Client, defineService } from '../service.ts'
import { RouteByCapability } from './route.ts'

const Counter = defineService('counter', { count: { output: wholeNumber() } })

const portOf = (digit: number): Port => port(String(digit).repeat(32))

/** Servers 1 to 9, each of which answers with its number or fails. */
class Site {
  readonly clock = new HandClock()
  /** The time that the caller had left at each look-up. */
  readonly lookups: (number | undefined)[] = []
  readonly called: number[] = []
  readonly selectors = new Set<string>()
  /** How long it takes to locate a server. */
  readonly delaysMs = new Map<number, number>()
  readonly gone = new Set<number>()
  readonly client: Client<(typeof Counter)['operations']>
  readonly #located = new Map<Port, Address>()
  readonly #failures = new Map<number, CardumenError>()
  readonly #calls: Calls

  /** @param rows - what each look-up in turn gives; the last one again and again. */
  constructor(...rows: readonly (readonly number[])[]) {
    const ports = {
      located: (of: Port) => this.#located.get(of),
      locate: async (of: Port) => {
        const digit = Number(of[0])
        if (this.gone.has(digit)) throw new CardumenError('address-unknown', 'gone')
        const delayMs = this.delaysMs.get(digit)
        if (delayMs !== undefined) await new Promise<void>((resolve) => this.clock.after(delayMs, resolve))
        this.#located.set(of, `m${digit}#1` as Address)
        return `m${digit}#1` as Address
      },
      forget: (of: Port) => void this.#located.delete(of),
      recheck: () => Promise.resolve(),
      isAwaited: () => false,
    }
    this.#calls = new Calls({
      engine: {},
      ...{ clock: this.clock, random: seededRandom(1), ports, hasRoom: () => true, isSilent: () => false },
      hosting: { isLeaving: false, isClosing: () => false },
      submit: (call) => {
        if (call.kind === 'call') this.clock.soon(() => this.#answer(call))
      },
    })
    const route = new RouteByCapability(ports, this.clock, async ({ timeoutMs }) => {
      const row = rows[Math.min(this.lookups.length, rows.length - 1)] ?? []
      this.lookups.push(timeoutMs)
      return row.map((digit, index) => madeCapability(portOf(digit), row.indexOf(digit) === index ? 0 : index))
    })
    this.client = this.#calls.client(Counter, route)
  }

  refuses(digit: number, code: ErrorCode, executed: Executed = 'no'): void {
    this.#failures.set(digit, new CardumenError(code, code, { executed }))
  }

  count(): Promise<number> {
    const answer = this.client.count(undefined, { timeoutMs: 1_000 })
    answer.catch(() => undefined)
    return this.clock.advance(100).then(() => answer)
  }

  #answer({ token, port: of, selector }: CallOf<'call'>): void {
    this.selectors.add(selector.join())
    const digit = Number(of[0])
    this.called.push(digit)
    const failure = this.#failures.get(digit)
    if (this.gone.has(digit)) this.#calls.onOutcome({ kind: 'failed', token, code: 'address-unknown', executed: 'no' })
    else if (failure === undefined)
      this.#calls.onOutcome({ kind: 'completed', token, status: 'ok', body: encode(digit) })
    else this.#calls.onOutcome({ kind: 'completed', token, status: 'failed', body: encodeError(failure) })
  }
}

describe('a client of a path', () => {
  it('looks nothing up before its first call, and keeps what it found', async () => {
    const site = new Site([1])
    assert.equal(site.lookups.length, 0)
    assert.deepEqual([await site.count(), await site.count()], [1, 1])
    assert.deepEqual(site.lookups, [1_000])
  })

  for (const code of ['capability-revoked', 'capability-expired', 'object-unknown', 'capability-refused'] as const)
    it(`looks the path up again after ${code}, and fails with that if it leads to the same`, async () => {
      const site = new Site([1], [2])
      await site.count()
      site.refuses(1, code)
      assert.deepEqual([await site.count(), site.lookups.length], [2, 2])
      site.refuses(2, code)
      await assert.rejects(site.count(), { code, executed: 'no' })
      assert.deepEqual([site.called, site.lookups.length], [[1, 1, 2, 2, 2], 3])
    })

  it('goes to the next replica where one is gone, and finds that again when it is back', async () => {
    const site = new Site([1, 2])
    await site.count()
    site.gone.add(1)
    assert.deepEqual(new Set([await site.count(), await site.count(), await site.count()]), new Set([2]))
    site.gone.delete(1)
    await site.clock.advance(1_000)
    await site.count()
    const answers = await Promise.all(Array.from({ length: 4 }, () => site.count()))
    assert.equal(answers.filter((digit) => digit === 1).length, 2)
  })

  it('shares a first burst among the replicas, without waiting for one that is not found', async () => {
    const site = new Site([1, 2, 3])
    site.delaysMs.set(2, 20).set(3, 60_000)
    const answers = Promise.all(Array.from({ length: 20 }, () => site.client.count()))
    await site.clock.advance(500)
    assert.equal((await answers).filter((digit) => digit === 1).length, 10)
    assert.equal(site.lookups.length, 1)
  })

  it('uses the first of several replicas that one server has', async () => {
    const [alone, several] = [new Site([1]), new Site([1, 1, 1])]
    for (let call = 0; call < 10; call++) await Promise.all([alone.count(), several.count()])
    assert.deepEqual(several.selectors, alone.selectors)
  })

  it('fails where no member serves what the path leads to', async () => {
    const site = new Site([1, 2])
    site.gone.add(1).add(2)
    await assert.rejects(site.count(), { code: 'address-unknown', executed: 'no' })
  })

  it('makes no call again that ran, or that was refused for what it asked', async () => {
    for (const [code, executed] of [
      ['member-died', 'unknown'],
      ['right-missing', 'no'],
      ['handler-failed', 'yes'],
    ] as const) {
      const site = new Site([1])
      site.refuses(1, code, executed)
      await assert.rejects(site.count(), { code, executed })
      assert.deepEqual(site.called, [1])
    }
  })
})
