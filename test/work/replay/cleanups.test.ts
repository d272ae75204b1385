/** A success stays a success, and a stop stays a stop: see docs/guides/durable/cancel.md. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { step } from '../../../src/work/node/imported-step.ts'
import type { RunChangeOptions, RunHandle, StartOptions } from '../../../src/work/run-types.ts'
import { defineWork } from '../../../src/work/functions/interface.ts'
import { existingRun } from '../../../src/work/runs/state/rows.ts'
import { updateOf } from '../../../src/work/runs/state/run-transactions.ts'
import type { StepOptions } from '../../../src/work/replay/step.ts'
import { playOnHosts } from '../../../src/simulator/members/fixtures/on-hosts.ts'
import { codeOfExports, dryRun } from '../../../src/work/testing/dry-run.ts'
import { hang } from '../../../src/work/testing/mocks.ts'
import { FamilyRun } from '../../../src/work/testing/test-run.ts'
import { fc } from '../../support/seeded-properties.ts'

interface Tools {
  /** A step that takes this long, ignores its signal, and logs its name. */
  act(this: void, name: string, ms?: number, options?: StepOptions): Promise<unknown>
  /** The same with an undo, which logs `-NAME`. */
  book(this: void, name: string, ms?: number, options?: StepOptions): Promise<unknown>
  /** A step that fails after 100 ms, the first time only. */
  flaky(this: void): Promise<unknown>
  wait(this: void): Promise<unknown>
  /** A child that logs its name. */
  child(this: void, name: string): Promise<unknown>
  /** True after the event `deploy`. */
  readonly isNewCode: boolean
}

interface Case {
  readonly main: (tools: Tools) => Promise<unknown>
  readonly options?: StartOptions
  /** What happens to the run, one second apart. A retry, and a function, first wait for its end. */
  readonly events?: readonly ('cancel' | 'retry' | 'crash' | 'deploy' | ((run: RunHandle) => Promise<unknown>))[]
  /** The step of the one item that it owes at last. */
  readonly owes?: string
  /** The effects, and then the last state. */
  readonly log: string
  readonly problem?: RegExp
  readonly error?: RegExp
}

const nothing = z.null()

/** `older`: the run's row is as a release with plain cleanups has stored it. */
type Mode = 'default' | 'declared' | 'older'

function check(mode: Mode, cases: Record<string, Case>): void {
  for (const [title, { main, options, events = [], log: expected, problem, error, owes }] of Object.entries(cases))
    it(title, () => {
      const log: string[] = []
      const keys = new Set<string>()
      let failures = 0
      const act = (name: string, ms = 0, more?: object) =>
        step(
          name,
          async ({ system, key }) => {
            await system.sleep(ms)
            log.push(keys.has(key) ? `${name}(again)` : name)
            keys.add(key)
            return name
          },
          more,
        )
      const child = (name: string) => act(name)
      const tools: Omit<Tools, 'isNewCode'> = {
        child: (name) => step.call(name, child, name),
        act,
        book: (name, ms, more) => act(name, ms, { ...more, undo: (result: string) => log.push(`-${result}`) }),
        flaky: () => step('flaky', ({ system }) => system.sleep(100).then(() => assert.ok(failures++ > 0))),
        wait: () => step.receive('go', nothing),
      }
      const cleanups = mode === 'declared' ? mode : undefined
      const workOf = (isNewCode: boolean) =>
        defineWork('cases', { main: () => main({ ...tools, isNewCode }), child }, { cleanups })
      const work = workOf(false)
      const untilEnded = (run: RunHandle) => run.result({ timeoutMs: 90_000 }).catch(() => undefined)
      return playOnHosts(
        (world) =>
          world.on('m2', async (system) => {
            const run = await system
              .open(work)
              .main.with({ ...options })
              .start()
            const { engine } = system.internals.member
            if (mode === 'older')
              await engine.transact(updateOf(await existingRun(engine, run.key), { skipsPlainSteps: undefined }))
            const served = await world.on('m1', (own) => own.serve(work))
            for (const event of events) {
              await (event === 'retry' || typeof event === 'function' ? untilEnded(run) : system.sleep(1_000))
              if (typeof event === 'function') await event(run)
              else if (event === 'crash') world.crash('m1')
              else if (event === 'deploy') {
                await world.on('m1', async () => await served[Symbol.asyncDispose]())
                await system.serve(workOf(true))
              } else await run[event]()
            }
            if (events.includes('crash')) await world.on('m3', (own) => own.serve(work))
            await untilEnded(run)
            const description = await run.describe()
            assert.equal([...log, description.state].join(' '), expected)
            assert.match(description.problem ?? '', problem ?? /^$/)
            assert.equal(description.owedUndos?.find(({ reason }) => reason === 'skipped')?.step, owes)
            if (error !== undefined) await assert.rejects(run.result(), { message: error })
          }),
        { members: events.includes('crash') ? 3 : 2, hosts: 2 },
      )
    })
}

