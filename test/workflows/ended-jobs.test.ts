/** Generated jobs that begin no step, and are ended while they wait. Other jobs of their function have steps. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { sleep } from '../../src/kernel/sleep.ts'
import { join } from '../../src/system/node/join.ts'
import { step } from '../../src/work/node/imported-step.ts'
import type { Clock } from '../../src/platform/clock.ts'
import { declaresSteps } from '../../src/work/replay/function-flags.ts'
import { RetryAfterError } from '../../src/work/replay/values/retry-errors.ts'
import { updateOf } from '../../src/work/runs/state/run-transactions.ts'
import { existingRun } from '../../src/work/runs/state/rows.ts'
import { defineWork, type WorkClient } from '../../src/work/functions/interface.ts'
import type { System } from '../../src/system/system.ts'
import { memberScenario } from '../../src/simulator/members/member-scenario.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { nodeSurroundings } from '../../src/simulator/node/surroundings.ts'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const hourMs = 3_600_000
const deadlineMs = 60_000
/** Why the job waits after its function was called. */
const waits = ['throws', 'postpones', 'times out', 'is retried', 'is handed over', 'crashes', 'continues'] as const
const endings = ['cancel', 'tag', 'deadline', 'empty', 'parent'] as const

interface Case {
  readonly wait: (typeof waits)[number]
  readonly ending: (typeof endings)[number]
  readonly isModule: boolean
  readonly isQueued: boolean
  /** Its function has `declaresSteps`, although this job begins none. */
  readonly isDeclared?: boolean
  /** It has an older row, with a guessed `hasSteps`. */
  readonly isMarked?: boolean
}

type Role = 'with a step' | 'cut off' | Case['wait']

function losesWorker(role: Role): boolean {
  return role === 'is handed over' || role === 'crashes'
}

function functionsOf(clock: Clock, calls: string[], isDeclared: boolean) {
  const functions = {
    async job(this: void, role: Role): Promise<void> {
      if (role === 'with a step') return await step('only', () => undefined)
      if (role === 'continues') return await step.continueAs(functions.job, 'throws')
      calls.push(role)
      if (role === 'postpones') throw new RetryAfterError('Later.', hourMs, { usesAttempt: false })
      if (role === 'times out' || losesWorker(role)) await sleep(clock, 20_000, undefined)
      if (role === 'cut off') {
        try {
          await step('first', () => sleep(clock, hourMs, undefined))
        } finally {
          await step.cleanup(() => step('tidy', () => void calls.push('tidied')))
        }
      }
      throw new Error('The provider is down.')
    },
    parent: (role: Role, options: object): Promise<void> =>
      step.with({ ...options, key: 'job' }).call('child', functions.job, role),
  }
  if (isDeclared) declaresSteps(functions.job)
  return functions
}

type Functions = ReturnType<typeof functionsOf>
type Director = (world: World, system: System, work: WorkClient<Functions>, calls: string[]) => Promise<void>

/** The worker has executed a job with a step when `direct` begins. */
async function inWorld(isModule: boolean, direct: Director, isDeclared = false): Promise<void> {
  const calls: string[] = []
  const open = (system: System): WorkClient<Functions> =>
    isModule
      ? (system.import('file:///simulated/mails.ts') as unknown as WorkClient<Functions>)
      : system.open(defineWork<Functions>('mails'))
  const serve = async (system: System): Promise<void> => {
    await (isModule
      ? system.offerRun({ threads: 1 })
      : system.serve(defineWork('mails', functionsOf(system.clock, calls, isDeclared))))
  }
  const scenario = memberScenario(
    {
      name: 'ended-jobs',
      members: ['client', 'worker'],
      program: (system) => (system.name === 'worker' ? serve(system) : undefined),
      modules: { 'mails.ts': ({ clock }) => functionsOf(clock, calls, isDeclared) },
    },
    async (world) => {
      await world.on('worker', async (system) => (await open(system).job.start('with a step')).result())
      await world.on('client', (system) => direct(world, system, open(world.system('worker')), calls))
    },
  )
  const report = await scenario.run({ seed: 1, members: 2, durationMs: 600_000, faults: [] }, nodeSurroundings())
  assert.deepEqual(report.violations, [])
}

