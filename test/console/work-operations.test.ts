/** The operations of the view Work, over a member in this process. Each test uses names of its own. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import { Capability, defineService, defineTopic, defineWork, type System } from '../../src/cardumen.ts'
import { NewestRuns } from '../../src/console/work/newest-runs.ts'
import { workOperations } from '../../src/console/work/work-operations.ts'
import { runsPerStateMax } from '../../src/console/work/run-query.ts'
import { rowNameOf } from '../../src/platform/run-store.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { importOfStep } from '../support/library-import.ts'
import { writeRow } from '../support/stored-runs.ts'
import { until } from '../support/until.ts'
import { type Ask, openConsole } from './fixtures/open-console.ts'
import type * as Shop from './fixtures/shop.ts'
import { numbered, storeRuns } from './fixtures/stored-runs.ts'

const shopUrl = new URL('./fixtures/shop.ts', import.meta.url)
const Account = defineService(
  'account',
  { pay: { input: z.number(), output: z.number() }, hang: {} },
  { state: z.object({ balance: z.number().default(0) }), timeLimitMs: 600_000 },
)

describe('the operations of the view Work', slow, () => {
  let sandbox: Sandbox
  let system: System
  let ask: Ask
  const shop = () => system.import<typeof Shop>(shopUrl)
  const runsOf = async (filter: Parameters<typeof ask<'workRuns'>>[1]['filter'], counts: object) => {
    let runs = await ask('workRuns', { filter })
    await until(
      async () => {
        runs = await ask('workRuns', { filter })
        return runs.progress === undefined && isDeepStrictEqual(runs.counts, counts)
      },
      `the runs are ${JSON.stringify(counts)}`,
    )
    return runs
  }

  before(async () => {
    sandbox = new Sandbox()
    system = await sandbox.member('m1')
    ask = (await openConsole(sandbox)).ask
  })
  after(() => sandbox[Symbol.asyncDispose]())

  it('lists stuck, failed and waiting runs before those that are done', async () => {
    const unserved = system.open(defineWork<{ later(): void }>('unserved'))
    await unserved.later.with({ key: 'order-e', delayMs: 86_400_000 }).start()
    await (await shop().echo.with({ key: 'order-a' }).start(1)).result()
    await shop().awaitAnswer.with({ key: 'order-b' }).start()
    await shop().fail.with({ key: 'order-c' }).start('no stock')
    const { rows, changeable } = await runsOf({ prefix: 'order-' }, { stuck: 1, failed: 1, waiting: 2, done: 1 })
    assert.deepEqual(
      rows.map(({ key }) => key),
      ['order-e', 'order-c', 'order-b', 'order-a'],
    )
    assert.equal(rows[1]?.failure, 'at step "no stock": no stock')
    assert.deepEqual(changeable, {
      retry: 2,
      cancel: 2,
      send: 2,
      fork: 4,
      runNow: 0,
      retryUndos: 0,
      waiveUndos: 0,
      delete: 2,
    })
    await runsOf({ prefix: 'order-', functionName: 'fail', member: 'm1' }, { failed: 1 })
    await runsOf({ member: 'm2' }, {})
  })

  it('lists a damaged run and the parent that awaits it as stuck, and leaves the parent out of their changes', async () => {
    const family = join(sandbox.folder, 'family.mjs')
    writeFileSync(
      family,
      `${importOfStep}
      export const child = () => step.sleep('nap', 86_400_000)
      export const parent = () => step.call('child', child)`,
    )
    const run = await system.import<{ parent(): void }>(family).parent.with({ key: 'family' }).start()
    await runsOf({ prefix: 'family' }, { waiting: 2 })
    await writeRow(system.internals.member.engine, rowNameOf('family/child'), Uint8Array.of(0xc1))
    const { rows, changeable } = await runsOf(
      { prefix: 'family', state: 'stuck' },
      { stuck: 2, waiting: 1, stopped: 1 },
    )
    assert.match(rows[0]?.problem ?? '', /waits for the run "family\/child"/)
    assert.equal(changeable.cancel, 1)
    await ask('workChangeRun', { key: 'family/child', action: 'cancel', force: true })
    await assert.rejects(run.result(), { message: /was damaged/ })
  })

  it('changes only the runs that were confirmed, and none without a filter', async () => {
    const repaired = join(sandbox.folder, 'repaired')
    const fail = async (key: string) => assert.rejects((await shop().fail.with({ key }).start('no', repaired)).result())
    for (const key of ['bulk-1', 'bulk-2', 'other']) await fail(key)
    const filter = { prefix: 'bulk-', state: 'failed' } as const
    const { revision } = await runsOf(filter, { failed: 2 })
    await fail('bulk-0')
    await runsOf(filter, { failed: 3 })
    writeFileSync(repaired, '')
    const change = { action: 'retry', count: 3, revision } as const
    await assert.rejects(ask('workChangeRuns', { ...change, filter: { prefix: '' } }), { code: 'input-refused' })
    assert.deepEqual(await ask('workChangeRuns', { ...change, filter }), { changed: 2, unchanged: 0, failed: 0 })
    assert.partialDeepStrictEqual((await runsOf(filter, { failed: 1, done: 2 })).rows, [{ key: 'bulk-0' }])
    assert.equal((await system.runs.get('other').describe()).state, 'failed')
    assert.partialDeepStrictEqual(await ask('workChangeRun', { key: 'bulk-1', action: 'cancel' }), { reason: 'ended' })
  })

  it('cancels a run after its cleanup, or by force without it', async () => {
    const reserve = async (key: string) => {
      await shop().reserve.with({ key }).start(join(sandbox.folder, key))
      await runsOf({ prefix: key }, { waiting: 1 })
      assert.equal(await ask('workChangeRun', { key, action: 'cancel' }), true)
      await runsOf({ prefix: key }, { running: 1 })
      assert.partialDeepStrictEqual(await ask('workRun', { key }), { isCancelling: true })
    }
    const hasCleanedUp = async (key: string) => {
      await runsOf({ prefix: key }, { cancelled: 1 })
      return (await ask('workRun', { key }))?.steps.rows.some(
        ({ name, state }) => name === 'release' && state === 'done',
      )
    }
    await reserve('gentle')
    writeFileSync(join(sandbox.folder, 'gentle'), '')
    assert.equal(await hasCleanedUp('gentle'), true)
    await reserve('forced')
    assert.equal(await ask('workChangeRun', { key: 'forced', action: 'cancel', force: true }), true)
    assert.equal(await hasCleanedUp('forced'), false)
    await assert.rejects(ask('workChangeRun', { key: 'absent', action: 'cancel' }), { code: 'run-unknown' })
  })

  it('cancels the open runs that match, and leaves ended, later and other ones', async () => {
    for (const key of ['drop-1', 'drop-2', 'keep']) await shop().awaitAnswer.with({ key }).start()
    await (await shop().echo.with({ key: 'drop-done' }).start(1)).result()
    const filter = { prefix: 'drop-' }
    const { revision, changeable } = await runsOf(filter, { waiting: 2, done: 1 })
    await shop().awaitAnswer.with({ key: 'drop-0' }).start()
    await runsOf(filter, { waiting: 3, done: 1 })
    const outcome = await ask('workChangeRuns', { filter, action: 'cancel', count: changeable.cancel, revision })
    assert.deepEqual(outcome, { changed: 2, unchanged: 0, failed: 0 })
    assert.partialDeepStrictEqual((await runsOf(filter, { waiting: 1, cancelled: 2, done: 1 })).rows[0], {
      key: 'drop-0',
    })
    assert.equal((await system.runs.get('keep').describe()).isCancelling, false)
  })

  it('groups failed runs by their error, and changes only the runs of one group', async () => {
    const repaired = join(sandbox.folder, 'cards')
    for (const [at, text] of ['card 4711 was declined', 'card 12 was declined', 'the Bank is away'].entries())
      await assert.rejects(
        (
          await shop()
            .fail.with({ key: `group-${at}` })
            .start(text, repaired)
        ).result(),
      )
    const { failures, revision } = await runsOf({ prefix: 'group-' }, { failed: 3 })
    assert.deepEqual(
      failures.map(({ pattern, count }) => `${count} ${pattern}`),
      ['2 at step "card … was declined": card … was declined', '1 at step "the Bank is away": the Bank is away'],
    )
    await runsOf({ error: 'bank IS' }, { failed: 1 })
    writeFileSync(repaired, '')
    const filter = { pattern: failures[0]?.pattern }
    assert.equal((await ask('workChangeRuns', { filter, action: 'retry', count: 3, revision })).changed, 2)
    await runsOf({ prefix: 'group-' }, { failed: 1, done: 2 })
  })

  it('sends a message to the listed runs, and nothing if its value is not JSON', async () => {
    const keys = ['ask-1', 'ask-2']
    const runs = await Promise.all(keys.map((key) => shop().awaitAnswer.with({ key }).start()))
    await runsOf({ prefix: 'ask-' }, { waiting: 2 })
    assert.deepEqual((await ask('workRun', { key: 'ask-1' }))?.awaitedMessages, [{ name: 'answer', isCallback: false }])
    const message = { action: 'send', name: 'answer', json: '{"ok":true}' } as const
    for (const wrong of [{ json: '{ok' }, { name: '' }, { keys: numbered('k', 201) }])
      await assert.rejects(ask('workChangeListedRuns', { keys, ...message, ...wrong }), { code: 'input-refused' })
    const outcome = await ask('workChangeListedRuns', { keys: [...keys, 'ask-1', 'absent'], ...message })
    assert.deepEqual(outcome, { changed: 2, unchanged: 1, failed: 0, reasons: { removed: 1 } })
    for (const run of runs) assert.deepEqual(await run.result(), { ok: true })
    assert.deepEqual(await ask('workChangeRun', { key: 'ask-1', ...message }), { reason: 'ended' })
  })

  it('starts runs again from a step, and reports those that lack it', async () => {
    for (const steps of [1, 2])
      await (
        await shop()
          .count.with({ key: `fork-${steps}` })
          .start(steps)
      ).result()
    const fork = { action: 'fork', name: 'step 2' } as const
    const key = (await ask('workChangeRun', { key: 'fork-2', ...fork })) as string
    await system.runs.get(key).result()
    assert.partialDeepStrictEqual(await ask('workRun', { key }), { forkedFrom: 'fork-2', counts: { all: 2 } })
    const filter = { prefix: 'fork-' }
    const { revision } = await runsOf(filter, { done: 2 })
    const { firstError, ...counts } = await ask('workChangeRuns', { filter, count: 2, revision, ...fork })
    assert.deepEqual(counts, { changed: 1, unchanged: 0, failed: 1 })
    assert.match(firstError ?? '', /no record of a step "step 2"/)
  })

  it('has the log of a run or of one step, and its last events', async () => {
    const key = 'report'
    await (await shop().report.with({ key }).start(120)).result()
    const linesOf = async (step?: string) => (await ask('workRunLog', { key, step }))?.lines.map(({ text }) => text)
    assert.deepEqual([await linesOf(), await linesOf('write')], [['drafting', 'out of ink'], ['out of ink']])
    const { events = [], isCut } = (await ask('workRunEvents', { key })) ?? {}
    assert.deepEqual([events.length, events.at(-1)?.value, isCut], [100, '{"page":120}', true])
    for (const name of ['workRunLog', 'workRunEvents'] as const) assert.equal(await ask(name, { key: 'absent' }), null)
  })

  it('pauses and resumes one schedule, and all that match', async () => {
    const paths = ['/nightly/a', '/nightly/b', '/weekly']
    const schedules = await Promise.all(
      paths.map((path) => system.schedule(path, '0 0 29 2 *', shop().echo, { args: [1] })),
    )
    const arePaused = () => Promise.all(schedules.map(async (schedule) => (await schedule.describe()).isPaused))
    const path = '/weekly'
    const weekly = { kind: 'schedule', id: (await ask('workSchedule', { path }))?.id ?? '', path } as const
    const nightly = { kind: 'schedule', prefix: '/nightly/', count: 2 } as const
    await ask('workPause', { ...weekly, isPaused: true })
    assert.deepEqual(await arePaused(), [false, false, true])
    assert.equal((await ask('workSchedule', { path }))?.nextAtMs, undefined)
    assert.equal((await ask('workPauseAll', { ...nightly, isPaused: true })).changed, 2)
    await ask('workPause', { ...weekly, isPaused: false })
    assert.deepEqual(await arePaused(), [true, true, false])
    assert.deepEqual(
      (await ask('workSchedules', {})).rows.map(({ isPaused, nextAtMs }) => [isPaused, nextAtMs === undefined]),
      [
        [true, true],
        [true, true],
        [false, false],
      ],
    )
    assert.equal((await ask('workPauseAll', { ...nightly, isPaused: false })).changed, 2)
    assert.deepEqual(await arePaused(), [false, false, false])
  })

  it('cuts large values, redacts capabilities, and pages steps', async () => {
    const { capability } = system.directory
    const secret = Capability.toText(capability)
    await (
      await shop()
        .echo.with({ key: 'secret' })
        .start([capability, `use ${secret}`, 'x'.repeat(9_000)])
    ).result()
    const run = await ask('workRun', { key: 'secret' })
    assert.ok(!JSON.stringify(run).includes(secret.slice(-20)))
    assert.match(run?.result ?? '', /rights .*"use cap:…".*x… \[\+5\d\d\d]$/s)
    await (await shop().count.with({ key: 'long' }).start(60)).result()
    assert.partialDeepStrictEqual((await ask('workRun', { key: 'long' }))?.steps, { start: 50, total: 60, pages: 2 })
    assert.equal((await ask('workRun', { key: 'long', page: 1 }))?.steps.rows[49]?.name, 'step 50')
  })

  it('shows depth and oldest wait of queues, and pauses all that match', async () => {
    const [mails] = await Promise.all(
      ['/mail/out', '/mail/in', '/post'].map(async (path) => {
        const queue = system.queue(path, { concurrency: 1 })
        await queue.describe()
        return queue
      }),
    )
    const pause = { kind: 'queue', prefix: '/mail/', isPaused: true } as const
    await assert.rejects(ask('workPauseAll', { ...pause, count: 1 }), /now matches 2/)
    assert.equal((await ask('workPauseAll', { ...pause, count: 2 })).changed, 2)
    assert.equal((await system.queue('/post').describe()).isPaused, false)
    await Promise.all(
      [1, 2].map((each) =>
        shop()
          .echo.with({ queue: mails, group: `a/"${each}` })
          .start(each),
      ),
    )
    const queue = await ask('workQueue', { path: '/mail/out' })
    assert.ok(queue !== null)
    assert.partialDeepStrictEqual(queue, { isPaused: true, ready: 2, running: 0, concurrency: 1, hasWorkers: true })
    await until(async () => {
      const { oldestWaitMs = 0 } = (await ask('workQueue', { path: '/mail/out' })) ?? {}
      return oldestWaitMs > (queue.oldestWaitMs ?? Infinity) && oldestWaitMs < 86_400_000
    }, 'the oldest wait grows')
    await runsOf({ queue: queue.id }, { ready: 2 })
    const resume = { kind: 'queue', id: queue.id, isPaused: false } as const
    await assert.rejects(ask('workPause', { ...resume, path: '/mail/in' }), /names another queue/)
    await ask('workPause', { ...resume, path: '/mail/out' })
    await runsOf({ queue: queue.id }, { done: 2 })
    await until(async () => (await ask('workQueues', { member: 'm1', prefix: '/mail' })).total === 2, 'm1 takes them')
    assert.equal((await ask('workQueues', { member: 'm2' })).total, 0)
  })

  it('shows objects without waking them, and skips a stuck call', async () => {
    const handlers = {
      pay: (sum: number, { state }: { state: { balance: number } }) => (state.balance += sum),
      hang: () => new Promise<void>(() => {}),
    }
    const first = await system.serve(Account, handlers)
    await system.open(Account, '/bank/ana').pay(5)
    await first.close()
    await system.serve(Account, handlers)
    const hanging = assert.rejects(system.open(Account, '/bank/bo').hang(undefined, { timeoutMs: Infinity }))
    await until(async () => (await ask('workObject', { path: '/bank/bo' }))?.running.length === 1, 'the call runs')
    assert.equal((await ask('workObject', { path: '/bank/ana' }))?.state, '{"balance":5}')
    const { rows } = await ask('workObjects', {})
    assert.deepEqual(
      rows.map(({ path, owner }) => `${path} ${owner}`),
      ['/bank/bo m1', '/bank/ana undefined'],
    )
    assert.equal((await ask('workObjects', { member: 'm1' })).total, 1)
    assert.deepEqual(await ask('workSkipCalls', { id: rows[0]?.id ?? '', path: '/bank/bo' }), ['hang'])
    await hanging
  })

  it('shows holders and waiters of a lock', async () => {
    const other = await sandbox.member('waiter')
    const hold = await system.lock('/locks/till').holdAsync()
    const waiting = other.lock('/locks/till').holdAsync()
    await until(async () => (await ask('workLocks', { member: 'waiter' })).total === 1, 'it waits')
    assert.partialDeepStrictEqual(await ask('workLock', { path: '/locks/till' }), {
      holders: [{ member: 'm1' }],
      waiters: [{ member: 'waiter' }],
    })
    assert.equal((await ask('workLocks', { member: 'm2' })).total, 0)
    hold.release()
    await waiting
    await other.close()
  })

  it('lists semaphores with their units and leaders with their candidates, the most contended first', async () => {
    await using other = await sandbox.member('rival')
    const stopper = new AbortController()
    const lead = (member: System, priority: number) =>
      member.lead('/shared/reports', { priority, signal: stopper.signal }, ({ signal }) => once(signal, 'abort'))
    const listed = async (member?: string) => (await ask('workLocks', { prefix: '/shared/', member })).rows
    await using _two = await system.semaphore('/shared/pool', 3).holdAsync({ count: 2 })
    await using _one = await other.semaphore('/shared/pool', 3).holdAsync()
    const first = lead(system, 5)
    await until(async () => (await listed()).length === 2, 'm1 leads')
    const second = lead(other, 1)
    await until(async () => (await listed())[0]?.waiting === 1, 'the rival waits')
    const expected = [
      {
        path: '/shared/reports',
        kind: 'leader',
        holders: [{ member: 'm1', priority: 5 }],
        waiters: [{ member: 'rival', priority: 1 }],
      },
      {
        path: '/shared/pool',
        kind: 'semaphore',
        units: 3,
        waiting: 0,
        holders: [
          { member: 'm1', count: 2 },
          { member: 'rival', count: 1 },
        ],
      },
    ]
    assert.partialDeepStrictEqual(await listed('rival'), expected)
    for (const each of expected) assert.partialDeepStrictEqual(await ask('workLock', { path: each.path }), each)
    stopper.abort()
    await Promise.allSettled([first, second])
    await until(async () => (await listed()).length === 1, 'the leadership is vacant')
    assert.partialDeepStrictEqual(await ask('workLock', { path: '/shared/reports' }), { kind: 'leader', holding: 0 })
  })

  it('shows and retries the failed messages of a subscription', async () => {
    const News = defineTopic('news', z.string())
    await system.publish(News, 'tea')
    const loop = system.subscribe(News, { as: 'paper', attempts: 1 })
    await loop.next()
    await loop.return()
    const topic = await ask('workTopic', { path: '/topics/news' })
    assert.partialDeepStrictEqual(topic, { failed: 1, failedMessages: [{ subscription: 'paper', value: '"tea"' }] })
    const subscription = { id: topic?.id ?? '', path: '/topics/news', name: 'paper' }
    assert.equal(await ask('workChangeSubscription', { ...subscription, action: 'retry' }), 1)
    assert.partialDeepStrictEqual((await ask('workTopics', {})).rows, [{ failed: 0, waiting: 1 }])
  })

  it('pauses and resumes one subscription of a topic', async () => {
    const Prices = defineTopic('prices', z.number())
    await system.publish(Prices, 1)
    for (const as of ['board', 'till']) {
      const loop = system.subscribe(Prices, { as, attempts: 1 })
      await loop.next()
      await loop.return()
    }
    const path = '/topics/prices'
    const till = { id: (await ask('workTopic', { path }))?.id ?? '', path, name: 'till' }
    const paused = async () =>
      (await ask('workTopic', { path }))?.subscriptions.filter(({ isPaused }) => isPaused).map(({ name }) => name)
    await ask('workChangeSubscription', { ...till, action: 'pause' })
    assert.deepEqual(await paused(), ['till'])
    await ask('workChangeSubscription', { ...till, action: 'resume' })
    assert.deepEqual(await paused(), [])
    await assert.rejects(ask('workChangeSubscription', { ...till, name: 'absent', action: 'pause' }), /absent/)
  })

  it('finds out what a bare id is, and creates no name', async () => {
    await storeRuns(system.internals.member.engine, ['find-1', 'find-12', 'twin'], 'done')
    for (const path of ['/found/twin', '/found/single']) await system.queue(path).describe()
    for (const [text, expected] of Object.entries({
      'find-1': ['run find-1'],
      'find-': ['run find-1', 'run find-12'],
      twin: ['run twin'],
      single: ['queue /found/single'],
      '/found/s': ['queue /found/single'],
      '/found/twin': ['queue /found/twin'],
      m1: ['member m1'],
    })) {
      const { rows } = await ask('workSearch', { text })
      assert.deepEqual(
        rows.map(({ kind, id }) => `${kind} ${id}`),
        expected,
      )
    }
    for (const text of [
      '/absent',
      '/found/twin/x',
      '//',
      '/..',
      '/\0',
      '\ud800',
      '/\ud800',
      'x'.repeat(4_096),
      '/x'.repeat(2_048),
    ]) {
      assert.deepEqual((await ask('workSearch', { text })).rows, [], text)
      assert.equal(await ask('workRun', { key: text }), null)
      assert.equal((await ask('workRuns', { filter: { prefix: text } })).total, 0)
      for (const name of ['workQueue', 'workSchedule', 'workObject', 'workLock', 'workTopic'] as const)
        assert.equal(await ask(name, { path: text }), null)
    }
    await assert.rejects(ask('workPause', { kind: 'queue', id: '', path: '/absent', isPaused: true }), {
      code: 'name-unknown',
    })
    await assert.rejects(system.directory.lookup('/absent'), { code: 'name-unknown' })
  })

  it('finds functions, tags, errors, services and files, and counts what each tab has', async () => {
    await assert.rejects(
      (
        await shop()
          .fail.with({ key: 'sought', tags: ['zone-7'] })
          .start('Zebra 9 has left')
      ).result(),
    )
    await runsOf({ prefix: 'sought' }, { failed: 1 })
    await system.files.mkdir('/papers')
    for (const name of ['Zoning.txt', 'other.txt']) await system.files.put(`/papers/${name}`, 'text')
    await system.queue('/papers/zoning').describe()
    await system.keep('/kept/website', new URL('../../src/base/backoff.ts', import.meta.url))
    for (const [text, expected] of Object.entries({
      fail: ['function fail'],
      'zone-': ['tag zone-7'],
      'zebra 9': ['error at step "Zebra … has left": Zebra … has left'],
      webs: ['service /kept/website'],
      oning: ['file /papers/Zoning.txt'],
      '/papers/Z': ['file /papers/Zoning.txt'],
    })) {
      const { rows, isCut } = await ask('workSearch', { text })
      assert.deepEqual([rows.map(({ kind, id }) => `${kind} ${id}`), isCut], [expected, false])
    }
    await Promise.all(numbered('/papers/leaf-', 51).map((path) => system.files.put(path, 'text')))
    const { rows, isCut } = await ask('workSearch', { text: 'leaf-' })
    assert.deepEqual([rows.length, isCut], [50, true])
    assert.deepEqual((await ask('workCounts', {})).queues, { count: (await ask('workQueues', {})).total, isCut: false })
  })

  it("opens and changes only what the console's directory leads to", async () => {
    await system.queue('/outside').describe()
    const outside = await ask('workQueue', { path: '/outside' })
    await system.directory.create('tenant')
    const { capability } = await system.directory.open('tenant')
    const closing = new AbortController()
    using _closing = { [Symbol.dispose]: () => closing.abort() }
    const { signal } = closing
    const { workQueue, workPause, workSearch } = workOperations({ system, capability, signal })
    assert.equal(await workQueue.run({ path: '/outside' }, signal), null)
    await system.files.put('/outside.txt', 'text')
    assert.deepEqual((await workSearch.run({ text: 'outside.txt' }, signal)).rows, [])
    const pause = { kind: 'queue', id: outside?.id ?? '', path: '/outside', isPaused: true } as const
    await assert.rejects(async () => workPause.run(pause, signal), { code: 'name-unknown' })
  })

  it('lists the newest of many runs, counts all, and reaches older ones by a prefix', async () => {
    await using own = new Sandbox()
    const member = await own.member('many')
    const { engine } = member.internals.member
    await storeRuns(engine, numbered('many-', runsPerStateMax + 100), 'done')
    await storeRuns(engine, ['damaged', 'zebra'], 'failed')
    await writeRow(engine, rowNameOf('damaged'), new Uint8Array([1]))
    const closing = new AbortController()
    using _closing = { [Symbol.dispose]: () => closing.abort() }
    const { workRuns, workSearch } = workOperations({
      system: member,
      capability: member.directory.capability,
      signal: closing.signal,
    })
    const list = (prefix?: string) => workRuns.run({ filter: { prefix } }, closing.signal)
    await until(async () => (await list()).progress === undefined, 'all are read')
    assert.partialDeepStrictEqual(await list(), { isCut: true, rows: [{ key: 'zebra' }, { key: 'many-001099' }] })
    assert.partialDeepStrictEqual(await list(), {
      total: runsPerStateMax + 2,
      counts: { done: runsPerStateMax + 100, failed: 1, stuck: 1 },
    })
    assert.partialDeepStrictEqual(await list('many-0000'), { isCut: false, total: 100, pages: 2 })
    const search = () => workSearch.run({ text: '000077' }, closing.signal)
    await until(async () => (await search()).skipped?.includes('unread') === false, 'all are searched')
    assert.deepEqual(await search(), { rows: [{ kind: 'run', id: 'many-000077' }], isCut: true, skipped: ['older'] })
    assert.equal((await list('x'.repeat(4_096))).total + (await list('\ud800')).total, 0)
  })

  it('lists older runs once the newest are removed', async ({ signal }) => {
    await using own = new Sandbox()
    const member = await own.member('few')
    const { engine } = member.internals.member
    await storeRuns(engine, ['oldest', ...numbered('new-', runsPerStateMax)], 'done')
    const newest = new NewestRuns(engine, signal)
    assert.deepEqual((await newest.find({}, Infinity)).older, [{ state: 'done', count: 1, isCut: false }])
    await member.runs.delete({ prefix: 'new-' })
    await until(async () => (await newest.find({}, Infinity)).runs[0]?.summary.key === 'oldest', 'it is listed')
    assert.deepEqual((await newest.find({}, Infinity)).older, [])
  })

  it('changes a confirmed run that has moved on since, but none that has started since', async () => {
    const filter = { prefix: 'moved-' }
    const early = await shop().awaitAnswer.with({ key: 'moved-1', delayMs: 86_400_000 }).start()
    await runsOf(filter, { waiting: 1 })
    const { revision, listedAtMs } = await ask('workRuns', { filter })
    await early.runNow()
    await shop().awaitAnswer.with({ key: 'moved-0' }).start()
    assert.equal((await ask('workChangeRuns', { filter, action: 'cancel', revision, listedAtMs })).changed, 1)
    await assert.rejects(early.result(), { code: 'cancelled' })
  })
})
