/** What the background tasks of topics, schedules, objects, contents and WebDAV read beside the state of other features. */
import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { z } from 'zod'
import { chunksOf } from '../../src/base/chunks.ts'
import { encode } from '../../src/base/codec/codec.ts'
import { ChecksumTable } from '../../src/http/dav/checksum-table.ts'
import { PropertyTable } from '../../src/http/dav/property-table.ts'
import { defineService } from '../../src/kernel/service.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { referencePrefix } from '../../src/core/contents/interface.ts'
import { defineTopic } from '../../src/coordination/topics/interface.ts'
import type { System } from '../../src/system/system.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { done } from '../conformance/run-store-bed.ts'
import { slow } from '../support/effort.ts'
import { readyJob } from './fixtures/ready-job.ts'

const weekMs = 7 * 86_400_000
const rowsOfEachKind = 200
const Orders = defineTopic('orders', z.number())
const Bell = defineService('bell', { set: {}, ring: {} }, { state: z.object({ rings: z.number().default(0) }) })

/** Each gives its tasks something to do, and asserts that they have done it. */
const uses: Record<string, (system: System, world: World) => Promise<void>> = {
  async topic(system, world) {
    await system.publish(Orders, 1)
    await skipWeek(world, 11_000)
    await system.publish(Orders, 2)
    await world.sleep(500)
    assert.equal(await countKeys(system, 'topic/log/'), 1)
  },
  async schedule(system, world) {
    await system.offerRun({ threads: 1 })
    const { tick } = system.import<{ tick: () => void }>('file:///tick.ts')
    // Its backlog is counted only while its last run is unfinished.
    const schedule = await system.schedule('/tick', '*/2 * * * * *', tick.with({ queue: '/ticks', delayMs: weekMs }))
    await world.sleep(7_000)
    assert.notEqual((await schedule.describe()).lastRun, undefined)
  },
  async object(system, world) {
    let hasRung = false
    await system.serve(Bell, {
      set: (_, { setAlarm }) => setAlarm('ring', 1_000),
      ring: () => void (hasRung = true),
    })
    const set = (key: string) => system.transaction(({ open }) => open(Bell, '/bell').set(), { key })
    await set('first')
    await skipWeek(world, 61_000)
    await set('second')
    await world.sleep(500)
    assert.deepEqual([hasRung, await countKeys(system, 'object/transaction/key/')], [true, 1])
  },
  async content(system, world) {
    await system.internals.contents.storeFile(new Uint8Array(100_000), 'gone')
    assert.equal(await countKeys(system, referencePrefix), 1)
    await skipWeek(world, 1)
    await system.internals.contents.upkeep()
    assert.equal(await countKeys(system, referencePrefix), 0)
  },
  async dav(system) {
    const { engine } = system.internals.member
    await engine.put('dav/properties/port/gone', encode([]))
    await engine.put('dav/checksums/digest', encode({ ownerKey: 'gone' }))
    await new PropertyTable(engine).sweep()
    await new ChecksumTable(system).sweep()
    assert.equal(await countKeys(system, 'dav/'), 0)
  },
}

for (const [feature, use] of Object.entries(uses))
  it(`the tasks for the keys "${feature}/" read no more beside other keys and runs`, slow, async (t) => {
    const rowsReadBeside = async (otherRows: number): Promise<number> => {
      let rows = 0
      await playOnHosts(
        (world) =>
          world.on('m1', async (system) => {
            const { engine } = system.internals.member
            await fillOthers(engine, feature, otherRows)
            countReads(t, engine, (count) => (rows += count))
            await use(system, world)
          }),
        { members: 1, hosts: 1, sites: 1, modules: { 'tick.ts': () => ({ tick: () => undefined }) } },
      )
      return rows
    }
    const few = await rowsReadBeside(1)
    const many = await rowsReadBeside(rowsOfEachKind)
    assert(few > 0 && many < few + rowsOfEachKind / 2, `The rows read grew from ${few} to ${many}.`)
  })

/** Moves the wall clock, and then lets the interval of a task pass. */
async function skipWeek(world: World, intervalMs: number): Promise<void> {
  world.inject({ kind: 'clock-offset', atMs: 0, member: 'm1', offsetMs: weekMs })
  await world.sleep(intervalMs)
}

async function countKeys(system: System, prefix: string): Promise<number> {
  return (await system.internals.member.engine.list(prefix)).entries.length
}

async function fillOthers(engine: Engine, feature: string, length: number): Promise<void> {
  const prefixes = ['topic/log/other/', 'schedule/backlog-run/other/', 'object/row/', 'dav/properties/other/'].filter(
    (prefix) => !prefix.startsWith(feature),
  )
  const delayed = { state: 'waiting', dueMs: Number.MAX_SAFE_INTEGER } as const
  const names = Array.from({ length }, (_, index) => String(index))
  for (const some of chunksOf(names, 4)) {
    const keys = prefixes.flatMap((prefix) => some.map((name) => prefix + name))
    const { succeeded } = await engine.transact({
      then: keys.map((key) => ({ kind: 'put', key, value: encode({}) })),
      runs: [done, delayed].flatMap((facts) =>
        some.map((name) => ({
          key: `${facts.state}-${name}`,
          ifVersion: 0,
          put: { ...readyJob, facts: { ...readyJob.facts, ...facts } },
        })),
      ),
    })
    assert(succeeded)
  }
}

/** Counts the reads of ranges, since only they can lead a task to rows that it does not know. */
function countReads(t: TestContext, engine: Engine, onRows: (count: number) => void): void {
  const counted =
    <Given extends unknown[], Result>(read: (...given: Given) => Promise<Result>, rowsOf: (result: Result) => number) =>
    async (...given: Given): Promise<Result> => {
      const result = await read(...given)
      onRows(rowsOf(result))
      return result
    }
  const { runs } = engine
  // On ordered keys, a worker loads the index of claims once, whichever features it uses.
  const list = counted(
    engine.list.bind(engine),
    ({ entries }) => entries.filter(({ key }) => !key.startsWith('runs/claims/')).length,
  )
  const find = counted(runs.find.bind(runs), ({ length }) => length)
  const count = counted(runs.count.bind(runs), (counts) => counts.reduce((sum, each) => sum + each.count, 0))
  t.mock.method(engine, 'list', list)
  t.mock.method(runs, 'find', find)
  t.mock.method(runs, 'count', count)
}
