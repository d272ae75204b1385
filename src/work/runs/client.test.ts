/** The caller of durable runs, in a simulated world: `m1` executes the runs, and `m2` starts and steers them. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { finiteNumber } from '../../kernel/schemas.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import type { StepContext } from '../replay/step.ts'
import type { Engine } from '../../platform/engine.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import { updateOf } from './state/run-transactions.ts'
import { unreadMessagesMax } from './wait/inbox-messages.ts'
import { sweepEveryMs } from './end/retention.ts'
import type { RunFilter, RunHandle, RunState } from '../run-types.ts'
import type { DurableModule } from '../../compute/jobs/durable-module.ts'
import { existingRun, type StoredRun } from './state/rows.ts'
import { stoppingOf } from '../../scenarios/durable/stopped-run.ts'

const url = 'file:///shop.ts'

function shopModule({ durableStep }: ModuleSurroundings, log: string[]) {
  assert.ok(durableStep)
  const hang = ({ signal }: StepContext): Promise<never> => {
    log.push('began')
    return new Promise(() => signal.addEventListener('abort', () => log.push('aborted')))
  }
  const shop = {
    echo: (value: unknown) => durableStep()('echo', ({ key }) => log.push(key) && value),
    async collect(this: void, count: number) {
      const [step, numbers] = [durableStep(), [] as number[]]
      try {
        while (numbers.length < count) numbers.push(await step.receive('number', finiteNumber()))
        return numbers
      } catch (error) {
        await step.cleanup(() => durableStep()('undo', ({ key }) => log.push(key)))
        throw error
      }
    },
    async failUntil(this: void, calls: number) {
      const step = durableStep()
      await step('first', () => 'fine')
      return await step('second', ({ key }) => (log.push(key) < calls ? assert.fail('not yet') : 'at last'))
    },
    hang: () => durableStep()('hang', hang),
    hangInCleanup() {
      const step = durableStep()
      return step.sleep('rest', 60_000).catch(() => step.cleanup(() => durableStep()('undo', hang)))
    },
    awaitFailing: (calls: number): Promise<string> => durableStep().call('child', shop.failUntil, calls),
    async undoSlowly(this: void) {
      const step = durableStep()
      const undo = () =>
        durableStep()('undo', ({ attempt }) => assert.equal(attempt, 2), { attempts: 2, backoff: { initialMs: 5_000 } })
      return await step.receive('number', finiteNumber()).catch(() => step.cleanup(undo))
    },
    parentOfSlow: (): Promise<unknown> => durableStep().call('child', shop.undoSlowly),
    parent: (): Promise<number[]> => durableStep().call('child', shop.collect, 1),
  }
  return shop
}

interface Stage {
  readonly world: World
  readonly system: System
  readonly engine: Engine
  readonly shop: DurableModule<ReturnType<typeof shopModule>>
  /** What the bodies of steps have done. */
  readonly log: readonly string[]
  readonly reach: (run: RunHandle, state: RunState) => Promise<void>
}

function play(name: string, director: (stage: Stage) => Promise<void>): void {
  it(name, async () => {
    const log: string[] = []
    const program = async (system: System): Promise<void> => {
      if (system.name === 'm1') await system.offerRun({ threads: 1 })
    }
    const modules = { 'shop.ts': (context: ModuleSurroundings) => shopModule(context, log) }
    const scenario = memberScenario({ name: 'caller', members: 3, program, modules }, (world) =>
      world.on('m2', (system) => {
        const reach: Stage['reach'] = async (run, state) => {
          while ((await run.describe()).state !== state) await world.sleep(20)
        }
        return director({ world, system, engine: system.internals.member.engine, shop: system.import(url), log, reach })
      }),
    )
    const macrotask = (turn: () => void): void => void setImmediate(turn)
    const report = await scenario.run({ seed: 1, members: 3, durationMs: 120_000, faults: [] }, { macrotask })
    assert.deepEqual(report.violations, [])
  })
}

/** The next transaction that touches a run is committed, but fails as `unknown` a second later. */
function loseNextAnswer({ engine, world }: Stage): void {
  const transact = engine.transact.bind(engine)
  engine.transact = async (transaction) => {
    const result = await transact(transaction)
    if (!result.succeeded || transaction.runs === undefined) return result
    engine.transact = transact
    await world.sleep(1_000)
    throw new CardumenError('engine-failed', 'The answer was lost.', { executed: 'unknown' })
  }
}

async function keysOf(system: System, filter?: RunFilter): Promise<string[]> {
  return await Array.fromAsync(system.runs.list(filter), ({ key }) => key)
}

