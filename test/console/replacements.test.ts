/** A failed run is taken up once, whichever routes ask for that, and in whichever order. */
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { z } from 'zod'
import { runProblems } from '../../src/admin/problems/work-problems.ts'
import { defineWork, join, step, type System } from '../../src/cardumen.ts'
import { workOperations } from '../../src/console/work/work-operations.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { fc } from '../support/seeded-properties.ts'

/** How often each order was charged. An order without an entry is declined. */
const charges = new Map<string, number>()
const [tidying, tidied] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
const functions = {
  order: (id: string): Promise<void> =>
    step('charge', () => void charges.set(id, (charges.get(id) ?? assert.fail('declined')) + 1)),
  basket: (id: string): Promise<void> => step.call('item', functions.order, id),
  async starter(id: string): Promise<void> {
    await step.start('item', functions.order, id)
    await step('check', () => assert.ok(charges.has(id)))
  },
  async patient(id: string): Promise<void> {
    const call = (name: string) => step.with({ key: `${id}-item` }).call(name, functions.order, id)
    await call('first').catch(() => step.receive('again', z.unknown()))
    await call('second')
  },
  async tidy(id: string): Promise<void> {
    try {
      if (await step('is new', () => !charges.has(id))) await step.sleep('wait', 3_600_000)
    } catch {
      await step.cleanup(() =>
        step('tidy up', () => {
          tidying.resolve()
          return tidied.promise
        }),
      )
    }
    await functions.order(id)
  },
}
const shop = defineWork('shop', functions)
const closing = new AbortController()
const { signal } = closing
let sandbox: Sandbox
let system: System
let consoles: ReturnType<typeof workOperations>[]

before(async () => {
  sandbox = new Sandbox()
  system = await join({ home: sandbox.home })
  const other = await join({ home: sandbox.home })
  for (const each of [system, other]) sandbox.use(each)
  await system.serve(shop)
  consoles = [system, other].map((each) =>
    workOperations({ system: each, capability: each.directory.capability, signal }),
  )
})
after(async () => {
  closing.abort()
  await sandbox[Symbol.asyncDispose]()
})

async function failedOrder(key: string, name: keyof typeof functions = 'order'): Promise<void> {
  await assert.rejects(system.open(shop)[name].with({ key, tags: [key], queue: system.queue(`/${key}`) })(key))
  charges.set(key, 0)
}

async function chargesOf(key: string): Promise<number | undefined> {
  for await (const run of system.runs.list({ tag: key })) await Promise.allSettled([system.runs.get(run.key).result()])
  return charges.get(key)
}

const fork = { action: 'fork', name: 'charge' } as const
const all = { revision: Number.MAX_SAFE_INTEGER }
type Route = (at: (typeof consoles)[number], key: string) => unknown
/** Each is what a page sends that has shown the order as failed. */
const routes: Readonly<Record<string, Route>> = {
  edit: (at, key) => at.workRerun.run({ key, wasFailed: true }, signal),
  fork: (at, key) => at.workChangeRun.run({ key, ...fork, wasFailed: true }, signal),
  'fork ticked': (at, key) => at.workChangeListedRuns.run({ keys: [key], failedKeys: [key], ...fork }, signal),
  'fork group': (at, key) => at.workChangeRuns.run({ filter: { tag: key, state: 'failed' }, ...all, ...fork }, signal),
  retry: (at, key) => at.workChangeRun.run({ key, action: 'retry' }, signal),
  'forced retry': (at, key) => at.workChangeRun.run({ key, action: 'retry', force: true }, signal),
  'retry ticked': (at, key) => at.workChangeListedRuns.run({ keys: [key], action: 'retry' }, signal),
  'retry group': (at, key) => at.workChangeRuns.run({ filter: { tag: key }, ...all, action: 'retry' }, signal),
  'run.retry': (_, key) => system.runs.get(key).retry(),
  'queue.retryFailed': (_, key) => system.queue(`/${key}`).retryFailed(),
}

it('charges an order once, after any routes at once or in turn', async () => {
  let count = 0
  const together = fc.array(fc.constantFrom(...Object.keys(routes)), { minLength: 1, maxLength: 3 })
  await fc.assert(
    fc.asyncProperty(together, together, async (first, second) => {
      const key = `any-${count++}`
      await failedOrder(key)
      for (const names of [first, second])
        await Promise.all(names.map((name, at) => routes[name]?.(consoles[at % 2] ?? assert.fail(), key)))
      assert.equal(await chargesOf(key), 1)
    }),
    {
      numRuns: 30,
      examples: [
        [['edit'], ['edit']],
        [['retry'], ['edit']],
        [['edit', 'edit'], ['forced retry']],
        [['run.retry', 'edit'], ['fork']],
        [['fork', 'retry'], ['fork ticked']],
      ],
    },
  )
})

it('links the original to its replacement, and counts neither it nor its child as failed', async () => {
  const { workRerun, workRun, workRuns, workChangeRun } = consoles[0] ?? assert.fail()
  await failedOrder('basket', 'basket')
  await workRerun.run({ key: 'basket', newKey: 'basket-2' }, signal)
  assert.partialDeepStrictEqual(await system.runs.get('basket').describe(), { state: 'failed', replacedBy: 'basket-2' })
  assert.deepEqual((await workRun.run({ key: 'basket' }, signal))?.forks, ['basket-2'])
  assert.partialDeepStrictEqual(await workRerun.run({ key: 'basket/item' }, signal), { reason: 'forked' })
  assert.equal(await chargesOf('basket'), 1)
  await eventually(async () => {
    const { counts, failures } = await workRuns.run({ filter: { tag: 'basket' } }, signal)
    assert.deepEqual([counts, failures], [{ replaced: 2, done: 2 }, []])
  })
  for (const [state, total] of [
    ['failed', 0],
    ['replaced', 2],
  ] as const)
    assert.equal((await workRuns.run({ filter: { tag: 'basket', state } }, signal)).total, total)
  assert.deepEqual(await runProblems(system, system.clock.wallMs()), [])

  assert.equal(await workChangeRun.run({ key: 'basket', action: 'retry', include: ['forked'] }, signal), true)
  assert.equal(await chargesOf('basket'), 2)
  assert.equal((await system.runs.get('basket').describe()).replacedBy, undefined)
})

