/** Events, logs and progress of runs, in a simulated world: `m1` and `m3` may serve the work, and `m2` reads. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  defineWork,
  emit,
  reportProgress,
  type RunEvent,
  type RunHandle,
  step,
  type StepContext,
  type System,
} from 'cardumen'
import { simulate, type World } from 'cardumen/simulate'
import { testRun } from 'cardumen/testing'
import { z } from 'zod'
import { rowNameOf } from '../../src/platform/run-store.ts'
import { headPart } from '../../src/work/runs/state/output-rows.ts'
import { readRun } from '../../src/work/runs/state/rows.ts'
import { slow } from '../support/effort.ts'
import { writeRow } from '../support/stored-runs.ts'

type Director = (world: World, system: System) => Promise<void>

function play(name: string, director: Director, options = {}): void {
  it(name, options, async () => {
    await simulate({ members: 3, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', (system) => director(world, system)),
    )
  })
}

/** Serves the function on `m1`, and starts it. */
async function start(world: World, system: System, main: () => unknown, options = {}): Promise<RunHandle> {
  const work = defineWork('work', { main })
  await world.on('m1', (other) => other.serve(work))
  return await system
    .open(work)
    .main.with({ key: 'k', ...options })
    .start()
}

async function told(events: AsyncIterable<RunEvent>): Promise<string[]> {
  return (await Array.fromAsync(events)).map(({ kind, step: tag, value }) =>
    kind === 'drop' ? `drop ${tag}` : `${tag}: ${String(value)}`,
  )
}

/** The parts of all runs, except the pages of their journals. */
async function rowsOf(system: System): Promise<string[]> {
  const parts = await system.internals.member.engine.runs.allParts(undefined, 10_000)
  return parts.map(({ name }) => name).filter((name) => !/^journal\/\d/.test(name))
}

