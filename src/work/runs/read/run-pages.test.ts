/** Listing runs by state and function, in a simulated world. Most runs are written straight into the run store. */
import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { storeRows, writeRow } from '../../../../test/support/stored-runs.ts'
import { encode } from '../../../base/codec/codec.ts'
import type { Engine } from '../../../platform/engine.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../../system/system.ts'
import { type RunFilter, type RunState, runStates, type RunSummary } from '../../run-types.ts'
import { firstRow, retryOf } from '../state/run-transactions.ts'
import { failedRuns, listRuns, stuckRuns } from './inspect.ts'
import { existingRun, hasEnded, type RunRow, type StoredState } from '../state/rows.ts'
import { isInRange } from './run-pages.ts'
import { Deletion } from '../control/deletion.ts'

const value = encode([])
const job = { queue: 'q', group: 'a/"b', priority: 2, order: 0 } as const
const functionNames = ['f', 'f/"g', `${'long'.repeat(10)}1`, `${'long'.repeat(10)}2`]
const farMs = 8e12

interface Stage {
  readonly system: System
  readonly engine: Engine
}

/** No member takes runs, so the stored runs stay as they are. */
function play(test: (stage: Stage) => Promise<void>): Promise<void> {
  return playOnHosts((world) => world.on('m1', (system) => test({ system, engine: system.internals.member.engine })), {
    members: 1,
  })
}

function rowOf(kind: RunState, fields: Partial<RunRow> = {}, wakeAtMs?: number): RunRow {
  const states: Partial<Record<RunState, unknown>> = {
    ready: { kind, sinceMs: 0 },
    running: { kind, owner: 'elsewhere@1' },
    waiting: { kind, wakeAtMs, messages: [], children: 0 },
    stopped: { kind, atMs: 0, message: 'It does not fit.' },
  }
  const spec = { module: './a/"b.ts', functionName: 'f', input: value, startedAtMs: 0, retentionMs: Infinity }
  return { ...firstRow(spec), state: (states[kind] ?? { kind, atMs: 0, value }) as StoredState, ...fields }
}

function store(engine: Engine, prefix: string, length: number, row: RunRow): Promise<void> {
  const keys = Array.from({ length }, (_, at) => prefix + at)
  return storeRows(engine, keys, () => row)
}

async function keysOf(runs: AsyncIterable<RunSummary>): Promise<string[]> {
  return (await Array.fromAsync(runs)).map(({ key }) => key)
}

async function purged(engine: Engine, filter: RunFilter): Promise<number> {
  const deletion = new Deletion(engine)
  await deletion.deleteMatching(filter)
  return deletion.result.deleted
}

/** Returns a function that tells how many runs the store has found since its last call. */
function countFound({ mock }: TestContext, engine: Engine): () => Promise<number> {
  const find = mock.method(engine.runs, 'find').mock
  return async () => {
    const pages = await Promise.all(find.calls.map(async ({ result }) => (await result) ?? []))
    find.resetCalls()
    return pages.flat().length
  }
}

