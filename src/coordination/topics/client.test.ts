/** What publishers and consumers see, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { slow } from '../../../test/support/effort.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../system/system.ts'
import { listTopics } from './client.ts'
import { openMax } from './cursor.ts'
import { defineTopic, type ReadTopicOptions, type SubscribeOptions, type Topic } from './interface.ts'

const Orders = defineTopic('orders', z.number())
const as = 'billing'
const play = (run: (system: System) => Promise<void>) =>
  playOnHosts((world) => world.on('m1', run), { members: 1, hosts: 1, sites: 1 })
const upTo = (length: number): number[] => Array.from({ length }, (_, index) => index)
const publish = (system: System, numbers: readonly number[], key?: string) =>
  Promise.all(numbers.map((number) => system.publish(Orders, number, { key })))
const described = async (system: System, expected: object) =>
  assert.partialDeepStrictEqual(await system.subscription(Orders, as).describe(), expected)
const keysOf = async (system: System, prefix: string) =>
  (await system.internals.member.engine.list(prefix)).entries.map(({ key }) => key)

const problemOf = async (system: System) => (await system.subscription(Orders, as).describe()).problem ?? ''
const failedOf = (system: System) => Array.fromAsync(system.subscription(Orders, as).failed())
const Anything = defineTopic('orders', z.unknown())
/** Numbers as texts, which the schema of `Orders` refuses. */
const publishTexts = (system: System, length: number, topic = Anything) =>
  Promise.all(upTo(length).map((number) => system.publish(topic, `${number}`, { key: 'ana' })))

function warningsOf(system: System): string[] {
  const warnings: string[] = []
  system.internals.member.notices.add((text) => warnings.push(text))
  return warnings
}

/** Acknowledges all that comes within some virtual time. */
function read(
  system: System,
  options: Partial<SubscribeOptions> = {},
  forMs = 2_000,
  topic: Topic = Orders,
): Promise<unknown[]> {
  const stopper = new AbortController()
  system.clock.after(forMs, () => stopper.abort())
  return Array.fromAsync(system.subscribe(topic, { as, signal: stopper.signal, ...options }))
}

/** Like `read`, without a subscription. */
function tail(system: System, options: ReadTopicOptions): Promise<number[]> {
  const stopper = new AbortController()
  system.clock.after(2_000, () => stopper.abort())
  return Array.fromAsync(system.readTopic(Orders, { signal: stopper.signal, ...options }), ({ value }) => value)
}

