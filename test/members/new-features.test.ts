/** The rule: a feature that a live member of 0.4.0 would misread waits for it to leave, and says so. That member is real. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { afterEach, before, beforeEach, describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import pg from 'pg'
import { z } from 'zod'
import { isCommit } from '../../scripts/test-imports.ts'
import * as current from '../../src/cardumen.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { commitOf, extractSources } from '../support/releases.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

type Release = typeof current
type Functions = ReturnType<typeof functionsOf>

const commit = commitOf('0.4.0')
const queue = '/queues/shop'
const named = current.defineWork<Functions>('shop')
const namesOld = /the member old has Cardumen 0\.4\.0/
let isBroken = true

/** Both releases get the same text, and so the same version of the work. */
function functionsOf(release: Release, quoteOptions: object = {}) {
  const { step, defineWork } = release
  const shop = defineWork<{ idle(): void; order(id: string): string }>('shop')
  return {
    order: (_id: string): string => (release === current ? 'new' : 'old'),
    tick: (): void => undefined,
    idle: (): Promise<void> => step.sleep('idle', 3_600_000),
    handle: (): void => undefined,
    fail: (): void => assert.ok(!isBroken),
    async pay(): Promise<void> {
      await step('charge', () => 1, { undo: () => undefined })
      const quote = async ({ signal }: { readonly signal: AbortSignal }): Promise<void> => {
        if (isBroken)
          await new Promise((_, reject) => signal.addEventListener('abort', () => reject(new Error('Late.'))))
      }
      await step('quote', quote, { attempts: 1, timeoutMs: isBroken ? 20 : 60_000, ...quoteOptions })
    },
    async owe(): Promise<void> {
      await step('charge', () => 1, { undo: () => Promise.reject(new release.NonRetryableError('No refund.')) })
      throw new Error('No stock.')
    },
    async spawnInCleanup(): Promise<void> {
      try {
        await step.sleep('idle', 3_600_000)
      } finally {
        await step.cleanup(async () => {
          await step.receive('go', z.boolean())
          await step.with({ key: 'child' }).start('child', shop.idle)
        })
      }
    },
    async spawn(): Promise<void> {
      await step.receive('go', z.boolean())
      await step.with({ key: 'child' }).start('child', shop.order, 'a')
    },
  }
}

async function refusalOf(run: current.RunHandle, force = false): Promise<string> {
  let message = ''
  assert.equal(await run.retry({ force, onUnchanged: (unchanged) => (message = unchanged.message) }), false)
  return message
}