it('leaves the replacements out when all that match are started again a second time', async () => {
  const { workRuns, workChangeRuns } = consoles[0] ?? assert.fail()
  await failedOrder('twice')
  const filter = { tag: 'twice' }
  for (const changed of [1, 0]) {
    assert.equal((await workChangeRuns.run({ filter, ...all, ...fork }, signal)).changed, changed)
    assert.equal(await chargesOf('twice'), 1)
  }
  await eventually(async () =>
    assert.partialDeepStrictEqual(await workRuns.run({ filter }, signal), {
      changeable: { fork: 0 },
      leftOutOfFork: 2,
    }),
  )
})

const stateIs = (key: string, state: string): Promise<unknown> =>
  eventually(async () => assert.equal((await system.runs.get(key).describe()).state, state))

it('does not retry a child that a replaced parent has only started', async () => {
  await assert.rejects(system.open(shop).starter.with({ key: 'starter', tags: ['starter'] })('starter'))
  await stateIs('starter/item', 'failed')
  charges.set('starter', 0)
  await consoles[0]?.workRerun.run({ key: 'starter', newKey: 'starter-2' }, signal)
  await system.runs.get('starter-2').result()
  assert.equal(await system.runs.get('starter/item').retry(), false)
  assert.equal(await chargesOf('starter'), 1)
})

it('does not let a waiting parent call a replaced child again', async () => {
  const parent = await system
    .open(shop)
    .patient.with({ key: 'patient', tags: ['patient'] })
    .start('patient')
  await stateIs('patient-item', 'failed')
  charges.set('patient', 0)
  await consoles[0]?.workRerun.run({ key: 'patient-item' }, signal)
  await parent.send('again', true)
  await assert.rejects(parent.result(), /declined/)
  assert.equal(await chargesOf('patient'), 1)
})

it('replaces a run only once while it cleans up after a cancellation', async () => {
  const { workRerun } = consoles[0] ?? assert.fail()
  const run = await system.open(shop).tidy.with({ key: 'tidy' }).start('tidy')
  await stateIs('tidy', 'waiting')
  await run.cancel()
  await tidying.promise
  charges.set('tidy', 0)
  await workRerun.run({ key: 'tidy', newKey: 'tidy-2' }, signal)
  const second = await workRerun.run({ key: 'tidy' }, signal)
  tidied.resolve()
  assert.partialDeepStrictEqual(second, { reason: 'forked' })
})

it('does not resume a replaced run that has stopped, when its code comes back', async () => {
  const releaseOf = (name: string) =>
    defineWork('stopping', {
      async order(id: string) {
        await step(name, () => 1)
        if (await step('is new', () => !charges.has(id))) await step.receive('go', z.unknown())
        await functions.order(id)
      },
    })
  const serving = async (release: string, name: string): Promise<System> => {
    const worker = await join({ home: sandbox.home, release, logger: { warn() {}, error() {} } })
    await worker.serve(releaseOf(name))
    return worker
  }
  const keys = ['stopped', 'witness']
  {
    await using first = await serving('1', 'reserve')
    for (const key of keys) await first.open(releaseOf('reserve')).order.with({ key }).start(key)
    for (const key of keys) await stateIs(key, 'waiting')
  }
  {
    await using _second = await serving('2', 'book')
    for (const key of keys) charges.set(key, 0)
    for (const key of keys) await system.runs.get(key).send('go', true)
    for (const key of keys) await stateIs(key, 'stopped')
    await consoles[0]?.workRerun.run({ key: 'stopped', newKey: 'stopped-2' }, signal)
    await system.runs.get('stopped-2').result()
  }
  await using _third = await serving('3', 'reserve')
  await stateIs('witness', 'done')
  assert.deepEqual([(await system.runs.get('stopped').describe()).state, charges.get('stopped')], ['stopped', 1])
})

it('refuses on the command line to start again what a colleague has retried', slow, async () => {
  await failedOrder('retried')
  await system.runs.get('retried').retry()
  assert.equal(await chargesOf('retried'), 1)
  const { code, stderr } = await sandbox.run(['work', 'rerun', 'retried'])
  assert.equal(code, 1)
  assert.match(stderr, /already retried.*--include forked/s)
})

it('refuses a second replacement on the command line, and its hint gives one', slow, async () => {
  await failedOrder('cli')
  const work = (words: string) => sandbox.run(['work', ...words.split(' ')])
  assert.equal((await work('rerun cli --new-key cli-2')).code, 0)
  for (const { code, stderr } of await Promise.all(['rerun cli', 'runs cli --fork charge'].map(work))) {
    assert.equal(code, 1)
    assert.match(stderr, /already started again as "cli-2".*--include forked/s)
  }
  assert.match((await work('runs cli')).stdout, /replaced +by cli-2/)
  assert.equal(await chargesOf('cli'), 1)
  assert.equal((await work('rerun cli --include forked')).code, 0)
  assert.equal(await chargesOf('cli'), 2)
})
