/** One trace follows a request through members and threads. All processes have the real SDK, which writes to one file. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { context, createTraceState, ROOT_CONTEXT, trace } from '@opentelemetry/api'
import { z } from 'zod'
import { defineService, join, type System } from '../../../../src/cardumen.ts'
import { traceContextKey } from '../../../../src/kernel/service.ts'
import { ended, Sandbox } from '../../../cli/fixtures/sandbox.ts'
import { slow } from '../../../support/effort.ts'
import { until } from '../../../support/until.ts'
import { collectorUrl, pathsOf, spansIn, workUrl } from './fixtures/collected.ts'
import type { CollectedSpan } from './fixtures/collector.ts'
import type * as Work from './fixtures/work.ts'
import { mark, marks, refuse } from './fixtures/work.ts'

const Shop = defineService('shop', {
  mark: { input: z.string(), output: z.string() },
  forward: { output: z.string() },
  marks: { output: z.string(), stream: true },
  watch: { output: z.number(), stream: true },
  size: { raw: true },
  refuse: {},
})
const Till = defineService(
  'till',
  { add: {}, close: {}, ring: {} },
  { state: z.object({ sum: z.number().default(0) }) },
)
const longTimeout = { timeoutMs: 60_000 }

describe('spans', () => {
  const sandbox = new Sandbox()
  const file = joinPath(sandbox.folder, 'spans.jsonl')
  /** It has joined before the SDK was registered, so it has no tracer. */
  let untraced: System
  let caller: System

  before(async () => {
    const joined = async (name: string): Promise<System> => {
      const system = await join({ home: sandbox.home, name })
      sandbox.use(system)
      return system
    }
    untraced = await joined('untraced')
    process.env['SPANS_FILE'] = file
    await import(collectorUrl)
    await ensureDaemons(1)
    const server = await joined('server')
    const handlers = {
      mark,
      forward: () => server.import<typeof Work>(workUrl).mark('in job'),
      marks: () => marks('in stream'),
      async *watch() {
        for (;;) yield await delay(1, 1)
      },
      size: (bytes: Uint8Array) => Uint8Array.of(bytes.length % 251),
      refuse,
    }
    await server.serve(Shop, handlers, { name: 'shop' })
    await untraced.serve(Shop, handlers, { name: 'plain' })
    const work = server.import<typeof Work>(workUrl)
    await server.serve(Till, {
      add: async (_, { state }) => {
        state.sum += (await mark(`in ${Till.name}`)).length
      },
      close: (_, { start, setAlarm }) => {
        start(work.mark, 'in run')
        setAlarm('ring', 0)
      },
      ring: async () => void (await mark('in alarm')),
    })
    caller = await joined('caller')
    await until(
      () => ['shop', 'plain'].every((name) => caller.internals.member.servers(name).length > 0),
      'the names are known',
    )
    await until(() => untraced.internals.member.servers('shop').length > 0, 'the name is known')
  })
  after(() => sandbox[Symbol.asyncDispose]())

  async function ensureDaemons(count: number): Promise<void> {
    const up = await ended(
      sandbox.start(['up', '-m', String(count), '-t', '1'], { env: { NODE_OPTIONS: `--import ${collectorUrl}` } }),
    )
    assert.equal(up.code, 0, up.stderr)
  }

  /** Runs `work` under a new root span, and returns the id of its trace. */
  function request(work: () => Promise<unknown>): Promise<string> {
    return trace.getTracer('test').startActiveSpan('request', async (span) => {
      await work()
      span.end()
      return span.spanContext().traceId
    })
  }

  /** Waits until the trace has these leaves and their ancestors, and no other span. Paths leave out the root. */
  async function assertTrace(traceId: string, leaves: readonly string[]): Promise<CollectedSpan[]> {
    const spans = (): CollectedSpan[] => spansIn(file).filter((span) => span.traceId === traceId)
    const found = (): string[] => {
      const paths = [...new Set(pathsOf(spans()))]
      const isLeaf = (path: string): boolean => !paths.some((other) => other.startsWith(`${path} > `))
      return paths.filter(isLeaf).map((path) => path.replace(/^internal request > /, ''))
    }
    const expected = leaves.toSorted()
    await until(() => found().toSorted().join() === expected.join(), 'the spans').catch(() => undefined)
    assert.deepEqual(found().toSorted(), expected)
    return spans()
  }

  function named(spans: readonly CollectedSpan[], label: string): CollectedSpan[] {
    return spans.filter((span) => span.label === label)
  }

  it('follow a call through its handler into a job on a thread of another process', async () => {
    const traceId = await request(() => caller.open(Shop).forward(undefined, longTimeout))
    const spans = await assertTrace(traceId, [
      'client shop/forward > server shop/forward > client work/mark > server work/mark > internal in job',
    ])
    assert.equal(spans.length, 6)
    const rpc = { 'rpc.system.name': 'cardumen', 'rpc.method': 'shop/forward' }
    assert.deepEqual(named(spans, 'client shop/forward')[0]?.attributes, {
      ...rpc,
      'cardumen.target': 'shop',
      'cardumen.member': 'caller',
    })
    assert.deepEqual(named(spans, 'server shop/forward')[0]?.attributes, {
      ...rpc,
      'cardumen.caller': caller.internals.member.address,
      'cardumen.member': 'server',
    })
    const [job] = named(spans, 'server work/mark')
    const runner = caller.members().find(({ id }) => id === job?.attributes['cardumen.member'])
    assert.ok(runner)
    assert.equal(job?.pid, runner.pid)
  })

  it('of concurrent requests stay apart, though their calls and jobs share messages', slow, async () => {
    await ensureDaemons(2)
    const work = caller.import<typeof Work>(workUrl)
    const names = ['a', 'b', 'c', 'd']
    const both = (name: string): Promise<unknown> =>
      Promise.all([caller.open(Shop).mark(name), work.mark(name), work.mark.map([name, name], { concurrency: 1 })])
    const traceIds = await Promise.all(names.map((name) => request(() => both(name))))
    for (const [index, name] of names.entries()) {
      const spans = await assertTrace(traceIds[index] as string, [
        `client shop/mark > server shop/mark > internal ${name}`,
        `client work/mark > server work/mark > internal ${name}`,
      ])
      assert.equal(named(spans, 'client work/mark').length, 3)
    }
  })

  it('cover a stream until it ends or its reader leaves, and a generator on a thread', slow, async () => {
    const shop = caller.open(Shop)
    const traceId = await request(async () => {
      await Array.fromAsync(shop.marks())
      for await (const _ of shop.watch()) break
      await Array.fromAsync(caller.import<typeof Work>(workUrl).marks('in generator'))
    })
    const spans = await assertTrace(traceId, [
      'client shop/marks > server shop/marks > internal in stream',
      'client shop/watch > server shop/watch',
      'client work/marks > server work/marks > internal in generator',
    ])
    assert.equal(named(spans, 'internal in stream').length, 2)
    assert.deepEqual(
      spans.filter(({ error }) => error !== undefined),
      [],
    )
  })

  it('follow a request that is cut into cells', slow, async () => {
    const traceId = await request(async () =>
      assert.deepEqual([...(await caller.open(Shop).size(new Uint8Array(251_007)))], [7]),
    )
    await assertTrace(traceId, ['client shop/size > server shop/size'])
  })

  it('carry the code of an error, and whether the call ran', async () => {
    const traceId = await request(async () => {
      await assert.rejects(caller.open(Shop).refuse(), { code: 'handler-failed' })
      await assert.rejects(caller.open(Shop).mark(7 as never), { code: 'input-refused' })
      await assert.rejects(caller.import<typeof Work>(workUrl).refuse(), { code: 'handler-failed' })
    })
    const spans = await assertTrace(traceId, [
      'client shop/refuse > server shop/refuse',
      'client shop/mark',
      'client work/refuse > server work/refuse',
    ])
    assert.doesNotMatch(readFileSync(file, 'utf8'), /cap:AQ/)
    for (const { label, attributes, error } of spans.filter(({ parentId }) => parentId !== undefined)) {
      const [code, executed] = label === 'client shop/mark' ? ['input-refused', 'no'] : ['handler-failed', 'yes']
      const told = ['error.type', 'rpc.status_code', 'cardumen.executed'].map((name) => attributes[name])
      assert.deepEqual(told, [code, code, executed], label)
      assert.match(error ?? '', executed === 'yes' ? /out of stock\\u001b at cap:…/ : /shop\.mark/)
    }
  })

  it('follow calls of a durable object that wait for each other, also in a transaction', async () => {
    const traceIds = await Promise.all([
      request(() => caller.open(Till, '/till').add(undefined, longTimeout)),
      request(() => caller.open(Till, '/till').add(undefined, { ...longTimeout, key: 'once' })),
      request(() => caller.transaction((each) => each.open(Till, '/till').add(), longTimeout)),
    ])
    for (const traceId of traceIds) await assertTrace(traceId, ['client till/add > server till/add > internal in till'])
  })

  it('follow a run that an object starts; its alarm begins a new trace', slow, async () => {
    const traceId = await request(() => caller.open(Till, '/till').close(undefined, longTimeout))
    await assertTrace(traceId, ['client till/close > server till/close > consumer run work/mark > internal in run'])
    await until(() => pathsOf(spansIn(file)).includes('internal alarm till/ring > internal in alarm'), 'the alarm')
  })

  it('follow a queued job, but not the runs of a schedule, which each begin a trace', slow, async () => {
    const work = caller.import<typeof Work>(workUrl)
    const traceId = await request(async () => {
      await (await work.mark.with({ queue: caller.queue('/queue') }).start('in queue')).result(longTimeout)
      const schedule = await caller.schedule('/yearly', '0 0 29 2 *', work.mark, { args: ['in schedule'] })
      await schedule.runNow(longTimeout)
    })
    const path = 'producer start work/mark > consumer run work/mark > internal in'
    await until(() => pathsOf(spansIn(file)).includes(`${path} schedule`), 'the scheduled run')
    await assertTrace(traceId, [`${path} queue`])
  })

  it('pass on the decision not to sample, and the state of the trace', async () => {
    const under = (traceId: string, traceFlags: number): Promise<unknown> => {
      const parent = { traceId, spanId: '1'.repeat(16), traceFlags, traceState: createTraceState('shop=blue') }
      return context.with(trace.setSpanContext(ROOT_CONTEXT, parent), () => caller.open(Shop).forward())
    }
    const [dropped, kept] = ['d'.repeat(32), 'e'.repeat(32)]
    const before = new Set(spansIn(file).map(({ spanId }) => spanId))
    await under(dropped, 0)
    await under(kept, 1)
    const spans = await assertTrace(kept, [
      '? > client shop/forward > server shop/forward > client work/mark > server work/mark > internal in job',
    ])
    assert.ok(spans.every(({ traceState }) => traceState === 'shop=blue'))
    const added = spansIn(file).filter(({ spanId }) => !before.has(spanId))
    assert.equal(named(added, 'internal in job').length, 1)
  })

  it('are not needed on both sides, and a malformed context begins a new trace', async () => {
    await assertTrace(await request(() => caller.open(Shop, 'plain').size(Uint8Array.of(1))), ['client shop/size'])
    const contexts = [undefined, '', 'x'.repeat(600), `00-${'0'.repeat(32)}-${'0'.repeat(16)}-01`, '00-\u202e<script>']
    for (const each of contexts) await untraced.open(Shop).mark('alone', { [traceContextKey]: each })
    const count = (): number =>
      pathsOf(spansIn(file)).filter((path) => path === 'server shop/mark > internal alone').length
    await until(() => count() === contexts.length, 'a trace for each call')
  })

  it('leave no context in a run that a member without a tracer has stored, and it executes', slow, async () => {
    const run = await untraced.import<typeof Work>(workUrl).mark.start('untraced')
    assert.equal(await run.result(longTimeout), 'untraced')
    const [row] = await untraced.internals.member.engine.runs.read([run.key])
    assert.doesNotMatch(Buffer.from(row?.details ?? 'traceContext').toString('latin1'), /traceContext/)
    await until(() => pathsOf(spansIn(file)).includes('consumer run work/mark > internal untraced'), 'its own trace')
  })

  it('follow a durable run to another member after kill -9, and into its child', slow, async () => {
    await ensureDaemons(2)
    const pidFile = joinPath(sandbox.folder, 'packer')
    const packer = (): number => (existsSync(pidFile) ? Number(readFileSync(pidFile, 'utf8')) : 0)
    const traceId = await request(async () => {
      const run = await caller.import<typeof Work>(workUrl).order.with({ key: 'o' }).start(pidFile)
      await until(() => packer() > 0 && named(spansIn(file), 'internal step charge').length > 0, 'the second step')
      assert.notEqual(packer(), process.pid)
      process.kill(packer(), 'SIGKILL')
      assert.equal(await run.result(longTimeout), 'shipped')
    })
    const moved = 'producer start work/order > consumer run work/order'
    const spans = await assertTrace(traceId, [
      '? > internal step charge > internal charged',
      `${moved} > internal step pack`,
      `${moved} > consumer run work/ship > internal step label`,
    ])
    assert.deepEqual(
      named(spans, 'internal step charge').map(({ pid }) => pid),
      [packer()],
    )
    assert.notEqual(named(spans, 'internal step pack')[0]?.pid, packer())
    const has = (label: string, attribute: string, value: unknown, error?: string): boolean =>
      named(spansIn(file), label).some((span) => span.attributes[attribute] === value && span.error === error)
    await until(() => has('consumer run work/order', 'cardumen.run.outcome', 'done'), 'the end of the run')
    assert.ok(has('consumer run work/order', 'cardumen.run.key', 'o'))
    assert.ok(has('internal step label', 'cardumen.step.attempt', 1, 'out of stock\\u001b at cap:…'))
    assert.ok(has('internal step label', 'cardumen.step.attempt', 2))
  })
})
