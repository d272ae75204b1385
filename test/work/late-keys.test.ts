/** The rule: the key that a start has returned names its run on every route, also once the run has taken its declared key. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { defineWork, emit, join, type Foreign, type RunHandle, step, type System } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { eventsResponse } from '../../src/http.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { openConsole } from '../console/fixtures/open-console.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { simulated } from './fixtures/start-routes.ts'

type Plot = 'answers' | 'listens' | 'fails once' | 'backs off' | 'owes an undo'

let ticketCount = 0

function newDesk() {
  const failed = new Set<string>()
  const failOnce = (id: string): void => {
    if (failed.has(id)) return
    failed.add(id)
    throw new Error('The desk is closed.')
  }
  const functions = {
    async answer(id: string, plot: Plot): Promise<string> {
      const undo = plot === 'owes an undo' ? { undo: () => Promise.reject(new Error('No refund.')) } : {}
      await step('greet', (context) => context.emit('hello'), undo)
      if (plot === 'listens') return await step.receive('word', z.string())
      if (plot === 'fails once' || plot === 'owes an undo') await step('try', () => failOnce(id))
      if (plot === 'backs off')
        await step('try', () => failOnce(id), { attempts: 2, backoff: { initialMs: 3_600_000, maxMs: 3_600_000 } })
      return 'answered'
    },
  }
  const work = defineWork('desk', functions, {
    defaults: { queue: '/desk', functions: { answer: { fromArguments: { key: 'ticket-{0}' } } } },
  })
  return { work, named: defineWork<typeof functions>('desk') }
}

interface Trial {
  readonly plot: Plot
  /** Resolves to all that the caller learns from the method. */
  use(run: RunHandle): Promise<unknown>
}

async function reasonOf(
  run: RunHandle,
  change: 'cancel' | 'retry' | 'runNow' | 'retryUndos' | 'waiveUndos' | 'unpin',
): Promise<string> {
  let reason = 'changed'
  await run[change]({ onUnchanged: (unchanged) => (reason = unchanged.reason) })
  return reason
}

function outcomeOf(run: RunHandle): Promise<unknown> {
  return run.result().catch((error: Error & { code?: string }) => error.code ?? error.message)
}

/** A new method of a handle needs a row here, or neither this file's types nor its tests pass. */
const trials: Record<Exclude<keyof RunHandle, 'key' | keyof Foreign<'run'>>, Trial> = {
  result: { plot: 'answers', use: outcomeOf },
  describe: { plot: 'answers', use: async (run) => (await run.describe()).steps.map(({ name }) => name) },
  events: { plot: 'answers', use: (run) => Array.fromAsync(run.events(), ({ value }) => value) },
  logs: { plot: 'listens', use: stateAtEndOfLog },
  watch: { plot: 'answers', use: async (run) => (await Array.fromAsync(run.watch())).at(-1)?.state },
  send: { plot: 'listens', use: (run) => run.send('word', 'heard').then(() => outcomeOf(run)) },
  cancel: { plot: 'listens', use: async (run) => [await reasonOf(run, 'cancel'), await outcomeOf(run)] },
  retry: { plot: 'fails once', use: async (run) => [await reasonOf(run, 'retry'), await outcomeOf(run)] },
  runNow: { plot: 'backs off', use: (run) => reasonOf(run, 'runNow') },
  fork: { plot: 'answers', use: async (run) => await outcomeOf(await run.fork('greet')) },
  retryUndos: { plot: 'owes an undo', use: (run) => reasonOf(run, 'retryUndos') },
  waiveUndos: { plot: 'owes an undo', use: (run) => reasonOf(run, 'waiveUndos') },
  unpin: { plot: 'answers', use: (run) => reasonOf(run, 'unpin') },
}

/** A log that is followed ends with its run, and not before. */
async function stateAtEndOfLog(run: RunHandle): Promise<unknown> {
  const stateAtEnd = Array.fromAsync(run.logs({ follow: true })).then(() => run.describe())
  await run.send('word', 'heard')
  return (await stateAtEnd).state
}

type Handles = Pick<System, 'open'> & { readonly runs: Pick<System['runs'], 'get'> }

