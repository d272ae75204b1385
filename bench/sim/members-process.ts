/**
 * Measured process: five whole members.
 *
 * The members serve an echo with schemas, and calls go by name from members chosen at random, one after another at a
 * rate of virtual time. With guards is
 * what `simulate` runs; without them is what the command line runs of our own scenarios.
 */
import { z } from 'zod'
import { defineService } from '../../src/cardumen.ts'
import { defineScenario, type Report, type Scenario, simulate, type World } from '../../src/simulate.ts'
import { answer } from '../harness/answer.ts'
import { type Cost, costOf } from './cost.ts'
import { gatheredHeapBytes } from './heap.ts'

export interface MembersCost extends Cost {
  readonly virtualMs: number
}

export interface Hours {
  readonly hours: readonly number[]
  readonly callsPerSecond: number
}

export interface MembersWork {
  readonly virtualMs: number
  /** 0: idle. */
  readonly callsPerSecond: number
}

export type MembersMethods = typeof methods

const EchoService = defineService('bench.sim.echo', {
  say: { input: z.object({ n: z.number() }), output: z.object({ n: z.number() }) },
})
const MEMBERS = 5
const HOUR_MS = 3_600_000

const methods = {
  members: async (work: MembersWork): Promise<MembersCost> => {
    const { ms, cpuMs, result } = await costOf(() => runOnce(scenarioOf(work.virtualMs, (world) => load(world, work))))
    return { ms, cpuMs, virtualMs: result.virtualMs }
  },
  guarded: async (work: MembersWork): Promise<MembersCost> => {
    const options = { ...optionsOf(work.virtualMs), seed: 1 }
    const { ms, cpuMs, result } = await costOf(() => simulate(options, (world) => load(world, work)))
    return { ms, cpuMs, virtualMs: result.virtualMs }
  },
  /** Heap bytes, after garbage collection, at each given virtual hour of one run. */
  heap: async ({ hours, callsPerSecond }: Hours): Promise<readonly number[]> => {
    const heapBytes: number[] = []
    const lastMs = (hours.at(-1) ?? 0) * HOUR_MS
    const scenario = scenarioOf(lastMs, async (world) => {
      for (const hour of hours) {
        await load(world, { virtualMs: hour * HOUR_MS, callsPerSecond })
        heapBytes.push(gatheredHeapBytes())
      }
    })
    await runOnce(scenario)
    return heapBytes
  },
}

function optionsOf(durationMs: number) {
  return {
    ...{ members: MEMBERS, durationMs },
    program: async (system: Parameters<NonNullable<Parameters<typeof simulate>[0]['program']>>[0]) => {
      await system.serve(EchoService, { say: ({ n }) => ({ n: n + 1 }) }, { name: 'echo' })
    },
  }
}

function scenarioOf(durationMs: number, director: (world: World) => Promise<void>): Scenario {
  return defineScenario(optionsOf(durationMs), director)
}

async function runOnce(scenario: Scenario): Promise<Report> {
  const plan = { seed: 1, members: MEMBERS, durationMs: scenario.durationMs, faults: [] }
  const report = await scenario.run(plan, { macrotask: (run) => void setImmediate(run) })
  const [violation] = report.violations
  if (violation !== undefined) throw new Error(`${violation.claim}: ${violation.text}`)
  return report
}

/** Until the virtual moment `virtualMs` of the run. */
async function load(world: World, { virtualMs, callsPerSecond }: MembersWork): Promise<void> {
  if (callsPerSecond === 0) return world.sleep(virtualMs - world.nowMs)
  while (world.nowMs < virtualMs) {
    const name = world.names[world.random.below(world.names.length)] ?? ''
    const { n } = await world.on(name, (system) => system.open(EchoService, 'echo').say({ n: 1 }))
    world.expect(n === 2, 'echo', `1 was answered with ${n}`)
    await world.sleep(1_000 / callsPerSecond)
  }
}

answer(methods, () => Promise.resolve())
