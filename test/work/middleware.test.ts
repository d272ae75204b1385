/** The context of a run: empty by default, and that of its middleware for all of its code, or else none of it runs. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { execFileSync } from 'node:child_process'
import { it } from 'node:test'
import {
  type CardumenError,
  defineWork,
  type ExecutionState,
  type Middleware,
  NonRetryableError,
  RetryAfterError,
  step,
  type System,
} from 'cardumen'
import { simulate } from 'cardumen/simulate'
import { checkCrashes, checkJournals, saveJournal, testRun } from 'cardumen/testing'
import { slow } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const tenant = new AsyncLocalStorage<string | undefined>()
const who = (): string => tenant.getStore() ?? 'none'
const hang = (): Promise<never> => new Promise(() => undefined)
const ofTenant: Middleware<string | undefined> = {
  carry: () => tenant.getStore(),
  execution: ({ carried }, next) => tenant.run(carried, next),
}

async function simulated(test: (system: System) => Promise<void>): Promise<void> {
  await simulate({ members: 1, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
    world.on('m1', test),
  )
}

it('jobs, schedules and handlers see nothing of the request that has loaded the package', slow, () => {
  const env = { ...process.env, CARDUMEN_HOME: temporaryFolder().path }
  const output = execFileSync(process.execPath, [`${import.meta.dirname}/fixtures/first-visitor.ts`], { env })
  assert.deepEqual(JSON.parse(String(output)), { seen: Array(6).fill('empty'), handles: [] })
})

const other = defineWork('other', { who }, { middleware: ofTenant })
const family = defineWork(
  'family',
  {
    first: (): Promise<string[]> => step.continueAs(family.parent),
    parent: async (): Promise<string[]> => [
      await step(`as ${who()}`, who),
      await step.call('child', other.who),
      await step.with({ attempts: 2 }).call('with options', other.who),
      await step.with({ carried: 'zeta' }).call('stranger', other.who),
    ],
  },
  { middleware: ofTenant },
)
const ofFamily = ['acme', 'acme', 'acme', 'zeta']

it('a value is carried on every route of a start', () =>
  simulated(async (system) => {
    for (const work of [family, other]) await system.serve(work)
    const run = await tenant.run('acme', () => system.open(family).first.start())
    assert.deepEqual(await run.result(), ofFamily)
    assert.deepEqual(await (await run.fork('child')).result(), ofFamily)
    const named = system.open(defineWork<typeof other>('other', undefined, { middleware: ofTenant })).who
    for (const options of [{}, { queue: '/queues/q' }, { key: 'k', message: { name: 'n', value: 1 } }])
      assert.equal(await tenant.run('acme', named.with(options)), 'acme')
    const debounced = named.with({ debounce: { key: 'k', periodMs: 1_000 } })
    await tenant.run('acme', () => debounced.start())
    assert.equal(await tenant.run('zeta', debounced), 'zeta')
    for (const carried of [undefined, 'zeta']) {
      const schedule = await tenant.run('acme', () => system.schedule('/s', '0 0 1 6 *', named.with({ carried })))
      assert.equal(await (await schedule.runNow()).result(), carried ?? 'none')
    }
  }))

it('tests and checks of journals use the middleware', async () => {
  const run = tenant.run('acme', () => testRun(family.first))
  assert.deepEqual(await run.result(), ofFamily)
  await checkCrashes(family.first, [], { carried: 'acme' })
  const file = `${temporaryFolder().path}/run.json`
  await saveJournal(run, file)
  assert.deepEqual(await checkJournals(file, family), { checked: 1, findings: [] })
})

it('a middleware or a value that is not valid is refused', () =>
  simulated(async (system) => {
    const invalid = { code: 'option-invalid' }
    for (const middleware of [null, who, [ofTenant], { step: 1 }, { ...ofTenant, steps: who }])
      assert.throws(() => defineWork('w', { who }, { middleware: middleware as never }), invalid)
    for (const carry of [hang, () => 'x'.repeat(5_000), () => who, () => assert.fail()] as (() => unknown)[])
      await assert.rejects(system.open(defineWork('w', { who }, { middleware: { carry } })).who.start())
    assert.deepEqual(await Array.fromAsync(system.runs.list()), [])
  }))

const conducts = {
  sound: (next) => next(),
  twice: (next) => Promise.all([next(), next()]),
  unawaited: (next) => void next(),
  throws: () => assert.fail('no tenant'),
  skips: () => undefined,
  throwsAfter: (next) => next().then(() => assert.fail('no commit')),
  hangs: hang,
  hangsAfter: (next) => next().then(hang),
} satisfies Record<string, (next: () => Promise<unknown>) => unknown>
type Conduct = keyof typeof conducts
const isFault = (conduct: Conduct): boolean => /throws|skips|hangs/.test(conduct)

/** A saga whose middleware takes its conduct for each execution from the script. */
function shopWith(script: Conduct[]) {
  const seen: string[] = []
  const conducted: Conduct[] = []
  const note = (name: string) => (): void => void seen.push(`${name} ${who()}`)
  const order = async (fails: boolean): Promise<void> => {
    await step('charge', note('charge'), { undo: note('refund') })
    await step.sleep('pack', 60_000)
    await step('ship', fails ? () => assert.fail('no parcel') : note('ship'))
  }
  const execution: Middleware['execution'] = (_, next) => {
    const conduct = script.shift() ?? 'sound'
    conducted.push(conduct)
    return conducts[conduct](() => tenant.run('acme', next))
  }
  const shop = defineWork('shop', { order }, { cleanups: 'declared', middleware: { execution } })
  return { shop, seen, conducted, hooks: { onFailed: note('failed'), onUndoOwed: note('owed') } }
}

