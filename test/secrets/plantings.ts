/**
 * Every place where a user's value can be stored, and how to put a value there and read it back.
 *
 * Keys, tags, groups and the names of steps, messages and functions are not values, and have no rows.
 */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { defineTopic, emit, reportProgress, step } from '../../src/cardumen.ts'
import type { StoredKind } from '../../src/platform/encryption.ts'
import { findDetached, submittedOf } from '../../src/compute/detached/inspect.ts'
import { until } from '../support/until.ts'
import { fillerBytes, valueOf } from './fixtures/planted-text.ts'
import { namedShop, pause, Safe, shop } from './fixtures/planting-code.ts'
import {
  anySize,
  betweenAttempts,
  callFromSql,
  caught,
  detached,
  ended,
  endedBy,
  existing,
  finish,
  finishNow,
  halvesOf,
  heldUp,
  hourMs,
  inTime,
  inTransaction,
  leavingChild,
  modulesOf,
  movedAside,
  outcomeOf,
  paused,
  pausedAfter,
  recordsOf,
  refused,
  relativeOf,
  runOf,
  shopOf,
  startBody,
  topicOf,
  triggered,
  untilAwaiting,
  waitMs,
} from './planting-forms.ts'
import type { Bed, Planting } from './planting.ts'

const twice = { attempts: 2, backoff: { initialMs: hourMs, maxMs: hourMs } }
const unowned = { outlivesErasure: true } as const
const supersededLarge = { sizes: ['large'], isTemporary: true } as const
const onPostgres = { needs: 'postgres' } as const
const printingService = new URL('fixtures/printing-service.ts', import.meta.url)
const neverReady = { readyTimeoutMs: hourMs, hangTimeoutMs: hourMs }
/** The tokens that runs have handed out, by the key of their planting. */
const tokens = new Map<string, string>()

const fail = (message: string): never => {
  throw new Error(message)
}
const safeOf = ({ system, key }: Bed) => system.open(Safe, `/safes/${key}`)
const spaceOf = ({ system, key }: Bed) => system.tuples(`/spaces/${key}`, z.object({ value: z.string() }))
const scheduleOf = ({ system, key }: Bed) => system.schedules.get(`/schedules/${key}`)
const handlerOf = (bed: Bed) => existing(relativeOf(bed, ({ functionName }) => functionName === 'handle'))
const giveInTransaction = ({ system, key }: Bed) =>
  system.transaction((transaction) => transaction.open(Safe, `/safes/${key}`).give(key), { key })

async function sendNotes(bed: Bed, ...notes: readonly unknown[]): Promise<void> {
  const run = await shopOf(bed).readLate.with(bed.options).start()
  await untilAwaiting(run)
  for (const note of notes) await run.send('note', note, { key: 'only' })
}

async function failToHandler(bed: Bed, value?: string): Promise<void> {
  await outcomeOf(await shopOf(bed).failToHandler.with(bed.options).start(bed.key, value))
  await outcomeOf(await handlerOf(bed))
}

async function failOwing(result: string, undoError: string): Promise<never> {
  await step('charge', () => result, { undo: () => fail(undoError) })
  return fail('It fails.')
}

async function firstMessageOf(bed: Bed): Promise<unknown> {
  for await (const message of bed.system.readTopic(topicOf(bed), { after: 0, signal: AbortSignal.timeout(waitMs) }))
    return message
  return assert.fail('The topic has no message.')
}

async function programOf({ system, key }: Bed) {
  return (await findDetached(system, key)) ?? assert.fail('There is no such program.')
}

function printing(width: number): Planting {
  return detached(
    ({ value }) => ['--', 'printf', `%${width + 1}s%s`, ...halvesOf(value)],
    (bed) => bed.command('logs', bed.key, '--raw'),
  )
}

