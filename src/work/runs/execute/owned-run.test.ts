/** Cancelling, continuing and staying warm, in a simulated world: `m1` and `m3` may execute runs, and `m2` steers them. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough } from '../../../../test/support/effort.ts'
import { finiteNumber } from '../../../kernel/schemas.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { memberScenario } from '../../../simulator/members/member-scenario.ts'
import type { World } from '../../../simulator/members/world.ts'
import type { ModuleSurroundings } from '../../../simulator/running/virtual-worker.ts'
import type { System } from '../../../system/system.ts'
import type { RunHandle } from '../../run-types.ts'
import type { DurableModule } from '../../../compute/jobs/durable-module.ts'
import { partsBelow } from '../state/run-parts.ts'

async function workModule({ durableStep, clock, computer }: ModuleSurroundings, log: string[]) {
  assert.ok(durableStep && computer)
  await sleep(clock, 50, undefined)
  const work = {
    purge: () => void log.push('purged'),
    async book(this: void, durationMs: number) {
      const step = durableStep()
      try {
        await step(
          'book',
          () => log.push('asked') && sleep(clock, durationMs, undefined).then(() => log.push('booked')),
        )
        await step.sleep('stay', 1e9)
      } finally {
        await step.cleanup(() => durableStep()('unbook', () => log.push('unbooked')))
      }
    },
    /** Its thread is busy while the owner releases the step. */
    async ship(this: void, isFirstStep: boolean) {
      const [step, compute] = [durableStep(), computer()]
      if (!isFirstStep) await step('pack', () => 0)
      const shipped = step('ship', () => log.push('shipped'))
      await sleep(clock, 0.1, undefined)
      log.push('busy')
      await Promise.all([compute(100), shipped])
    },
    async ponder(this: void) {
      const [step, compute] = [durableStep(), computer()]
      await step('think', async () => {
        log.push('busy')
        await compute(100)
        log.push('free')
      })
    },
    /** No commit precedes its last step. */
    async remind(this: void) {
      const step = durableStep()
      await step('note', () => 0)
      log.push('busy')
      await sleep(clock, 100, undefined)
      await step('remind', () => log.push('reminded'))
    },
    /** The other step keeps it on its thread, so no claim precedes the next attempt. */
    async insist(this: void) {
      const step = durableStep()
      const refuse = (): never => assert.fail(`${log.push('busy')} attempts`)
      const waited = step('wait', () => sleep(clock, 500, undefined))
      await Promise.all([step('ask', refuse, { attempts: 3, backoff: { initialMs: 150 } }), waited])
    },
    async parent(this: void, queue: string) {
      const step = durableStep()
      await step
        .with({ queue })
        .call('child', work.book, 1_000)
        .catch(() => step.cleanup(() => durableStep()('refund', () => log.push('refunded'))))
    },
    async ledger(this: void, left: number, sum: number): Promise<number> {
      const step = durableStep()
      if (left === 0) return sum
      const entry = await step.receive('entry', finiteNumber())
      await step('book', ({ key }) => log.push(key) && 'x'.repeat(3_000))
      return await step.continueAs(work.ledger, left - 1, sum + entry)
    },
    async poll(this: void, rounds: number) {
      const [step, got] = [durableStep(), [] as number[]]
      log.push('called')
      await Promise.all(Array.from({ length: 40 }, (_, id) => step('item', () => id)))
      while (got.length < rounds) {
        await step.sleep('pause', 20_000)
        got.push(await step.receive('number', finiteNumber()))
      }
      return got
    },
  }
  return work
}

interface Stage {
  readonly world: World
  readonly system: System
  readonly work: DurableModule<Awaited<ReturnType<typeof workModule>>>
  readonly log: string[]
}

function play(name: string, director: (stage: Stage) => Promise<void>, workers = ['m1']): void {
  it(name, async () => {
    const log: string[] = []
    const program = async (system: System): Promise<void> => {
      if (workers.includes(system.name)) await system.offerRun({ threads: 2 })
    }
    const modules = { 'work.ts': (context: ModuleSurroundings) => workModule(context, log) }
    const scenario = memberScenario({ name: 'owner', members: 3, program, modules }, (world) =>
      world.on('m2', (system) => director({ world, system, work: system.import('file:///work.ts'), log })),
    )
    const macrotask = (turn: () => void): void => void setImmediate(turn)
    const report = await scenario.run({ seed: 1, members: 3, durationMs: 600_000, faults: [] }, { macrotask })
    assert.deepEqual(report.violations, [])
  })
}

