/** What each kind of step does, live and replayed. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import type { CardumenError } from '../../../src/base/cardumen-error.ts'
import { decode, encode } from '../../../src/base/codec/codec.ts'
import type { Arrival } from '../../../src/work/model/journal.ts'
import type { StepContext } from '../../../src/work/replay/step.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import { slow } from '../../support/effort.ts'
import { testRun } from '../../../src/work/testing/test-run.ts'
import { errorOf, resultOf } from './owned-run.ts'
import { exportedChild, type Main, VirtualRun } from './virtual-run.ts'

const never = (): Promise<never> => new Promise(() => undefined)
const refuse = (): Promise<never> => Promise.reject(new RangeError('refused'))
const codeOf = (error: unknown): string => (error as CardumenError).code
const changed = { code: 'changed' as const }

function message(id: string, value: unknown, atMs = 0): Arrival {
  return { kind: 'message', id, name: 'vote', atMs, value: encode(value) }
}

/** Takes steps of these names one after the other, and notes each body that runs. */
function inOrder(names: string, ran: string[] = []): Main {
  return async () => {
    for (const name of names) await step(name, () => ran.push(name))
  }
}

describe('a step', () => {
  it('begins when the records before it are durable, and the last record leaves with the result', async () => {
    const ran: string[] = []
    const run = new VirtualRun(inOrder('ab', ran))
    run.onBatch = () => undefined
    await run.executeFor(50)
    assert.deepEqual(ran, ['a'])
    run.execution?.recorded()
    assert.equal((await run.pass(0))?.kind, 'done')
    assert.equal(run.commitCount, 2)
  })

  it('is aborted when it is cut off, and runs again with the same key', async () => {
    const seen: StepContext[] = []
    const run = new VirtualRun(() => step('pay', (context) => (seen.push(context) === 1 ? never() : 'paid')))
    await run.executeFor(0)
    assert.equal(resultOf(await run.finish()), 'paid')
    assert.deepEqual(
      seen.map(({ key, attempt, signal }) => `${key} ${attempt} ${signal.aborted}`),
      ['run/pay 1 true', 'run/pay 1 false'],
    )
  })

  it('does not run again if it is marked once', async () => {
    const run = new VirtualRun(() => step('pay', never, { once: true }))
    await run.executeFor(0)
    assert.partialDeepStrictEqual(
      { ...(errorOf(await run.finish()).cause as object) },
      { code: 'step-interrupted', executed: 'unknown' },
    )
  })

  it('counts its attempts across executions, with growing pauses', async () => {
    const options = { attempts: 4, backoff: { initialMs: 10, factor: 3, maxMs: 50 } }
    const run = new VirtualRun(() => step('ship', refuse, options))
    assert.equal(errorOf(await run.finish()).message, 'The run "run" failed at step "ship": refused')
    assert.partialDeepStrictEqual(
      run.journal,
      [0, 10, 40, 90].map((atMs, index) => ({ atMs, attempt: index + 1 })),
    )
  })

  it('ignores the late result of an attempt that has timed out', async () => {
    const options = { attempts: 2, timeoutMs: 20, backoff: { initialMs: 0 } }
    const run = new VirtualRun((work) => step('ask', ({ attempt }) => work(attempt === 1 ? 25 : 15, attempt), options))
    assert.equal(resultOf(await run.finish()), 2)
  })

  it('gives the same values and errors live and replayed', async () => {
    class Declined extends Error {}
    const run = new VirtualRun(async () => {
      const bytes = await step('bytes', () => Buffer.from([1, 2]))
      const error = await step('fail', () => Promise.reject(new Declined('no'))).catch((thrown: unknown) => thrown)
      return [bytes.reverse()[0], Buffer.isBuffer(bytes), error instanceof Declined]
    })
    assert.deepEqual(resultOf(await run.finish()), [2, true, true])
    assert.deepEqual(resultOf(await run.finish()), [2, true, true])
  })

  it('may fail before the function awaits it', async () => {
    const run = new VirtualRun(async (work) => {
      const early = step('early', refuse)
      await step('late', () => work(5, 0))
      await early
    })
    assert.match(errorOf(await run.finish()).message, /at step "early"/)
  })

  it('names start when it is reached in a plain call', async () => {
    await assert.rejects(step('pay', never), { code: 'not-durable', message: /"pay".* with start/ })
  })

  const refusals: readonly (readonly [Main, RegExp])[] = [
    [() => step('', never), /step name "" is not valid/],
    [() => step('a', never() as never), /The body of step "a"/],
    [() => step('a', never, { attempts: 0 }), /attempts of step "a" is 0/],
    [() => step('a', never, { attempts: 2, once: true }), /1 for a step that runs once/],
    [() => step('a', never, { backoff: 5 as never }), /backoff of step "a" is 5/],
    [() => step('a', never, { timeoutMs: -1 }), /timeoutMs of step "a" is -1/],
    [() => step('a', never, { retries: 3 } as never), /"retries"; it must be one of: attempts/],
    [() => step('a', never, { backoff: { max: 3 } as never }), /"max"; it must be one of: initialMs/],
    [() => step.receive('a', z.number(), 500 as never), /The last argument of step "a" is 500/],
    [() => step.sleep('a', NaN), /The duration of step "a" is NaN/],
    [() => step.receive('a', undefined as never), /a Standard Schema/],
    [() => step.receiveAny('a', z.number() as never), /schemas by name/],
    [() => step.call('a', never), /not an export/],
    [() => step.continueAs(never), /step.continueAs is not an export/],
    [() => step.call('a', exportedChild, never as never), /The arguments of step.call "a"/],
    [() => step('a', () => step('b', never)), /inside the body of step "a"/],
    [() => step('a', () => ({ never }), { attempts: Infinity }), /The result of step "a": \$.never/],
    [() => step('a', () => 'x'.repeat(1_000)), /over the limit of 1000/],
    [() => ({ never }), /The result of the run "run": \$.never/],
  ]
  for (const [main, expected] of refusals)
    it(`refuses with ${expected}`, async () =>
      assert.match(errorOf(await new VirtualRun(main).finish()).message, expected))
})

