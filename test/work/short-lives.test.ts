/** A row of short lives does what one long life would: all upkeep gets its turn, and nothing is repeated for each life. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineWork, join, step, type System, type Work } from '../../src/cardumen.ts'
import { entriesBelow } from '../../src/kernel/engine-rows.ts'
import { isDigest } from '../../src/platform/content-files.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { ProductScenarioOptions, World } from '../../src/simulator/members/world.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const minuteMs = 60_000
const functions = { size: (text: string) => text.length }
const shop = defineWork('shop', functions)

/** The worker lives only while it is asked to. `app` only looks, and `web` lives for one request. */
class Bed {
  readonly world: World
  /** The release that each new life states. */
  release: string | undefined
  /** How many runs that wait for other code the lives have listed. */
  listed = 0
  /** How often `onFailed` was called. */
  reports = 0

  constructor(world: World) {
    this.world = world
  }

  async live<Result>(name: string, act: (system: System) => Promise<Result>): Promise<Result> {
    const system = await this.world.restart(name)
    const { member } = system.internals
    const { versions } = system.internals.work
    versions.release = this.release
    const find = member.engine.runs.find.bind(member.engine.runs)
    member.engine.runs.find = async (selector, page) => {
      const entries = await find(selector, page)
      if (selector.flag === 'incompatible' && page.runsMax > 1) this.listed += entries.length
      return entries
    }
    const result = await this.world.on(name, async () => {
      await using _ = system
      return await act(system)
    })
    this.world.crash(name)
    return result
  }

  /** Makes a call after each of `count` pauses. */
  async workOff(work: Work, count = 1, pauseMs = 0): Promise<void> {
    for (let call = 0; call < count; call++) {
      await this.world.sleep(pauseMs)
      const { isIdle } = await this.live('worker', async (system) => {
        await system.serve(work, { onFailed: () => void this.reports++ })
        return await system.workOff({ forMs: 50_000 })
      })
      assert.ok(isIdle)
    }
  }

  stateOf(key: string): Promise<string> {
    return this.world.on('app', async (app) => (await app.runs.get(key).describe()).state)
  }

  rowsBelow(prefix: string) {
    return this.world.on('app', ({ internals }) => entriesBelow(internals.member.engine, prefix))
  }
}

function play(director: (bed: Bed) => Promise<void>, options: Partial<ProductScenarioOptions> = {}): Promise<void> {
  return playOnHosts(
    async (world) => {
      for (const name of ['worker', 'web']) {
        await world.on(name, (system) => system.close())
        world.crash(name)
      }
      await director(new Bed(world))
    },
    { members: ['app', 'worker', 'web'], hosts: 1, sites: 1, durationMs: 600 * minuteMs, ...options },
  )
}

describe('with nothing but calls of workOff', () => {
  for (const isDatabase of [false, true])
    it(`a deleted run's large value leaves the ${isDatabase ? 'database' : 'disk'} within 30 minutes`, () =>
      play(
        async (bed) => {
          await bed.live('web', (web) => web.open(shop).size.with({ key: 'large' }).start('x'.repeat(200_000)))
          await bed.workOff(shop)
          await bed.live('web', (web) => web.runs.delete('large'))
          const stored = async (): Promise<unknown[]> => [
            ...(await bed.rowsBelow('content-object/')),
            ...(await bed.world.on('app', ({ internals }) => internals.contents.files.list())).filter(isDigest),
          ]
          assert.equal((await stored()).length, 1)
          await bed.workOff(shop, 6, 5 * minuteMs)
          assert.deepEqual(await stored(), [])
        },
        { isDatabase },
      ))

  it('a sweep of the database that fits into no call is continued by the next', () =>
    play(
      async (bed) => {
        await bed.live('web', async ({ internals: { contents, member } }) => {
          for (let at = 0; at < 400; at++) {
            const holder = `row/${at}`
            const rowsOf = () => ({ then: [{ kind: 'put', key: holder, value: Uint8Array.of(1) } as const] })
            await contents.commit(Uint8Array.of(at, at >> 8), { holder, rowsOf })
          }
          for (let at = 0; at < 400; at += 20) await member.engine.delete(`row/${at}`)
        })
        await bed.world.sleep(10 * minuteMs)
        for (let call = 0; call < 4; call++)
          await bed.live('worker', async (system) => {
            const { engine } = system.internals.member
            const list = engine.list.bind(engine)
            engine.list = async (prefix, options) => {
              if (prefix === 'content-object/at/') await system.sleep(2_000)
              return await list(prefix, options)
            }
            await system.serve(shop)
            assert.ok((await system.workOff({ forMs: 14_000 })).isIdle)
          })
        assert.equal((await bed.rowsBelow('content-object/at/')).length, 380)
      },
      { isDatabase: true },
    ))

  it('files are collected', () =>
    play(
      async (bed) => {
        // A member that only calls leaves this to the others.
        await bed.live('web', (web) => web.files.put('/notes', 'text'))
        assert.deepEqual(await bed.rowsBelow('file-upkeep/collected'), [])
        await bed.workOff(shop)
        assert.equal((await bed.rowsBelow('file-upkeep/collected')).length, 1)
      },
      { rejoin: true },
    ))

  it('the search for failures without their handler moves on', () =>
    play(async (bed) => {
      const failing = { fail: () => assert.fail(), handle: () => undefined }
      const work = defineWork('shop', failing, { defaults: { functions: { fail: { onFailure: 'handle' } } } })
      await bed.workOff(work)
      await bed.live('web', (web) => web.open(work).fail.start())
      await bed.workOff(work, 5, minuteMs)
      const before = await bed.rowsBelow('durable/handled/')
      await bed.workOff(work, 1, minuteMs)
      assert.deepEqual(await bed.rowsBelow('durable/handled/'), before)
    }))

  it('the log of changes in PostgreSQL and the answers to requests expire', needsPostgres, async () => {
    using home = temporaryFolder()
    await using server = await TestPostgres.start()
    const call = async (): Promise<void> => {
      await using system = await join({ home: home.path, engine: server.url })
      await system.serve(shop)
      await system.open(shop).size.start('text')
      await system.workOff({ forMs: 60_000 })
    }
    await call()
    const [{ revision } = assert.fail()] = await server.sql<{ revision: string }>(`
      with keys as (update cardumen.commits set at = at - interval '6 minutes' returning revision),
        waits as (insert into cardumen.run_waits values (1, now() - interval '1 hour', 1))
      select max(revision) as revision from keys`)
    await call()
    const left = await server.sql(`select revision from cardumen.log where revision <= ${revision}
      union all select listener from cardumen.run_waits where listener = 1`)
    assert.deepEqual(left, [])
  })
})

