/** The list of problems over a real engine. A survey is asked about a later time, so that no test waits for a threshold. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { after, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { reportsOf } from '../../src/admin/member-reports.ts'
import { Surveyor } from '../../src/admin/problems/problem-survey.ts'
import { CardumenError, defineService, defineTopic, defineWork, join, step, type System } from '../../src/cardumen.ts'
import { readSystemFacts, systemFamilies } from '../../src/console/metrics/system-families.ts'
import { wholeNumber } from '../../src/kernel/schemas.ts'
import { stemOf } from '../../src/core/node/local/member-name.ts'
import { countRuns } from '../../src/work/runs/read/inspect.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'

const hourMs = 3_600_000
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

function ship(order: number): void {
  throw new Error(`the carrier refuses ${order}`)
}

const shop = defineWork('shop', {
  ship,
  nothing: (_?: unknown) => undefined,
  wait: () => step.receive('never', wholeNumber()),
  careful: () => step.call('ship', ship, 1).catch(() => undefined),
})

async function open(test: { after(clean: () => Promise<void>): void }, isServed = true) {
  const sandbox = new Sandbox()
  test.after(() => sandbox[Symbol.asyncDispose]())
  const system: System = await join({ home: sandbox.home })
  sandbox.use(system)
  if (isServed) await system.serve(shop)
  const survey = (laterMs = 0) => new Surveyor(system.stateFolder, system).survey(undefined, Date.now() + laterMs)
  // On a busy machine, a part or the member may answer too late for one survey.
  const problems = (laterMs = 0) =>
    eventually(async () => {
      const found = (await survey(laterMs)).problems.filter(({ kind }) => kind !== 'engine-space')
      assert.ok(found.every(({ kind }) => kind !== 'unchecked' && kind !== 'member-silent'))
      return found
    })
  return { sandbox, system, work: system.open(shop), survey, problems }
}

describe('the list of problems of a system that each test leaves healthy', () => {
  const owned = new AsyncDisposableStack()
  let shared: Awaited<ReturnType<typeof open>>
  before(async () => {
    shared = await open({ after: (clean) => owned.defer(clean) })
  })
  after(() => owned.disposeAsync())

  it('is empty while runs are done, wait as they should, or have handled the failure of a child', async () => {
    const { system, work, problems } = shared
    await work.careful()
    await work.nothing.with({ queue: system.queue('/queues/mails'), delayMs: 9 * hourMs }).start()
    const waiting = await work.wait.start()
    await eventually(async () => assert.equal((await waiting.describe()).state, 'waiting'))
    assert.deepEqual(await problems(hourMs), [])
  })

  it('has failed runs by function, until the command that it names has purged them', slow, async () => {
    const { sandbox, work, problems } = shared
    const beforeMs = Date.now()
    for (const order of range(8)) await assert.rejects(work.ship.with({ key: `order-${order}` })(order))
    const [found, ...others] = await problems()
    assert.partialDeepStrictEqual(found, { summary: 'Failed: 8 runs of ship', severity: 'warning', count: 8 })
    assert.match(found?.why ?? '', /^the carrier refuses \d$/)
    assert.ok(others.length === 0 && (found?.sinceMs ?? 0) >= beforeMs)
    const status = await sandbox.run(['status', '--check'])
    assert.equal(status.code, 1, status.stderr)
    assert.match(status.stdout, /warning: Failed: 8 runs of ship, since .*\n {2}the carrier refuses/)
    assert.equal((await sandbox.run(['status'])).code, 0)
    assert.equal((await sandbox.run(found?.commands.at(-1)?.split(' ').slice(1) ?? [])).code, 0)
    assert.deepEqual(await problems(), [])
  })

  it('has an alarm that is overdue or has failed, until it has run', async () => {
    const { system, problems } = shared
    const Timer = defineService('timer', { set: { input: z.number() }, ring: {} }, { state: z.object({}) })
    let isBroken = true
    await system.serve(Timer, {
      set: (delayMs, { setAlarm }) => setAlarm('ring', delayMs),
      ring: () => assert.ok(!isBroken, 'the bell is broken'),
    })
    await system.open(Timer, '/timers/egg').set(hourMs)
    assert.deepEqual(await problems(), [])
    assert.partialDeepStrictEqual(await problems(2 * hourMs), [
      { kind: 'alarm-late', subject: 'timer', commands: ['cardumen work objects /timers/egg'] },
    ])
    await system.open(Timer, '/timers/egg').set(0)
    await eventually(async () =>
      assert.match((await problems())[0]?.why ?? '', /ring of \/timers\/egg .*bell is broken/),
    )
    isBroken = false
    await eventually(async () => assert.deepEqual(await problems(2 * hourMs), []))
  })
})

describe('the list of problems', () => {
  it('prints commands that act on the system which status was asked about', slow, async (test) => {
    const { sandbox, work, problems } = await open(test)
    await assert.rejects(work.ship.with({ key: 'order' })(1))
    const { stdout } = await sandbox.run(['status', '--json', '--home', sandbox.home])
    const [show, , purge] = JSON.parse(stdout)
      .problems.at(-1)
      .commands.map((each: string) => each.split(' ').slice(1))
    const elsewhere = { env: { CARDUMEN_HOME: `${sandbox.home}-other` } }
    assert.match((await sandbox.run(show, elsewhere)).stdout, /the carrier refuses 1/)
    assert.equal((await sandbox.run(purge, elsewhere)).code, 0)
    assert.deepEqual(await problems(), [])
  })

  it('has the runs, queues and schedules that no member serves, once they have waited', slow, async (test) => {
    const { system, work, problems } = await open(test, false)
    await work.wait.start()
    await work.nothing.with({ queue: system.queue('/queues/mails') }).startMany(range(80))
    await system.schedule('/schedules/hourly', '0 * * * *', work.nothing)
    assert.deepEqual(
      (await problems(-hourMs)).map(({ kind }) => kind),
      ['schedule-unserved'],
    )
    const found = await problems(2 * hourMs)
    assert.deepEqual(
      found.map(({ summary }) => summary),
      [
        'Stuck: 80 runs of nothing',
        'Stuck: 1 run of wait',
        'The oldest job of /queues/mails is growing older',
        'The schedule /schedules/hourly is late',
      ],
    )
    assert.deepEqual(found[1]?.commands, ['cardumen work runs --stuck --function wait'])
    assert.equal(found[2]?.count, 80)
    assert.match(found[3]?.why ?? '', /none serves the work shop/)
    assert.ok(found.every(({ sinceMs, next, commands }) => sinceMs !== undefined && next !== '' && commands.length > 0))
  })

  it('has only an overdue work where workers come on demand, and the metrics have its demand', slow, async (test) => {
    const { sandbox, system, work, problems } = await open(test, false)
    const worker = await join({ home: sandbox.home })
    await worker.serve(shop)
    await worker.workOff({ forMs: 60_000 })
    await work.wait.start()
    await system.schedule('/schedules/rare', { every: 1_000_000 * hourMs }, work.nothing)
    assert.deepEqual(await problems(hourMs / 12), [])
    const [overdue, ...others] = await problems(hourMs)
    assert.deepEqual([overdue?.summary, others], ['The work shop is overdue', []])
    for (const command of overdue?.commands ?? [])
      assert.equal((await sandbox.run(command.split(' ').slice(1))).code, 0)
    const family = systemFamilies.find(({ name }) => name === 'cardumen_work_demand')
    const facts = await eventually(async () => {
      const found = await readSystemFacts(system, new Surveyor(system.stateFolder, system))
      assert.ok(found.demand)
      return found
    })
    assert.deepEqual(family?.samplesOf(facts), [
      [{ work: 'shop', state: 'due' }, 1],
      [{ work: 'shop', state: 'running' }, 0],
    ])
  })

  it('names a run whose key looks like an option so that the command shows it', slow, async (test) => {
    const { sandbox, work, problems } = await open(test)
    await assert.rejects(work.ship.with({ key: '--purge' })(7))
    const [found] = await problems()
    assert.equal(found?.commands[0], 'cardumen work runs -- --purge')
    assert.match((await sandbox.run(['work', 'runs', '--', '--purge'])).stdout, /the carrier refuses 7/)
  })

  it('does not take a queue for idle that it has seen between two jobs', slow, async (test) => {
    const { system, survey } = await open(test)
    const [started, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const slow = defineWork('slow', { hold: () => (started.resolve(), ended.promise) })
    await system.serve(slow)
    const hold = system.open(slow).hold.with({ queue: system.queue('/queues/mails', { concurrency: 1 }) })
    await hold.start()
    await started.promise
    await hold.start()
    const { engine } = system.internals.member
    const count = engine.runs.count.bind(engine.runs)
    const { mock } = test.mock.method(engine.runs, 'count', async (...query: Parameters<typeof count>) =>
      (await count(...query)).filter(({ state }) => state !== 'running'),
    )
    try {
      await eventually(async () => {
        const { queues, problems } = await survey(120_000)
        assert.deepEqual([queues[0]?.running, problems.filter(({ kind }) => kind === 'queue-behind')], [0, []])
      })
    } finally {
      mock.restore()
      ended.resolve()
    }
  })

  it('does not call a daemon silent whose process ends after it has left', slow, async (test) => {
    const { system } = await open(test)
    const records = new URL('../../src/core/node/local/daemon-records.ts', import.meta.url)
    const program = `Date.now = () => 0
      ;(await import('${records.href}')).writeDaemonRecord(process.argv[1], 'm9')
      process.stdin.resume()
      console.log()`
    const names = async () => (await reportsOf(system)).map(({ name }) => name)
    // On a busy machine, the process may end too late for one report.
    await eventually(async () => {
      const daemon = spawn(process.execPath, ['--input-type=module', '-e', program, system.stateFolder])
      test.after(() => daemon.kill('SIGKILL'))
      await once(daemon.stdout, 'data')
      const earlier = await names()
      const [during] = await Promise.all([names(), delay(100).then(() => daemon.kill('SIGKILL'))])
      assert.deepEqual([earlier.includes('m9'), during.includes('m9')], [true, false])
    })
  })

  it('finds an old job behind many newer ones of a higher priority', slow, async (test) => {
    const { system, work, problems } = await open(test)
    const queue = system.queue('/queues/mails')
    await queue.pause()
    const old = await (await work.nothing.with({ queue, priority: 3 }).start()).describe()
    const betweenMs = Date.now() + 10
    await eventually(() => assert.ok(Date.now() > betweenMs))
    await work.nothing.with({ queue, priority: 0 }).startMany(range(300), (_, index) => ({ group: `g${index}` }))
    const [found] = await problems(hourMs)
    assert.partialDeepStrictEqual(found, { kind: 'queue-paused', isCut: true })
    assert.ok(found !== undefined && found.sinceMs !== undefined)
    assert.ok(found.sinceMs >= old.startedAtMs && found.sinceMs < betweenMs, 'it is the time of the old job')
  })

  it('has a subscription whose oldest message stands still', async (test) => {
    const { system, problems, survey } = await open(test)
    const orders = defineTopic('orders', wholeNumber())
    await system.publish(orders, 1)
    for await (const _ of system.subscribe(orders, { as: 'mail', fromMs: 0, attempts: 1 })) break
    await system.subscription(orders, 'mail').pause()
    await system.publish(orders, 2)
    assert.deepEqual(
      (await problems(-hourMs)).filter(({ kind }) => kind === 'subscription-stalled'),
      [],
    )
    const found = await problems(hourMs)
    assert.partialDeepStrictEqual(found[0], {
      kind: 'subscription-stalled',
      why: 'It is paused: resume it. Not acknowledged: 1 message.',
    })
    assert.ok(((await survey(hourMs)).subscriptions[0]?.lagMs ?? 0) >= hourMs)
  })

  it('says which parts it could not check', async (test) => {
    const { system, survey } = await open(test)
    const failure = new CardumenError('state-damaged', 'It is away.')
    const { engine } = system.internals.member
    test.mock.method(engine, 'list', () => Promise.reject(failure))
    test.mock.method(engine.runs, 'find', () => Promise.reject(failure))
    const { problems } = await survey()
    test.mock.restoreAll()
    assert.match(problems.find(({ why }) => why === 'It is away.')?.summary ?? '', /^Cannot check .*queues, runs/)
  })

  it('reads no more rows beside ten times the runs, and counts them up to a limit', slow, async (test) => {
    const { system, work, survey } = await open(test, false)
    const { engine } = system.internals.member
    const queue = system.queue('/queues/mails')
    await queue.pause()
    const rowsReadBeside = async (jobs: number): Promise<number> => {
      await work.nothing.with({ queue }).startMany(range(jobs))
      const { mock } = test.mock.method(engine.runs, 'find')
      await survey()
      mock.restore()
      const listings = await Promise.all(mock.calls.flatMap(({ result }) => result ?? []))
      return listings.flat().length
    }
    const [few, many] = [await rowsReadBeside(1_200), await rowsReadBeside(10_800)]
    assert.ok(few >= 100 && many < 2 * few, `${few} rows, then ${many}`)
    assert.deepEqual((await countRuns(engine, 60_000)).counts, [
      { state: 'ready', functionName: 'nothing', count: 12_000 },
    ])
    assert.deepEqual((await countRuns(engine, 10)).cutStates, new Set(['ready']))
  })
})

it('a member without a name is named after its program', () => {
  const paths = [
    '/srv/shop/dist/main.js',
    'C:\\apps\\Mi Tienda\\web.ts',
    '/services/facturación',
    '/日本',
    '',
    `/${'a'.repeat(99)}`,
  ]
  assert.deepEqual(paths.map(stemOf), ['shop', 'web', 'facturacion', 'member', 'member', 'a'.repeat(32)])
})