describe('a run that waits', () => {
  it('leaves its thread, and keeps its time however often it is executed', async () => {
    const run = new VirtualRun(() => step.sleep('rest', 500))
    for (const _ of [1, 2])
      assert.partialDeepStrictEqual(await run.executeFor(250), { kind: 'suspended', wakeAtMs: 500 })
    assert.equal((await run.executeFor(0))?.kind, 'done')
  })

  it('is not replayed for each round of a long loop', async () => {
    let callCount = 0
    const run = new VirtualRun(async () => {
      callCount++
      for (let round = 0; round < 100; round++) await step.sleep('tick', 5)
      await step.receive('vote', z.number())
    })
    assert.partialDeepStrictEqual(await run.finish(), { kind: 'suspended', messages: ['vote'] })
    assert.equal(callCount, 17)
  })

  it('takes each message once, in order, and drops one that its schema refuses', async () => {
    const run = new VirtualRun(() => Promise.all([1, 2, 3].map(() => step.receive('vote', z.number()))))
    run.inbox = [message('a', 1), message('a', 1), message('b', 'two')]
    assert.equal((await run.finish())?.kind, 'suspended')
    run.inbox.push(message('c', 3), message('d', null), message('e', 4))
    assert.deepEqual(resultOf(await run.finish()), [1, 3, 4])
    assert.deepEqual(run.inbox, [])
  })

  const limited: readonly Main[] = [
    () => step.receive('vote', z.number(), { timeoutMs: 50 }).catch(codeOf),
    () => Promise.race([step.receive('vote', z.number()), step.sleep('limit', 50).then(() => 'timed-out')]),
  ]
  it('judges a message by when it was sent, however late it continues', async () => {
    for (const main of limited)
      for (const sentMs of [40, 60]) {
        const run = new VirtualRun(main)
        await run.executeFor(100)
        run.inbox.push(message('a', 1, sentMs))
        assert.equal(resultOf(await run.finish()), sentMs < 50 ? 1 : 'timed-out')
      }
  })

  it('starts each child once, also one that it does not await', async () => {
    const run = new VirtualRun(
      async () => void step.start('next', exportedChild, await step.call('part', exportedChild, 1)),
    )
    assert.partialDeepStrictEqual(await run.finish(), { children: ['run/part'] })
    run.inbox.push({ kind: 'child', id: 'a', key: 'run/part', isFailure: false, value: encode(7) })
    for (const _ of [1, 2]) assert.equal((await run.finish())?.kind, 'done')
    assert.deepEqual(
      run.journal.flatMap((entry) => (entry.kind === 'child' ? [entry.key, entry.value] : [])),
      ['run/part', encode([1]), 'run/next', encode([7])],
    )
  })

  it('finishes its running step and begins no other when it is drained', async () => {
    const run = new VirtualRun((work) => step('a', () => work(10, 0)).then(() => step('b', () => 'b', { once: true })))
    await run.executeFor(5)
    run.execution?.drain()
    assert.partialDeepStrictEqual(await run.pass(5), { kind: 'suspended', wakeAtMs: 0, entries: [{ name: 'a' }] })
    assert.equal(resultOf(await run.finish()), 'b')
  })

  it('fails when its journal is full', slow, async () => {
    const run = new VirtualRun(async () => {
      for (;;) await step.sleep('tick', 0)
    })
    assert.equal(errorOf(await run.finish()).code, 'too-large')
  })
})

