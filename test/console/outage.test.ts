/** Finding and retrying runs after an outage: by the API, on the command line and in the console. */
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import {
  defineWork,
  join,
  RetryAfterError,
  type RunHandle,
  step,
  type System,
  type UnchangedRun,
} from '../../src/cardumen.ts'
import { workOperations } from '../../src/console/work/work-operations.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { assertUsable, launchBrowser, variantWithBrowser } from './fixtures/browser.ts'
import { openConsole } from './fixtures/open-console.ts'

const hourMs = 3_600_000
const repaired = new Set<string>()
const functions = {
  order: (tenant: string) => step('charge', () => assert.ok(repaired.has(tenant), 'HTTP 503')),
  async saga(tenant: string): Promise<void> {
    await step('book', () => 0)
    try {
      await functions.order(tenant)
    } finally {
      await step('release', () => 0)
    }
  },
  nap: () => step.sleep('nap', hourMs),
  callsOrder: (): Promise<void> => step.call('child', functions.order, 'none'),
  callsNap: (): Promise<void> => step.call('child', functions.nap),
  async sync(): Promise<void> {
    const push = step('push', () => Promise.reject(new RetryAfterError('HTTP 429', hourMs)), { attempts: 9 })
    const fillPages = async (): Promise<void> => {
      for (let page = 0; page < 4; page++) await step('copy', () => 'x'.repeat(3_000))
    }
    await Promise.all([push, fillPages()])
  },
}
const shop = defineWork('shop', functions)
let sandbox: Sandbox
let system: System

before(async () => {
  sandbox = new Sandbox()
  system = await join({ home: sandbox.home })
  sandbox.use(system)
  await system.serve(shop)
})
after(() => sandbox[Symbol.asyncDispose]())

async function failed(starting: Promise<RunHandle>): Promise<RunHandle> {
  const run = await starting
  await assert.rejects(run.result())
  return run
}

/** Leaves the tenant with a failed, a cancelled and a forked order, and one that has cleaned up. */
async function outage(tenant: string): Promise<void> {
  const { order, saga } = system.open(shop)
  const named = (name: string) => ({ key: `${tenant}-${name}`, tags: [tenant], queue: system.queue(`/${tenant}`) })
  await failed(order.with(named('failed')).start(tenant))
  await failed(saga.with(named('saga')).start(tenant))
  const forked = await failed(order.with(named('forked')).start(tenant))
  const cancelled = await order.with({ ...named('cancelled'), delayMs: hourMs }).start(tenant)
  await cancelled.cancel()
  repaired.add(tenant)
  await (await forked.fork('charge', { key: `${tenant}-again` })).result()
}

async function reasonOf(key: string, action: 'retry' | 'cancel' | 'runNow' | 'unpin'): Promise<string | undefined> {
  let reason: string | undefined
  const isChanged = await system.runs.get(key)[action]({
    ...(action === 'retry' && { unless: ['cancelled', 'forked'] as const }),
    onUnchanged: (run) => (reason = run.reason),
  })
  assert.equal(isChanged, reason === undefined)
  return reason
}

function operations(signal: AbortSignal) {
  return workOperations({ system, capability: system.directory.capability, signal })
}

it('says why an action changes nothing, and leaves out a forked job even if its fork is gone', async () => {
  await outage('api')
  for (const [key, action, reason] of [
    ['api-cancelled', 'retry', 'cancelled'],
    ['api-again', 'retry', 'ended'],
    ['api-failed', 'cancel', 'ended'],
    ['api-failed', 'runNow', 'not-delayed'],
    ['api-failed', 'unpin', 'not-pinned'],
  ] as const)
    assert.equal(await reasonOf(key, action), reason)
  await system.runs.delete('api-again')
  const queue = system.queue('/api')
  const unchanged: UnchangedRun[] = []
  assert.equal(await queue.retryFailed({ unless: ['forked'], onUnchanged: (run) => unchanged.push(run) }), 1)
  assert.deepEqual(unchanged.map(({ key, reason, canForce }) => `${key} ${reason} ${canForce}`).sort(), [
    'api-forked forked false',
    'api-saga cleaned-up true',
  ])
  for (const wrong of [{ unless: 'forked' }, { unless: ['canceled'] }, { onUnchanged: true }])
    await assert.rejects(queue.retryFailed(wrong as never), { code: 'option-invalid' })
  assert.equal(await queue.retryFailed(), 0, 'without options it leaves out the forked job')
  assert.equal(await queue.retryFailed({ unless: [] }), 1)
  assert.equal(await system.runs.get('api-cancelled').retry(), true)
})

it('leaves out the child of a forked run and the parent of a cancelled one, but not a later run with the key', async () => {
  const { callsOrder, callsNap } = system.open(shop)
  await (await failed(callsOrder.with({ key: 'parent' }).start())).fork('child')
  assert.equal(await reasonOf('parent/child', 'retry'), 'forked')
  await failed(callsOrder.with({ key: 'parent', replace: 'failed' }).start())
  assert.equal(await reasonOf('parent', 'retry'), undefined)

  const sleeper = await callsNap.with({ key: 'sleeper' }).start()
  assert.equal(await reasonOf('sleeper', 'retry'), 'under-way')
  await eventually(() => system.runs.get('sleeper/child').describe())
  assert.ok(await system.runs.get('sleeper/child').cancel())
  await assert.rejects(sleeper.result())
  assert.equal(await reasonOf('sleeper', 'retry'), 'cancelled')
})

