/** Stored states under the schemas of other releases. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { z } from 'zod'
import { encode } from '../../base/codec/codec.ts'
import { defineService, type ObjectOptions, type ObjectService } from '../../kernel/service.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../system/system.ts'
import { examineState } from './inspect.ts'
import type { ObjectRow } from './rows.ts'
import { copyOfState } from './object-state.ts'
import { encodeKeeping, openState, unknownNamesOf } from './stored-state.ts'

type Migrations = NonNullable<ObjectOptions['migrations']>

const count = z.number().default(0)
const item = z.object({ id: z.number() })
const serviceOf = (state: StandardSchemaV1, migrations: Migrations = []): ObjectService =>
  defineService('box', {}, { state, migrations })
const rowOf = (value: unknown, more: Partial<ObjectRow> = {}): ObjectRow => ({
  ...{ service: 'box', path: '/box', version: 0, count: 1, state: encode(value) },
  ...{ alarms: {}, callers: [], sweptAtMs: 0, ...more },
})

async function examined(service: ObjectService, row: ObjectRow): Promise<string> {
  const { refusal, kept, defaulted } = await examineState({ load: async (state) => state as Uint8Array }, service, row)
  return refusal?.message ?? `kept ${kept.join()}; defaulted ${defaulted.join()}`
}

async function changed<Schema extends z.ZodType>(
  schema: Schema,
  stored: unknown,
  handler: (context: { state: z.output<Schema> }) => unknown,
): Promise<unknown> {
  const opened = await openState(serviceOf(schema), rowOf(stored), encode(stored))
  const context = { state: copyOfState(opened.state) as z.output<Schema> }
  handler(context)
  const change = { before: opened.state, state: context.state, unknownNames: unknownNamesOf(opened) ?? [] }
  return copyOfState(await encodeKeeping(serviceOf(schema), change, '/box'))
}

describe('a field that the schema does not know', () => {
  const noted = (id: number) => ({ id, note: `n${id}` })
  const list = z.object({ items: z.array(item) })
  const stored = { items: [noted(1), { id: 2 }, noted(3)] }

  it('is kept at any depth, in every kind of collection', async () => {
    const collections = { map: z.map(z.string(), item), keyed: z.map(item, item), set: z.set(item) }
    const schema = z.object({ count, one: item, record: z.record(z.string(), item), ...collections })
    const state = {
      ...{ count: 1, top: new Date(5), one: noted(1), record: { a: noted(2) }, map: new Map([['a', noted(3)]]) },
      ...{ keyed: new Map([[noted(4), noted(5)]]), set: new Set([noted(6)]) },
    }
    assert.deepEqual(await changed(schema, state, (context) => context.state.count++), { ...state, count: 2 })
  })

  it('is kept from an asynchronous schema that deletes it in place', async () => {
    const validate = async (value: unknown) => (Reflect.deleteProperty(value as object, 'note'), { value })
    const schema = { '~standard': { version: 1, vendor: 'test', validate } } as unknown as typeof item
    assert.deepEqual(await changed(schema, noted(1), ({ state }) => state.id++), { id: 2, note: 'n1' })
  })

  it('moves with its item, and is removed with it', async () => {
    const reversed = await changed(list, stored, ({ state }) => state.items.reverse().forEach((each) => each.id++))
    assert.deepEqual(reversed, { items: [{ id: 4, note: 'n3' }, { id: 3 }, { id: 2, note: 'n1' }] })
    const rotated = await changed(list, stored, ({ state }) => [state.items.shift(), state.items.push({ id: 4 })])
    assert.deepEqual(rotated, { items: [{ id: 2 }, noted(3), { id: 4 }] })
  })

  it('stays with its item when the schema sorts or shortens the list', async () => {
    const sorted = z.array(item).transform((items) => items.toSorted((left, right) => left.id - right.id))
    const moved = await changed(sorted, [noted(2), noted(1)], ({ state }) => Object.assign(state[0] ?? {}, { id: 3 }))
    assert.deepEqual(moved, [noted(2), { id: 3, note: 'n1' }])
    const latest = z.object({ items: z.array(item).transform((items) => items.slice(-2)) })
    const pushed = await changed(latest, stored, ({ state }) => state.items.push({ id: 4 }))
    assert.deepEqual(pushed, { items: [noted(3), { id: 4 }] })
    const rounded = z.array(z.object({ id: z.number().transform(Math.floor) }))
    assert.deepEqual(await changed(rounded, [noted(1.5), noted(1)], () => 0), [{ id: 1, note: 'n1.5' }, noted(1)])
  })

  it('outlasts a new root, while an optional field of the same name can be deleted', async () => {
    assert.deepEqual(await changed(item, noted(1), (context) => (context.state = { id: 2 })), { id: 2, note: 'n1' })
    const schema = z.object({ note: z.string().optional(), one: item })
    const after = await changed(schema, { note: 'x', one: noted(1) }, ({ state }) => delete state.note)
    assert.deepEqual(after, { one: noted(1) })
  })

  it('refuses a change that builds its nested object again without it', async () => {
    await assert.rejects(
      changed(list, stored, ({ state }) => (state.items = state.items.map(({ id }) => ({ id })))),
      { code: 'state-refused', message: /would lose state\.items\[\]\.note,/ },
    )
  })
})

describe('the examination of a stored state', () => {
  const credit = z.object({ credit: count })
  const old = rowOf({ balance: 500 })
  const moved = ({ balance, ...rest }: { balance?: number }) => ({ credit: balance, ...rest })
  const rename = /does not know the stored state\.balance, and would give state\.credit a default/
  const cases: readonly (readonly [string, ObjectService, ObjectRow, RegExp])[] = [
    ['refuses a rename', serviceOf(credit), old, rename],
    ['refuses a rename behind a migration that does nothing', serviceOf(credit, [(same) => same]), old, rename],
    [
      'refuses a rename with a random default',
      serviceOf(z.object({ credit: z.number().default(Math.random) })),
      old,
      rename,
    ],
    ['refuses a rename in a list', serviceOf(z.array(credit)), rowOf([{ balance: 1 }]), /state\[\]\.balance/],
    [
      'refuses a fallback',
      serviceOf(z.object({ all: z.array(item).catch([]) })),
      rowOf({ all: [1] }),
      /state\.all with a fallback/,
    ],
    ['refuses a newer version', serviceOf(credit), rowOf({}, { version: 1 }), /through 1 migrations/],
    ['accepts a new field', serviceOf(credit.extend({ balance: count })), old, /^kept ; defaulted state\.credit$/],
    [
      'accepts a migration that drops a field',
      serviceOf(credit, [() => ({})]),
      old,
      /^kept ; defaulted state\.credit$/,
    ],
    ['accepts a schema that moves a field', serviceOf(z.preprocess(moved, credit)), old, /^kept ;/],
    ['accepts a schema that converts a value', serviceOf(z.object({ balance: z.coerce.string() })), old, /^kept ;/],
    [
      'keeps a nested field that has the name of a moved one',
      serviceOf(z.preprocess(moved, credit.extend({ one: item }))),
      rowOf({ one: { id: 1, balance: 2 }, balance: 500 }, { unknownNames: ['balance'] }),
      /^kept state\.one\.balance;/,
    ],
    ['accepts a conversion to true', serviceOf(z.object({ balance: z.coerce.boolean() })), old, /^kept ;/],
    ['refuses a fallback to true', serviceOf(z.object({ balance: z.boolean().catch(true) })), old, /a fallback/],
    [
      'reports what a migration leaves behind',
      serviceOf(credit.extend({ limit: count }), [
        (state: { balance: number }) => ({ ...state, credit: state.balance }),
      ]),
      old,
      /^kept state\.balance; defaulted state\.limit$/,
    ],
    [
      'reports a new field beside one that the last owner did not know either',
      serviceOf(credit),
      { ...old, unknownNames: ['balance'] },
      /^kept state\.balance; defaulted state\.credit$/,
    ],
  ]
  for (const [name, service, row, expected] of cases)
    it(name, async () => assert.match(await examined(service, row), expected))
})

describe('two releases of a service', () => {
  const operations = {
    set: { input: z.custom<object>() },
    get: { reads: true, output: z.unknown() },
    ring: {},
  } as const
  const Box = defineService('box', operations, { state: z.object({}) })
  const serve = (system: System, state: z.ZodType<object>) =>
    system.serve(defineService('box', operations, { state, replicated: true }), {
      set: (fields, context) => (context.setAlarm('ring', 1_000), void Object.assign(context.state, fields)),
      get: (_, context) => context.state,
      ring: (_, context) => void (context.state = { count: -1 }),
    })

  it("keep each other's fields through changes, transactions and alarms", () =>
    playOnHosts((world) =>
      world.on('m1', async (system) => {
        const [box, wide] = [system.open(Box, '/box'), z.object({ count, note: z.string().default('') })]
        const newer = await serve(system, wide)
        await box.set({ note: 'kept' })
        await newer.close()
        const older = await serve(system, z.object({ count }))
        await box.set({ count: 1, stray: true })
        await system.transaction(({ open }) => open(Box, '/box').set({ count: 2 }))
        await system.sleep(3_000)
        await older.close()
        await serve(system, wide)
        assert.deepEqual(await box.get(), { count: -1, note: 'kept' })
      }),
    ))

  it('give an object to the member that can open it, and refuse it when none can', () =>
    playOnHosts(async (world) => {
      const paths = ['/a', '/b', '/c', '/d', '/e', '/f']
      const readAll = () => world.on('m1', (system) => Promise.all(paths.map((path) => system.open(Box, path).get())))
      const before = z.object({ balance: z.number().default(500) })
      await world.on('m1', async (system) => {
        await using _ = await serve(system, before)
        for (const path of paths) await system.createObject(Box, path)
      })
      for (const name of ['m2', 'm3']) await world.on(name, (system) => serve(system, z.object({ credit: count })))
      await assert.rejects(readAll(), { code: 'state-refused', message: /state\.balance/ })
      await world.on('m1', (system) => serve(system, before))
      await world.sleep(1_000)
      assert.deepEqual(
        await readAll(),
        paths.map(() => ({ balance: 500 })),
      )
    }))
})

describe('a schema that changes its own output', () => {
  const state = z.object({ cents: count.transform((euros) => euros * 100) })
  const refusal = { code: 'state-refused', message: /changes its own output/ }

  it('cannot convert a stored state, with or without unknown fields', async () => {
    assert.match(await examined(serviceOf(state), rowOf({ cents: 500 })), refusal.message)
    await assert.rejects(
      changed(state, { cents: 0, note: '' }, (context) => (context.state.cents = 5)),
      refusal,
    )
  })

  it('fails a change, and keeps nothing of it', () =>
    playOnHosts(
      (world) =>
        world.on('m1', async (system) => {
          const Account = defineService('account', { pay: { input: z.number(), output: z.number() } }, { state })
          await system.serve(Account, { pay: (sum, context) => (context.state.cents += sum) })
          await assert.rejects(system.open(Account, '/ana').pay(5), refusal)
          assert.equal(await system.open(Account, '/ana').pay(0), 0)
        }),
      { members: 1, hosts: 1, sites: 1 },
    ))

  it('may stamp the state with the time', async () => {
    let nowMs = 0
    const stamped = z.object({ count, atMs: count.transform(() => ++nowMs) })
    assert.partialDeepStrictEqual(await changed(stamped, { count: 1, atMs: 0 }, (context) => context.state.count++), {
      count: 2,
    })
  })
})
