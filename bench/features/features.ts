/** The features, each with its input and its floor. A feature prepares its input, times one use of it, and checks the answer. */
import assert from 'node:assert/strict'
import { join as joinPath } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { z } from 'zod'
import { defineService, defineTopic, join, type RunFilter, type RunHandle } from '../../src/cardumen.ts'
import { connectGateway, grant, serveGateway } from '../../src/gateway.ts'
import { eventsResponse, serveHttp } from '../../src/http.ts'
import * as floors from './floors.ts'
import { fastest, type Floor, inParallel, numbers, post, records, timed } from './floors.ts'
import { HOUR_MS, joinStore, type Stage, type Store, work } from './stage.ts'

/** `name` is new for each measurement, and serves as a key, a prefix of keys or a path. */
type Use = Stage & { readonly size: number; readonly name: string; readonly time?: typeof timed }

export interface Feature {
  /** `--only` selects it by its first words. */
  readonly what: string
  /** That of the large input. */
  readonly size: number
  readonly floor: Floor
  readonly needsPostgres?: boolean
  /** Resolves to milliseconds. */
  measure(use: Use): Promise<number>
}

const Echo = defineService('echo', {
  number: { input: z.number(), output: z.number() },
  records: {
    input: z.array(z.object({ id: z.number(), name: z.string() })),
    output: z.array(z.object({ id: z.number(), name: z.string() })),
  },
})
const patient = { timeoutMs: 120_000 }

function feature(what: string, size: number, floor: Floor, measure: Feature['measure']): Feature {
  return { what, size, floor, measure }
}

function onPostgres(...parts: Parameters<typeof feature>): Feature {
  return { ...feature(...parts), needsPostgres: true }
}

const echoOf = ({ system }: Use) => system.open(work).echo
const keysOf = ({ name, size }: Use): string[] => numbers(size).map((at) => `${name}-${at}`)
const queueOf = ({ system, name }: Use) => system.queue(`/queues/${name}`)
const filterOf = ({ name }: Use): RunFilter => ({ prefix: `${name}-`, ...patient })

async function startAll(use: Use, functionName: 'echo' | 'fail' | 'oneStep' | 'wait', delayMs?: number): Promise<void> {
  await queueOf(use).describe()
  const start = use.system.open(work)[functionName].with({ queue: `/queues/${use.name}`, delayMs })
  await (start as ReturnType<typeof echoOf>).startMany(keysOf(use), (key) => ({ key: key as string }))
}

async function untilIdle(use: Use): Promise<void> {
  for (;;) {
    const { ready, running } = await queueOf(use).describe()
    if (ready + running === 0) return
    await delay(20)
  }
}

/** Times `action` on jobs that have ended or wait, or with `delayed` have not begun. It answers with the number that it has reached. */
function onJobs(kind: 'delayed' | Parameters<typeof startAll>[1], action: (use: Use) => Promise<number>) {
  return async (use: Use): Promise<number> => {
    await (kind === 'delayed' ? startAll(use, 'echo', HOUR_MS) : startAll(use, kind))
    await untilIdle(use)
    const elapsedMs = await (use.time ?? timed)(async () => assert.equal(await action(use), use.size))
    await untilIdle(use)
    return elapsedMs
  }
}

async function runOf(use: Use, functionName: 'steps' | 'map' | 'children' | 'emit'): Promise<RunHandle> {
  const run = await use.system.open(work)[functionName].with({ key: use.name }).start(use.size)
  await run.result(patient)
  return run
}

function onRun(functionName: Parameters<typeof runOf>[1], action: (run: RunHandle, use: Use) => Promise<number>) {
  return async (use: Use): Promise<number> => {
    const run = await runOf(use, functionName)
    return await (use.time ?? timed)(async () => assert.equal(await action(run, use), use.size))
  }
}

async function count(items: AsyncIterable<unknown>): Promise<number> {
  return (await Array.fromAsync(items)).length
}

async function lines(output: Promise<string>): Promise<number> {
  return (await output).split('\n').length - 1
}