const ignore = (): void => undefined
const attempts = { attempts: 3 }

for (const mode of ['default', 'older'] as const) {
  describe(`in the ${mode} mode, a body that succeeds after its abort is not repeated`, () =>
    check(mode, {
      'in step.all': {
        main: ({ act, flaky }) => step.all('both', { flaky, mail: () => act('mail', 2_000).then(() => act('next')) }),
        options: attempts,
        log: 'mail next done',
      },
      'beside a function that throws': {
        main: ({ act, flaky }) => Promise.all([flaky(), (async () => [await act('mail', 2_000), await act('next')])()]),
        options: attempts,
        log: 'mail next done',
      },
      'after its own timeout': {
        main: ({ act }) => act('mail', 2_000, { timeoutMs: 500 }),
        options: attempts,
        log: 'mail done',
      },
      'during its backoff': {
        main: ({ act }) => act('mail', 2_000, { timeoutMs: 500, attempts: 2, backoff: { initialMs: 4_000 } }),
        log: 'mail done',
      },
      'after the timeout of an attempt': {
        main: ({ act }) => act('mail', 2_000).then(() => act('next')),
        options: { ...attempts, attemptTimeoutMs: 500 },
        log: 'mail next done',
      },
      'in a cancelled run that is retried': {
        main: ({ act }) => act('mail', 2_000).then(() => act('next')),
        events: ['cancel', 'retry'],
        log: 'mail next done',
      },
    }))

  describe(`in the ${mode} mode, undos`, () =>
    check(mode, {
      'run in reverse order, and a retry repeats their steps under new keys': {
        main: async ({ book, flaky }) => [await book('a'), await book('b'), await flaky()],
        events: ['retry'],
        log: 'a b -b -a a b done',
      },
      'forbid a retry if a step that stays may have used a result': {
        main: async ({ act, book, flaky }) => [await book('a'), await act('mail'), await flaky()],
        events: ['retry'],
        log: 'a mail -a failed',
      },
      'wait for the last attempt': {
        main: async ({ book, flaky }) => [await book('a'), await flaky()],
        options: attempts,
        log: 'a done',
      },
      'run if the run is cancelled between two attempts': {
        main: async ({ book, flaky }) => [await book('a'), await flaky()],
        options: { ...attempts, backoff: { initialMs: 50_000 } },
        events: ['cancel'],
        log: 'a -a cancelled',
      },
      'get the result of a body that long outlasts the cancellation': {
        main: async ({ book }) => [await book('a'), await book('b', 20_000), await book('c')],
        events: ['cancel', 'retry'],
        log: 'a b -b -a a b c done',
      },
      'get the result of a body that a crash has cut off': {
        main: async ({ book }) => [await book('a', 3_000), await book('b')],
        events: ['crash', 'cancel'],
        log: 'a -a cancelled',
      },
      'of a lost branch come before the fallback, also in a replay': {
        async main({ act, book }) {
          const slow = async () => [await book('a'), await book('b', 9_000), await book('c')]
          await step.race('race', { slow, quick: () => book('quick', 500) })
          await step.sleep('replay', 1_000)
          await act('fallback')
        },
        log: 'a quick b -b -a fallback done',
      },
      'take back all branches of a failed step.all, which the next attempt repeats': {
        main: ({ act, book, flaky }) =>
          step.all('all', { a: () => book('a'), b: () => book('b', 900), mail: () => act('mail', 50), flaky }),
        options: attempts,
        log: 'a mail b -b -a a b done',
      },
      'go on after one has failed, which is reported': {
        async main({ book, flaky }) {
          await book('a')
          await step('b', ignore, { undo: () => assert.fail('refused'), attempts: 2 })
          await flaky()
        },
        events: ['retry'],
        log: 'a -a failed',
        problem: /The undo of step "b" has failed: refused/,
      },
    }))
}

