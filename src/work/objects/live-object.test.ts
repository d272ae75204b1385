/** One object on its owner, in a simulated world. Opening it again stands for a move. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { slow } from '../../../test/support/effort.ts'
import { countStoredRuns } from '../../../test/support/stored-runs.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import type { Address } from '../../base/identifiers.ts'
import { defineService, type ObjectOptions } from '../../kernel/service.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import type { System } from '../../system/system.ts'
import type { DurableClient } from '../runs/client.ts'
import { CallNumbers } from './call-numbers.ts'
import { LiveObject, type ObjectCall } from './live-object.ts'
import { forgetCrashes, objectKeyOf, readObject, removeObject } from './rows.ts'
import type { ChangeContext } from './object-types.ts'
import { WaitingCalls } from './waiting-calls.ts'

const schema = z.object({ sum: z.number().min(0).default(0), data: z.unknown().optional() })
const operations = {
  change: { input: z.number() },
  read: { input: z.number(), reads: true },
  ring: {},
  any: { input: z.unknown() },
}
type Body = (context: ChangeContext<z.output<typeof schema>>) => unknown

const caller = 'm1#1' as Address
const add: Body = ({ state }) => ++state.sum
const sum: Body = ({ state }) => state.sum
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const mailOf = (system: System) => system.import<{ send(text: unknown): void }>('file:///mail.ts').send
const rowsOf = async ({ internals: { member } }: System, prefix: string) =>
  (await member.engine.list(prefix)).entries.length
/** The argument of a call is the index of the function that its handler runs. */
const bodies: Body[] = []

function callOf(operation: string, body: Body, more: Partial<ObjectCall> = {}): ObjectCall {
  if (!bodies.includes(body)) bodies.push(body)
  return { operation, input: encode(bodies.indexOf(body)), context: { caller, signal: undefined }, ...more }
}

async function open(system: System, options: Partial<ObjectOptions> = {}, ring = add) {
  const { member, contents } = system.internals
  const run = (index: number | undefined, context: never): unknown => (bodies[index ?? -1] ?? ring)(context)
  const object = await LiveObject.open({
    system: undefined as never,
    resources: undefined as never,
    member,
    contents,
    starts: (system.runs as DurableClient).starts,
    service: defineService('box', operations, { state: schema, ...options }),
    handlers: { change: run, read: run, ring: run, any: (_: unknown, context: never) => add(context) },
    waitingCalls: new WaitingCalls(),
    id: 'id',
    path: '/box',
    owned: member.ownership.adopt('claim', await member.engine.put('claim', encode(0))),
    onEnded: () => undefined,
  })
  const calling = (operation: string) => (body: Body, more?: Partial<ObjectCall>) =>
    object.call(callOf(operation, body, more)).then(decode)
  return { object, change: calling('change'), read: calling('read') }
}

function play(run: (box: Awaited<ReturnType<typeof open>>, system: System) => Promise<void>): Promise<void> {
  return playOnHosts((world) => world.on('m1', async (system) => run(await open(system), system)), {
    members: 1,
    hosts: 1,
    sites: 1,
    modules: { 'mail.ts': () => ({ send: () => undefined }) },
  })
}