describe('a listing of runs', async () => {
  it('reads no run of another state, function, tag, queue or time', (context) =>
    play(async ({ system, engine }) => {
      await engine.put('queues/q', encode([1, { path: '/queues/mail' }]))
      await store(engine, 'done', 300, rowOf('done', { tags: ['t'] }))
      await store(engine, 'failed', 3, rowOf('failed'))
      await store(engine, 'tagged', 1, rowOf('failed', { tags: ['t'] }))
      await store(engine, 'other', 4, rowOf('done', { functionName: 'g' }))
      await store(engine, 'ready', 2, rowOf('ready', { job, functionName: 'g' }))
      await store(engine, 'waiting', 2, rowOf('waiting'))
      await store(engine, 'asleep', 3, rowOf('waiting', { startedAtMs: 5 }, farMs))
      const cases: [RunFilter, number][] = [
        [{ state: 'cancelled' }, 0],
        [{ state: 'failed' }, 4],
        [{ state: 'ready' }, 2],
        [{ state: 'waiting' }, 5],
        [{ state: 'done', functionName: 'f' }, 300],
        [{ state: 'done', functionName: 'g' }, 4],
        [{ functionName: 'g' }, 6],
        [{ tag: 't', state: 'failed' }, 1],
        [{ queue: '/queues/mail' }, 2],
        [{ sinceMs: 5 }, 3],
        [{ prefix: '\ud800' }, 0],
        [{ prefix: 'x'.repeat(5_000) }, 0],
      ]
      const found = countFound(context, engine)
      for (const [filter, count] of cases) {
        const keys = await keysOf(system.runs.list(filter))
        assert.deepEqual([keys.length, await found()], [count, count], JSON.stringify(filter))
      }
      assert.deepEqual([await purged(engine, { state: 'failed' }), await found()], [4, 4])
      assert.deepEqual([(await keysOf(system.internals.work.runs.listUnfinished())).length, await found()], [7, 7])
    }))

  it('has a run that has replaced one of another function with the same time', () =>
    play(async ({ engine }) => {
      for (const functionName of ['f', 'g']) await store(engine, 'k', 1, rowOf('waiting', { functionName }, farMs))
      assert.deepEqual(await keysOf(listRuns(engine, { functionName: 'g' })), ['k0'])
    }))

  const stored = fc.record({
    state: fc.constantFrom(...runStates),
    functionName: fc.constantFrom(...functionNames),
    form: fc.constantFrom('run', 'timed', 'job', 'retried', 'damaged'),
    stem: fc.constantFrom('a', 'a/', 'é', '\u{1F41F}', '\uFFFD'),
  })
  const samples = await fc.sample(fc.array(stored, { minLength: 60, maxLength: 80 }), { seed: 33, numRuns: 2 })
  for (const [seed, runs] of samples.entries())
    it(`gives what the scan gives, with the runs of sample ${seed}`, () =>
      play(async ({ engine }) => {
        for (const [at, { state, functionName, form, stem }] of runs.entries()) {
          const key = stem + at
          const row = rowOf(
            state,
            { functionName, ...(form === 'job' && { job }) },
            form === 'timed' ? farMs : undefined,
          )
          await storeRows(engine, [key], () => row)
          if (form === 'damaged' && !hasEnded(row.state)) await writeRow(engine, rowNameOf(key), Uint8Array.of(0xc1))
          if (form === 'retried' && state === 'failed')
            await engine.transact(retryOf(await existingRun(engine, key), 0))
        }
        const scanned = await Array.fromAsync(listRuns(engine, {}))
        assert.equal(scanned.length, runs.length)
        const middle = scanned[scanned.length >> 1]?.key
        for (const range of [{}, { prefix: 'a' }, { after: middle }]) {
          const inRange = scanned.filter(({ key }) => isInRange(range, key))
          for (const state of [undefined, ...runStates])
            for (const functionName of [undefined, '', ...functionNames]) {
              const filter = { ...range, state, functionName }
              const expected = inRange.filter(
                (run) => (state ?? run.state) === run.state && (functionName ?? run.functionName) === run.functionName,
              )
              assert.deepEqual(await Array.fromAsync(listRuns(engine, filter)), expected, JSON.stringify(filter))
            }
        }
        assert.equal(await purged(engine, { state: 'done' }), scanned.filter(({ state }) => state === 'done').length)
      }))
})

describe('a survey of runs', () => {
  it('finds a stuck run behind the backlog of another module, and reads only a part of that', (context) =>
    play(async ({ engine }) => {
      await store(engine, 'backlog', 800, rowOf('ready', { job }))
      await store(engine, 'stuck', 2, rowOf('ready', { job, module: 'lost', state: { kind: 'ready', sinceMs: 1 } }))
      const found = countFound(context, engine)
      const stuck = await stuckRuns(engine, farMs, ({ module }) => (module === 'lost' ? 'No worker.' : undefined))
      assert.deepEqual(stuck, [
        { functionName: 'f', count: 2, isCut: false, sinceMs: 1, key: 'stuck1', cause: 'No worker.' },
      ])
      assert.ok((await found()) < 400)
    }))

  it('counts more failed runs than it reads, and no awaited child', (context) =>
    play(async ({ engine }) => {
      await store(engine, 'old', 1, rowOf('failed'))
      await store(engine, 'new', 400, rowOf('failed', { state: { kind: 'failed', atMs: 5, value } }))
      await store(engine, 'old0/', 2, rowOf('failed', { functionName: 'g', parent: { key: 'old0', awaits: true } }))
      const found = countFound(context, engine)
      const failed = (await failedRuns(engine)).map(({ count, isCut, sinceMs }) => ({ count, isCut, sinceMs }))
      assert.deepEqual(failed, [{ count: 401, isCut: false, sinceMs: 0 }])
      assert.ok((await found()) < 300)
    }))
})