const newsletter: Case['main'] = async ({ act }) => {
  for (const user of ['ana', 'bea', 'eva']) await act(user, 2_000).catch(ignore)
}
const lostBranch: Case['main'] = ({ act, wait }) =>
  step.race('pay', { card: () => wait().catch(() => act('charge')), late: () => step.sleep('limit', 500) })
const alerting: Case['main'] = async ({ act, flaky }) => {
  await act('load')
  await flaky().catch(async (error: unknown) => {
    await act('alert')
    throw error
  })
}

describe('a plain step in catch after a failure', () => {
  check('default', {
    'ends the attempts, and stops a retry': {
      main: alerting,
      options: attempts,
      events: ['retry'],
      log: 'load alert failed',
    },
  })
  check('declared', {
    'costs nothing if the work declares its cleanups': { main: alerting, options: attempts, log: 'load alert done' },
  })
})

describe('a work without options', () =>
  check('default', {
    'begins nothing after a cancellation': {
      main: newsletter,
      events: ['cancel'],
      log: 'ana cancelled',
      problem: /skipped "bea", "eva"\./,
      owes: 'bea',
    },
    'begins nothing in a lost branch': {
      main: lostBranch,
      log: 'done',
      problem: /skipped "pay.card.charge"/,
      owes: 'pay.card.charge',
    },
    'gives a late result to a cleanup, which may sleep and race': {
      async main({ act, wait }) {
        const lock = await act('lock', 9_000)
        try {
          await act('work')
        } finally {
          await step.cleanup(async () => {
            await step.race('grace', { wait, late: () => step.sleep('limit', 500) })
            await act(`un${String(lock)}`)
          })
        }
      },
      events: ['cancel'],
      log: 'lock unlock cancelled',
    },
    'passes no point of no return after it has caught its cancellation': {
      async main({ act, book, wait }) {
        await book('charge')
        await wait().catch(ignore)
        await step.pointOfNoReturn()
        await act('ship')
      },
      events: ['cancel'],
      log: 'charge -charge cancelled',
    },
    'passes a point of no return with a late result, also in a replay': {
      async main({ act, book }) {
        await book('charge')
        await act('ship', 3_000)
        await step.pointOfNoReturn()
        await step.cleanup(() => step.sleep('pause', 3_000).then(() => act('tidy')))
      },
      events: ['cancel'],
      log: 'charge ship tidy cancelled',
    },
    'finishes a cleanup that was under way': {
      async main({ act }) {
        await step.cleanup(() => step.sleep('pause', 3_000).then(() => act('tidy')))
        await act('next')
      },
      events: ['cancel'],
      log: 'tidy cancelled',
    },
    'is undone although its loop never ends': {
      async main({ book, wait }) {
        await book('a')
        for (;;) await wait().catch(ignore)
      },
      events: ['cancel'],
      log: 'a -a cancelled',
      problem: /in a loop that kept catching its cancellation/,
      error: /The run was left at "go", in a loop that kept catching its cancellation: rethrow that error\.$/,
    },
    'stops a library through the signal of its run': { main: listen, events: ['cancel'], log: 'a tidy cancelled' },
    'stops a library through the signal of its branch': {
      main: (tools) => step.race('race', { listen: () => listen(tools), quick: () => tools.act('quick', 500) }),
      log: 'a quick tidy done',
    },
  }))

const runs = (name?: string, occurrence?: number) => async (run: RunHandle) =>
  assert.equal(await run.retryUndos({ step: name, occurrence }), true)
const refuses =
  (reason: string, act: (run: RunHandle, options: RunChangeOptions) => Promise<boolean>) => async (run: RunHandle) => {
    const reasons: string[] = []
    await act(run, { onUnchanged: (unchanged) => reasons.push(unchanged.reason) })
    assert.deepEqual(reasons, [reason])
  }