describe('a cancelled run', () => {
  it('aborts its step, and cleans up across a crash when that and its children have ended', async () => {
    const seen: StepContext[] = []
    const effects: string[] = []
    const run = new VirtualRun((work) =>
      Promise.all([
        step('long', (context) => work(100, seen.push(context)).then(() => effects.push('booked'))),
        step.call('part', exportedChild, 1),
      ]).catch(() =>
        step.cleanup(async () => {
          await step('undo', () => effects.push('unbooked'))
          await step.sleep('settle', 10)
          await step('tell', () => effects.push('told'))
        }),
      ),
    )
    await run.executeFor(0)
    run.execution?.cancel('cancelled')
    assert.equal(await run.pass(99), undefined)
    assert.equal(codeOf(seen[0]?.signal.reason), 'cancelled')
    assert.partialDeepStrictEqual(await run.pass(1), { kind: 'suspended', children: ['run/part'] })
    assert.partialDeepStrictEqual(await run.finish(), { kind: 'suspended', children: ['run/part'] })
    assert.deepEqual(effects, ['booked'])
    run.inbox.push({ kind: 'child', id: 'a', key: 'run/part', isFailure: true, value: encode(new Error('cancelled')) })
    assert.equal((await run.finish())?.kind, 'cancelled')
    assert.partialDeepStrictEqual(run.journal, [{ children: ['run/part'] }, { kind: 'done', name: 'undo' }])
    assert.deepEqual(effects, ['booked', 'unbooked', 'told'])
  })

  it('ends, and says why, if it has plain cleanups, catches every error and goes round again', async () => {
    const run = new VirtualRun(async () => {
      for (let round = 1; ; round++) await step.sleep(`tick ${round}`, 10).catch(codeOf)
    })
    const { message } = errorOf(await run.finish({ deadlineAtMs: 25, hasPlainCleanups: true }))
    assert.match(message, /missed its deadline. The run was ended at step.sleep "tick 4"/)
  })

  it('says so if its cleanup fails', async () => {
    const cleanups = {
      'was cancelled.': () => step('refund', () => 0),
      'Its function then failed at step "refund": refused': () => step('refund', refuse),
      'Its function then threw: refused': refuse,
    }
    for (const [ending, cleanUp] of Object.entries(cleanups)) {
      const run = new VirtualRun(() =>
        step.receive('vote', z.number()).catch(async (error: unknown) => {
          await step.cleanup<unknown>(cleanUp)
          throw error
        }),
      )
      await run.finish()
      const end = await run.finish({ cancel: 'cancelled' })
      assert.ok(end?.kind === 'cancelled')
      const text = (decode(end.value) as Error).message
      assert.ok(text.endsWith(ending), text)
    }
  })

  it('lets a step that is not cancellable end, with all its attempts, and begins no other', async () => {
    const options = { cancellable: false, attempts: 2 }
    const run = new VirtualRun(async (work) => {
      await step('unlock', ({ attempt }) => (attempt === 1 ? work(100, 0).then(refuse) : 'unlocked'), options)
      await step('next', () => assert.fail('begun'))
    })
    assert.equal(errorOf(await run.finish({ deadlineAtMs: 50 })).code, 'timed-out')
    assert.partialDeepStrictEqual(run.journal, [{ kind: 'done', name: 'unlock' }, { kind: 'cancelled' }])
  })

  it('is not called if nothing of it has begun', async () => {
    const run = new VirtualRun(() => assert.fail('called'))
    assert.equal((await run.finish({ cancel: 'cancelled', isUntouched: true }))?.kind, 'cancelled')
    const ending = run.execute({ isUntouched: true })
    run.execution?.cancel('cancelled')
    assert.equal((await ending).kind, 'cancelled')
  })

  it('fails at its deadline, inside a step or asleep', async () => {
    for (const main of [(work) => step('long', () => work(100, 0)), () => step.sleep('long', 1_000)] as Main[]) {
      const run = new VirtualRun(main)
      assert.equal(errorOf(await run.finish({ deadlineAtMs: 50 })).code, 'timed-out')
      assert.equal(run.journal.find(({ kind }) => kind === 'cancelled')?.atMs, 50)
    }
  })

  it('ends without code that ignores its signal, unless a cleanup or a parent depends on that', async () => {
    const hang = () => step('long', never)
    for (const main of [hang, never]) {
      const hasPlainCleanups = main === hang
      const end = await new VirtualRun(main).executeFor(6_000, { deadlineAtMs: 50, hasPlainCleanups })
      assert.match(errorOf(end).message, /still running/)
      assert.equal(await new VirtualRun(main).executeFor(9_000, { deadlineAtMs: 50, isAwaited: true }), undefined)
    }
    const run = new VirtualRun(() =>
      hang().catch(() => step.cleanup(() => step('undo', () => assert.fail('too early')))),
    )
    assert.equal(await run.executeFor(9_000, { deadlineAtMs: 50 }), undefined)
  })
})

