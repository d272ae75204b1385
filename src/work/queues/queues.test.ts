/** Queues as programs use them, in a simulated world. m4 only adds jobs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { sleep } from '../../kernel/sleep.ts'
import { prefixes } from '../../run-store/keyed-runs/run-key-layout.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import type { Queue, QueueOptions, RunHandle, StartOptions } from '../run-types.ts'
import { defineWork } from '../functions/interface.ts'

const path = '/queues/mails'
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

interface Bed {
  readonly world: World
  readonly system: System
  readonly queue: Queue
  readonly begun: { label: string; member: string }[]
  /** Jobs with these labels throw. */
  readonly failing: Set<string>
  readonly add: (label: string, options?: StartOptions, ms?: number) => Promise<RunHandle>
}

function play(limits: QueueOptions, director: (bed: Bed) => Promise<void>): Promise<void> {
  const begun: Bed['begun'] = []
  const failing = new Set<string>()
  return playOnHosts(
    (world) =>
      world.on('m4', (system) => {
        const queue = system.queue(path, limits)
        const { work } = system.import<{ work: (label: string, ms: number) => void }>('file:///work.ts')
        const add: Bed['add'] = (label, options, ms = 0) => work.with({ queue, ...options }).start(label, ms)
        return director({ world, system, queue, begun, failing, add })
      }),
    {
      program: async (system) => void (system.name !== 'm4' && (await system.offerRun({ threads: 1 }))),
      modules: {
        'work.ts': ({ clock, name }) => ({
          work: async (label: string, ms = 0) => {
            begun.push({ label, member: name.slice(0, 2) })
            await sleep(clock, ms, undefined)
            if (failing.has(label)) throw new Error(`${label} fails.`)
          },
        }),
      },
    },
  )
}

const ends = async (jobs: readonly Promise<RunHandle>[]): Promise<unknown> =>
  await Promise.allSettled((await Promise.all(jobs)).map((job) => job.result()))

