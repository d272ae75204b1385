/** The stored history on a real engine, with samples whose times the tests choose. */
import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { openSqliteEngine } from '../../../../src/engines/sqlite/sqlite-engine.ts'
import type { Engine, Operation } from '../../../../src/platform/engine.ts'
import {
  expireSamples,
  historyKeptMs,
  HistoryWriter,
  readLoads,
  readSeries,
} from '../../../../src/core/members/metrics/sample-history.ts'
import type { Load } from '../../../../src/core/members/metrics/load.ts'
import { markPrefix, putMark } from '../../../../src/core/members/history-rows.ts'
import { expireMarks, marksKeptMax, readMarks } from '../../../../src/core/members/metrics/history-annotations.ts'
import { percentileMs, totalOf, type Usage } from '../../../../src/core/members/metrics/member-usage.ts'
import { isThorough, slow } from '../../../support/effort.ts'
import { temporaryFolder } from '../../../support/temporary-folder.ts'

const [stepMs, minuteMs, hourMs] = [10_000, 60_000, 3_600_000]
const startMs = Date.UTC(2030, 0, 1)
const latency = [0, 900, 40_000, 30_000, 9_000, 3_000, 900, 300, 90, 30, 9, 3, 2, 1, 1, 1]
const busy: Usage = {
  ...{ sampledMs: stepMs, cpuMs: 7_000, residentBytes: 2 ** 28 },
  work: { calls: 84_237, errors: 300, engineWrites: 9_000, loopDelayMs: 80, latency },
}

async function open(context: TestContext): Promise<{ engine: Engine; folder: string }> {
  const folder = temporaryFolder()
  const engine = await openSqliteEngine({ folder: folder.path })
  context.after(() => engine.close().finally(() => folder[Symbol.dispose]()))
  return { engine, folder: folder.path }
}

/** Acts as one sampler from `fromMs` to `toMs` after the start. */
async function fill(engine: Engine, memberCount: number, fromMs: number, toMs: number): Promise<void> {
  const writer = await HistoryWriter.resume(engine)
  const members = new Map(Array.from({ length: memberCount }, (_, index) => [`host-${index}.m1`, busy]))
  const total = totalOf(stepMs, [...members])
  const flow = { arrived: 5_000, served: 5_000, busyMs: 70_000, tookMs: 70_000 }
  const flows = new Map(Array.from({ length: memberCount }, (_, index) => [`/queues/q-${index}`, flow]))
  const load: Load = { sampledMs: stepMs, done: 9_000, failed: 3, readyJobs: 500, flowsMs: stepMs, flows }
  const writes: Operation[] = []
  for (let atMs = startMs + fromMs; atMs < startMs + toMs; atMs += stepMs) {
    writes.push(...writer.add({ atMs, total, members, load }))
    if (writes.length > 110) await engine.transact({ then: writes.splice(0) })
    if (atMs % (6 * hourMs) === 0) await expireSamples(engine, atMs)
  }
  await engine.transact({ then: writes })
}

test('every range has each call once, whenever samplers took over', async (context) => {
  const { engine } = await open(context)
  const takeOvers = [0, 70_000, 9 * minuteMs, 10 * minuteMs, 10 * minuteMs + stepMs, 11 * minuteMs + stepMs, 1_550_000]
  for (const [index, toMs] of takeOvers.entries()) await fill(engine, 2, takeOvers[index - 1] ?? 0, toMs)
  for (const [rangeMs, expectedStepMs] of [
    [hourMs, stepMs],
    [6 * hourMs, minuteMs],
    [historyKeptMs, 10 * minuteMs],
  ] as const)
    for (const member of [undefined, 'host-1.m1']) {
      const series = await readSeries(engine, startMs + 1_550_000, rangeMs, member)
      assert.equal(series.stepMs, expectedStepMs)
      const calls = series.points.reduce((sum, [, { work }]) => sum + (work?.calls ?? 0), 0)
      assert.equal(calls, 155 * 84_237 * (member === undefined ? 2 : 1))
      const loads = await readLoads(engine, startMs + 1_550_000, rangeMs, true)
      const served = loads.points.reduce((sum, [, { flows }]) => sum + (flows.get('/queues/q-1')?.served ?? 0), 0)
      assert.deepEqual([loads.stepMs, served], [expectedStepMs, 155 * 5_000])
      const stored = percentileMs(series.points[0]?.[1].work?.latency ?? [], 0.99) ?? 0
      assert.ok(Math.abs(stored / (percentileMs(latency, 0.99) ?? 0) - 1) < 0.1)
    }
})

