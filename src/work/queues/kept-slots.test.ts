/** Jobs that keep their slots or their places, in a simulated world. m4 only adds jobs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import { prefixes } from '../../run-store/keyed-runs/run-key-layout.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import { RetryAfterError } from '../replay/values/retry-errors.ts'
import type { QueueOptions, RunHandle, StartOptions } from '../run-types.ts'
import { longestBackoffOf, sampledQueues, surveyQueues } from './inspect.ts'

const path = '/queues/sync'
type Calling = keyof typeof childOptions
const childOptions = {
  'calls by key': { queue: path, key: 'invoice' },
  'calls a shared child': { queue: path, key: 'invoice', onConflict: 'use-existing' },
  'calls a parent': { queue: path },
  'calls a parent outside the queue': {},
  'calls a shared parent outside the queue': { key: 'invoice', onConflict: 'use-existing' },
} as const
type Shape = 'sleeps' | 'lingers' | 'fails once' | 'repeats a step' | 'postpones' | 'calls' | 'cleans up' | Calling

interface Bed {
  readonly world: World
  readonly system: System
  /** "+LABEL" when a job begins, and "-LABEL" at its end. */
  readonly notes: string[]
  readonly add: (label: string, shape: Shape, options?: StartOptions) => Promise<RunHandle>
}

function play(name: string, limits: QueueOptions, director: (bed: Bed) => Promise<void>): void {
  const notes: string[] = []
  const failed = new Set<string>()
  it(name, notQuick, () =>
    playOnHosts(
      (world) =>
        world.on('m4', (system) => {
          const queue = system.queue(path, { keepSlot: true, ...limits })
          const { work } = system.import<{ work: (label: string, shape: Shape) => void }>('file:///work.ts')
          const add: Bed['add'] = (label, shape, options) => work.with({ queue, ...options }).start(label, shape)
          return director({ world, system, notes, add })
        }),
      {
        program: async (system) => void (['m1', 'm2'].includes(system.name) && (await system.offerRun({ threads: 1 }))),
        modules: {
          'work.ts': ({ durableStep }) => {
            const work = async (label: string, shape: Shape): Promise<void> => {
              const step = durableStep?.() ?? assert.fail()
              await step('begin', () => void notes.push(`+${label}`))
              if (shape === 'fails once' && failed.size < failed.add(label).size) throw new Error('Not yet.')
              const failOnce = (): void => {
                if (failed.size === failed.add(label).size) return
                throw shape === 'postpones'
                  ? new RetryAfterError('Not yet.', 2_000, { usesAttempt: false })
                  : new Error('Not yet.')
              }
              if (shape === 'repeats a step' || shape === 'postpones')
                await step('push', failOnce, { attempts: 2, backoff: { initialMs: 20_000 } })
              if (shape === 'sleeps' || shape === 'lingers') await step.sleep('nap', shape === 'sleeps' ? 2_000 : 1e9)
              if (shape === 'cleans up')
                await step.sleep('nap', 1e9).finally(() =>
                  step.cleanup(async () => {
                    const cleanup = durableStep?.() ?? assert.fail()
                    await cleanup.sleep('undo', 3_000)
                    await cleanup('undone', () => void notes.push(`-${label}`))
                  }),
                )
              const call = (child: string) => step.with({ queue: path }).call(child, work, label + child, 'sleeps')
              if (shape === 'calls') await Promise.all(['1', '2'].map(call))
              if (shape in childOptions)
                await step
                  .with(childOptions[shape as Calling])
                  .call('child ñ', work, `${label}0`, shape.includes('parent') ? 'calls' : 'sleeps')
              await step('end', () => void notes.push(`-${label}`))
            }
            return { work }
          },
        },
      },
    ),
  )
}