describe('a change', () => {
  it('shares a commit, and is not read before it', () =>
    play(async ({ object, change, read }) => {
      const changes = Promise.all(range(100).map(() => change(add)))
      assert.equal(await read(sum), 0)
      assert.deepEqual(await changes, range(101).slice(1))
      assert.deepEqual([await read(sum), object.count, object.isIdle], [100, 2, true])
      await assert.rejects(read(add), { code: 'handler-failed' })
    }))

  const failures: readonly (readonly [code: string, message: RegExp, body: Body])[] = [
    ['handler-failed', /declined/, () => assert.fail('declined')],
    ['handler-failed', /no operation "rung"/, ({ setAlarm }) => setAlarm('rung', 1)],
    ['handler-failed', /delay of an alarm/, ({ setAlarm }) => setAlarm('ring', Number.NaN)],
    ['handler-failed', /type of a guard/, ({ guard }) => guard(sum as never)],
    ['state-refused', /\/box after box.change .* sum: /, ({ state }) => (state.sum = -1)],
    ['cannot-travel', /state of .*\$\.data/, ({ state }) => void (state.data = sum)],
    ['cannot-travel', /result of/, () => sum],
    ['too-large', /limit of 16777216/, ({ state }) => void (state.data = new Uint8Array(100_000_000))],
  ]
  for (const [code, message, fail] of failures)
    it(`leaves no trace when it fails with ${code}: ${message.source}`, code === 'too-large' ? slow : {}, () =>
      play(async ({ change, read }, system) => {
        await change(({ state }) => (state.data = Uint8Array.of(1)))
        const body: Body = (context) => {
          add(context)
          if (context.state.data instanceof Uint8Array) context.state.data.fill(9)
          context.start(mailOf(system), 'hi')
          context.setAlarm('ring', 1_000)
          return fail(context)
        }
        await Promise.all([change(add), assert.rejects(change(body, { key: 'k' }), { code, message }), change(add)])
        assert.deepEqual(await read(({ state }) => state), { sum: 2, data: Uint8Array.of(1) })
        assert.deepEqual(
          [await rowsOf(system, 'object/'), await countStoredRuns(system.internals.member.engine)],
          [1, 0],
        )
      }),
    )

  it('of a former owner is refused, and so is an error that saw it', () =>
    play(async ({ change, read }, system) => {
      const next = await open(system)
      const calls = [change(add), change(({ state }) => assert.equal(state.sum, 0))]
      await Promise.all(calls.map((call) => assert.rejects(call, { code: 'lease-lost', executed: 'no' })))
      await assert.rejects(read(sum), { code: 'lease-lost' })
      assert.equal(await next.change(add), 1)
    }))

  it('is refused while the lease guard has lapsed, and so is a read', (test) =>
    play(async ({ change, read }, { internals: { member } }) => {
      const lapse = test.mock.method(member.ownership, 'isHeld', () => false)
      await assert.rejects(read(sum), { code: 'lease-lost' })
      await assert.rejects(change(add), { code: 'lease-lost' })
      lapse.mock.restore()
      assert.equal(await read(sum), 0)
    }))

  it('counts once when the answer to its commit is lost', (test) =>
    play(
      async (
        { change },
        {
          internals: {
            member: { engine },
          },
        },
      ) => {
        const transact = engine.transact.bind(engine)
        test.mock.method(engine, 'transact').mock.mockImplementationOnce(async (transaction) => {
          await transact(transaction)
          throw new CardumenError('engine-failed', 'The answer was lost.', { executed: 'unknown' })
        })
        assert.deepEqual([await change(add), await change(add)], [1, 2])
      },
    ))

  it('commits the runs that it starts, one for each key', () =>
    play(async ({ change, read }, system) => {
      const [send, once] = [mailOf(system), mailOf(system).with({ key: 'once' })]
      await Promise.all(range(3).map(() => change(({ start }) => start(once, 1) + start(once, 1))))
      await Promise.all(range(3).map(() => change(({ start }) => range(50).map((each) => start(send, each)))))
      const yielding = once.with({ onConflict: 'use-existing' })
      assert.equal(await change(({ start }) => start(yielding, 2) + start(yielding, 3)), 'onceonce')
      const twice = send.with({ key: 'twice' })
      await assert.rejects(
        change(({ start }) => start(once, 2)),
        { code: 'run-exists' },
      )
      await assert.rejects(
        change(({ start }) => start(twice, 1) + start(twice, 2)),
        { code: 'run-exists' },
      )
      await assert.rejects(
        change(({ start }) => range(51).map(() => start(send, 1))),
        /at most 50/,
      )
      await assert.rejects(
        change(({ start }) => range(9).map(() => start(send, 'x'.repeat(60_000)))),
        { code: 'transaction-too-large' },
      )
      await assert.rejects(
        read(({ start }) => start(send, 1)),
        /declared with "reads"/,
      )
      assert.equal(await countStoredRuns(system.internals.member.engine), 151)
    }))

  it('is skipped on request or at its time limit, and holds up no read', () =>
    play(async ({ object, change, read }) => {
      let aborts = 0
      const hang: Body = ({ state, signal }) =>
        new Promise((resolve) => signal.addEventListener('abort', () => resolve((state.sum = ++aborts))))
      const ends = ['cancelled', 'timed-out'].map((code) => assert.rejects(change(hang), { code }))
      ends.push(
        assert.rejects(change(add, { context: { caller, signal: AbortSignal.abort() } }), { code: 'cancelled' }),
      )
      const last = change(add)
      assert.deepEqual([await read(sum), object.inspect().waiting, object.skip()], [0, 3, ['change']])
      await Promise.all(ends)
      assert.deepEqual([await last, aborts], [1, 2])
    }))

  it('keeps one file of a large state, and none after removal', () =>
    play(async ({ change }, system) => {
      for (const letter of 'aba') await change(({ state }) => void (state.data = letter.repeat(70_000)))
      await change(({ setAlarm }) => setAlarm('ring', 1e9), { key: 'k' })
      await system.internals.contents.upkeep()
      assert.equal((await system.internals.contents.files.list()).length, 1)
      assert.equal(await (await open(system)).read(({ state }) => state.data), 'a'.repeat(70_000))
      await removeObject(system.internals.member.engine, 'id')
      assert.equal(await rowsOf(system, 'object/'), 0)
    }))
})