it('each fault of a middleware costs one attempt, and no step repeats or lacks the context', slow, async () => {
  const scripts = fc.array(fc.constantFrom(...(Object.keys(conducts) as Conduct[])), { maxLength: 5 })
  const property = fc.property(
    scripts,
    fc.integer({ min: 1, max: 4 }),
    fc.boolean(),
    async (script, attempts, isTest) => {
      const { shop, seen, conducted } = shopWith([...script])
      const options = { attempts, attemptTimeoutMs: 5_000 }
      const judge = async (result: Promise<void>): Promise<void> => {
        const [{ status }] = await Promise.allSettled([result])
        assert.equal(status === 'rejected', conducted.filter(isFault).length === attempts)
        assert.deepEqual(seen, ['charge acme', 'ship acme'].slice(0, status === 'rejected' ? seen.length : 2))
      }
      // A test would wait for a hang in real time.
      if (isTest && !script.join().includes('hangs')) return await judge(testRun(shop.order, [false], options).result())
      await simulated(async (system) => {
        await system.serve(shop)
        await judge(system.open(shop).order.with(options)(false))
      })
    },
  )
  await fc.assert(property, { numRuns: 60 })
})

for (const [conduct, isCancelled] of [
  ['throws', false],
  ['throws', true],
  ['hangs', true],
] as const)
  it(`a ${isCancelled ? 'cancelled' : 'failed'} run whose middleware ${conduct} owes its undo, and repeats it in the context`, () =>
    simulated(async (system) => {
      const { shop, seen } = shopWith(['sound', conduct, 'throws'])
      await system.serve(shop)
      const run = await system.open(shop).order.start(false)
      await system.sleep(1_000)
      if (isCancelled) await run.cancel()
      for (const owed of [1, 1, undefined]) {
        await assert.rejects(run.result(), { code: isCancelled ? 'cancelled' : 'handler-failed' })
        assert.equal((await run.describe()).owedUndos?.length, owed)
        await run.retryUndos()
      }
      assert.deepEqual(seen, ['charge acme', 'refund acme'])
    }))

