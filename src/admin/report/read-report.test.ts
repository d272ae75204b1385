/** The report's figures for known faults and a known load, among simulated members, whose time is exact. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { sleep } from '../../kernel/sleep.ts'
import { defineService } from '../../kernel/service.ts'
import type { ExitStatus } from '../../platform/processes.ts'
import { copyVariable } from '../../compute/keeper/interface.ts'
import { offerKeeping, readyPrefix, type ReadyRow, type StartProgram } from '../../compute/keeper/server.ts'
import { readLoads } from '../../core/members/metrics/inspect.ts'
import { offerSampling } from '../../system/sampling.ts'
import type { System } from '../../system/system.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { ModuleFactory } from '../../simulator/running/virtual-worker.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import { capacityOf } from './queueing-capacity.ts'
import { parseLoad, parseUtilisation, percentAvailable, type Plan, planDefault } from './planned-load.ts'
import { readReport, type Report } from './read-report.ts'

const hourMs = 3_600_000
const startMs = 5_000
const twice: Plan = { load: { kind: 'factor', factor: 2 }, utilisation: 0.7 }
const Shop = defineService('shop', { sell: {} })

const jobs: ModuleFactory = ({ clock }) => ({
  wait: (ms: number) => sleep(clock, ms, undefined),
  fail: () => assert.fail('broken'),
})

interface Stage {
  readonly world: World
  /** That of m3, which is not a daemon and never dies. */
  readonly system: System
  readonly crashCopy: (module: string) => void
  readonly report: (periodMs: number, plan?: Plan) => Promise<Report>
}

/** m1 and m2 are daemons. A copy is a stand-in that is ready `startMs` after its start, and whose calls m3 serves. */
function play(test: (stage: Stage) => Promise<void>): Promise<void> {
  const running = new Map<() => void, string>()
  const starter =
    (system: System): StartProgram =>
    async (module, options) => {
      const { ownership } = system.internals.member
      const key = readyPrefix + (options?.env?.[copyVariable] ?? '')
      const exit = Promise.withResolvers<ExitStatus>()
      const crash = (): void => {
        running.delete(crash)
        void ownership
          .transact({ then: [{ kind: 'delete', key }] })
          .then(() => exit.resolve({ code: 1, signal: undefined }))
      }
      system.clock.after(startMs, () => {
        const { address } = system.members().find(({ id }) => id === 'm3') ?? assert.fail()
        const value = encodeRow({ address, concurrency: 1 } satisfies ReadyRow)
        void ownership.transact({ then: [{ kind: 'put', key, value, lease: ownership.leaseId }] })
        running.set(crash, typeof module === 'string' ? module : module.href)
      })
      const program = {
        exit: exit.promise,
        stdout: [],
        stderr: [],
        info: async () => ({ pid: 1 }),
        kill: async () => crash(),
      }
      return program as unknown as Awaited<ReturnType<StartProgram>>
    }
  return playOnHosts(
    (world) =>
      world.on('m3', (system) =>
        test({
          world,
          system,
          crashCopy: (module) => [...running].find(([, each]) => each === module)?.[0](),
          report: (periodMs, plan = planDefault) => readReport(system.internals.member, periodMs, plan),
        }),
      ),
    {
      members: 3,
      modules: { 'jobs.ts': jobs },
      async program(system) {
        if (system.name === 'm3') return
        await system.offerRun({ threads: 1 })
        await system.offerDirectory()
        void offerKeeping(system.internals.member, starter(system))
        void offerSampling(system.internals.member)
      },
    },
  )
}

/** Each figure must be within a share of the expected one. */
function assertNear(actual: object | undefined, expected: Readonly<Record<string, number>>, share = 0.03): void {
  for (const [name, value] of Object.entries(expected)) {
    const found = (actual as Readonly<Record<string, number>> | undefined)?.[name] ?? Number.NaN
    assert.ok(Math.abs(found - value) <= value * share, `${name} is ${found} instead of ${value}`)
  }
}

/** Calls `act` at a steady rate, without waiting for it. */
async function steadily(world: World, perSecond: number, forMs: number, act: () => Promise<unknown>): Promise<void> {
  const acts = []
  for (let count = 0; count < (perSecond * forMs) / 1_000; count++) {
    acts.push(act())
    await world.sleep(1_000 / perSecond)
  }
  await Promise.all(acts)
}

