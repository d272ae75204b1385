/** An undo that is owed has one owner, is reported, stays, and can be repeated or waived. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { join, step } from '../../src/cardumen.ts'
import { connect } from '../../src/system/node/client/connect.ts'
import { sweepEveryMs } from '../../src/work/runs/end/retention.ts'
import type { RunHandle, RunSummary, StartOptions, UnchangedRun } from '../../src/work/run-types.ts'
import { defineWork } from '../../src/work/functions/interface.ts'
import type { System } from '../../src/system/system.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

type Main = () => Promise<unknown>

interface Stage {
  readonly system: System
  readonly run: RunHandle
  readonly start: (options: StartOptions) => Promise<RunHandle>
  /** Adds a worker with a newer release. */
  readonly deploy: (main: Main) => Promise<unknown>
  readonly settle: () => Promise<unknown>
  readonly owing: () => Promise<RunSummary[]>
}

const freshBank = () => ({
  isDown: false,
  charges: 0,
  refundKeys: [] as string[],
  reports: [] as string[],
  failures: 0,
})
let bank = freshBank()

/** The receipt is too large for a row. */
const receipt = 'x'.repeat(70_000)
const debit = (): string => {
  bank.charges++
  return receipt
}
const charge = (): Promise<unknown> =>
  step('charge', debit, {
    undo(result, { key }) {
      bank.refundKeys.push(key)
      if (bank.isDown || result !== receipt) throw new Error('503')
      bank.charges--
    },
  })
const ship: Main = async () => {
  await step('label', () => 'an address')
  if (!(await step.receive('packed', z.boolean()))) throw new Error('It is out of stock.')
}
const order: Main = () => charge().then(ship)
const lostRace: Main = () =>
  step.race('first', {
    slow: () => charge().then(() => step.sleep('long', 9_000)),
    fast: () => step.sleep('short', 500),
  })

function play(first: Main, direct: (stage: Stage) => Promise<void>, options: StartOptions = {}, isDown = false) {
  const workOf = (main: Main) => defineWork('shop', { main, charge, order, ship }, { cleanups: 'declared' })
  bank = { ...freshBank(), isDown }
  return playOnHosts(
    (world) =>
      world.on('m3', async (system) => {
        const settle = () => system.sleep(2_000)
        const serve = (name: string, main: Main) =>
          world.on(name, (own) => {
            own.internals.work.versions.release = name.slice(1)
            return own.serve(workOf(main), {
              onFailed: () => bank.failures++,
              onUndoOwed: (undos) => bank.reports.push(...undos.map(({ reason }) => reason)),
            })
          })
        const start = (more: StartOptions) =>
          system
            .open(workOf(first))
            .main.with({ key: 'k', ...more })
            .start()
        const owing = () => settle().then(() => Array.fromAsync(system.runs.list({ owesUndos: true })))
        await serve('m1', first)
        const run = await start(options)
        await settle()
        await direct({ system, run, start, settle, owing, deploy: (main) => serve('m2', main).then(settle) })
      }),
    { members: 3 },
  )
}

async function refusalOf(
  change: (options: { onUnchanged(run: UnchangedRun): void }) => Promise<boolean>,
): Promise<string> {
  let reason = ''
  assert.equal(await change({ onUnchanged: (run) => (reason = run.reason) }), false)
  return reason
}

const ends = {
  fails: (run: RunHandle) => run.send('packed', false),
  'is cancelled': (run: RunHandle) => run.cancel(),
  'is cancelled with force': (run: RunHandle) => run.cancel({ force: true }),
}