describe('a repeated call', () => {
  it('gets the first answer, of any size, from this owner and the next', () =>
    play(async (box, system) => {
      const numbers = new CallNumbers(system.internals.member.address)
      for (const length of [1, 1_000, 70_000]) {
        const body: Body = ({ state }) => String(++state.sum).repeat(length)
        const number = numbers.take('id')
        for (const more of [{ number }, { key: `k${length}` }]) {
          const answers = await Promise.all([box.change(body, more), box.change(body, more)])
          box = await open(system)
          assert.equal(new Set([...answers, await box.change(body, more)]).size, 1)
        }
        numbers.free('id', number)
      }
      await assert.rejects(box.change(add, { key: 'k1' }), { code: 'key-reused' })
      assert.equal(await box.change(add, { number: numbers.take('id') }), 7)
      await system.sleep(100)
      assert.equal(await rowsOf(system, 'object/data/id/answer/call/'), 0)
    }))

  it('is recognised with the fields of its argument in another order, and so are its starts', () =>
    play(async ({ change }, system) => {
      const once = mailOf(system).with({ key: 'once' })
      assert.equal(await change(({ start }) => start(once, { b: 1, a: 2 }) + start(once, { a: 2, b: 1 })), 'onceonce')
      const call = (argument: object) => change(add, { key: 'k', operation: 'any', input: encode(argument) })
      assert.deepEqual([await call({ c: 1, a: 2, b: 3 }), await call({ b: 3, c: 1, a: 2 })], [1, 1])
      await assert.rejects(call({ b: 1, c: 3, a: 2 }), { code: 'key-reused' })
    }))

  it('is recognised until its key has expired', () =>
    play(async (_, system) => {
      const { change } = await open(system, { keyRetentionMs: 60_000 })
      assert.deepEqual(
        await Promise.all(range(300).map((each) => change(add, { key: `k${each}` }))),
        range(301).slice(1),
      )
      for (const key of ['later', 'last']) await system.sleep(31_000).then(() => change(add, { key }))
      await system.sleep(1_000)
      assert.deepEqual([await rowsOf(system, 'object/data/'), await change(add, { key: 'later' })], [2, 301])
    }))
})

describe('a guard', () => {
  const take: Body = ({ state, guard }) => {
    guard(state.sum > 0)
    return state.sum--
  }

  it('serves the oldest call first, and waits until the caller or the object leaves', () =>
    play(async ({ object, change, read }, system) => {
      const leaving = new AbortController()
      const seen = read(({ state, guard }) => guard(state.sum === 2))
      const left = change(take, { context: { caller, signal: leaving.signal } })
      const taken = [change(take), change(take)]
      const moved = assert.rejects(change(take), { code: 'lease-lost' })
      await system.sleep(11_000)
      leaving.abort()
      await assert.rejects(left, { code: 'cancelled' })
      await change(({ state }) => (state.sum = 2))
      assert.deepEqual([await Promise.all(taken), object.isIdle], [[2, 1], false])
      await Promise.all([seen, moved, object.close()])
    }))

  it('lets other work run while many calls test it', () =>
    play(async ({ object, change }, { internals: { member } }) => {
      const waiting = new Promise<number>((resolve) => member.clock.soon(() => resolve(object.inspect().waiting)))
      const calls = [take, add].flatMap((body) => range(50).map(() => change(body)))
      assert.ok((await waiting) > 0)
      assert.deepEqual(new Set(await Promise.all(calls)), new Set([1]))
    }))

  it('counts even if the handler catches it', () =>
    play(async ({ change }) => {
      const caught = change((context) => Promise.try(take, context).catch(() => 'caught'))
      assert.deepEqual(await Promise.all([caught, change(add)]), [1, 1])
    }))
})

