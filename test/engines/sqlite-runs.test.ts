/** What the run store costs on SQLite, in pages read from a cold cache, and what it leaves in the file. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { chunksOf } from '../../src/base/chunks.ts'
import type { RunRequest } from '../../src/engines/engine-thread.ts'
import { noLifeHandle } from '../../src/engines/life-file.ts'
import { backUpState } from '../../src/engines/sqlite/state-backup.ts'
import type { CommitBells } from '../../src/engines/sqlite/commit-bells.ts'
import { Connection } from '../../src/engines/sqlite/state-connection.ts'
import { Leases } from '../../src/engines/sqlite/sqlite-leases.ts'
import { Queries } from '../../src/engines/sqlite/runs/run-queries.ts'
import { countRuns, findIds } from '../../src/engines/sqlite/runs/sqlite-run-search.ts'
import { bellOf } from '../../src/engines/sqlite/runs/waiting-workers.ts'
import { openSqliteEngine } from '../../src/engines/sqlite/sqlite-engine.ts'
import { makeStateFolder, stateFiles } from '../../src/engines/sqlite/state-files.ts'
import { WriterPriority } from '../../src/engines/sqlite/writer-priority.ts'
import { type Task, Writer } from '../../src/engines/sqlite/writer.ts'
import { ownIdentity } from '../../src/os/process-life.ts'
import type { Transaction } from '../../src/platform/engine.ts'
import type { Claimed, Offer, QueueLimits, RunFacts, RunPage, RunSelector } from '../../src/platform/run-store.ts'
import { within } from '../conformance/engine-assertions.ts'
import { changeOf, done, hourMs, keysOf, RunBed, scopeOf, workerKey } from '../conformance/run-store-bed.ts'
import { firstCaseOnly, isThorough, onlyIf, slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { jobsOf, shapes } from './fixtures/job-shapes.ts'
import { canMount, smallDisk } from './small-disk.ts'

const countersPath = '/proc/thread-self/io'
const hourly = { calls: 1, perMs: hourMs }
/** Long names spread a few thousand rows over many pages. */
const padding = '.'.repeat(200)

function bedIn(folder: string): RunBed {
  const bed = new RunBed()
  bed.engines = {
    isConsecutive: true,
    open: () => openSqliteEngine({ folder }),
    compact: () => assert.fail('runs need no log'),
    [Symbol.asyncDispose]: async () => void (await Promise.all([bed.engine.close(), bed.other.close()])),
  }
  return bed
}