describe('the events of a run', () => {
  play('come while it runs, in order, and share their commits', async (world, system) => {
    const run = await start(world, system, () =>
      step('talk', async (context) => {
        for (let n = 0; n < 1_000; n++) {
          ;(n % 2 === 0 ? emit : context.emit)(n)
          await world.sleep(1)
        }
      }),
    )
    const values: number[] = []
    for await (const event of run.events<number>()) {
      if (values.length === 0) assert.equal((await run.describe()).state, 'running')
      else assert.ok(system.internals.member.clock.wallMs() - event.atMs <= 50)
      assert.ok(event.kind === 'event' && event.offset === values.push(event.value))
    }
    assert.deepEqual(values, [...Array.from({ length: 1_000 }).keys()])
    assert.ok((await rowsOf(system)).length <= 43)
    assert.deepEqual(await told(run.events({ after: '998' })), ['talk: 998', 'talk: 999'])
    assert.deepEqual(await told(run.events({ after: 1_000 })), [])
  })

  play('of a step that begins again after a crash are dropped, for every kind of reader', async (world, system) => {
    let takes = 0
    const main = async (): Promise<void> => {
      emit('start')
      await step('ask', () => emit('kept'))
      emit('between')
      await step('ask', async () => {
        emit(`take ${++takes}`)
        if (takes === 1) await new Promise(() => undefined)
      })
    }
    const run = await start(world, system, main)
    const live = told(run.events())
    for await (const { value } of run.events()) if (value === 'take 1') break
    world.crash('m1')
    await world.on('m3', (other) => other.serve(defineWork('work', { main })))
    const kept = [': start', 'ask: kept', 'ask: between']
    assert.deepEqual(await live, [...kept, 'ask#2: take 1', 'drop ask#2', 'ask#2: take 2'])
    assert.deepEqual(await told(run.events({ after: 4 })), ['drop ask#2', 'ask#2: take 2'])
    assert.deepEqual(await told(run.events()), [...kept, 'ask#2: take 2'])
  })

  play('of an attempt are dropped by a silent one, and ignored once it has timed out', async (world, system) => {
    const run = await start(world, system, () =>
      step(
        'ask',
        async ({ attempt }) => {
          if (attempt === 1) emit('early')
          await world.sleep(attempt === 1 ? 1_500 : 900)
          if (attempt === 1) emit('late')
        },
        { attempts: 2, timeoutMs: 1_000 },
      ),
    )
    assert.deepEqual(await told(run.events()), ['ask: early', 'drop ask'])
  })

  for (const [kind, options] of Object.entries({ run: {}, 'queued job': { queue: '/queues/q' } }))
    play(`of a ${kind} without steps stay when it fails, until it is retried`, async (world, system) => {
      let calls = 0
      const main = (): void => {
        emit(++calls)
        assert.ok(calls > 2)
      }
      const run = await start(world, system, main, { attempts: 2, ...options })
      await assert.rejects(run.result())
      assert.deepEqual(await told(run.events()), [': 2'])
      await run.retry()
      assert.deepEqual(await told(run.events({ after: 3 })), ['drop ', ': 3'])
    })

  play('between steps are emitted once, however often the run is replayed', async (world, system) => {
    const run = await start(world, system, async () => {
      const answer = step.receive('go', z.boolean())
      await step.sleep('nap', 2_000)
      emit('waiting')
      await answer
      emit('over')
    })
    await world.sleep(5_000)
    await run.send('go', true)
    assert.deepEqual(await told(run.events()), ['nap: waiting', 'go: over'])
  })

  play('go with the run, and a run that emits nothing has no rows for them', async (world, system) => {
    let calls = 0
    const main = (): unknown => step('ask', () => void (++calls === 1 && emit('first')))
    const first = await start(world, system, main)
    assert.deepEqual(await told(first.events()), ['ask: first'])
    const second = await start(world, system, main, { replace: 'ended' })
    assert.deepEqual(await told(second.events()), [])
    assert.deepEqual(await rowsOf(system), [])
    await assert.rejects(told(second.events({ after: 1 })), { code: 'option-invalid', message: /at most 0/ })
    calls = 0
    await (await start(world, system, main, { key: 'short', retentionMs: 0 })).result()
    await world.sleep(30_000)
    assert.deepEqual(await rowsOf(system), [])
  })

  play('are never continued with those of another run that has taken the key', async (world, system) => {
    let calls = 0
    const main = async (): Promise<void> => {
      const call = ++calls
      for (let count = 0; count < 40; count++) await step('ask', () => emit(call))
    }
    const first = await start(world, system, main)
    await first.result()
    const read = async (): Promise<void> => {
      for await (const { value } of first.events({ follow: false })) {
        assert.equal(value, 1)
        if (calls === 1) await (await start(world, system, main, { replace: 'ended' })).result()
      }
    }
    await assert.rejects(read(), { code: 'run-unknown', message: /another has taken its key/ })
  })

  play(
    'follow a pending run to its successor, and end with a cancellation or with the reader',
    async (world, system) => {
      const main = (): Promise<unknown> =>
        step(
          'ask',
          ({ signal }) =>
            new Promise((resolve) => {
              emit('asked')
              signal.addEventListener('abort', resolve)
            }),
        )
      const run = await start(world, system, main, { delayMs: 60_000 })
      const reading = told(run.events())
      const leaving = world.on('m3', async (other) => {
        const events = assert.rejects(told(other.runs.get('k').events()), { code: 'closed' })
        await world.sleep(500)
        await other.close()
        await events
      })
      await leaving
      await start(world, system, main, { replace: 'pending' })
      await world.sleep(1_000)
      await run.cancel()
      assert.deepEqual(await reading, ['ask: asked'])
    },
  )

  play('continue behind a damaged head', async (world, system) => {
    const run = await start(world, system, async () => {
      await step('one', () => emit(1))
      await step.receive('go', z.boolean())
      await step('two', () => emit(2))
    })
    await world.sleep(1_000)
    await writeRow(system.internals.member.engine, rowNameOf('k', headPart), Uint8Array.of(0xc1))
    assert.deepEqual(await told(run.events({ follow: false })), ['one: 1'])
    await run.send('go', true)
    assert.deepEqual(await told(run.events()), ['one: 1', 'two: 2'])
  })

  play('refuse what cannot be stored, and their reader bad options', async (world, system) => {
    const run = await start(world, system, async () => {
      assert.throws(() => emit({ call() {} }), { code: 'cannot-travel', message: /^emit: value\.call/ })
      assert.throws(() => emit('x'.repeat(300_000)), { code: 'too-large' })
      await step.receive('go', z.boolean())
    })
    assert.throws(() => emit(1), { code: 'not-durable' })
    for (const options of [
      { after: -1 },
      { after: '1e3' },
      { after: 0.5 },
      { follow: 1 },
      { from: 1 },
      { tail: -1 },
      { fromStep: 1 },
      { tail: 1, fromStep: 'a' },
      { children: 1 },
      { signal: 1 },
    ])
      await assert.rejects(told(run.events(options as never)), { code: 'option-invalid' })
    await assert.rejects(told(system.runs.get('other').events()), { code: 'run-unknown' })
    const stop = new AbortController()
    const reading = assert.rejects(told(run.events({ signal: stop.signal })), { code: 'cancelled' })
    await world.sleep(1_000)
    stop.abort()
    await reading
    await run.send('go', true)
    await run.result()
  })

  for (const [pace, pauseMs] of [
    ['as they are stored', 30],
    ['before they are stored', 0],
  ] as const)
    play(
      `give way to newer ones ${pace}, and readers are told`,
      async (world, system) => {
        const block = new Uint8Array(250_000)
        const run = await start(world, system, async () => {
          await step('first', () => emit(block))
          await step('fill', async () => {
            for (let n = 1; n < 140; n++) {
              emit(block)
              if (pauseMs > 0) await world.sleep(pauseMs)
            }
          })
        })
        await run.result()
        const [missed = 0, ...rest] = await Array.fromAsync(run.events(), (event) => event.missed)
        assert.ok(rest.length >= 66 && rest.length <= 1.25 * 67 + 1)
        assert.equal(missed + 1 + rest.length, 140)
        assert.deepEqual(new Set(rest), new Set([undefined]))
        assert.equal((await Array.fromAsync(run.events({ fromStep: 'fill' })))[0]?.missed, missed - 1)
        assert.equal((await Array.fromAsync(run.events({ tail: 1 })))[0]?.missed, undefined)
        await assert.rejects(told(run.events({ after: 1 })), { code: 'compacted' })
      },
      slow,
    )

  play('can be read from the tail, and from a step that is old, recent or still to come', async (world, system) => {
    const run = await start(world, system, async () => {
      for (let turn = 1; turn <= 20; turn++) await step('ask', () => ['a', 'b'].forEach((token) => emit(token)))
      await step.receive('go', z.boolean())
      await step('last', () => emit('c'))
    })
    await world.sleep(5_000)
    const choices = [
      { tail: 0 },
      { fromStep: 'last' },
      { tail: 2 },
      { fromStep: 'ask#20' },
      { fromStep: 'ask#2' },
      { tail: 99 },
      { tail: 1, after: 30 },
    ]
    const readings = Promise.all(choices.map((choice) => told(run.events(choice))))
    await world.sleep(1_000)
    await run.send('go', true)
    const all = await told(run.events())
    assert.deepEqual(
      await readings,
      [1, 1, 3, 3, 39, 41, 11].map((count) => all.slice(-count)),
    )
  })

  for (const stop of ['message', 'cancellation'])
    play(`of a step that a ${stop} stops stay readable, also for the next step`, async (world, system) => {
      const emitted: string[] = []
      let saved: string[] = []
      const talk = async ({ signal }: StepContext): Promise<void> => {
        while (!signal.aborted) {
          emit(emitted.length)
          emitted.push(`turn.answer.ask: ${emitted.length}`)
          await world.sleep(3)
        }
        throw new Error('aborted')
      }
      const save = async (context: StepContext): Promise<void> => {
        saved = await told(context.system.runs.get('k').events({ fromStep: 'turn.answer.ask', follow: false }))
      }
      const run = await start(world, system, async () => {
        try {
          await step.race('turn', {
            answer: () => step('ask', talk, { attempts: 3 }),
            stop: () => step.receive('stop', z.boolean()),
          })
        } finally {
          await step.cleanup(() => step('save', save))
        }
      })
      for await (const { value } of run.events()) if (value === 20) break
      await (stop === 'message' ? run.send('stop', true) : run.cancel())
      assert.deepEqual(await told(run.events()), emitted)
      assert.deepEqual(saved, emitted)
    })

  play('include those of its children, live, afterwards and for a reader that resumes', async (world, system) => {
    const say = (text: string): Promise<void> =>
      step('say', () =>
        world
          .sleep(200)
          .then(() => emit(text))
          .then(() => world.sleep(200)),
      )
    const leaf = (text: string): Promise<void> => say(text)
    const middle = async (): Promise<void> => {
      await step.with({ key: 'chosen' }).call('leaf', leaf, 'grandchild')
      await step.receive('go', z.boolean())
      await say('child')
    }
    const main = async (isContinued: boolean): Promise<void> => {
      await say(isContinued ? 'continued' : 'first')
      if (isContinued) return await step.call('late', leaf, 'late child')
      await step.start('apart', leaf, 'independent')
      await step.call('middle', middle)
      await step.continueAs(main, true)
    }
    const work = defineWork('family', { main, middle, leaf })
    await world.on('m1', (other) => other.serve(work))
    const run = await system.open(work).main.with({ key: 'k', replace: 'ended' }).start(false)
    const live: RunEvent[] = []
    for await (const event of run.events({ children: true })) {
      live.push(event)
      if (event.child !== 'chosen') continue
      const { parent = '' } = await system.runs.get(event.child).describe()
      await system.runs.get(parent).send('go', true)
    }
    assert.deepEqual(
      live.map(({ value }) => value),
      ['first', 'grandchild', 'child', 'continued', 'late child'],
    )
    assert.deepEqual(await Array.fromAsync(run.events({ children: true })), live)
    assert.deepEqual(await Array.fromAsync(run.events({ children: true, tail: 1 })), live.slice(-2))
    for (const [index, { offset }] of live.entries()) {
      let held = live.slice(0, index + 1)
      for await (const event of run.events({ children: true, after: offset }))
        held = event.kind === 'drop' ? held.filter((each) => each.step !== event.step) : [...held, event]
      assert.deepEqual(
        held.toSorted((a, b) => a.atMs - b.atMs).map(({ value }) => value),
        live.map(({ value }) => value),
      )
    }
  })
})

