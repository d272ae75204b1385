/** Watches of one process, which share their reads of the log. The test decides when they are told of commits. */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { revision as revisionOf } from '../../src/base/identifiers.ts'
import { passedChangesMax, pulledChangesMax, rangesMax } from '../../src/engines/sqlite/sqlite-bounds.ts'
import { Connection } from '../../src/engines/sqlite/state-connection.ts'
import { prefixRange, Reader } from '../../src/engines/sqlite/sqlite-reader.ts'
import { makeStateFolder, stateFiles } from '../../src/engines/sqlite/state-files.ts'
import { countersOf, Store } from '../../src/engines/sqlite/key-tables.ts'
import { Watches } from '../../src/engines/sqlite/sqlite-watches.ts'
import type { Change, WatchBatch } from '../../src/platform/engine.ts'
import { failsWith, WatchReader } from '../conformance/engine-assertions.ts'
import { slow } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

class Log implements Disposable {
  readonly connection: Connection
  readonly reader: Reader
  readonly watches: Watches

  constructor(folder: string) {
    const files = stateFiles(folder)
    makeStateFolder(files)
    this.connection = new Connection(files, 'write')
    this.connection.database.exec('PRAGMA synchronous = OFF')
    this.reader = new Reader(files)
    this.watches = new Watches(this.reader, files.bell)
  }

  put(keys: readonly string[], sizeBytes = 1): WatchBatch {
    const store = new Store(this.connection)
    const value = new Uint8Array(sizeBytes).fill(keys.length)
    this.connection.database.exec('BEGIN')
    store.begin()
    for (const key of keys) store.put(key, value, undefined)
    const revision = store.advance()
    store.finish()
    this.connection.database.exec('COMMIT')
    return { revision, changes: keys.map((key): Change => ({ kind: 'put', key, value, lease: undefined })) }
  }

  /** Writes the log as a release does that knows nothing of the table of topics. */
  putWithoutTopics(key: string): WatchBatch {
    const { database } = this.connection
    const value = Uint8Array.of(1)
    database.exec('BEGIN; UPDATE counters SET revision = revision + 1, sequence = sequence + 1')
    database.prepare('INSERT INTO changes SELECT sequence, revision, 1, ?, NULL, ? FROM counters').run(key, value)
    database.exec('COMMIT')
    const { revision } = countersOf(this.connection)
    return { revision: revisionOf(revision), changes: [{ kind: 'put', key, value, lease: undefined }] }
  }

  watch(prefix: string, isExact = false): WatchReader {
    return new WatchReader(this.watches.open(() => this.reader.lastSequence() + 1, prefix, { isExact }))
  }

  /** Counts the searches of the log from now on, and the keys that leave SQLite. */
  countReads(t: TestContext): () => { searches: number; keys: number } {
    const statements = t.mock.method(Connection.prototype, 'columns')
    const keysFrom = t.mock.method(this.reader, 'keysFrom')
    return () => ({
      searches: statements.mock.calls.filter(({ arguments: [sql] }) => sql.includes('FROM changes')).length,
      keys: keysFrom.mock.calls.flatMap(({ result }) => result?.keys ?? []).length,
    })
  }

  [Symbol.dispose](): void {
    this.watches.close()
    this.reader.close()
    this.connection.close()
  }
}

/** A number is a consumer that asks for its next batch. */
type Step =
  'ring' | 'turn' | number | { readonly old: string } | { readonly keys: readonly string[]; readonly size: number }

const numbered = (prefix: string, length: number): string[] => Array.from({ length }, (_, n) => `${prefix}${n}/`)

describe('a process', () => {
  it('does not search the log for changes in topics that it does not watch', async (t) => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    log.put(['durable/bell/a/old'])
    const reads = log.countReads(t)
    const taken = Promise.all(['member/', 'durable/bell/a/'].map((prefix) => log.watch(prefix).takeKeys(1)))
    const late = log.watch('durable/bell/')
    await nextTurn()
    for (const prefix of ['durable/run/', 'queue/q/ready/']) {
      log.put(numbered(prefix, 500))
      log.watches.onRing()
    }
    const lateKeys = late.takeKeys(1)
    await nextTurn()
    assert.deepEqual(reads(), { searches: 0, keys: 0 })
    log.put(['member/b/c', 'durable/bell/a/k'])
    log.watches.onRing()
    assert.deepEqual([await taken, await lateKeys], [[['member/b/c'], ['durable/bell/a/k']], ['durable/bell/a/k']])
  })

  it('reads only the watched keys of a topic that it watches', async (t) => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    const watches = [log.watch('durable/run/k', true), log.watch('durable/bell/a/')]
    const taken = Promise.all(watches.map((watch) => watch.takeKeys(1)))
    await nextTurn()
    const reads = log.countReads(t)
    log.put([
      ...numbered('durable/run/k', 500),
      'durable/run/k',
      ...numbered('durable/bell/b/', 500),
      'durable/bell/a/k',
    ])
    log.watches.onRing()
    assert.deepEqual(await taken, [['durable/run/k'], ['durable/bell/a/k']])
    assert.deepEqual(reads(), { searches: 1, keys: 2 })
  })

  it('with more watches than one search can name gets the changes of each', async () => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    const keys = numbered('topic/', 2 * rangesMax)
    const taken = Promise.all(keys.map((key) => log.watch(key).takeKeys(1)))
    await nextTurn()
    log.put(keys)
    log.watches.onRing()
    assert.deepEqual((await taken).flat(), keys)
  })

  it('gets the changes that the table of topics does not describe, before and after those that it does', async () => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    const watch = log.watch('a/b/')
    for (const others of [[], ['c/d/1'], ['c/d/2'], []]) {
      const next = watch.take(1)
      await nextTurn()
      const batch = log.putWithoutTopics('a/b/c')
      if (others.length > 0) log.put(others)
      log.watches.onRing()
      assert.deepEqual(await next, [batch])
    }
  })
})