function play({ wait, ending, isModule, isQueued, isDeclared = false, isMarked }: Case): Promise<void> {
  const direct: Director = async (world, system, work, calls) => {
    const queue = system.queue('/queues/mails')
    const options = {
      tags: ['ben'],
      attempts: wait === 'is retried' ? 1 : 3,
      backoff: { initialMs: hourMs, maxMs: hourMs },
      ...(isQueued && { queue: '/queues/mails' }),
      ...(wait === 'times out' && { attemptTimeoutMs: 1_000 }),
      ...(ending === 'deadline' && { deadlineMs }),
    }
    await world.on('worker', () =>
      ending === 'parent'
        ? work.parent.with({ key: 'parent' }).start(wait, options)
        : work.job.with({ ...options, key: 'job' }).start(wait),
    )
    const job = system.runs.get('job')
    await world.sleep(wait === 'times out' ? 30_000 : 1_000)
    if (isMarked === true) {
      const { engine } = system.internals.member
      await engine.transact(updateOf(await existingRun(engine, 'job'), { hasSteps: true }))
    }
    if (isQueued) await queue.pause()
    if (wait === 'is retried') await job.retry()
    if (wait === 'is handed over') await world.on('worker', (worker) => worker.close({ timeoutMs: 100 }))
    if (losesWorker(wait)) world.crash('worker')
    if (losesWorker(wait) && ending === 'empty') await world.restart('worker')
    // The run of a worker that has died is running until its lease ends.
    if (ending === 'empty') while ((await job.describe()).state === 'running') await world.sleep(1_000)
    assert.equal(calls.length, 1)

    if (ending === 'cancel') await job.cancel()
    if (ending === 'tag') await system.runs.cancel({ tag: 'ben' })
    if (ending === 'parent') await system.runs.get('parent').cancel()
    if (ending === 'empty') assert.equal(await queue.empty(), 1)
    if (losesWorker(wait) && ending !== 'empty') await world.restart('worker')
    await assert.rejects(job.result(), { code: ending === 'deadline' ? 'timed-out' : 'cancelled' })
    assert.equal(calls.length, 1, 'The function was called again.')
  }
  return inWorld(isModule, direct, isDeclared)
}

/** Only a paused queue keeps a ready job waiting. `empty` spares a job that has continued, and a failed child ends its parent. */
function isPlayable({ wait, ending, isQueued }: Case): boolean {
  if (!isQueued && (wait === 'is retried' || losesWorker(wait) || ending === 'empty')) return false
  return !(wait === 'continues' && ending === 'empty') && !(wait === 'is retried' && ending === 'parent')
}

for (const wait of waits)
  it(`a job that ${wait} is not called when it is ended`, async () => {
    const cases = fc.record({
      wait: fc.constant(wait),
      ending: fc.constantFrom(...endings),
      isModule: fc.boolean(),
      isQueued: fc.boolean(),
      // Only the worker knows that a declared function has begun no step.
      isDeclared: losesWorker(wait) ? fc.constant(false) : fc.boolean(),
    })
    await fc.assert(fc.property(cases.filter(isPlayable), play), { numRuns: isThorough ? 30 : 2 })
  })

it('a job whose older row is marked by a guess is not called either', async () => {
  for (const wait of ['throws', 'postpones', 'is retried'] as const)
    for (const ending of isThorough ? (['cancel', 'deadline', 'empty'] as const) : (['cancel'] as const))
      await play({ wait, ending, isModule: false, isQueued: true, isMarked: true })
})

it('a job whose first step was cut off by a crash still cleans up', () =>
  inWorld(false, async (world, system, work, calls) => {
    await world.on('worker', () => work.job.with({ key: 'job', queue: '/queues/mails' }).start('cut off'))
    await world.sleep(1_000)
    world.crash('worker')
    await system.runs.get('job').cancel()
    await world.restart('worker')
    await assert.rejects(system.runs.get('job').result(), { code: 'cancelled' })
    assert.equal(calls.at(-1), 'tidied')
  }))