describe('availability', () => {
  it('follows from the outages, and is predicted from copies and dependencies', () =>
    play(async ({ world, system, crashCopy, report }) => {
      await system.keep('/db', '/db.ts')
      await system.keep('/web', '/web.ts', { copies: 2, after: ['/db'] })
      await system.keep('/never', '/never.ts', { hosts: ['absent'] })
      await system.services.whenRunning('/web')
      for (const module of ['/db.ts', '/web.ts', '/db.ts', '/web.ts']) {
        await world.sleep(15_000)
        crashCopy(module)
        await world.sleep(10_000)
      }
      const [db, never, web] = (await report(100_000)).services
      assertNear(db, { observedMs: 100_000, outages: 2, copyFailures: 2, downMs: 2 * startMs })
      assertNear(db, { availability: 0.9, predicted: 0.9, mtbfMs: 45_000, mttrMs: startMs })
      assert.partialDeepStrictEqual(web, { availability: 1, outages: 0, copyFailures: 2 })
      assertNear(web, { predicted: (1 - 0.05 ** 2) * (db?.availability ?? 0) }, 0.001)
      assert.deepEqual([never?.observedMs, never?.availability], [0, undefined])
      // This period begins two seconds into the second outage.
      assertNear((await report(33_000)).services[0], { outages: 1, copyFailures: 0, downMs: 3_000 }, 0.1)
    }))

  it('counts the time without any daemon as an outage, and says that its load was not observed', () =>
    play(async ({ world, system, report }) => {
      await system.keep('/db', '/db.ts')
      await system.services.whenRunning('/db')
      await world.sleep(40_000)
      const crashMs = system.clock.wallMs()
      for (const name of ['m1', 'm2']) world.crash(name)
      await world.sleep(200_000)
      assertNear((await report(hourMs)).services[0], { outages: 1, downMs: 205_000 }, 0.025)
      await world.restart('m1')
      await system.services.whenRunning('/db')
      const downMs = system.clock.wallMs() - crashMs
      await world.sleep(30_000)
      const { services, gaps, sampledMs, isComplete, fromMs } = await report(hourMs)
      assertNear(services[0], { outages: 1, copyFailures: 0, downMs: downMs + 5_000 }, 0.025)
      assert.deepEqual([isComplete, gaps.length, gaps[0]?.fromMs], [false, 2, fromMs])
      assertNear(
        { gapMs: (gaps[1]?.toMs ?? 0) - (gaps[1]?.fromMs ?? 0), sampledMs },
        { gapMs: 200_000, sampledMs: 70_000 },
        0.2,
      )
      assert.equal((await report(25_000)).isComplete, true)
    }))

  it('is forgotten with its service', () =>
    play(async ({ world, system, crashCopy }) => {
      const records = async (): Promise<number> =>
        (await system.internals.member.engine.list('service-uptime/')).entries.length
      await system.keep('/db', '/db.ts', { failuresMax: 1 })
      await system.services.whenRunning('/db')
      crashCopy('/db.ts')
      await world.sleep(1_000)
      assert.equal(await records(), 1)
      await system.services.remove('/db')
      await world.sleep(1_000)
      assert.equal(await records(), 0)
    }))
})