describe('a job that keeps its slot', () => {
  play('lets no other begin while it sleeps or backs off', { concurrency: 1 }, async ({ system, notes, add }) => {
    await add('a', 'sleeps')
    await add('b', 'fails once', { attempts: 2, backoff: { initialMs: 2_000 } })
    await (await add('c', 'sleeps')).result()
    assert.equal(notes.join(' '), '+a -a +b -b +c -c')
    await system.sleep(500)
    assert.deepEqual((await system.internals.member.engine.list(prefixes.holder)).entries, [])
  })

  play('holds up only its own group, until it is cancelled', { perGroup: 1 }, async ({ notes, add }) => {
    const first = await add('a1', 'lingers', { group: 'a' })
    const second = await add('a2', 'sleeps', { group: 'a' })
    await (await add('b', 'sleeps', { group: 'b' })).result()
    assert.deepEqual(notes.toSorted(), ['+a1', '+b', '-b'])
    await first.cancel()
    await second.result()
  })

  for (const loses of [false, true])
    play(
      `keeps it for its cleanup${loses ? ' after the death of a worker' : ''}`,
      { concurrency: 1 },
      async ({ world, notes, add }) => {
        const first = await add('a', 'cleans up')
        const next = await add('b', 'sleeps')
        await world.sleep(2_000)
        await first.cancel()
        await world.sleep(500)
        if (loses) world.crash('m1')
        await next.result()
        assert.deepEqual(notes, ['+a', '-a', '+b', '-b'])
      },
    )

  play(
    'shares it with its children, also after the death of a worker',
    { concurrency: 1 },
    async ({ world, notes, add }) => {
      await add('a', 'calls')
      const last = await add('b', 'sleeps')
      await world.sleep(1_900)
      world.crash('m1')
      await last.result()
      assert.deepEqual(notes.slice(-3), ['-a', '+b', '-b'])
    },
  )

  const keys = ['pedido-ñ', 'order 7', 'acme%2Deu', 'site/docs', 'o'.repeat(255), 'ñ'.repeat(300)]
  for (const [index, key] of keys.entries()) {
    const shape = (['calls', ...Object.keys(childOptions)] as Shape[])[index] ?? 'calls'
    play(`shares it if it ${shape}, under the key ${key.slice(0, 9)}`, { concurrency: 1 }, async ({ notes, add }) => {
      await add('a', shape, { key })
      await (await add('b', 'sleeps')).result()
      assert.deepEqual(notes.slice(-3), ['-a', '+b', '-b'])
    })
  }

  play('does not share it with a job whose key continues its own', { concurrency: 1 }, async ({ notes, add }) => {
    await add('a', 'sleeps', { key: 'site/docs' })
    await (await add('b', 'sleeps', { key: 'site/docs/intro' })).result()
    assert.equal(notes.join(' '), '+a -a +b -b')
  })

  play('shares it with a shared child that was already queued', { concurrency: 1 }, async ({ system, notes, add }) => {
    await system.queue(path).pause()
    await add('a', 'calls a shared child')
    const next = await add('b', 'sleeps')
    await add('a0', 'sleeps', { key: 'invoice' })
    await system.queue(path).resume()
    await next.result()
    assert.equal(notes.join(' '), '+a +a0 -a0 -a +b -b')
  })

  for (const others of [0, 10])
    play(`shares it with children in older rows, beside ${others} queues`, { concurrency: 1 }, async (bed) => {
      const { system, notes, add } = bed
      for (let index = 0; index < others; index++) await system.queue(`/queues/${index}`, { concurrency: 1 }).describe()
      const { engine } = system.internals.member
      const queue = system.queue(path, { concurrency: 1, keepSlot: true, rate: { calls: 1, perMs: 60_000 } })
      await queue.describe()
      const parent = await add('a', 'calls', { key: 'pedido-ñ' })
      await system.sleep(5_000)
      const children = await engine.runs.find({ states: ['ready'] }, { by: 'key', runsMax: 9 })
      assert.equal(children.length, 2)
      for (const { key, version, facts, details } of children) {
        const put = { facts: { ...facts, lender: undefined }, details }
        assert((await engine.transact({ then: [], runs: [{ key, ifVersion: version, put }] })).succeeded)
      }
      await system.queue(path, { rate: null }).describe()
      await parent.result()
      assert.equal(notes.at(-1), '-a')
    })

  play('gives it up when the option is taken away', { concurrency: 1 }, async ({ system, notes, add }) => {
    await add('a', 'lingers')
    const next = await add('b', 'sleeps')
    await system.sleep(3_000)
    assert.deepEqual(notes, ['+a'])
    system.queue(path, { keepSlot: null })
    await next.result()
  })

  play('does not block children that were ready before the option was set', {}, async ({ system, notes, add }) => {
    const queue = system.queue(path, { concurrency: 1, keepSlot: false, rate: { calls: 1, perMs: 3_000 } })
    await queue.describe()
    const parent = await add('a', 'calls')
    await system.sleep(2_000)
    await system.queue(path, { rate: null, keepSlot: true }).describe()
    await parent.result()
    assert.deepEqual(notes, ['+a', '+a1', '-a1', '+a2', '-a2', '-a'])
  })
})

