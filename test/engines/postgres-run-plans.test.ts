/**
 * A job reads about as many blocks beside any crowd of other runs. The statistics are from when the tables were nearly
 * empty, and so are the plans of the open connections. `CROWD=1000000` tests a larger crowd.
 */
import assert from 'node:assert/strict'
import process from 'node:process'
import { after, before, describe, it } from 'node:test'
import { chunksOf } from '../../src/base/chunks.ts'
import type { Offer, QueueLimits, RunFacts, RunPage, RunSelector } from '../../src/platform/run-store.ts'
import { changeOf, done, hourMs, keysOf, scopeOf } from '../conformance/run-store-bed.ts'
import { isThorough, sample } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'

const crowd = Number(process.env['CROWD'] ?? (isThorough ? 10_000 : 4_000))
const groups = isThorough ? 10_000 : 3_000
const queues = isThorough ? 1_000 : 400
const measuredJobs = 24
/** Indexes get deeper. */
const growthMax = 2.2

describe('the plans of the run store', needsPostgres, () => {
  let server: TestPostgres
  let keyCount = 0
  before(async () => {
    server = await TestPostgres.start({
      settings: { shared_preload_libraries: 'pg_stat_statements', autovacuum: 'off' },
    })
    await server.sql('create extension pg_stat_statements')
  })
  after(() => server.close())

  async function blocksOf(action: () => Promise<unknown>): Promise<number> {
    await server.sql('select pg_stat_statements_reset()')
    await action()
    const [row] = await server.sql<{ blocks: string }>(
      "select sum(shared_blks_hit + shared_blks_read) as blocks from pg_stat_statements where userid = 'app'::regrole",
    )
    assert(Number(row?.blocks) > 0)
    return Number(row?.blocks)
  }

  async function fill(
    bed: PostgresRunBed,
    count: number,
    factsOf: (index: number) => Partial<RunFacts>,
  ): Promise<void> {
    for (let first = 0; first < count; first += 50)
      await bed.write(
        ...Array.from({ length: 50 }, (_, index) => bed.creation(`crowd-${keyCount++}`, factsOf(first + index))),
      )
  }

  async function runJobs(bed: PostgresRunBed, count: number, group: string, offer: Partial<Offer> = {}): Promise<void> {
    for (let index = 0; index < count; index++) {
      await bed.write(bed.creation(`job-${keyCount++}`, { group, priority: 1, dueMs: bed.nowMs() }))
      const [run] = (await bed.store.claim(bed.offer({ runsMax: 1, ...offer }))).runs
      assert(run !== undefined)
      const version = await bed.write({ ...changeOf(run, {}), parts: [{ name: 'page', value: Uint8Array.of(1) }] })
      await bed.write({ ...changeOf({ ...run, version }, done), parts: [{ name: 'page' }] })
    }
  }

  const hourly = { calls: 1, perMs: hourMs }
  const others = [{ ...scopeOf('video'), slots: 1 }]
  const laterMs = Date.now() + hourMs
  const ownGroup = (index: number): Partial<RunFacts> => ({ group: `group-${index}` })
  const drain = async (bed: PostgresRunBed): Promise<void> => {
    for (let count = 1; count > 0;) count = (await bed.claim({ runsMax: 128, others })).length
  }
  const crowds: Readonly<Record<string, readonly [QueueLimits, string, (bed: PostgresRunBed) => Promise<void>]>> = {
    'ready, delayed, pinned and finished jobs': [
      {},
      '',
      async (bed) => {
        const kinds: readonly Partial<RunFacts>[] = [
          { priority: 1 },
          { state: 'waiting', dueMs: laterMs },
          { route: 'old' },
          done,
        ]
        await fill(bed, crowd, (index) => kinds[index % kinds.length] ?? {})
      },
    ],
    'delayed groups': [
      {},
      'ann',
      (bed) => fill(bed, groups, (index) => ({ ...ownGroup(index), state: 'waiting', dueMs: laterMs })),
    ],
    'full groups': [
      { perGroup: 1, concurrency: 2 * groups },
      'ann',
      async (bed) => {
        await fill(bed, groups, (index) => ({ ...ownGroup(index), state: 'running' }))
        await fill(bed, groups, ownGroup)
      },
    ],
    'groups that wait for their rate': [
      { ratePerGroup: hourly },
      '',
      async (bed) => {
        await fill(bed, groups / 2, (index) => ownGroup(index >> 1))
        await drain(bed)
      },
    ],
    'groups that wait for another work': [
      { perGroup: 1 },
      'ann',
      async (bed) => {
        await fill(bed, groups / 2, (index) => ({
          ...ownGroup(index >> 1),
          module: index % 2 === 0 ? 'video' : 'mail',
        }))
        await drain(bed)
      },
    ],
    'queues that wait for their rate': [
      {},
      '',
      async (bed) => {
        const ids = Array.from({ length: queues }, (_, index) => `a-${index}`)
        await Promise.all(ids.map((id) => bed.store.changeQueue(id, { kind: 'limit', limits: { rate: hourly } })))
        await fill(bed, 2 * queues, (index) => ({ queue: `a-${index >> 1}` }))
        await drain(bed)
      },
    ],
  }
  for (const [name, [limits, group, gather]] of sample(Object.entries(crowds), 3))
    it(`a job costs the same beside ${name}`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      const measure = async (): Promise<number> => {
        const jobs = (): Promise<void> => runJobs(bed, measuredJobs, group, { others, routes: { only: [''] } })
        await jobs()
        return Math.round((await blocksOf(jobs)) / measuredJobs)
      }
      await bed.limit(limits)
      await runJobs(bed, 1, group)
      await server.sql('vacuum analyze')
      const alone = await measure()
      await gather(bed)
      const beside = await measure()
      t.diagnostic(`${alone} blocks alone, and ${beside} beside them`)
      assert(beside < growthMax * alone, `${alone} blocks became ${beside}`)
    })

  for (const [limits, group] of [
    [{}, ''],
    [{ concurrency: 5, perGroup: 1 }, 'ann'],
  ] as const)
    it(`an old snapshot does not slow later jobs under the limits ${JSON.stringify(limits)}`, async (t) => {
      await using bed = await PostgresRunBed.on(server)
      await bed.limit(limits)
      await bed.other.database.query('begin isolation level repeatable read; select 1')
      await runJobs(bed, 300, group)
      const early = await blocksOf(() => runJobs(bed, 44, group))
      await runJobs(bed, isThorough ? 900 : 450, group)
      const late = await blocksOf(() => runJobs(bed, 44, group))
      t.diagnostic(`${early} blocks at first, and ${late} later`)
      assert(late < 1.2 * early, `${early} blocks became ${late}`)
    })

  it('the runs that are due first are found without reading the backlog', async () => {
    await using bed = await PostgresRunBed.on(server)
    await fill(bed, crowd, (index) => ({
      state: index % 3 === 0 ? 'waiting' : 'ready',
      atMs: index,
      dueMs: index + (index % 2) / 2,
    }))
    await server.sql('analyze')
    const find = () => bed.store.find({ queue: bed.queue, states: ['ready'] }, { by: 'dueMs', runsMax: 3 })
    assert.deepEqual(
      (await find()).map(({ facts }) => facts.dueMs),
      [0, 1.5, 2],
    )
    const blocks = await blocksOf(find)
    assert(blocks < 80, `it has read ${blocks} blocks`)
  })

  it('a search does not walk to matches that are the oldest and have the last keys', async () => {
    await using bed = await PostgresRunBed.on(server)
    const retired = { ...done, functionName: 'migrate', queue: 'retired', tags: ['retired'] }
    const keys = Array.from({ length: 2_500 }, (_, index) => `retired-${1_000 + index}`)
    for (const chunk of chunksOf([...keys.entries()], 25))
      await bed.write(...chunk.map(([atMs, key]) => bed.creation(key, { ...retired, atMs })))
    const filters = [{ functionName: 'migrate' }, { queue: 'retired' }, { tag: 'retired' }, { prefix: 'retired' }]
    const searches = filters.flatMap((filter) =>
      (['key', 'atMs'] as const).map((by) => ({ filter, by, blocks: Infinity })),
    )
    for (const added of [1_000, crowd]) {
      await fill(bed, added, () => ({ ...done, atMs: keys.length + keyCount }))
      await server.sql('vacuum analyze')
      for (const search of searches) {
        const { filter, by } = search
        const find = (runsMax: number) => bed.store.find(filter, { by, isReversed: by === 'atMs', runsMax })
        // The larger page allows a walk that is long enough.
        for (const count of [1, 99])
          assert.deepEqual(keysOf(await find(count)), (by === 'key' ? keys : keys.toReversed()).slice(0, count))
        const blocks = await blocksOf(() => find(1))
        assert(blocks < search.blocks + 100, `${JSON.stringify(search)} became ${blocks} blocks`)
        search.blocks = blocks
      }
    }
  })

  it('a search for a few runs reads few blocks', async () => {
    await using bed = await PostgresRunBed.on(server)
    const rare = {
      state: 'running',
      queue: 'rare',
      pin: 'v1',
      flag: 'triggered',
      tags: ['red'],
      deadlineMs: 1,
    } as const
    await fill(bed, crowd, (index) => ({ ...(index % 2 === 0 && done), atMs: index }))
    await bed.start({ rare })
    await server.sql('analyze')
    const searches: readonly (readonly [RunSelector, RunPage['by']])[] = [
      [{ states: ['running'], owner: 'w0' }, 'key'],
      [{ flag: 'triggered' }, 'key'],
      [{ module: 'mail', pin: 'v1' }, 'key'],
      [{ tag: 'red' }, 'key'],
      [{ prefix: 'ra' }, 'key'],
      [{ queue: 'rare' }, 'atMs'],
      [{}, 'deadlineMs'],
      [{}, 'atMs'],
      [{ states: ['done', 'running'] }, 'atMs'],
    ]
    for (const [filter, by] of searches) {
      const find = () => bed.store.find(filter, { by, isReversed: by === 'atMs', runsMax: 2 })
      assert.equal(keysOf(await find())[0], 'rare')
      const blocks = await blocksOf(find)
      assert(blocks < 60, `${JSON.stringify(filter)} by ${by} has read ${blocks} blocks`)
    }
  })
})