describe('a function that returns without awaiting', () => {
  it('has its bodies executed, with the steps that follow them, and its children started', async () => {
    const ran: string[] = []
    const run = new VirtualRun(() => {
      for (const names of ['ab', 'cd']) void inOrder(names, ran)(null as never)
      void step.call('part', exportedChild, 1)
      void step.sleep('late', 1_000)
      void step('bad', refuse)
      return 'returned'
    })
    const unfinished =
      'The function returned without awaiting step "bad", which failed; step.call "part", which goes on by itself; step.sleep "late", which was cut short.'
    for (const _ of [1, 2]) assert.partialDeepStrictEqual(await run.finish(), { kind: 'done', unfinished })
    assert.deepEqual(ran.toSorted(), ['a', 'b', 'c', 'd'])
    assert.partialDeepStrictEqual(run.journal, [{ kind: 'child', key: 'run/part' }])
  })

  const rest = (): Promise<void> => step.sleep('rest', 60_000)
  const restLater = async (): Promise<void> => await rest()
  const quick = (): Promise<number> => step('quick', () => 1)
  const waits: Record<string, () => Promise<unknown>> = {
    'a sleep': rest,
    'a child': () => step.call('part', async () => await rest()),
    'a Promise.all': () => Promise.all([rest(), quick()]),
    'a Promise.race': () => Promise.race([rest(), step.receive('never', z.int())]),
    'a race of functions': () => Promise.race([restLater(), restLater()]),
    'a step.all': () => step.all('both', { rest, quick }),
    'a step.race': () => step.race('either', { rest, never: () => step.receive('never', z.int()) }),
  }
  for (const [name, wait] of Object.entries(waits))
    it(`executes the steps that follow ${name}`, async () => {
      const sent: string[] = []
      const send = async (user: string): Promise<void> => {
        for (const round of [1, 2]) {
          await wait()
          await step(`send ${user}`, () => void sent.push(user + round))
        }
      }
      const run = testRun(() => {
        for (const user of ['a', 'b']) void send(user)
        return 'returned'
      })
      assert.equal(await run.result(), 'returned')
      assert.deepEqual([sent.toSorted(), run.problem], [['a1', 'a2', 'b1', 'b2'], undefined])
    })

  const losses: Record<string, () => Promise<unknown>> = {
    'has lost a race': () => Promise.race([rest(), quick()]),
    'is in a function that has lost': () => Promise.race([restLater(), quick()]),
    'has lost a race made by hand': () =>
      new Promise((resolve) => [rest(), step.sleep('short', 0)].forEach((sleep) => void sleep.then(resolve))),
    'was begun long before the race that it has lost': async () => {
      const limit = restLater()
      await quick()
      await Promise.race([limit, Promise.all([quick(), quick()])])
    },
    'is in a Promise.all that has failed': () => Promise.all([rest(), step('bad', refuse)]).catch(() => undefined),
  }
  for (const [name, main] of Object.entries(losses))
    it(`does not wait for a sleep that ${name}`, async () => {
      const run = testRun(main)
      await run.result()
      assert.equal(run.elapsedMs, 0)
    })

  it('can be cancelled while it waits', async () => {
    const run = testRun(() => void rest().then(() => step('late', () => assert.fail())))
    await run.skip(1_000)
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
  })
})