describe('an owed undo', () => {
  for (const [how, end] of Object.entries(ends))
    it(`of a run that ${how} outlives retention, deletion and a new run, and is repeated alone`, () =>
      play(
        order,
        async ({ system, run, start, owing }) => {
          await end(run)
          await system.sleep(3 * sweepEveryMs)
          assert.deepEqual(await system.runs.delete('k'), { deleted: 0, kept: [{ key: 'k', reason: 'owes-undos' }] })
          assert.equal(await system.queue('/queues/q').remove('k'), 0)
          const { state, problem = '' } = await run.describe()
          assert.match(problem, /"charge"/)
          assert.equal(await run.retryUndos(), true)
          await start({ message: { name: 'hello' } })
          const [moved = assert.fail(), ...others] = await owing()
          assert.deepEqual([moved.movedFrom, moved.state, others], ['k', state, []])
          assert.deepEqual(bank.reports, [how.endsWith('force') ? 'not-run' : 'failed', 'failed'])
          bank.isDown = false
          await system.runs.get(moved.key).retryUndos({ step: 'charge' })
          assert.deepEqual([await owing(), bank.charges, new Set(bank.refundKeys).size], [[], 1, 1])
          assert.equal(bank.failures, Number(state === 'failed'))
          await system.sleep(3 * sweepEveryMs)
          await assert.rejects(system.runs.get(moved.key).describe(), { code: 'run-unknown' })
        },
        { retentionMs: 0, queue: '/queues/q', deadlineMs: 10_000 },
        true,
      ))

  it('can be waived, and a retry or fork then needs force', () =>
    play(order, async ({ run, owing }) => {
      await run.cancel({ force: true })
      await assert.rejects(run.waiveUndos({ name: 'label' } as object), { code: 'option-invalid' })
      assert.equal(await refusalOf((options) => run.waiveUndos({ ...options, step: 'label' })), 'nothing-owed')
      assert.equal(await run.waiveUndos({ step: 'charge', occurrence: 1 }), true)
      assert.equal(await refusalOf((options) => run.retry(options)), 'cleaned-up')
      await assert.rejects(run.fork('label'), /whose undo was waived/)
      await (await run.fork('label', { force: true })).cancel()
      assert.deepEqual([await owing(), bank.refundKeys], [[], []])
    }))

  it('stays if another occurrence of its step is waived', () =>
    play(
      () => charge().then(order),
      async ({ run, owing }) => {
        await run.cancel({ force: true })
        await run.waiveUndos({ step: 'charge', occurrence: 2 })
        await run.retryUndos()
        assert.deepEqual([await owing(), bank.refundKeys.length, bank.charges], [[], 1, 1])
      },
    ))

  it('of a deleted child is not run by a later run with its key', () =>
    play(
      () => (step.run.key === 'k' ? step.call('child', charge).then(ship) : charge()),
      async ({ system, run, start, settle }) => {
        await run.cancel()
        await settle()
        await system.runs.delete('k/child')
        await (await start({ key: 'k/child' })).result()
        // The step that has followed the call may have undone it.
        assert.equal(await refusalOf((options) => run.retryUndos(options)), 'not-named')
        assert.equal(await refusalOf((options) => run.retryUndos({ ...options, step: 'child' })), 'cannot-undo')
        await settle()
        assert.deepEqual([bank.charges, bank.refundKeys], [2, []])
      },
    ))

  it('goes to a fork of its run', () =>
    play(order, async ({ run, owing }) => {
      await run.cancel({ force: true })
      await (await run.fork('label')).cancel()
      assert.deepEqual([await owing(), bank.charges], [[], 0])
    }))

  for (const [how, rest] of Object.entries({ 'goes on': ship, continues: () => step.continueAs(ship) }))
    it(`of a lost branch is reported while its run ${how}, and is repeated after its success`, () =>
      play(
        () => lostRace().then(rest),
        async ({ system, run, owing }) => {
          const [{ key } = assert.fail()] = await owing()
          await run.send('packed', true)
          await run.result()
          bank.isDown = false
          await system.runs.get(key).retryUndos()
          await system.runs.get(key).result()
          assert.deepEqual([await owing(), bank.charges, bank.reports], [[], 0, ['failed']])
        },
        {},
        true,
      ))

  it('from before continueAs can only be waived', () =>
    play(
      () => charge().then(() => step.continueAs(ship)),
      async ({ run, owing }) => {
        await run.cancel()
        assert.deepEqual([(await owing()).length, bank.reports], [1, ['continued']])
        assert.equal(await refusalOf((options) => run.retryUndos(options)), 'cannot-undo')
        await run.waiveUndos()
        assert.deepEqual(await owing(), [])
      },
    ))

  it('of a child is told to its parent', () =>
    play(
      () => step.call('child', order).catch(String),
      async ({ system, run }) => {
        const child = system.runs.get('k/child')
        await child.cancel()
        assert.match(String(await run.result()), /owes an undo.*503/)
        assert.match((await run.describe()).problem ?? '', /Its child "k\/child" owes an undo/)
        await child.waiveUndos()
        assert.equal((await run.describe()).problem, undefined)
      },
      {},
      true,
    ))

  it('of a child whose outcome is unread is owed by a parent that ends without its code', () =>
    play(
      () => step.call('child', order),
      async ({ system, run, settle, owing }) => {
        await system.queue('/queues/q').pause()
        await system.runs.get('k/child').send('packed', true)
        await settle()
        await run.cancel({ force: true })
        await run.retryUndos()
        assert.deepEqual([await owing(), bank.reports, bank.charges], [[], ['child'], 0])
      },
      { queue: '/queues/q' },
    ))

  it('of a child that succeeds after its parent has failed is reported once', () =>
    play(
      () => Promise.all([step.call('child', order), step('fail', () => assert.fail())]),
      async ({ system, owing }) => {
        await system.runs.get('k/child').send('packed', true)
        assert.deepEqual([(await owing()).length, bank.reports, bank.failures], [1, ['child'], 1])
      },
    ))

  it('of a child that has finished is run by that child, also for a fork', () =>
    play(
      () => step.call('child', charge).then(ship),
      async ({ run, settle, owing }) => {
        await run.cancel()
        await settle()
        const fork = await run.fork('label')
        await fork.cancel()
        await settle()
        assert.deepEqual(
          [bank.reports, await run.retryUndos(), await fork.retryUndos()],
          [['child', 'child'], false, true],
        )
        assert.deepEqual([await owing(), bank.charges], [[], 0])
      },
    ))

  for (const [how, end] of Object.entries(ends))
    it(`goes to an older release that has it, if the run ${how}`, () =>
      play(order, async ({ run, deploy, owing }) => {
        await deploy(() => step('charge', debit).then(ship))
        await end(run)
        if (how.endsWith('force')) await run.retryUndos()
        assert.deepEqual([await owing(), bank.charges], [[], 0])
        await assert.rejects(run.result(), { code: how === 'fails' ? 'handler-failed' : 'cancelled' })
      }))
})

