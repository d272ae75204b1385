/** What the tools say of failures, members, queues, schedules and problems is true of the system. */
import assert from 'node:assert/strict'
import { after, before, it } from 'node:test'
import { queueProblems, runProblems } from '../../src/admin/problems/work-problems.ts'
import { CardumenError } from '../../src/base/cardumen-error.ts'
import { encode } from '../../src/base/codec/codec.ts'
import { defineWork, join, step, type System } from '../../src/cardumen.ts'
import { failureGroupsOf } from '../../src/console/work/failure-groups.ts'
import { workOperations } from '../../src/console/work/work-operations.ts'
import { text } from '../../src/kernel/schemas.ts'
import { failureOf } from '../../src/work/replay/run-ends.ts'
import { failureTextOf } from '../../src/work/runs/state/run-failure-text.ts'
import { pauseWork, resumeWork } from '../../src/core/members/work-pause.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { slow } from '../support/effort.ts'
import { eventually } from '../support/eventually.ts'
import { fc } from '../support/seeded-properties.ts'
import { until } from '../support/until.ts'

const hourMs = 3_600_000
const shop = defineWork('shop', { echo: (value?: unknown) => value, fail: () => Promise.reject(new Error('No.')) })
const closing = new AbortController()
const { signal } = closing
let sandbox: Sandbox
let system: System
let operations: ReturnType<typeof workOperations>

before(async () => {
  sandbox = new Sandbox()
  system = await join({ home: sandbox.home, name: 'seller' })
  sandbox.use(system)
  await system.serve(shop)
  operations = workOperations({ system, capability: system.directory.capability, signal })
})
after(async () => {
  closing.abort()
  await sandbox[Symbol.asyncDispose]()
})

it('groups runs that fail alike, whatever their keys and the name of their step', async () => {
  const part = fc.constantFrom(
    '"',
    '" ',
    ' ',
    '\\',
    '": ',
    '" failed: ',
    '" failed at step "',
    'The run "',
    'tv',
    'ñ',
    '55',
  )
  const name = fc.array(part, { minLength: 1, maxLength: 4 }).map((parts) => `x${parts.join('')}x`)
  const failure = (key: string, stepName: string, error: Error): Uint8Array => {
    const at = { type: 'step', name: stepName, occurrence: 0 } as const
    return failureOf(key, { error, record: error, explanation: error.message, step: at }, undefined, false, 0).value
  }
  await fc.assert(
    fc.property(fc.array(name, { minLength: 2, maxLength: 4 }), name, (keys, stepName) => {
      fc.pre(!stepName.includes('The run "'))
      const runs = keys.map((key) => {
        const failed = failureTextOf(failure(key, stepName, new Error('declined')))
        assert.equal(failed, `at step ${JSON.stringify(stepName)}: declined`)
        return {
          key: `order ${key}`,
          module: '',
          functionName: '',
          state: 'failed',
          startedAtMs: 0,
          failure: failed,
        } as const
      })
      assert.partialDeepStrictEqual(failureGroupsOf(runs), [{ count: keys.length, step: { name: stepName } }])
      const quoting = runs.map((run) => ({
        ...run,
        failure: `No stock for ${run.key}, or ${JSON.stringify(run.key)}.`,
      }))
      assert.deepEqual(
        failureGroupsOf(quoting).map(({ pattern }) => pattern),
        ['No stock for …, or "…".'],
      )
    }),
  )
  const older = 'The run "tv 55" black" failed at step.call "pay": The run "a "b" c" failed: declined'
  assert.equal(failureTextOf(encode(new CardumenError('handler-failed', older))), 'at step.call "pay": declined')
})

it('lists the jobs of a member, although they have no steps', async () => {
  const { echo, fail } = system.open(shop)
  await Promise.all([echo(1), echo.with({ queue: system.queue('/jobs') })(2), assert.rejects(fail())])
  const totalOf = async (member: string): Promise<number> =>
    (await operations.workRuns.run({ filter: { member } }, signal)).total
  await eventually(async () => assert.deepEqual([await totalOf('seller'), await totalOf('other')], [3, 0]))
})