describe('a queue', () => {
  it('leaves places for the jobs of another queue, however many it has', slow, () =>
    play({}, async ({ world, system, begun, add }) => {
      const { work } = system.import<{ work: (label: string, ms?: number) => void }>('file:///work.ts')
      for (const name of ['m2', 'm3']) world.crash(name)
      await Promise.all(range(2_100).map((number) => add(String(number), {}, 600_000)))
      await world.until(() => begun.length >= 1_792, { withinMs: 20_000 })
      await world.sleep(3_000)
      await (await work.with({ queue: '/queues/logins' }).start('code', 0)).result({ timeoutMs: 1_000 })
      assert.equal(begun.length, 1_793)
    }),
  )

  it('gets the jobs of startMany once each', notQuick, () =>
    play({}, async ({ system, queue, begun }) => {
      const { work } = system.import<{ work: (label: string) => void }>('file:///work.ts')
      const add = (labels: string[]) => work.with({ queue }).startMany(labels, (key) => ({ key }))
      assert.deepEqual(await add(['a', 'b']), { started: 2, existing: 0 })
      assert.deepEqual(await add(['b', 'c']), { started: 1, existing: 1 })
      await Promise.all(['a', 'b', 'c'].map((key) => system.runs.get(key).result()))
      assert.deepEqual(begun.map(({ label }) => label).toSorted(), ['a', 'b', 'c'])
    }),
  )

  it('starts the jobs of several batches once each, and on each member in their order', notQuick, () =>
    play({}, async ({ queue, begun, add }) => {
      await queue.pause()
      const labels = range(540).map((n) => String(n).padStart(3, '0'))
      const jobs = labels.map((label) => add(label))
      await Promise.all(jobs)
      await queue.resume()
      await ends(jobs)
      assert.deepEqual(begun.map(({ label }) => label).toSorted(), labels)
      for (const own of Map.groupBy(begun, ({ member }) => member).values()) {
        const order = own.map(({ label }) => label)
        assert.deepEqual(order, order.toSorted())
      }
    }),
  )

  it('starts nothing while paused, then goes by delay, priority, group and age', () =>
    play({ concurrency: 1 }, async ({ system, queue, begun, add }) => {
      await queue.pause()
      const late = await add('late', { priority: 0, delayMs: 5_000 })
      await add('low', { priority: 3 })
      await Promise.all(['a1', 'a2', 'a3', 'b1', 'b2'].map((label) => add(label, { group: label[0] })))
      await add('urgent', { priority: 0 })
      await system.sleep(500)
      assert.partialDeepStrictEqual(await system.queue(path).describe(), {
        path,
        isPaused: true,
        concurrency: 1,
        ready: 7,
        waiting: 1,
        running: 0,
      })
      await queue.resume()
      await late.result()
      assert.equal(begun.map(({ label }) => label).join(' '), 'urgent a1 b1 a2 b2 a3 low late')
    }))

  it('keeps its slots when its owner dies, and repeats only the jobs of that member', slow, () =>
    play({ concurrency: 6 }, async ({ world, system, queue, begun, add }) => {
      await ends([add('first')])
      await system.sleep(1_000)
      begun.length = 0
      await Promise.all(range(20).map((n) => add(String(n), {}, 600_000)))
      await system.sleep(1_000)
      const { owner = '' } = await queue.describe()
      const lost = begun.filter(({ member }) => member === owner)
      world.crash(owner)
      await system.sleep(20_000)
      const live = begun.filter(({ member }) => member !== owner).map(({ label }) => label)
      assert.deepEqual([begun.length - lost.length, live.length, new Set(live).size], [6, 6, 6])
      assert.ok(lost.length > 0 && lost.every(({ label }) => live.includes(label)))
    }),
  )

  it('keeps its rate when its owner dies', slow, () =>
    play({ rate: { calls: 3, perMs: 30_000 } }, async ({ world, system, queue, begun, add }) => {
      const jobs = range(6).map((n) => add(String(n)))
      await ends(jobs.slice(0, 3))
      world.crash((await queue.describe()).owner ?? '')
      await system.sleep(28_000)
      assert.equal(begun.length, 3)
      await system.sleep(4_000)
      assert.equal(begun.length, 6)
    }),
  )

  it('applies new limits to the jobs that wait', slow, () =>
    play({ perGroup: 1 }, async ({ system, begun, add }) => {
      await Promise.all(range(5).map((n) => add(String(n), { group: 'a' }, 600_000)))
      for (const [limits, count] of [
        [undefined, 1],
        [{ perGroup: 3 }, 3],
        [{}, 3],
        [{ perGroup: null }, 5],
      ] as const) {
        system.queue(path, limits)
        await system.sleep(1_000)
        assert.equal(begun.length, count)
      }
    }),
  )

  it('whose every job fails comes to rest, and retries each job once when asked', slow, () =>
    play({ concurrency: 50 }, async ({ system, queue, begun, failing, add }) => {
      failing.add('bad')
      const jobs = range(150).map(() => add('bad', { attempts: 2 }))
      await ends(jobs)
      await system.sleep(5_000)
      assert.equal(begun.length, 300)
      assert.equal(await queue.retryFailed(), 150)
      await ends(jobs)
      assert.partialDeepStrictEqual(await queue.describe(), { ready: 0, running: 0, waiting: 0, failed: 150 })
      failing.clear()
      for await (const dead of queue.failed()) assert.ok(await dead.retry())
      for (const job of jobs) await (await job).result()
      assert.equal((await queue.describe()).failed, 0)
    }),
  )

  it('forgets a failed job when its retention ends', slow, () =>
    play({}, async ({ system, queue, failing, add }) => {
      failing.add('bad')
      await ends([add('bad', { retentionMs: 1_000 })])
      assert.equal((await queue.describe()).failed, 1)
      await system.sleep(30_000)
      assert.equal((await queue.describe()).failed, 0)
    }),
  )

  it('lets a capability add jobs without steering', slow, () =>
    play({}, async ({ system, queue, add }) => {
      await queue.resume()
      const { capability } = await system.directory.lookup(path)
      const [producer, reader] = [
        capability.restrict({ rights: rights.create }),
        capability.restrict({ rights: rights.read }),
      ]
      await (await add('a', { queue: system.queue(producer) })).result()
      const refused = { code: 'right-missing' }
      for (const method of ['pause', 'resume', 'retryFailed', 'describe'] as const)
        await assert.rejects(system.queue(producer)[method](), refused)
      await assert.rejects(add('b', { queue: system.queue(producer, { concurrency: 9 }) }), refused)
      await assert.rejects(add('c', { queue: system.queue(reader) }), refused)
      assert.equal((await system.queue(reader).describe()).concurrency, undefined)
    }),
  )

  it('is destroyed only when it has no jobs, and leaves no rows', slow, () =>
    play({ rate: { calls: 5, perMs: 1_000 } }, async ({ system, add }) => {
      const job = await add('a', { delayMs: 2_000 })
      await assert.rejects(system.standard(path).destroy(), { code: 'queue-not-empty' })
      await job.result()
      await system.standard(path).destroy()
      await system.sleep(1_000)
      for (const prefix of ['queues/', prefixes.queue, prefixes.starts, prefixes.line])
        assert.deepEqual((await system.internals.member.engine.list(prefix)).entries, [])
    }),
  )

  it('still runs the jobs that reach it after it was destroyed', slow, () =>
    play({}, async ({ world, system, add }) => {
      const cancelled = await add('a', { delayMs: 60_000 })
      await cancelled.cancel()
      await world.on('m2', (other) => other.standard(path).destroy())
      const late = await add('b')
      await cancelled.retry()
      for (const job of [late, cancelled]) await job.result({ timeoutMs: 30_000 })
      await system.sleep(90_000)
      for (const prefix of ['queues/', prefixes.queue, prefixes.starts, prefixes.line])
        assert.deepEqual((await system.internals.member.engine.list(prefix)).entries, [])
    }),
  )

  it('is not looked up for each start, and yet follows its name within a second', (context) =>
    play({}, async ({ world, system, add }) => {
      const addLater = () => system.sleep(1_100).then(() => add('a', { delayMs: 60_000 }))
      await addLater()
      await addLater()
      const get = context.mock.method(system.internals.member.engine, 'get')
      await addLater()
      assert.deepEqual(
        get.mock.calls.filter((call) => !call.arguments[0].startsWith('durable/module/')),
        [],
      )
      await world.on('m2', (other) => other.directory.remove(path))
      await world.on('m2', (other) => other.leader(path))
      await assert.rejects(addLater(), { code: 'wrong-kind' })
    }))

  it('has the limits that were declared last, through whichever object it is used', () =>
    play({ concurrency: 1 }, async ({ system, queue }) => {
      await queue.describe()
      for (const concurrency of [2, 1]) system.queue(path, { concurrency })
      await system.sleep(500)
      assert.equal((await queue.describe()).concurrency, 1)
      for (const concurrency of [3, 4, 5]) system.queue(path, { concurrency })
      assert.equal((await queue.describe()).concurrency, 5)
    }))

  it('changes only the limits that a declaration names, even if members declare at the same time', () =>
    play({ concurrency: 1, keepSlot: true }, async ({ world, system, queue }) => {
      await queue.describe()
      const rate = { calls: 2, perMs: 1_000 }
      const declare = (name: string, limits: QueueOptions) =>
        world.on(name, (each) => each.queue(path, limits).describe())
      await Promise.all([declare('m1', { rate }), declare('m2', { perGroup: 3 }), declare('m3', { keepSlot: false })])
      const { concurrency, perGroup, ...rest } = await system.queue(path, { concurrency: undefined }).describe()
      assert.deepEqual([concurrency, perGroup, rest.rate, rest.keepSlot], [1, 3, rate, undefined])
      const left = await system.queue(path, { concurrency: Infinity, rate: null }).describe()
      assert.deepEqual([left.concurrency, left.perGroup, left.rate], [undefined, 3, undefined])
    }))

  it('has the limits that a member has declared just before it closed', () =>
    play({ concurrency: 8 }, async ({ world, system, queue }) => {
      await queue.describe()
      for (const [name, target] of Object.entries({ m1: path, m2: '/queues/new' })) {
        await world.on(name, (script) => {
          script.queue(target, { concurrency: 2 })
          return script.close()
        })
        assert.equal((await system.queue(target).describe()).concurrency, 2)
      }
    }))

  it('is not served by a member that cannot store its limits, which it tries again', (context) =>
    play({}, async ({ world, queue }) => {
      await queue.describe()
      await world.on('m1', async (worker) => {
        const mail = defineWork('mail', { send: () => undefined })
        const refuse = () => Promise.reject(new CardumenError('disk-full', 'The disk is full.'))
        context.mock.method(worker.internals.member.notices, 'tell', () => undefined)
        const { mock } = context.mock.method(worker.internals.member.engine.runs, 'changeQueue', refuse)
        worker.queue(path, { concurrency: 2 })
        await assert.rejects(worker.serve(mail), { code: 'disk-full' })
        mock.restore()
        await worker.serve(mail)
      })
      assert.equal((await queue.describe()).concurrency, 2)
    }))

  for (const order of ['before', 'after'])
    it(`has the limits that a worker declares just ${order} it calls serve, at its first claim`, () =>
      play({}, async ({ world, system, queue }) => {
        let sent = 0
        const mail = defineWork('mail', { send: () => void sent++ })
        await Promise.all(range(8).map(() => system.open(mail).send.with({ queue }).start()))
        await world.on('m1', async (worker) => {
          // Declarations of a queue are stored in turn, so the last one takes long.
          const declare = (): void =>
            range(20).forEach((n) =>
              worker.queue(path, n < 19 ? { perGroup: n + 1 } : { rate: { calls: 2, perMs: 600_000 } }),
            )
          if (order === 'before') declare()
          const served = worker.serve(mail)
          if (order === 'after') declare()
          await served
        })
        await system.sleep(5_000)
        assert.equal(sent, 2)
      }))

  it('refuses limits that are misspelt or out of range, and a path of another kind', () =>
    play({}, async ({ system, add }) => {
      const wrong: unknown[] = [
        null,
        8,
        { concurency: 1 },
        { concurrency: 0 },
        { perGroup: 1.5 },
        { concurrency: '8' },
        { rate: 5 },
        { rate: 0 },
        { rate: { calls: 1 } },
        { rate: { calls: 1, perMs: 1, burst: 2 } },
      ]
      for (const limits of wrong)
        assert.throws(() => system.queue(path, limits as QueueOptions), { code: 'option-invalid' })
      assert.throws(() => system.queue('queues/mails'), { code: 'option-invalid' })
      await assert.rejects(add('a', { queue: {} as Queue }), { code: 'option-invalid' })
      await system.leader('/leaders/a')
      await assert.rejects(add('a', { queue: system.queue('/leaders/a', {}) }), { code: 'wrong-kind' })
    }))
})

it('a queue counts its jobs in each state without a worker', slow, () =>
  play({}, async ({ world, queue, add }) => {
    await queue.pause()
    for (const name of ['m1', 'm2', 'm3']) world.crash(name)
    await Promise.all([...range(2_100).map((n) => add(String(n))), add('later', { delayMs: 600_000 })])
    assert.partialDeepStrictEqual(await queue.describe(), { ready: 2_100, running: 0, waiting: 1, failed: 0 })
  }),
)
