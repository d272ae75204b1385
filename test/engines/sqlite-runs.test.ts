/** What the run store costs on SQLite, in pages read from a cold cache, and what it leaves in the file. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { chunksOf } from '../../src/base/chunks.ts'
import type { RunRequest } from '../../src/engines/engine-thread.ts'
import { noLifeHandle } from '../../src/engines/life-file.ts'
import { Connection } from '../../src/engines/sqlite/connection.ts'
import { Leases } from '../../src/engines/sqlite/leases.ts'
import { Queries } from '../../src/engines/sqlite/runs/queries.ts'
import { countRuns, findIds } from '../../src/engines/sqlite/runs/search.ts'
import { openSqliteEngine } from '../../src/engines/sqlite/sqlite-engine.ts'
import { makeStateFolder, stateFiles } from '../../src/engines/sqlite/state-folder.ts'
import { WriterPriority } from '../../src/engines/sqlite/writer-priority.ts'
import { type Task, Writer } from '../../src/engines/sqlite/writer.ts'
import { ownIdentity } from '../../src/os/process-life.ts'
import type { Transaction } from '../../src/platform/engine.ts'
import type { Claimed, Offer, QueueLimits, RunFacts, RunPage, RunSelector } from '../../src/platform/run-store.ts'
import { changeOf, done, hourMs, keysOf, RunBed, scopeOf, workerKey } from '../conformance/run-store-bed.ts'
import { firstCaseOnly, onlyIf, slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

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
  readonly #connection: Connection
  readonly #priority: WriterPriority
  readonly #writer: Writer

  constructor() {
    const files = stateFiles(this.#folder.path)
    makeStateFolder(files)
    this.#connection = new Connection(files, 'write')
    this.#priority = new WriterPriority(files.writerPriority)
    const leases = new Leases(this.#connection, { ...ownIdentity(), lifeHandle: noLifeHandle }, () => undefined)
    this.#writer = new Writer(this.#connection, leases, this.#priority)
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
    this.ask(...queues.map((queue): RunRequest => ({ kind: 'change-queue', queue, change: { kind: 'limit', limits } })))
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

  it('a page of a search reads only its part of an index', slow, () => {
    using file = new StateFile()
    const { queue } = file.bed
    file.start('done', 20_000, (name) => ({ ...done, atMs: Number.parseInt(name), expiresMs: 1, tags: ['usual'] }))
    file.start('rare', 3, () => ({ state: 'running', queue: 'other', tags: ['rare'], pin: 'v1', flag: 'triggered' }))
    const rare: RunSelector[] = [
      { owner: 'w0' },
      { states: ['running'] },
      { queue: 'other' },
      { tag: 'rare' },
      { pin: 'v1' },
      { flag: 'triggered' },
      { prefix: 'rare' },
    ]
    const usual: RunSelector[] = [{}, { states: ['done', 'failed'] }, { queue }, { tag: 'usual' }, { prefix: 'done' }]
    const after = { key: 'done-5', ms: 15_000 }
    const orders: Omit<RunPage, 'runsMax'>[] = [
      { by: 'key', after },
      { by: 'expiresMs' },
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

  it('unreadable limits stop only their own queue, until they are set again', () => {
    using file = new StateFile()
    file.limit({ concurrency: 1 })
    file.transact({ then: [], runs: [file.bed.creation('a'), file.bed.creation('b', { queue: 'other' })] })
    file.queries.run("UPDATE run_queues SET limits = '{'")
    file.ask({ kind: 'change-queue', queue: file.bed.queue, change: { kind: 'resume' } })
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
