/** Where the calls and jobs of m1 go: m4 is on its host, m3 in its site, and m2 in another. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import type { System } from '../../system/system.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { text, wholeNumber } from '../schemas.ts'
import { defineService } from '../service.ts'
import type { ServeOptions } from '../serving.ts'

const Who = defineService('who', { after: { input: wholeNumber(), output: text(10), idempotent: true } })

async function serve(world: World, names: readonly string[], options: ServeOptions = {}): Promise<void> {
  for (const name of names)
    await world.on(name, (system) =>
      system.serve(Who, { after: (ms) => system.sleep(ms).then(() => name) }, { name: 'who', ...options }),
    )
  await world.sleep(10)
}

/** Makes calls at the same time, and counts them by their server. */
async function spread(world: World, length: number): Promise<Record<string, number>> {
  const names = await world.on('m1', (system) => Promise.all(Array.from({ length }, () => system.open(Who).after(1))))
  return Object.fromEntries([...Map.groupBy(names, (name) => name)].map(([name, all]) => [name, all.length]))
}

it('calls stay on the host, and spill over to the site and beyond it as they become more', notQuick, () =>
  playOnHosts(async (world) => {
    await serve(world, ['m2', 'm3', 'm4'])
    assert.deepEqual(await spread(world, 4), { m4: 4 })
    assert.deepEqual(await spread(world, 10), { m4: 7, m3: 3 })
    assert.deepEqual(await spread(world, 100), { m4: 40, m3: 36, m2: 24 })
  }),
)

it('on one host, a member does not prefer its own server', () =>
  playOnHosts(
    async (world) => {
      await serve(world, world.names)
      assert.deepEqual(await spread(world, 4), { m1: 1, m2: 1, m3: 1, m4: 1 })
    },
    { hosts: 1 },
  ))

it('a call leaves a near server that other callers have filled, and waits if all are full', () =>
  playOnHosts(async (world) => {
    await serve(world, ['m2', 'm4'], { concurrency: 1, mailbox: 0 })
    const filling = world.on('m4', (system) => system.open(Who).after(20_000))
    await world.sleep(10)
    assert.deepEqual(await spread(world, 1), { m2: 1 })
    const fillingOther = world.on('m2', (system) => system.open(Who).after(20_000))
    await world.sleep(10)
    assert.deepEqual(Object.values(await spread(world, 1)), [1])
    await Promise.all([filling, fillingOther])
    assert.deepEqual(await spread(world, 1), { m4: 1 })
  }))

for (const near of ['m3', 'm4'])
  it(`calls avoid ${near} while it is silent, and return to it afterwards`, () =>
    playOnHosts(async (world) => {
      await serve(world, ['m2', near])
      assert.deepEqual(await spread(world, 1), { [near]: 1 })
      world.pause(near)
      const waiting = spread(world, 1)
      await world.sleep(6_000)
      assert.deepEqual(await spread(world, 2), { m2: 2 })
      world.resume(near)
      await waiting
      await world.sleep(5_000)
      assert.deepEqual(await spread(world, 1), { [near]: 1 })
    }))

it('jobs use the threads of all hosts', () => {
  let threads = 0
  const program = async (system: System): Promise<void> => void (await system.offerRun({ threads: 1 }))
  return playOnHosts(
    async (world) => {
      const jobs = Array.from({ length: 24 }, () => 100)
      await world.on('m1', (system) => system.import<{ wait(ms: number): void }>('file:///app/job.ts').wait.map(jobs))
      assert.equal(threads, 4)
    },
    {
      program,
      modules: {
        'job.ts': ({ clock }) => {
          threads++
          return { wait: (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve)) }
        },
      },
    },
  )
})
