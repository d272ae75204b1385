/** A step's key belongs to one run, in a simulated world: `m1` serves the work, and `m2` starts and reads. */
import assert from 'node:assert/strict'
import {
  defineService,
  defineTopic,
  defineWork,
  emit,
  type RunHandle,
  type StartOptions,
  step,
  type System,
} from 'cardumen'
import { simulate, type World } from 'cardumen/simulate'
import { describe, it } from 'node:test'
import { z } from 'zod'
import type { Engine } from '../../src/platform/engine.ts'
import { updateOf } from '../../src/work/runs/state/run-transactions.ts'
import { purgeRuns } from '../../src/work/runs/end/retention.ts'
import { existingRun, readRun } from '../../src/work/runs/state/rows.ts'
import { isThorough, slow } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

type Director = (world: World, system: System, engine: Engine) => Promise<void>

async function inWorld(director: Director): Promise<void> {
  await simulate({ members: 2, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
    world.on('m2', (system) => director(world, system, system.internals.member.engine)),
  )
}

function play(name: string, director: Director): void {
  it(name, () => inWorld(director))
}

const keyOfStep = (name: string): Promise<string> => step(name, ({ key }) => key)
const offsetsOf = (items: AsyncIterable<{ readonly offset: number }>): Promise<number[]> =>
  Array.fromAsync(items, ({ offset }) => offset)

/** `main` returns the keys of its steps in both of its generations, and those of its children's steps. */
const work = defineWork('work', {
  leaf: () => keyOfStep('leaf'),
  async main(): Promise<string[]> {
    const first = await step('talk', ({ key }) => {
      for (const word of ['one', 'two']) emit(word)
      step.log('talked')
      return key
    })
    return await step.continueAs(work.rest, [first, await step.call('child', work.leaf)])
  },
  rest: async (keys: string[]): Promise<string[]> => [
    ...keys,
    await step('talk', ({ key }) => (emit('three'), key)),
    await step.call('child', work.leaf),
  ],
})

describe('the runs of one key', () => {
  const starts = {
    default: {},
    replace: { replace: 'ended' },
    message: { message: { name: 'item' } },
    brief: { retentionMs: 0 },
    short: { retentionMs: 15_000 },
    briefReplace: { retentionMs: 0, replace: ['ended', 'pending'] },
  } satisfies Record<string, StartOptions>
  const routes = ['direct', 'queue', 'burst', 'fork'] as const
  const command = fc.record({
    start: fc.constantFrom(...(Object.keys(starts) as (keyof typeof starts)[])),
    route: fc.constantFrom(...routes),
    after: fc.constantFrom('nothing', 'nothing', 'sweep', 'purge'),
  })

  it('share no step key, child or offset, unless default options meet a key that is forgotten', slow, async (t) => {
    t.mock.method(console, 'log', () => undefined)
    const seen = { reused: 0 }
    const property = fc.property(fc.array(command, { minLength: 3, maxLength: 6 }), (commands) =>
      inWorld(async (world, system, engine) => {
        await world.on('m1', (other) => other.serve(work))
        const { main, leaf } = system.open(work)
        const earlier: { keys: string[]; events: number[]; lines: number[] }[] = []
        let hadShortKeys = false
        for (const [index, { start, route, after }] of commands.entries()) {
          const options: StartOptions = { ...starts[start], ...(route !== 'direct' && { queue: '/queues/q' }) }
          const isFork = route === 'fork' && options.replace === undefined && options.message === undefined
          const isShort = start === 'default' && (await readRun(engine, 'k')) === undefined
          if (isShort && hadShortKeys) continue
          hadShortKeys ||= isShort

          let starting: Promise<RunHandle<string[]> & { readonly isNew: boolean }>
          if (isFork) {
            const source = await system.open(work).rest.with(options).start([])
            await source.result()
            starting = source.fork('talk', { key: 'k' })
          } else {
            const others = Array.from({ length: route === 'burst' ? 8 : 0 }, (_, other) => `${index}-${other}`)
            for (const key of others) void main.with({ ...options, key }).start()
            starting = main.with({ ...options, key: 'k' }).start()
          }
          const run = await starting.catch((error: { code: string }) => assert.equal(error.code, 'run-exists'))
          if (run?.isNew !== true) continue

          const keys = await run.result()
          const events = await Array.fromAsync(run.events())
          const own = { keys, events: events.map(({ offset }) => offset), lines: await offsetsOf(run.logs()) }
          assert.equal(new Set(keys).size, keys.length)
          if (isShort) assert.deepEqual([keys[0], own.events[0]], ['k/talk', 1])
          if (isShort && !isFork) assert.deepEqual(keys, ['k/talk', 'k/child/leaf', 'k/@2/talk', 'k/@2/child/leaf'])
          if (!isFork) {
            assert.deepEqual(
              events.map((event) => event.step),
              ['talk', 'talk', 'talk@2'],
            )
            assert.equal((await run.describe()).continued?.count, 1)
            assert.deepEqual(await offsetsOf(run.events({ after: own.events[0] })), own.events.slice(1))
            assert.deepEqual(await offsetsOf(run.logs({ step: 'talk' })), own.lines)
          }
          for (const other of earlier) {
            seen.reused++
            assert.deepEqual(
              keys.filter((key) => other.keys.includes(key)),
              [],
            )
            for (const offset of other.events)
              await assert.rejects(offsetsOf(run.events({ after: offset })), { code: 'option-invalid' })
            for (const offset of other.lines)
              await assert.rejects(offsetsOf(run.logs({ after: offset })), { code: 'option-invalid' })
          }
          earlier.push(own)

          if (after === 'purge') await purgeRuns(engine, [await existingRun(engine, 'k')])
          if (after === 'sweep') await world.sleep(40_000)
        }
        assert.match(await leaf(), /^[^/]+\/leaf$/)
      }),
    )
    await fc.assert(property, { numRuns: isThorough ? 12 : 6 })
    assert.ok(seen.reused > 20, JSON.stringify(seen))
  })

  play('in one burst differ only where a key was used', async (_, system) => {
    await system.serve(work)
    const { leaf } = system.open(work)
    const used = await leaf.with({ key: '3', retentionMs: 0 })()
    const keys = Array.from({ length: 10 }, (_, index) => String(index))
    const results = await Promise.all(keys.map((key) => leaf.with({ key, queue: '/queues/q' })()))
    assert.deepEqual(
      results.filter((key) => key !== `${key[0]}/leaf`),
      [results[3]],
    )
    assert.notEqual(results[3], used)
  })

  play('that begin again for an unread message have new keys each time', async (world, system) => {
    const keys: string[] = []
    const cart = defineWork('cart', {
      async main() {
        await step.receive('item', z.unknown())
        await step('book', ({ key }) => world.sleep(1_000).then(() => keys.push(key)))
      },
    })
    await system.serve(cart)
    const main = system.open(cart).main.with({ key: 'k', message: { name: 'item' } })
    for (let round = 0; round < 2; round++) await Promise.all([main(), main()])
    assert.equal(new Set(keys).size, 4)
  })

  play('keep their keys when they are retried, and so does a child that was removed meanwhile', async (_, system) => {
    const keys: string[] = []
    const shop = defineWork('shop', {
      child: () =>
        step('charge', ({ key }) => {
          emit('charging')
          if (keys.push(key) === 1) throw new Error('Declined.')
        }),
      async parent(): Promise<void> {
        await step.call('pay', shop.child)
      },
    })
    await system.serve(shop)
    const run = await system.open(shop).parent.with({ key: 'k', retentionMs: 0 }).start()
    await assert.rejects(run.result())
    const child = system.runs.get((await run.describe()).steps[0]?.child ?? '')
    const offsets = await offsetsOf(child.events())
    await run.retry()
    await run.result()
    assert.deepEqual(keys, [`${child.key}/charge`, `${child.key}/charge`])
    await assert.rejects(offsetsOf(child.events({ after: offsets[0] })), { code: 'option-invalid' })
  })

  play('tell readers to drop the events of a failed attempt of a job', async (_, system) => {
    const chat = defineWork('chat', {
      main() {
        emit('hello')
        if (step.run.attempt === 1) throw new Error('Hung up.')
      },
    })
    await system.serve(chat)
    const run = await system
      .open(chat)
      .main.with({ key: 'k', replace: 'ended', queue: '/queues/q', attempts: 2 })
      .start()
    const told = await Array.fromAsync(run.events(), (event) => `${event.kind} ${event.step}`)
    assert.deepEqual(told, ['event ', 'drop ', 'event '])
  })
})

play('a run with an older row keeps its short step keys', async (_, system, engine) => {
  const run = await system.open(work).leaf.with({ key: 'k', replace: 'ended' }).start()
  await engine.transact(updateOf(await existingRun(engine, 'k'), { hasSteps: true, hasShortKeys: true }))
  await system.serve(work)
  assert.equal(await run.result(), 'k/leaf')
})

describe('the key of a step', () => {
  const Ledger = defineService(
    'ledger',
    { add: { output: z.number() } },
    { state: z.object({ sum: z.number().default(0) }) },
  )
  const Notes = defineTopic('notes', z.string())

  play('is accepted wherever a key is', async (_, system) => {
    const lengths: number[] = []
    const caller = defineWork('caller', {
      inbox: () => step.receive('note', z.unknown()),
      async main(name: string) {
        for (const use of ['start', 'queue', 'message', 'fork', 'others'])
          await step(name, async ({ key }) => {
            lengths.push(key.length)
            const { leaf } = system.open(work)
            if (use === 'start') return await leaf.with({ key })()
            if (use === 'queue') return await leaf.with({ key, queue: '/queues/q' })()
            if (use === 'message')
              return await system.open(caller).inbox.with({ key, message: { name: 'note', key } })()
            const source = await leaf.with({ debounce: { key, periodMs: 1 } }).start()
            await source.result()
            if (use === 'fork') return await (await source.fork('leaf', { key })).result()
            await leaf.with({ throttle: { key, periodMs: 1 } })()
            await system.publish(Notes, 'note', { key, id: key })
            return await system.open(Ledger, '/ledger').add(undefined, { key })
          })
        return await step.call(name, work.leaf)
      },
    })
    await Promise.all([
      system.serve(work),
      system.serve(caller),
      system.serve(Ledger, { add: (_, { state }) => ++state.sum }),
    ])
    for (const name of ['a/b #1 @2 100%', 'ñ'.repeat(256)])
      await system.open(caller).main.with({ key: 'a b#@', replace: 'ended' })(name)
    assert.equal(Math.max(...lengths), 255)
  })

  play(
    'of a child is refused to other starts, and a parent adopts no run that it has not started',
    async (_, system) => {
      const family = defineWork('family', {
        parent: () => step.with({ delayMs: 60_000 }).start('child', work.leaf),
        caller: () => step.call('child', work.leaf),
      })
      await Promise.all([system.serve(work), system.serve(family)])
      const { leaf } = system.open(work)
      const key = await system.open(family).parent.with({ key: 'a' })()
      for (const options of [{}, { replace: 'pending' }, { message: { name: 'note' } }] as const)
        await assert.rejects(leaf.with({ key, ...options }).start(), {
          code: 'run-exists',
          message: /child of the run "a"/,
        })
      await leaf.with({ key: 'b/child' })()
      await assert.rejects(system.open(family).caller.with({ key: 'b' })(), /cannot start "b\/child"/)
    },
  )
})