const refunding: Case['main'] = async ({ act, wait, isNewCode }) => {
  await act('charge')
  try {
    await wait()
  } catch (error) {
    await (isNewCode ? step.cleanup(() => act('refund')) : act('refund'))
    throw error
  }
}
const mailing: Case['main'] = async ({ act, wait }) => {
  await wait().catch(ignore)
  for (let count = 0; count < 1_500; count++) await act('mail').catch(ignore)
  await act('report')
}

describe('the steps that a run owes', () =>
  check('default', {
    'run only by name, and then stop a retry': {
      main: refunding,
      events: [
        'cancel',
        refuses('not-named', (run, options) => run.retryUndos(options)),
        runs('refund'),
        refuses('cleaned-up', (run, options) => run.retry(options)),
        (run) => assert.rejects(run.fork('go'), /the skipped step "refund" may have undone/),
      ],
      log: 'charge refund cancelled',
    },
    'stop a retry after their waiver': {
      main: refunding,
      events: ['cancel', (run) => run.waiveUndos(), refuses('cleaned-up', (run, options) => run.retry(options))],
      log: 'charge cancelled',
    },
    'are no longer owed after a retry': {
      main: refunding,
      events: ['cancel', 'retry', (run) => run.send('go', null)],
      log: 'charge done',
    },
    'run also when new code has moved them into a cleanup': {
      main: refunding,
      events: ['cancel', 'deploy', runs('refund')],
      log: 'charge refund cancelled',
    },
    'are one item, of which a request runs one step': {
      main: mailing,
      events: [
        'cancel',
        async (run) => assert.equal((await run.describe()).owedUndos?.length, 1),
        refuses('not-named', (run, options) => run.retryUndos({ step: 'mail', ...options })),
        runs('mail', 7),
        runs('report'),
      ],
      log: 'mail report cancelled',
      problem: /A cancellation skipped "mail", "mail" \(number 2\)/,
      owes: 'mail',
    },
    'are waived together': { main: mailing, events: ['cancel', (run) => run.waiveUndos()], log: 'cancelled' },
    'lead to the steps, children and cleanups that follow them': {
      async main({ act, child, wait }) {
        await wait().catch(ignore)
        const receipt = await act('find')
        await child(`refund-${String(receipt)}`)
        await step.cleanup(() => act('close'))
      },
      events: ['cancel', runs('find'), runs('refund-find'), runs('close')],
      log: 'find refund-find close cancelled',
    },
    'include a sleep, which may hide a refund': {
      main: ({ act, wait }) => wait().catch(() => step.sleep('settle', 5_000).then(() => act('refund'))),
      events: ['cancel', runs('settle'), runs('refund')],
      log: 'refund cancelled',
    },
    'stay owed if they fail': {
      main: ({ flaky, wait }) => wait().catch(flaky),
      events: ['cancel', runs('flaky')],
      log: 'cancelled',
      problem: /was then run, and has failed/,
      owes: 'flaky',
    },
    'include those of a lost branch': { main: lostBranch, events: [runs('pay.card.charge')], log: 'charge done' },
  }))

const uncancellable = { cancellable: false }
const releasing =
  (options?: StepOptions): Case['main'] =>
  async ({ act }) => {
    try {
      await act('render', 2_000, options)
    } finally {
      await act('release')
      await act('report')
    }
  }
const owesRelease = { problem: /^A cancellation skipped "release"\./, owes: 'release' }

