/** What the background tasks cost beside a large state, in rows, bytes and pages. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { chunksOf } from '../../src/base/chunks.ts'
import { encode } from '../../src/base/codec/codec.ts'
import { Capability, join, type System } from '../../src/cardumen.ts'
import type { PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { openDatabase } from '../../src/engines/sqlite/node-sqlite.ts'
import { stateFiles } from '../../src/engines/sqlite/state-files.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { runMentionsKey } from '../../src/platform/run-mentions.ts'
import {
  pieceBytesMax,
  pieceRowsMax,
  type RunFacts,
  type RunPage,
  type RunWrite,
} from '../../src/platform/run-store.ts'
import { readQueueLevels, surveyQueues } from '../../src/work/queues/inspect.ts'
import { removeExpiredRuns } from '../../src/work/runs/end/retention.ts'
import { countRuns, failedRuns, stuckRuns } from '../../src/work/runs/read/run-survey.ts'
import { restoreSetAside } from '../../src/work/runs/state/set-aside.ts'
import { collect } from '../../src/files/storage/upkeep/collection-pass.ts'
import { Marking } from '../../src/files/storage/upkeep/marking.ts'
import { plainPrefix } from '../../src/files/storage/upkeep/plain-values.ts'
import { LoadGauge } from '../../src/core/members/metrics/load-gauge.ts'
import { referenceKey } from '../../src/core/contents/interface.ts'
import { objectIn } from '../../src/core/naming/file-objects.ts'
import { encodeRow } from '../../src/core/store/row-formats.ts'
import { Scanner } from '../../src/core/store/scanner.ts'
import { done, hourMs, keysOf } from '../conformance/run-store-bed.ts'
import { isThorough, onlyIf, slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresProxy } from '../support/postgres-proxy.ts'
import { countStoredRuns } from '../support/stored-runs.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { readyJob } from './fixtures/ready-job.ts'

const countersPath = '/proc/thread-self/io'
const expired = { ...done, expiresMs: 1 }
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

function creation(key: string, facts: Partial<RunFacts> = {}, details: Uint8Array = readyJob.details): RunWrite {
  return {
    key,
    ifVersion: 0,
    put: { ...readyJob, details, facts: { ...readyJob.facts, group: '', tags: undefined, ...facts } },
  }
}

class Bed extends AsyncDisposableStack {
  readonly #folder = this.use(temporaryFolder())
  #server: TestPostgres | undefined
  proxy: PostgresProxy | undefined
  system!: System
  engine!: Engine

  static async on(server: TestPostgres | undefined): Promise<Bed> {
    const bed = new Bed()
    bed.#server = server
    bed.proxy = server && bed.use(await PostgresProxy.start(server.port))
    const engine = server && `${server.newSystem(bed.proxy?.port)}&sslmode=disable`
    bed.system = bed.use(await join({ home: bed.#folder.path, engine }))
    bed.engine = bed.system.internals.member.engine
    return bed
  }

  /** The first row, as numbers. */
  async sql(text: string): Promise<number[]> {
    if (this.#server !== undefined)
      return Object.values((await (this.engine as PostgresEngine).database.query(text)).rows[0] ?? {}).map(Number)
    using database = openDatabase(stateFiles(this.system.stateFolder).database, { timeout: 10_000 })
    return Object.values(database.prepare(text.replaceAll('@.', '')).get() ?? {}).map(Number)
  }

  async write(writes: readonly RunWrite[], perCommit = 50): Promise<void> {
    const results = await Promise.all(
      chunksOf(writes, perCommit).map((runs) => this.engine.transact({ then: [], runs })),
    )
    assert(results.every(({ succeeded }) => succeeded))
  }

  async writeParts(key: string, values: readonly Uint8Array[]): Promise<void> {
    const all = values.map((value, index) => ({ name: `journal/${index}`, value }))
    await this.write(
      chunksOf(all, 16).map((parts) => ({ key, parts })),
      1,
    )
  }

  /** The blocks that the server reads, or the pages that the main thread reads. */
  async pagesOf(task: () => Promise<unknown>): Promise<number> {
    const total = async (): Promise<number> => {
      if (this.#server === undefined)
        return Number(/rchar: (\d+)/.exec(readFileSync(countersPath, 'utf8'))?.[1]) / 4_096
      const [row] = await this.#server.sql(
        "select sum(shared_blks_hit + shared_blks_read) as blocks from pg_stat_statements where userid = 'app'::regrole",
      )
      return Number(row?.['blocks'])
    }
    // A write empties the cache of SQLite's reader.
    await this.engine.put('touched', randomBytes(1))
    const atFirst = await total()
    await task()
    return Math.round((await total()) - atFirst)
  }

  sweep(): Promise<void> {
    const stopper = new AbortController()
    return removeExpiredRuns(
      this.system.internals.member,
      stopper.signal,
      () => Promise.resolve(),
      async () => stopper.abort(),
    )
  }

  async unnamedFile(): Promise<Capability> {
    const { capability } = await this.system.files.put('/unnamed', 'text')
    await this.system.files.remove('/unnamed')
    return capability
  }

  async isMarked(file: Capability, mayDelete = false): Promise<boolean> {
    const marking = await Marking.begin(this.system.internals, undefined)
    await marking.markNamed({ takesNotes: true, mayDelete }).finally(marking.close)
    return marking.mentionsOf(objectIn(file)) > 0
  }
}

