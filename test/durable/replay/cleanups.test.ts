/** A success stays a success, and a stop stays a stop: see docs/guides/durable/cancel.md. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { step } from '../../../src/node/jobs/imported-step.ts'
import type { RunHandle, StartOptions } from '../../../src/services/durable/run-types.ts'
import { defineWork } from '../../../src/services/durable/work/interface.ts'
import type { StepOptions } from '../../../src/services/durable/replay/step.ts'
import { playOnHosts } from '../../../src/simulator/members/fixtures/on-hosts.ts'

interface Tools {
  /** A step that takes this long, ignores its signal, and logs its name. */
  act(this: void, name: string, ms?: number, options?: StepOptions): Promise<unknown>
  /** The same with an undo, which logs `-NAME`. */
  book(this: void, name: string, ms?: number, options?: StepOptions): Promise<unknown>
  /** A step that fails after 100 ms, the first time only. */
  flaky(this: void): Promise<unknown>
  wait(this: void): Promise<unknown>
}

interface Case {
  readonly main: (tools: Tools) => Promise<unknown>
  readonly options?: StartOptions
  /** What happens to the run, one second apart. `retry` first waits for its end. */
  readonly events?: readonly ('cancel' | 'retry' | 'crash')[]
  /** The effects, and then the last state. */
  readonly log: string
  readonly problem?: RegExp
  readonly error?: RegExp
}

const nothing = z.null()

function check(cleanups: 'declared' | undefined, cases: Record<string, Case>): void {
  for (const [title, { main, options, events = [], log: expected, problem, error }] of Object.entries(cases))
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
      const tools: Tools = {
        act,
        book: (name, ms, more) => act(name, ms, { ...more, undo: (result: string) => log.push(`-${result}`) }),
        flaky: () => step('flaky', ({ system }) => system.sleep(100).then(() => assert.ok(failures++ > 0))),
        wait: () => step.receive('go', nothing),
      }
      const work = defineWork('cases', { main: () => main(tools) }, { cleanups })
      const untilEnded = (run: RunHandle) => run.result({ timeoutMs: 90_000 }).catch(() => undefined)
      return playOnHosts(
        (world) =>
          world.on('m2', async (system) => {
            await world.on('m1', (own) => own.serve(work))
            const run = await system
              .open(work)
              .main.with({ ...options })
              .start()
            for (const event of events) {
              await (event === 'retry' ? untilEnded(run) : system.sleep(1_000))
              if (event === 'crash') world.crash('m1')
              else await run[event]()
            }
            if (events.includes('crash')) await world.on('m3', (own) => own.serve(work))
            await untilEnded(run)
            const description = await run.describe()
            assert.equal([...log, description.state].join(' '), expected)
            assert.match(description.problem ?? '', problem ?? /^$/)
            if (error !== undefined) await assert.rejects(run.result(), { message: error })
          }),
        { members: events.includes('crash') ? 3 : 2, hosts: 2 },
      )
    })
}

const ignore = (): void => undefined
const attempts = { attempts: 3 }

for (const cleanups of ['declared', undefined] as const) {
  describe(`with cleanups ${cleanups}, a body that succeeds after its abort is not repeated`, () =>
    check(cleanups, {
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

  describe(`with cleanups ${cleanups}, undos`, () =>
    check(cleanups, {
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

describe('a work that declares its cleanups', () =>
  check('declared', {
    'begins nothing after a cancellation': {
      main: newsletter,
      events: ['cancel'],
      log: 'ana cancelled',
      problem: /skipped "eva"\./,
    },
    'begins nothing in a lost branch': { main: lostBranch, log: 'done', problem: /skipped "pay.card.charge"/ },
    'keeps its attempts after a step in catch': { main: alerting, options: attempts, log: 'load alert done' },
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
    },
    'stops a library through the signal of its run': { main: listen, events: ['cancel'], log: 'a tidy cancelled' },
    'stops a library through the signal of its branch': {
      main: (tools) => step.race('race', { listen: () => listen(tools), quick: () => tools.act('quick', 500) }),
      log: 'a quick tidy done',
    },
  }))

describe('a step that a cancellation skips', () =>
  check('declared', {
    'is a problem after a deadline, also in a replay': {
      main: ({ act, wait }) =>
        wait()
          .finally(() => act('refund'))
          .finally(() => step.cleanup(() => step.sleep('replay', 1_000))),
      options: { deadlineMs: 1_000 },
      log: 'failed',
      problem: /^A cancellation skipped "refund"\./,
    },
    'is a problem behind the ordinary steps that follow a late result': {
      main: ({ act }) =>
        act('charge', 2_000)
          .then(() => Promise.all([act('pack'), step.all('all', { a: () => act('ship') })]))
          .catch(() => act('refund')),
      events: ['cancel'],
      log: 'charge cancelled',
      problem: /^A cancellation skipped "refund"\./,
      error: /The run did not begin "pack", "all.a.ship"\.$/,
    },
    'is only in the error if it may be ordinary work': {
      main: ({ act }) => act('work', 2_000).finally(() => act('unlock')),
      events: ['cancel'],
      log: 'work cancelled',
      error: /The run did not begin "unlock"\.$/,
    },
    'is only in the error if it is a pause after an error': {
      main: ({ wait }) => wait().catch(() => step.sleep('back off', 1_000)),
      events: ['cancel'],
      log: 'cancelled',
      error: /The run did not begin "back off"\.$/,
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

describe('a work that declares nothing', () =>
  check(undefined, {
    'reports that its function went on': {
      main: newsletter,
      events: ['cancel'],
      log: 'ana bea eva cancelled',
      problem: /Its function caught its cancellation and went on with step "bea"/,
    },
    'reports that a branch went on': { main: lostBranch, log: 'charge done', problem: /branch "pay.card" caught/ },
    'gets no attempt after a step in catch': { main: alerting, options: attempts, log: 'load alert failed' },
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