it('a retry continues a run that its middleware has failed, and the hooks have the context', () =>
  simulated(async (system) => {
    const { shop, seen, hooks } = shopWith(['throwsAfter'])
    await system.serve(shop, hooks)
    const run = await system.open(shop).order.start(true)
    await assert.rejects(run.result(), /no commit/)
    await run.retry()
    await assert.rejects(run.result(), /no parcel/)
    await system.queue('/queues/q').pause()
    await assert.rejects(system.open(shop).order.with({ queue: '/queues/q', deadlineMs: 500 })(true))
    await system.sleep(1_000)
    assert.deepEqual(
      seen.sort(),
      ['charge', 'failed', 'failed', 'failed', 'owed', 'refund'].map((name) => `${name} acme`),
    )
  }))

it('each attempt of a body or an undo is wrapped, and fails with its wrapper', async () => {
  const seen: string[] = []
  const note = (): number => seen.push(who())
  const middleware: Middleware = {
    step({ name, attempt }, next) {
      if (name === 'a' && attempt < 3) return attempt === 1 ? assert.fail() : undefined
      return tenant.run(`${name} ${attempt}`, next).catch(() => 'swallowed')
    },
  }
  const order = async (): Promise<void> => {
    await step('a', note, { attempts: 3, undo: note })
    await step.map('b', [1], note)
    await step('c', () => Promise.reject(new NonRetryableError('declined')))
  }
  const shop = defineWork('shop', { order }, { middleware })
  await assert.rejects(testRun(shop.order).result(), /declined/)
  assert.deepEqual(seen.splice(0), ['a 3', 'b.0 1', 'a.undo 1'])
  await simulated(async (system) => {
    await system.serve(shop)
    await assert.rejects(system.open(shop).order(), /declined/)
    assert.deepEqual(seen.splice(0), ['a 3', 'b.0 1', 'a.undo 1'])
  })
})

const answers = {
  plain: () => new Error('Plain.'),
  never: () => new NonRetryableError('Never.'),
  after: () => new RetryAfterError('After.', 20_000),
  postponed: () => new RetryAfterError('Postponed.', 10_000, { usesAttempt: false }),
}
type Answer = keyof typeof answers
type Shape = 'job' | 'step' | 'saga'

class Refusal extends Error {
  answer: Answer = 'plain'
}

/** A function whose requests are refused by the script. Either it or its middleware turns a refusal into a retry error. */
function syncWith(script: Answer[], shape: Shape, by: 'function' | 'middleware', note: (name: string) => void) {
  const request = (): void => {
    note('request')
    const answer = script.shift()
    if (answer !== undefined) throw Object.assign(new Refusal('Plain.'), { answer })
  }
  const classify = (error: unknown, cause = error): never => {
    throw cause instanceof Refusal && cause.answer !== 'plain' ? answers[cause.answer]() : error
  }
  const body = async (): Promise<void> => {
    // The undo waits for its second attempt, so the run is released in between.
    if (shape === 'saga')
      await step('charge', () => note('charge'), {
        undo: (_, { attempt }) => (attempt === 1 ? assert.fail() : note(`refund ${who()}`)),
        undoOptions: { attempts: 2 },
      })
    if (shape === 'job') request()
    else await step('request', request)
  }
  const execution: Middleware['execution'] = (_, next) =>
    tenant.run('acme', next).catch((error: Error) => classify(error, error.cause))
  const user = (): Promise<void> => (by === 'function' ? body().catch(classify) : body())
  return defineWork('sync', { user }, { cleanups: 'declared', errors: { Refusal }, middleware: { execution } })
}