for (const [name, options] of [
  ['SQLite', { skip: slow.skip || onlyIf(existsSync(countersPath), 'where Linux counts reads').skip }],
  ['PostgreSQL', needsPostgres],
] as const)
  describe(`background tasks on ${name}`, options, () => {
    let server: TestPostgres | undefined
    before(async () => {
      if (name === 'SQLite') return
      server = await TestPostgres.start({
        settings: { shared_preload_libraries: 'pg_stat_statements', autovacuum: 'off' },
      })
      await server.sql('create extension pg_stat_statements')
    })
    after(() => server?.close())

    it('retention removes runs of any shape in pieces, and shows each whole or not at all', async () => {
      await using bed = await Bed.on(server)
      const stored = () => bed.sql('select count(*) as parts, sum(length(value)) as bytes from @.run_parts')
      const shapes = [
        [12, 10, 50_000],
        [1, 130, 50_000],
        [1, pieceRowsMax - 1, 1],
        [2, pieceRowsMax + 1, 1],
        [30, 100, 1],
      ] as const
      let starts = 0
      for (const [runs, parts, sizeBytes] of shapes) {
        const keys = range(runs).map(String)
        await bed.write(keys.map((key) => creation(key, expired)))
        await Promise.all(
          keys.map((key) =>
            bed.writeParts(
              key,
              range(parts).map(() => new Uint8Array(sizeBytes)),
            ),
          ),
        )
        for (let removed = 1; removed > 0;) {
          const [rowsBefore = 0, bytesBefore = 0] = await stored()
          removed = await bed.engine.runs.removeExpired(1, 1_000)
          const started = `started-${starts++}`
          await bed.write([creation(started)])
          const [rows = 0, bytes = 0] = await stored()
          assert(rowsBefore - rows <= pieceRowsMax && bytesBefore - bytes <= pieceBytesMax + sizeBytes)
          const shown = await bed.engine.runs.allParts(undefined, 10_000)
          assert.equal(shown.length, parts * (await bed.engine.runs.read(keys)).length)
        }
        assert.deepEqual([await stored(), await bed.sql('select count(*) from @.run_inputs')], [[0, 0], [starts]])
      }
    })

    it('a purge removes runs of any shape in pieces, and has freed them when it ends', async (t) => {
      await using bed = await Bed.on(server)
      const { runs: store } = bed.engine
      const levels: number[][] = []
      const note = async () => levels.push(await bed.sql('select count(*), sum(length(value)) from @.run_parts'))
      const removeExpired = store.removeExpired.bind(store)
      let starts = 0
      t.mock.method(store, 'removeExpired', async (untilMs: number, runsMax: number) => {
        await bed.write([creation(`started-${starts++}`)])
        await note()
        assert.deepEqual(await store.allParts(undefined, 1), [])
        return removeExpired(untilMs, runsMax)
      })
      for (const [runs, parts, sizeBytes] of [
        [1, 100, 50_000],
        [1, pieceRowsMax + 1, 1],
        [20, 5, 50_000],
      ] as const) {
        const keys = range(runs).map(String)
        await bed.write(keys.map((key) => creation(key, done)))
        const values = range(parts).map(() => new Uint8Array(sizeBytes))
        await Promise.all(keys.map((key) => bed.writeParts(key, values)))
        levels.length = 0
        await note()
        await bed.write(
          (await store.read(keys)).map(({ key, version }) => ({ key, ifVersion: version, removes: true })),
        )
        // This repeats a deletion that was interrupted after its first commit.
        await bed.system.runs.delete(runs === 1 ? '0' : { prefix: '0' })
        for (const [index, [rows = 0, bytes = 0]] of levels.slice(1).entries()) {
          const [rowsBefore = 0, bytesBefore = 0] = levels[index] ?? []
          assert(rowsBefore - rows <= pieceRowsMax && bytesBefore - bytes <= pieceBytesMax + sizeBytes)
        }
        assert(levels.length < 8, 'small runs share a piece')
        assert.deepEqual([levels.at(-1), await bed.sql('select count(*) from @.run_inputs')], [[0, 0], [starts]])
      }
    })

    it('one sweep removes a backlog of debounced runs and the runs behind it', async () => {
      await using bed = await Bed.on(server)
      await bed.write([
        ...range(pieceRowsMax + 1).map((n) => creation(`debounced-${n}`, { ...expired, flag: 'triggered' })),
        ...range(200).map((n) =>
          creation(`mixed-${n}`, { ...done, expiresMs: 2 + n, flag: n % 99 ? undefined : 'triggered' }),
        ),
        creation('kept', { ...done, expiresMs: Date.now() + hourMs, flag: 'triggered' }),
      ])
      await bed.sweep()
      assert.equal(await countStoredRuns(bed.engine), 1)
    })

    it('unreadable runs are tried a page at a time, each in its turn', async () => {
      await using bed = await Bed.on(server)
      const aside = { ...done, state: 'stopped', flag: 'unreadable' } as const
      await bed.write([
        ...range(300).map((n) => creation(`damaged-${n}`, aside, Uint8Array.of(0xc1))),
        creation('whole', aside),
      ])
      const states: unknown[] = []
      let last: RunPage['after']
      do {
        last = await restoreSetAside(bed.engine, last)
        states.push((await bed.engine.runs.read(['whole']))[0]?.facts.state)
      } while (last !== undefined)
      assert.deepEqual(states, ['stopped', 'stopped', 'ready'])
    })

    it('no task reads more when the delayed and the ended runs grow', async () => {
      await using bed = await Bed.on(server)
      const { engine, system } = bed
      const { member } = system.internals
      const laterMs = Date.now() + hourMs
      await engine.put('queues/q', encodeRow({ path: '/q' }))
      await system.files.put('/file', 'text')
      const tasks = {
        history: () => readQueueLevels(member),
        retention: () => bed.sweep(),
        'set aside': () => restoreSetAside(engine, undefined),
        deadlines: () => engine.runs.find({}, { by: 'deadlineMs', runsMax: 1 }),
        'lost workers': () => engine.runs.count({ states: ['running'] }, ['owner']),
        metrics: () => countRuns(engine, 100),
        queues: () => surveyQueues(member, [{ id: 'q', path: '/q' }], 100),
        'failed runs': () => failedRuns(engine),
        'ready runs': () => engine.runs.find({ states: ['ready'] }, { by: 'atMs', runsMax: 4 }),
        'sleeping runs': () => engine.runs.find({ queue: '', states: ['waiting'] }, { by: 'dueMs', runsMax: 4 }),
        // Only the larger sizes reach the bound of this task.
        ...(isThorough && { 'stuck runs': () => stuckRuns(engine, Date.now(), async () => undefined) }),
        collection: () => collect(system.internals),
      }
      // These mislead PostgreSQL's planner about how many delayed jobs are due.
      await bed.write(range(1_000).map((n) => creation(`ready-${n}`, { atMs: n, dueMs: n })))
      const costs = new Map<string, number[]>()
      for (const count of isThorough ? [10_100, 20_000] : [2_100, 4_000]) {
        const keys = range(count).map((n) => `${count + n}`.padEnd(300, `.${count}`))
        await bed.write(
          keys.map((key, n) => creation(`a${key}`, { state: 'waiting', atMs: count + n, dueMs: laterMs + count + n })),
        )
        await bed.write(
          keys.map((key, n) => creation(`b${key}`, { ...done, flag: 'triggered', expiresMs: laterMs + count + n })),
        )
        if (server !== undefined) await bed.sql('analyze @.live_runs, @.ended_runs')
        for (const [task, run] of Object.entries(tasks)) {
          // The counters include the member's own background work, and a first run fills caches. Both only add.
          const pages = [await bed.pagesOf(run), await bed.pagesOf(run), await bed.pagesOf(run)]
          costs.getOrInsert(task, []).push(Math.min(...pages))
        }
      }
      assert.deepEqual(
        [...costs].filter(([, [few = 0, many = 0]]) => many > 1.3 * few + 100),
        [],
      )
    })

    it('the history has the arrivals of a long backlog, and the exact level of a queue beside it', async (t) => {
      await using bed = await Bed.on(server)
      const { member } = bed.system.internals
      for (const id of ['q', 'short']) await bed.engine.put(`queues/${id}`, encodeRow({ path: id }))
      await bed.write(range(10_100).map((n) => creation(`old-${n}`)))
      const gauge = new LoadGauge(await readQueueLevels(member))
      const atMs = Date.now() + hourMs
      await bed.write(range(30).map((n) => creation(`recent-${n}`, { atMs, queue: n < 7 ? 'short' : 'q' })))
      const { mock } = t.mock.method(bed.engine.runs, 'count')
      const { flows, readyJobs } = gauge.next(10_000, [], await readQueueLevels(member), [])
      assert.deepEqual([flows.get('q')?.arrived, flows.get('short')?.arrived, readyJobs], [23, 7, 10_007])
      assert(mock.calls.every(({ arguments: [, , runsMax = Infinity] }) => runsMax <= 10_000))
    })

    it('a survey finds the runs without a queue, and no job that has left its queue', async () => {
      await using bed = await Bed.on(server)
      await bed.write([
        creation('due', { queue: '', state: 'waiting', dueMs: 1 }),
        creation('exempt', { isExempt: true }),
        creation('ready', { queue: '', route: 'old' }),
        creation('sleeping', { queue: '', state: 'waiting', dueMs: Date.now() + hourMs }),
        creation('untimed', { queue: '', state: 'waiting', dueMs: undefined }),
      ])
      for (const [state, by, keys] of [
        ['ready', 'atMs', ['due', 'ready']],
        ['waiting', 'dueMs', ['sleeping']],
        ['waiting', 'atMs', ['sleeping', 'untimed']],
      ] as const)
        assert.deepEqual(keysOf(await bed.engine.runs.find({ queue: '', states: [state] }, { by, runsMax: 9 })), keys)
    })

    it('a search in pieces finds each match once', async () => {
      await using bed = await Bed.on(server)
      const needle = Uint8Array.of(1, 0, 0xff, 0x27)
      const small = range(pieceRowsMax + 2).map(() => needle)
      const large = range(100).map((n) => Buffer.concat([Buffer.alloc(50_000), needle.subarray(n % 2)]))
      await bed.write(small.map((details, n) => creation(`ñ\0${n}`, n % 2 ? done : {}, details)))
      await bed.writeParts('ñ\u00000', large)
      await bed.writeParts('ñ\u00001', small)
      await Promise.all(small.map((value, n) => bed.engine.put(`ñ\0${n}`, value)))
      const scanner = new Scanner(bed.system.internals.member)
      const searches = [
        scanner.keysWith([needle], []),
        scanner.runsWith([needle], ['runs']),
        scanner.runsWith([readyJob.input as Uint8Array], ['inputs']),
        scanner.runsWith([needle], ['parts']),
      ]
      const found = await Promise.all(searches.map((rows) => Array.fromAsync(rows)))
      assert.deepEqual(
        found.map(({ length }) => length - small.length),
        [0, 0, 0, 50],
      )
      const piece = await bed.engine.runs.searchBytes?.('parts', [Uint8Array.of(0)])
      assert.equal(piece?.found.length, Math.ceil(pieceBytesMax / 50_000))
    })

    it('the collection does not read again what mentions no file', async (t) => {
      await using bed = await Bed.on(server)
      const { engine, system, proxy } = bed
      const file = await bed.unnamedFile()
      await bed.write([creation('large', done)])
      await bed.writeParts(
        'large',
        range(40).map(() => randomBytes(50_000)),
      )
      await engine.put('holder', randomBytes(500_000))
      const { digest } = await system.internals.contents.storeFile(randomBytes(500_000), 'holder')
      const reads = t.mock.method(system.internals.contents, 'read').mock
      await collect(system.internals)
      const searches = t.mock.method(engine.runs as Required<Engine['runs']>, 'searchBytes').mock
      const bytesBefore = proxy?.bytes ?? 0
      await collect(system.internals)
      assert.deepEqual(
        searches.calls.map((call) => call.arguments[0]),
        ['keys'],
      )
      await bed.write([{ key: 'large', parts: [{ name: 'last', value: encode(file) }] }])
      assert.equal((await collect(system.internals)).reprieved.files, 1)
      assert.equal(reads.callCount(), 1)
      assert((proxy?.bytes ?? 0) - bytesBefore < 200_000)
      await engine.delete(referenceKey(digest, 'holder'))
      await collect(system.internals)
      assert.deepEqual((await engine.list(plainPrefix)).entries, [])
    })

    it('no note of the collection hides a mention', async (t) => {
      await using bed = await Bed.on(server)
      const { engine } = bed
      const file = await bed.unnamedFile()
      const text = Capability.toText(file)
      const remove = async (key: string) =>
        bed.write([{ key, ifVersion: (await engine.runs.read([key]))[0]?.version, removes: true }])
      const tagged = creation('run', { ...done, tags: ['first', text] })
      const mentions: RunWrite[] = [
        tagged,
        creation('.'.repeat(1_100) + text),
        creation('run', { group: text }),
        creation('run', done, encode(file)),
        { ...creation('run'), put: { ...readyJob, input: encode([text]) } },
        { ...creation('run'), parts: [{ name: text, value: new Uint8Array(0) }] },
      ]
      for (const run of mentions) {
        assert.equal(await bed.isMarked(file), false)
        await bed.write([run])
        assert.deepEqual([await bed.isMarked(file), await bed.isMarked(file)], [true, true])
        await remove(run.key)
      }
      // The mention comes between the search and its note.
      const store = engine.runs as Required<Engine['runs']>
      const search = store.searchBytes.bind(store)
      const { mock } = t.mock.method(store, 'searchBytes', async (...given: Parameters<typeof search>) => {
        if (given[0] === 'parts') await bed.write([tagged])
        return await search(...given)
      })
      await bed.isMarked(file)
      mock.restore()
      assert(await bed.isMarked(file))
      // In an older system, a run may have a default tag that this key does not cover.
      await engine.put(runMentionsKey, new Uint8Array(0))
      assert.deepEqual([await bed.isMarked(file, true), await bed.isMarked(file)], [true, true])
      await remove('run')
      await engine.put('holder', new Uint8Array(0))
      await bed.system.internals.contents.storeFile(encode([file, '.'.repeat(100_000)]), 'holder')
      assert.deepEqual([await bed.isMarked(file), await bed.isMarked(file)], [true, true])
    })

    if (name === 'PostgreSQL')
      it('the statements of the guide get the room back beside a live member', async () => {
        await using bed = await Bed.on(server)
        const { schema } = (bed.engine as PostgresEngine).database.address
        const guide = readFileSync(new URL('../../docs/guides/operations/get-room-back.md', import.meta.url), 'utf8')
        await bed.write([creation('huge', expired), creation('kept')])
        await bed.writeParts(
          'huge',
          range(50).map(() => randomBytes(50_000)),
        )
        await bed.sweep()
        for (const [statement] of guide.matchAll(/^ +(select|set|reindex|vacuum) [^;]+/gm))
          await server?.sql(statement.replaceAll('cardumen', schema))
        assert.deepEqual(await bed.sql("select pg_total_relation_size('@.run_parts') < 100000"), [1])
        await bed.write([creation('next')])
        assert.equal(await countStoredRuns(bed.engine), 2)
      })

    if (name === 'PostgreSQL')
      it('each call that tidies or trims takes a piece, and repeated calls take all', async () => {
        await using bed = await Bed.on(server)
        await bed.sql("update @.run_commits set at = at - interval '1 hour'")
        const many = 'from generate_series(100, 12099) n'
        await bed.sql(`insert into @.run_commits (version, at) select n, now() - interval '1 hour' ${many}`)
        await bed.sql(`insert into @.endings select 'q', n, 1, 'key', 'done', 0, 0 ${many}`)
        await bed.sql(
          `insert into @.heads (version, due_ms, group_id, lane) select n, 0, repeat('g', 200)::bytea, '' ${many}`,
        )
        const counts = ['run_commits', 'endings', 'heads'].map(
          (table) => `(select count(*) from @.${table}) as ${table}`,
        )
        await bed.sql('call @.tidy_runs(0)')
        for (const left of await bed.sql(`select ${counts.join()}`)) assert(left >= 7_000 && left < 12_000)
        await bed.engine.tidy?.()
        assert.deepEqual(await bed.sql(`select ${counts.slice(0, 2).join()}`), [1_001, 0])
        for (const turn of range(4)) await bed.sql(`call @.tidy_runs(0, ${turn})`)
        assert.deepEqual(await bed.sql('select count(*) from @.heads'), [0])
        for (const n of range(7)) await bed.engine.put(`large/${n}`, new Uint8Array(1_000_000))
        for (const expected of [
          [1, 4],
          [1, 1],
          [0, 0],
        ])
          assert.deepEqual(
            [
              ...(await bed.sql('select @.trim(0, 0)')),
              ...(await bed.sql('select count(*) from @.log where size > 500000')),
            ],
            expected,
          )
      })
  })
