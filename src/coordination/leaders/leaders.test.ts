/** `system.lead` and its observers, one case at a time. The scenario `leaders` mixes them with faults. */
import assert from 'node:assert/strict'
import { getEventListeners, once } from 'node:events'
import { describe, it } from 'node:test'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { LeadOptions } from './interface.ts'

const path = '/leaders/reports'
const twoHosts = { members: 2, hosts: 2 }

/** Adds a candidate whose work takes 300 ms to stop, and notes when that begins and ends. */
async function stand(world: World, log: string[], name: string, options: LeadOptions = {}) {
  const candidate = await world.on(name, (system) => ({
    ended: system.lead(path, options, async ({ signal }) => {
      log.push(`+${name}`)
      await once(signal, 'abort')
      await system.sleep(300)
      log.push(`-${name}`)
      signal.throwIfAborted()
    }),
  }))
  await world.sleep(2_000)
  return candidate
}

describe('leadership', () => {
  it('goes by priority, then by arrival, and only after the former leader has stopped', () =>
    playOnHosts(async (world) => {
      const log: string[] = []
      const [watching, preferred] = [new AbortController(), new AbortController()]
      const seen = world.on('m4', (system) => Array.fromAsync(system.watchLeader(path, watching)))
      await stand(world, log, 'm1')
      await stand(world, log, 'm2')
      const { ended } = await stand(world, log, 'm3', { priority: 1, signal: preferred.signal })
      assert.partialDeepStrictEqual(await world.on('m1', (system) => system.leader(path)), {
        member: 'm3',
        priority: 1,
      })
      await world.on('m3', () => preferred.abort())
      assert.equal(await ended, undefined)
      await world.sleep(1_000)
      await world.system('m2').close()
      await world.sleep(1_000)
      assert.equal(log.join(' '), '+m1 -m1 +m3 -m3 +m2 -m2 +m1')
      await world.on('m4', () => watching.abort())
      assert.deepEqual(
        (await seen).flatMap((leader) => leader?.member ?? []),
        ['m1', 'm3', 'm2', 'm1'],
      )
    }))

  it('ends with the result or the error of the work, and leaves nothing behind', () =>
    playOnHosts((world) =>
      world.on('m1', async (system) => {
        const { signal } = new AbortController()
        assert.equal(await system.lead(path, { signal }, () => 7), 7)
        await assert.rejects(
          system.lead(path, { signal }, () => Promise.reject(new RangeError('no'))),
          RangeError,
        )
        assert.equal(await system.lead(path, { signal: AbortSignal.abort() }, () => 7), undefined)
        await system.sleep(100)
        assert.deepEqual([await system.leader(path, { signal }), getEventListeners(signal, 'abort')], [undefined, []])
      }),
    ))

  it('pauses while the engine is away for a minute', () =>
    playOnHosts(async (world) => {
      const log: string[] = []
      await stand(world, log, 'm1')
      world.inject({ kind: 'engine-no-quorum', atMs: 0, untilMs: 60_000 })
      await world.sleep(59_000)
      assert.deepEqual(log, ['+m1', '-m1'])
      await world.until(() => log[2] === '+m1', { withinMs: 20_000 })
    }, twoHosts))

  it('does not hold up a close beyond its time, and is refused from then on', () =>
    playOnHosts(async (world) => {
      await world.on('m1', (system) => void system.lead(path, {}, () => new Promise(() => undefined)))
      await world.sleep(2_000)
      for (const system of [world.system('m1'), world.system('m2')]) {
        const closing = system.close({ timeoutMs: 500 })
        await assert.rejects(
          system.lead(path, {}, () => 7),
          { code: 'closed' },
        )
        await closing
      }
      assert.equal(await world.on('m3', (system) => system.lead(path, {}, () => 7)), 7)
    }))

  it('refuses invalid options, and a capability that may only observe', () =>
    playOnHosts((world) =>
      world.on('m1', async (system) => {
        for (const options of [{ priority: NaN }, { priority: '1' }, { signal: 5 }])
          await assert.rejects(
            system.lead(path, options as LeadOptions, () => 7),
            { code: 'option-invalid' },
          )
        await assert.rejects(system.lead(path, {}, undefined as never), { code: 'option-invalid' })
        await assert.rejects(system.leader(path, { signal: AbortSignal.abort() }), { code: 'cancelled' })
        await system.leader(path)
        const observer = (await system.directory.lookup(path)).capability.restrict({ rights: 'read' })
        assert.equal(await system.leader(observer), undefined)
        await assert.rejects(
          system.lead(observer, {}, () => 7),
          { code: 'right-missing' },
        )
      }),
    ))
})