for (const [how, end] of Object.entries(ends))
  it(`a retry after retryUndos names the step that it would keep, if the run ${how}`, () =>
    play(
      order,
      async ({ run, settle }) => {
        await end(run)
        await settle()
        bank.isDown = false
        await run.retryUndos()
        await settle()
        let text = ''
        await run.retry({ onUnchanged: ({ message }) => (text = message) })
        assert.match(text, /keep step "label", which followed the undone step "charge"/)
      },
      {},
      true,
    ))

it('a retry needs force if the code that ran the last undos lacks one that another release has run', () => {
  const orderWith = (options: object) => () => charge().then(() => step('hold', () => 0, options).then(ship))
  return play(
    orderWith({ undo: () => 0 }),
    async ({ run, deploy, owing }) => {
      await run.cancel()
      assert.equal((await owing()).length, 1)
      await deploy(orderWith({}))
      bank.isDown = false
      await run.retryUndos()
      assert.deepEqual([await owing(), bank.charges], [[], 0])
      let text = ''
      assert.equal(await run.retry({ onUnchanged: ({ message }) => (text = message) }), false)
      assert.match(text, /did not ask for its step "hold.undo"/)
    },
    {},
    true,
  )
})

it('a fork needs force if it would repeat a step from before a cleanup, and keep an earlier one', () =>
  play(
    async () => {
      await step('rent', () => 1)
      await ship()
      await step.cleanup(() => step('release', () => 0))
    },
    async ({ run }) => {
      await run.send('packed', true)
      await run.result()
      await assert.rejects(run.fork('label'), /step "rent", which the cleanup "release" may have undone/)
      for (const name of ['rent', 'label', 'release'])
        assert.ok((await run.fork(name, { force: name === 'label' })).isNew)
    },
  ))