describe('a retried run', () => {
  it('repeats the step that failed it, and no failure that it had handled', async () => {
    const ran: string[] = []
    const flaky = (name: string) => step(name, () => (ran.push(name) <= 2 ? refuse() : name))
    const run = new VirtualRun(async () => {
      await flaky('handled').catch(codeOf)
      return await flaky('ship').catch(async (cause: unknown) => {
        await flaky('alert')
        throw new Error('not shipped', { cause })
      })
    })
    assert.equal((await run.finish())?.kind, 'failed')
    run.journal.push({ kind: 'retried', atMs: 0 })
    assert.equal(resultOf(await run.finish()), 'ship')
    assert.deepEqual(ran, ['handled', 'ship', 'alert', 'ship'])
  })

  for (const once of [false, true])
    it(`${once ? 'does not repeat once steps' : 'also repeats the steps'} that failed during its cleanup`, async () => {
      let isDown = true
      const run = new VirtualRun((work) =>
        Promise.all([1, 2, 3].map((id) => step('ship', () => (isDown ? refuse() : id), { once }))).catch(
          (error: Error) => step('tidy', () => work(5, 0)).then(() => Promise.reject(error)),
        ),
      )
      for (const _ of [1, 2]) {
        assert.equal((await run.finish())?.kind, 'failed')
        run.journal.push({ kind: 'retried', atMs: 0 })
      }
      isDown = false
      if (once) assert.match(errorOf(await run.finish()).message, /number 3/)
      else assert.deepEqual(resultOf(await run.finish()), [1, 2, 3])
    })

  it('continues where it was cancelled', async () => {
    const run = new VirtualRun(() =>
      step.sleep('rest', 10).then(
        () => step('ship', () => 'shipped'),
        () => step('undo', () => 'undone'),
      ),
    )
    await run.finish({ cancel: 'cancelled' })
    run.journal.push({ kind: 'retried', atMs: 0 })
    for (const _ of [1, 2]) assert.equal(resultOf(await run.finish()), 'shipped')
  })
})

describe('a function that no longer fits its journal', () => {
  async function rewritten(before: Main, after: Main): Promise<VirtualRun> {
    const run = new VirtualRun(before)
    await run.finish()
    run.main = after
    return run
  }

  it('fails before any body runs if its code is the same', async () => {
    const ran: string[] = []
    const error = errorOf(await (await rewritten(inOrder('ab'), inOrder('ax', ran))).finish())
    assert.equal(error.code, 'run-diverged')
    assert.match(error.message, /recorded step "b", but its function now asks for step "x"/)
    assert.deepEqual(ran, [])
  })

  it('may add and reorder steps if its code has changed', async () => {
    const ran: string[] = []
    const run = await rewritten(inOrder('abc'), inOrder('xacyb', ran))
    for (const _ of [1, 2]) assert.equal((await run.finish(changed))?.kind, 'done')
    assert.deepEqual(ran, ['x', 'y'])
  })

  it('keeps branches apart when a step is inserted into each', async () => {
    const branches =
      (isNew: boolean): Main =>
      (work) =>
        Promise.all(
          [30, 10, 20].map(async (id) => {
            if (isNew) await step('check', () => work(id, 0))
            return await step('send', () => id)
          }),
        )
    assert.deepEqual(resultOf(await (await rewritten(branches(false), branches(true))).finish(changed)), [30, 10, 20])
  })

  it('keeps branches apart that had overtaken each other after the position of an inserted step', async () => {
    const branches =
      (isNew: boolean): Main =>
      (work) =>
        Promise.all(
          [30, 10, 20].map(async (id) => {
            if (isNew) await step('check', () => work(id, 0))
            await step('fetch', () => (isNew ? refuse() : work(id, 0)))
            return await step('send', () => id)
          }),
        )
    const run = await rewritten(branches(false), branches(true))
    for (const _ of [1, 2]) assert.deepEqual(resultOf(await run.finish(changed)), [30, 10, 20])
  })

  it('may take steps one by one that it took concurrently', async () => {
    const run = await rewritten(
      (work) => Promise.all([30, 10].map((id) => step('fetch', () => work(id, id)))),
      async () => [await step('fetch', refuse), await step('fetch', refuse)],
    )
    assert.deepEqual(resultOf(await run.finish(changed)), [30, 10])
  })

  it('stops for a record that it never asks for, until that is skipped', async () => {
    const run = await rewritten(inOrder('abc'), inOrder('ac'))
    const end = await run.finish(changed)
    assert.equal(end?.kind, 'stopped')
    assert.match(end.message, /step "b"/)
    run.journal.push({ kind: 'retried', atMs: 0, skipsUnasked: true })
    assert.equal((await run.finish(changed))?.kind, 'done')
  })
})
