/** A change of many runs sees every start that was committed before it, also one that is still staged. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { promisify } from 'node:util'
import pg from 'pg'
import { root } from '../../scripts/tools.ts'
import { defineWork, join, type StartOptions, step, type System } from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { StagingTable } from '../../src/engines/postgres/staging/staging-table.ts'
import { isThorough } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const functions = {
  remind: (_user: string): void => undefined,
  fail(this: void, _user: string): void {
    throw new Error('No.')
  },
  async linger(this: void, _user: string): Promise<void> {
    try {
      await step.sleep('long', 3_600_000)
    } finally {
      await step.cleanup(() => step.sleep('cleanup', 3_600_000))
    }
  },
}
const fromArguments = { tags: ['user:{0}'] } as const
const mails = defineWork('mails', functions, {
  defaults: { functions: { remind: { fromArguments }, fail: { fromArguments }, linger: { fromArguments } } },
})
const named = defineWork<typeof functions>('mails')
const later = { delayMs: 3_600_000 }

describe('a start that is committed and still staged', needsPostgres, () => {
  const home = temporaryFolder().path
  const restorers = new DisposableStack()
  let server: TestPostgres
  let database: pg.Client
  let engine: string
  let system: System
  let client: ReturnType<typeof connect>
  let users = 0

  before(async () => {
    // No process learns of a commit by itself, so only the calls under test apply the starts.
    const { endedAmong, onFound } = Object.getOwnPropertyDescriptors(StagingTable.prototype)
    Object.assign(StagingTable.prototype, { endedAmong: () => Promise.resolve([]), onFound: () => undefined })
    restorers.defer(() => Object.defineProperties(StagingTable.prototype, { endedAmong, onFound }))
    server = await TestPostgres.start()
    engine = server.newSystem()
    database = new pg.Client(server.url).on('error', () => undefined)
    await database.connect()
    system = await join({ engine, home, logger: { warn: () => undefined, error: () => undefined } })
    await system.serve(mails)
    client = connect({ engine })
  })
  after(async () => {
    restorers.dispose()
    await Promise.all([client.close(), system.close(), database.end()])
    await server.close()
  })

  async function commit(name: keyof typeof functions, user: string, options: StartOptions, isThin = false) {
    await database.query('begin')
    const work = isThin ? client.open(named) : system.open(mails)
    const { key } = await work[name].with({ ...options, transaction: database }).start(user)
    await database.query('commit')
    return key
  }

  const stateOf = async (key: string): Promise<string> => (await system.runs.get(key).describe()).state
  const command = (...words: string[]) =>
    promisify(execFile)(process.execPath, [`${root}/src/cli/main.ts`, '--home', home, ...words], {
      env: { ...process.env, CARDUMEN_ENGINE: engine },
    })

  const cancellations: Record<string, (user: string) => Promise<unknown>> = {
    'a tag': (user) => system.runs.cancel({ tag: `user:${user}` }),
    'a tag, with descendants': (user) => system.runs.cancel({ tag: `user:${user}` }, { descendants: true }),
    'a thin client': (user) => client.runs.cancel({ prefix: `${user}-` }),
    'emptying its queue': (user) => system.queue(`/queues/${user}`).empty(),
    'emptying all of its queue': (user) => system.queue(`/queues/${user}`).empty({ all: true }),
  }
  for (const [way, cancel] of Object.entries(cancellations))
    it(`is cancelled by ${way}, and that of another user is not`, async () => {
      const starts = fc.array(fc.record({ isThin: fc.boolean(), isMeant: fc.boolean() }), {
        minLength: 1,
        maxLength: 5,
      })
      const property = fc.property(starts, async (drawn) => {
        const [meant, other] = [`u${users++}`, `u${users++}`]
        const expected = new Map<string, string>()
        for (const [index, { isThin, isMeant }] of [...drawn, { isThin: false, isMeant: true }].entries()) {
          const user = isMeant ? meant : other
          await system.queue(`/queues/${user}`).resume()
          const options = { ...later, key: `${user}-${index}`, queue: `/queues/${user}` }
          expected.set(await commit('remind', user, options, isThin), isMeant ? 'cancelled' : 'waiting')
        }
        await cancel(meant)
        for (const [key, state] of expected) assert.equal(await stateOf(key), state)
      })
      await fc.assert(property, { numRuns: isThorough ? 20 : 2, endOnFailure: true })
    })

  it('is cancelled from the command line', async () => {
    const key = await commit('remind', 'cleo', later)
    await command('work', 'runs', '--tag', 'user:cleo', '--cancel')
    assert.equal(await stateOf(key), 'cancelled')
  })

  it('is named by a deletion, which must leave it', async () => {
    const key = await commit('remind', 'dan', later)
    assert.deepEqual(await system.runs.delete({ tag: 'user:dan' }), {
      deleted: 0,
      kept: [{ key, reason: 'not-ended' }],
    })
  })

  it('is dropped by an erasure, with the messages that follow it, on every route', async () => {
    const schema = new URL(engine).searchParams.get('schema')
    await commit('remind', 'ida', { key: 'of-ida' }, true)
    await commit('remind', 'ida', {})
    await database.query(`select ${schema}.start('mails', 'remind', '["ida"]'), ${schema}.send('of-ida', 'note', '1')`)
    const other = await commit('remind', 'ivo', later)
    assert.partialDeepStrictEqual(await system.runs.erase({ tag: 'user:ida' }), { runs: 0, calls: 4 })
    assert.deepEqual([await stateOf(other), await system.internals.member.engine.staging?.count()], ['waiting', 0])
  })

  it('does not repeat a run that is deleted after the commit', async () => {
    const deletions: ((key: string) => Promise<unknown>)[] = [
      (key) => system.runs.delete({ prefix: key }),
      (key) => client.runs.delete(key),
      (key) => system.queue('/queues/once').remove(key),
      () => system.queue('/queues/once').clean(),
      (key) => command('work', 'runs', '--purge', '--prefix', key),
    ]
    for (const [index, remove] of deletions.entries()) {
      const options = { key: `once-${index}`, queue: '/queues/once' }
      await system.open(mails).remind.with(options)('eve')
      await remove(await commit('remind', 'eve', options))
      await assert.rejects(stateOf(options.key), { code: 'run-unknown' })
    }
  })

  it('replaces a failed run before that is retried', async () => {
    const options = { key: 'failed', queue: '/queues/failing' }
    await assert.rejects(system.open(mails).fail.with(options)('fay'))
    await commit('remind', 'fay', { ...options, ...later, replace: 'ended' }, true)
    assert.equal(await system.queue('/queues/failing').retryFailed(), 0)
    assert.equal((await system.runs.get('failed').describe()).functionName, 'remind')
  })

  it('is awaited by a cancellation while an earlier run with its key cleans up', async () => {
    const earlier = await system.open(mails).linger.with({ key: 'held' }).start('gus')
    await until(async () => (await stateOf('held')) === 'waiting')
    await earlier.cancel()
    await commit('remind', 'gus', { ...later, key: 'held', replace: 'ended' })
    await system.runs.cancel({ tag: 'user:other' })
    await assert.rejects(system.runs.cancel({ tag: 'user:gus' }, { timeoutMs: 300 }), { code: 'timed-out' })
    await system.runs.cancel({ tag: 'user:gus' }, { force: true })
    const { functionName, state } = await system.runs.get('held').describe()
    assert.deepEqual([functionName, state], ['remind', 'cancelled'])
  })
})