/** A command is timed without what it takes to start and join. */
function asCommand(measure: Feature['measure']): Feature['measure'] {
  return async (use) => {
    const startMs = await use.commandStartMs()
    return Math.max(1, (await measure(use)) - startMs)
  }
}

function asListing(measure: Feature['measure']): Feature['measure'] {
  return asCommand((use) => measure({ ...use, time: fastest }))
}

const runsCommand = ({ command, store, name }: Use, ...words: string[]): Promise<string> =>
  command(store, 'work', 'runs', `--prefix=${name}-`, '--json', ...words)

async function declareSchedules(use: Use): Promise<void> {
  await inParallel(use.size, (at) => use.system.schedule(`/${use.name}/${at}`, '0 9 1 1 *', echoOf(use)))
}

/** A system of its own, with delayed jobs and no members. */
async function storeOfJobs(use: Use): Promise<Store> {
  const store = await use.newStore()
  await using system = await joinStore(store)
  await startAll({ ...use, system }, 'echo', HOUR_MS)
  return store
}

async function overHttp(use: Use, call: (url: string) => Promise<unknown>): Promise<number> {
  await using _served = await use.system.serve(Echo, { number: (at) => at, records: (all) => all }, { name: 'echo' })
  await using http = await serveHttp(use.system, Echo, { bodyBytesMax: 2 ** 24 })
  return await timed(() => call(String(http.url)))
}

function applied({ system, sql }: Use, statement: string): Promise<number> {
  return timed(async () => {
    await sql(statement)
    await system.internals.work.runs.committed.apply({ timeoutMs: Infinity })
  })
}