describe('a step in finally that follows a success', () =>
  check('default', {
    'is owed after a late result': { main: releasing(), events: ['cancel'], log: 'render cancelled', ...owesRelease },
    'is owed if the run is cancelled between two steps': {
      main: releasing(uncancellable),
      events: ['cancel'],
      log: 'render cancelled',
      ...owesRelease,
    },
    'runs by name after a late result': {
      main: releasing(),
      events: ['cancel', runs('release'), runs('report')],
      log: 'render release report cancelled',
    },
    'runs by name after a cancellation between two steps': {
      main: releasing(uncancellable),
      events: ['cancel', runs('release'), runs('report')],
      log: 'render release report cancelled',
    },
    'runs in a retry': {
      main: releasing(uncancellable),
      events: ['cancel', 'retry'],
      log: 'render release report done',
    },
    'is owed by await using, also behind a cleanup that sleeps': {
      async main({ act }) {
        await using _lease = { [Symbol.asyncDispose]: async () => void (await act('release')) }
        await act('render', 2_000).finally(() => step.cleanup(() => step.sleep('replay', 1_000)))
      },
      events: ['cancel'],
      log: 'render cancelled',
      ...owesRelease,
    },
    'is owed by a lost branch': {
      main: (tools) => step.race('race', { slow: () => releasing()(tools), quick: () => tools.act('quick', 500) }),
      events: [runs('race.slow.release'), runs('race.slow.report')],
      log: 'quick render release report done',
    },
    'is told from the next step of a loop': {
      async main({ act }) {
        for (;;) await act('poll', 2_000, uncancellable).then(() => act('next'))
      },
      events: ['cancel'],
      log: 'poll cancelled',
    },
    'is told from ordinary work in a journal that is too large to keep': {
      async main({ act }) {
        for (let count = 0; count < 6; count++) await step('load', () => 'x'.repeat(200_000))
        await Promise.allSettled([
          act('load', 2_000).then(() => act('next')),
          act('render', 3_000).finally(() => act('release')),
        ])
      },
      events: ['cancel'],
      log: 'load render cancelled',
      error: /The run did not begin "next"\.$/,
      ...owesRelease,
    },
  }))

it('a check tells a step in finally from the ordinary next step of a run that is between steps', async () => {
  async function verdictOf(main: () => Promise<unknown>): Promise<string | undefined> {
    const run = new FamilyRun(main, [], { steps: { second: hang } })
    await run.skip(1)
    return (await dryRun(run.root.saved(), codeOfExports('cases', { [run.root.saved().functionName]: main }), true))
      ?.verdict
  }
  assert.equal(await verdictOf(() => step('first', ignore).finally(() => step('second', ignore))), 'owes')
  assert.equal(await verdictOf(() => step('first', ignore).then(() => step('second', ignore))), undefined)
})

it('a check finds exactly the added steps whose place a sleeping run has passed', () =>
  fc.assert(
    fc.asyncProperty(
      fc.nat(3),
      fc.subarray([0, 1, 2, 3, 'beside', 'after']),
      fc.boolean(),
      async (count, places, isPatched) => {
        const main = async (added: readonly unknown[]): Promise<void> => {
          const add = async (place: unknown): Promise<void> => {
            if (added.includes(place) && (!isPatched || (await step.patched(`add ${String(place)}`))))
              await step(`new ${String(place)}`, ignore)
          }
          for (let index = 0; index < count; index++) {
            await add(index)
            await step(`old ${index}`, ignore)
          }
          await add(count)
          await Promise.all([step.sleep('nap', 1_000), add('beside')])
          await add('after')
        }
        const run = new FamilyRun(() => main([]), [], {})
        await run.skip(1)
        const saved = { ...run.root.saved(), isAsleep: true } as const
        const code = codeOfExports('cases', { [saved.functionName]: () => main(places) })
        const passed = isPatched ? [] : places.filter((place) => place === 'beside' || Number(place) <= count)
        const finding = await dryRun(saved, code, true)
        assert.deepEqual(
          finding?.lateSteps ?? [],
          passed.map((place) => `new ${place}`),
        )
        assert.equal(finding?.verdict, passed.length > 0 ? 'late' : undefined)
        assert.equal(await dryRun(saved, code), undefined)
      },
    ),
    { numRuns: 40 },
  ))

const trial: Case['main'] = async ({ act, book, wait, isNewCode }) => {
  if (isNewCode) await act('welcome')
  await book('open')
  try {
    await wait()
  } finally {
    await step.cleanup(() => step.sleep('replay', 100).then(() => act('close')))
  }
}