play("a reader of the tail that resumes after a child's event gets just the parent's new events", async (_, system) => {
  async function child(): Promise<void> {
    emit('child')
    await step.sleep('nap', 2_000)
  }
  async function parent(earlier: string[]): Promise<void> {
    for (const value of earlier) emit(value)
    await step.call('child', child)
    emit('new')
  }
  const work = defineWork('family', { parent, child })
  await system.serve(work)
  for (const earlier of [[], ['old']]) {
    const run = await system.open(work).parent.start(earlier)
    await system.sleep(500)
    const choice = { tail: 0, children: true, follow: false }
    const [first] = await Array.fromAsync(run.events(choice))
    await run.result()
    const rest = await Array.fromAsync(run.events({ ...choice, after: first?.offset }))
    assert.deepEqual(
      rest.map(({ kind, value }) => value ?? kind),
      ['drop', 'child', 'new'],
    )
  }
})

it('a test sees the events of the attempts that count', async () => {
  const run = testRun(async () => {
    emit('start')
    await step(
      'ask',
      ({ attempt }) => {
        emit(attempt)
        assert.equal(attempt, 2)
      },
      { attempts: 2 },
    )
  })
  await run.result()
  assert.deepEqual(run.events, ['start', 2])
})

play(
  'the progress of a run shows while it runs, costs few commits, and does not go back in a replay',
  async (world, system) => {
    const run = await start(world, system, async () => {
      reportProgress(0)
      await step('count', async () => {
        for (let done = 1; done <= 300; done++) await world.sleep(10).then(() => reportProgress(done))
      })
      await step.sleep('nap', 2_000)
    })
    const seen = new Set<unknown>()
    for (let polls = 0; polls < 40; polls++)
      await world.sleep(100).then(async () => seen.add((await run.describe()).progress))
    seen.delete(undefined)
    assert.ok(seen.size >= 3 && seen.size <= 5, [...seen].join())
    await run.result()
    assert.equal((await run.describe()).progress, 300)
  },
)

