/** Work that looks healthy by its state, and what an operator can do about it, in a system without daemons. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { z } from 'zod'
import { Surveyor } from '../../src/admin/problems/problem-survey.ts'
import { defineService, defineWork, join, type RunHandle, step, type System } from '../../src/cardumen.ts'
import { lastSampledMs } from '../../src/core/members/metrics/sample-history.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { importOfStep } from '../support/library-import.ts'
import { eventually } from '../support/eventually.ts'
import { until } from '../support/until.ts'

const hourMs = 3_600_000
const retries = { attempts: 9, backoff: { initialMs: hourMs, maxMs: hourMs } }
const gate = Promise.withResolvers<void>()

function push({ attempt }: { readonly attempt: number }): number {
  if (attempt > 3) return attempt
  throw Object.assign(new AggregateError([new Error('the warehouse is down')]), { code: 'EDOWN' })
}

const shop = defineWork('shop', {
  async sync(earlierSteps: number) {
    for (let count = 0; count < earlierSteps; count++) await step('before', () => 0)
    const attempt = await step('push', push, retries)
    await step.sleep('replayed', 1)
    return attempt
  },
  job: () => push(step.run),
  steppedJob: () => {
    const { attempt } = step.run
    return step('push', () => push({ attempt }))
  },
  pack: (hangs: boolean) => step('label', () => (hangs ? gate.promise : undefined)),
  wrap: (hangs: boolean) => (hangs ? gate.promise : undefined),
  nap: () => step.sleep('nap', hourMs),
  approve: () => step.receive('approval', z.boolean()),
  pay: () => step.receive('paid', z.bigint()),
})

const waits = (run: RunHandle) => until(async () => (await run.describe()).state === 'waiting', 'the run waits')

describe('on call', () => {
  let sandbox: Sandbox
  let system: System
  const problemsOf = async (kind: string, laterMs = 0) =>
    (await new Surveyor(system.stateFolder, system).survey(undefined, Date.now() + laterMs)).problems.filter(
      (each) => each.kind === kind,
    )
  const told = (kind: string, why: RegExp, laterMs = 0) =>
    eventually(async () => assert.match((await problemsOf(kind, laterMs)).map((each) => each.why).join(), why))

  before(async () => {
    sandbox = new Sandbox()
    system = await join({ home: sandbox.home, release: 'v7' })
    sandbox.use(system)
    await system.serve(shop)
    // These fill the heads of the indexes, before any run that fails.
    for (const route of [{}, { queue: '/queues/q' }])
      await system
        .open(shop)
        .wrap.with({ ...route, delayMs: hourMs / 4 })
        .startMany(Array.from({ length: 300 }, () => false))
  })
  after(() => sandbox[Symbol.asyncDispose]())

  for (const [name, start] of Object.entries({
    'a step': () => system.open(shop).sync.start(0),
    'a step of a long queued run': () => system.open(shop).sync.with({ queue: '/queues/q' }).start(40),
    'a job': () =>
      system
        .open(shop)
        .job.with({ queue: '/queues/q', ...retries })
        .start(),
    'a job with steps': () => system.open(shop).steppedJob.with(retries).start(),
  }))
    it(`${name} that keeps failing is a problem, and can run now`, async () => {
      const run = await start()
      for (const failures of [1, 2, 3]) {
        await waits(run)
        assert.equal((await run.describe()).retrying?.failures, failures)
        if (failures === 3) await told('steps-failing', /failed 3 times: .*the warehouse is down \(code EDOWN\)/)
        else assert.deepEqual(await problemsOf('steps-failing'), [])
        assert.equal(await run.runNow(), true)
      }
      assert.equal(await run.result(), 4)
      assert.equal(await run.runNow(), false)
    })

  it('running now ends a delay, but not a sleep', async () => {
    for (const route of [{}, { queue: '/queues/q' }]) {
      const run = await system
        .open(shop)
        .nap.with({ ...route, delayMs: hourMs })
        .start()
      assert.equal(await run.runNow(), true)
      await waits(run)
      assert.equal(await run.runNow(), false)
    }
  })

  it('a step that runs far longer than its kind is named', async () => {
    await system.open(shop).pack(false)
    const run = await system.open(shop).pack.start(true)
    await told('steps-slow', /"label" has run for .* usually takes/, 60_000)
    const job = await system.open(shop).wrap.with({ queue: '/queues/q' }).start(true)
    await told('steps-slow', /The job has run for/, hourMs)
    gate.resolve()
    await Promise.all([run.result(), job.result()])
    assert.deepEqual(await problemsOf('steps-slow', hourMs), [])
  })

  it('a step that hangs on a thread is named, also if it is the first of its kind', slow, async () => {
    const path = `${sandbox.folder}/hang.mjs`
    writeFileSync(path, `${importOfStep}\nexport const hang = () => step('ask', () => new Promise(() => {}))`)
    const run = await system.import<{ hang(): Promise<void> }>(path).hang.with({ timeoutMs: Infinity }).start()
    await told('steps-slow', /"ask" has run for .* no time limit/, hourMs)
    assert.deepEqual(await problemsOf('steps-slow', 60_000), [])
    await run.cancel({ force: true })
  })

  it('a cycle of calls between objects is a deadlock, also behind another call', slow, async () => {
    const Room = defineService(
      'room',
      { visit: { input: z.array(z.string()) } },
      { state: z.object({}), timeLimitMs: hourMs },
    )
    const [leaving, first] = [new AbortController(), Promise.withResolvers<void>()]
    await system.serve(Room, {
      async visit([next, ...rest], context) {
        await first.promise
        if (next !== undefined) await context.system.open(Room, next).visit(rest, { signal: leaving.signal })
      },
    })
    const visits = Promise.allSettled([[], ['/b', '/a']].map((route) => system.open(Room, '/a').visit(route)))
    assert.deepEqual(await problemsOf('deadlock'), [])
    first.resolve()
    await told('deadlock', /holds \/a .* of \/b.* waits for the object \/a\.$/)
    leaving.abort()
    await visits
  })

  it('the shell runs a job now, sends it a long number, and shows the release', slow, async () => {
    const run = await system.open(shop).pay.with({ key: 'pay', delayMs: hourMs }).start()
    assert.equal((await sandbox.run(['work', 'send', 'pay', 'paid', '{'])).code, 2)
    assert.equal((await sandbox.run(['work', 'send', 'pay', 'paid', '1234567890123456789'])).code, 0)
    assert.match((await sandbox.run(['work', 'runs', '--function', 'pay', '--run-now'])).stdout, /pay: due now/)
    assert.equal(await run.result(), 1234567890123456789n)
    const { stdout: audit } = await sandbox.run(['audit', '--json'])
    for (const act of ['sent', 'ran-now']) assert.ok(audit.includes(`"${act}"`), audit)
    assert.match((await sandbox.run(['status'])).stdout, /RELEASE.*\n.* v7/s)
  })

  it('the shell says what a run awaits, and what has become of a message', slow, async () => {
    const run = await system.open(shop).approve.with({ key: 'approve' }).start()
    await waits(run)
    const misspelt = await sandbox.run(['work', 'send', 'approve', 'aproval', 'true'])
    assert.equal(misspelt.code, 0)
    assert.match(misspelt.stderr, /The run awaits "approval"/)
    const { stdout } = await sandbox.run(['work', 'runs', 'approve'])
    assert.match(stdout, /awaits +message "approval" \(boolean\), but has not read "aproval"/)
    const refused = await sandbox.run(['work', 'send', 'approve', ' approval ', '"yes"'])
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /has dropped the message.*expected boolean.*goes on waiting/s)
    await run.send('approval', true)
    assert.equal(await run.result(), true)
  })

  it('a worker keeps the history', slow, () =>
    until(async () => (await lastSampledMs(system.internals.member.engine)) > 0, 'there is a sample'),
  )
})
