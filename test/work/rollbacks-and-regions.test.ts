/** What the model of deployments (`deployment-model.test.ts`) leaves out, and the races that its seeds may miss. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineWork, type ServedWork, type System } from '../../src/cardumen.ts'
import { readSchedule, replacementOf } from '../../src/work/schedules/rows.ts'
import type { WorkDefaults } from '../../src/work/functions/defaults.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'

const functions = { job: (): void => undefined, other: (): void => undefined }
const named = defineWork<typeof functions>('jobs')
const settleMs = 1_000
/** Longer than a lease. */
const crashMs = 12_000
const [daily, weekly, monthly] = ['0 3 * * *', '0 3 * * MON', '0 3 1 * *']

interface Instance {
  schedule(path: string, pattern: string): Promise<unknown>
  close(): Promise<void>
}

interface Stage {
  readonly world: World
  /** A web server, which states no release. */
  readonly web: System
  readonly start: (member: string, release: string, defaults?: WorkDefaults, queues?: string[]) => Promise<Instance>
  /** Replaces the member with a new process, once the others have noticed its loss. */
  readonly restart: (member: string, release: string) => Promise<Instance>
}

function play(name: string, test: (stage: Stage) => Promise<void>): void {
  const stageOf = (world: World, web: System): Stage => ({
    world,
    web,
    async restart(member, release) {
      world.crash(member)
      await world.sleep(crashMs)
      await world.restart(member)
      const instance = await stageOf(world, web).start(member, release)
      await world.sleep(settleMs)
      return instance
    },
    start: (member, release, defaults = {}, queues) =>
      world.on(member, async (system) => {
        const work = defineWork('jobs', functions, { defaults })
        system.internals.work.versions.release = release
        const served = await system.serve(work, { queues })
        return {
          schedule: (path, pattern) => world.on(member, () => system.schedule(path, pattern, system.open(work).job)),
          close: () => world.on(member, () => served.close()).then(() => world.sleep(settleMs)),
        }
      }),
  })
  it(name, () =>
    playOnHosts((world) => world.on('m4', (web) => test(stageOf(world, web))), { members: 4, hosts: 4, sites: 1 }),
  )
}

const limited = (queue: string, concurrency: number): WorkDefaults => ({ queue, limits: { concurrency } })
const limitOf = async (web: System, queue: string): Promise<unknown> => (await web.queue(queue).describe()).concurrency
const patternOf = async (web: System): Promise<string> => (await web.schedules.get('/s').describe()).pattern
const queueOf = async (web: System, path: string): Promise<unknown> =>
  (await (await web.schedules.get(path).runNow()).describe()).queue

describe('limits', () => {
  for (const leaves of ['closes', 'crashes'])
    play(`no job begins under the higher limit of a release that ${leaves}`, async ({ world, web }) => {
      let [running, most] = [0, 0]
      const serve = (member: string, release: string, concurrency: number): Promise<ServedWork> =>
        world.on(member, (system) => {
          const job = async (): Promise<void> => {
            if (release === '1') most = Math.max(most, ++running)
            await system.sleep(200)
            if (release === '1') running--
          }
          system.internals.work.versions.release = release
          const work = defineWork('jobs', { job }, { defaults: limited('/q', concurrency) })
          return system.serve(work, { concurrency: release === '1' ? 10 : 1 })
        })
      await Promise.all([serve('m1', '1', 1), serve('m2', '1', 1)])
      const canary = await serve('m3', '2', 50)
      await world.sleep(settleMs)
      const jobs = await Promise.all(Array.from({ length: 8 }, () => web.open(named).job.start()))
      if (leaves === 'crashes') world.crash('m3')
      else await world.on('m3', () => canary.close())
      for (const job of jobs) await job.result()
      assert.equal(most, 1)
    })

  play('a release that fails to serve raises no limit', async ({ web, start }) => {
    await start('m1', '1', limited('/q', 1))
    await web.schedule('/taken', daily, web.open(named).job)
    const defaults = { ...limited('/q', 50), functions: { other: limited('/taken', 1) } }
    await assert.rejects(start('m2', '2', defaults), { code: 'wrong-kind' })
    assert.equal(await limitOf(web, '/q'), 1)
  })

  play('a queue that a rollback abandons keeps the stricter of its limits and its earlier ones', async (stage) => {
    const { web, start } = stage
    await web.queue('/q', { concurrency: 2, perGroup: 9 }).describe()
    await start('m1', '1')
    await (await start('m2', '2', { queue: '/q', limits: { concurrency: 50, perGroup: 1 } })).close()
    assert.partialDeepStrictEqual(await web.queue('/q').describe(), { concurrency: 2, perGroup: 1 })
  })

  play('a worker serves, and takes a rollback, while the server of the directory is silent', async (stage) => {
    const { world, web, start } = stage
    await (await start('m1', '1', limited('/q', 1), ['/q'])).close()
    const holder = world.names.find((name) => world.system(name).internals.directories.isServing) as string
    const [old = '', canary = ''] = ['m1', 'm2', 'm3'].filter((name) => name !== holder)
    const heal = world.partition([holder], [old, canary])
    await world.sleep(settleMs)
    await start(old, '1', limited('/q', 1), ['/q'])
    await (await start(canary, '2', limited('/q', 50), ['/q'])).close()
    await assert.rejects(start(canary, '3', limited('/new', 1)), { code: 'timed-out', hint: /queue \/new.*directory/ })
    heal()
    assert.equal(await limitOf(web, '/q'), 1)
  })
})