describe('a run that waits for other code', () => {
  /** The works have the same text whatever their first step is called, as if a helper had changed. */
  class Orders {
    replays = 0

    work(firstStep: string): Work<{ order(): Promise<void> }> {
      const order = async (): Promise<void> => {
        this.replays++
        await step(firstStep, () => 1)
        await step.sleep('rest', minuteMs)
      }
      return defineWork('shop', { order })
    }

    /** Leaves the run `order` stopped, and the run `unknown` without its function. */
    async stop(bed: Bed, release?: string): Promise<void> {
      await bed.live('web', async (web) => {
        await web.open(this.work('charge')).order.with({ key: 'order' }).start()
        await web.open(shop).size.with({ key: 'unknown' }).start('text')
      })
      await bed.workOff(this.work('charge'))
      bed.release = release
      await bed.workOff(this.work('pay'), 2, 2 * minuteMs)
      assert.deepEqual([await bed.stateOf('order'), bed.reports], ['stopped', 1])
      this.replays = bed.listed = 0
    }
  }

  for (const release of [undefined, '2'])
    it(`is ${release === undefined ? 'tried once an hour without' : 'not tried again with'} a release, and reported once`, () =>
      play(async (bed) => {
        const orders = new Orders()
        await orders.stop(bed, release)
        const versions = () => bed.world.on('app', ({ internals }) => internals.member.engine.runs.read(['unknown']))
        const before = await versions()
        await bed.workOff(orders.work('pay'), 5, 10 * minuteMs)
        assert.deepEqual([orders.replays, bed.listed, await versions()], [0, 0, before])
        await bed.workOff(orders.work('pay'), 1, 10 * minuteMs)
        const { replays } = orders
        assert.equal(replays > 0, release === undefined)
        await bed.workOff(orders.work('pay'), 2, 10 * minuteMs)
        assert.deepEqual([await bed.stateOf('order'), orders.replays, bed.reports], ['stopped', replays, 1])
      }))

  it('is tried once by each of two releases that take turns, and continues at once with a third', () =>
    play(async (bed) => {
      const orders = new Orders()
      await orders.stop(bed, '2')
      for (const release of ['3', '2', '3', '2']) {
        bed.release = release
        await bed.workOff(orders.work('pay'))
      }
      assert.equal(bed.reports, 2)
      bed.release = '4'
      await bed.workOff(orders.work('charge'))
      assert.equal(await bed.stateOf('order'), 'done')
    }))

  it('continues within the hour on a permanent worker whose helper was fixed', () =>
    play(async (bed) => {
      const orders = new Orders()
      await orders.stop(bed)
      await bed.live('worker', async (system) => {
        await system.serve(orders.work('charge'))
        await system.sleep(60 * minuteMs)
      })
      assert.equal(await bed.stateOf('order'), 'done')
    }))
})