it('a worker reports the undos that a thin client has skipped by force', needsPostgres, async () => {
  await using server = await TestPostgres.start()
  const engine = server.newSystem()
  const lines: string[] = []
  const print = (text: string): void => void lines.push(text)
  await using system = await join({ home: `${server.folder}/home`, engine, logger: { warn: print, error: print } })
  await using client = connect({ engine })
  const shop = defineWork('shop', { order })
  const reported = Promise.withResolvers<unknown>()
  await system.serve(shop, { onUndoOwed: reported.resolve })
  const run = await client.open(shop).order.start()
  while ((await run.describe()).state !== 'waiting') await system.sleep(10)
  await run.cancel({ force: true })
  assert.partialDeepStrictEqual(await reported.promise, [{ step: 'charge', reason: 'not-run' }])
  assert.match(lines.join(), /owes an undo/)
  assert.equal((await client.runs.delete(run.key, { waiveUndos: true })).deleted, 1)
  assert.partialDeepStrictEqual(await Array.fromAsync(system.audit.read()), [
    { what: 'undo-waived', name: `${run.key} deleted=true` },
  ])
})

it('a retry needs force if an unread message may have answered an undone step', () =>
  play(order, async ({ run, settle }) => {
    await run.send('paid')
    await run.cancel()
    await settle()
    assert.equal(await refusalOf((options) => run.retry(options)), 'cleaned-up')
  }))

it('a step that forks share is undone once, and only if none of its runs succeeds', slow, () => {
  const actions = { ...ends, succeeds: (run: RunHandle) => run.send('packed', true) }
  const plan = fc.record({
    source: fc.nat(),
    end: fc.constantFrom(...Object.values(actions)),
    delayMs: fc.constantFrom(0, 1, 1_000),
  })
  const property = fc.property(fc.array(plan, { minLength: 2, maxLength: 4 }), async (plans) => {
    await play(order, async ({ system, run, settle, owing }) => {
      const runs = [run]
      for (const { source } of plans.slice(1)) {
        runs.push(await (runs[source % runs.length] as RunHandle).fork('label'))
        await settle()
      }
      await Promise.all(
        plans.map(({ end, delayMs }, at) => system.sleep(delayMs).then((): unknown => end(runs[at] as RunHandle))),
      )
      const owners = (await owing()).length + bank.refundKeys.length
      assert.equal(owners, plans.some(({ end }) => end === actions.succeeds) ? 0 : 1)
    })
  })
  return fc.assert(property, { numRuns: 30 })
})

describe('an undo is shared, owed, moved and repeated', () => {
  async function check(options: Parameters<typeof join>[0]): Promise<void> {
    bank = { ...freshBank(), isDown: true }
    const lines: string[] = []
    const print = (text: string): void => void lines.push(text)
    await using system = await join({ ...options, logger: { warn: print, error: print } })
    const shop = defineWork('shop', { order, ship }, { cleanups: 'declared' })
    await system.serve(shop)
    const owing = () => Array.fromAsync(system.runs.list({ owesUndos: true }), ({ key }) => system.runs.get(key))
    const run = await system.open(shop).order.with({ queue: '/queues/q' }).start()
    while ((await run.describe()).state !== 'waiting') await system.sleep(10)
    for (const each of [run, await run.fork('label', { key: 'k' })]) {
      await each.cancel()
      await assert.rejects(each.result(), { code: 'cancelled' })
    }
    const replace = system.open(shop).ship.with({ key: 'k', replace: 'ended' })
    await Promise.all([replace.start(), replace.start()])
    const [moved = assert.fail(), ...others] = await owing()
    assert.match(lines.join(), /The run "k" of order in work:shop owes an undo.*503/)
    await moved.retryUndos()
    await assert.rejects(moved.result(), { code: 'cancelled' })
    await moved.waiveUndos()
    assert.deepEqual([others, await owing(), bank.refundKeys], [[], [], ['k/charge.undo', 'k/charge.undo']])
    assert.equal((await system.runs.delete(moved.key)).deleted, 1)
  }

  it('on SQLite', slow, async () => {
    using folder = temporaryFolder()
    await check({ home: folder.path })
  })

  it('on PostgreSQL', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    await check({ home: `${server.folder}/home`, engine: server.newSystem() })
  })

  it('on etcd', slowWithEtcd, async () => {
    await using machines = new Machines()
    await check({ home: (await machines.init()).home })
  })
})
