/** Tuple spaces in a simulated world. The scenario `tuples` adds the faults. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { signalSource } from '../../base/signal.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import { borrowed } from '../../system/lent-system.ts'
import type { System } from '../../system/system.ts'

const path = '/spaces/test'
const Item = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('task'), n: z.number(), lane: z.string().default('a') }),
  z.object({ kind: z.literal('result'), n: z.number(), text: z.string() }),
])
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

function inMember(work: (system: System) => Promise<void>): Promise<void> {
  return playOnHosts((world) => world.on('m1', work), { members: 1, hosts: 1, sites: 1 })
}

test('a pattern finds the oldest tuple with its fields, and a taken tuple is hidden until it is released', () =>
  inMember(async (system) => {
    const space = system.tuples(path, Item)
    for (const n of range(3)) await space.out({ kind: 'task', n })
    assert.deepEqual(await space.rd({ kind: 'task', n: 1 }), { kind: 'task', n: 1, lane: 'a' })
    assert.equal(await space.tryIn({ kind: 'result' }), undefined)
    const first = await space.in({ kind: 'task' })
    assert.equal(first.tuple.lane, 'a')
    assert.equal((await space.tryRd({}))?.n, 1)
    await first.release()
    await assert.rejects(first.done(), { code: 'lease-lost', executed: 'no' })
    await (await space.in({ n: 0 })).done({ kind: 'result', n: 0, text: 'zero' })
    assert.equal((await space.rd({ kind: 'result' })).text, 'zero')
    assert.equal(await space.tryRd({ kind: 'task', n: 0 }), undefined)
  }))

test('arrays match by position, values by type, and tuples that do not fit the schema not at all', () =>
  inMember(async (system) => {
    const pairs = system.tuples(path, z.tuple([z.string(), z.union([z.string(), z.number()])]))
    await pairs.out(['one', '1'])
    await pairs.out(['uno', 1])
    assert.deepEqual(await pairs.tryRd([undefined, 1]), ['uno', 1])
    assert.deepEqual(await system.tuples(path, z.tuple([z.string(), z.number()])).tryRd([]), ['uno', 1])
  }))

test('waiting workers get one tuple each, and a wait ends with its time or its signal', () =>
  playOnHosts(async (world) => {
    const waits = range(12).map((at) => world.on(`m${(at % 3) + 1}`, (each) => each.tuples(path, Item).in({})))
    await world.sleep(1_000)
    const startMs = world.nowMs
    await world.on('m4', async (system) => {
      const space = system.tuples(path, Item)
      for (const n of range(12)) await space.out({ kind: 'task', n })
      const taken = (await Promise.all(waits)).map(({ tuple }) => tuple.n)
      assert.deepEqual(new Set(taken), new Set(range(12)))
      assert.ok(world.nowMs - startMs < 10_000, 'the watch woke them')
    })
    await world.on('m4', async (system) => {
      const space = system.tuples(path, Item)
      await assert.rejects(space.in({}, { timeoutMs: 500 }), { code: 'timed-out', executed: 'no' })
      const stopper = signalSource()
      system.clock.after(500, () => stopper.abort())
      await assert.rejects(space.rd({}, { signal: stopper.signal }), { code: 'cancelled' })
    })
  }))

test('a match reads a few pages of the index, and no other tuple', () =>
  inMember(async (system) => {
    const space = system.tuples(path, Item)
    await Promise.all(range(600).map((n) => space.out({ kind: 'task', n, lane: n % 2 === 0 ? 'even' : 'odd' })))
    const { engine } = system.internals.member
    const list = engine.list.bind(engine)
    let rows = 0
    engine.list = async (...given) => {
      const listing = await list(...given)
      if (given[0].startsWith('tuple/')) rows += listing.entries.length
      return listing
    }
    assert.equal((await space.tryRd({ kind: 'task', lane: 'odd', n: 501 }))?.n, 501)
    assert.equal(await space.tryRd({ lane: 'even', n: 501 }), undefined)
    assert.ok(rows > 0 && rows < 220, `${rows} rows were read`)
  }))

test('bad tuples and patterns are refused, and so are uses without their right', () =>
  inMember(async (system) => {
    const space = system.tuples(path, z.record(z.string(), z.unknown()))
    const wide = Object.fromEntries(range(17).map((n) => [`field${n}`, n]))
    await assert.rejects(space.out(1 as never), { code: 'input-refused' })
    await assert.rejects(space.out(wide), { code: 'too-large', executed: 'no' })
    await assert.rejects(space.out({ text: 'x'.repeat(70_000) }), { code: 'too-large' })
    await assert.rejects(space.rd({ nested: {} } as never), { code: 'option-invalid' })
    await assert.rejects(space.rd(undefined as never), { code: 'option-invalid' })
    assert.throws(() => system.tuples(path, undefined as never), { code: 'option-invalid' })
    await space.out({ kind: 'task', n: 1 })
    const { capability } = await system.directory.lookup(path)
    const reader = system.tuples(capability.restrict({ rights: 'read' }), Item)
    assert.equal((await reader.rd({})).n, 1)
    await assert.rejects(reader.in({}), { code: 'right-missing' })
    await assert.rejects(reader.out({ kind: 'task', n: 2 }), { code: 'right-missing' })
    await system.standard(capability).destroy()
    await assert.rejects(space.out({}), { code: 'object-unknown' })
    assert.deepEqual((await system.internals.member.engine.list('tuple/')).entries, [])
  }))

test('disposing of a tuple waits for its done, and returns it only if that fails', () =>
  inMember(async (system) => {
    const space = system.tuples(path, Item)
    await space.out({ kind: 'task', n: 1 })
    const refused = await space.in({})
    await Promise.all([assert.rejects(refused.done({} as never), { code: 'input-refused' }), refused.release()])
    const task = await space.in({})
    await Promise.all([task.done({ kind: 'result', n: 1, text: 'one' }), task[Symbol.asyncDispose]()])
    assert.equal((await space.rd({ n: 1 })).kind, 'result')
    await assert.rejects(task.done(), { code: 'lease-lost', message: /called before/ })
  }))

test('destroying a space ends the waits of other members at once', () =>
  playOnHosts(async (world) => {
    const waiting = world.on('m1', (system) =>
      assert.rejects(system.tuples(path, Item).in({}, { timeoutMs: 10_000 }), { code: 'object-unknown' }),
    )
    await world.sleep(1_000)
    await world.on('m2', (system) => system.standard(path).destroy())
    await waiting
  }))

test("closing a job's system returns its tuples", () =>
  inMember(async (system) => {
    const job = borrowed(system)
    await job.tuples(path, Item).out({ kind: 'task', n: 1 })
    await job.tuples(path, Item).in({})
    await job.close()
    assert.equal((await system.tuples(path, Item).tryRd({}))?.n, 1)
  }))

test('a tuple that keeps failing backs off, is set aside, and can be retried or cancelled', () =>
  inMember(async (system) => {
    const space = system.tuples(path, Item)
    await space.out({ kind: 'task', n: 0 })
    const startMs = system.clock.now()
    for (const _ of range(5)) await (await space.in({}, { attempts: 6 }))[Symbol.asyncDispose]()
    assert.equal(await space.tryIn({}), undefined)
    assert.equal((await space.tryRd({}))?.n, 0)
    await (await space.in({}, { attempts: 6 })).fail(new Error('cut off'))
    assert.equal(Math.floor((system.clock.now() - startMs) / 3_000), 1, 'the pauses are 200, 400, 800 and 1,600 ms')
    assert.deepEqual(await space.describe(), { waiting: 0, taken: 0, failed: 1 })
    const [failed] = await Array.fromAsync(space.failed())
    assert.ok(failed)
    assert.partialDeepStrictEqual(failed, { tuple: { n: 0 }, attempts: 6, reason: 'cut off' })
    const reader = system.tuples((await system.directory.lookup(path)).capability.restrict({ rights: 'read' }), Item)
    await assert.rejects(reader.retry('all'), { code: 'right-missing' })
    await assert.rejects(space.in({}, { attempts: 0 }), { code: 'option-invalid' })
    assert.deepEqual([await space.cancel(failed.id.slice(0, -1)), await space.retry(failed.id)], [0, 1])
    for (const n of range(40)) await space.out({ kind: 'task', n })
    for (const _ of range(41)) await (await space.in({}, { attempts: 1 })).fail()
    assert.equal(await space.cancel('all'), 41)
    assert.deepEqual((await system.internals.member.engine.list('tuple/')).entries, [])
  }))

test('a released tuple uses no attempt, and does not starve the others', () =>
  inMember(async (system) => {
    const space = system.tuples(path, Item)
    for (const n of range(2)) await space.out({ kind: 'task', n })
    const order: unknown[] = []
    for (const _ of range(7)) {
      await using task = await space.tryIn({}, { attempts: 1 })
      order.push(task?.tuple.n)
      await system.sleep(5)
      await task?.release()
    }
    assert.deepEqual(order, [0, 0, 1, 1, 0, 1, 0])
  }))

test('borrowed tuples return at once and in turn, and occasional failures do not add up', () =>
  inMember(async (system) => {
    const space = system.tuples(path, Item)
    for (const n of range(2)) await space.out({ kind: 'task', n })
    for (const round of range(90)) {
      await using seat = await space.tryIn({})
      assert.equal(seat?.tuple.n, round < 4 ? Math.floor(round / 2) : round % 2)
      await system.sleep(5)
      if (round % 4 === 0) await seat.fail()
    }
    assert.deepEqual(await space.describe(), { waiting: 2, taken: 0, failed: 0 })
  }))

test('a tuple that kills its workers is set aside', () =>
  playOnHosts(async (world) => {
    await world.on('m1', (system) => system.tuples(path, Item).out({ kind: 'task', n: 0 }))
    for (const name of ['m2', 'm3']) {
      await world.on(name, (system) => system.tuples(path, Item).in({}, { attempts: 2 }))
      world.crash(name)
    }
    await world.on('m1', async (system) => {
      await assert.rejects(system.tuples(path, Item).in({}, { timeoutMs: 15_000 }), { code: 'timed-out' })
      assert.equal(await system.standard(path).info(), 'space of 1 tuple: 0 waiting, 0 taken, 1 failed')
    })
  }))

test('out and done refuse a tuple that its schema would convert again', () =>
  inMember(async (system) => {
    const inPlace = (list: unknown): unknown => Object.assign(list as number[], [Number((list as number[])[0]) * 100])
    const fields: [z.ZodType, unknown][] = [
      [z.number().transform((euros) => euros * 100), 5],
      [z.number().transform(async (euros) => Math.min(euros * 100, 10_000)), 5],
      [
        z
          .number()
          .transform((euros) => euros * 100)
          .default(5),
        undefined,
      ],
      [z.boolean().transform((value) => !value), true],
      [z.date().transform((date) => new Date(date.getTime() + 1)), new Date(0)],
      [z.unknown().transform(inPlace), [5]],
      [z.object({ euros: z.number().default(0) }).transform(({ euros }) => ({ cents: euros * 100 })), { euros: 5 }],
    ]
    await system.tuples(path, Item).out({ kind: 'task', n: 1 })
    for (const [field, value] of fields) {
      const space = system.tuples(path, z.union([Item, z.object({ value: field })]))
      const refusal = { code: 'input-refused', executed: 'no', message: /changes its own output/ }
      await assert.rejects(space.out({ value }), refusal)
      await using task = await space.in({})
      await assert.rejects(task.done({ value }), refusal)
    }
    assert.equal((await system.tuples(path, Item).describe()).waiting, 1)
  }))

test('a schema may normalise a tuple and fill in defaults', () =>
  inMember(async (system) => {
    let drawn = 0
    const lower = z.string().toLowerCase()
    const schema = z.object({
      name: lower,
      language: lower.default('ES'),
      at: z.coerce.date(),
      id: z.number().default(() => ++drawn),
    })
    const space = system.tuples(path, schema)
    await space.out({ name: 'Ana', at: 5 })
    assert.deepEqual(await space.rd({ language: 'es' }), { name: 'ana', language: 'es', at: new Date(5), id: drawn })
  }))