it('counts and retries only the wanted runs in the console', async ({ signal }) => {
  await outage('web')
  const { workRuns, workChangeRuns, workChangeListedRuns } = operations(signal)
  const filter = { tag: 'web' }
  await eventually(async () => assert.equal((await workRuns.run({ filter }, signal)).total, 5))
  const { changeable, leftOut, revision } = await workRuns.run({ filter }, signal)
  assert.deepEqual([changeable.retry, leftOut], [2, 2])
  const retry = { filter, revision, action: 'retry' } as const
  assert.deepEqual(await workChangeRuns.run({ ...retry, count: 2 }, signal), {
    changed: 1,
    unchanged: 1,
    leftOut: 2,
    failed: 0,
    reasons: { cancelled: 1, forked: 1, 'cleaned-up': 1 },
  })
  const keys = ['web-cancelled', 'web-forked']
  const ticked = await workChangeListedRuns.run({ keys, action: 'retry', include: ['forked'] }, signal)
  assert.deepEqual(ticked, { changed: 1, unchanged: 1, failed: 0, reasons: { cancelled: 1 } })
  assert.equal((await workChangeRuns.run({ ...retry, filter: { ...filter, state: 'cancelled' } }, signal)).changed, 1)
})

it('finds a run by the error of an attempt that is several pages back in its journal', async ({ signal }) => {
  const filter = { error: 'http 429' }
  const following = operations(signal)
  await following.workRuns.run({ filter }, signal)
  const run = await system.open(shop).sync.start()
  await eventually(async () => assert.equal((await run.describe()).state, 'waiting'))
  const expected = [{ key: run.key }]
  assert.partialDeepStrictEqual(await Array.fromAsync(system.runs.list(filter)), expected)
  assert.partialDeepStrictEqual(
    (await Array.fromAsync(system.runs.search(filter))).flatMap(({ runs }) => runs),
    expected,
  )
  assert.partialDeepStrictEqual((await system.runs.delete(filter)).kept, expected)
  assert.deepEqual(await Array.fromAsync(system.runs.list({ error: 'http 404' })), [])
  for (const { workRuns } of [following, operations(signal)])
    await eventually(async () => assert.partialDeepStrictEqual((await workRuns.run({ filter }, signal)).rows, expected))
  await run.cancel()
  await eventually(async () => assert.equal((await following.workRuns.run({ filter }, signal)).total, 0))
})

it('finds a run by the middle of its key, and counts the arguments that are too large to search', async ({
  signal,
}) => {
  await failed(system.open(shop).order.with({ key: 'order-100077' }).start('needle'.repeat(20_000)))
  const { workSearch, workRuns } = operations(signal)
  await eventually(async () =>
    assert.deepEqual((await workSearch.run({ text: '100077' }, signal)).rows, [{ kind: 'run', id: 'order-100077' }]),
  )
  const filter = { text: 'needle' }
  const skipped = { large: 1, unreadable: 0 }
  assert.deepEqual((await Array.fromAsync(system.runs.search(filter))).at(-1)?.skipped, skipped)
  assert.equal((await Array.fromAsync(system.runs.search({ ...filter, release: 'other' }))).at(-1)?.skipped, undefined)
  await eventually(async () => assert.deepEqual((await workRuns.run({ filter }, signal)).skipped, skipped))
})

it('says on the command line what a retry has left out, and how to ask for it', slow, async () => {
  await outage('cli')
  const work = (words: string) => sandbox.run(['work', ...words.split(' ')])
  assert.match(
    (await work('runs --tag cli --state failed --retry --dry-run')).stderr,
    /apply to 2 runs.*\nLeft out 1 run/,
  )
  const { stdout, stderr } = await work('runs --tag cli --retry')
  assert.equal(stdout, 'cli-failed: retried\n')
  assert.match(stderr, /Left out 1 run: cancelled.*\nLeft out 1 run: already started again.*--include forked/)
  assert.match(stderr, /cli-saga: not retried.*--retry --force cli-saga/)
  assert.match((await work('queues /cli --retry --json')).stdout, /"cli-forked","retried":false,"reason":"forked"/)
  assert.equal((await work('runs --tag cli --retry --include cancelled')).stdout, 'cli-cancelled: retried\n')
})

it('shows on the page what a retry leaves out, and offers to force one', variantWithBrowser, async () => {
  await outage('page')
  await using browser = await launchBrowser()
  await using page = await (await openConsole(sandbox)).open(browser, '/work?kind=runs&tag=page&id=page-saga')
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const confirm = () => page.getByRole('dialog').getByRole('button').last().click()
  await button('Retry: page-saga').click()
  await confirm()
  await button('Force the retry: page-saga').waitFor()
  await button('Retry 2 runs').waitFor()
  await page.getByLabel('1 run already started again').check()
  await button('Retry 3 runs').click()
  await page.getByRole('dialog').getByText('Left out: 1 (cancelled).').waitFor()
  await confirm()
  await page.getByText('Changed: 2; left as they were: 1; left out: 1.').waitFor()
  await assertUsable(page)
  await button('Force the retry: page-saga').click()
  await confirm()
  await eventually(async () => assert.equal((await system.runs.get('page-saga').describe()).state, 'done'))
})