describe('a start', () => {
  play(
    'with a used key is the same run, and is refused for other arguments or another function',
    async ({ world, shop, log }) => {
      const other: Stage['shop'] = world.system('m3').import(url)
      const runs = await Promise.all([shop, other, shop].map(({ echo }) => echo.with({ key: 'k' }).start(7)))
      for (const run of runs) assert.equal(await run.result(), 7)
      assert.equal(await (await shop.echo.with({ key: 'k' }).start(7)).result(), 7)
      const refusal = { code: 'run-exists', executed: 'no' }
      await assert.rejects(shop.echo.with({ key: 'k' }).start(8), { ...refusal, message: /"k".*other arguments/ })
      await assert.rejects(shop.collect.with({ key: 'k' }).start(7), { ...refusal, message: /of echo in/ })
      assert.deepEqual(log, ['k/echo'])
    },
  )

  play('with bad input stores nothing', async ({ system, shop }) => {
    for (const key of ['', 7 as never, null as never])
      await assert.rejects(shop.echo.with({ key }).start(1), { code: 'name-invalid' })
    for (const options of [{ deadlineMs: -1 }, { retentionMs: Number.NaN }, { timeoutMs: '1' as never }, { on: 'm1' }])
      await assert.rejects(shop.echo.with(options).start(1), { code: 'option-invalid' })
    for (const options of [{ id: 'k' }, 'k'])
      assert.throws(() => shop.echo.with(options as never), { message: /has no option.* key,|an object with options/ })
    await assert.rejects(shop.echo.start({ call: () => 1 }), {
      code: 'cannot-travel',
      message: /^echo: args\[0\]\.call/,
    })
    await assert.rejects(shop.echo.with({ signal: AbortSignal.abort() }).start(1), {
      code: 'cancelled',
      executed: 'no',
    })
    assert.deepEqual(await keysOf(system), [])
  })

  play('waits for an absent engine until its time is up', async ({ world, system, shop }) => {
    world.inject({ kind: 'engine-unreachable', member: 'm2', atMs: 0, untilMs: 2_000 })
    await world.sleep(1)
    const waiting = shop.echo.with({ key: 'patient' }).start(1)
    await assert.rejects(shop.echo.with({ key: 'hasty', timeoutMs: 500 }).start(1), {
      executed: 'no',
      message: /"hasty"/,
    })
    assert.equal(await (await waiting).result(), 1)
    await world.sleep(3_000)
    assert.deepEqual(await keysOf(system), ['patient'])
  })

  play('succeeds while the only member that could execute it is stopped', async ({ world, shop, log }) => {
    await (await shop.collect.start(0)).result()
    world.pause('m1')
    const run = await shop.echo.with({ key: 'k' }).start(1)
    world.resume('m1')
    assert.equal(await run.result(), 1)
    assert.deepEqual(log, ['k/echo'])
  })
})

describe('a result', () => {
  play('is awaited without reading, over watches that end with the wait', async ({ world, shop }) => {
    const runs = await Promise.all([1, 2, 3].map(() => shop.collect.start(1)))
    const asker = world.system('m3')
    const [reads, watches] = [
      mock.method(asker.internals.member.engine.runs, 'read'),
      mock.method(asker.internals.member.engine.runs, 'until'),
    ]
    const results = Promise.all(runs.map(({ key }) => asker.runs.get(key).result()))
    await world.sleep(1_000)
    reads.mock.resetCalls()
    const opened = watches.mock.callCount()
    await world.sleep(60_000)
    assert.deepEqual([reads.mock.callCount(), watches.mock.callCount()], [0, opened])
    for (const [index, run] of runs.entries()) await run.send('number', index)
    assert.deepEqual(await results, [[0], [1], [2]])
    assert.ok(watches.mock.calls.every((call) => call.arguments[1].aborted))
  })

  play('can be given up by time, signal or leaving, and the run goes on', async ({ world, shop }) => {
    const run = await shop.collect.start(1)
    await assert.rejects(run.result({ timeoutMs: 100 }), { code: 'timed-out', executed: 'unknown' })
    const [controller, leaver] = [new AbortController(), world.system('m3')]
    const refusals = [
      assert.rejects(run.result({ signal: controller.signal }), { code: 'cancelled' }),
      assert.rejects(leaver.runs.get(run.key).result(), { code: 'closed' }),
    ]
    await world.sleep(100)
    controller.abort()
    await Promise.all([leaver.close(), ...refusals])
    await run.send('number', 1)
    assert.deepEqual(await run.result(), [1])
  })

  play('arrives although the run ended while the engine was out of reach', async ({ world, shop }) => {
    const run = await shop.collect.start(1)
    const result = world.system('m3').runs.get(run.key).result()
    world.inject({ kind: 'engine-unreachable', member: 'm3', atMs: 100, untilMs: 3_000 })
    await world.sleep(200)
    await run.send('number', 1)
    assert.deepEqual(await result, [1])
  })

  play('of an unknown run is refused, like every other request', async ({ system }) => {
    const run = system.runs.get('absent')
    const requests = [run.result(), run.send('number'), run.cancel(), run.retry(), run.describe()]
    await Promise.all(requests.map((each) => assert.rejects(each, { code: 'run-unknown', message: /"absent"/ })))
  })
})

