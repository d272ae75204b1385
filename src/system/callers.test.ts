/** Members that only call, in virtual time. `test/core/members/frozen-caller.test.ts` has a real process. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough } from '../../test/support/effort.ts'
import { signalSource } from '../base/signal.ts'
import { rights } from '../kernel/capabilities/rights.ts'
import { wholeNumber } from '../kernel/schemas.ts'
import { defineService } from '../kernel/service.ts'
import { memberScenario } from '../simulator/members/member-scenario.ts'
import type { World } from '../simulator/members/world.ts'
import { runSeeds } from '../simulator/search/seeds.ts'
import { defineWork } from '../work/functions/interface.ts'
import { samplerKey } from '../core/members/metrics/sampler.ts'
import { Resources } from '../core/naming/resources/client.ts'
import { sampleWithoutWorkers } from './sampling.ts'

const Desk = defineService('desk', { number: { output: wholeNumber() } })
const mail = defineWork('mail', { send: (to: string) => to })
const queue = '/queues/mails'
const withinMs = 60_000
const seeds = isThorough ? 3 : 1

function holds(fact: string, direct: (world: World) => Promise<void>): void {
  it(fact, async () => {
    for (const machines of [{}, { hosts: 3 }]) {
      const scenario = memberScenario({ name: 'callers', members: 3, rejoin: true, ...machines }, direct)
      const surroundings = { macrotask: (run: () => void): void => void setImmediate(run) }
      const { failure } = await runSeeds(scenario, { first: 1, count: seeds, faults: 'none' }, surroundings)
      assert.deepEqual(failure?.report.violations ?? [], [])
    }
  })
}

const hasDirectory = (world: World, name: string): boolean => world.system(name).internals.directories.isServing
const isWhole = (world: World): boolean => world.system('m3').members().length === 3
const addJob = (world: World, name: string) =>
  world.on(name, (system) => system.open(mail).send.with({ queue }).start('ana'))

describe('a caller', () => {
  holds('gives the directory to the first member that serves', async (world) => {
    await addJob(world, 'm1')
    await world.on('m2', (system) => system.serve(mail))
    await world.until(() => !hasDirectory(world, 'm1'), { withinMs })
    await world.on('m1', (system) => system.directory.create('/new'))
    assert.deepEqual([hasDirectory(world, 'm1'), hasDirectory(world, 'm2')], [false, true])
  })

  for (const first of ['lookup', 'create'] as const)
    holds(`loses the directory to a ${first} while it is frozen, and then honours new revocations`, async (world) => {
      const old = await world.on('m1', (system) => system.directory.create('/lookup'))
      await world.on('m2', (system) => system.directory.lookup('/lookup'))
      world.pause('m1')
      await world.on('m2', async (system) => {
        await system.directory[first](`/${first}`)
        await system.revoke(old.capability)
      })
      assert.ok(isWhole(world))
      world.resume('m1')
      await world.on('m1', () => assert.rejects(old.sequence(), { code: 'capability-revoked' }))
    })

  holds('keeps no lock that it has released', async (world) => {
    await world.on('m2', (system) => system.offerDirectory())
    await world.on('m1', async (system) => (await system.lock('/lock').holdAsync()).release())
    await world.sleep(100)
    world.pause('m1')
    await world.on('m2', (system) => system.lock('/lock').holdAsync({ timeoutMs: 3_000 }))
  })

  holds('keeps the history only until there is a worker', async (world) => {
    const isSampled = () =>
      world.on('m3', async ({ internals }) => (await internals.member.engine.get(samplerKey)) !== undefined)
    await world.on(
      'm1',
      ({
        internals: {
          member,
          work: { workers },
        },
      }) => void sampleWithoutWorkers(member, workers, signalSource().signal),
    )
    await world.sleep(1_000)
    assert.ok(await isSampled())
    await world.on('m2', (system) => system.serve(mail))
    await world.sleep(1_000)
    assert.ok(!(await isSampled()))
  })

  holds('adds a job while the server of the directory is frozen', async (world) => {
    await world.on('m2', (system) => system.offerDirectory())
    await addJob(world, 'm2')
    world.pause('m2')
    await addJob(world, 'm1')
    assert.ok(isWhole(world))
  })

  holds('gets no more rights to a queue than the directory grants', async (world) => {
    await addJob(world, 'm2')
    await world.on('m1', async (system) => {
      const root = system.directory.restrict({ rights: rights.read | rights.other })
      const open = () => new Resources(system.internals.member, () => root).open(queue, 'queue', 'modify')
      await assert.rejects(open(), { code: 'right-missing' })
      await system.revoke((await system.directory.lookup('/queues')).capability)
      await assert.rejects(system.queue(queue).describe(), { code: 'capability-revoked' })
    })
  })

  holds('answers its first request after a freeze, whenever that begins and ends', async (world) => {
    await world.on('m2', (system) =>
      Promise.all([system.serve(mail), system.serve(Desk, { number: () => 7 }, { name: 'desk' })]),
    )
    const web = world.system('m1')
    const send = web.open(mail).send.with({ queue })
    const [desk, lock, jobs, event] = [web.open(Desk), web.lock('/lock'), web.queue(queue), web.event('/event')]
    const freezesMs = [5_000, 9_800, 16_000, 60_000]
    for (const freezeMs of freezesMs) {
      const delayed = await world.on('m1', () => send.with({ delayMs: 3_600_000 }).start('later'))
      const underWay = world.on('m1', () => send('early'))
      await world.sleep(web.random.below(8))
      world.pause('m1')
      await world.sleep(freezeMs)
      world.resume('m1')
      await world.sleep(web.random.below(8))
      const answers = await world.on('m1', () =>
        Promise.all([
          send('ben'),
          delayed.send('note').then(() => delayed.cancel()),
          desk.number(),
          event.isSet,
          delayed.describe(),
          jobs.describe(),
          web.runs.list()[Symbol.asyncIterator]().next(),
          web.directory.create(`/${freezeMs}`),
          lock.holdAsync().then((hold) => hold.release()),
        ]),
      )
      assert.deepEqual([await underWay, ...answers.slice(0, 4)], ['early', 'ben', true, 7, false])
    }
    assert.equal((await world.on('m1', () => jobs.describe({ countDone: true }))).done, 2 * freezesMs.length)
  })
})
