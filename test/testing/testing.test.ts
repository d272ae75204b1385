/** `cardumen/testing`, as the test of a user's function uses it. */
import assert from 'node:assert/strict'
import { randomInt, randomUUID } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { describe, it } from 'node:test'
import { type CardumenError, defineWork, reportProgress, RetryAfterError, step, type StepContext } from 'cardumen'
import { checkCrashes, type CrashReport, hang, testRun } from 'cardumen/testing'
import { z } from 'zod'
import { temporaryFolder } from '../support/temporary-folder.ts'

const dayMs = 86_400_000
class Declined extends Error {}

const ship = async (id: string) => `${id} to ${await step.receive('address', z.string())}`

async function order(id: string) {
  try {
    const receipt = await step('charge', (): string => assert.fail('the real one'), { attempts: 3, timeoutMs: 5_000 })
    for (;;) {
      const answer = await Promise.race([step.receive('approved', z.boolean()), step.sleep('a day', dayMs)])
      if (answer !== undefined) return `${receipt}, ${await step.call('ship', ship, id)}`
      await step('remind', () => undefined)
    }
  } catch (error) {
    await step.cleanup(() => step('refund', () => 'refunded'))
    throw error
  }
}

const charge = ({ key }: { key: string }) => `receipt ${key}`

