/** Retry errors, tokens, rates for groups, starts with messages, triggers, maps, forks and tags, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  defineWork,
  NonRetryableError,
  RetryAfterError,
  type RunFilter,
  type RunHandle,
  type StartOptions,
  step,
  type System,
} from 'cardumen'
import { simulate, type World } from 'cardumen/simulate'
import { z } from 'zod'
import { fc } from '../support/seeded-properties.ts'

type Director = (world: World, system: System) => Promise<void>

/** The director runs on `m2`. */
function play(name: string, director: Director): void {
  it(name, async () => {
    await simulate({ members: 2, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', (system) => director(world, system)),
    )
  })
}

const copy = (await import(
  new URL('../../src/work/replay/values/retry-errors.ts?copy', import.meta.url).href
)) as typeof import('cardumen')

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

async function rowsOf({ internals }: System, prefix: string): Promise<string[]> {
  return (await internals.member.engine.list(prefix)).entries.map(({ key }) => key)
}

async function keysOf(system: System, filter: RunFilter): Promise<string[]> {
  return (await Array.fromAsync(system.runs.list(filter))).map(({ key }) => key)
}

describe('retry errors', () => {
  class BadRequest extends NonRetryableError {}

  play('end the attempts of a step and of its job, also as a subclass, a cause or a copy', async (_, system) => {
    const errors = [
      new BadRequest('400'),
      new Error('wrapped', { cause: new NonRetryableError('400') }),
      new copy.NonRetryableError('400'),
    ]
    const seen: unknown[] = []
    const work = defineWork('work', {
      plain: (index: number) => Promise.reject(seen.push('plain') > 0 ? errors[index] : undefined),
      stepped: (index: number) =>
        step('ask', () => seen.push('body') && Promise.reject(errors[index]), { attempts: 3 }).catch((error: Error) => {
          seen.push((error.cause ?? error) instanceof NonRetryableError)
          throw error
        }),
    })
    await system.serve(work)
    for (const index of range(errors.length))
      for (const name of ['plain', 'stepped'] as const)
        await assert.rejects(system.open(work)[name].with({ queue: '/queues/q', attempts: 3 })(index), /400|wrapped/)
    assert.deepEqual(
      seen,
      errors.flatMap(() => ['plain', 'body', true]),
    )
    assert.equal(new NonRetryableError('') instanceof BadRequest, false)
  })

  play('set the pause before the next attempt, unless the time is not valid', async (world, system) => {
    const times: number[] = []
    const ask = (attempt: number): void => {
      times.push(world.nowMs)
      if (attempt < 3) throw new RetryAfterError('429', attempt === 1 ? 30_000 : Number.NaN)
    }
    const work = defineWork('work', {
      job: () => ask(step.run.attempt),
      stepped: () => step('ask', ({ attempt }) => ask(attempt), { attempts: 3 }),
    })
    await system.serve(work)
    const { job, stepped } = system.open(work)
    for (const call of [job.with({ attempts: 3 }), stepped]) {
      await call()
      const [first = 0, second = 0, third = 0] = times.splice(0)
      assert.deepEqual([Math.round((second - first) / 10_000), third - second < 5_000], [3, true])
    }
  })
})

describe('a token', () => {
  let sent: string | undefined

  async function startApproval(world: World, system: System, expiresInMs?: number): Promise<[RunHandle, string]> {
    sent = undefined
    const work = defineWork('work', {
      async approve() {
        const token = await step.createToken('link', { expiresInMs })
        await step('mail', () => void (sent = token))
        await step.sleep('nap', 5_000)
        return await step.waitForToken('answer', token, z.number())
      },
    })
    await system.serve(work)
    const run = await system.open(work).approve.with({ retentionMs: 20_000 }).start()
    await world.until(() => sent !== undefined, { withinMs: 4_000 })
    return [run, sent ?? '']
  }

  play('answers its run once, also early, is not shown, and goes with the run', async (world, system) => {
    const [run, token] = await startApproval(world, system)
    const forged = token.slice(0, -1) + (token.endsWith('A') ? 'B' : 'A')
    for (const text of [forged, token.replace('never', '1'), '', 7 as never])
      await assert.rejects(system.runs.completeToken(text, 0), { code: 'callback-unknown' })
    const uses = await Promise.allSettled([1, 2].map((value) => system.runs.completeToken(token, value)))
    assert.equal(uses.filter(({ status }) => status === 'fulfilled').length, 1)
    assert.ok(!JSON.stringify(await run.describe()).includes(token.slice(-32)))
    assert.equal(await run.result(), uses.findIndex(({ status }) => status === 'fulfilled') + 1)
    await assert.rejects(system.runs.completeToken(token, 3), { code: 'callback-used', executed: 'no' })
    await assert.rejects((await run.fork('answer')).result(), /fork it at the step that creates the token/)
    await world.sleep(50_000)
    assert.deepEqual(await rowsOf(system, 'durable/journal/'), [])
    await assert.rejects(system.runs.completeToken(token, 3), { code: 'callback-unknown' })
  })

  play('expires, which ends the wait', async (world, system) => {
    const [run, token] = await startApproval(world, system, 10_000)
    await assert.rejects(run.result(), /was not completed in time/)
    await assert.rejects(system.runs.completeToken(token), { code: 'callback-expired' })
    let message = ''
    assert.equal(await run.retry({ onUnchanged: (unchanged) => (message = unchanged.message) }), false)
    assert.match(message, /has expired\. Fork that run at "link"/)
    sent = undefined
    const fork = await run.fork('link')
    await world.until(() => sent !== undefined, { withinMs: 4_000 })
    await system.runs.completeToken(sent ?? '', 7)
    assert.equal(await fork.result(), 7)
  })

  play('stays valid after a malformed answer, early or not', async (world, system) => {
    const [run, token] = await startApproval(world, system)
    await system.runs.completeToken(token, 'queued')
    const spare = system.runs.completeToken(token, 'started', { timeoutMs: 1_000 })
    await assert.rejects(spare, { code: 'callback-used', executed: 'unknown' })
    await world.sleep(10_000)
    const { state, problem = '', refusedMessages } = await run.describe()
    assert.deepEqual([state, refusedMessages?.count], ['waiting', 2])
    assert.match(problem, /malformed message.*The answer to "answer".*number/)
    await system.runs.completeToken(token, 'almost')
    await system.runs.completeToken(token, 7)
    assert.equal(await run.result(), 7)
    const ended = await run.describe()
    assert.deepEqual([ended.problem, ended.refusedMessages?.count, ended.steps.length], [undefined, 3, 4])
  })
})

describe('the key of a message', () => {
  const work = defineWork('work', {
    async collect() {
      await step.sleep('nap', 3_000)
      const received: unknown[] = []
      const schema = z.union([z.number(), z.instanceof(Uint8Array).transform(({ length }) => length)])
      for (;;) {
        const value = await step.receive('n', schema, { timeoutMs: 5_000 }).catch(() => undefined)
        if (value === undefined) return received
        received.push(value)
      }
    },
    parse: () =>
      step.receive(
        'text',
        z.string().transform(() => assert.fail('No text is good.')),
      ),
  })
  const script = [
    ['a', 'x'],
    ['b', 'x'],
    ['c', 3],
    ['a', 'y'],
    ['a', 1],
    ['c', 3],
    ['c', 4],
    ['a', 5],
    ['b', new Uint8Array(70_000)],
  ] as const

  for (const route of ['send', 'start'])
    for (const [time, pauseMs, expected] of [
      ['before', 0, [1, 70_000, 3]],
      ['after', 3_500, [3, 1, 70_000]],
    ] as const)
      play(`is left to a correction by ${route}, ${time} the run has refused the first`, async (world, system) => {
        await system.serve(work)
        const collect = system.open(work).collect.with({ key: 'run' })
        const run = await collect.start()
        await world.sleep(pauseMs)
        for (const [key, value] of script) {
          if (route === 'send') await run.send('n', value, { key })
          else await collect.with({ message: { name: 'n', value, key } }).start()
          await world.sleep(pauseMs / 10)
        }
        assert.deepEqual(await run.result(), expected)
        const { problem, messages, refusedMessages } = await run.describe()
        assert.deepEqual([problem, messages, refusedMessages?.count], [undefined, [], 3])
      })

  play('is left to a correction that came in time, however late the run continues', async (world, system) => {
    const served = await system.serve(work)
    const run = await system.open(work).collect.start()
    await world.sleep(4_000)
    await served.close()
    for (const value of ['x', 1, 2]) await run.send('n', value, { key: 'a' })
    await world.sleep(10_000)
    await system.serve(work)
    assert.deepEqual(await run.result(), [1])
  })

  play('is left to a correction when the run moves to the key that its arguments give', async (world, system) => {
    const receive = (_: string) => step.receive('n', z.number())
    const keyed = defineWork(
      'keyed',
      { receive },
      { defaults: { functions: { receive: { fromArguments: { key: '{0}' } } } } },
    )
    const named = defineWork<{ receive: typeof receive }>('keyed')
    const run = await system.open(named).receive.start('run')
    for (const value of ['x', 'y', 1, 2]) await run.send('n', value, { key: 'a' })
    await system.serve(keyed)
    await world.sleep(2_000)
    assert.equal(await system.runs.get('run').result({ timeoutMs: 1_000 }), 1)
  })

  play('is free after its schema has thrown, and the run says what it threw', async (world, system) => {
    await system.serve(work)
    const run = await system.open(work).parse.start()
    for (const text of ['x', 'y']) await run.send('text', text, { key: 'a' })
    await world.sleep(2_000)
    const { problem = '', refusedMessages } = await run.describe()
    for (const text of [problem, refusedMessages?.lastReason ?? '']) assert.match(text, /failed: No text is good/)
    assert.equal(refusedMessages?.count, 2)
  })
})

it('malformed messages change neither what a run receives, nor which of its waits ends first', async () => {
  const work = defineWork('work', {
    async collect() {
      const receive = () => step.receive('n', z.number(), { timeoutMs: 2_500 }).catch(() => 'late')
      const first = await Promise.race([step.receive('n', z.number()), step.sleep('limit', 4_500)])
      return [first, await receive()]
    },
  })
  const script = fc.array(fc.oneof(fc.nat(9), fc.constantFrom('x', null)), { minLength: 6, maxLength: 6 })
  const property = fc.property(
    fc.array(script, { minLength: 6, maxLength: 6 }),
    fc.boolean(),
    async (scripts, isAway) => {
      await simulate({ members: 1, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
        world.on('m1', async (system) => {
          const served = await system.serve(work)
          const pairs = scripts.flatMap((values) => [
            values,
            values.map((each) => (typeof each === 'number' ? each : undefined)),
          ])
          const runs = await Promise.all(pairs.map(() => system.open(work).collect.start()))
          await system.sleep(1_000)
          if (isAway) await served.close()
          const sending = runs.map(async (run, at) => {
            const sends = (pairs[at] ?? []).map(async (value, second) => {
              await system.sleep(second * 1_000)
              if (value !== undefined) await run.send('n', value).catch(() => undefined)
            })
            await Promise.all(sends)
          })
          await Promise.all(sending)
          if (isAway) await system.serve(work)
          const results = await Promise.all(runs.map((run) => run.result()))
          for (const at of scripts.keys()) assert.deepEqual(results[2 * at], results[2 * at + 1])
        }),
      )
    },
  )
  await fc.assert(property, {
    numRuns: 3,
    endOnFailure: true,
    examples: [
      [
        [
          ['x', 1, 'x', 2, 3, 4],
          ['x', 'x', 'x', 'x', 'x', 5],
        ],
        true,
      ],
    ],
  })
})

describe('a rate for each group', () => {
  play('holds across owners, holds up no other group, and leaves no rows', async (world, system) => {
    const begun: Record<string, number[]> = {}
    const work = defineWork('work', { note: (label: string) => void (begun[label] ??= []).push(world.nowMs) })
    await world.on('m1', (other) => other.serve(work))
    const queue = system.queue('/queues/q', { ratePerGroup: { calls: 2, perMs: 60_000 } })
    const add = (group?: string): Promise<unknown> => system.open(work).note.with({ queue, group })(group ?? 'none')
    const limited = range(5).map(() => add('a'))
    await Promise.all([add('b'), add('b'), ...range(5).map(() => add())])
    assert.equal(begun.a?.length, 2)
    await system.serve(work)
    world.crash('m1')
    await Promise.all([...limited, add('b')])
    const minutes = (times: number[] = []): number[] => times.map((ms) => Math.round((ms - (times[0] ?? 0)) / 60_000))
    assert.deepEqual(
      [minutes(begun.a), minutes(begun.b)],
      [
        [0, 0, 1, 1, 2],
        [0, 0, 1],
      ],
    )
    await world.sleep(130_000)
    assert.deepEqual(await rowsOf(system, 'queue-rate/'), [])
    assert.throws(() => system.queue('/queues/q', { ratePerGroup: { calls: 0, perMs: 1 } }), /ratePerGroup.calls/)
  })
})

describe('a start with a message', () => {
  play('creates the run or reaches it, and no message is lost at its end', async (world, system) => {
    const taken = new Set<number>()
    const work = defineWork('work', {
      async take() {
        const value = await step.receive('n', z.number())
        await step('note', () => world.sleep(value % 7).then(() => void taken.add(value)))
      },
    })
    await system.serve(work)
    const sent = range(30)
    for (const value of sent) {
      await system
        .open(work)
        .take.with({ key: 'k', message: { name: 'n', value } })
        .start()
      await world.sleep((value * value) % 40)
    }
    await system.runs.get('k').result()
    assert.deepEqual([...taken], sent)
  })

  play('counts once by its key, need not be read, and can leave an ended run alone', async (_, system) => {
    let calls = 0
    const work = defineWork('work', { deaf: () => ++calls, other: () => 0 })
    const start = (options: StartOptions, name: 'deaf' | 'other' = 'deaf') =>
      system
        .open(work)
        [name].with({ key: 'k', message: { name: 'n', key: 'first' }, ...options })
        .start()
    const run = await start({})
    await assert.rejects(start({ message: { name: 'n' } }, 'other'), { code: 'run-exists' })
    await system.serve(work)
    assert.deepEqual([run.isNew, await run.result(), (await start({})).isNew], [true, 1, false])
    await assert.rejects(start({ message: { name: 'n' }, replace: 'failed' }), { code: 'run-ended' })
    await assert.rejects(start({ key: undefined }), { code: 'option-invalid' })
    assert.equal(await (await start({ message: { name: 'n' } })).result(), 2)
  })
})

describe('triggers with one key', () => {
  const cases: Record<string, readonly [StartOptions, seconds: number[], runs: string[]]> = {
    debounce: [{ debounce: { key: 'k', periodMs: 10_000 } }, [0, 4, 8, 20], ['8 at 18', '20 at 30']],
    'debounce with a longest wait': [
      { debounce: { key: 'k', periodMs: 10_000, maxWaitMs: 14_000 }, queue: '/queues/q' },
      [0, 6, 12, 18],
      ['12 at 14', '18 at 28'],
    ],
    throttle: [
      { throttle: { key: 'k', periodMs: 10_000 } },
      [0, 2, 4, 12, 40],
      ['0 at 0', '4 at 10', '12 at 20', '40 at 40'],
    ],
  }
  for (const [name, [options, seconds, expected]] of Object.entries(cases))
    play(`${name}: the last counts, also while a run executes`, async (world, system) => {
      const runs: string[] = []
      let zeroMs = 0
      const work = defineWork('work', {
        sync: (second: number) =>
          step('sync', async () => {
            runs.push(`${second} at ${2 * Math.round((world.nowMs - zeroMs) / 2_000)}`)
            return await world.sleep(5_000).then(() => second)
          }),
      })
      await system.serve(work)
      zeroMs = world.nowMs
      const sync = system.open(work).sync.with({ ...options, retentionMs: 0 })
      const results = await Promise.all(seconds.map((second) => world.sleep(second * 1_000).then(() => sync(second))))
      assert.deepEqual(runs, expected)
      assert.ok(results.every((result, index) => result >= (seconds[index] ?? 0)))
      await assert.rejects(sync.with({ key: 'k' }).start(0), /leave out "key"/)
      await world.sleep(40_000)
      assert.deepEqual(await rowsOf(system, 'durable/trigger/'), [])
    })
})

describe('step.map', () => {
  play('keeps order, bound and keys when its member dies', async (world, system) => {
    let [active, most, bodies] = [0, 0, 0]
    const work = defineWork('work', {
      all: () =>
        step.map(
          'item',
          new Set(range(20)),
          async (item, { key }, index) => {
            bodies++
            most = Math.max(most, ++active)
            await world.sleep(100 + ((item * 37) % 90))
            active--
            return `${key} ${index}`
          },
          { concurrency: 3 },
        ),
    })
    await world.on('m1', (other) => other.serve(work))
    const run = await system.open(work).all.with({ key: 'k' }).start()
    await world.until(() => bodies > 10, { withinMs: 9_000 })
    assert.equal(most, 3)
    world.crash('m1')
    await system.serve(work)
    assert.deepEqual(
      await run.result(),
      range(20).map((index) => `k/item.${index} ${index}`),
    )
    assert.ok(bodies <= 23)
  })

  play(
    'begins no item after a failure or a cancellation, and one retry repeats all that failed',
    async (world, system) => {
      const ended: unknown[] = []
      let isDown = true
      const work = defineWork('work', {
        async all() {
          const body = async (item: number): Promise<number> => {
            await world.sleep(1_000 * (item + 1))
            ended.push(item)
            return isDown && item < 2 ? assert.fail(`down ${item}`) : item
          }
          return await step.map('item', range(5), body, { concurrency: 3 })
        },
      })
      await system.serve(work)
      const run = await system.open(work).all.start()
      await assert.rejects(run.result(), /at step "item.0": down 0/)
      assert.deepEqual(ended.splice(0), [0, 1, 2])
      isDown = false
      await run.retry()
      assert.deepEqual([await run.result(), ended.splice(0)], [range(5), [0, 1, 3, 4]])
      const cancelled = await system.open(work).all.start()
      await world.sleep(500)
      await cancelled.cancel()
      await assert.rejects(cancelled.result(), { code: 'cancelled' })
      assert.deepEqual(ended, [0, 1, 2])
    },
  )

  play('refuses bad input, and more than a run can record, before any item begins', async (_, system) => {
    const body = (): never => assert.fail('begun')
    const work = defineWork('work', {
      async all() {
        const maps = [
          step.map('a', range(100_000), body),
          step.map('b', 'text', body),
          step.map('c', [1], body, { concurrency: 0 }),
          step.map('d', [], body, { attempts: 0 }),
          step.map('e', [], body),
        ]
        return await Promise.all(maps.map((map) => map.catch(({ code }: { code: string }) => code)))
      },
    })
    await system.serve(work)
    assert.deepEqual(await system.open(work).all(), ['too-large', ...range(3).map(() => 'option-invalid'), []])
  })
})

describe('step.patched', () => {
  play('keeps its answer in a long loop, and in a fork from a later step', async (world, system) => {
    const release = (isNew: boolean) =>
      defineWork('work', {
        async order() {
          await step('first', () => undefined)
          const answers = new Set<boolean>()
          for (const _ of range(40)) {
            answers.add(isNew && (await step.patched('faster')))
            await step.sleep('rest', 100)
          }
          return [...answers]
        },
      })
    const [old, next] = [release(false), release(true)]
    const served = await system.serve(old)
    const run = await system.open(old).order.start()
    await world.sleep(500)
    await served.close()
    await system.serve(next)
    assert.deepEqual(await Promise.all([run.result(), system.open(next).order()]), [[false], [true]])
    assert.deepEqual(await (await run.fork('rest')).result(), [false])
    assert.deepEqual(await (await run.fork('first')).result(), [true])
  })
})

describe('a fork', () => {
  play('has the records before its step, and leaves the old run as it is', async (_, system) => {
    let count = 0
    const child = (): number => ++count
    const work = defineWork('work', {
      child,
      async order() {
        const large = await step('large', () => 'x'.repeat(70_000 + ++count))
        const pages = await step.map('page', range(10), () => 'x'.repeat(20_000))
        const results = [large.length - 70_000, pages.length, await step.call('child', child)]
        for (const _ of range(2)) results.push(await step('ship', () => ++count))
        return results
      },
    })
    await system.serve(work)
    const run = await system
      .open(work)
      .order.with({ key: 'old', tags: ['t'] })
      .start()
    assert.deepEqual(await run.result(), [1, 10, 2, 3, 4])
    const fork = await run.fork('ship', { occurrence: 2, key: 'new' })
    assert.deepEqual(await fork.result(), [1, 10, 2, 3, 5])
    assert.deepEqual(await (await run.fork('child')).result(), [1, 10, 6, 7, 8])
    assert.deepEqual(await run.result(), [1, 10, 2, 3, 4])
    const { forkedFrom, tags } = await fork.describe()
    assert.deepEqual(
      [forkedFrom, tags, (await run.fork('ship', { occurrence: 2, key: 'new' })).isNew],
      ['old', ['t'], false],
    )
    for (const key of ['new', 'old']) await assert.rejects(run.fork('ship', { key }), { code: 'run-exists' })
    await assert.rejects(run.fork('shop'), { code: 'step-unknown' })
  })
})

describe('tags', () => {
  play('find runs, jobs and children, follow a replacement, and go with the run', async (world, system) => {
    const leaf = (): void => {}
    const work = defineWork('work', { leaf, parent: () => step.with({ tags: ['a', 'child'] }).call('down', leaf) })
    const client = system.open(work)
    const start = (key: string, options: StartOptions) =>
      client.leaf.with({ key, retentionMs: 20_000, ...options }).start()
    const many = range(10).map(String)
    await Promise.all(range(30).map((index) => start(`many-${index}`, { tags: many, queue: '/queues/q' })))
    await start('1', { tags: ['a', 'a', 'a/b'] })
    await start('2', { tags: ['a', 'old'] })
    await start('2', { tags: ['a', 'new'], replace: 'pending' })
    await system.serve(work)
    await client.parent.with({ key: '3', retentionMs: 20_000 })()
    assert.match((await keysOf(system, { tag: 'a' })).join(), /^1,2,3\/@\d+\/down$/)
    assert.deepEqual(await keysOf(system, { tag: 'a', after: '1', prefix: '2' }), ['2'])
    assert.deepEqual([await keysOf(system, { tag: 'old' }), (await keysOf(system, { tag: '9' })).length], [[], 30])
    for (const tags of ['a' as never, [''], [...many, 'more']]) await assert.rejects(start('4', { tags }), /tags/)
    await world.sleep(50_000)
    assert.deepEqual(await rowsOf(system, 'durable/tag/'), [])
  })
})