it('a job whose worker has died at its first line is not called either', () =>
  inWorld(false, async (world, system, work, calls) => {
    await world.on('worker', () => work.job.with({ key: 'job', queue: '/queues/mails' }).start('crashes'))
    while (calls.length === 0) await world.sleep(1)
    world.crash('worker')
    await system.runs.get('job').cancel()
    await world.restart('worker')
    await assert.rejects(system.runs.get('job').result())
    assert.equal(calls.length, 1)
  }))

describe('with declaresSteps', () => {
  const ways = {
    'a job of a queue': { starter: 'worker', options: { key: 'job', queue: '/queues/mails' } },
    'a run that another member has started': { starter: 'client', options: { key: 'job' } },
    'a run that its worker has started': { starter: 'worker', options: { key: 'job' } },
  }
  const crashAndCancel = (role: Role, { starter, options }: (typeof ways)[keyof typeof ways], last: string) => {
    const direct: Director = async (world, system, _, calls) => {
      const writes = mock.method(world.system('worker').internals.member.engine, 'transact').mock
      await world.on(starter, (own) => own.open(defineWork<Functions>('mails')).job.with(options).start(role))
      await world.sleep(1_000)
      const puts = writes.calls.flatMap((call) => call.arguments[0].runs ?? [])
      assert.equal(puts.filter(({ ifVersion, put }) => ifVersion !== 0 && put !== undefined).length, 0)
      world.crash('worker')
      await system.runs.get('job').cancel()
      await world.restart('worker')
      await assert.rejects(system.runs.get('job').result(), { code: 'cancelled' })
      assert.deepEqual(calls.slice(1, 2), [role])
      assert.equal(calls.at(-1), last)
    }
    return inWorld(false, direct, true)
  }

  for (const [name, way] of Object.entries(ways))
    it(`${name} writes nothing before its first step, and cleans up if a crash cuts that off`, () =>
      crashAndCancel('cut off', way, 'tidied'))

  it('a job whose worker has died before its first step is called', () =>
    crashAndCancel('crashes', ways['a job of a queue'], 'crashes'))

  it('a job that is cancelled between its claim and its first line is not called', () => {
    const direct: Director = async (world, system, work, calls) => {
      const { runs } = world.system('worker').internals.member.engine
      const claim = runs.claim.bind(runs)
      runs.claim = async (offer) => {
        const claimed = await claim(offer)
        if (claimed.runs.length > 0) await sleep(world.system('worker').clock, 5_000, undefined)
        return claimed
      }
      await world.on('worker', () => work.job.with(ways['a job of a queue'].options).start('cut off'))
      await world.sleep(1_000)
      const { engine } = system.internals.member
      assert.equal((await existingRun(engine, 'job')).row.hasSteps, true)
      await system.runs.get('job').cancel()
      await assert.rejects(system.runs.get('job').result(), { code: 'cancelled' })
      assert.deepEqual(calls, [])
    }
    return inWorld(false, direct, true)
  })

  it('a function that returns without a step gets one warning, and what is not a function is refused', async () => {
    assert.throws(() => declaresSteps({} as never), { code: 'option-invalid' })
    const warnings: string[] = []
    const logger = { warn: (text: string) => void warnings.push(text), error: assert.fail }
    using folder = temporaryFolder()
    await using system = await join({ home: folder.path, logger })
    const work = defineWork('mails', {
      none: declaresSteps(() => undefined),
      one: declaresSteps(() => step('only', () => undefined)),
      plain: () => undefined,
    })
    await system.serve(work)
    for (const name of ['none', 'one', 'plain', 'none'] as const) await system.open(work)[name]()
    const warned = warnings.flatMap((text) => /of (\w+) has returned without a step/.exec(text)?.[1] ?? [])
    assert.deepEqual(warned, ['none'])
  })
})
