/** The rule: a run has each option of its start, else that of its function, else that of its work, on every route. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineWork, type RunDefaults, step, type System, type Work } from '../../src/cardumen.ts'
import { existingRun } from '../../src/services/durable/runs/state/rows.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import { hang, testRun } from '../../src/testing.ts'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

const hourMs = 3_600_000
const nothing = (): void => undefined

function simulated(test: (system: System) => Promise<void>): Promise<void> {
  return playOnHosts((world) => world.on('m1', test), { members: 1, hosts: 1, sites: 1 })
}

/** Each has Cardumen's own default among its values, which must override a declared one too. */
const settings: fc.Arbitrary<RunDefaults> = fc
  .tuple(
    fc.constantFrom({}, { queue: '/a' }, { queue: '/a', priority: 1 }, { queue: '/b', priority: 20 }),
    fc.constantFrom({}, { attempts: 1 }, { attempts: 3 }, { attempts: 5, backoff: { initialMs: 7 } }),
    fc.record(
      {
        attemptTimeoutMs: fc.constantFrom(Infinity, hourMs),
        deadlineMs: fc.constantFrom(Infinity, hourMs),
        crashes: fc.constantFrom(5, 9),
        retentionMs: fc.constantFrom(168 * hourMs, { done: hourMs }),
        tags: fc.constantFrom([], ['red']),
      },
      { requiredKeys: [] },
    ),
  )
  .map(([queue, retries, others]) => ({ ...queue, ...retries, ...others }))

type Jobs = Work<{ job(item?: unknown): void }>
type Route = (system: System, work: Jobs, options: RunDefaults, id: string) => Promise<unknown>

const asChild =
  (type: 'call' | 'start'): Route =>
  async (system, work, options, id) => {
    const parents = defineWork(id, {
      parent: () =>
        type === 'call' ? step.with(options).call('child', work.job) : step.with(options).start('child', work.job),
    })
    await system.serve(parents)
    await system.open(parents).parent()
  }

const routes: Readonly<Record<string, Route>> = {
  start: (system, work, options) => system.open(work).job.with(options).start(),
  startMany: (system, work, options) => system.open(work).job.startMany([1], () => options),
  debounce: (system, work, options, key) =>
    system
      .open(work)
      .job.with({ ...options, debounce: { key, periodMs: 10 } })
      .start(),
  schedule: (system, work, options, id) =>
    system.schedule(`/${id}`, { every: 1_000 }, system.open(work).job.with(options), { runsMax: 1 }),
  'step.call': asChild('call'),
  'step.start': asChild('start'),
}

describe('the defaults give a run what the same options would, also if its work is only named:', () => {
  for (const [name, route] of Object.entries(routes))
    it(name, async () => {
      const property = fc.asyncProperty(settings, settings, settings, (ofWork, ofJob, given) =>
        simulated(async (system) => {
          let begun = Promise.withResolvers<string>()
          const functions = { job: () => begun.resolve(step.run.key) }
          const plain = defineWork('plain', functions)
          const declared = defineWork('declared', functions, { defaults: { ...ofWork, functions: { job: ofJob } } })
          const storedBy = async (work: Jobs, options: RunDefaults, id: string) => {
            begun = Promise.withResolvers()
            await route(system, work, options, id)
            // The timer of a schedule does not keep a simulation alive.
            const key = await begun.promise.finally(system.clock.after(60_000, nothing))
            await system.runs.get(key).result()
            const { row } = await existingRun(system.internals.member.engine, key)
            const { queue, priority } = row.job ?? row.formerJob ?? {}
            const deadlineMs = row.deadlineAtMs && Math.round(row.deadlineAtMs - row.startedAtMs)
            return [
              queue,
              priority,
              deadlineMs,
              row.retries,
              row.attemptTimeoutMs,
              row.crashes,
              row.retentionMs,
              row.tags,
            ]
          }
          await Promise.all([system.serve(plain), system.serve(declared)])
          const expected = await storedBy(plain, { ...ofWork, ...ofJob, ...given }, 'first')
          assert.deepEqual(await storedBy(declared, given, 'second'), expected)
          assert.deepEqual(await storedBy(defineWork<typeof functions>('declared'), given, 'third'), expected)
        }),
      )
      await fc.assert(property, { numRuns: isThorough ? 20 : 2 })
    })
})

it('the limits and the order hold for jobs that were added by name before the work was served', () =>
  simulated(async (system) => {
    const log: string[] = []
    const functions = {
      send: (name: string) =>
        step('send', async () => {
          log.push(name)
          await new Promise<void>((resolve) => system.clock.after(100, resolve))
          log.push(name)
        }),
    }
    const { send } = system.open(defineWork<typeof functions>('mails'))
    const jobs = await Promise.all(['a', 'b', 'c'].map((name) => send.start(name)))
    await system.serve(defineWork('mails', functions, { defaults: { queue: '/mails', limits: { concurrency: 1 } } }))
    await Promise.all(jobs.map((job) => job.result()))
    assert.equal(log.join(''), 'aabbcc')
  }))

it('steps, undos and children have their defaults in a test too', async () => {
  const calls: Record<string, number> = {}
  const failing = (name: string) => (): never => {
    calls[name] = (calls[name] ?? 0) + 1
    throw new Error(name)
  }
  const child = failing('child')
  const order = async () => {
    await step('charge', nothing, { undo: failing('undo') })
    await step('plain', failing('plain'), { attempts: undefined }).catch(nothing)
    await step('own', failing('own'), { attempts: 1 }).catch(nothing)
    await step('once', failing('once'), { once: true }).catch(nothing)
    await step.map('map', [1], failing('map')).catch(nothing)
    await step.call('child', child).catch(nothing)
    await step('slow', hang)
  }
  const functions = { order: { steps: { attempts: 3 } }, child: { attempts: 4 } }
  const shop = defineWork(
    'shop',
    { order, child },
    { defaults: { steps: { attempts: 2, timeoutMs: 9_000 }, functions } },
  )
  await assert.rejects(testRun(shop.order).result(), /slow/)
  assert.deepEqual(calls, { undo: 3, plain: 3, own: 1, once: 1, map: 3, child: 4 })
  await assert.rejects(testRun(shop.child).result())
  assert.equal(calls['child'], 8)
})

it('a mistake in the defaults is refused where the work is defined', () => {
  const limited = { queue: '/a', limits: { concurrency: 1 } }
  const mistakes = [
    [3, /an object/],
    [{ retries: 3 }, /"retries"/],
    [{ functions: { sned: {} } }, /"sned".*send/],
    [{ functions: { send: { attempts: 0 } } }, /attempts in the defaults of mails.send/],
    [{ steps: { timeoutMs: -1 } }, /steps.timeoutMs/],
    [{ deadlineMs: Number.NaN }, /deadlineMs/],
    [{ retentionMs: -1 }, /retentionMs/],
    [{ priority: 0 }, /with a queue/],
    [{ limits: limited.limits }, /queue.*a path/],
    [{ ...limited, functions: { send: limited } }, /twice/],
  ] as const
  for (const [defaults, message] of mistakes)
    assert.throws(() => defineWork('mails', { send: nothing }, { defaults: defaults as never }), {
      code: 'option-invalid',
      message,
    })
  assert.throws(() => defineWork('mails', undefined, { defaults: {} }), /without its functions/)
})