describe('a step that a deployment has added', () =>
  check('default', {
    'is not begun by a cancellation, which still cleans up': {
      main: trial,
      events: ['deploy', 'cancel'],
      log: 'open close -open cancelled',
    },
    'is not begun by a deadline': {
      main: trial,
      options: { deadlineMs: 5_000 },
      events: ['deploy'],
      log: 'open close -open failed',
    },
    'runs in a retry': {
      async main({ act, wait, isNewCode }) {
        if (isNewCode) await act('welcome')
        await act('open')
        await wait()
      },
      events: ['deploy', 'cancel', 'retry', (run) => run.send('go', null)],
      log: 'open welcome done',
    },
    'gives no invented result to a cleanup': {
      async main({ act, wait, isNewCode }) {
        const lease = isNewCode ? await act('lease') : undefined
        await wait().finally(() => step.cleanup(() => step('release', () => JSON.stringify({ lease }))))
      },
      events: ['deploy', 'cancel'],
      log: 'cancelled',
      error: /failed at step "release": The step "lease" was added/,
    },
  }))

describe('a step that a cancellation skips', () =>
  check('default', {
    'is a problem after a deadline, also in a replay': {
      main: ({ act, wait }) =>
        wait()
          .finally(() => act('refund'))
          .finally(() => step.cleanup(() => step.sleep('replay', 1_000))),
      options: { deadlineMs: 1_000 },
      log: 'failed',
      problem: /^A cancellation skipped "refund"\./,
      owes: 'refund',
    },
    'is a problem behind the ordinary steps that follow a late result': {
      main: ({ act }) =>
        act('charge', 2_000)
          .then(() => Promise.all([act('pack'), step.all('all', { a: () => act('ship') })]))
          .catch(() => act('refund')),
      events: ['cancel'],
      log: 'charge cancelled',
      problem: /^A cancellation skipped "refund"\./,
      owes: 'refund',
      error: /The run did not begin "pack", "all.a.ship"\.$/,
    },
    'is only in the error if it is ordinary work': {
      main: ({ act }) => act('work', 2_000).then(() => act('next')),
      events: ['cancel'],
      log: 'work cancelled',
      error: /The run did not begin "next"\.$/,
    },
    'is only in the error if it waits for a message': {
      main: ({ wait }) => wait().catch(wait),
      events: ['cancel'],
      log: 'cancelled',
      error: /The run did not begin "go"\.$/,
    },
    'is no problem in a branch that has only waited for its turn': {
      main({ act, flaky }) {
        const { promise: turn, resolve } = Promise.withResolvers<void>()
        return step.all('all', {
          flaky,
          first: () => act('first', 2_000).finally(resolve),
          second: () => turn.then(() => act('second')),
        })
      },
      log: 'first failed',
    },
  }))

async function listen({ act }: Tools): Promise<void> {
  const { signal } = step
  await act('a')
  await new Promise((resolve) => signal.addEventListener('abort', resolve))
  await step.cleanup(() => step.sleep('replay', 100).then(() => act('tidy')))
}

describe('an older run', () =>
  check('older', {
    'executes a plain refund, which stops a retry': {
      main: refunding,
      events: ['cancel', refuses('cleaned-up', (run, options) => run.retry(options))],
      log: 'charge refund cancelled',
    },
    'executes a plain refund at its deadline, which stops a retry': {
      main: refunding,
      options: { deadlineMs: 1_000 },
      events: [refuses('cleaned-up', (run, options) => run.retry(options))],
      log: 'charge refund failed',
    },
    'executes the finally of a body that has succeeded late': {
      main: ({ act }) =>
        act('work', 2_000)
          .then(() => act('next'))
          .finally(() => act('unlock')),
      events: ['cancel'],
      log: 'work unlock cancelled',
    },
    'executes the catch of a lost branch': { main: lostBranch, log: 'charge done' },
    'is ended in a loop that swallows its cancellation': {
      async main({ wait }) {
        for (;;) await wait().catch(ignore)
      },
      events: ['cancel'],
      log: 'cancelled',
      error: /had taken up step.receive "go"/,
    },
    'repeats a body that has returned because of its signal': {
      async main({ act }) {
        const last = await step(
          'poll',
          async ({ signal, attempt, system }) => {
            if (attempt === 1) while (!signal.aborted) await system.sleep(10)
            return attempt
          },
          { timeoutMs: 500, attempts: 2 },
        )
        await act(`attempt-${last}`)
      },
      log: 'attempt-2 done',
    },
  }))
