/** The rules on undoing, further attempts and rejections: see docs/guides/durable/undo.md and retry.md. */
import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { z } from 'zod'
import { encode } from '../../../src/base/codec/codec.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import { checkCrashes } from '../../../src/work/testing/check-crashes.ts'
import { hang } from '../../../src/work/testing/mocks.ts'
import { testRun } from '../../../src/work/testing/test-run.ts'
import { errorOf, resultOf } from './owned-run.ts'
import { exportedChild, type Main, VirtualRun } from './virtual-run.ts'

describe('the rules of a run', () => {
  let log: string[] = []
  beforeEach(() => void (log = []))

  const note = (name: string): Promise<string> => step(name, () => (log.push(name), name))
  const tidy = (name: string): Promise<string> => step.cleanup(() => note(name))
  const fail = (name: string): Promise<never> => step(name, () => Promise.reject(new Error(`${name} has failed`)))
  const wait = (name: string): Promise<boolean> => step.receive(name, z.boolean())
  const message = (name: string) => ({ kind: 'message', id: name, name, atMs: 0, value: encode(true) }) as const

  /** Its body ignores its signal. */
  function slow(work: Parameters<Main>[0], name: string, durationMs: number, timeoutMs?: number): Promise<unknown> {
    const body = async ({ signal }: { signal: { aborted: boolean } }): Promise<void> => {
      await work(durationMs, 0)
      log.push(signal.aborted ? `${name}, aborted` : name)
    }
    return step(name, body, { timeoutMs })
  }

  describe('an undo begins', () => {
    const cases: Record<string, [Main, string[]]> = {
      'without a body that has timed out, after its grace': [(work) => slow(work, 'book', 9_000, 100), ['undo']],
      'after a sibling that ends in its grace': [
        (work) => Promise.all([slow(work, 'book', 900), fail('car')]),
        ['book', 'undo'],
      ],
      'after a sibling that outlasts its grace': [
        (work) => Promise.all([fail('car'), slow(work, 'book', 9_000)]),
        ['book', 'undo'],
      ],
      'after all items of such a map': [
        (work) =>
          Promise.all([
            fail('car'),
            step.map('book', ['a', 'b', 'c'], (room) => work(4_000, 0).then(() => log.push(room)), { concurrency: 1 }),
          ]),
        ['a', 'b', 'c', 'undo'],
      ],
      'after a sibling that had to be aborted': [
        (work) => Promise.all([fail('car'), slow(work, 'book', 34_000)]),
        ['book, aborted', 'undo'],
      ],
      'at once beside steps that only share a handler': [
        (work) =>
          new Promise((_, reject) => {
            const onError = (error: Error): void => reject(error)
            for (const each of [slow(work, 'book', 900), fail('car')]) each.then(() => undefined, onError)
          }),
        ['undo', 'book'],
      ],
      'after the other branches of step.all have cleaned up': [
        (work) =>
          step.all('trip', {
            hotel: () => slow(work, 'book', 900).finally(() => tidy('release')),
            car: () => step.sleep('think', 10).then(() => fail('car')),
          }),
        ['book, aborted', 'release', 'undo'],
      ],
    }
    for (const [when, [main, expected]] of Object.entries(cases))
      it(when, async () => {
        const run = new VirtualRun((work) => (main(work) as Promise<unknown>).catch(() => note('undo')))
        assert.equal(resultOf(await run.executeFor(40_000)), 'undo')
        assert.deepEqual(log.slice(0, expected.length), expected)
        const { length } = run.journal
        assert.deepEqual([resultOf(await run.finish()), run.journal.length], ['undo', length])
      })
  })

  describe('the sibling of a failure in Promise.all', () => {
    it('gives its result to a function that awaits it, however late, and also after a crash', async () => {
      for (const crashAtMs of [1_000, 6_000, 50_000]) {
        const run = new VirtualRun(async (work) => {
          const steps = [step('upload', () => work(100_000, 'uploaded')), fail('preview')]
          await Promise.all(steps).catch(() => Promise.allSettled(steps))
          return await steps[0]
        })
        await run.executeFor(crashAtMs)
        assert.equal(resultOf(await run.executeFor(200_000)), 'uploaded')
      }
    })

    it('is the problem of a function that awaits it for long, until it ends', async () => {
      const run = new VirtualRun(async (work) => {
        const steps = [step('upload', () => work(100_000, 'uploaded')), fail('preview')]
        await Promise.all(steps).catch(() => Promise.allSettled(steps))
        await step('next', hang)
      })
      await run.executeFor(29_000)
      assert.equal(run.problem, undefined)
      await run.pass(2_000)
      assert.match(run.problem ?? '', /step "upload" is still running 30 s after the step "preview"/)
      await run.pass(70_000)
      assert.equal(run.problem, undefined)
    })

    it('is aborted and awaited before the run fails', async () => {
      const run = new VirtualRun((work) => Promise.all([slow(work, 'book', 9_000), fail('car')]))
      assert.equal(await run.executeFor(8_000), undefined)
      assert.equal((await run.executeFor(10_000))?.kind, 'failed')
    })

    it('holds nothing up for good if only its signal ends it', async () => {
      const failing = () => Promise.all([step('heartbeat', hang), fail('car')])
      const caught = () => failing().catch(() => undefined)
      const cases: [main: () => unknown, endMs: number][] = [
        [failing, 5_000],
        [caught, 30_000],
        [() => caught().then(() => note('undo')), 30_000],
        [() => caught().then(() => step.call('undo', () => 0)), 30_000],
        [() => caught().then(caught), 60_000],
        [() => step.all('trip', { failing }), 5_000],
        [() => step.all('trip', { caught }), 30_000],
      ]
      for (const [main, endMs] of cases) {
        const run = testRun(main)
        await run.result().catch((error: Error) => assert.match(error.message, /car has failed/))
        assert.deepEqual([run.elapsedMs, run.problem], [endMs, undefined], String(main))
      }
    })
  })

  it('a deadline ends a failed Promise.all of a step that is not cancellable and one that waits for its retry', async () => {
    const main = () =>
      Promise.all([
        step('shielded', hang, { cancellable: false, timeoutMs: 100 }),
        step('retried', () => Promise.reject(new Error('away')), { attempts: 9, backoff: { initialMs: 1_000 } }),
      ]).catch(() => wait('never'))
    await assert.rejects(testRun(main, [], { deadlineMs: 50 }).result(), { code: 'timed-out' })
  })

  it('a body that has lost a race begins again only if it is awaited again', async () => {
    for (const isAwaitedAgain of [false, true]) {
      let begun = 0
      const run = new VirtualRun(async (work) => {
        const charge = step('charge', () => work(500, ++begun))
        await Promise.race([charge, step.sleep('patience', 10)])
        await wait('packed')
        return isAwaitedAgain ? await charge : await slow(work, 'ship', 10)
      })
      await run.executeFor(50)
      assert.equal((await run.executeFor(50))?.kind, 'suspended')
      run.inbox.push(message('packed'))
      assert.equal((await run.finish())?.kind, 'done')
      assert.equal(begun, isAwaitedAgain ? 2 : 1)
    }
  })

  it('a forgotten body is executed beside a race that has nothing to do with it', async () => {
    await testRun(async () => {
      void note('mail')
      await Promise.race([Promise.resolve(), new Promise(() => undefined)])
    }).result()
    assert.deepEqual(log, ['mail'])
  })

  describe('step.all and step.race', () => {
    it('name their steps by branch, and survive every crash', async () => {
      const key = (): Promise<string> => step('book', (context) => context.key)
      const trip = async () => {
        const booked = await step.all('trip', {
          hotel: key,
          car: () => step.all('rent', { small: key }),
          none: () => 1,
        })
        return [booked, await step.race('answer', { yes: () => wait('yes'), late: () => step.sleep('limit', 50) })]
      }
      assert.deepEqual((await checkCrashes(trip)).expected.result, [
        { hotel: 'test/trip.hotel.book', car: { small: 'test/trip.car.rent.small.book' }, none: 1 },
        { name: 'late', value: undefined },
      ])
    })

    it('leave a message that a loser has not got to the next round', async () => {
      const run = testRun(async () => {
        const round = () => step.race('round', { yes: () => wait('yes'), no: () => wait('no') })
        return [(await round()).name, (await round()).name, (await round()).name]
      })
      for (const name of ['no', 'yes', 'no']) {
        run.send(name, true)
        await run.skip(1)
      }
      assert.deepEqual(await run.result(), ['no', 'yes', 'no'])
    })

    it('cancel the child of a loser, and wait for its cleanup', async () => {
      const child = () =>
        wait('never').finally(() =>
          step.cleanup(() => step.sleep('slowly', 100).then(() => note('child has cleaned up'))),
        )
      const parent = () =>
        step
          .race('first', { child: () => step.call('part', child), late: () => step.sleep('limit', 50) })
          .then(() => note('fallback'))
      await testRun(parent).result()
      assert.deepEqual(log, ['child has cleaned up', 'fallback'])
    })

    it('leave a branch that ignores its cancellation, listens, or awaits something outside', async () => {
      const main = async () => {
        const outside = wait('outside')
        const { name } = await step.race('first', {
          deaf: async () => {
            for (;;) await wait('never').catch(() => undefined)
          },
          outside: () => outside.then(() => note('too late')),
          winner: () => {
            void (async () => await wait('listener'))()
            return step.sleep('limit', 50)
          },
        })
        await outside
        return await note(name)
      }
      const run = testRun(main)
      await run.skip(100)
      run.send('outside', true)
      assert.deepEqual([await run.result(), log], ['winner', ['winner']])
      assert.match(run.problem ?? '', /The branch "first.deaf" was cancelled .* The branch "first.outside"/)
    })

    it('report a skipped step of a branch also if the run fails or misses its deadline', async () => {
      const a = () => wait('slot').finally(() => note('slot'))
      const b = () => step.sleep('later', 50).then(() => fail('b'))
      for (const deadlineMs of [10, Infinity]) {
        const run = testRun(() => step.all('both', { a, b }), [], { deadlineMs })
        await assert.rejects(run.result())
        assert.match(run.problem ?? '', /skipped "both.a.slot"/)
      }
    })

    it('let every branch clean up when the run is cancelled', async () => {
      const branch = (name: string) => () => wait(name).finally(() => tidy(`undo ${name}`))
      const run = testRun(() =>
        step.all('both', { a: () => wait('x'), b: branch('b'), c: branch('c') }).finally(() => tidy('end')),
      )
      await run.cancel()
      await assert.rejects(run.result(), { code: 'cancelled' })
      assert.deepEqual(log, ['undo b', 'undo c', 'end'])
    })

    const slowLoser = (): Promise<unknown> =>
      step.race('inner', {
        loser: () => wait('never').finally(() => step.cleanup(() => step.sleep('cleanup', 100))),
        winner: () => step.sleep('limit', 10),
      })
    const deaf = (): Promise<unknown> => wait('never').catch(() => undefined)
    const interrupted: Record<string, () => Promise<unknown>> = {
      'while a loser cleans up': slowLoser,
      'although their branch ignores it': () => step.all('one', { deaf }),
    }
    for (const [when, scope] of Object.entries(interrupted))
      it(`throw the cancellation of the code around them ${when}`, async () => {
        const main = () =>
          scope()
            .then(() => note('ship'))
            .finally(() => tidy('undo'))
        await assert.rejects(testRun(main, [], { deadlineMs: 50 }).result(), { message: /its deadline\.$/ })
        await testRun(() => step.race('outer', { main, late: () => step.sleep('limit', 50) })).result()
        assert.deepEqual(log, ['undo', 'undo'])
      })

    it('let a branch clean up that awaited a cancelled step outside of it', async () => {
      const main = (outside = wait('never')) => step.all('one', { a: () => outside.finally(() => tidy('undo')) })
      await assert.rejects(testRun(main, [], { deadlineMs: 50 }).result(), { code: 'timed-out' })
      assert.deepEqual(log, ['undo'])
    })

    it('report the failed cleanup of a branch', async () => {
      const loser = () => wait('never').finally(() => step.cleanup(() => fail('release')))
      const main = () => step.race('first', { loser, late: () => step.sleep('limit', 50) })
      const run = testRun(main)
      await run.result()
      assert.match(run.problem ?? '', /"first.loser.release", which failed/)
      await assert.rejects(testRun(main, [], { deadlineMs: 10 }).result(), /then failed at step "first.loser.release"/)
    })

    it('refuse what is not a set of named functions', async () => {
      for (const branches of [[() => 1], { a: Promise.resolve() }, {}, undefined])
        await assert.rejects(testRun(() => step.race('first', branches as never)).result(), /of step "first"/)
    })
  })

  describe('a further attempt', () => {
    const flaky = (name: string): Promise<unknown> =>
      step(name, () => (step.run.attempt === 1 ? Promise.reject(new Error('away')) : log.push(name)))
    const allOf = async (branches: Promise<unknown>[]): Promise<void> => {
      if ((await Promise.allSettled(branches)).some(({ status }) => status === 'rejected'))
        throw new Error('some failed')
    }
    const later = (): Promise<unknown> => step.sleep('later', 10).then(() => note('b'))
    const sound: Record<string, [() => Promise<unknown>, string[]]> = {
      'repeats all that failed together': [() => allOf([flaky('a'), flaky('b'), note('c')]), ['c', 'a', 'b']],
      'repeats a failure that other branches have outlived': [() => allOf([flaky('a'), later()]), ['b', 'a']],
      'keeps a failure that a fallback has replaced': [
        () =>
          flaky('a')
            .catch(() => note('fallback'))
            .then(() => flaky('b')),
        ['fallback', 'b'],
      ],
      'continues the branches that step.all has cancelled': [
        () => step.all('both', { a: () => flaky('a'), b: later }),
        ['a', 'b'],
      ],
      'repeats a step.race that a failure has decided': [
        () => step.race('first', { a: () => flaky('a'), b: later }),
        ['a'],
      ],
      'repeats the cleanup of its first step, under a new key': [
        () => flaky('rent').finally(() => step('release', ({ key }) => log.push(key))),
        ['test/release', 'rent', 'test/release@2'],
      ],
    }
    for (const [what, [main, expected]] of Object.entries(sound))
      it(what, async () => {
        await testRun(main, [], { attempts: 2 }).result()
        assert.deepEqual(log, expected)
      })

    it('is not made if a step that runs once was cancelled beside the failure', async () => {
      const b = () => step('b', hang, { once: true })
      const main = () => step.all('both', { a: () => step.sleep('later', 10).then(() => flaky('a')), b })
      await assert.rejects(testRun(main, [], { attempts: 2 }).result(), /failed at step "both.a.a": away/)
    })

    it('follows one whose time was up, which has undone nothing', async () => {
      const slowAtFirst = () => step('b', (): unknown => (step.run.attempt === 1 ? hang() : log.push('b')))
      const main = () =>
        note('a')
          .then(slowAtFirst)
          .catch(() => tidy('undo'))
      await testRun(main, [], { attempts: 2, attemptTimeoutMs: 100 }).result()
      assert.deepEqual(log.splice(0), ['a', 'b'])
      await assert.rejects(testRun(main, [], { attemptTimeoutMs: 100 }).result(), { code: 'timed-out' })
      assert.deepEqual(log, ['a', 'undo'])
    })

    const unsound: Record<string, () => Promise<unknown>> = {
      'a finally block': () =>
        note('b')
          .then(() => flaky('a'))
          .finally(() => note('undo')),
      'a finally block behind allSettled': () => allOf([flaky('a'), later()]).finally(() => note('undo')),
      'the cleanup of a branch': () =>
        step.all('both', {
          a: () => step.sleep('later', 10).then(() => flaky('a')),
          b: () =>
            note('b')
              .then(() => wait('never'))
              .finally(() => tidy('undo')),
        }),
    }
    for (const [what, main] of Object.entries(unsound))
      it(`does not continue on records after ${what}`, async () => {
        await assert.rejects(testRun(main, [], { attempts: 3 }).result(), { code: 'handler-failed' })
        assert.deepEqual(log, ['b', 'undo'])
      })
  })

  describe('a rejection that nothing handles', () => {
    const listen = async (): Promise<void> => {
      try {
        await step.receive('news', z.string(), { timeoutMs: 100 })
      } finally {
        await note('stop listening')
      }
    }
    const main = (): Promise<boolean> => (void listen(), wait('never'))

    it('is ignored after a cancellation', async () => {
      const run = testRun(main)
      await run.cancel()
      await assert.rejects(run.result(), { code: 'cancelled' })
    })

    it('fails the run otherwise', async () => {
      await assert.rejects(testRun(main).result(), /failed at step.receive "news": A promise was rejected/)
    })

    it('fails the run, and not the process, if it is the refusal of a step', async () => {
      for (const ask of [() => step.sleep('', 1), () => step.map('m', 1 as never, note), () => step.patched('')])
        await assert.rejects(testRun(() => (void ask(), wait('never'))).result(), /A promise was rejected/)
    })

    it('is ignored if it is the cancellation of a forgotten scope', async () => {
      const forget = (): Promise<boolean> => (void step.all('inner', { a: () => wait('a') }), wait('never'))
      await assert.rejects(testRun(forget, [], { deadlineMs: 10 }).result(), { code: 'timed-out' })
      await testRun(() => step.race('outer', { forget, late: () => step.sleep('limit', 50) })).result()
    })
  })

  describe('a child', () => {
    it('exists before any body begins, and although the function throws', async () => {
      const hasChild = (): boolean => run.journal.some(({ kind }) => kind === 'child')
      const run: VirtualRun = new VirtualRun(async () => {
        const [seen] = [step('tell', hasChild), step.call('first', exportedChild, 1)]
        if (await seen) void step.call('second', exportedChild, 2)
        throw new Error('no')
      })
      run.onBatch = () => void run.time.clock.after(5, () => run.execution?.recorded())
      errorOf(await run.finish())
      assert.equal(run.journal.filter(({ kind }) => kind === 'child').length, 2)
    })

    it('is reported like a body if it has failed and nothing has looked at it', async () => {
      const run = new VirtualRun(async () => {
        void step.call('invoice', exportedChild, 1)
        void fail('forgotten')
        void fail('handled').catch(() => undefined)
        await wait('packed')
      })
      await run.finish()
      run.inbox.push({ kind: 'child', id: 'a', key: 'run/invoice', isFailure: true, value: encode(new Error('no')) })
      await run.finish()
      run.inbox.push(message('packed'))
      const unfinished =
        'The function returned without awaiting step "forgotten", which failed; step.call "invoice", which failed.'
      assert.partialDeepStrictEqual(await run.finish(), { kind: 'done', unfinished })
    })
  })
})