it('a retry error of an execution counts as if the function had thrown it', slow, async () => {
  const scripts = fc.array(fc.constantFrom(...(Object.keys(answers) as Answer[])), { minLength: 1, maxLength: 4 })
  const shapes = fc.constantFrom<Shape>('job', 'step', 'saga')
  const property = fc.property(scripts, shapes, fc.integer({ min: 1, max: 4 }), async (script, shape, attempts) => {
    // The last attempt of a saga is undone before the middleware can postpone it.
    fc.pre(shape !== 'saga' || script.lastIndexOf('postponed') < attempts - 1)
    const logs = { function: [] as string[], middleware: [] as string[] }
    for (const by of ['function', 'middleware'] as const) {
      const log = logs[by]
      const noteFailure = ({ cause }: Error): number => log.push((cause as Error).message)
      const tested = syncWith([...script], shape, by, (name) => log.push(name))
      await testRun(tested.user, [], { attempts }).result().catch(noteFailure)
      await simulated(async (system) => {
        const sync = syncWith([...script], shape, by, (name) => log.push(name))
        await system.serve(sync)
        const run = await system.open(sync).user.with({ attempts }).start()
        await run.result().catch(noteFailure)
        const { startedAtMs, endedAtMs = 0, owedUndos } = await run.describe()
        log.push(`${Math.round((endedAtMs - startedAtMs) / 10_000) * 10} s`)
        assert.equal(owedUndos, undefined)
      })
    }
    assert.deepEqual(logs.middleware, logs.function)
  })
  await fc.assert(property, { numRuns: 25 })
})

it('a middleware ends a saga with its undos, and does not postpone one that is undone', async () => {
  for (const [answer, attempts] of [
    ['never', 3],
    ['postponed', 1],
  ] as const) {
    const log: string[] = []
    const sync = syncWith([answer], 'saga', 'middleware', (name) => log.push(name))
    await simulated(async (system) => {
      await system.serve(sync)
      const run = await system.open(sync).user.with({ attempts }).start()
      await assert.rejects(run.result(), new RegExp(answer, 'i'))
      await run.retry()
      await run.result()
    })
    assert.deepEqual(log, ['charge', 'request', 'refund acme', 'charge', 'request'])
  }
})

it('a middleware makes a timeout final, and leaves a missed deadline its code', () =>
  simulated(async (system) => {
    let calls = 0
    const execution: Middleware['execution'] = (_, next) => {
      calls++
      return next().catch(() => Promise.reject(answers.never()))
    }
    const work = defineWork('w', { hang }, { middleware: { execution } })
    await system.serve(work)
    await assert.rejects(system.open(work).hang.with({ attempts: 3, attemptTimeoutMs: 500 })(), /Never/)
    assert.equal(calls, 1)
    await assert.rejects(system.open(work).hang.with({ deadlineMs: 500 })(), { code: 'timed-out' })
  }))

it('next tells a wait from an end', async () => {
  const states: ExecutionState[] = []
  const execution: Middleware['execution'] = async (_, next) => states.push((await next()) as ExecutionState)
  const nap = () => step.sleep('nap', 1_000)
  const work = defineWork('w', { nap, first: () => step.continueAs(nap) }, { middleware: { execution } })
  await testRun(work.first).result()
  assert.deepEqual(states, ['waiting', 'waiting', 'ended'])
})

it('a child carries what a start from the same place would carry', async () => {
  const ofUser = defineWork('users', { who }, { middleware: { ...ofTenant, carry: () => undefined } })
  const strict = defineWork('strict', { who }, { middleware: { carry: () => assert.fail('No user.') } })
  const functions = {
    who,
    same: () => step.call('c', other.who),
    chosen: () => tenant.run('zeta', () => step.with({ carried: 'bodega' }).call('c', who)),
    empty: () => tenant.run(undefined, () => step.call('c', who)),
    own: () => tenant.run('zeta', () => step.call('c', who)),
    foreign: () => tenant.run('zeta', () => step.with({ attempts: 2 }).call('c', other.who)),
    crosses: () => step.call('c', ofUser.who),
    refused: () => step.call('c', strict.who).catch((error: Error) => error.message),
  }
  const parents = defineWork('parents', functions, { middleware: ofTenant })
  const expected = ['acme', 'acme', 'bodega', 'acme', 'zeta', 'zeta', 'none', 'No user.']
  const each = Object.values<() => unknown>(parents)
  assert.deepEqual(await Promise.all(each.map((one) => testRun(one, [], { carried: 'acme' }).result())), expected)
  await simulated(async (system) => {
    for (const work of [parents, other, ofUser, strict]) await system.serve(work)
    const names = Object.keys(functions) as (keyof typeof functions)[]
    const results = tenant.run('acme', () => names.map(async (name) => await system.open(parents)[name]()))
    assert.deepEqual(await Promise.all(results), expected)
  })
})