describe('watches that wait together', () => {
  it('do not read for themselves, even after more changes than one read passes', async (t) => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    const keys = numbered('watched/', 20)
    const taken = Promise.all(keys.map((key) => log.watch(key).takeKeys(2)))
    await nextTurn()
    const pull = t.mock.method(log.reader, 'pull')
    log.put(numbered('other/', passedChangesMax - keys.length / 2))
    log.put(keys)
    log.put(keys)
    log.watches.onRing()
    assert.deepEqual(
      await taken,
      keys.map((key) => [key, key]),
    )
    assert.equal(pull.mock.callCount(), 0)
  })

  it('each get a value of their own', async () => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    const [first, second] = [log.watch('a').take(1), log.watch('a').take(1)]
    await nextTurn()
    const batch = log.put(['a'])
    log.watches.onRing()
    const change = (await first)[0]?.changes[0]
    assert(change?.kind === 'put')
    change.value.fill(0)
    assert.deepEqual(await second, [batch])
  })

  it('fail with compacted if a change is removed between the two reads', async (t) => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    const next = log.watch('a').next()
    await nextTurn()
    log.put(['a'])
    const read = log.reader.keysFrom(1, () => [prefixRange('')])
    t.mock.method(log.reader, 'keysFrom', () => read)
    log.connection.database.exec('DELETE FROM changes; UPDATE counters SET compacted_sequence = 1')
    log.watches.onRing()
    await failsWith(next, 'compacted')
  })

  it('get exactly their changes, however commits, rings and consumers interleave', slow, async () => {
    using folder = temporaryFolder()
    using log = new Log(folder.path)
    const prefixes = ['', 'a/', 'a/', 'a/b/', 'a/b/c', 'a/d/', 'b']
    const keys = ['a/', 'a/b/c', 'a/b/e', 'a/d/e', 'b', 'c/d/e']
    const step = fc.oneof(
      fc.constantFrom('ring', 'turn'),
      fc.nat(prefixes.length - 1),
      fc.record({ old: fc.constantFrom(...keys) }),
      fc.record({ keys: fc.subarray(keys, { minLength: 1 }), size: fc.constantFrom(0, 1, 1, 5_000) }),
    )
    const play = async (steps: readonly Step[], crowdAt: number): Promise<void> => {
      const consumers = prefixes.map((prefix) => ({
        prefix,
        watch: log.watch(prefix),
        asked: [] as Promise<IteratorResult<WatchBatch>>[],
      }))
      const written: WatchBatch[] = []
      for (const [index, step] of steps.entries()) {
        if (index === crowdAt) written.push(log.put(numbered('b', pulledChangesMax + 2)))
        if (step === 'ring') log.watches.onRing()
        else if (step === 'turn') await nextTurn()
        else if (typeof step === 'number') consumers[step]?.asked.push(consumers[step].watch.next())
        else if ('old' in step) written.push(log.putWithoutTopics(step.old))
        else written.push(log.put(step.keys, step.size))
      }
      log.watches.onRing()
      for (const { prefix, watch, asked } of consumers) {
        const expected = written
          .map(({ revision, changes }) => ({ revision, changes: changes.filter(({ key }) => key.startsWith(prefix)) }))
          .filter(({ changes }) => changes.length > 0)
        while (asked.length <= expected.length) asked.push(watch.next())
        await asked[expected.length - 1]
        await nextTurn()
        await watch.stop()
        assert.deepEqual(
          (await Promise.all(asked)).flatMap((next) => (next.done === true ? [] : [next.value])),
          expected,
        )
      }
    }
    await fc.assert(fc.property(fc.array(step, { minLength: 20 }), fc.nat(150), play), { numRuns: 50 })
  })
})
