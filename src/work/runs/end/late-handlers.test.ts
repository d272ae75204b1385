/** A failure handler that may act after its run has gone on, and the cause that it gets. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import type { CardumenError } from '../../../base/cardumen-error.ts'
import { step } from '../../node/imported-step.ts'
import { memberScenario } from '../../../simulator/members/member-scenario.ts'
import type { World } from '../../../simulator/members/world.ts'
import { nodeSurroundings } from '../../../simulator/node/surroundings.ts'
import { testRun } from '../../testing/test-run.ts'
import type { System } from '../../../system/system.ts'
import type { UnchangedRun } from '../../run-types.ts'
import { defineWork } from '../../functions/interface.ts'

async function inWorld(direct: (world: World, system: System) => Promise<void>): Promise<void> {
  const scenario = memberScenario({ name: 'late-handlers', members: 1 }, (world) =>
    world.on('m1', (system) => direct(world, system)),
  )
  const report = await scenario.run({ seed: 1, members: 1, durationMs: 900_000, faults: [] }, nodeSurroundings())
  assert.deepEqual(report.violations, [])
}

const ways = ['retry', 'forced retry', 'retry of its parent', 'fork', 'new start', 'retry of the handler'] as const

for (const way of ways)
  it(`a handler does not overwrite the success of a ${way}, or is reported if that is another run`, async () => {
    for (const isLate of [true, false])
      for (const key of isThorough || way === 'retry' ? ['import', 'long '.repeat(45).trim()] : ['import'])
        await inWorld(async (world, system) => {
          let isAway = true
          let status = 'in progress'
          const setStatus = (value: string): void => {
            if (isAway) throw new Error('The database is away.')
            status = value
          }
          const attempts = way === 'retry of the handler' && isLate ? 1 : 3
          const functions = {
            load: (): Promise<void> => step('load', () => setStatus('done')),
            parent: (): Promise<void> => step.with({ key }).call('child', functions.load),
            markFailed: () => step('mark', () => setStatus('failed'), { attempts, backoff: { initialMs: 20_000 } }),
          }
          const defaults = { functions: { load: { onFailure: 'markFailed' } } } as const
          const work = defineWork('imports', functions, { defaults })
          await system.serve(work)
          const { load, parent } = system.open(work)
          const first = await (way === 'retry of its parent' ? parent.start() : load.with({ key }).start())
          await assert.rejects(first.result())
          await world.sleep(1_000)
          isAway = false
          if (!isLate) await world.sleep(60_000)

          const reasons: string[] = []
          const onUnchanged = ({ reason }: UnchangedRun): unknown => reasons.push(reason)
          if (way === 'fork')
            await first
              .fork('load')
              .catch(({ message }: Error) => reasons.push(/failure handler/.test(message) ? 'late-handler' : message))
          else if (way === 'new start') await load.with({ key, replace: 'ended' })()
          else await first.retry({ force: way === 'forced retry', onUnchanged })
          await world.sleep(1_000)
          if (way === 'retry of the handler' && isLate)
            for await (const run of system.runs.list({ functionName: 'markFailed' }))
              await system.runs.get(run.key).retry({ onUnchanged })
          await world.sleep(60_000)

          const isRefused = isLate && way !== 'forced retry' && way !== 'new start'
          assert.deepEqual(reasons, isRefused ? ['late-handler'] : [])
          const hasSucceeded = !isRefused || way === 'retry of the handler'
          const isOverwritten = isLate && way === 'new start'
          assert.equal(status, hasSucceeded && !isOverwritten ? 'done' : 'failed')
          const { warning = '' } = await system.runs.get(key).describe()
          assert.equal(warning.includes('markFailed'), isOverwritten, warning)
        })
  })

class Declined extends Error {
  readonly reason = 'funds'
}

const thrownValues = {
  'a listed class': () => new Declined('No.'),
  'a wrapped class': () => new TypeError('Outer.', { cause: new Declined('No.') }),
  'a DOMException': () => new DOMException('Late.', 'TimeoutError'),
  'a text': () => 'declined',
  'an object': () => ({ status: 402 }),
  nothing: () => undefined,
}

function factsOf(value: unknown): unknown {
  if (!(value instanceof Error)) return value
  return [value.constructor.name, value.message, Object.entries(value), factsOf(value.cause)]
}

it("a handler's cause is what a catch gets, in every execution and under testRun", async () => {
  const drawn = fc.record({
    kind: fc.constantFrom(...(Object.keys(thrownValues) as (keyof typeof thrownValues)[])),
    isInStep: fc.boolean(),
    isTested: fc.boolean(),
  })
  const property = fc.property(drawn, async ({ kind, isInStep, isTested }) => {
    const fail = (): never => {
      throw thrownValues[kind]()
    }
    const causes: unknown[] = []
    const functions = {
      caught: () => step('pay', fail).catch(factsOf),
      pay: () => (isInStep ? step('pay', fail) : fail()),
      async handle({ cause }: CardumenError): Promise<void> {
        causes.push(factsOf(cause))
        await step.sleep('pause', 10_000)
        causes.push(factsOf(cause))
      },
    }
    const work = defineWork('shop', functions, { errors: { Declined }, defaults: { onFailure: 'handle' } })
    if (isTested) await assert.rejects(testRun(work.pay, []).result())
    else
      await inWorld(async (world, system) => {
        await system.serve(work)
        await assert.rejects(system.open(work).pay())
        await world.sleep(20_000)
      })
    const caught = await testRun(work.caught, []).result()
    assert.ok(causes.length >= 2)
    for (const cause of causes) assert.deepEqual(cause, caught)
  })
  await fc.assert(property, { numRuns: isThorough ? 100 : 12 })
})