describe('a job that backs off without keepSlot', () => {
  const retries = { attempts: 2, backoff: { initialMs: 2_000 } }

  play(
    'holds up a queue with a limit of 1, unlike one that sleeps',
    { concurrency: 1, keepSlot: false },
    async ({ notes, add }) => {
      const first = await add('a', 'repeats a step')
      await add('b', 'fails once', retries)
      await add('c', 'postpones')
      await add('d', 'sleeps')
      const last = await add('e', 'sleeps')
      await first.result()
      await last.result()
      assert.equal(notes.slice(0, 8).join(' '), '+a -a +b -b +c -c +d +e')
    },
  )

  play(
    'holds up only its group, is named, and goes first after runNow',
    { concurrency: 2, perGroup: 1, keepSlot: false },
    async ({ world, system, notes, add }) => {
      const { member } = system.internals
      const first = await add('a1', 'repeats a step', { group: 'a' })
      await add('b1', 'repeats a step', { group: 'b' })
      const next = await add('a2', 'sleeps', { group: 'a' })
      await (await add('c', 'sleeps', { group: 'c' })).result()
      const [queue] = await surveyQueues(member, (await sampledQueues(member.engine)).queues, 9)
      const backoff = await longestBackoffOf(member.engine, queue ?? assert.fail())
      assert.partialDeepStrictEqual(backoff, { key: first.key, group: 'a', failure: 'Not yet.' })
      await system.queue(path).pause()
      assert(await first.runNow())
      await system.queue(path).resume()
      await next.result()
      await world.until(() => notes.includes('-b1'), { withinMs: 60_000, what: 'the other backoff ends' })
      assert.equal(notes.filter((note) => note.includes('a')).join(' '), '+a1 -a1 +a2 -a2')
    },
  )

  play('frees its slot under a greater limit', { concurrency: 2, keepSlot: false }, async ({ notes, add }) => {
    await Promise.all([add('a', 'repeats a step'), add('b', 'repeats a step')])
    await (await add('c', 'sleeps')).result()
    assert.deepEqual(
      notes.filter((note) => note.startsWith('-')),
      ['-c'],
    )
  })
})

describe('a debounced or throttled run', () => {
  play('is not retried once its key has a later run', { keepSlot: false }, async ({ add }) => {
    const options = { debounce: { key: 'page', periodMs: 100 } }
    const older = await add('a', 'fails once', options)
    await assert.rejects(older.result())
    const newer = await add('b', 'fails once', options)
    await assert.rejects(newer.result())
    const reasons: string[] = []
    const retry = (run: RunHandle) => run.retry({ onUnchanged: ({ reason }) => reasons.push(reason) })
    assert.deepEqual([await retry(older), await retry(newer), reasons], [false, true, ['superseded']])
  })

  for (const kind of ['debounce', 'throttle'])
    for (const shape of ['fails once', 'sleeps', 'lingers'] as const)
      play(`is forked only with force once its ${kind} key has a later run, if it ${shape}`, {}, async (bed) => {
        const options = { [kind]: { key: 'page', periodMs: 100 } }
        const older = await bed.add('a', shape, options)
        await bed.world.sleep(5_000)
        const newer = await bed.add('b', 'sleeps', options)
        await assert.rejects(older.fork('begin'), { code: 'option-invalid', message: /newer arguments/ })
        assert.equal((await older.fork('begin', { force: true })).isNew, true)
        if (shape === 'lingers') return
        await newer.result()
        assert.equal((await newer.fork('end')).isNew, true)
      })

  for (const kind of ['debounce', 'throttle'])
    for (const queue of [path, undefined])
      play(
        `waits for the earlier run of its ${kind} key, ${queue ? 'in' : 'without'} a queue`,
        { keepSlot: false },
        async ({ world, system, notes, add }) => {
          const options = { queue, [kind]: { key: 'page', periodMs: 100 } }
          await add('a', 'repeats a step', options)
          await world.until(() => notes.includes('+a'), { withinMs: 60_000, what: 'the first run begins' })
          await (await add('b', 'sleeps', options)).cancel()
          const waiting = await add('c', 'sleeps', options)
          await system.sleep(2_000)
          assert.equal((await add('d', 'sleeps', options)).key, waiting.key)
          await waiting.result()
          assert.equal(notes.join(' '), '+a -a +d -d')
        },
      )
})
