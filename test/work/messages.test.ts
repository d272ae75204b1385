/** The rules: a defined message is checked on every route by which it is sent, and a run that waits says for what. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import pg from 'pg'
import { z } from 'zod'
import { schemaTextOf } from '../../src/base/schema-text.ts'
import {
  defineMessage,
  defineWork,
  join,
  type RunHandle,
  type RunStatus,
  step,
  type System,
} from '../../src/cardumen.ts'
import { connect } from '../../src/client.ts'
import { testRun } from '../../src/testing.ts'
import { furtherVariant } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { simulated } from './fixtures/start-routes.ts'

const settleMs = 3_000
const Approval = defineMessage('approval', z.boolean())
const Seats = defineMessage('seats', z.string().regex(/^\d+$/).transform(Number))
const Item = defineMessage('item', z.int().nonnegative())
const refused = { code: 'input-refused', executed: 'no' }

const orders = defineWork('orders', {
  approve: (timeoutMs?: number) => step.receive(Approval, { timeoutMs }),
  approveByName: () => step.receive('approval', z.boolean()),
  book: () => step.receiveAny('answer', [Approval, Seats]),
  padded: () => step.receive(' padded ', z.boolean()),
  call: async () => await step.waitForToken('paid', await step.createToken('link'), z.int()),
  async collect() {
    const items: number[] = []
    for (;;) {
      const { name, value } = await step.receiveAny('next', [Item, Approval])
      if (name === 'approval') return items
      items.push(value)
    }
  },
})

function served(test: (system: System) => Promise<void>): Promise<void> {
  return simulated(async (system) => {
    await system.serve(orders)
    await test(system)
  })
}

describe('a defined message', () => {
  it('is refused at a send and at a start, which store nothing', () =>
    served(async (system) => {
      const { approve } = system.open(orders)
      const run = await approve.start()
      await assert.rejects(run.send(Approval, 'yes' as never), { ...refused, message: /"approval".*expected boolean/ })
      for (const key of [run.key, 'new'])
        await assert.rejects(approve.with({ key, message: Approval.of('yes' as never) }).start(), refused)
      await system.sleep(settleMs)
      const { messages, refusedMessages } = await run.describe()
      assert.deepEqual([messages, refusedMessages], [[], undefined])
      await assert.rejects(system.runs.get('new').describe(), { code: 'run-unknown' })
    }))

  it('is the same message as one with its name, and the output of its schema is made once', () =>
    served(async (system) => {
      const { approve, approveByName, book } = system.open(orders)
      const [defined, named] = [await approve.start(), await approveByName.start()]
      await defined.send('approval', true)
      await named.send(Approval, false)
      const booked = await book.with({ key: 'book', message: Seats.of('3', { key: 'click' }) }).start()
      const results = [await defined.result(), await named.result(), await booked.result()]
      assert.deepEqual(results, [true, false, { name: 'seats', value: 3 }])
      assert.deepEqual(
        (await defined.describe()).steps.map(({ name }) => name),
        ['approval'],
      )
    }))

  it('keeps its place among the others of its process, however long each schema takes', () => {
    const sends = fc.record({ checkMs: fc.option(fc.nat(50)), isValid: fc.boolean(), isStart: fc.boolean() })
    return fc.assert(
      fc.asyncProperty(fc.array(sends, { maxLength: 8 }), (plan) =>
        served(async (system) => {
          const collect = system.open(orders).collect.with({ key: 'cart' })
          const run = await collect.start()
          const sending = plan.map(({ checkMs, isValid, isStart }, index) => {
            const slow = Item.schema['~standard']
            const validate = (value: unknown) => system.sleep(checkMs ?? 0).then(() => slow.validate(value))
            const message = checkMs === null ? Item : defineMessage('item', { '~standard': { ...slow, validate } })
            const value = isValid ? index : -1
            return isStart ? collect.with({ message: message.of(value) }).start() : run.send(message, value)
          })
          const outcomes = await Promise.allSettled([...sending, run.send('approval', true)])
          assert.deepEqual(
            outcomes.map(({ status }) => status === 'fulfilled'),
            [...plan.map(({ isValid }) => isValid), true],
          )
          assert.deepEqual(
            await run.result(),
            plan.flatMap(({ isValid }, index) => (isValid ? index : [])),
          )
          assert.equal((await run.describe()).refusedMessages, undefined)
        }),
      ),
      { numRuns: 20 },
    )
  })

  it('is checked in a test too', async () => {
    const run = testRun(orders.approve)
    assert.throws(() => run.send(Approval, 'yes' as never), refused)
    run.send(
      defineMessage(
        'other',
        z.int().refine(() => Promise.resolve(false)),
      ),
      1,
    )
    await assert.rejects(run.skip(), refused)
    run.send(Approval, true)
    assert.equal(await run.result(), true)
  })

  it('is answered with the right form where it is misplaced', async () => {
    assert.throws(() => defineMessage('', z.int()), { code: 'name-invalid' })
    assert.throws(() => defineMessage('a', Boolean as never), { code: 'option-invalid' })
    assert.throws(() => Approval.of(true, { kee: 'a' } as never), /no option "kee"/)
    const guesses: readonly [() => Promise<unknown>, RegExp][] = [
      [() => step.receive('wait', Approval as never), /step\.receive\(Approval\)/],
      [() => step.receive(Approval, z.boolean() as never), /options, such as/],
      [() => step.receiveAny('wait', Approval as never), /a list of definitions/],
      [() => step.receiveAny('wait', [Approval, defineMessage('approval', z.int())]), /listed once/],
    ]
    for (const [guess, message] of guesses) await assert.rejects(testRun(guess).result(), { message })
    await simulated(async (system) => {
      for (const message of [Approval, { name: Approval, value: true }] as never[])
        await assert.rejects(system.open(orders).approve.with({ key: 'a', message }).start(), /Approval\.of\(true\)/)
    })
  })
})

describe('a run that waits for one name while another lies unread', () => {
  it('says so in its description, in a listing, to a watcher, and when it times out', () =>
    served(async (system) => {
      const run = await system.open(orders).approve.start(4 * settleMs)
      const seen: RunStatus[] = []
      const watched = Array.fromAsync(run.watch(), (status) => seen.push(status))
      await system.sleep(settleMs)
      const waiting = { messages: ['approval'], children: 0, isDelayed: false }
      assert.deepEqual(seen.at(-1)?.awaiting, waiting)
      for (const name of ['aproval', 'aproval', 'approve']) await run.send(name, 'yes')
      await system.sleep(settleMs)
      const described = await run.describe()
      for (const status of [described, ...(await Array.fromAsync(system.runs.list())), seen.at(-1)])
        assert.deepEqual(status?.awaiting, { ...waiting, unread: ['aproval', 'approve'] })
      assert.deepEqual(described.awaitedMessages, [{ name: 'approval', isCallback: false, type: 'boolean' }])
      // The message may only be early, so the run does not count as stuck.
      assert.equal(described.problem, undefined)
      await assert.rejects(run.result(), {
        message: /within 12000 ms. The run has unread messages: "aproval", "approve"\./,
      })
      await watched
    }))

  it('says so in a test', async () => {
    const run = testRun(orders.approve)
    run.send('aproval', 'yes')
    await assert.rejects(run.result(), { code: 'run-stopped', message: /unread messages: "aproval"\./ })
  })
})

describe('a message from a tool', () => {
  async function sent(system: System, run: RunHandle, name: string, value: unknown): Promise<object> {
    await system.sleep(settleMs)
    return await system.internals.work.runs.sendManually(run.key, { name, value, awaitsVerdict: true })
  }

  it('never fails the run, and its sender learns whether the run has dropped it', () =>
    fc.assert(
      fc.asyncProperty(fc.array(fc.option(fc.jsonValue(), { nil: undefined }), { maxLength: 3 }), (values) =>
        served(async (system) => {
          const run = await system.open(orders).approve.start()
          for (const value of values.filter((each) => typeof each !== 'boolean'))
            assert.match(JSON.stringify(await sent(system, run, 'approval\n', value)), /refusal.*expected boolean/)
          assert.deepEqual(await sent(system, run, 'no', true), { name: 'no', awaitedInstead: ['approval'] })
          assert.deepEqual(await sent(system, run, ' approval', true), { name: 'approval' })
          assert.equal(await run.result(), true)
        }),
      ),
      { numRuns: 8 },
    ))

  it('keeps the spaces that the run awaits, and answers a callback by the name of its step', () =>
    served(async (system) => {
      const [padded, call] = [await system.open(orders).padded.start(), await system.open(orders).call.start()]
      await sent(system, padded, ' padded ', true)
      assert.ok('refusal' in (await sent(system, call, 'paid', 'much')))
      await sent(system, call, 'paid', 7)
      assert.deepEqual([await padded.result(), await call.result()], [true, 7])
    }))

  it('is stored for a run that has no worker', () =>
    simulated(async (system) => {
      const worker = await system.serve(orders)
      const run = await system.open(orders).approve.start()
      await system.sleep(settleMs)
      await worker.close()
      assert.deepEqual(await sent(system, run, 'approval', 'yes'), { name: 'approval' })
      assert.equal((await run.describe()).messages.length, 1)
    }))
})

it(
  'a thin client checks its messages, also in a transaction, and sees one lie unread',
  needsPostgres.skip ? needsPostgres : furtherVariant,
  async () => {
    using folder = temporaryFolder()
    await using server = await TestPostgres.start()
    const engine = server.newSystem()
    await using system = await join({ engine, home: folder.path })
    await system.serve(orders)
    await using client = connect({ engine })
    await using owned = new AsyncDisposableStack()
    const transaction = owned.adopt(new pg.Client(server.url), (each) => each.end())
    await transaction.connect()
    const { approve } = client.open(orders)
    const run = client.runs.get((await approve.start()).key)
    for await (const { awaiting } of run.watch({ signal: AbortSignal.timeout(60_000) })) {
      if (awaiting?.unread !== undefined) break
      if (awaiting !== undefined) await run.send('aproval')
    }
    const typed = { name: 'approval', value: 'yes', awaitsVerdict: true }
    assert.match((await system.internals.work.runs.sendManually(run.key, typed)).refusal ?? '', /expected boolean/)
    await transaction.query('begin')
    for (const options of [{}, { transaction }]) {
      await assert.rejects(run.send(Approval, 'yes' as never, options), refused)
      await assert.rejects(approve.with({ ...options, key: 'new', message: Approval.of(1 as never) }).start(), refused)
    }
    await run.send(Approval, true, { transaction })
    const started = await approve.with({ transaction, key: 'new', message: Approval.of(false) }).start()
    await transaction.query('commit')
    assert.deepEqual([await run.result(), await started.result()], [true, false])
  },
)

describe('the text of a schema', () => {
  it('reads like its type', () => {
    const Tree: z.ZodType = z.object({ below: z.array(z.lazy(() => Tree)) })
    const texts: readonly [z.ZodType, string | undefined][] = [
      [z.unknown(), undefined],
      [Seats.schema as z.ZodType, 'string'],
      [z.enum(['yes', 'no']).nullable(), '"yes" | "no" | null'],
      [
        z.object({ ok: z.boolean(), at: z.date(), by: z.string().default('') }),
        '{ "ok": boolean, "at": unknown, "by"?: string }',
      ],
      [z.array(z.union([z.int(), z.tuple([z.literal(1), z.string()])])), '(integer | [1, string])[]'],
      [Tree, '{ "below": { "below": …[] }[] }'],
    ]
    for (const [schema, text] of texts) assert.equal(schemaTextOf(schema), text)
  })

  it('is short, and never an error, whatever a library returns', () => {
    const key = fc.constantFrom(
      'type',
      'enum',
      'const',
      'anyOf',
      'items',
      'prefixItems',
      'properties',
      'required',
      '$ref',
    )
    const values = [fc.constantFrom('array', 'object', '#', null, 1), fc.string({ size: 'large' })]
    return fc.assert(
      fc.property(fc.anything({ key, values }), (json) => {
        const standard = { ...z.any()['~standard'], jsonSchema: { input: () => json } }
        assert.ok((schemaTextOf({ '~standard': standard })?.length ?? 0) <= 301)
      }),
    )
  })
})
