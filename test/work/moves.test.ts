/** Runs follow a module or work to its new name, in a simulated world: `m1` has the old code, and `m3` the new. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { defineWork, pinned, step, type System } from 'cardumen'
import { simulate, type World } from 'cardumen/simulate'
import { z } from 'zod'
import { moveRuns, readMoves, recordMove, runsOfModule } from '../../src/work/runs/read/inspect.ts'
import { moveSchedules } from '../../src/work/schedules/inspect.ts'
import { slow } from '../support/effort.ts'

const [from, to] = ['work:old', 'work:new']

function play(name: string, director: (world: World, system: System) => Promise<void>, options = {}): void {
  it(name, options, async () => {
    await simulate({ members: 3, seeds: 1, faults: [], shrink: false, program: () => undefined }, (world) =>
      world.on('m2', (system) => director(world, system)),
    )
  })
}

function workOf(world: World, name: string, bodies: string[] = []) {
  const wait = async (): Promise<string> => {
    await step('first', ({ key }) => bodies.push(key))
    await step.receive('go', z.boolean())
    return name
  }
  return defineWork(name, {
    wait,
    parent: () => step.call('child', wait),
    nap: () => step.sleep('nap', 20_000).then(() => name),
    slow: () => step('slow', ({ key }) => (bodies.push(key), world.sleep(10_000))).then(() => wait()),
    echo: (text: string) => `${text} ${name}`,
    tick: () => void bodies.push(`tick ${name}`),
  })
}

async function rename(system: System): Promise<void> {
  const { engine } = system.internals.member
  await moveSchedules(engine, from, to)
  for await (const page of runsOfModule(engine, from)) await moveRuns(system.internals.member, page, to)
}

describe('a move', () => {
  for (const isRenamed of [true, false])
    play(
      `takes along all that a work has, ${isRenamed ? 'renamed' : 'if it is interrupted at once'}`,
      async (world, system) => {
        const bodies: string[] = []
        const [old, next] = [workOf(world, 'old', bodies), workOf(world, 'new', bodies)]
        const [before, after] = [system.open(old), system.open(next)]
        const served = await world.on('m1', (other) => other.serve(old))
        const queue = system.queue('/queues/mail', { concurrency: 1 })
        const debounce = { key: 'ana', periodMs: 30_000 }
        await queue.pause()
        await before.wait.with({ key: 'waiting' }).start()
        await before.parent.with({ key: 'parent' }).start()
        await before.nap.with({ key: 'sleeping' }).start()
        await before.slow.with({ key: 'running' }).start()
        await before.echo.with({ key: 'queued', queue }).start('queued')
        await before.echo.with({ key: 'delayed', queue, delayMs: 20_000 }).start('delayed')
        const debounced = await before.echo.with({ debounce }).start('first')
        await system.schedule('/tick', '* * * * *', before.tick)
        await world.sleep(1_000)

        await world.on('m3', (other) => other.serve(next))
        await recordMove(system.internals.member.engine, from, to)
        if (isRenamed) await rename(system)
        await world.sleep(1_000)
        assert.equal(await before.echo('late'), 'late new')
        for (const client of [before, after])
          assert.equal((await client.wait.with({ key: 'waiting' }).start()).isNew, false)
        await after.wait.with({ key: 'waiting', message: { name: 'go', value: true } }).start()
        assert.equal((await after.echo.with({ debounce }).start('second')).key, debounced.key)
        await world.sleep(10_000)
        await world.on('m1', () => served.close())
        await queue.resume()
        for (const key of ['parent/child', 'running']) await system.runs.get(key).send('go', true)

        const keys = ['waiting', 'parent', 'sleeping', 'running', 'queued', 'delayed', debounced.key]
        const results = await Promise.all(keys.map((key) => system.runs.get(key).result({ timeoutMs: 60_000 })))
        assert.deepEqual(results, ['new', 'new', 'new', 'new', 'queued new', 'delayed new', 'second new'])
        await world.until(() => bodies.includes('tick new'), { withinMs: 61_000 })
        const steps = bodies.filter((key) => !key.startsWith('tick'))
        assert.deepEqual(steps, [...new Set(steps)])
        assert.equal((await system.runs.get('sleeping').describe()).module, isRenamed ? to : from)
      },
      isRenamed ? {} : slow,
    )

  play('leaves a pinned run with its name and its code', async (world, system) => {
    const pinnedWork = (name: string) =>
      defineWork(name, { nap: pinned(() => step.sleep('nap', 5_000).then(() => name)) })
    await world.on('m1', (other) => other.serve(pinnedWork('old')))
    const run = await system.open(pinnedWork('old')).nap.start()
    await world.sleep(1_000)
    await world.on('m3', (other) => other.serve(workOf(world, 'new')))
    await recordMove(system.internals.member.engine, from, to)
    await rename(system)
    assert.deepEqual([await run.result({ timeoutMs: 10_000 }), (await run.describe()).module], ['old', from])
  })

  play('may be followed by another, and reversed', async (world, system) => {
    const { engine } = system.internals.member
    const { echo } = system.open(workOf(world, 'old'))
    await recordMove(engine, from, to)
    await recordMove(engine, to, 'work:third')
    await world.on('m3', (other) => other.serve(workOf(world, 'third')))
    assert.equal(await echo('to'), 'to third')
    await recordMove(engine, 'work:third', from)
    assert.deepEqual([...(await readMoves(engine)).keys()], [to, 'work:third'])
    await world.on('m1', (other) => other.serve(workOf(world, 'old')))
    await world.sleep(1_000)
    assert.equal(await system.open(workOf(world, 'third')).echo('to'), 'to old')
  })
})