describe('an alarm', () => {
  it('counts its beginning, which an orderly close takes back', () =>
    play(async ({ object, change }, system) => {
      const begun = async () => (await readObject(system.internals.member.engine, 'id'))?.alarms['ring']?.begun
      await change(({ setAlarm }) => setAlarm('ring', 1_000))
      await object.close()
      const next = await open(system, {}, () => new Promise(() => undefined))
      await system.sleep(2_000)
      assert.equal(await begun(), 1)
      await next.object.close()
      assert.deepEqual([await begun(), await rowsOf(system, 'object/alarm/')], [undefined, 1])
    }))

  it('rings no more after five crashes, until it is retried', () =>
    play(async ({ object, change }, system) => {
      const { engine } = system.internals.member
      await change(({ setAlarm }) => setAlarm('ring', 1_000))
      await object.close()
      const row = (await readObject(engine, 'id')) ?? assert.fail()
      await engine.put(objectKeyOf('id'), encodeRow({ ...row, alarms: { ring: { atMs: 0, begun: 5 } } }))
      for (const rings of [0, 1]) {
        const next = await open(system)
        await system.sleep(2_000)
        assert.equal(await next.read(sum), rings)
        await next.object.close()
        await forgetCrashes(engine, 'id')
      }
    }))

  it('survives a move, is tried again after a failure, and takes effect once', () =>
    play(async ({ object, change }, system) => {
      for (const delayMs of [1_000, 3_000]) await change(({ setAlarm }) => setAlarm('ring', delayMs))
      await object.close()
      let tries = 0
      const next = await open(system, {}, (context) => assert.ok(add(context) === 1 && ++tries > 1, 'not yet'))
      await system.sleep(3_500)
      assert.match((await readObject(system.internals.member.engine, 'id'))?.alarms['ring']?.problem ?? '', /not yet/)
      assert.deepEqual([tries, await rowsOf(system, 'object/alarm/')], [1, 1])
      await system.sleep(3_000)
      assert.deepEqual([await next.read(sum), await rowsOf(system, 'object/alarm/')], [1, 0])
      await next.change(({ setAlarm }) => setAlarm('ring', 1_000))
      await next.change(({ clearAlarm }) => clearAlarm('ring'))
      assert.equal(await rowsOf(system, 'object/alarm/'), 0)
    }))
})

describe('a hold', () => {
  it('keeps reads from missing its commit, and cannot be committed after its release', () =>
    play(async ({ object, read }, { internals: { member } }) => {
      for (const isLate of [false, true]) {
        const hold = await object.hold()
        await hold.call(callOf('change', add))
        const change = await hold.change()
        if (isLate) await hold.release()
        assert.equal((await member.engine.transact(change)).succeeded, !isLate)
        assert.deepEqual(await Promise.all([read(sum), hold.release()]), [1, undefined])
      }
    }))
})

describe('a schema', () => {
  it('opens an older state through each migration once, and leaves it alone if one fails', () =>
    play(async ({ change }, system) => {
      const tenfold = (old: { sum: number }) => ({ sum: old.sum * 10 })
      await change(add)
      for (const [broken, message] of [
        [() => assert.fail('typo'), /migration 2 threw "typo"/],
        [() => Promise.reject(new Error('late')), /migration 2 returned a promise/],
        [() => undefined, /migration 2 returned nothing/],
        [() => ({ sum: 'ten' }), /sum: /],
      ] as const)
        await assert.rejects(open(system, { migrations: [tenfold, broken] }), { code: 'state-refused', message })
      for (const count of [0, 1, 1, 3])
        assert.equal(await (await open(system, { migrations: range(count).map(() => tenfold) })).read(sum), 10 ** count)
      await assert.rejects(open(system), { code: 'state-newer' })
    }))

  it('is refused at once if it has no defaults, or could not open what it stores', () =>
    play(async (_, system) => {
      await removeObject(system.internals.member.engine, 'id')
      await assert.rejects(open(system, { state: z.object({ sum: z.number() }) }), { hint: /default/ })
      const state = z.object({ sum: z.string().default('1').transform(Number) })
      await assert.rejects(open(system, { state }), { hint: /own output/ })
    }))

  it('comes with options that are checked', () => {
    const wrong = [
      { state: {} },
      { migration: [] },
      { migrations: [1] },
      { replicated: 1 },
      { timeLimitMs: '5' },
      { keyRetentionMs: 5 },
    ]
    for (const options of wrong)
      assert.throws(() => defineService('box', {}, { state: schema, ...options } as never), { code: 'option-invalid' })
    assert.throws(() => defineService('box', { all: { stream: true } }, { state: schema }), /box.all cannot be/)
  })
})