async function checkKeysOf(names: readonly (string | undefined)[]): Promise<void> {
  await simulated(async (system) => {
    const slowly = async (): Promise<string> => await step.sleep('nap', 1_000).then(who)
    const viaChild = (key: string): Promise<string> =>
      step
        .with({ key })
        .call('c', slowly)
        .catch((error: CardumenError) => error.code)
    const work = defineWork('keys', { slowly, viaChild }, { middleware: ofTenant })
    await system.serve(work)
    const keys = system.open(work)
    const routes: Record<string, (key: string) => Promise<string>> = {
      start: (key) => keys.slowly.with({ key })(),
      job: (key) => keys.slowly.with({ key, queue: '/queues/q' })(),
      message: (key) => keys.slowly.with({ key, message: { name: 'n', value: 1 }, replace: 'failed' })(),
      child: (key) => keys.viaChild(key),
      debounce: (key) => keys.slowly.with({ debounce: { key, periodMs: 500 } })(),
      throttle: (key) => keys.slowly.with({ throttle: { key, periodMs: 500 } })(),
    }
    const checks = Object.entries(routes).map(async ([route, start]) => {
      const asks = names.map(async (name, at) => {
        await system.sleep(at * (route === 'child' ? 2_000 : 100))
        return await tenant.run(name, start, route).catch((error: CardumenError) => error.code)
      })
      const hasOwnRun = route === 'debounce' || route === 'throttle'
      const expected = names.map((name) => (hasOwnRun || name === names[0] ? (name ?? 'none') : 'run-exists'))
      assert.deepEqual(await Promise.all(asks), expected, route)
    })
    await Promise.all(checks)
    const lenient = { onConflict: 'use-existing' } as const
    for (const options of [{ key: 'a' }, { key: 'b', message: { name: 'n', value: 1 }, replace: 'failed' }] as const) {
      await tenant.run('acme', () => keys.slowly.with(options).start())
      assert.equal(await tenant.run('zeta', keys.slowly.with({ ...options, ...lenient })), 'acme')
    }
    const debounced = keys.slowly.with({ debounce: { key: 'c', periodMs: 500 }, ...lenient })
    const first = await tenant.run('acme', () => debounced.start())
    await tenant.run('zeta', () => debounced.start())
    assert.equal(await first.result(), 'zeta')
  })
}

it('no route gives a tenant the run of another under the same key', async () => {
  const names = fc.array(fc.constantFrom('acme', 'zeta', undefined), { minLength: 3, maxLength: 4 })
  await fc.assert(fc.property(names, checkKeysOf), { numRuns: 3, endOnFailure: true })
})

it('a check says that a new middleware would fail the runs that carry nothing', async () => {
  const functions = { nap: () => step.sleep('nap', 1_000) }
  const run = testRun(defineWork('w', functions).nap)
  await run.result()
  const file = `${temporaryFolder().path}/run.json`
  await saveJournal(run, file)
  for (const [answer, verdict] of [
    ['never', 'fails'],
    ['plain', 'unsure'],
  ] as const) {
    const middleware = { carry: who, execution: () => Promise.reject(answers[answer]()) }
    await assert.rejects(checkJournals(file, defineWork('w', functions, { middleware })), (error: CardumenError) => {
      assert.partialDeepStrictEqual(error.cause, { findings: [{ verdict }] })
      assert.match(error.message, /when run\.carried is undefined/)
      return error.hint?.startsWith('Change the middleware')
    })
  }
})