describe('a run under a test', () => {
  it('skips its sleeps, takes messages when they are sent, and has its steps replaced', async () => {
    const run = testRun(order, ['42'], { key: 'k', steps: { 'char*': charge } })
    await run.skip(2.5 * dayMs)
    run.send('approved', true)
    await run.skip()
    run.send('address', 'Lima', { to: 'k/ship' })
    assert.equal(await run.result(), 'receipt k/charge, 42 to Lima')
    assert.deepEqual([run.elapsedMs, run.steps.filter(({ name }) => name === 'remind').length], [2.5 * dayMs, 2])
  })

  it('has a child replaced, does real input and output, and is not disturbed by fake timers', async (test) => {
    test.mock.timers.enable()
    const steps = { charge: async () => (await readFile(import.meta.filename)).length > 0, ship: (id: string) => id }
    const run = testRun(order, ['42'], { steps })
    run.send('approved', true)
    assert.equal(await run.result(), 'true, 42')
  })

  it('lets a step that hangs time out, and the run be cancelled or miss its deadline', async () => {
    const steps = { charge: hang }
    const late = testRun(order, ['42'], { steps })
    await assert.rejects(late.result(), { code: 'handler-failed', message: /Attempt 3 .* 5000 ms/ })
    assert.equal(late.elapsedMs, 15_300)
    const cancelled = testRun(order, ['42'], { steps })
    await cancelled.cancel()
    await assert.rejects(cancelled.result(), { code: 'cancelled' })
    assert.partialDeepStrictEqual(cancelled.steps, [{ name: 'refund', result: 'refunded' }])
    await assert.rejects(testRun(order, ['42'], { steps: { charge }, deadlineMs: dayMs }).result(), {
      code: 'timed-out',
    })
  })

  it('names a step in catch that a cancellation skips', async ({ mock }) => {
    const emitted = mock.method(process, 'emitWarning', () => undefined).mock
    const run = testRun(() => step.sleep('a day', dayMs).catch(() => step('give back', () => assert.fail())))
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.match(run.problem ?? '', /A cancellation skipped "give back"/)
    assert.match(String(emitted.calls.at(-1)?.arguments[0]), /"give back" after it was cancelled/)
  })

  it('names a step in finally that follows a body which has ignored its cancellation', async ({ mock }) => {
    mock.method(process, 'emitWarning', () => undefined)
    const { promise: hasBegun, resolve: onBegun } = Promise.withResolvers<void>()
    const render = ({ signal }: StepContext) =>
      new Promise((resolve) => {
        signal.addEventListener('abort', () => resolve('rendered'))
        onBegun()
      })
    const run = testRun(() => step('render', render).finally(() => step('release', () => assert.fail())))
    const ended = assert.rejects(run.result(), { code: 'cancelled' })
    await hasBegun
    await run.cancel()
    await ended
    assert.match(run.problem ?? '', /A cancellation skipped "release"/)
  })

  it('ends a cancelled loop that catches every error without a wait, and names the loop', async ({ mock }) => {
    mock.method(process, 'emitWarning', () => undefined)
    const run = testRun(async () => {
      for (;;) await step.sleep('pause', dayMs).catch(() => undefined)
    })
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled', message: /"pause", in a loop that kept catching/ })
    assert.equal(run.elapsedMs, 0)
  })

  it('has attempts, continues as a new run, and knows the classes of errors', async () => {
    const count = async (left: number): Promise<number> =>
      left > 0 ? await step.continueAs(count, left - 1) : step.run.attempt < 2 ? assert.fail() : step.run.attempt
    assert.equal(await testRun(count, [3], { attempts: 2 }).result(), 2)
    const pay = () =>
      step('pay', () => Promise.reject(new Declined())).catch((error: unknown) => error instanceof Declined)
    const targets = [pay, defineWork('a', { pay }).pay, defineWork('a', { pay }, { errors: { Declined } }).pay]
    assert.deepEqual(await Promise.all(targets.map((target) => testRun(target).result())), [true, true, true])
  })

  it('has the events of its last attempts', async () => {
    const run = testRun(() =>
      step(
        'ask',
        ({ attempt, emit }) => {
          emit(`word ${attempt}`)
          assert.equal(attempt, 2)
        },
        { attempts: 2 },
      ),
    )
    await run.result()
    assert.deepEqual(run.events, ['word 2'])
  })

  it('has its latest progress, from a step or between two, and takes no time for it', async () => {
    const run = testRun(async () => {
      await step('count', () => [1, 2].forEach(reportProgress))
      await step.sleep('rest', dayMs)
      reportProgress('done')
    })
    await run.skip()
    assert.equal(run.progress, 2)
    await run.result()
    assert.deepEqual([run.progress, run.elapsedMs], ['done', dayMs])
  })

  it('gives its steps the system of the test, and says so if there is none', async () => {
    const publish = () => step('tell', ({ system }) => system.name)
    assert.equal(await testRun(publish, [], { system: { name: 'fake' } }).result(), 'fake')
    await assert.rejects(testRun(publish).result(), { message: /system.name.*option system/ })
  })

  it('says what it waits for instead of hanging, and refuses bad input', async () => {
    await assert.rejects(testRun(ship, ['42']).result(), {
      code: 'run-stopped',
      message: /step.receive "address" of "test"/,
    })
    assert.throws(() => testRun(ship, '42' as never), { message: /a list of the function's arguments/ })
    assert.throws(() => testRun(ship, ['42'], { steps: { a: 1 as never } }), { message: /such as \(\) => value/ })
    assert.throws(() => testRun(ship, ['42'], { step: {} } as never), { message: /no option "step"/ })
    assert.throws(() => testRun(ship, ['42']).send('address', '', { to: 'test/x' }), { code: 'run-unknown' })
  })
})

describe('a run under a test decides as in production:', () => {
  it('a work calls its own methods with their object, and no other function', async () => {
    class Shop {
      readonly city = 'Lima'
      ship() {
        return this.city
      }
      own() {
        // oxlint-disable-next-line typescript/unbound-method -- the work calls it with its object
        return step.call('ship', this.ship)
      }
      foreign() {
        return step.call('ship', ship, '42')
      }
    }
    const shop = defineWork('shop', new Shop())
    assert.equal(await testRun(shop.own).result(), 'Lima')
    await assert.rejects(testRun(shop.foreign).result(), /is not an export .* or a function of its work/)
  })

  it('a child has its attempts, and its error keeps its class', async () => {
    const child = () => Promise.reject(new Declined(`attempt ${step.run.attempt}`))
    const causeOf = ({ cause }: Error) => cause instanceof Declined && cause.message
    const parent = () => step.with({ attempts: 3 }).call('child', child).catch(causeOf)
    const work = defineWork('shop', { child, parent }, { errors: { Declined } })
    for (const target of [parent, work.parent]) assert.equal(await testRun(target).result(), 'attempt 3')
  })

  it('a retried parent retries its failed child', async () => {
    let calls = 0
    const child = () => step('post', () => (++calls === 1 ? assert.fail('down') : 'shipped'))
    const parent = async () => {
      const shipped = step.call('ship', child)
      const result = await (step.run.attempt === 1 ? shipped.catch(() => 'later') : shipped)
      await step('charge', () => assert.ok(step.run.attempt > 1))
      return result
    }
    assert.equal(await testRun(parent, [], { attempts: 2 }).result(), 'shipped')
  })

  it('the deadline cancels a child that hangs, cuts a backoff short, and may pass before the start', async () => {
    const parent = () => step.call('ship', ship, '42')
    const failing = () => assert.fail('down')
    const runs = [
      testRun(parent, [], { steps: { ship: hang }, deadlineMs: dayMs }),
      testRun(failing, [], { attempts: 2, backoff: { initialMs: 2 * dayMs }, deadlineMs: dayMs }),
      testRun(failing, [], { deadlineMs: 0 }),
    ]
    for (const run of runs) await assert.rejects(run.result(), { code: 'timed-out' })
    assert.deepEqual(
      runs.map(({ elapsedMs }) => elapsedMs),
      [dayMs, dayMs, 0],
    )
  })

  it('a cancelled child that has not begun never runs', async () => {
    let calls = 0
    const run = testRun(() => step.with({ delayMs: dayMs }).call('later', () => calls++))
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    await run.skip(2 * dayMs)
    assert.equal(calls, 0)
  })

  it('what it leaves over is its problem', async () => {
    const run = testRun(() => void step.sleep('rest', dayMs))
    run.send('late')
    assert.equal(run.problem, undefined)
    await run.result()
    assert.match(run.problem ?? '', /without awaiting step.sleep "rest".* 1 message .* "late"/)
  })
})

describe('a check with crashes', () => {
  const reportOf = (check: Promise<unknown>): Promise<CrashReport & { message: string }> =>
    check.then(
      () => assert.fail('it found nothing'),
      ({ cause, message }: CardumenError) => ({ ...(cause as CrashReport), message }),
    )

  it('crashes around every step, also of children, and names the bodies that ran twice', async () => {
    const child = () => step('label', () => randomUUID())
    const flow = async () => {
      const [id] = await Promise.all([step('id', () => randomUUID()), step.sleep('rest', dayMs)])
      return [id, await step.receive('go', z.number()), await step.call('child', child)]
    }
    const report = await checkCrashes(flow, [], { during: (run) => run.send('go', 1) })
    assert.partialDeepStrictEqual(report, { crashes: 11, differences: [], nondeterminism: [] })
    assert.deepEqual(report.repeated, ['test/id', 'test/child/label'])
  })

  it('finds an effect that is made twice, unless it has a key or is marked once', async () => {
    let payments: string[] = []
    const options = { beforeEach: () => void (payments = []), observe: () => payments.length }
    const pay = (once: boolean) => step('pay', ({ key }) => void payments.push(key), { once })
    const report = await reportOf(checkCrashes(pay, [false], options))
    assert.deepEqual(report.differences, [{ crash: 'after the body of test/pay', result: undefined, observed: 2 }])
    assert.match(report.message, /after the body of test\/pay, it returned undefined, and observe gave 2/)
    assert.equal((await checkCrashes(pay, [true], options)).interrupted.length, 2)
    const keyed = () => step('pay', ({ key }) => void (payments.includes(key) || payments.push(key)))
    assert.deepEqual((await checkCrashes(keyed, [], options)).repeated, ['test/pay'])
  })

  it('runs a function without steps twice, also as a child, unless it is mocked', async () => {
    let charges = 0
    const options = { beforeEach: () => void (charges = 0), observe: () => charges }
    const charge = () => void charges++
    const pay = () => step.call('charge', charge)
    const next = () => step.continueAs(charge)
    const crashes = []
    for (const target of [charge, pay, next])
      crashes.push((await reportOf(checkCrashes(target, [], options))).differences.map(({ crash }) => crash))
    const ends = ['test', 'test/charge', 'test, generation 2']
    assert.deepEqual(
      crashes,
      ends.map((end) => [`before the end of ${end}`]),
    )
    assert.equal((await checkCrashes(pay, [], { ...options, steps: { charge } })).expected.observed, 1)
  })

  it('crashes an attempt that has thrown, and a function after its last step', async () => {
    let effects = 0
    const options = { beforeEach: () => void (effects = 0), observe: () => effects, attempts: 2 }
    const failing = await reportOf(checkCrashes(() => step.run.attempt > 1 || assert.fail(`${effects++}`), [], options))
    assert.partialDeepStrictEqual(failing.differences, [{ crash: 'before the end of test', observed: 2 }])
    const late = await reportOf(checkCrashes(() => step('load', () => 1).then(() => void effects++), [], options))
    assert.match(late.message, /before the end of test, it returned undefined, and observe gave/)
  })

  it('lets a function without steps read the time and draw ids, as a body may', async () => {
    const job = () => [randomUUID(), Date.now()]
    assert.deepEqual((await checkCrashes(job)).repeated, ['test'])
    assert.deepEqual((await checkCrashes(() => step.call('job', job))).repeated, ['test/job'])
  })

  let calls = 0
  const use = (value: number) => step('use', () => value)
  const unsteady: readonly (readonly [string, () => Promise<unknown>, RegExp])[] = [
    ['draws a whole number', () => use(randomInt(9)), /^crypto.randomInt\(\) at .*testing.test/],
    ['reads the monotonic clock', () => use(performance.now()), /^performance.now\(\) at /],
    ['asks for other steps', () => step(`call ${calls++}`, () => 1), /now asks for step "call \d+" instead/],
    [
      'assigns in a body',
      async () => {
        let total = 0
        await step('add', () => void (total += 5))
        return total
      },
      /returned 0, where the first execution returned 5/,
    ],
  ]
  for (const [what, target, expected] of unsteady)
    it(`finds code between steps that ${what}`, async () => {
      const before = randomInt
      assert.match((await reportOf(checkCrashes(target))).nondeterminism[0] ?? '', expected)
      assert.equal(randomInt, before)
    })
})

it('a test completes a token once, also with a crash at every step', async () => {
  let sent = ''
  const approve = async () => {
    const token = await step.createToken('link')
    await step('mail', () => void (sent = token))
    return await step.waitForToken('answer', token, z.boolean())
  }
  const { expected } = await checkCrashes(approve, [], {
    async during(run) {
      await run.skip()
      run.completeToken(sent, 'in progress')
      await run.skip()
      run.completeToken(sent, true)
      assert.throws(() => run.completeToken(sent, false), { code: 'callback-used' })
    },
  })
  assert.equal(expected.result, true)
})

describe('the controls in a test', () => {
  it('the name of a map replaces its body, and the name of an item that item', async () => {
    const send = () => step.map('send', ['a', 'b', 'c'], (): string => assert.fail('the real one'))
    const steps = { send: (to: string, _: unknown, index: number) => `${to}${index}`, 'send.1': () => 'own' }
    assert.deepEqual(await testRun(send, [], { steps }).result(), ['a0', 'own', 'c2'])
  })

  it('a map that is not cancellable does all its items before a cancellation takes effect', async () => {
    const undone: number[] = []
    const undo = (item: number, { attempt }: { attempt: number }) =>
      attempt === 1 ? assert.fail('down') : undone.push(item)
    const run = testRun(async () => {
      await step.map('undo', [1, 2, 3], undo, { cancellable: false, concurrency: 1, attempts: 2 })
      await step.sleep('later', dayMs)
    })
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.deepEqual(undone, [1, 2, 3])
  })

  it('a token that the run has not created is refused', async () => {
    let token = ''
    const run = testRun(async () => step.waitForToken('answer', (token = await step.createToken('link')), z.string()))
    await run.skip()
    assert.throws(() => run.completeToken(token.slice(0, -32) + 'A'.repeat(32), 'no'), { code: 'callback-unknown' })
    run.completeToken(token, 'yes')
    assert.equal(await run.result(), 'yes')
  })

  it('the date of a retry is as far away after skipped time as before', async (test) => {
    test.mock.timers.enable({ apis: ['Date'], now: Date.now() })
    const busy = () => new RetryAfterError('busy', new Date(Date.now() + dayMs))
    const load = async () => {
      await step.sleep('a week', 7 * dayMs)
      await step('load', ({ attempt }) => (attempt === 1 ? Promise.reject(busy()) : undefined), { attempts: 2 })
      if (step.run.attempt === 1) throw busy()
    }
    const run = testRun(load, [], { attempts: 2 })
    await run.result()
    assert.equal(run.elapsedMs, 9 * dayMs)
  })
})

it('checkCrashes lets only a trusted package use an unrecorded clock between steps, and only if that changes nothing', async () => {
  using project = temporaryFolder()
  const folder = `${project.path}/node_modules/outer/node_modules/@scope/ids`
  await mkdir(folder, { recursive: true })
  await writeFile(`${folder}/index.js`, 'module.exports = () => performance.now()')
  const draw = createRequire(import.meta.url)(folder) as () => number
  const afterStep = (use: () => unknown) => () => step('work', () => 1).then(use)
  const harmless = afterStep(() => void draw())
  const trusting = { trustedPackages: ['@scope/ids'] }

  assert.deepEqual((await checkCrashes(harmless, [], trusting)).nondeterminism, [])
  await assert.rejects(checkCrashes(harmless, [], { trustedPackages: ['outer'] }), {
    hint: /trustedPackages: \[ '@scope\/ids' \]/,
  })
  for (const use of [draw, () => void performance.now()])
    await assert.rejects(checkCrashes(afterStep(use), [], trusting), { code: 'run-diverged' })
  await assert.rejects(checkCrashes(harmless, [], { trustedPackages: 'ai' as never }), { code: 'option-invalid' })
})