describe('messages', () => {
  play('of each sender arrive in order, even if it does not await them', async ({ world, shop }) => {
    const run = await shop.collect.start(24)
    const numbers = Array.from({ length: 12 }, (_, index) => index + 1)
    const other = world.system('m3').runs.get(run.key)
    await Promise.all(numbers.flatMap((number) => [run.send('number', number), other.send('number', -number)]))
    const received = await run.result()
    for (const sign of [1, -1])
      assert.deepEqual(
        received.map((each) => each * sign).filter((each) => each > 0),
        numbers,
      )
  })

  play('count once if their key is repeated or an answer of the engine is lost', async (stage) => {
    const run = await stage.shop.collect.start(3)
    for (const number of [1, 9]) await run.send('number', number, { key: 'first' })
    for (const number of [2, 3]) {
      await stage.reach(run, 'waiting')
      loseNextAnswer(stage)
      await run.send('number', number)
    }
    assert.deepEqual(await run.result(), [1, 2, 3])
    await run.send('number', 1, { key: 'first' })
    const sendLate = async (): Promise<void> => await run.send('number', 4)
    await assert.rejects(sendLate, { code: 'run-ended', executed: 'no', stack: /sendLate/ })
  })

  play(
    'that are not received fill the inbox, which still takes those that the run waits for',
    async ({ shop, reach }) => {
      const run = await shop.collect.start(1)
      await reach(run, 'waiting')
      for (let count = 0; count < unreadMessagesMax; count++) await run.send('other')
      await assert.rejects(run.send('other'), { code: 'capacity-reached' })
      await run.send('number', 1)
      assert.deepEqual(await run.result(), [1])
    },
  )
})

