/** Reads of runs, parts, settings and endings, and the removal of expired runs. Filters are left to the model. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Ending, PartRange, QueueLimits, RunStore } from '../../src/platform/run-store.ts'
import { bytes } from './engine-assertions.ts'
import { assertSame, done, hourMs, keysOf, type RunBed } from './run-store-bed.ts'

export function describeReads(bed: RunBed): void {
  const names = ['bell', 'inbox/1', 'journal/00000000', 'journal/00000001', 'journal/output', 'sent/']
  const parts = names.map((name) => ({ name, value: bytes(name) }))

  describe('reads', () => {
    it('any number of runs is read in the order of the given keys', async () => {
      await bed.start({ a: {}, b: {} })
      const absent = Array.from({ length: 300 }, (_, index) => `absent-${index}`)
      assert.deepEqual(keysOf(await bed.store.read(['b', ...absent, 'a'])), ['b', 'a'])
      assert.deepEqual(await bed.store.read([]), [])
    })

    it('parts are read by name, or by prefix in pages', async () => {
      await bed.write({ ...bed.creation('a'), parts }, { ...bed.creation('a/journal'), parts })
      const read = async (range: PartRange): Promise<string[]> =>
        (await bed.store.parts('a', range)).map(({ name }) => name)
      assert.deepEqual(await read({ names: ['sent/', 'absent', 'bell'] }), ['bell', 'sent/'])
      assert.deepEqual(await read({ prefix: 'journal/', partsMax: 2 }), names.slice(2, 4))
      assert.deepEqual(await read({ prefix: 'journal/', after: names[3], partsMax: 2 }), ['journal/output'])
      assert.deepEqual(await read({ prefix: '', partsMax: 100 }), names)
      assert.deepEqual(await bed.store.parts('absent', { names }), [])
    })

    it('a scan returns every part once', async () => {
      const keys = ['a', 'a/1', 'b\0']
      await bed.write(...keys.map((key) => ({ ...bed.creation(key), parts })), bed.creation('a-without'))
      const seen: string[] = []
      let page = await bed.store.allParts(undefined, 4)
      while (page.length > 0 && seen.length < 100) {
        assert(page.length <= 4)
        for (const { name, value } of page) assertSame(value, bytes(name))
        seen.push(...page.map(({ key, name }) => `${key} ${name}`))
        page = await bed.store.allParts(page.at(-1), 4)
      }
      assert.deepEqual(seen.sort(), keys.flatMap((key) => names.map((name) => `${key} ${name}`)).sort())
    })

    it('a waiting run becomes ready by time alone, and keeps its version', async () => {
      const dueMs = bed.nowMs() + 30
      const version = await bed.write(bed.creation('a', { state: 'waiting', dueMs }))
      await bed.start({ b: { state: 'waiting', dueMs: dueMs + hourMs } })
      await bed.sleep(40)
      const ready = await bed.store.find({ states: ['ready'] }, { by: 'key', runsMax: 10 })
      assert.deepEqual([keysOf(ready), ready[0]?.facts.state, ready[0]?.version], [['a'], 'ready', version])
      assertSame(await bed.store.count({ states: ['waiting'] }, []), [{ count: 1, firstDueMs: dueMs + hourMs }])
    })

    it('a count stops at its bound', async () => {
      assert.deepEqual(await bed.store.count({}, []), [])
      await bed.start({ a: {}, b: {}, c: done, d: done })
      const counts = await bed.store.count({}, ['state'], 3)
      assert.deepEqual(new Set(counts.map(({ count }) => count)), new Set([1, 2]))
    })

    it('expired runs are removed with their parts, unless they have a flag', async () => {
      const expired = { ...done, expiresMs: bed.pastMs }
      await bed.write(...['a', 'b', 'c'].map((key) => ({ ...bed.creation(key, expired), parts })))
      await bed.start({
        flagged: { ...done, expiresMs: bed.pastMs - 1, flag: 'triggered' },
        kept: done,
        later: { ...done, expiresMs: bed.pastMs + 0.5 },
      })
      for (const removed of [2, 1, 0]) assert.equal(await bed.store.removeExpired(bed.pastMs, 2), removed)
      assert.deepEqual(keysOf(await bed.store.find({}, { by: 'key', runsMax: 10 })), ['flagged', 'kept', 'later'])
      assert.deepEqual(await bed.store.allParts(undefined, 10), [])
    })

    it('a queue is changed only if the conditions hold', async () => {
      const stale = await bed.other.put('fence', bytes('first'))
      const current = await bed.other.put('fence', bytes('second'))
      const changes = [
        { kind: 'pause', untilMs: Infinity },
        { kind: 'limit-group', group: 'ann', limits: { concurrency: 1 } },
        { kind: 'forget' },
      ] as const
      for (const change of changes) {
        const changeAt = (equals: typeof stale): Promise<boolean> =>
          bed.store.changeQueue(bed.queue, change, [{ kind: 'revision', key: 'fence', equals }])
        const before = await bed.other.runs.queues([bed.queue])
        assert.equal(await changeAt(stale), false)
        assert.deepEqual(await bed.other.runs.queues([bed.queue]), before)
        assert.equal(await changeAt(current), true)
        assert.notDeepEqual(await bed.other.runs.queues([bed.queue]), before)
      }
    })

    it('a count tells exempt runs from the others', async () => {
      await bed.start({ a: {}, b: {}, c: { isExempt: true }, d: done })
      const counts = await bed.store.count({ queue: bed.queue }, ['isExempt'])
      assert.deepEqual(
        new Map(counts.map(({ isExempt, count }) => [isExempt, count])),
        new Map([
          [undefined, 3],
          [true, 1],
        ]),
      )
    })

    it('a change of only some limits sets or removes those, and leaves the others', async () => {
      const [rate, other] = [
        { calls: 2, perMs: 3 },
        { calls: 4, perMs: 5 },
      ]
      const before = { concurrency: 1, perGroup: 1, rate, ratePerGroup: rate, keepSlot: true }
      for (const name of ['concurrency', 'perGroup', 'rate', 'ratePerGroup', 'keepSlot'] as const)
        for (const limits of [{}, { concurrency: 2, perGroup: 3, rate: other, ratePerGroup: other }] as QueueLimits[]) {
          await bed.limit(before)
          await bed.store.changeQueue(bed.queue, { kind: 'limit', limits, only: [name] })
          assertSame(await bed.other.runs.queues([bed.queue]), [
            { limits: { ...before, [name]: limits[name] }, groupLimits: [] },
          ])
        }
    })

    it('a forgotten queue has no settings, and keeps its runs', async () => {
      await bed.start({ a: { group: 'ann' }, b: { group: 'ann' } })
      await bed.limit({ concurrency: 1 })
      await bed.store.changeQueue(bed.queue, { kind: 'limit-group', group: 'ann', limits: { concurrency: 1 } })
      await bed.store.changeQueue(bed.queue, { kind: 'pause', untilMs: Infinity })
      const none = { limits: {}, groupLimits: [] }
      assertSame(await bed.other.runs.queues(['unknown', bed.queue]), [
        none,
        { limits: { concurrency: 1 }, groupLimits: [{ group: 'ann', concurrency: 1 }], pausedUntilMs: Infinity },
      ])
      await bed.store.changeQueue(bed.queue, { kind: 'forget' })
      assertSame(await bed.other.runs.queues([bed.queue]), [none])
      assert.deepEqual(await bed.claim(), ['a', 'b'])
    })

    it('endings are the changes to another finished state, in the order of their commits', async () => {
      await bed.start({ early: {}, a: {}, b: {}, elsewhere: { queue: 'elsewhere' } })
      await bed.change('early', done)
      const { endings: none, cursor } = await bed.other.runs.endings(bed.queue)
      assert.deepEqual(none, [])
      const atMs = bed.pastMs + 0.5
      await bed.change('b', { ...done, state: 'failed', atMs })
      await bed.change('b', { tags: ['the same state'] })
      await bed.change('elsewhere', done)
      await bed.change('a', { ...done, state: 'stopped' })
      await bed.change('a', { state: 'cancelled', atMs })
      await bed.change('b', { state: 'ready', dueMs: atMs })
      await bed.write({ key: 'b', ifVersion: await bed.change('b', done), removes: true })
      const endings = await endingsAfter(bed.store, bed.queue, cursor)
      const stoppedMs = endings[1]?.atMs ?? 0
      assert(stoppedMs > bed.pastMs + hourMs / 2)
      assertSame(endings, [
        { key: 'b', state: 'failed', atMs },
        { key: 'a', state: 'stopped', atMs: stoppedMs },
        { key: 'a', state: 'cancelled', atMs },
        { key: 'b', state: 'done', atMs },
      ])
      assertSame(await endingsAfter(bed.other.runs, bed.queue, cursor), endings)
    })
  })
}

async function endingsAfter(store: RunStore, queue: string, after: number): Promise<readonly Ending[]> {
  const { endings, cursor } = await store.endings(queue, after)
  if (endings.length === 0) return []
  assert.notEqual(cursor, after)
  return [...endings, ...(await endingsAfter(store, queue, cursor))]
}