describe('the log of a run', () => {
  it('has each line of step.log once, by step and attempt, and safe to show', async (test) => {
    const printed = test.mock.method(console, 'log', () => undefined)
    await simulate({ members: 2, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', async (system) => {
        const run = await start(world, system, async () => {
          step.log('began with %d', 1)
          await step.sleep('nap', 2_000)
          const body = ({ attempt }: { attempt: number }): void => {
            step.log('postgres://ana:secret@db\r', { attempt })
            assert.equal(attempt, 2)
          }
          await step('ask', body, { attempts: 2 })
        })
        const lines = await Array.fromAsync(run.logs({ follow: true }), (line) => [line.step, line.attempt, line.text])
        assert.deepEqual(lines, [
          [undefined, undefined, 'began with 1'],
          ['ask', 1, 'postgres://ana:…@db\\r { attempt: 1 }'],
          ['ask', 2, 'postgres://ana:…@db\\r { attempt: 2 }'],
        ])
        assert.equal((await Array.fromAsync(run.logs({ step: 'ask' }))).length, 2)
        assert.equal(printed.mock.callCount(), 3)
      }),
    )
  })

  it('belongs to its own job in a burst, and goes with it', async (test) => {
    test.mock.method(console, 'log', () => undefined)
    await simulate({ members: 2, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', async (system) => {
        const linesOf = (n: number): string[] => (n % 10 === 0 ? [] : [`job ${n}`])
        const work = defineWork('work', { main: (n: number) => linesOf(n).forEach((line) => step.log(line)) })
        const main = system.open(work).main.with({ queue: system.queue('/queues/q', {}), retentionMs: 30_000 })
        const jobs = await Promise.all(Array.from({ length: 120 }, (_, n) => main.start(n)))
        await world.on('m1', (other) => other.serve(work))
        for (const [n, job] of jobs.entries()) {
          await job.result()
          assert.deepEqual(await Array.fromAsync(job.logs(), ({ text }) => text), linesOf(n))
        }
        const runs = await Promise.all(jobs.map(({ key }) => readRun(system.internals.member.engine, key)))
        assert.ok(runs.some((run) => run?.row.hasOutput))
        await world.sleep(60_000)
        assert.deepEqual(await rowsOf(system), [])
      }),
    )
  })

  it('keeps its end, and says how much of a flood it has left out', async (test) => {
    test.mock.method(console, 'log', () => undefined)
    await simulate({ members: 2, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', async (system) => {
        const run = await start(world, system, () =>
          step('flood', async () => {
            for (let round = 0; round < 8; round++) {
              await world.sleep(1_000)
              for (let n = 0; n < 40; n++) step.log('x '.repeat(5_000))
            }
          }),
        )
        await run.result()
        const texts = await Array.fromAsync(run.logs(), ({ text }) => text)
        assert.ok(texts.join('').length < 1_500_000)
        assert.match(texts.at(-2) ?? '', /… \[1808 more characters]$/)
        assert.match(texts.at(-1) ?? '', /^\[8 lines were left out/)
      }),
    )
  })
})