/** Each method must do for a run that gets its key late what it does for one that had it from the start. */
async function assertHandlesFollow(system: System, caller: Handles): Promise<void> {
  const { work, named } = newDesk()
  const start = async (desk: typeof work, plot: Plot) => {
    const id = String(++ticketCount)
    return { id, run: await caller.open(desk).answer.start(id, plot) }
  }
  const rows = []
  for (const [method, trial] of Object.entries(trials)) {
    const [own, byKey] = [await start(named, trial.plot), await start(named, trial.plot)]
    assert.notEqual(own.run.key, `ticket-${own.id}`)
    for (const handle of [own.run, caller.runs.get(byKey.run.key)])
      assert.deepEqual(
        Object.keys(handle)
          .filter((name) => name !== 'key' && name !== 'isNew')
          .toSorted(),
        Object.keys(trials).toSorted(),
      )
    const late = [own, { id: byKey.id, run: caller.runs.get(byKey.run.key) }]
    rows.push({ method, trial, late, control: await start(work, trial.plot) })
  }
  await system.serve(work)
  const settled = async ({ id, run }: { id: string; run: RunHandle }): Promise<RunHandle> => {
    for (;;) {
      const found = await system.runs
        .get(`ticket-${id}`)
        .describe()
        .catch(() => undefined)
      if (found !== undefined && !['ready', 'running'].includes(found.state)) return run
      await system.sleep(20)
    }
  }
  for (const { method, trial, late, control } of rows) {
    const expected = await trial.use(await settled(control))
    for (const each of late) assert.deepEqual([method, await trial.use(await settled(each))], [method, expected])
  }
}

describe('every method of a handle reaches the run under its declared key:', () => {
  it("a member's", () => simulated((system) => assertHandlesFollow(system, system)))

  it("a thin client's", needsPostgres, async () => {
    await using stack = new AsyncDisposableStack()
    const engine = stack.adopt(await TestPostgres.start(), (each) => each.close()).newSystem()
    const system = stack.use(await join({ engine, home: temporaryFolder().path }))
    await assertHandlesFollow(system, stack.use(connect({ engine })) as Handles)
  })
})

it('a stream that is open before the run has its key goes on under that key', () =>
  simulated(async (system) => {
    const { work, named } = newDesk()
    const run = await system.open(named).answer.start('1', 'answers')
    const choices = [{}, { tail: 5 }, { fromStep: 'greet' }, { children: true }]
    const streams = choices.map((choice) => Array.fromAsync(run.events(choice), ({ value }) => value))
    const states = Array.fromAsync(run.watch(), ({ state }) => state)
    await system.sleep(1_000)
    await system.serve(work)
    assert.deepEqual(
      (await states).filter((state) => state !== 'ready' && state !== 'running'),
      ['done'],
    )
    for (const stream of streams) assert.deepEqual(await stream, ['hello'])
  }))

it('a run that is woken before it has its key does not wait again', () =>
  simulated(async (system) => {
    const { work, named } = newDesk()
    const run = await system.open(named).answer.with({ delayMs: 3_600_000 }).start('1', 'answers')
    assert.equal(await run.runNow(), true)
    await system.serve(work)
    assert.equal(await run.result({ timeoutMs: 60_000 }), 'answered')
  }))

it('a cancellation at any commit of the change of keys leaves no run behind', slow, async () => {
  for (let commitsBefore = 0; commitsBefore < 8; commitsBefore++)
    await simulated(async (system) => {
      const { work, named } = newDesk()
      const run = await system.open(named).answer.start('1', 'listens')
      await run.send('another word', 1)
      const { engine } = system.internals.member
      const transact = engine.transact.bind(engine)
      const isCancelled = Promise.withResolvers<boolean>()
      let commits = 0
      engine.transact = async (transaction) => {
        if (transaction.runs !== undefined && commits++ === commitsBefore) {
          isCancelled.resolve(run.cancel())
          await system.sleep(200)
        }
        return await transact(transaction)
      }
      await system.serve(work)
      await system.sleep(5_000)
      if (commits <= commitsBefore) return
      assert.equal(await isCancelled.promise, true)
      assert.equal(await outcomeOf(run), 'cancelled')
      for await (const { key, state } of system.runs.list())
        assert.equal(state, 'cancelled', `${key}, ${commitsBefore}`)
    })
})

it('a parent that calls the run by its generated key gets its outcome, before and after the change', slow, () =>
  simulated(async (system) => {
    const { work, named } = newDesk()
    const parents = defineWork('parents', {
      wait: (key: string) => step.with({ key, onConflict: 'use-existing' }).call('child', named.answer, '1', 'listens'),
    })
    await system.serve(parents)
    const { wait } = system.open(parents)
    const run = await system.open(named).answer.start('1', 'listens')
    const early = await wait.start(run.key)
    const events = Array.fromAsync(early.events({ children: true }), ({ value }) => value)
    await system.sleep(1_000)
    await system.serve(work)
    await system.sleep(1_000)
    const late = await wait.start(run.key)
    await system.sleep(1_000)
    await run.send('word', 'heard')
    assert.deepEqual([await early.result(), await late.result(), await wait(run.key)], ['heard', 'heard', 'heard'])
    assert.deepEqual(await events, ['hello'])
  }),
)