it('notes an extra run on its schedule, also beyond a new declaration', async () => {
  const declare = () => system.schedule('/yearly', '0 0 1 1 *', system.open(shop).echo)
  const { key } = await (await declare()).runNow()
  const { lastExtraRun, lastAtMs } = await (await declare()).describe()
  assert.deepEqual([lastExtraRun, lastAtMs], [key, undefined])
})

it('leaves a replaced job out of the failed ones of its queue', async () => {
  const { fail } = system.open(shop)
  await assert.rejects(fail.with({ key: 'first', queue: system.queue('/failing') })())
  await operations.workRerun.run({ key: 'first', newKey: 'second' }, signal)
  await assert.rejects(system.runs.get('second').result())
  assert.equal((await operations.workQueue.run({ path: '/failing' }, signal))?.failed, 1)
})

it("says which queues have no worker beside another work's, and dates their problems by that", slow, async () => {
  const mails = defineWork(
    'mails',
    { send: () => 0, answer: () => step.receive('answer', text(9)) },
    { defaults: { queue: '/mails' } },
  )
  const mailer = await join({ home: sandbox.home })
  sandbox.use(mailer)
  await mailer.serve(mails)
  const { send, answer } = system.open(mails)
  const waiting = await answer.with({ queue: system.queue('/answers') }).start()
  await eventually(async () => assert.equal((await waiting.describe()).state, 'waiting'))
  await system.schedule('/digest', '0 0 1 1 *', send)
  await send()
  const statesOf = async (): Promise<string[]> => {
    const { rows } = await operations.workQueues.run({}, signal)
    return ['/answers', '/mails', '/jobs'].map((path) => rows.find((row) => row.path === path)?.state ?? '')
  }
  assert.deepEqual(await statesOf(), ['active', 'active', 'active'])
  await mailer.close()
  await eventually(async () => assert.deepEqual(await statesOf(), ['no workers', 'no workers', 'active']))
  assert.equal((await system.schedules.get('/digest').describe()).lacksWorker, true)
  assert.match((await sandbox.run(['work', 'queues'])).stdout, /^\/jobs +active.*^\/mails +no workers/ms)

  // The run was waiting for its message long before its worker left.
  const stuck = (await runProblems(system, system.clock.wallMs() + hourMs)).filter(({ kind }) => kind === 'runs-stuck')
  assert.deepEqual(
    stuck.map(({ subject, sinceMs }) => [subject, sinceMs]),
    [['answer', undefined]],
  )

  await pauseWork(system.internals.member)
  await eventually(async () => assert.deepEqual(new Set(await statesOf()), new Set(['all work paused'])))
  assert.match((await sandbox.run(['work', 'queues', '/jobs'])).stdout, /state +all work paused/)
  assert.match((await sandbox.run(['work', 'schedules'])).stdout, /yearly.*All work is paused/)
  await resumeWork(system.internals.member)
})

it('dates a standstill from the last job that ended, and not from the oldest that waits', async () => {
  const queue = system.queue('/backlog', { concurrency: 1 })
  const [begun, gate] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const slowWork = defineWork('slow', { hold: () => (begun.resolve(), gate.promise) })
  await system.serve(slowWork)
  const first = await system.open(slowWork).hold.with({ queue }).start()
  await begun.promise
  const { startedAtMs } = await (await system.open(shop).echo.with({ queue }).start()).describe()
  await queue.pause()
  await until(() => system.clock.wallMs() > startedAtMs + 1, 'the clock has moved')
  gate.resolve()
  await first.result()
  const { problems } = await queueProblems(system, system.clock.wallMs() + hourMs)
  assert.equal(problems.find(({ subject }) => subject === '/backlog')?.sinceMs, (await first.describe()).endedAtMs)
})
