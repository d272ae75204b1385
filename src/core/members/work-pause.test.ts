/** The pause of all work, in a simulated world. `m2` works, and `m1` operates. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { defineService, defineTopic, defineWork, step, type System } from '../../cardumen.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { pauseWork, resumeWork } from './work-pause.ts'

interface Stage {
  readonly world: World
  readonly system: System
  /** Waits, and returns what has been done since the last call. */
  readonly doneIn: (ms: number) => Promise<string[]>
  readonly done: string[]
}

function play(director: (stage: Stage) => Promise<void>): Promise<void> {
  const done: string[] = []
  return playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        const doneIn = (ms: number): Promise<string[]> => world.sleep(ms).then(() => done.splice(0).sort())
        await director({ world, system, doneIn, done })
      }),
    { members: 2 },
  )
}

describe('the pause of all work', () => {
  it('holds runs, later queues and schedules, and its end keeps their own pauses', () =>
    play(async ({ world, system, doneIn, done }) => {
      const { member } = system.internals
      const work = defineWork('notes', { note: (text: string) => void done.push(text) })
      const { note } = system.open(work)
      await system.queue('/queues/own').pause()
      assert.deepEqual([await pauseWork(member), await pauseWork(member)], [true, false])
      await world.sleep(500)
      await world.on('m2', async (worker) => {
        await worker.serve(work)
        await worker.open(work).note.start('by the worker')
      })
      await note.start('plain')
      await note.with({ queue: '/queues/later' }).start('queued')
      await note.with({ queue: '/queues/own' }).start('paused before')
      await system.schedule('/schedules/s', { every: 10_000 }, note, { args: ['scheduled'], overlap: 'allow' })
      assert.deepEqual(await doneIn(35_000), [])
      assert.equal((await Array.fromAsync(system.runs.list())).length, 4)

      assert.deepEqual([await resumeWork(member), await resumeWork(member)], [true, false])
      const resumed = await doneIn(1_000)
      assert.deepEqual(resumed.splice(0, 3), ['by the worker', 'plain', 'queued'])
      assert.ok(resumed.length <= 1, 'the missed instants have no run each')
      assert.deepEqual(await doneIn(10_000), ['scheduled'])
    }))

  it('lets a running step finish, and begins no other', () =>
    play(async ({ world, system, doneIn, done }) => {
      const { member } = system.internals
      const work = defineWork('steps', {
        async both() {
          await step('first', () => world.sleep(5_000).then(() => void done.push('first')))
          await step('second', () => void done.push('second'))
        },
      })
      await world.on('m2', (worker) => worker.serve(work))
      await system.open(work).both.start()
      await world.sleep(1_000)
      await pauseWork(member)
      assert.deepEqual(await doneIn(20_000), ['first'])
      await resumeWork(member)
      assert.deepEqual(await doneIn(1_000), ['second'])
    }))

  it('holds the alarms of active and idle objects, and subscriptions', () =>
    play(async ({ world, system, doneIn, done }) => {
      const { member } = system.internals
      const operations = { ring: {}, set: {} } as const
      const Orders = defineTopic('orders', z.string())
      for (const [name, idleMs] of [
        ['active', 600_000],
        ['idle', 1_000],
      ] as const) {
        const Bell = defineService(name, operations, { state: z.object({}).prefault({}) })
        await world.on('m2', (worker) =>
          worker.serve(
            Bell,
            { ring: () => void done.push(name), set: (_, { setAlarm }) => setAlarm('ring', 5_000) },
            { idleMs },
          ),
        )
        await system.open(Bell, `/${name}`).set()
      }
      await pauseWork(member)
      await world.sleep(500)
      await system.publish(Orders, 'message')
      const consumed = world.on('m2', async (worker) => {
        for await (const text of worker.subscribe(Orders, { as: 'mail' })) return void done.push(text)
      })
      assert.deepEqual(await doneIn(20_000), [])
      await resumeWork(member)
      assert.deepEqual(await doneIn(1_500), ['active', 'idle', 'message'])
      await consumed
    }))
})