export const FEATURES: readonly Feature[] = [
  feature(
    'list runs',
    1_000,
    floors.reads,
    onJobs('delayed', (use) => count(use.system.runs.list(filterOf(use)))),
  ),
  feature(
    'search runs by text',
    1_000,
    floors.reads,
    onJobs('delayed', async ({ system, name }) => {
      const pages = await Array.fromAsync(system.runs.search({ text: name, queue: `/queues/${name}` }))
      return pages.flatMap(({ runs }) => runs).length
    }),
  ),
  feature(
    'describe runs at once',
    1_000,
    floors.reads,
    onJobs(
      'oneStep',
      async (use) => (await Promise.all(keysOf(use).map((key) => use.system.runs.get(key).describe()))).length,
    ),
  ),
  feature(
    'results of runs at once',
    1_000,
    floors.reads,
    onJobs(
      'echo',
      async (use) => (await Promise.all(keysOf(use).map((key) => use.system.runs.get(key).result()))).length,
    ),
  ),
  feature(
    'watch runs at once',
    1_000,
    floors.reads,
    onJobs(
      'echo',
      async (use) => (await Promise.all(keysOf(use).map((key) => count(use.system.runs.get(key).watch())))).length,
    ),
  ),
  feature(
    'cancel jobs',
    1_000,
    floors.writes,
    onJobs('delayed', async (use) => (await use.system.runs.cancel(filterOf(use))).cancelled.length),
  ),
  feature(
    'cancel waiting runs',
    1_000,
    floors.writes,
    onJobs('wait', async (use) => (await use.system.runs.cancel(filterOf(use))).cancelled.length),
  ),
  feature(
    'retry failed jobs',
    1_000,
    floors.writes,
    onJobs('fail', (use) => queueOf(use).retryFailed()),
  ),
  feature(
    'empty a queue',
    1_000,
    floors.writes,
    onJobs('delayed', (use) => queueOf(use).empty({ all: true })),
  ),
  feature(
    'remove jobs',
    1_000,
    floors.writes,
    onJobs('delayed', (use) => queueOf(use).remove(keysOf(use))),
  ),
  feature(
    'clean a queue',
    1_000,
    floors.writes,
    onJobs('echo', (use) => queueOf(use).clean()),
  ),
  feature(
    'delete jobs',
    1_000,
    floors.writes,
    onJobs('echo', async (use) => (await use.system.runs.delete(filterOf(use))).deleted),
  ),
  feature(
    'delete runs with a step',
    1_000,
    floors.writes,
    onJobs('oneStep', async (use) => (await use.system.runs.delete(filterOf(use))).deleted),
  ),
  feature(
    'delete a run with children',
    1_000,
    floors.writes,
    onRun('children', async ({ key }, { system }) => (await system.runs.delete(key, patient)).deleted - 1),
  ),
  feature(
    'send to runs at once',
    1_000,
    floors.writes,
    onJobs(
      'wait',
      async (use) =>
        (await Promise.all(keysOf(use).map((key) => use.system.runs.get(key).send('other', 1, patient)))).length,
    ),
  ),
  feature('send to one run at once', 900, floors.writes, async ({ system, size }) => {
    const run = await system.open(work).wait.start()
    return await timed(() => Promise.all(numbers(size).map((at) => run.send('item', at, patient))))
  }),
  feature('receive a full inbox', 900, floors.commits, async ({ system, size }) => {
    const run = await system.open(work).receive.with({ delayMs: HOUR_MS }).start(size)
    await Promise.all(numbers(size).map((at) => run.send('item', at, patient)))
    return await timed(() => run.runNow().then(() => run.result(patient)))
  }),
  feature('steps in a row', 500, floors.commits, (use) => timed(() => runOf(use, 'steps'))),
  feature('map items', 10_000, floors.writes, (use) => timed(() => runOf(use, 'map'))),
  feature('children of one run', 1_000, floors.writes, (use) => timed(() => runOf(use, 'children'))),
  feature('cancel a run with children', 1_000, floors.writes, async (use) => {
    const run = await use.system.open(work).children.with({ key: use.name }).start(use.size, HOUR_MS)
    for await (const { state } of run.watch()) if (state === 'waiting') break
    return await timed(() => run.cancel(patient).then(() => assert.rejects(run.result(patient), { code: 'cancelled' })))
  }),
  feature(
    'describe a long journal',
    10_000,
    floors.reads,
    onRun('map', async (run) => (await run.describe()).steps.filter(({ name }) => name !== 'item').length),
  ),
  feature(
    'fork a long journal',
    500,
    floors.writes,
    onRun('steps', async (run, { size }) => {
      await (await run.fork(`step ${size - 1}`)).result(patient)
      return size
    }),
  ),
  feature('value as an argument and a result', 100_000, floors.oneValue, (use) => {
    const value = records(use.size)
    return timed(async () => assert.equal(((await echoOf(use)(value)) as unknown[]).length, use.size))
  }),
  feature('events emitted', 20_000, floors.writes, (use) => timed(() => runOf(use, 'emit'))),
  feature(
    'events read',
    20_000,
    floors.reads,
    onRun('emit', (run) => count(run.events())),
  ),
  feature('schedules declared', 300, floors.sharedCommits, (use) => timed(() => declareSchedules(use))),
  feature('topic messages published at once', 2_000, floors.writes, ({ system, name, size }) => {
    const topic = defineTopic(name, z.number())
    return timed(() => Promise.all(numbers(size).map((at) => system.publish(topic, at))))
  }),
  feature('topic messages of one key consumed', 2_000, floors.writes, async ({ system, name, size }) => {
    const topic = defineTopic(name, z.number())
    await Promise.all(numbers(size).map((at) => system.publish(topic, at, { key: 'one' })))
    const stop = new AbortController()
    return await timed(async () => {
      for await (const at of system.subscribe(topic, { as: 'all', signal: stop.signal }))
        if (at === size - 1) stop.abort()
    })
  }),
  feature('command `work runs`', 2_000, floors.reads, asListing(onJobs('delayed', (use) => lines(runsCommand(use))))),
  feature(
    'command `work runs --cancel`',
    1_000,
    floors.writes,
    asCommand(onJobs('delayed', (use) => lines(runsCommand(use, '--cancel', '--yes')))),
  ),
  feature(
    'command `work runs --retry`',
    1_000,
    floors.writes,
    asCommand(onJobs('fail', (use) => lines(runsCommand(use, '--retry', '--yes')))),
  ),
  feature(
    'command `work runs KEY`',
    5_000,
    floors.reads,
    asListing(
      onRun('map', async ({ key }, { command, store, size }) =>
        Math.min(size, await lines(command(store, 'work', 'runs', key))),
      ),
    ),
  ),
  feature(
    'command `work schedules`',
    300,
    floors.reads,
    asCommand(async (use) => {
      await declareSchedules(use)
      return await fastest(() => use.command(use.store, 'work', 'schedules'))
    }),
  ),
  feature(
    'command `work queues`',
    300,
    floors.reads,
    asCommand(async (use) => {
      await inParallel(use.size, (at) => use.system.queue(`/queues/${use.name}-${at}`).describe())
      return await fastest(() => use.command(use.store, 'work', 'queues'))
    }),
  ),
  feature(
    'command `work queues --failed`',
    1_000,
    floors.reads,
    asListing(
      onJobs('fail', ({ command, store, name }) =>
        lines(command(store, 'work', 'queues', `/queues/${name}`, '--failed')),
      ),
    ),
  ),
  feature('command `backup`, then `restore`', 5_000, floors.writes, async (use) => {
    const [from, to] = [await storeOfJobs(use), await use.newStore()]
    const file = joinPath(use.folder, `${use.name}.db`)
    return await timed(() => use.command(from, 'backup', file).then(() => use.command(to, 'restore', file)))
  }),
  onPostgres('command `migrate` to SQLite', 5_000, floors.writes, async (use) => {
    const from = await storeOfJobs(use)
    return await timed(() => use.command(from, 'migrate', '--to', 'sqlite'))
  }),
  feature('http calls', 1_000, floors.echoes, (use) =>
    overHttp(use, (url) => inParallel(use.size, (at) => post(`${url}number`, at))),
  ),
  feature('http call with a large value', 50_000, floors.oneEcho, (use) =>
    overHttp(use, (url) => post(`${url}records`, records(use.size))),
  ),
  feature(
    'http events',
    20_000,
    floors.reads,
    onRun('emit', async (run) => {
      const response = await eventsResponse(run, new Request('http://localhost/'))
      return (await response.text()).split('"value"').length - 1
    }),
  ),
  feature('gateway calls', 1_000, floors.echoes, async ({ system, folder, name, size }) => {
    await using served = await system.serve(Echo, { number: (at) => at, records: (all) => all })
    await system.directory.enter(`/${name}`, served.capability)
    await using gateway = await serveGateway(system, { port: 0 })
    const invitation = await grant(system, name, `/${name}`, {
      operations: ['number'],
      quota: { calls: size, atOnce: 256 },
      address: gateway.address,
    })
    await using partner = await join({ home: folder, system: name })
    await using _connected = await connectGateway(partner, invitation, '/echo')
    const echo = partner.open(Echo, '/echo')
    return await timed(() => inParallel(size, (at) => echo.number(at)))
  }),
  feature('sql view of runs', 1_000, floors.reads, async (use) => {
    await use.command(use.store, 'work', 'views')
    const query = `select * from work_runs where queue = '/queues/${use.name}'`
    return await onJobs('oneStep', async ({ sql }) => (await sql(query)).length)(use)
  }),
  onPostgres('sql starts in one group', 1_000, floors.writes, (use) =>
    applied(
      use,
      `select cardumen.start('features', 'echo', '[]', '{"delayMs": ${HOUR_MS}, "queue": "/queues/${use.name}", "group": "one"}') from generate_series(1, ${use.size})`,
    ),
  ),
  onPostgres(
    'sql messages to runs',
    1_000,
    floors.writes,
    onJobs('wait', async (use) => {
      await applied(
        use,
        `select cardumen.send('${use.name}-' || at, 'other') from generate_series(0, ${use.size - 1}) at`,
      )
      return use.size
    }),
  ),
  onPostgres('sql messages to one run', 900, floors.writes, async (use) => {
    const { key } = await use.system.open(work).wait.start()
    return await applied(use, `select cardumen.send('${key}', 'item') from generate_series(1, ${use.size})`)
  }),
  onPostgres('sql start with a large value', 100_000, floors.oneValue, (use) =>
    applied(
      use,
      `select cardumen.start('features', 'echo', '${JSON.stringify([records(use.size)])}', '{"delayMs": ${HOUR_MS}}')`,
    ),
  ),
]