describe('regions', () => {
  for (const first of ['/eu', '/us'])
    play(
      `no job begins under a withdrawn limit that another region has yet to lower, if ${first} was first`,
      async (stage) => {
        const { world, web } = stage
        let [running, most] = [0, 0]
        const serve = (member: string, release: string, queue: string, concurrency: number): Promise<ServedWork> =>
          world.on(member, (system) => {
            const job = async (): Promise<void> => {
              if (release === '1') most = Math.max(most, ++running)
              await system.sleep(200)
              if (release === '1') running--
            }
            system.internals.work.versions.release = release
            const work = defineWork('jobs', { job }, { defaults: limited(queue, concurrency) })
            return system.serve(work, { concurrency: release === '1' ? 10 : 1 })
          })
        for (const queue of first === '/eu' ? ['/eu', '/us'] : ['/us', '/eu'])
          await serve(queue === '/eu' ? 'm1' : 'm2', '1', queue, 1)
        const canary = await serve('m3', '2', '/eu', 3)
        await world.sleep(settleMs)
        const { runs } = world.system('m1').internals.member.engine
        const changeQueue = runs.changeQueue.bind(runs)
        runs.changeQueue = (queue, change) => world.sleep(settleMs).then(() => changeQueue(queue, change))
        const { job } = web.open(named)
        const jobs = await Promise.all(Array.from({ length: 8 }, () => job.with({ queue: '/eu' }).start()))
        await world.on('m3', () => canary.close())
        for (const each of jobs) await each.result()
        assert.equal(most, 1)
      },
    )

  play('a release without limits takes back those of every region', async ({ world, web, start }) => {
    await web.queue('/eu').describe()
    const newer = await start('m3', '2', { queue: '/eu' })
    await start('m1', '1', limited('/eu', 1))
    await start('m2', '1', limited('/us', 1))
    await newer.close()
    assert.equal(await limitOf(web, '/eu'), 1)
    await start('m3', '3', { queue: '/eu' })
    await world.sleep(settleMs)
    assert.equal(await limitOf(web, '/eu'), undefined)
  })

  play('a region goes on if another never lowers a withdrawn limit', async ({ world, web, start }) => {
    await start('m1', '1', limited('/eu', 1))
    await start('m2', '1', limited('/us', 1))
    const canary = await start('m3', '2', limited('/eu', 3))
    await world.sleep(settleMs)
    const isOver = Promise.withResolvers<boolean>()
    world.system('m1').internals.member.engine.runs.changeQueue = () => isOver.promise
    await canary.close()
    await web.open(named).job.with({ queue: '/us', timeoutMs: 60_000 })()
    isOver.resolve(false)
  })

  play('a schedule stays out of another region while its own is down or has an older release', async (stage) => {
    const { web, start } = stage
    const eu = await start('m1', '1', { queue: '/eu' }, ['/eu'])
    const us = await start('m2', '1', { queue: '/us' }, ['/us'])
    await eu.schedule('/s', daily)
    await start('m3', '2', { queue: '/us' }, ['/us'])
    assert.equal(await queueOf(web, '/s'), '/eu')
    await eu.close()
    await us.close()
    assert.equal(await queueOf(web, '/s'), '/eu')
    await start('m1', '3', { queue: '/all' }, ['/all'])
    assert.equal(await queueOf(web, '/s'), '/all')
  })

  play('each instant of a schedule gets its run in the queue of its declarer', async ({ world, web, start }) => {
    const eu = await start('m1', '1', { queue: '/eu' })
    await eu.schedule('/s', '* * * * * *')
    await world.sleep(2_000)
    await start('m2', '1', { queue: '/us' })
    await world.sleep(8_000)
    assert.deepEqual(new Set(await Array.fromAsync(web.runs.list(), ({ queue }) => queue)), new Set(['/eu']))
  })

  for (const releaseOfUs of ['1', '2'])
    play(`a failure handler stays in its region, beside one with release ${releaseOfUs}`, async ({ world, web }) => {
      const failing = { ...functions, job: (): void => assert.fail() }
      const serve = (member: string, release: string, queue: string): Promise<ServedWork> =>
        world.on(member, (system) => {
          const defaults = { queue, functions: { job: { onFailure: 'other' } } } as const
          system.internals.work.versions.release = release
          return system.serve(defineWork('jobs', failing, { defaults }), { queues: [queue] })
        })
      await serve('m1', '1', '/eu')
      const us = await serve('m2', '1', '/us')
      await world.sleep(settleMs)
      await serve('m3', releaseOfUs, '/us')
      await world.on('m2', () => us.close())
      await world.sleep(settleMs)
      for (const queue of ['/eu', '/us']) {
        await assert.rejects(web.open(named).job.with({ queue, tags: [queue] })())
        const handlers = web.runs.list({ functionName: 'other', tag: queue })
        assert.deepEqual(await Array.fromAsync(handlers, (each) => each.queue), [queue])
      }
    })

  play('a start by name warns if instances disagree on onConflict', async ({ web, start }) => {
    const notices: string[] = []
    web.internals.member.notices.add((text) => notices.push(text))
    await start('m1', '1', { onConflict: 'use-existing' })
    await start('m2', '1')
    await web.open(named).job.with({ key: 'job' })()
    assert.match(notices.join(), /different defaults for job \(onConflict\)/)
  })

  play('a start by name warns once, and only of options that it leaves open', async ({ web, start }) => {
    const notices: string[] = []
    web.internals.member.notices.add((text) => notices.push(text))
    const { job, other } = web.open(named)
    const inRegion = (queue: string): WorkDefaults => ({ attempts: 2, functions: { job: { queue } } })
    const eu = await start('m1', '1', inRegion('/eu'))
    await eu.close()
    await start('m2', '1', inRegion('/us'))
    await job()
    await start('m1', '1', inRegion('/eu'))
    await Promise.all([other(), job.with({ queue: '/eu' })()])
    assert.equal(notices.length, 0)
    await Promise.all([job(), job()])
    assert.equal(notices.length, 1)
    assert.match(notices.join(), /different defaults for job \(queue\)/)
  })
})

