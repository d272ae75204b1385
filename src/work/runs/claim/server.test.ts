/** How members take, keep and give up runs, in a simulated world. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../../test/support/effort.ts'
import { readRow } from '../../../../test/support/stored-runs.ts'
import { wholeNumber } from '../../../kernel/schemas.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { executionsMax } from '../../../platform/workers.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { MemberProgram, World } from '../../../simulator/members/world.ts'
import type { ModuleFactory } from '../../../simulator/running/virtual-worker.ts'
import { Run } from '../../../compute/interface.ts'
import { runName } from '../../model/module-code.ts'
import type { Step } from '../../replay/step.ts'
import type { RunState } from '../../run-types.ts'
import { lossesMax } from '../decide/owner-decisions.ts'
import { readRun } from '../state/rows.ts'

const url = 'file:///work.ts'
const dayMs = 86_400_000
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

type Name = 'twoSteps' | 'nap' | 'collect' | 'count' | 'fanOut' | 'awaitNap' | 'crash'

interface Body {
  readonly key: string
  readonly member: string
  readonly signal: { readonly aborted: boolean }
}

function moduleOf(bodies: Body[]): ModuleFactory {
  return ({ clock, name, durableStep, exit }) => {
    const durable = (run: (step: Step, input: number) => Promise<unknown>) => (input: number) =>
      run((durableStep as () => Step)(), input)
    const work = (step: Step, label: string, ms: number): Promise<void> =>
      step(label, ({ key, signal }) => {
        bodies.push({ key, signal, member: name.slice(0, 2) })
        return sleep(clock, ms, signal)
      })
    const nap = durable((step, ms) => step.sleep('nap', ms).then(() => ms))
    return {
      nap,
      twoSteps: durable((step, ms) => work(step, 'a', ms).then(() => work(step, 'b', 1))),
      fanOut: durable((step, count) => Promise.all(range(count).map((ms) => step.call('child', nap, ms)))),
      awaitNap: durable((step, ms) => step.call('child', nap, ms)),
      crash: durable((step, ms) => step('crash', () => sleep(clock, ms, undefined).then(() => exit(7)))),
      collect: durable(async (step, count) => {
        const numbers: number[] = []
        while (numbers.length < count) numbers.push(await step.receive('number', wholeNumber()))
        return numbers
      }),
      count: durable(async (step, count) => {
        for (const index of range(count)) await work(step, `step-${index}`, 0)
        await step.sleep('nap', 5_000)
      }),
    }
  }
}

/** m4 only calls. */
const offering: MemberProgram = async (system) => void (system.name !== 'm4' && (await system.offerRun({ threads: 1 })))

function play(director: (world: World, bodies: readonly Body[]) => Promise<void>, program = offering): Promise<void> {
  const bodies: Body[] = []
  return playOnHosts((world) => director(world, bodies), { program, modules: { 'work.ts': moduleOf(bodies) } })
}

const only =
  (name: string): MemberProgram =>
  (system, life) =>
    system.name === name ? offering(system, life) : undefined

const start = (world: World, name: Name, input: number, key = 'k'): Promise<unknown> =>
  world.on('m4', (system) =>
    system.import<Record<Name, (input: number) => unknown>>(url)[name].with({ key }).start(input),
  )
const result = (world: World, key = 'k'): Promise<unknown> => world.on('m4', (system) => system.runs.get(key).result())
const stateOf = (world: World, key = 'k'): Promise<string | undefined> =>
  world.on('m4', async ({ internals: { member } }) => (await readRun(member.engine, key))?.row.state.kind)
const countIn = (world: World, state: RunState): Promise<number> =>
  world.on(
    'm4',
    async ({ internals: { member } }) =>
      (await member.engine.runs.count({ states: [state] }, ['state']))[0]?.count ?? 0,
  )
const keysWith = (world: World, pattern: RegExp): Promise<string[]> =>
  world.on('m4', async ({ internals: { member } }) =>
    (await member.engine.list('')).entries.map(({ key }) => key).filter((key) => pattern.test(key)),
  )
const keysOf = (bodies: readonly Body[]): string[] => bodies.map(({ key }) => key)

/** Starts a run of two steps, and returns its first body once that is running. */
async function midStep(world: World, bodies: readonly Body[], ms: number): Promise<Body> {
  await start(world, 'twoSteps', ms)
  await world.until(() => bodies.length > 0, { withinMs: 1_000 })
  return bodies[0] as Body
}