test('the more members a system has, the coarser is the history of each, but not the total', slow, async (context) => {
  for (const [memberCount, expectedStepMs] of [
    [10, stepMs],
    [40, minuteMs],
    [200, 10 * minuteMs],
  ] as const) {
    const { engine } = await open(context)
    await fill(engine, memberCount, 0, 30 * minuteMs)
    const read = (member?: string): ReturnType<typeof readSeries> =>
      readSeries(engine, startMs + 30 * minuteMs, hourMs, member)
    assert.equal((await read(`host-${memberCount - 1}.m1`)).stepMs, expectedStepMs)
    assert.equal((await read()).points.length, 180)
  }
})

test('the more queues are busy, the longer are the steps that have their flows', slow, async (context) => {
  for (const [queueCount, expectedStepMs] of [
    [10, stepMs],
    [35, minuteMs],
    [200, 10 * minuteMs],
  ] as const) {
    const { engine } = await open(context)
    await fill(engine, queueCount, 0, 12 * minuteMs)
    const series = await readLoads(engine, startMs + 12 * minuteMs, hourMs, true)
    assert.deepEqual([series.stepMs, series.points[0]?.[1].flows.size], [expectedStepMs, queueCount])
    assert.equal((await readLoads(engine, startMs + 12 * minuteMs, hourMs)).points.length, 72)
  }
})

test('loads expire also if the other rows of their steps are gone', async (context) => {
  const { engine } = await open(context)
  await fill(engine, 1, 0, minuteMs)
  for (const { key } of (await engine.list('metrics/total/')).entries) await engine.delete(key)
  await expireSamples(engine, startMs + 2 * hourMs)
  assert.deepEqual((await engine.list('metrics/load/')).entries, [])
})

test('damaged rows are skipped', async (context) => {
  const { engine } = await open(context)
  await fill(engine, 1, 0, minuteMs)
  for (const part of ['total', 'detail', 'load']) {
    const { entries } = await engine.list(`metrics/${part}/`, { entriesMax: 2 })
    for (const [index, { key }] of entries.entries()) await engine.put(key, Uint8Array.of(0x91 - index))
  }
  await engine.put(`${markPrefix}0`, Uint8Array.of(0xc1))
  await fill(engine, 1, minuteMs, 2 * minuteMs)
  for (const member of [undefined, 'host-0.m1'])
    assert.equal((await readSeries(engine, startMs + 2 * minuteMs, hourMs, member)).points.length, 10)
  assert.equal((await readLoads(engine, startMs + 2 * minuteMs, hourMs)).points.length, 10)
  assert.deepEqual(await readMarks(engine), [])
})

test('marks are read from the newest, and expire by number and by age', async (context) => {
  const { engine } = await open(context)
  await Promise.all(
    Array.from({ length: marksKeptMax + 200 }, (_, atMs) =>
      engine.transact({ then: [putMark({ kind: 'died', atMs, member: 'm1', host: 'a' }, 'm1#1')] }),
    ),
  )
  const times = async (sinceMs = 0): Promise<readonly number[]> =>
    (await readMarks(engine, { sinceMs, entriesMax: 2 * marksKeptMax })).map(({ atMs }) => atMs)
  assert.deepEqual(await times(marksKeptMax + 198), [marksKeptMax + 199, marksKeptMax + 198])
  await expireMarks(engine, 0)
  assert.equal((await times()).at(-1), 200)
  await expireMarks(engine, 1_000)
  assert.equal((await times()).at(-1), 1_000)
})

// `HISTORY_MEMBERS=200` measures another size. With 10, each tier has its detail, which takes the most room.
test('eight days of busy members leave a week of history, in a state folder under 50 MB', slow, async (context) => {
  const { engine, folder } = await open(context)
  const endMs = 8 * 24 * hourMs
  await fill(engine, Number(process.env['HISTORY_MEMBERS'] ?? (isThorough ? 10 : 2)), 0, endMs)
  await expireSamples(engine, startMs + endMs)
  const { points } = await readSeries(engine, startMs + endMs, endMs, 'host-0.m1')
  assert.ok(Math.abs(points.length - 7 * 24 * 6) <= 1, `${points.length}`)
  const files = readdirSync(folder).filter((name) => name.includes('.db'))
  const megabytes = files.reduce((sum, name) => sum + statSync(join(folder, name)).size, 0) / 1e6
  context.diagnostic(`${megabytes.toFixed(1)} MB`)
  assert.ok(megabytes < 50)
})