describe('a parent that awaits its own child by the generated key', () => {
  /** Calls `test` when the child has its declared key, and the parent awaits it. */
  const play = (test: (parent: RunHandle, child: RunHandle, system: System) => Promise<void>) =>
    simulated(async (system) => {
      const { work, named } = newDesk()
      const parents = defineWork('parents', {
        async wait(): Promise<string> {
          const key = await step.start('start', named.answer, '1', 'listens')
          await step.receive('go', z.boolean())
          return await step.with({ key }).call('await', named.answer, '1', 'listens')
        },
      })
      await system.serve(parents)
      const parent = await system.open(parents).wait.start()
      await system.sleep(1_000)
      await system.serve(work)
      await system.sleep(1_000)
      await parent.send('go', true)
      await system.sleep(1_000)
      await test(parent, system.runs.get('ticket-1'), system)
    })
  const cancelled = { code: 'cancelled' }

  for (const force of [false, true])
    it(`cancels that child${force ? ' by force' : ''}`, () =>
      play(async (parent, child) => {
        await parent.cancel({ force })
        for (const run of [parent, child]) await assert.rejects(run.result({ timeoutMs: 60_000 }), cancelled)
      }))

  it('retries that child after a cancellation', () =>
    play(async (parent, child, system) => {
      await parent.cancel()
      await assert.rejects(parent.result({ timeoutMs: 60_000 }), cancelled)
      await parent.retry()
      await system.sleep(1_000)
      await child.send('word', 'heard')
      assert.equal(await parent.result({ timeoutMs: 60_000 }), 'heard')
    }))
})

it('a queue removes the job by its generated key', () =>
  simulated(async (system) => {
    const { work, named } = newDesk()
    const run = await system.open(named).answer.start('1', 'answers')
    await system.queue('/desk').pause()
    await system.serve(work)
    await system.sleep(1_000)
    assert.equal(await system.queue('/desk').remove(run.key), 1)
    await assert.rejects(run.describe(), { code: 'run-unknown' })
  }))

it('a page, the commands and the console reach the run by its generated key', slow, async () => {
  await using box = new Sandbox()
  const system = await box.member('m1')
  const functions = {
    answer: (id: string) =>
      step('greet', () => {
        emit('hello')
        console.log('greeted')
        if (id === 'rude') throw new Error('The desk is closed.')
        return 'answered'
      }),
  }
  const { answer } = system.open(defineWork<typeof functions>('desk'))
  const [run, failed] = [await answer.start('1'), await answer.start('rude')]
  const { key } = run
  const page = await eventsResponse(system.runs.get(key), new Request('http://127.0.0.1/'), { withResult: true })
  const defaults = { functions: { answer: { fromArguments: { key: 'ticket-{0}' } } } } as const
  await system.serve(defineWork('desk', functions, { defaults }))
  assert.match(await page.text(), /"value":"hello".*"state":"done","result":"answered"/s)
  await assert.rejects(failed.result())

  const printed = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await box.run(args)
    assert.equal(code, 0, stderr)
    return stdout
  }
  assert.partialDeepStrictEqual(await box.json(['work', 'runs', key]), { key: 'ticket-1', state: 'done' })
  assert.match(await printed('work', 'runs', key, '--events'), /hello/)
  assert.match(await printed('logs', key), /greeted/)
  assert.match(await printed('work', 'journals', 'journals', key), /ticket-1/)
  assert.equal(await printed('work', 'runs', '--state', 'cancelled', '--retry'), '')

  const { ask } = await openConsole(box)
  assert.partialDeepStrictEqual(await ask('workRun', { key }), { key: 'ticket-1', state: 'done' })
  assert.match(JSON.stringify(await ask('workRunValue', { key, part: 'result' })), /answered/)
  assert.match(JSON.stringify(await ask('workRunLog', { key })), /greeted/)
  assert.match(JSON.stringify(await ask('workRunEvents', { key })), /hello/)

  assert.match(await printed('work', 'runs', key, '--purge', '--dry-run'), /ticket-1/)
  assert.match(await printed('work', 'runs', key, '--purge'), /Purged 2 runs/)
})