describe('a topic', () => {
  it('gives each subscription every message once, and drops repeated ids', () =>
    play(async (system) => {
      await Promise.all(upTo(300).map((number) => system.publish(Orders, number, { id: `${number % 150}` })))
      assert.deepEqual(await read(system), upTo(150))
      await Promise.all([7, 8].map((number) => system.publish(Orders, number, { id: 'twice' })))
      assert.deepEqual(await read(system), [7])
      assert.deepEqual(await read(system, { as: 'mail' }), [...upTo(150), 7])
    }))

  it('keeps the order with an asynchronous schema, and transforms a message once', () =>
    play(async (system) => {
      const isEven = (ms: number) => system.sleep(ms).then(() => ms % 2 === 0)
      const Texts = defineTopic('texts', z.number().refine(isEven).transform(String))
      await Promise.all([
        system.publish(Texts, 50),
        assert.rejects(system.publish(Texts, 3), { code: 'input-refused' }),
        system.publish(Texts, 2),
      ])
      assert.deepEqual(await read(system, {}, 2_000, Texts), ['50', '2'])
    }))

  it('refuses bad messages and options, and stores nothing', () =>
    play(async (system) => {
      const refusals = [
        ['input-refused', () => system.publish(Orders, 'one' as never)],
        ['too-large', () => system.publish(defineTopic('texts', z.string()), 'x'.repeat(300_000))],
        ['name-invalid', () => system.publish(Orders, 1, { key: '' })],
        ['cancelled', () => system.publish(Orders, 1, { signal: AbortSignal.abort() })],
        ['option-invalid', () => system.publish(Orders, 1, { group: 'a' } as never)],
        ['option-invalid', () => system.publish('orders' as never, 1)],
        ['option-invalid', () => system.subscribe(Orders, undefined as never)],
        ['name-invalid', () => system.subscribe(Orders, { as: 'a/b' })],
        ['option-invalid', () => system.subscribe(Orders, { as, attempts: 0 })],
        ['option-invalid', () => system.subscribe(Orders, { as, timeLimitMs: 5 })],
        ['option-invalid', () => system.subscribe(Orders, { as, fromMs: Number.NaN })],
        ['option-invalid', () => system.subscribe(Orders, { as, onExpired: 1 as never })],
        ['option-invalid', () => system.subscribe(Orders, { as }).extend(5)],
        ['option-invalid', () => system.readTopic(Orders, { after: -1 })],
        ['option-invalid', () => system.readTopic(Orders, { from: 1 } as never)],
        ['option-invalid', () => defineTopic('orders', {} as never)],
        ['option-invalid', () => defineTopic('orders', z.number(), { retentionMs: -1 })],
        ['subscription-unknown', () => system.subscription(Orders, as).pause()],
      ] as const
      for (const [code, act] of refusals)
        await assert.rejects(Promise.resolve().then<unknown>(act), { code, executed: 'no' })
      assert.deepEqual(await keysOf(system, 'topic/'), [])
    }))

  it('follows its capability, and ends a loop whose capability is revoked', () =>
    play(async (system) => {
      await publish(system, [1])
      const { capability } = await system.directory.lookup('/topics/orders')
      const branch = capability.restrict({ rights: 'read' })
      const [Reading, Writing] = [Orders.at(branch), Orders.at(capability.restrict({ rights: 'create' }))]
      await system.publish(Writing, 2)
      assert.deepEqual(await read(system, {}, 2_000, Reading), [1, 2])
      await assert.rejects(system.publish(Reading, 3), { code: 'right-missing' })
      await assert.rejects(read(system, {}, 2_000, Writing), { code: 'right-missing' })
      await assert.rejects(system.subscription(Reading, as).remove(), { code: 'right-missing' })
      const ended = assert.rejects(read(system, {}, 20_000, Reading), { code: 'capability-revoked' })
      await system.sleep(500)
      await system.revoke(capability, { branch })
      await ended
    }))

  for (const retentionMs of [undefined, 7 * 86_400_000])
    it(`${retentionMs ? 'drops' : 'keeps'} old messages that are not acknowledged, ${retentionMs ? 'with' : 'without'} a retention`, () =>
      play(async (system) => {
        const { clock } = system.internals.member
        const sweep = async (): Promise<number> => {
          await system.sleep(11_000)
          await publish(system, [0])
          await system.sleep(1_000)
          return (await Array.fromAsync(listTopics(system.internals.member)))[0]?.kept ?? 0
        }
        await system.publish(defineTopic('orders', z.number(), { retentionMs }), 1)
        await read(system, { as: 'late' })
        await publishTexts(system, 200)
        await publish(system, [2])
        await read(system)
        const wallMs = clock.wallMs.bind(clock)
        it.mock.method(clock, 'wallMs', () => wallMs() + 8 * 86_400_000)
        assert.equal(await sweep(), retentionMs ? 1 : 202)
        if (retentionMs !== undefined) return
        assert.equal((await read(system, { as: 'late' }, 2_000, Anything)).length, 202)
        assert.equal(await sweep(), 203)
        assert.equal((await failedOf(system)).length, 200)
        await system.subscription(Orders, as).cancel('all')
        assert.equal(await sweep(), 3)
      }))

  it('removes expired messages and their ids, and all rows when it is destroyed', () =>
    play(async (system) => {
      const Brief = defineTopic('orders', z.number(), { retentionMs: 5_000 })
      const warnings = warningsOf(system)
      await read(system)
      for (const number of upTo(40)) await system.publish(Brief, number, { id: `${number}` })
      await system.sleep(11_000)
      await publish(system, [40])
      await system.sleep(1_000)
      assert.match(await problemOf(system), /40 messages expired/)
      assert.deepEqual(await read(system), [40])
      await described(system, { expired: 40, waiting: 0 })
      assert.equal(await problemOf(system), '')
      // One is from the publisher that removed them, and one from the consumer.
      assert.deepEqual(
        warnings.map((text) => /"billing" of .topics.orders: 40 messages expired/.test(text)),
        [true, true],
      )
      assert.equal((await keysOf(system, 'topic/')).length, 3)
      await system.standard('/topics/orders').destroy()
      assert.deepEqual(await keysOf(system, 'topic/'), [])
      await system.directory.remove('/topics/orders')
      await publish(system, [41])
      assert.deepEqual(await read(system), [41])
    }))

  it('can be destroyed beside a publisher, which then fails and leaves no rows', () =>
    play(async (system) => {
      await publish(system, [0])
      const keepPublishing = async (): Promise<void> => {
        for (const number of upTo(1_000)) await publish(system, [number])
      }
      await Promise.all([
        assert.rejects(keepPublishing, { code: 'object-unknown', executed: 'no' }),
        system.standard('/topics/orders').destroy(),
      ])
      assert.deepEqual(await keysOf(system, 'topic/'), [])
    }))

  it('sets aside the messages of missing and damaged rows, and delivers them once they are restored', () =>
    play(async (system) => {
      const { engine } = system.internals.member
      for (const number of upTo(4)) await publish(system, [2 * number, 2 * number + 1])
      const [missing, , damaged] = (await engine.list('topic/log/')).entries
      assert.ok(missing !== undefined && damaged !== undefined)
      await engine.delete(missing.key)
      await engine.put(damaged.key, Uint8Array.of(0xc1))
      assert.deepEqual(await read(system), [2, 3, 6, 7])
      assert.deepEqual(
        (await failedOf(system)).map(({ value, reason }) => value ?? reason),
        [1, 2, 5, 6].map((number) => `Message ${number} of orders is damaged or missing.`),
      )
      assert.deepEqual(await tail(system, { after: 0 }), [2, 3, 6, 7])
      for (const { key, value } of [missing, damaged]) await engine.put(key, value)
      await system.subscription(Orders, as).retry('all')
      assert.deepEqual(await read(system), [0, 1, 4, 5])
    }))

  it('can be read from now or after a number, and keeps nothing of its readers', () =>
    play(async (system) => {
      await publish(system, [10, 11], 'ana')
      const fromNow = system.readTopic(Orders)
      await system.publish(Anything, 'old')
      await publish(system, [12])
      assert.partialDeepStrictEqual((await fromNow.next()).value, { number: 4, key: undefined, value: 12 })
      const waiting = fromNow.next()
      await publish(system, [13], 'bo')
      assert.partialDeepStrictEqual((await waiting).value, { number: 5, key: 'bo', value: 13 })
      assert.deepEqual(await tail(system, { after: 1 }), [11, 12, 13])
      await assert.rejects(tail(system, { after: 6 }), { code: 'option-invalid', message: /at most 5/ })
      assert.deepEqual(await keysOf(system, 'topic/subscription/'), [])
      const ended = assert.rejects(fromNow.next(), { code: 'object-unknown' })
      await system.standard('/topics/orders').destroy()
      await ended
    }))

  it('tells a reader how many messages expired before it came', () =>
    play(async (system) => {
      const Brief = defineTopic('orders', z.number(), { retentionMs: 5_000 })
      for (const number of upTo(4)) await system.publish(Brief, number)
      await system.sleep(11_000)
      await publish(system, [4])
      await system.sleep(1_000)
      const counts: number[] = []
      for (const after of [0, 1])
        assert.deepEqual(await tail(system, { after, onExpired: (count) => counts.push(count) }), [4])
      assert.deepEqual(counts, [3])
    }))

  it('lets every member publish beside others that never rest', slow, () =>
    playOnHosts(async (world) => {
      const counts = await Promise.all(
        world.names.map((name) =>
          world.on(name, async (system) => {
            let count = 0
            while (world.nowMs < 8_000) await system.publish(Orders, count++, { timeoutMs: 3_000 })
            return count
          }),
        ),
      )
      assert.ok(Math.min(...counts) > Math.max(...counts) / 10, counts.join())
    }),
  )
})