describe('capacity', () => {
  it('of a service and of queues follows from their load', slow, () =>
    play(async ({ world, system, report }) => {
      await system.serve(Shop, { sell: () => system.sleep(200) }, { name: 'shop', concurrency: 1 })
      await system.keep('/shop', '/shop.ts')
      await system.services.whenRunning('/shop')
      const { wait } = system.import<{ wait(ms: number): void }>('file:///jobs.ts')
      const enqueue = (queue: ReturnType<System['queue']>, ms: number) => () => wait.with({ queue }).start(ms)
      const load = Promise.all([
        steadily(world, 2, 90_000, () => system.open(Shop).sell()),
        steadily(world, 1, 90_000, enqueue(system.queue('/calm', { concurrency: 8 }), 4_000)),
        steadily(world, 1, 90_000, enqueue(system.queue('/flooded', { concurrency: 2 }), 4_000)),
        steadily(world, 1, 90_000, enqueue(system.queue('/rated', { rate: { calls: 2, perMs: 1_000 } }), 0)),
      ])
      await world.sleep(85_000)
      const { services, queues, isComplete } = await report(60_000, twice)
      assert.ok(isComplete)
      assertNear(services[0], { arrivalsPerSecond: 2, servicePerSecond: 5, meanMs: 200, utilisation: 0.4 })
      assertNear(services[0], { plannedPerSecond: 4, needed: 2, responseMs: 1_000 / (5 - 2) })
      const [calm, flooded, rated] = queues
      assertNear(calm, { arrivalsPerSecond: 1, servicePerSecond: 0.25, utilisation: 0.5, needed: 12 }, 0.04)
      assertNear(flooded, { arrivalsPerSecond: 1, servicePerSecond: 0.25, utilisation: 2, needed: 12 }, 0.04)
      assertNear(rated, { arrivalsPerSecond: 1, utilisation: 0.5 }, 0.04)
      const much = await report(60_000, { load: { kind: 'rate', perSecond: 3 }, utilisation: 0.9 })
      assert.partialDeepStrictEqual(much.queues, [{ needed: 14, isOverRate: false }, {}, { isOverRate: true }])
      await load
    }),
  )

  it('of one server gives the response time 1/(μ − λ), and that of two gives the one of M/M/2', () => {
    const flow = { arrived: 5, served: 5, busyMs: 500, tookMs: 500 }
    const measured = { flow, observedMs: 1_000, peakPerSecond: 5, servers: 1, kind: 'queue' } as const
    assertNear(capacityOf(measured, planDefault), { needed: 1, responseMs: 200 }, 1e-9)
    assertNear(capacityOf(measured, { ...twice, utilisation: 0.5 }), { needed: 2, responseMs: 400 / 3 }, 1e-9)
    const stuck = capacityOf({ ...measured, flow: { ...flow, served: 0 } }, planDefault)
    assert.deepEqual(stuck, { arrivalsPerSecond: 5, peakPerSecond: 5, plannedPerSecond: 5 })
    assert.deepEqual(capacityOf({ ...measured, observedMs: 0 }, planDefault), {})
  })
})

it('the history has every run that has ended, and the depth of a queue too large to list', slow, () =>
  play(async ({ world, system }) => {
    const { wait, fail } = system.import<{ wait(ms: number): void; fail(): void }>('file:///jobs.ts')
    await world.sleep(5_000)
    await assert.rejects((await fail.start()).result())
    const queue = system.queue('/mails')
    await queue.pause()
    // Jobs with different delays share no segment.
    await Promise.all(Array.from({ length: 510 }, (_, at) => wait.with({ queue, delayMs: 1 + at }).start(0)))
    await world.sleep(25_000)
    await queue.resume()
    await world.sleep(25_000)
    const loads = (await readLoads(system.internals.member.engine, system.clock.wallMs(), hourMs)).points.map(
      ([, load]) => load,
    )
    const sumOf = (valueOf: (load: (typeof loads)[number]) => number): number =>
      loads.reduce((sum, load) => sum + valueOf(load), 0)
    assert.deepEqual(
      [
        sumOf(({ done }) => done),
        sumOf(({ failed }) => failed),
        sumOf(({ flows }) => flows.get('/mails')?.arrived ?? 0),
      ],
      [510, 1, 510],
    )
    assert.deepEqual([Math.max(...loads.map(({ readyJobs }) => readyJobs)), loads.at(-1)?.readyJobs], [510, 0])
  }),
)

it('a plan is read as it is typed, and an availability is never rounded up', () => {
  assert.deepEqual(['2.5x', '120/min', '2', '0x', '-1x', '5/week'].map(parseLoad), [
    { kind: 'factor', factor: 2.5 },
    { kind: 'rate', perSecond: 2 },
    ...Array.from({ length: 4 }),
  ])
  assert.deepEqual(['80%', '80', '0.8', '1%', '1', '100%', '0', ''].map(parseUtilisation), [
    0.8,
    0.8,
    0.8,
    0.01,
    ...Array.from({ length: 4 }),
  ])
  assert.deepEqual(
    [1, 0.999_987_6, 0.9, 0.996_66, 1 - 1e-12, 0].map(percentAvailable),
    [100, 99.998_76, 90, 99.666, 99.999_999, 0],
  )
})