describe('patterns', () => {
  play('the pattern returns when a canary crashes, and a pause stays', async ({ world, web, start }) => {
    await (await start('m1', '1')).schedule('/s', daily)
    await (await start('m2', '2')).schedule('/s', monthly)
    await web.schedules.get('/s').pause()
    world.crash('m2')
    await world.sleep(crashMs)
    assert.partialDeepStrictEqual(await web.schedules.get('/s').describe(), { pattern: daily, isPaused: true })
    await web.schedules.get('/s').remove()
    assert.deepEqual((await web.internals.member.engine.list('schedule/')).entries, [])
  })

  play('a worker names both patterns when a rollback changes one, and is silent otherwise', async (stage) => {
    const { world, start } = stage
    const notices: string[] = []
    world.system('m1').internals.member.notices.add((text) => notices.push(text))
    const old = await start('m1', '1')
    for (const path of ['/s', '/same']) await old.schedule(path, daily)
    const canary = await start('m2', '2')
    await canary.schedule('/s', monthly)
    await canary.schedule('/same', daily)
    await canary.close()
    assert.equal(notices.length, 1)
    assert.match(notices.join(), /schedule \/s .*release 1.*"0 3 \* \* \*".*release 2.*"0 3 1 \* \*"/)
  })

  play('a rollback does not undo the choice of a customer', async ({ world, web, start }) => {
    const old = await start('m1', '1')
    await old.schedule('/s', daily)
    const fresh = await start('m2', '2')
    world.crash('m1')
    await world.sleep(crashMs)
    await fresh.schedule('/s', monthly)
    await world.restart('m1')
    await start('m1', '1')
    await fresh.close()
    assert.equal(await patternOf(web), monthly)
  })

  play('an old instance cannot repeat its pattern after a restart, but can pass on a new one', async (stage) => {
    const { web, start, restart } = stage
    await (await start('m1', '1')).schedule('/s', daily)
    await (await start('m2', '2')).schedule('/s', monthly)
    const old = await restart('m1', '1')
    for (const _ of [1, 2]) await old.schedule('/s', daily)
    assert.equal(await patternOf(web), monthly)
    await old.schedule('/s', weekly)
    assert.equal(await patternOf(web), weekly)
    await (await restart('m1', '1')).schedule('/s', daily)
    assert.equal(await patternOf(web), weekly)
  })

  for (const release of [undefined, '0', '1', '3', 'web-57'])
    play(`a restart of an old worker leaves the change of a web server with release ${release}`, async (stage) => {
      const { web, start, restart } = stage
      const old = await start('m1', '1')
      await old.schedule('/s', daily)
      await (await start('m2', '2')).schedule('/s', monthly)
      web.internals.work.versions.release = release
      // A process of release 1 declares what that release does at its start.
      if (release === '1') await web.schedule('/s', daily, web.open(named).job)
      await web.schedule('/s', weekly, web.open(named).job)
      const restarted = await restart('m1', '1')
      await restarted.schedule('/s', daily)
      await restarted.close()
      assert.equal(await patternOf(web), weekly)
    })

  play('a release that no worker has had waits for none', async ({ web, start }) => {
    web.internals.work.versions.release = '7'
    const worker = await start('m1', '412')
    await worker.schedule('/s', monthly)
    for (const pattern of [daily, weekly]) {
      await web.schedule('/s', pattern, web.open(named).job)
      assert.equal(await patternOf(web), pattern)
      await worker.schedule('/s', monthly)
    }
  })

  play('an old instance passes on a first choice, and a return to an earlier one', async ({ web, start }) => {
    const [old, fresh] = [await start('m1', '1'), await start('m2', '2')]
    for (const _ of [1, 2]) {
      await fresh.schedule('/s', monthly)
      await old.schedule('/s', daily)
      assert.equal(await patternOf(web), daily)
    }
    await old.close()
    assert.equal(await patternOf(web), daily)
  })

  for (const release of ['2', '3'])
    play(`a choice survives a restart of the only instance of release ${release}`, async ({ web, start, restart }) => {
      const old = await start('m1', '1')
      await old.schedule('/s', daily)
      await (await start('m2', '2')).schedule('/s', monthly)
      if (release === '3') await start('m3', '3')
      if (release === '3') await restart('m2', '1')
      await restart(`m${release}`, release)
      await old.close()
      assert.equal(await patternOf(web), monthly)
    })

  play('a choice that is made while the new release is down replaces the one before', async (stage) => {
    const { web, start, restart } = stage
    const old = await start('m1', '1')
    await old.schedule('/s', daily)
    const fresh = await start('m2', '2')
    await fresh.schedule('/s', monthly)
    await fresh.close()
    await old.schedule('/s', weekly)
    await restart('m2', '2')
    await old.close()
    assert.equal(await patternOf(web), weekly)
  })

  for (const declarer of [{ release: '1' }, undefined])
    play(`a restart waits if a row lacks ${declarer ? 'repeats' : 'a declarer'}`, async ({ web, start, restart }) => {
      await (await start('m1', '1')).schedule('/s', daily)
      const { member, resources } = web.internals
      const stored = await readSchedule(member.engine, (await resources.existing('/s', ['schedule'])).id)
      await member.engine.transact(replacementOf(stored, stored.row && { ...stored.row, declarer, repeats: undefined }))
      await (await start('m2', '2')).schedule('/s', monthly)
      await (await restart('m1', '1')).schedule('/s', daily)
      assert.equal(await patternOf(web), monthly)
    })

  play('a rescheduled time covers the declarations, which go on following the releases', async ({ web, start }) => {
    await (await start('m1', '1')).schedule('/s', daily)
    const canary = await start('m2', '2')
    await canary.schedule('/s', monthly)
    await web.schedules.get('/s').reschedule(weekly)
    await canary.close()
    assert.equal(await patternOf(web), weekly)
    await web.schedules.get('/s').reschedule('declared')
    assert.equal(await patternOf(web), daily)
  })

  play('callers that are deployed first get their pattern with their workers', async ({ web, start, restart }) => {
    await (await start('m1', '1')).schedule('/s', daily)
    web.internals.work.versions.release = '2'
    await web.schedule('/s', monthly, web.open(named).job)
    await (await restart('m1', '1')).schedule('/s', daily)
    await restart('m2', '2')
    assert.equal(await patternOf(web), monthly)
  })
})