describe('the filter of runs', () => {
  const ended = (atMs: number, fields: Partial<RunRow> = {}): RunRow =>
    rowOf('done', { state: { kind: 'done', atMs, value }, retentionMs: farMs, ...fields })

  it('selects the same runs in a listing and in a search', () =>
    play(async ({ system, engine }) => {
      await engine.put('queues/q', encode([1, { path: '/queues/mail' }]))
      const rows = {
        a: ended(10, { input: encode([{ to: ['Ana@example.com'], id: 4711, password: 'hunter2', iban: 'ES91' }]) }),
        b: ended(20, { job, versions: ['v1+abc'], tags: ['shop:north'] }),
        c: ended(30, {
          state: { kind: 'failed', atMs: 30, value: encode(new Error('Bank down, token=abc')) },
          versions: ['v10'],
        }),
        d: rowOf('waiting', {
          startedAtMs: 40,
          state: { kind: 'waiting', wakeAtMs: undefined, messages: ['paid'], children: 0 },
        }),
      }
      for (const [key, row] of Object.entries(rows)) await storeRows(engine, [key], () => row)
      const cases: [RunFilter, string][] = [
        [{}, 'abcd'],
        [{ text: 'ana@EX' }, 'a'],
        [{ text: '4711' }, 'a'],
        [{ text: 'north' }, 'b'],
        [{ text: 'hunter' }, ''],
        [{ text: 'hunter', redact: false }, 'a'],
        [{ text: 'ES91', redact: ['iban'] }, ''],
        [{ queue: '/queues/mail' }, 'b'],
        [{ release: 'v1' }, 'b'],
        [{ sinceMs: 20, untilMs: 40 }, 'bc'],
        [{ sinceMs: 21 }, 'cd'],
        [{ error: 'bank' }, 'c'],
        [{ error: 'abc' }, ''],
        [{ awaits: 'paid' }, 'd'],
      ]
      for (const [filter, keys] of cases) {
        assert.equal((await keysOf(system.runs.list(filter))).join(''), keys, JSON.stringify(filter))
        const found = (await Array.fromAsync(system.runs.search(filter))).flatMap(({ runs }) => runs)
        assert.equal(
          found
            .map(({ key }) => key)
            .reverse()
            .join(''),
          keys,
          JSON.stringify(filter),
        )
      }
      await assert.rejects(keysOf(system.runs.list({ queue: '/queues/other' })), { code: 'name-unknown' })
      for (const search of [{ text: '' }, { sinceMs: Number.NaN }, { cursor: 'a' }, { limit: 0 }])
        await assert.rejects(Array.fromAsync(system.runs.search(search)), { code: 'option-invalid' })
    }))

  it('refuses a cursor of another form, and says to start again', () =>
    play(async ({ system }) => {
      const refusal = { code: 'option-invalid', message: /start the search again/ }
      for (const cursor of ['all/9007199254740971/b', 'all%2F9007199254740971%2Fb,20/c', '20/\ud800'])
        await assert.rejects(Array.fromAsync(system.runs.search({ cursor })), refusal)
    }))

  it('continues a search at its cursor, also within one millisecond', () =>
    play(async ({ system, engine }) => {
      for (let at = 1; at <= 20; at++) await store(engine, `at-${at}-`, at === 7 ? 150 : 9, ended(at ** 5))
      await store(engine, 'ready', 40, rowOf('ready', { startedAtMs: 1e9 }))
      const found: RunSummary[] = []
      let cursor: string | undefined
      do
        for await (const page of system.runs.search({ cursor, limit: 33 })) {
          assert.ok(page.scanned < 300, 'it stops early')
          found.push(...page.runs)
          cursor = page.cursor
        }
      while (cursor !== undefined)
      assert.deepEqual(found.map(({ key }) => key).sort(), await keysOf(system.runs.list()))
      const times = found.map(({ endedAtMs, startedAtMs }) => endedAtMs ?? startedAtMs)
      assert.deepEqual(
        times,
        times.toSorted((left, right) => right - left),
      )
    }))
})