describe('a worker', () => {
  it('writes nothing before the first run is started', () =>
    play(async (world) => {
      await world.on('m4', (system) => void system.import(url))
      await world.sleep(5_000)
      assert.deepEqual(await keysWith(world, /^(durable|runs)\//), [])
    }))

  it('finishes the running step when it leaves, and another member does the next', () =>
    play(async (world, bodies) => {
      const { member } = await midStep(world, bodies, 2_000)
      world.on(member, (system) => system.close()).catch(() => undefined)
      await result(world)
      assert.deepEqual(keysOf(bodies), ['k/a', 'k/b'])
      assert.notEqual(bodies[1]?.member, member)
    }))

  it('keeps the runs that it starts one by one, and shares those that it starts together', () =>
    play(async (world, bodies) => {
      await world.on('m4', (system) => system.offerRun())
      await start(world, 'nap', 1)
      await world.sleep(1_000)
      for (const key of ['a', 'b']) await start(world, 'twoSteps', 1, key).then(() => world.sleep(1_000))
      assert.deepEqual(
        bodies.map(({ member }) => member),
        ['m4', 'm4', 'm4', 'm4'],
      )
      await Promise.all(range(8).map((key) => start(world, 'twoSteps', 5_000, String(key))))
      await world.sleep(1_000)
      assert.equal(new Set(bodies.slice(4).map(({ member }) => member)).size, 4)
    }))

  it('keeps a thread ready for as long as another member executes a run', () =>
    play(async (world, bodies) => {
      await midStep(world, bodies, 30_000)
      const threads = (): Promise<number[]> =>
        world.on('m4', ({ internals: { member } }) =>
          Promise.all(
            member.servers(runName).map(async ({ capability }) => (await member.open(Run, capability).load()).threads),
          ),
        )
      await world.sleep(25_000)
      assert.deepEqual(await threads(), [1, 1, 1])
      await world.sleep(25_000)
      assert.deepEqual(await threads(), [0, 0, 0])
    }))

  it('gives its runs up when only its offer of threads ends', () =>
    play(async (world, bodies) => {
      const offer = await world.on('m1', (system) => system.offerRun())
      await world.sleep(100)
      await midStep(world, bodies, 2_000)
      await world.on('m1', () => offer.close())
      await result(world)
      assert.deepEqual(
        bodies.map(({ member }) => member),
        ['m1', 'm4', 'm4'],
      )
    }, only('none')))

  it('stops its step when the engine says that another member has the run', () =>
    play(async (world, bodies) => {
      const { member, signal } = await midStep(world, bodies, 30_000)
      world.inject({ kind: 'engine-unreachable', member, atMs: 0, untilMs: 20_000 })
      await world.sleep(19_000)
      assert.equal(signal.aborted, false)
      await world.until(() => signal.aborted || !world.isUp(member), { withinMs: 8_000 })
      await result(world)
      assert.deepEqual(keysOf(bodies), ['k/a', 'k/a', 'k/b'])
    }))

  for (const stepMs of [1_000, 50_000, 150_000])
    it(`keeps a step of ${stepMs} ms while the engine is away for two minutes`, () =>
      play(async (world, bodies) => {
        await midStep(world, bodies, stepMs)
        world.inject({ kind: 'engine-no-quorum', atMs: 0, untilMs: 120_000 })
        await world.sleep(119_000)
        assert.deepEqual(keysOf(bodies), ['k/a'])
        await result(world)
        assert.deepEqual(keysOf(bodies), ['k/a', 'k/b'])
      }))

  it('leaves runs in the engine while it is full', slow, () =>
    play(async (world, bodies) => {
      const keys = range(executionsMax + 20).map(String)
      await Promise.all(keys.map((key) => start(world, 'twoSteps', 20_000, key)))
      await world.sleep(10_000)
      assert.deepEqual([bodies.length, await countIn(world, 'ready')], [executionsMax, 20])
      await Promise.all(keys.map((key) => result(world, key)))
      assert.equal(bodies.length, 2 * keys.length)
    }, only('m1')),
  )

  it('keeps the row of a long run small, and replays the journal from its pages', () =>
    play(async (world, bodies) => {
      await start(world, 'count', 100)
      await result(world)
      assert.equal(bodies.length, 100)
      const row = await world.on('m4', ({ internals: { member } }) => readRow(member.engine, rowNameOf('k')))
      assert.ok(row !== undefined && row.length < 300)
    }))

  it('stops a run that keeps ending its thread, and finishes the runs beside it', () =>
    play(async (world) => {
      await start(world, 'twoSteps', 60_000, 'beside')
      await start(world, 'crash', 1)
      await assert.rejects(result(world), { code: 'run-stopped', message: new RegExp(`${lossesMax} times in a row`) })
      await result(world, 'beside')
    }, only('m1')))
})

describe('the upkeep of runs', () => {
  it('spreads the runs of a dead member, also if that was the oldest worker', () =>
    play(async (world, bodies) => {
      const keys = range(10).map(String)
      await Promise.all(keys.map((key) => start(world, 'twoSteps', 5_000, key)))
      await world.sleep(1_000)
      for (const name of ['m2', 'm3']) await world.on(name, offering)
      await world.sleep(1_000)
      assert.equal(bodies.length, 10)
      world.crash('m1')
      await Promise.all(keys.map((key) => result(world, key)))
      assert.equal(bodies.length, 30)
      for (const name of ['m2', 'm3']) assert.ok(bodies.filter(({ member }) => member === name).length >= 6, name)
      assert.equal(await countIn(world, 'running'), 0)
    }, only('m1')))

  it('continues the runs of a lone program after a restart, once it imports their module', () =>
    play(async (world, bodies) => {
      await midStep(world, bodies, 1_000)
      world.crash('m4')
      await world.restart('m4')
      await world.sleep(20_000)
      assert.equal(bodies.length, 1)
      await world.on('m4', (system) => void system.import(url))
      await result(world)
      assert.deepEqual(keysOf(bodies), ['k/a', 'k/a', 'k/b'])
    }, only('none')))

  it('wakes a short sleep that began after a long one, and neither has an owner meanwhile', () =>
    play(async (world) => {
      await start(world, 'nap', dayMs, 'long')
      await start(world, 'nap', 3_000)
      await world.sleep(2_900)
      assert.deepEqual([await countIn(world, 'waiting'), await countIn(world, 'running')], [2, 0])
      await world.sleep(300)
      assert.deepEqual([await stateOf(world), await stateOf(world, 'long')], ['done', 'waiting'])
    }))

  it('finds ready runs and wakes sleeps though the clocks of the workers are a day behind', () =>
    play(async (world) => {
      for (const member of ['m1', 'm2', 'm3']) world.inject({ kind: 'clock-jump', member, jumpMs: -dayMs, atMs: 0 })
      await start(world, 'nap', 1_000)
      assert.equal(await result(world), 1_000)
    }))
})

describe('the inbox', () => {
  it('loses no message that arrives while the run is being suspended', notQuick, () =>
    play(async (world) => {
      for (const gap of range(30)) {
        const key = `gap-${gap}`
        await start(world, 'collect', 2, key)
        for (const number of [1, 2]) {
          await world.sleep(gap / 2)
          await world.on('m4', (system) => system.runs.get(key).send('number', number))
        }
        assert.deepEqual(await result(world, key), [1, 2])
      }
      assert.deepEqual(await keysWith(world, /\/(inbox|bell)\b/), [])
    }),
  )

  it('brings a parent the results of more children than one transaction can start', notQuick, () =>
    play(async (world) => {
      await start(world, 'fanOut', 70)
      assert.deepEqual(await result(world), range(70))
    }),
  )

  it('passes a cancellation on to an awaited child', () =>
    play(async (world) => {
      await start(world, 'awaitNap', dayMs)
      await world.sleep(1_000)
      await world.on('m4', (system) => system.runs.get('k').cancel())
      for (const key of ['k', 'k/child']) await assert.rejects(result(world, key), { code: 'cancelled' })
    }))

  it('retries a parent only after its child that someone has cancelled', () =>
    play(async (world) => {
      await start(world, 'awaitNap', 5_000)
      await world.sleep(1_000)
      await world.on('m4', (system) => system.runs.get('k/child').cancel())
      await assert.rejects(result(world), { code: 'handler-failed' })
      const retry = (key: string) => world.on('m4', (system) => system.runs.get(key).retry())
      assert.deepEqual([await retry('k'), await retry('k/child'), await retry('k')], [false, true, true])
      assert.equal(await result(world), 5_000)
    }))
})