describe('cancel and retry', () => {
  play('a cancelled run cleans up, and a retry continues it', async ({ shop, log, reach }) => {
    const run = await shop.collect.with({ key: 'k' }).start(2)
    await run.send('number', 1)
    await reach(run, 'waiting')
    assert.deepEqual([await run.retry(), await run.cancel()], [false, true])
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.deepEqual(log, ['k/undo'])
    assert.deepEqual(
      (await run.describe()).steps.map(({ state }) => state),
      ['done', 'cancelled', 'done'],
    )
    assert.equal(await run.retry(), true)
    await run.send('number', 2)
    assert.deepEqual(await run.result(), [1, 2])
    assert.deepEqual([await run.retry(), await run.cancel()], [false, false])
  })

  play('force aborts a running step', async ({ world, shop, log }) => {
    const run = await shop.hang.start()
    await world.until(() => log.includes('began'), { withinMs: 5_000 })
    await run.cancel({ force: true })
    assert.equal((await run.describe()).state, 'cancelled')
    await world.until(() => log.includes('aborted'), { withinMs: 5_000 })
  })

  play('force aborts a cleanup that hangs, however slow the caller is', async ({ world, engine, shop, log, reach }) => {
    const run = await shop.hangInCleanup.start()
    await reach(run, 'waiting')
    await run.cancel()
    await world.until(() => log.includes('began'), { withinMs: 5_000 })
    const transact = engine.transact.bind(engine)
    engine.transact = (transaction) => world.sleep(200).then(() => transact(transaction))
    await run.cancel({ force: true })
    await world.until(() => log.includes('aborted'), { withinMs: 5_000 })
    await world.sleep(2_000)
    assert.deepEqual((await engine.list('durable/bell/')).entries, [])
  })

  for (const [which, key, changeOf] of [
    ['that is stopped', 'k/child', (run: StoredRun) => stoppingOf(run, 'It does not fit.')],
    ['whose parent cannot be executed', 'k', (run: StoredRun) => updateOf(run, { functionName: 'removed' })],
  ] as const)
    play(`a child ${which} is cancelled with its parent`, async ({ system, engine, shop, reach }) => {
      const runs = [await shop.parent.with({ key: 'k' }).start(), system.runs.get('k/child')] as const
      for (const run of runs) await reach(run, 'waiting')
      await engine.transact(changeOf(await existingRun(engine, key)))
      await runs[0].cancel()
      for (const run of runs) await assert.rejects(run.result({ timeoutMs: 5_000 }), { code: 'cancelled' })
    })

  for (const calls of [2, 3])
    play(
      `a retried parent gets the latest outcome of a child whose own retry ${calls === 2 ? 'succeeded' : 'failed'}`,
      async ({ system, shop, log }) => {
        const [run, child] = [await shop.awaitFailing.with({ key: 'k' }).start(calls), system.runs.get('k/child')]
        await assert.rejects(run.result(), { code: 'handler-failed' })
        await child.retry()
        await Promise.allSettled([child.result()])
        await run.retry()
        assert.equal(await run.result(), 'at last')
        assert.equal(log.length, calls)
      },
    )

  for (const force of [false, true])
    play(
      `awaited children are cancelled ${force ? 'without' : 'with'} cleanup, and retried, with their parent`,
      async ({ system, shop, log, reach }) => {
        const [run, child] = [await shop.parent.with({ key: 'k' }).start(), system.runs.get('k/child')]
        for (const each of [run, child]) await reach(each, 'waiting')
        await run.cancel({ force })
        for (const each of [run, child]) await reach(each, 'cancelled')
        assert.deepEqual(log, force ? [] : ['k/child/undo'])
        await run.retry()
        await reach(child, 'waiting')
        await child.send('number', 5)
        assert.deepEqual(await run.result(), [5])
      },
    )

  play('the retry of a parent waits for a child that is still cleaning up', async ({ system, engine, shop, reach }) => {
    const [run, child] = [await shop.parentOfSlow.with({ key: 'k' }).start(), system.runs.get('k/child')]
    for (const each of [run, child]) await reach(each, 'waiting')
    // Without its code, it ends before its child.
    await engine.transact(updateOf(await existingRun(engine, 'k'), { functionName: 'removed' }))
    await run.cancel()
    await assert.rejects(run.result(), { message: /could not clean up/ })
    await engine.transact(updateOf(await existingRun(engine, 'k'), { functionName: 'parentOfSlow' }))
    await assert.rejects(run.retry({ timeoutMs: 1_000 }), { code: 'timed-out', hint: /"k\/child" is still cleaning/ })
    assert.equal(await run.retry(), true)
    await child.send('number', 5)
    assert.equal(await run.result(), 5)
  })

  play('a parent learns that its child was ended by force', async ({ system, shop, reach }) => {
    const run = await shop.parent.with({ key: 'k' }).start()
    await reach(run, 'waiting')
    await system.runs.get('k/child').cancel({ force: true })
    await assert.rejects(run.result(), { message: /k\/child/ })
  })

  play('a retry repeats the failed step once, even if its answer is lost', async (stage) => {
    const run = await stage.shop.failUntil.start(3)
    await assert.rejects(run.result(), { code: 'handler-failed' })
    loseNextAnswer(stage)
    assert.equal(await run.retry(), true)
    await assert.rejects(run.result(), { code: 'handler-failed' })
    await run.retry()
    assert.equal(await run.result(), 'at last')
  })
})

play(
  'a list has drawn keys in the order of their starts, over several pages and with filters',
  async ({ system, shop, reach }) => {
    const runs = await Promise.all(Array.from({ length: 140 }, () => shop.echo.start(0)))
    await Promise.all(runs.map((run) => run.result()))
    await reach(await shop.collect.with({ key: 'last' }).start(1), 'waiting')
    const keys = runs.map(({ key }) => key)
    assert.deepEqual(await keysOf(system), [...keys, 'last'])
    for (const filter of [
      { state: 'waiting' },
      { functionName: 'collect' },
      { prefix: 'la' },
      { after: keys.at(-1) },
    ] as const)
      assert.deepEqual(await keysOf(system, filter), ['last'])
    await assert.rejects(keysOf(system, { state: 'asleep' as never }), { code: 'option-invalid' })
  },
)

play('after its retention a run leaves no row, and its key is free', async ({ world, system, engine, shop }) => {
  await shop.echo.with({ key: 'default' }).start(1)
  await shop.echo.with({ key: 'endless', retentionMs: Number.POSITIVE_INFINITY }).start(1)
  await shop.collect.with({ key: 'live', retentionMs: 0 }).start(1)
  await shop.echo.with({ key: 'brief-small', retentionMs: 0 }).start(1)
  const run = await shop.collect.with({ key: 'brief', retentionMs: 0 }).start(140)
  await run.send('other')
  await Promise.all(Array.from({ length: 140 }, () => run.send('number', 1)))
  await run.result()
  await world.sleep(3 * sweepEveryMs)
  assert.deepEqual(await keysOf(system), ['default', 'endless', 'live'])
  assert.deepEqual(
    (await engine.list('')).entries.filter(({ key }) => key.includes('brief')),
    [],
  )
  assert.equal(await (await shop.echo.with({ key: 'brief' }).start(2)).result(), 2)
})