describe('a cancelled run', () => {
  for (const options of [{}, { queue: '/queues/q' }])
    play(`does not begin while its module loads, with ${JSON.stringify(options)}`, async ({ world, work, log }) => {
      const run = await work.purge.with(options).start()
      await world.sleep(20)
      assert.equal(await run.cancel(), true)
      await assert.rejects(run.result(), { code: 'cancelled' })
      await world.sleep(5_000)
      assert.deepEqual(log, [])
    })

  const lateSteps: Record<string, (work: Stage['work']) => Promise<RunHandle<void>>> = {
    'released first step': (work) => work.ship.start(true),
    'released later step': (work) => work.ship.start(false),
    'step that follows a timer': (work) => work.remind.start(),
    'further attempt': (work) => work.insist.start(),
  }
  for (const [name, start] of Object.entries(lateSteps))
    play(`begins no ${name} after cancel() has resolved`, async ({ world, work, log }) => {
      // The step must come due between the deletion of the notification and the read of the inbox.
      world.inject({ kind: 'engine-slow', delay: { kind: 'constant', ms: 10 }, atMs: 0 })
      for (let delayMs = 0; delayMs < 200; delayMs += 4) {
        log.length = 0
        const run = await start(work)
        while (!log.includes('busy')) await world.sleep(1)
        await world.sleep(delayMs)
        await run.cancel()
        const before = [...log]
        await run.result().catch(() => undefined)
        assert.deepEqual(log, before, `after ${delayMs} ms`)
      }
    })

  // A real thread that comes free may begin a step that is due before it reads its messages.
  play('keeps cancel() waiting until its busy thread has heard', async ({ world, work, log }) => {
    const run = await work.ponder.start()
    while (!log.includes('busy')) await world.sleep(1)
    await run.cancel()
    assert.deepEqual(log, ['busy', 'free'])
  })

  play(
    'cleans up if its first step was cut off, which has left no record',
    async ({ world, work, log }) => {
      const run = await work.book.start(1e6)
      await world.until(() => log.includes('asked'), { withinMs: 5_000 })
      world.crash((await run.describe()).member?.split('.')[0] ?? '')
      await run.cancel()
      await assert.rejects(run.result(), { code: 'cancelled' })
      assert.equal(log.at(-1), 'unbooked')
    },
    ['m1', 'm3'],
  )

  play('says that it waits for a body that ignores its signal, and goes on after it', async ({ world, work, log }) => {
    const run = await work.book.start(20_000)
    await world.until(() => log.includes('asked'), { withinMs: 5_000 })
    await run.cancel()
    await world.sleep(6_000)
    assert.match((await run.describe()).problem ?? '', /step "book" has not ended.*force/)
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.deepEqual(log, ['asked', 'booked', 'unbooked'])
  })

  play('cleans up after its child has', async ({ world, work, log }) => {
    const run = await work.parent.start('/queues/q')
    await world.until(() => log.includes('asked'), { withinMs: 5_000 })
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.deepEqual(log, ['asked', 'booked', 'unbooked', 'refunded'])
  })

  play('does not wait for a child in a paused queue', async ({ world, system, work, log }) => {
    await system.queue('/queues/q').pause()
    const run = await work.parent.start('/queues/q')
    await world.sleep(1_000)
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.deepEqual(log, ['refunded'])
  })
})

for (const options of [{}, { queue: '/queues/q' }])
  play(`a run that continues keeps key and inbox, with ${JSON.stringify(options)}`, async ({ system, work, log }) => {
    const start = () => work.ledger.with({ ...options, key: 'k' }).start(3, 0)
    const run = await start()
    await run.send('other')
    for (const entry of [1, 2, 2, 4]) await run.send('entry', entry, { key: `${entry}` })
    assert.equal(await (await start()).result(), 7)
    assert.deepEqual(log, ['k/book', 'k/@2/book', 'k/@3/book'])
    assert.partialDeepStrictEqual(await run.describe(), {
      input: [3, 0],
      continued: { count: 3, functionName: 'ledger', input: [0, 7] },
      problem: 'The run ended with 1 message that it had not received: "other".',
    })
    const parts = await partsBelow(system.internals.member.engine, 'k', 'journal/')
    assert.deepEqual(
      parts.map(({ name }) => name),
      ['journal/generation-3'],
    )
  })

for (const workers of [['m1'], ['m1', 'm3']])
  play(
    `a long run that waits is replayed at most once on each of ${workers.length} members`,
    async ({ world, work, log }) => {
      const numbers = isThorough ? [1, 2, 3, 4, 5, 6, 7, 8] : [1, 2, 3, 4]
      const run = await work.poll.start(numbers.length)
      for (const number of numbers) {
        await world.sleep(30_000)
        assert.equal((await run.describe()).state, 'waiting')
        await run.send('number', number)
      }
      assert.deepEqual(await run.result(), numbers)
      assert.ok(log.length <= workers.length, log.join())
    },
    workers,
  )