describe('beside a member of 0.4.0', isCommit(commit) ? slow : onlyIf(false, 'in a whole clone'), () => {
  let previous: Release
  let old: current.System
  let system: current.System
  let warnings: string[]

  before(async () => {
    // PREVIOUS_ENTRY may name dist/cardumen.js of the installed package.
    const entry = process.env['PREVIOUS_ENTRY'] ?? `${extractSources(commit, temporaryFolder().path)}/src/cardumen.ts`
    previous = (await import(pathToFileURL(entry).href)) as Release
  })
  beforeEach(async () => {
    const home = temporaryFolder().path
    const log = (line: string): number => warnings.push(line)
    warnings = []
    isBroken = true
    old = await previous.join({ home, name: 'old', logger: { warn: log, error: log } })
    system = await current.join({ home, name: 'new', logger: { warn: log, error: log } })
  })
  afterEach(() => Promise.all([old.close(), system.close()]))

  const serveOld = () => old.serve(previous.defineWork('shop', functionsOf(previous), { defaults: { queue } }))
  const serveNew = (defaults: object = {}) =>
    system.serve(
      current.defineWork('shop', functionsOf(current, { repeatable: true }), { defaults: { queue, ...defaults } }),
    )
  const untilWarned = (pattern: RegExp) => eventually(() => assert.match(warnings.join('\n'), pattern))
  const untilState = (key: string, state: string) =>
    eventually(async () => assert.equal((await system.runs.get(key).describe()).state, state))

  it('fromArguments applies to new callers, and an old caller gets its result under its own key', async () => {
    await serveOld()
    await serveNew({ functions: { order: { fromArguments: { key: 'order-{0}', group: '{0}' } } } })
    await untilWarned(/fromArguments .* member old has/)
    await eventually(() => assert.equal(old.internals.workers.takes('work:shop'), false))
    assert.equal((await system.open(named).order.start('a')).key, 'order-a')
    const { order } = old.open(previous.defineWork<Functions>('shop'))
    const run = await order.start('b')
    assert.equal(await run.result(), 'new')
    assert.equal((await run.describe()).group, 'b')
    await untilWarned(/takes no key from its arguments, because the member old/)

    const late = await order.with({ delayMs: 3_600_000 }).start('c')
    await old.close()
    await eventually(() => assert.equal(system.members().length, 1))
    await system.runs.get(late.key).runNow()
    await eventually(async () => assert.equal((await system.runs.get('order-c').describe()).group, 'c'))
  })

  it('a work with onFailure takes the new runs, until its last new worker has left', async () => {
    const served = await serveNew({ onFailure: 'handle' })
    await serveOld()
    await untilWarned(/onFailure .* member old has/)
    await eventually(() => assert.equal(old.internals.workers.takes('work:shop'), false))
    await assert.rejects((await system.open(named).fail.start()).result())
    assert.equal((await Array.fromAsync(system.runs.list({ functionName: 'handle' }))).length, 1)
    await served.close()
    assert.equal(await (await system.open(named).order.start('a')).result(), 'old')
  })

  it('a schedule that the old member fires keeps a group that has no queue of its own', async () => {
    await serveNew()
    await system.schedule('/yearly', { every: 3e10 }, system.open(named).tick.with({ group: 'acme' }))
    const run = await old.schedules.get('/yearly').runNow()
    await run.result()
    assert.equal((await run.describe()).group, 'acme')
  })

  it('a start in a transaction that the old member applies keeps such a group too', needsPostgres, async () => {
    await using postgres = await TestPostgres.start()
    await using stack = new AsyncDisposableStack()
    const options = { engine: postgres.url, home: temporaryFolder().path }
    const applier = stack.use(await previous.join(options))
    const caller = stack.use(await current.join(options))
    await caller.serve(current.defineWork('shop', functionsOf(current), { defaults: { queue } }))
    const transaction = stack.adopt(new pg.Client(postgres.url), (client) => client.end())
    await transaction.connect()
    await transaction.query('begin')
    const { key } = await caller.open(named).tick.with({ group: 'acme', transaction }).start()
    await caller.close()
    await transaction.query('commit')
    await applier.serve(previous.defineWork('shop', functionsOf(previous), { defaults: { queue } }))
    await eventually(async () => assert.equal((await applier.runs.get(key).describe()).group, 'acme'))
  })

  it('a retry that gives a repeatable step a new key is refused until it has left', async () => {
    await serveNew()
    const run = await system.open(named).pay.start()
    await assert.rejects(run.result())
    await serveOld()
    isBroken = false
    assert.match(await refusalOf(run), namesOld)
    await old.close()
    assert.equal(await run.retry(), true)
    await run.result()
  })

  it('a refused retry says why repeatable does not help yet', async () => {
    await serveOld()
    const run = await system.open(named).pay.start()
    await assert.rejects(run.result())
    await serveNew()
    isBroken = false
    assert.match(await refusalOf(run), namesOld)
    await old.close()
    assert.equal(await run.retry(), true)
    await run.result()
  })

  it('a failed run moves aside, and only its retry is refused until the member has left', async () => {
    await serveOld()
    await serveNew()
    const fail = system.open(named).fail.with({ key: 'cart', message: { name: 'add', value: 1 } })
    await assert.rejects((await fail.start()).result())
    await assert.rejects((await fail.start()).result())
    const [moved] = await Array.fromAsync(system.runs.list({ prefix: 'cart~' }))
    const run = system.runs.get(moved?.key ?? assert.fail())
    isBroken = false
    assert.match(await refusalOf(run, true), namesOld)
    assert.equal(await system.queue(queue).retryFailed(), 1)
    await old.close()
    assert.equal(await run.retry(), true)
    await run.result()
  })

  for (const event of ['its run has ended', 'it has left'])
    it(`a cancellation with descendants waits until ${event}, and no child escapes`, async () => {
      await serveOld()
      const run = await system.open(named).spawnInCleanup.start()
      await untilState(run.key, 'waiting')
      const cancelling = system.runs.cancel(run.key, { descendants: true })
      await untilWarned(/can still start children, because the member old/)
      if (event === 'it has left') {
        await old.close()
        await cancelling
        await serveNew()
      }
      await run.send('go', true)
      await cancelling
      await untilState('child', 'cancelled')
    })

  it('a run that it retries after a cancellation with descendants can start children again', async () => {
    await serveNew()
    const run = await system.open(named).spawn.start()
    await untilState(run.key, 'waiting')
    await run.cancel({ descendants: true })
    await untilState(run.key, 'cancelled')
    assert.equal(await old.runs.get(run.key).retry(), true)
    await run.send('go', true)
    await untilState(run.key, 'done')
    assert.equal(await system.runs.get('child').result(), 'new')
  })

  it('a cancellation by a filter and a deletion with waiveUndos work at once', async () => {
    await serveOld()
    const idle = await system.open(named).idle.start()
    assert.deepEqual((await system.runs.cancel({ functionName: 'idle' })).cancelled, [idle.key])
    await untilState(idle.key, 'cancelled')
    const run = await system.open(named).owe.start()
    await assert.rejects(run.result())
    assert.equal((await system.runs.delete(run.key)).deleted, 0)
    assert.equal((await system.runs.delete(run.key, { waiveUndos: true })).deleted, 1)
    await assert.rejects(old.runs.get(run.key).describe(), { code: 'run-unknown' })
  })
})