const table = {
  // Starts
  argument: { ...anySize, ...paused((bed) => shopOf(bed).hold.with(bed.options).start(bed.value)) },
  'argument of a queued job': {
    ...anySize,
    plant: (bed) =>
      shopOf(bed)
        .echo.with({ ...bed.options, queue: '/queues/jobs', delayMs: hourMs })
        .start(bed.value),
    read: (bed) => finishNow(runOf(bed)),
  },
  'argument of startMany': {
    ...anySize,
    ...paused(async (bed) => {
      await shopOf(bed).hold.startMany([bed.value], () => bed.options)
      return runOf(bed)
    }),
  },
  'argument of a debounced start': { ...anySize, ...triggered('debounce') },
  'argument of a throttled start': { ...anySize, ...triggered('throttle') },
  'argument from the command line': paused(async (bed) => {
    const { key, value, options } = bed
    await bed.command(
      'work',
      'start',
      'shop',
      'hold',
      JSON.stringify(value),
      `--key=${key}`,
      `--tag=${options.tags.join()}`,
    )
    return runOf(bed)
  }),
  'output of a schema of arguments': {
    ...anySize,
    ...paused((bed) => shopOf(bed).holdChecked.with(bed.options).start(bed.key)),
  },
  'carried value': paused((bed) =>
    shopOf(bed)
      .hold.with({ ...bed.options, carried: bed.value })
      .start(),
  ),

  // Results and errors
  result: { ...anySize, ...endedBy(({ value }) => value) },
  'result of a step': { ...anySize, ...pausedAfter(({ value }) => step('give', () => value)) },
  'result of an item of a map': { ...anySize, ...pausedAfter(({ value }) => step.map('give', [1, 2], () => value)) },
  'result of a cleanup': {
    body: ({ value }) => pause().finally(() => step.cleanup(() => step('give', () => value))),
    async plant(bed) {
      await untilAwaiting(await startBody(bed))
      await runOf(bed).cancel()
      await outcomeOf(runOf(bed))
    },
    read: (bed) => recordsOf(runOf(bed)),
  },
  'result that cannot be stored whole': pausedAfter(({ value }) =>
    step<unknown>('give', () => ({ value, method: () => value })).catch(() => undefined),
  ),
  'error of a job': { ...anySize, ...endedBy(({ value }) => fail(value)) },
  'cause of the error of a job': endedBy(({ value }) =>
    Promise.reject(new Error('It fails.', { cause: new Error(value) })),
  ),
  'error of an attempt of a job': betweenAttempts(({ value }) => step.run.attempt === 1 && fail(value), twice),
  'error of a step': { ...anySize, ...caught(({ value }) => new Error(value)) },
  'cause of the error of a step': caught(({ value }) => new Error('It fails.', { cause: new Error(value) })),
  'field of the error of a step': caught(({ value }) => Object.assign(new Error('It fails.'), { address: value })),
  'text that a step throws': caught(({ value }) => value),
  'error of an attempt of a step': betweenAttempts(({ value }) =>
    step('fail', ({ attempt }) => attempt === 1 && fail(value), twice),
  ),
  'argument of an owed undo': endedBy(({ value }) => failOwing(value, 'The undo fails.')),
  'error of an undo': endedBy(({ value }) => failOwing('receipt', value)),
  'argument of a failure handler': {
    ...anySize,
    plant: (bed) => failToHandler(bed, bed.value),
    read: async (bed) => await recordsOf(await handlerOf(bed)),
  },
  'error of a failure handler': {
    plant: (bed) => failToHandler(bed),
    read: async (bed) => await recordsOf(await handlerOf(bed)),
  },

  // Output
  'line of console.log': pausedAfter(({ value }) => step('print', () => console.log(value))),
  'line of step.log': pausedAfter(({ value }) => step.log(value)),
  event: { ...anySize, ...pausedAfter(({ value }) => step('emit', () => emit(value))) },
  progress: pausedAfter(({ value }) => step('report', () => reportProgress(value))),

  // Messages
  'unread message': { ...anySize, plant: (bed) => sendNotes(bed, bed.value), read: (bed) => finish(runOf(bed)) },
  'message behind another with its key': {
    ...anySize,
    plant: (bed) => sendNotes(bed, 404, bed.value),
    read: (bed) => finish(runOf(bed)),
  },
  'message from the command line': {
    async plant(bed) {
      await sendNotes(bed)
      await bed.command('work', 'send', bed.key, 'note', JSON.stringify(bed.value))
    },
    read: (bed) => finish(runOf(bed)),
  },
  'message of a start': {
    ...anySize,
    ...paused((bed) =>
      shopOf(bed)
        .readLate.with({ ...bed.options, message: { name: 'note', value: bed.value } })
        .start(),
    ),
  },
  'received message': {
    ...anySize,
    ...pausedAfter(() => step.receive('note', z.string())),
    async plant(bed) {
      await (await startBody(bed)).send('note', bed.value)
      await untilAwaiting(runOf(bed))
    },
  },
  'reason for refusing a message': {
    ...pausedAfter(({ value }) => step.receive('note', z.string(value))),
    async plant(bed) {
      const run = await startBody(bed)
      for (const note of [404, 'fits']) await run.send('note', note)
      await untilAwaiting(run)
    },
  },
  'answer to a token': {
    ...anySize,
    ...pausedAfter(async ({ key }) => {
      const token = await step.createToken('create')
      await step('hand out', () => void tokens.set(key, token))
      return await step.waitForToken('answer', token, z.string())
    }),
    async plant(bed) {
      tokens.delete(bed.key)
      await startBody(bed)
      await until(() => tokens.has(bed.key), 'the run has a token', waitMs)
      await bed.caller.runs.completeToken(tokens.get(bed.key) ?? '', bed.value)
      await untilAwaiting(runOf(bed))
    },
  },

  // Other runs
  'argument of a child': { ...anySize, ...pausedAfter(({ value }) => step.call('child', shop.echo, value)) },
  'result of a child': { ...anySize, ...pausedAfter(({ key }) => step.call('child', shop.give, key)) },
  'error of a child': pausedAfter(({ key }) => step.call('child', shop.fail, key).catch((error: unknown) => error)),
  'argument of a child that outlives its parent': leavingChild('/child', ({ value }) =>
    step.start('child', shop.hold, value),
  ),
  'argument of a grandchild': leavingChild('/child/child', ({ value }) => step.start('child', shop.holdInChild, value)),
  'argument of a child with a chosen key': leavingChild('.chosen', ({ key, value }) =>
    step.with({ key: `${key}.chosen` }).start('child', shop.hold, value),
  ),
  'argument of a child that gets its declared key late': leavingChild('.declared', ({ key, value }) =>
    step.start('child', namedShop.holdUnderKey, `${key}.declared`, value),
  ),
  'argument of a shared child': {
    ...unowned,
    ...leavingChild('.shared', ({ key, value }) =>
      step.with({ key: `${key}.shared`, onConflict: 'use-existing' }).start('child', shop.hold, value),
    ),
  },
  'step that a fork has copied': {
    ...anySize,
    ...pausedAfter(async ({ value }) => [await step('give', () => value), await step('next', () => 0)]),
    async plant(bed) {
      await untilAwaiting(await startBody(bed))
      await untilAwaiting(await runOf(bed).fork('next', { key: `${bed.key}.fork` }))
    },
    read: (bed) => finish(runOf(bed, '.fork')),
  },
  'argument of continueAs': {
    ...anySize,
    ...paused((bed) => shopOf(bed).continueWith.with(bed.options).start(bed.key)),
  },
  'result of a step before continueAs': {
    ...supersededLarge,
    plant: async (bed) => await untilAwaiting(await shopOf(bed).continueAfter.with(bed.options).start(bed.key)),
  },
  'result of a replaced run': {
    ...anySize,
    async plant(bed) {
      await shopOf(bed).give.with(bed.options)(bed.key)
      await shopOf(bed).echo.with({ ...bed.options, replace: 'ended' })('later')
    },
  },
  'argument of a replaced run that had not begun': {
    ...supersededLarge,
    async plant(bed) {
      await shopOf(bed)
        .echo.with({ ...bed.options, delayMs: hourMs })
        .start(bed.value)
      await shopOf(bed).echo.with({ ...bed.options, replace: 'pending' })('later')
    },
  },
  'message of a run that has moved aside': movedAside((bed) =>
    shopOf(bed)
      .failPlainly.with({ ...bed.options, message: { name: 'note', value: bed.value } })
      .start(),
  ),
  'step of a run that has moved aside for its undo': {
    ...movedAside(startBody),
    body: ({ value }) => failOwing(value, 'The undo fails.'),
  },

  // Modules
  'argument on a job thread': ended((bed) => modulesOf(bed).ignore.with(bed.options).start(bed.value)),
  'result on a job thread': { ...anySize, ...ended((bed) => modulesOf(bed).give.with(bed.options).start(bed.key)) },
  'error on a job thread': ended((bed) => modulesOf(bed).fail.with(bed.options).start(bed.key)),
  'line on a job thread': ended((bed) => modulesOf(bed).print.with(bed.options).start(bed.key)),
  'result of a step on a job thread': ended((bed) => modulesOf(bed).record.with(bed.options).start(bed.key)),

  // The application's database
  receipt: {
    ...anySize,
    ...onPostgres,
    ...pausedAfter((bed) => step.transaction('give', bed.pool(), () => bed.value)),
  },
  'argument of an applied staged start': {
    ...anySize,
    ...onPostgres,
    ...paused(async (bed) => {
      await inTransaction(bed, (transaction) =>
        shopOf(bed)
          .hold.with({ ...bed.options, transaction })
          .start(bed.value),
      )
      return runOf(bed)
    }),
  },
  'argument of a waiting staged start': {
    ...anySize,
    ...heldUp((bed, options) => shopOf(bed).hold.with(options).start(bed.value)),
  },
  'waiting staged message': heldUp(async (bed, options) => {
    await shopOf(bed).readLate.with(options).start()
    await runOf(bed).send('note', bed.value, { transaction: options.transaction })
  }),
  'argument of a refused staged start': {
    ...anySize,
    ...refused((bed) =>
      inTransaction(bed, async (transaction) => {
        await shopOf(bed)
          .hold.with({ ...bed.options, transaction })
          .start(bed.value)
        await shopOf(bed).echo.with({ key: bed.key })('first')
      }),
    ),
  },
  'refused staged message': {
    ...anySize,
    ...refused((bed) =>
      inTransaction(bed, async (transaction) => {
        const run = await shopOf(bed).hold.with(bed.options).start()
        await run.send('note', bed.value, { transaction })
        await finish(run)
      }),
    ),
  },
  'argument of an applied start from SQL': {
    ...anySize,
    ...onPostgres,
    ...paused(async (bed) => {
      await callFromSql(bed, 'start', 'shop', 'hold', [bed.value], bed.options)
      return runOf(bed)
    }),
  },
  'applied message from SQL': {
    ...onPostgres,
    async plant(bed) {
      await sendNotes(bed)
      await callFromSql(bed, 'send', bed.key, 'note', bed.value)
      await until(async () => (await runOf(bed).describe()).messages.length > 0, 'the run has the message', waitMs)
    },
    read: (bed) => finish(runOf(bed)),
  },
  'argument of a refused start from SQL': {
    ...anySize,
    ...refused(async (bed) => {
      await shopOf(bed).echo.with({ key: bed.key })('first')
      await callFromSql(bed, 'start', 'shop', 'hold', [bed.value], bed.options)
    }),
  },
  'refused message from SQL': refused(async (bed) => {
    await shopOf(bed).echo.with(bed.options)('first')
    await callFromSql(bed, 'send', bed.key, 'note', bed.value)
  }),

  // Durable objects
  'state of an object': {
    ...anySize,
    ...unowned,
    plant: (bed) => safeOf(bed).store(bed.value),
    read: (bed) => safeOf(bed).read(),
  },
  'earlier state of an object': {
    ...supersededLarge,
    async plant(bed) {
      for (const value of [bed.value, 'later']) await safeOf(bed).store(value)
    },
    ...unowned,
  },
  'latest answer of an object': { ...anySize, ...unowned, plant: (bed) => safeOf(bed).give(bed.key) },
  'answer of an object to a call with a key': {
    ...anySize,
    ...unowned,
    plant: (bed) => safeOf(bed).give(bed.key, { key: 'only' }),
    read: (bed) => safeOf(bed).give(bed.key, { key: 'only' }),
  },
  'result of a transaction over objects': { ...anySize, ...unowned, plant: giveInTransaction, read: giveInTransaction },
  'error of an alarm': {
    ...unowned,
    async plant(bed) {
      await safeOf(bed).arm(bed.key)
      const hasFailed = async () =>
        (await bed.command('work', 'objects', `/safes/${bed.key}`, '--json')).includes(bed.value)
      await until(hasFailed, 'the alarm has failed', waitMs)
    },
    read: (bed) => bed.command('work', 'objects', `/safes/${bed.key}`, '--json'),
  },
  'argument of a start by an object': {
    ...anySize,
    ...paused(async (bed) => {
      await safeOf(bed).start(bed.options)
      return runOf(bed)
    }),
  },

  // Topics, schedules and tuples
  'message of a topic': {
    ...anySize,
    ...unowned,
    async plant(bed) {
      await bed.caller.publish(topicOf(bed), bed.value)
      await firstMessageOf(bed)
    },
    read: firstMessageOf,
  },
  'staged message of a topic': {
    ...onPostgres,
    ...unowned,
    async plant(bed) {
      await inTransaction(bed, (transaction) => bed.caller.publish(topicOf(bed), bed.value, { transaction }))
      await firstMessageOf(bed)
    },
    read: firstMessageOf,
  },
  'reason of a failed message of a topic': {
    ...unowned,
    async plant(bed) {
      for (const message of ['refused', 'fits']) await bed.system.publish(topicOf(bed), message)
      const strict = defineTopic(bed.key, z.literal('fits', bed.value))
      for await (const _ of bed.system.subscribe(strict, { as: 'reader', signal: AbortSignal.timeout(waitMs) })) break
      const subscription = bed.system.subscription(strict, 'reader')
      await until(async () => (await subscription.describe()).failed > 0, 'the message has failed', waitMs)
    },
    read: (bed) => Array.fromAsync(bed.system.subscription(topicOf(bed), 'reader').failed()),
  },
  'argument of a schedule': {
    ...unowned,
    plant: ({ system, key, value }) =>
      system.schedule(`/schedules/${key}`, '0 0 29 2 *', system.open(shop).echo, { args: [value] }),
    read: async (bed) => await recordsOf(await scheduleOf(bed).runNow()),
  },
  'carried value of a schedule': {
    ...unowned,
    plant: ({ system, key, value }) =>
      system.schedule(`/schedules/${key}`, '0 0 29 2 *', system.open(shop).echo.with({ carried: value }), {
        args: [''],
      }),
    read: async (bed) => await recordsOf(await scheduleOf(bed).runNow()),
  },
  tuple: {
    ...unowned,
    plant: (bed) => spaceOf(bed).out({ value: bed.value }),
    read: (bed) => spaceOf(bed).tryRd({ value: bed.value }),
  },
  'reason of a failed tuple': {
    ...unowned,
    async plant(bed) {
      await spaceOf(bed).out({ value: 'task' })
      await (await spaceOf(bed).in({}, { attempts: 1, ...inTime })).fail(new Error(bed.value))
    },
    read: (bed) => Array.fromAsync(spaceOf(bed).failed()),
  },

  // Programs
  'argument of a detached program': detached(({ value }) => ['--', 'true', value], programOf),
  'argument of a sweep': detached(({ value }) => ['--count=1', '--', 'true', value], programOf),
  'variable of a detached program': detached(
    ({ value }) => [`--env=PLANTED=${value}`, '--', 'false'],
    async (bed) => await submittedOf(bed.system.internals.member.engine, (await programOf(bed)).program),
  ),
  'output of a detached program': printing(0),
  'long output of a detached program': { ...printing(fillerBytes), escapesConversion: true },
  'variable of a kept service': {
    ...unowned,
    needs: 'daemon',
    plant: ({ system, key, value }) =>
      system.keep(`/services/${key}`, printingService, { hosts: ['absent'], env: { PLANTED: value } }),
  },
  'line of a kept service': {
    ...unowned,
    needs: 'daemon',
    async plant({ system, key, value }) {
      await system.keep(`/services/${key}`, printingService, { ...neverReady, args: halvesOf(value) })
      const lines = system.services.logs(`/services/${key}`, { follow: true, signal: AbortSignal.timeout(waitMs) })
      for await (const { text } of lines) if (text.includes(value)) return
    },
    read: ({ system, key }) => Array.fromAsync(system.services.logs(`/services/${key}`)),
  },

  // Bytes
  segment: {
    ...unowned,
    staysReadable: true,
    async plant({ system, key, value }) {
      const segment = await system.segments.create(`/memory/${key}`, { sizeBytes: value.length })
      await segment.write(0, Buffer.from(value))
      await segment.flush()
    },
    read: async ({ system, key, value }) =>
      Buffer.from(await (await system.segments.open(`/memory/${key}`)).read(0, value.length)).toString(),
  },
  file: {
    sizes: ['large'],
    ...unowned,
    staysReadable: true,
    plant: ({ system, key }) => system.files.put(`/${key}`, valueOf(key)),
    read: async ({ system, key }) => Buffer.from(await system.files.read(`/${key}`)).toString(),
  },
} satisfies Record<string, Planting>

export type Place = keyof typeof table

/** A new kind of stored value does not compile until it has a row above. */
void ({
  runs: 'argument',
  replacedRuns: 'result of a replaced run',
  notesOnRuns: 'error of an undo',
  stagedCalls: 'argument of a refused staged start',
  receipts: 'receipt',
  objects: 'state of an object',
  topics: 'message of a topic',
  schedules: 'argument of a schedule',
  tuples: 'tuple',
  programs: 'variable of a detached program',
  keptServices: 'variable of a kept service',
} satisfies Record<StoredKind, Place>)
export const plantings: Readonly<Record<Place, Planting>> = table
