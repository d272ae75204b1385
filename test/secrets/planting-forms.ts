/** The ways to plant and to read that several rows of `plantings.ts` share. */
import assert from 'node:assert/strict'
import type pg from 'pg'
import { defineTopic, type RunHandle, type RunSummary, type StartOptions, step } from '../../src/cardumen.ts'
import type { PostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { runPartitionOf } from '../../src/work/runs/state/rows.ts'
import { z } from 'zod'
import { until } from '../support/until.ts'
import { bodies, pause, shop } from './fixtures/planting-code.ts'
import type * as threadJobs from './fixtures/thread-jobs.ts'
import type { Bed, Planting } from './planting.ts'

type Body = NonNullable<Planting['body']>

export const waitMs = 90_000
export const hourMs = 3_600_000
export const inTime = { timeoutMs: waitMs }
export const anySize = { sizes: ['small', 'large'] } as const

export const runOf = ({ caller, key }: Bed, suffix = ''): RunHandle => caller.runs.get(key + suffix)
export const shopOf = ({ caller }: Bed) => caller.open(shop)
export const topicOf = ({ key }: Bed) => defineTopic(key, z.string())
export const modulesOf = ({ system }: Bed) =>
  system.import<typeof threadJobs>(new URL('fixtures/thread-jobs.ts', import.meta.url))

export async function untilAwaiting(run: RunHandle, message = 'go'): Promise<void> {
  for await (const { awaiting } of run.watch({ signal: AbortSignal.timeout(waitMs) }))
    if (awaiting?.messages?.includes(message) === true) return
  assert.fail(`The run has ended instead of waiting: ${String((await run.describe()).failure)}`)
}

/** The result, or the error of a run that has failed or was cancelled. */
export async function outcomeOf(run: RunHandle): Promise<unknown> {
  return await run.result(inTime).catch((error: unknown) => {
    assert.match(String((error as { code?: unknown }).code), /^(?:handler-failed|cancelled)$/, error as Error)
    return error
  })
}

/** Waits for the run's end, and reads all that it shows. */
export async function recordsOf(run: RunHandle): Promise<unknown> {
  const outcome = await outcomeOf(run)
  return [outcome, await run.describe(), await Array.fromAsync(run.logs()), await Array.fromAsync(run.events())]
}

/** Lets a paused run go on, which must then succeed. */
export async function finish(run: RunHandle): Promise<unknown> {
  const before = await run.describe()
  await run.send('go')
  await run.result(inTime)
  return [before, await recordsOf(run)]
}

/** The same for a run that is delayed, or between two attempts. */
export async function finishNow(run: RunHandle): Promise<unknown> {
  const before = await run.describe()
  assert.ok(await run.runNow(), 'The run was not delayed.')
  return [before, await run.result(inTime)]
}

/** The first of the planting's other runs that fits. */
export async function relativeOf(bed: Bed, fits: (run: RunSummary) => boolean): Promise<RunHandle | undefined> {
  const found = (await Array.fromAsync(bed.caller.runs.list({ prefix: bed.key }))).find(fits)
  return found && bed.caller.runs.get(found.key)
}

export async function existing(run: Promise<RunHandle | undefined>): Promise<RunHandle> {
  return (await run) ?? assert.fail('There is no such run.')
}

export function startBody({ caller, key, options }: Bed, more: StartOptions = {}): Promise<RunHandle> {
  return caller
    .open(bodies)
    .perform.with({ ...options, ...more })
    .start(key)
}

/** A run that `start` starts, and that then pauses. */
export function paused(start: (bed: Bed) => Promise<RunHandle>): Planting {
  return { plant: async (bed) => await untilAwaiting(await start(bed)), read: (bed) => finish(runOf(bed)) }
}

/** A run that `start` starts, and that then ends. */
export function ended(start: (bed: Bed) => Promise<RunHandle>): Planting {
  return { plant: async (bed) => await outcomeOf(await start(bed)), read: (bed) => recordsOf(runOf(bed)) }
}

/** A run that executes the body and pauses. It returns what the body gives in the replay. */
export function pausedAfter(body: Body): Planting {
  return {
    ...paused(startBody),
    async body(bed) {
      const result = await body(bed)
      await pause()
      return result
    },
  }
}

export function endedBy(body: Body): Planting {
  return { ...ended(startBody), body }
}

/** A paused run that has caught what its step has thrown. */
export function caught(thrownIn: (bed: Bed) => unknown): Planting {
  const body: Body = (bed) =>
    step('fail', () => Promise.reject(thrownIn(bed) as Error)).catch((error: unknown) => error)
  return pausedAfter(body)
}

/** A run whose first attempt, or that of its step, has failed. */
export function betweenAttempts(body: Body, options: StartOptions = {}): Planting {
  return {
    body,
    async plant(bed) {
      const run = await startBody(bed, options)
      await until(async () => (await run.describe()).state === 'waiting', 'an attempt has failed', waitMs)
    },
    read: (bed) => finishNow(runOf(bed)),
  }
}

/** A run that ends after it has started the paused run under its key with this suffix. */
export function leavingChild(suffix: string, body: Body): Planting {
  return {
    body,
    async plant(bed) {
      await (await startBody(bed)).result(inTime)
      await until(
        async () => (await relativeOf(bed, ({ key }) => key === bed.key + suffix)) !== undefined,
        'a child',
        waitMs,
      )
      await untilAwaiting(runOf(bed, suffix))
    },
    read: (bed) => finish(runOf(bed, suffix)),
  }
}

/** The run of the second of two starts. Its key is generated, so a further tag finds it. */
export function triggered(kind: 'debounce' | 'throttle'): Planting {
  return {
    async plant(bed) {
      const { key, value, options } = bed
      const echo = shopOf(bed).echo.with({ tags: [...options.tags, key], [kind]: { key, periodMs: hourMs } })
      const first = await echo.start('first')
      if (kind === 'throttle') await first.result(inTime)
      await echo.start(value)
    },
    async read({ caller, key }) {
      const found = (await Array.fromAsync(caller.runs.list({ tag: key }))).find(({ state }) => state !== 'done')
      return await finishNow(caller.runs.get(found?.key ?? assert.fail('There is no such run.')))
    },
  }
}

/** The run that `start` leaves under the key fails, and a start with a message then moves it aside. */
export function movedAside(start: (bed: Bed) => Promise<RunHandle>): Planting {
  return {
    async plant(bed) {
      await outcomeOf(await start(bed))
      await shopOf(bed)
        .failPlainly.with({ ...bed.options, message: { name: 'note' } })
        .start()
      await outcomeOf(runOf(bed))
    },
    read: async (bed) => await recordsOf(await existing(relativeOf(bed, ({ movedFrom }) => movedFrom === bed.key))),
  }
}

/** Commits what `act` has done. */
export async function inTransaction(bed: Bed, act: (transaction: pg.PoolClient) => Promise<unknown>): Promise<void> {
  const client = await bed.pool().connect()
  try {
    await client.query('begin')
    await act(client)
    await client.query('commit')
  } finally {
    client.release(true)
  }
}

export async function callFromSql(bed: Bed, name: 'start' | 'send', ...args: readonly unknown[]): Promise<void> {
  const { schema } = (bed.system.internals.member.engine as PostgresEngine).database.address
  const values = args.map((each, at) => (at < 2 ? each : JSON.stringify(each)))
  await bed.pool().query(`select ${schema}.${name}(${values.map((_, at) => `$${at + 1}`).join()})`, values)
}

/** A staged write that `stage` commits, and that is then refused. */
export function refused(stage: (bed: Bed) => Promise<unknown>): Planting {
  return {
    needs: 'postgres',
    async plant(bed) {
      await stage(bed)
      await until(async () => (await bed.refusedCalls()).includes(bed.key), 'the write is refused', waitMs)
    },
    read: (bed) => bed.refusedCalls(),
  }
}

/** Staged writes that wait, because an earlier run with their key cleans up. That run is no customer's. */
export function heldUp(
  stage: (bed: Bed, options: StartOptions & { transaction: object }) => Promise<unknown>,
): Planting {
  const isStaged = async ({ system, key }: Bed): Promise<boolean> =>
    (await system.internals.member.engine.staging?.read())?.some(
      ({ partition }) => partition === runPartitionOf(key),
    ) === true
  return {
    needs: 'postgres',
    async plant(bed) {
      const earlier = await shopOf(bed).cleanUpLate.with({ key: bed.key }).start()
      await untilAwaiting(earlier)
      await earlier.cancel()
      await untilAwaiting(earlier, 'cleaned')
      await inTransaction(bed, (transaction) => stage(bed, { ...bed.options, replace: 'ended', transaction }))
      assert.ok(await isStaged(bed), 'The write was not held up.')
    },
    async read(bed) {
      await runOf(bed).send('cleaned')
      await until(async () => !(await isStaged(bed)), 'the write has taken effect', waitMs)
      return await finish(runOf(bed))
    },
  }
}

/** A detached program that has ended. */
export function detached(wordsOf: (bed: Bed) => readonly string[], read: NonNullable<Planting['read']>): Planting {
  return {
    needs: 'daemon',
    outlivesErasure: true,
    async plant(bed) {
      await bed.command('exec', '--detach', `--name=${bed.key}`, ...wordsOf(bed))
      await outcomeOf(runOf(bed))
    },
    read,
  }
}

/** A program gets the text in two halves, so that its arguments do not contain it. */
export function halvesOf(text: string): readonly string[] {
  return [text.slice(0, 10), text.slice(10)]
}