describe('a subscription', () => {
  it('delivers a message again after break, then sets it aside, and its key continues', () =>
    play(async (system) => {
      await publish(system, upTo(4), 'ana')
      const seen = []
      for (const _ of upTo(2))
        for await (const number of system.subscribe(Orders, { as, attempts: 2 })) {
          seen.push(number)
          if (number === 2) break
        }
      assert.deepEqual([...seen, ...(await read(system))], [0, 1, 2, 2, 3])
      const billing = system.subscription(Orders, as)
      assert.partialDeepStrictEqual(await Array.fromAsync(billing.failed()), [
        { number: 3, key: 'ana', value: 2, attempts: 2 },
      ])
      assert.deepEqual([await billing.retry(1), await billing.retry(3)], [0, 1])
      assert.deepEqual(await read(system), [2])
    }))

  it('sets aside a message that its schema refuses, warns, and goes on', () =>
    play(async (system) => {
      const warnings = warningsOf(system)
      await system.publish(Anything, 'old', { key: 'ana' })
      await publish(system, [1], 'ana')
      assert.deepEqual(await read(system), [1])
      assert.match((await failedOf(system))[0]?.reason ?? '', /message 1.*does not match its schema/)
      assert.match(warnings.join(), /set a message aside.*does not match its schema/)
      assert.equal(await system.subscription(Orders, as).cancel('all'), 1)
      await described(system, { waiting: 0, failed: 0 })
    }))

  for (const [length, options] of [
    [300, {}],
    [2 * openMax + 500, slow],
  ] as const)
    it(`goes on behind ${length} failed messages, and lists, retries and cancels them`, options, () =>
      play(async (system) => {
        const billing = system.subscription(Orders, as)
        await publishTexts(system, length)
        await publish(system, [-1])
        assert.deepEqual(await read(system), [-1])
        assert.deepEqual(
          (await failedOf(system)).map(({ value }) => value),
          upTo(length).map(String),
        )
        assert.deepEqual([await billing.cancel(1), await billing.cancel(1), await billing.retry(2)], [1, 0, 1])
        assert.deepEqual(await read(system, {}, 2_000, Anything), ['1'])
        assert.equal(await billing.retry('all'), length - 2)
        await described(system, { waiting: length - 2, failed: 0 })
        assert.deepEqual(await read(system, {}, 2_000, Anything), upTo(length).slice(2).map(String))
        for (const forget of [() => billing.replay(0), () => billing.remove()]) {
          await billing.replay(0)
          await read(system)
          await forget()
          assert.deepEqual(await keysOf(system, 'topic/failed/'), [])
        }
        await read(system)
        assert.equal(await billing.cancel('all'), length)
        await described(system, { waiting: 0, failed: 0, expired: 0 })
        assert.deepEqual(await keysOf(system, 'topic/failed/'), [])
      }),
    )

  it('tells its consumer once of failed messages that expire', () =>
    play(async (system) => {
      await publishTexts(system, 200, defineTopic('orders', z.unknown(), { retentionMs: 5_000 }))
      let expired = 0
      for (const forMs of [25_000, 2_000]) await read(system, { onExpired: (count) => (expired += count) }, forMs)
      assert.equal(expired, 200)
      await described(system, { failed: 0, expired: 200 })
      assert.deepEqual(await keysOf(system, 'topic/failed/'), [])
    }))

  it('leaves a message with a consumer that asks for more time', () =>
    play(async (system) => {
      await publish(system, [1, 2], 'ana')
      const loop = system.subscribe(Orders, { as, timeLimitMs: 1_000 })
      assert.equal(await loop.extend(), false)
      await loop.next()
      const other = read(system, {}, 6_000)
      for (const timeLimitMs of [undefined, undefined, 5_000]) {
        await system.sleep(700)
        assert.equal(await loop.extend(timeLimitMs), true)
      }
      assert.deepEqual(await other, [])
      assert.deepEqual(await read(system, {}, 7_000), [1, 2])
      assert.equal(await loop.extend(), false)
    }))

  it('says why it stands still, until the cause has passed', () =>
    play(async (system) => {
      const billing = system.subscription(Orders, as)
      await read(system)
      await publish(system, [1, 2], 'ana')
      assert.equal(await problemOf(system), '')
      await system.sleep(6_000)
      assert.match(await problemOf(system), /No consumer/)
      await billing.pause()
      assert.match(await problemOf(system), /paused/)
      await billing.resume()
      const loop = system.subscribe(Orders, { as, timeLimitMs: 1_000 })
      await loop.next()
      await system.sleep(1_500)
      assert.match(await problemOf(system), /message 1 for longer than its time limit/)
      await loop.return()
      assert.match(await problemOf(system), /Message 1 was not acknowledged in attempt 1/)
      await read(system)
      assert.equal(await problemOf(system), '')
    }))

  it('loses only one key, for the time limit, to a consumer that never acknowledges', () =>
    play(async (system) => {
      await Promise.all(['a', 'b', 'c', 'b', 'd'].map((key, number) => system.publish(Orders, number, { key })))
      const stuck = system.subscribe(Orders, { as, timeLimitMs: 5_000 })
      assert.deepEqual([(await stuck.next()).value, (await stuck.next()).value], [0, 1])
      assert.deepEqual(new Set(await read(system)), new Set([2, 4]))
      assert.deepEqual(await read(system, { as: 'mail' }, 500), upTo(5))
      assert.deepEqual(await read(system, {}, 5_000), [1, 3])
    }))

  it('passes the backlog of a stuck key with a small row, and later delivers it in order', slow, () =>
    play(async (system) => {
      const backlog = upTo(3 * openMax)
      await publish(system, backlog, 'ana')
      await publish(system, [-1], 'bo')
      const stuck = system.subscribe(Orders, { as })
      await stuck.next()
      assert.deepEqual(await read(system, {}, 6_000), [-1])
      await described(system, { running: 1, waiting: backlog.length - 1 })
      assert.match(await problemOf(system), /wait for message 1, which has their key/)
      const [row] = (await system.internals.member.engine.list('topic/subscription/')).entries
      assert.ok(row !== undefined && row.value.length < 1_000)
      await stuck.return()
      assert.deepEqual(await read(system), backlog)
      await described(system, { waiting: 0, expired: 0 })
    }),
  )

  it('begins or replays at a time, pauses, and can be removed', () =>
    play(async (system) => {
      const times = []
      for (const number of upTo(5)) {
        times.push(system.clock.wallMs())
        await publish(system, [2 * number, 2 * number + 1])
        await system.sleep(10)
      }
      assert.deepEqual(await read(system, { fromMs: times[4] }), [8, 9])
      const billing = system.subscription(Orders, as)
      for (const [index, fromMs] of [...times, system.clock.wallMs()].entries()) {
        await billing.replay(fromMs)
        assert.deepEqual(await read(system), upTo(10).slice(2 * index))
      }
      await billing.pause()
      await billing.replay(0)
      assert.deepEqual(await read(system), [])
      await billing.resume()
      const loop = system.subscribe(Orders, { as })
      await loop.next()
      await billing.replay(0)
      assert.equal((await loop.next()).value, 0)
      await billing.remove()
      await assert.rejects(Array.fromAsync(loop), { code: 'subscription-unknown' })
    }))

  it('sets aside a message that kills its consumers, and none of its batch', () =>
    playOnHosts(async (world) => {
      await world.on('m1', (system) => publish(system, upTo(7), 'ana'))
      for (const name of ['m2', 'm3']) {
        await world.on(name, async (system) => {
          const loop = system.subscribe(Orders, { as, attempts: 1, timeLimitMs: Infinity })
          while ((await loop.next()).value !== 4);
        })
        world.crash(name)
      }
      await world.on('m1', async (system) => {
        assert.deepEqual(await read(system, {}, 15_000), [5, 6])
        await described(system, { failed: 1 })
      })
    }))
})