/** A writer on the test's own thread. */
class StateFile implements Disposable {
  readonly #folder = temporaryFolder()
  readonly bed = bedIn(this.#folder.path)
  readonly queries = new Queries((sql) => this.#connection.columns(sql))
  /** The bells that the last commit has rung. */
  rung: readonly string[] = []
  readonly #connection: Connection
  readonly #priority: WriterPriority
  readonly #writer: Writer

  constructor() {
    const files = stateFiles(this.#folder.path)
    makeStateFolder(files)
    this.#connection = new Connection(files, 'write')
    this.#priority = new WriterPriority(files.writerPriority)
    const leases = new Leases(this.#connection, { ...ownIdentity(), lifeHandle: noLifeHandle }, () => undefined)
    const ring: CommitBells['ring'] = (hasChangedKeys, runs) => {
      this.rung = [...(hasChangedKeys ? ['keys'] : []), ...(runs?.bells ?? [])]
    }
    this.#writer = new Writer(this.#connection, leases, this.#priority, { ring })
    this.transact({ then: [{ kind: 'put', key: workerKey, value: new Uint8Array(1) }] })
  }

  transact(...transactions: Transaction[]): void {
    this.#commit(transactions.map((transaction) => ({ kind: 'transact', transaction, sizeBytes: 0 })))
  }

  start(name: string, count: number, factsOf: (name: string) => Partial<RunFacts>): void {
    const writes = namesOf(count).map((each) => this.bed.creation(`${name}-${each}`, factsOf(each)))
    this.transact(...chunksOf(writes, 50).map((runs) => ({ then: [], runs })))
  }

  limit(limits: QueueLimits, queues: readonly string[] = [this.bed.queue]): void {
    this.ask(
      ...queues.map(
        (queue): RunRequest => ({ kind: 'change-queue', queue, conditions: [], change: { kind: 'limit', limits } }),
      ),
    )
  }

  claim(offer: Partial<Offer>): Claimed['runs'] {
    return (this.ask({ kind: 'claim', offer: this.bed.offer(offer) })[0] as Claimed).runs
  }

  claimAll(): void {
    for (;;) if (this.claim({ runsMax: 128 }).length === 0) return
  }

  ask(...requests: RunRequest[]): unknown[] {
    return this.#commit(requests.map((request) => ({ kind: 'runs', request })))
  }

  pagesReadBy(work: () => unknown): number {
    const reads = (): number => Number(/syscr: (\d+)/.exec(readFileSync(countersPath, 'utf8'))?.[1])
    this.#connection.database.exec('PRAGMA wal_checkpoint(TRUNCATE); PRAGMA shrink_memory')
    const before = reads()
    work()
    return reads() - before
  }

  [Symbol.dispose](): void {
    this.#priority.close()
    this.#connection.close()
    this.#folder[Symbol.dispose]()
  }

  #commit(tasks: readonly Task[]): unknown[] {
    return this.#writer
      .commit(tasks, () => [])
      .answers.map((answer) => {
        if (answer.kind === 'failed') assert.fail(answer.failure.message)
        assert(answer.succeeded)
        return answer.result
      })
  }
}

function namesOf(count: number): string[] {
  return Array.from({ length: count }, (_, index) => `${index}${padding}`)
}

describe('the cost of the run store on SQLite', onlyIf(existsSync(countersPath), 'where Linux counts reads'), () => {
  const many = 3_000
  const later = { state: 'waiting', dueMs: Date.now() + hourMs } as const
  const twoOfEach = (file: StateFile, factsOf: (name: string) => Partial<RunFacts>): void => {
    for (const name of ['first', 'second']) file.start(name, many, factsOf)
    file.claimAll()
  }
  const crowds: Readonly<Record<string, (file: StateFile) => void>> = {
    'delayed jobs in as many groups': (file) => file.start('late', many, (group) => ({ ...later, group })),
    'ready jobs': (file) => file.start('ready', many, () => ({ priority: 9 })),
    'ready groups': (file) => file.start('ready', many, (group) => ({ priority: 9, group })),
    'ready queues': (file) => file.start('ready', many, (name) => ({ queue: `ready-${name}` })),
    'jobs of another route': (file) => file.start('pinned', many, (group) => ({ route: 'old', group })),
    'groups of another work': (file) => {
      file.limit({ concurrency: 50, perGroup: 1 })
      file.start('theirs', many, (group) => ({ module: 'video', group }))
    },
    'groups that are full': (file) => {
      file.limit({ perGroup: 1 })
      twoOfEach(file, (group) => ({ group }))
    },
    'groups that wait for their rate': (file) => {
      file.limit({ ratePerGroup: hourly })
      twoOfEach(file, (group) => ({ group }))
    },
    'queues that wait for their rate': (file) => {
      file.limit({ rate: hourly }, namesOf(many))
      twoOfEach(file, (queue) => ({ queue }))
    },
    'sleeping jobs that keep a slot': (file) => {
      file.limit({ perGroup: 1, keepSlot: true })
      file.start('asleep', many, (group) => ({ ...later, group, keepsSlot: true }))
    },
  }
  const options = firstCaseOnly()
  for (const [name, fill] of Object.entries(crowds))
    it(`a job does not read thousands of ${name}`, options(), () => {
      using file = new StateFile()
      fill(file)
      const offer = { runsMax: 2, routes: { only: [''] }, others: [{ ...scopeOf('video'), slots: 2 }] }
      const pages = file.pagesReadBy(() => {
        file.transact({ then: [], runs: [file.bed.creation('job', { group: 'own', priority: 5 })] })
        const [run] = file.claim(offer)
        assert.equal(run?.key, 'job')
        file.transact({ then: [], runs: [changeOf(run, done)] })
      })
      assert(pages > 10 && pages < 120, `it read ${pages} pages`)
    })

  it('a worker of one queue does not read the other queues of its work', slow, () => {
    using file = new StateFile()
    file.start('late', many / 3, (queue) => ({ ...later, queue }))
    file.claimAll()
    file.start('ready', many / 3, (name) => ({ queue: `other-${name}` }))
    file.start('job', 1, () => ({}))
    const offer = { runsMax: 1, queues: { only: [file.bed.queue] } }
    const pages = file.pagesReadBy(() => assert.equal([...file.claim(offer), ...file.claim(offer)].length, 1))
    assert(pages < 80, `it read ${pages} pages`)
  })

  for (const shape of isThorough ? shapes : shapes.slice(0, 1))
    it(`a job passes no earlier jobs in ${JSON.stringify(shape)}`, slow, async () => {
      using file = new StateFile()
      let pages: number | undefined
      const counted = (work: () => unknown): void => {
        if (pages === undefined) work()
        else pages += file.pagesReadBy(work)
      }
      const runJobs = await jobsOf(shape, file.bed, {
        write(...runs) {
          counted(() => file.transact({ then: [], runs }))
          return file.queries.value<number>('SELECT revision FROM counters') ?? 0
        },
        claim(offer) {
          let runs: Claimed['runs'] = []
          counted(() => (runs = file.claim(offer)))
          return { runs, retryInMs: undefined }
        },
        changeQueue: (queue, change) => file.ask({ kind: 'change-queue', queue, conditions: [], change }),
      })
      const pagesAfter = async (jobs: number): Promise<number> => {
        pages = undefined
        await runJobs(jobs)
        pages = 0
        await runJobs(8)
        return pages
      }
      const [early, late] = [await pagesAfter(120), await pagesAfter(isThorough ? 600 : 240)]
      assert(late < 1.4 * early, `${early} pages became ${late}`)
    })

  it('a page of a search reads only its part of an index', slow, () => {
    using file = new StateFile()
    const { queue } = file.bed
    file.start('done', 20_000, (name) => ({ ...done, atMs: Number.parseInt(name), expiresMs: 1, tags: ['usual'] }))
    file.start('rare', 3, () => ({
      state: 'running',
      functionName: 'rare',
      queue: 'other',
      tags: ['rare'],
      pin: 'v1',
      flag: 'triggered',
    }))
    const rare: RunSelector[] = [
      { owner: 'w0' },
      { states: ['running'] },
      { queue: 'other' },
      { tag: 'rare' },
      { pin: 'v1' },
      { flag: 'triggered' },
      { prefix: 'rare' },
      { functionName: 'rare' },
    ]
    const usual: RunSelector[] = [
      {},
      { states: ['done', 'failed'] },
      { queue },
      { tag: 'usual' },
      { prefix: 'done' },
      { functionName: 'send' },
    ]
    const after = { key: 'done-5', ms: 15_000 }
    const orders: Omit<RunPage, 'runsMax'>[] = [
      { by: 'key', after },
      { by: 'expiresMs' },
      { by: 'dueMs' },
      { by: 'atMs', after },
      { by: 'atMs', isReversed: true },
    ]
    for (const filter of [...rare, ...usual]) {
      const pages = [
        ...orders.map((order) => file.pagesReadBy(() => findIds(file.queries, filter, { ...order, runsMax: 10 }, 0))),
        file.pagesReadBy(() => countRuns(file.queries, filter, ['state'], 10, 0)),
      ]
      // An index has over 1,100 pages. A common filter is first counted up to a bound.
      assert(
        Math.max(...pages) < (rare.includes(filter) ? 50 : 700),
        `${JSON.stringify(filter)} read ${pages.join(', ')} pages`,
      )
    }
  })

  it(
    'a search or a view passes neither the kept runs to reach a backlog, nor the backlog to reach its head',
    slow,
    () => {
      using file = new StateFile()
      const { queue } = file.bed
      file.start('done', 20_000, () => ({ ...done, atMs: 2 }))
      file.start('failed', 10, () => ({ ...done, state: 'failed', functionName: 'rare' }))
      file.start('ready', 5_000, () => ({ atMs: 1 }))
      file.start('waiting', 5_000, () => later)
      // The table has over 2,500 pages, and 5,000 runs take about 350 of an index.
      const searches: [RunSelector, RunPage['by'], found: string, pagesMax: number][] = [
        [{ queue, states: ['ready'] }, 'dueMs', 'ready', 30],
        [{ queue, states: ['waiting'] }, 'dueMs', 'waiting', 30],
        [{ states: ['waiting'] }, 'dueMs', 'waiting', 30],
        [{ functionName: 'rare', states: ['done', 'failed'] }, 'atMs', 'failed', 30],
        [{ functionName: 'rare', states: ['done', 'failed'], queue }, 'key', 'failed', 30],
        [{ states: ['ready'] }, 'key', 'ready', 1_000],
        [{ states: ['done'] }, 'key', 'done', 500],
        [{ prefix: 'ready' }, 'atMs', 'ready', 1_000],
      ]
      for (const [filter, by, found, pagesMax] of searches) {
        const expected = file.queries.rows('SELECT id FROM runs WHERE state = ? ORDER BY key LIMIT 10', found).flat()
        const pages = file.pagesReadBy(() =>
          assert.deepEqual(findIds(file.queries, filter, { by, runsMax: 10 }, 0), expected),
        )
        assert(pages < pagesMax, `${JSON.stringify(filter)} by ${by} read ${pages} pages`)
      }
      const newest = { by: 'atMs', isReversed: true, after: { key: 'ready-3', ms: 1 }, runsMax: 10 } as const
      assert.deepEqual(
        findIds(file.queries, { prefix: 'ready' }, newest, 0),
        file.queries.rows("SELECT id FROM runs WHERE key < 'ready-3' ORDER BY key DESC LIMIT 10").flat(),
      )
      for (const rows of [
        "work_runs WHERE state = 'failed'",
        "work_runs WHERE state = 'done' ORDER BY at_ms DESC LIMIT 5",
        "work_runs WHERE indexed_key = 'k'",
        "work_steps WHERE indexed_key = 'k'",
      ]) {
        const pages = file.pagesReadBy(() => file.queries.rows(`SELECT * FROM ${rows}`))
        assert(pages < 50, `${rows} read ${pages} pages`)
      }
    },
  )
})

describe('waiting workers on SQLite', () => {
  const workers = ['w1', 'w2', 'w3']
  const calledIn = (file: StateFile): string[] =>
    file.rung.map((bell) => workers.find((worker) => bellOf(file.bed.offer({ worker })) === bell) ?? bell)
  const letWait = (file: StateFile, offer: Partial<Offer> = {}): void => {
    for (const worker of workers) assert.deepEqual(file.claim({ ...offer, worker }), [])
  }

  it('each new job calls one of them, and its claim and its end wake no process', () => {
    using file = new StateFile()
    file.start('late', 1, () => ({ state: 'waiting', dueMs: Date.now() + hourMs }))
    letWait(file)
    file.start('job', 1, () => ({}))
    assert.deepEqual(calledIn(file), ['w1'])
    const runs = file.claim({ worker: 'w1' })
    assert.deepEqual(calledIn(file), [])
    file.transact({ then: [], runs: runs.map((run) => changeOf(run, done)) })
    assert.deepEqual(calledIn(file), [])
    file.start('pair', 2, () => ({}))
    assert.deepEqual(calledIn(file), ['w2', 'w3'])
  })

  it('one that fills its last slot hands over the time that it waited for', () => {
    using file = new StateFile()
    letWait(file)
    file.start('late', 1, () => ({ queue: 'other', state: 'waiting', dueMs: Date.now() + hourMs }))
    assert.deepEqual(file.claim({ worker: 'w1' }), [])
    file.start('job', 1, () => ({}))
    assert.deepEqual(calledIn(file), ['w2'])
    file.claim({ worker: 'w1', runsMax: 1 })
    assert.deepEqual(calledIn(file), ['w3'])
  })

  for (const state of ['running', 'ready'] as const)
    it(`behind a ${state} job of another work, only its end calls one`, () => {
      using file = new StateFile()
      const theirs = file.bed.creation('theirs', { module: 'video', state })
      file.limit({ concurrency: 1 })
      file.transact({ then: [], runs: [theirs, file.bed.creation('own')] })
      letWait(file, { others: [{ ...scopeOf('video'), slots: 1 }] })
      assert.deepEqual(calledIn(file), [])
      const ifVersion = file.queries.value<number>('SELECT revision FROM counters')
      file.transact({ then: [], runs: [{ key: 'theirs', ifVersion, removes: true }] })
      assert.deepEqual(calledIn(file), ['w1'])
    })

  it('one finds a job although its bell was removed', slow, async () => {
    using folder = temporaryFolder()
    const bed = bedIn(folder.path)
    await using engines = bed.engines
    await bed.open(engines)
    await bed.claim()
    rmSync(stateFiles(folder.path).bells, { recursive: true })
    await bed.claim()
    const offer = bed.offer()
    await bed.other.runs.claim(offer)
    const waiting = bed.other.runs.until({ kind: 'work', offer }, bed.signal)
    await bed.start({ job: {} })
    await within(waiting, 'the wait', 15_000)
  })
})

describe('a rate on SQLite', () => {
  const cases: [name: string, stepHours: number, hasRestarted: boolean, waitMinutes: number][] = [
    ['is not exceeded when the clock steps forward', 24, false, 60],
    ['does not stall when the clock steps back', -24, false, 60],
    ['counts the time for which the machine was off', 0.75, true, 15],
    ['waits at most its period if the machine restarts with an earlier time', -24, true, 60],
  ]
  for (const [name, stepHours, hasRestarted, waitMinutes] of cases)
    it(name, ({ mock }) => {
      using file = new StateFile()
      file.limit({ rate: hourly })
      file.start('job', 3, () => ({}))
      assert.equal(file.claim({}).length, 1)
      mock.timers.enable({ apis: ['Date'], now: Date.now() + stepHours * hourMs })
      if (hasRestarted) file.queries.run("UPDATE run_clock SET boot_id = 'earlier'")
      const { runs, retryInMs = 0 } = file.ask({ kind: 'claim', offer: file.bed.offer() })[0] as Claimed
      assert.deepEqual([runs, Math.round(retryInMs / 60_000)], [[], waitMinutes])
      file.queries.run('UPDATE run_clock SET clock_ms = clock_ms + ?', retryInMs)
      assert.equal(file.claim({}).length, 1)
    })
})

describe('the tables of runs', () => {
  it('each write of a job advances the revision, none is logged, and its removal leaves no row', () => {
    using file = new StateFile()
    const parts = [{ name: 'journal/00000000', value: new Uint8Array(1) }]
    file.transact({ then: [], runs: [{ ...file.bed.creation('job', { group: 'ann', tags: ['a'] }), parts }] })
    file.transact({ then: [], runs: file.claim({}).map((run) => changeOf(run, { ...done, expiresMs: 1 })) })
    assert.deepEqual(file.ask({ kind: 'remove-expired', untilMs: 1, runsMax: 10 }), [1])
    assert.deepEqual(file.queries.row('SELECT revision, sequence FROM counters'), [5, 1])
    for (const table of ['runs', 'run_inputs', 'run_parts', 'run_tags', 'run_lines', 'run_lanes'])
      assert.equal(file.queries.value(`SELECT count(*) FROM ${table}`), 0, table)
  })

  it('a backup has no byte of a removed job, although its queue is followed', async () => {
    using folder = temporaryFolder()
    const bed = bedIn(folder.path)
    await using engines = bed.engines
    await bed.open(engines)
    await bed.store.endings(bed.queue)
    for (const key of ['erased-marker', 'other-marker']) {
      const parts = [{ name: `inbox/${key}`, value: Buffer.from(key.repeat(1_000)) }]
      await bed.write({ ...bed.creation(key, { group: key, tags: [key], failure: key }), parts })
    }
    await bed.claim()
    await bed.write({ key: 'erased-marker', ifVersion: await bed.change('erased-marker', done), removes: true })
    const text = readFileSync((await backUpState(folder.path, join(folder.path, 'backup'))).file, 'latin1')
    assert.deepEqual([text.includes('erased-marker'), text.includes('other-marker')], [false, true])
  })

  it('a full disk refuses starts and claims, loses no run, and lets runs be removed', {
    skip: slow.skip || (!canMount() && 'needs the right to mount'),
  }, async () => {
    using disk = smallDisk(16)
    const bed = bedIn(disk.path)
    await using engines = bed.engines
    await bed.open(engines)
    const parts = [{ name: 'journal/00000000', value: new Uint8Array(2_000).fill(1) }]
    const expired = Array.from({ length: 1_500 }, (_, index) => ({
      ...bed.creation(hash('sha256', String(index)), { ...done, expiresMs: index }),
      parts,
    }))
    for (const writes of chunksOf(expired, 40)) await bed.write(...writes)
    await bed.start({ kept: {} })
    const kept = await bed.read('kept')
    // This empties SQLite's log, whose file would otherwise have room for the removals.
    await bed.reopen()
    disk.fill()
    await assert.rejects(bed.start({ refused: {} }), { code: 'disk-full', executed: 'no' })
    await assert.rejects(bed.claim(), { code: 'disk-full' })
    await assert.rejects(bed.change('kept', done), { code: 'disk-full' })
    const purged = await bed.store.find({}, { by: 'key', runsMax: 256 })
    await Promise.all(purged.map(({ key, version }) => bed.write({ key, ifVersion: version, removes: true })))
    let removed = Infinity
    while (removed > 0) removed = await bed.store.removeExpired(hourMs, 1_000)
    assert.deepEqual(await bed.store.find({}, { by: 'key', runsMax: 10 }), [kept])
    disk.free()
    await bed.reopen()
    assert.deepEqual(await bed.claim(), ['kept'])
  })

  it('unreadable limits stop only their own queue, until they are set again', () => {
    using file = new StateFile()
    file.limit({ concurrency: 1 })
    file.transact({ then: [], runs: [file.bed.creation('a'), file.bed.creation('b', { queue: 'other' })] })
    file.queries.run("UPDATE run_queues SET limits = '{'")
    file.ask({ kind: 'change-queue', queue: file.bed.queue, conditions: [], change: { kind: 'resume' } })
    assert.deepEqual(keysOf(file.claim({})), ['b'])
    file.limit({})
    assert.deepEqual(keysOf(file.claim({})), ['a'])
  })

  it('a new job wakes the worker that has waited longest first', async () => {
    using folder = temporaryFolder()
    const bed = bedIn(folder.path)
    await using engines = bed.engines
    await bed.open(engines)
    const offers = ['w1', 'w2', 'w3'].map((worker) => bed.offer({ worker }))
    for (const offer of offers) await bed.store.claim(offer)
    for (const [index, expected] of [...offers, ...offers].entries()) {
      const stop = new AbortController()
      const waits = offers.map((offer) => bed.store.until({ kind: 'work', offer }, stop.signal).then(() => offer))
      await bed.start({ [`job-${index}`]: {} })
      assert.equal(await Promise.race(waits), expected)
      stop.abort()
      await bed.store.claim(expected)
    }
  })
})
