/** Cancellation by a filter and with descendants, on generated chains in a simulated world. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough, slow } from '../../../../test/support/effort.ts'
import { seededRandom } from '../../../base/random.ts'
import { step } from '../../node/imported-step.ts'
import { memberScenario } from '../../../simulator/members/member-scenario.ts'
import type { World } from '../../../simulator/members/world.ts'
import { nodeSurroundings } from '../../../simulator/node/surroundings.ts'
import type { System } from '../../../system/system.ts'
import { defineWork } from '../../functions/interface.ts'
import { firstRow } from '../state/run-transactions.ts'
import { ancestorsAtEachEnd, lineageBelow } from '../state/run-ancestors.ts'
import { runIdOf, type StoredRun } from '../state/rows.ts'
import { Descendants } from './descendants.ts'

async function inWorld(seed: number, direct: (world: World, system: System) => Promise<void>): Promise<void> {
  const scenario = memberScenario({ name: 'descendants', members: 3 }, (world) =>
    world.on('m3', (system) => direct(world, system)),
  )
  const report = await scenario.run({ seed, members: 3, durationMs: 100_000, faults: [] }, nodeSurroundings())
  assert.deepEqual(report.violations, [])
}

async function liveKeys({ runs }: System): Promise<string[]> {
  const keys: string[] = []
  for await (const { key, endedAtMs } of runs.list()) if (endedAtMs === undefined) keys.push(key)
  return keys
}

it('no link of a growing chain escapes, and no other run is cancelled', slow, async () => {
  for (let seed = 1; seed <= (isThorough ? 60 : 4); seed++)
    await inWorld(seed, async (world, system) => {
      let reached = 0
      const functions = {
        idle: (): Promise<void> => step.sleep('long', 1e9),
        spawn: (): Promise<string> => step.start('idle', functions.idle),
        async link(this: void, depth: number): Promise<void> {
          reached = Math.max(reached, depth)
          const random = seededRandom(seed * 1_000 + depth)
          const { link, spawn } = random.below(2) === 0 ? left : right
          const kind = seed % 4 === 0 ? -1 : random.below(6)
          if (kind === 0) await step.call('spawn', spawn)
          if (kind === 1) await step.sleep('pause', 20).catch(() => undefined)
          if (kind === 2) await step.continueAs(functions.link, depth + 1)
          await step.with(kind === 3 ? { key: `chosen-${depth}` } : {}).start('next', link, depth + 1)
        },
      }
      const left = defineWork('left', functions)
      const right = defineWork('right', functions)
      for (const member of ['m1', 'm2'])
        for (const work of [left, right]) await world.on(member, (each) => each.serve(work))
      await system.open(left).spawn.with({ key: 'root/other', tags: ['other'] })()
      await system
        .open(left)
        .link.with({ key: 'root', tags: ['acme'] })
        .start(0)
      const depth = seed % 2 === 0 ? 22 : 1 + world.random.below(8)
      const isDeep = (): boolean => reached >= depth
      while (!isDeep()) await world.sleep(5)
      if (seed % 3 !== 0) await system.internals.member.engine.runs.removeExpired(1e15, 1_000)
      if (seed % 3 === 0) world.inject({ kind: 'crash', member: 'm1', how: 'process', atMs: 0 })
      const options = { descendants: true, force: world.random.below(4) === 0 }
      await system.runs.cancel(world.random.below(2) === 0 ? 'root' : { tag: 'acme' }, options)
      const last = reached
      for (let second = 0; second < 20 && (await liveKeys(system)).length > 1; second++) {
        await world.sleep(1_000)
        assert.ok(reached <= last + 2)
      }
      assert.deepEqual(await liveKeys(system), ['root/other/idle'])
    })
})

it('no parent continues after the cancellation of its child, in whatever order they are given', async () => {
  for (let seed = 1; seed <= (isThorough ? 40 : 2); seed++)
    await inWorld(seed, async (world, system) => {
      const waiting: string[] = []
      const continued: string[] = []
      const functions = {
        async link(this: void, below: number): Promise<void> {
          const { key } = step.run
          if (!waiting.includes(key)) waiting.push(key)
          if (below === 0) return await step.sleep('long', 1e9)
          await step.call('child', functions.link, below - 1).catch(() => undefined)
          await step('fall back', () => continued.push(key))
        },
      }
      const work = defineWork('chain', functions, { cleanups: 'declared' })
      await system.serve(work)
      const length = 3 + world.random.below(3)
      await system.open(work).link.start(length - 1)
      await world.until(() => waiting.length === length, { withinMs: 10_000 })
      await world.sleep(1_000)
      const keys = waiting.toReversed()
      if (seed > 1) keys.push(...keys.splice(0, world.random.below(length)))
      await system.runs.cancel(keys, { force: seed % 2 === 0 })
      await world.sleep(3_000)
      assert.deepEqual(continued, [])
      assert.deepEqual(await liveKeys(system), [])
    })
})

it('a cleanup may call a child but start none, and a filter must select', slow, async () => {
  await inWorld(1, async (world, system) => {
    const done: string[] = []
    const functions = {
      note: (text: string): number => done.push(text),
      async order(): Promise<void> {
        try {
          await step.sleep('long', 1e9)
        } finally {
          await step.cleanup(async () => {
            await step.sleep('pause', 1_000)
            await step.call('call', functions.note, `${step.run.key} called`)
            await step.start('start', functions.note, `${step.run.key} started`)
          })
        }
      },
    }
    const work = defineWork('shop', functions)
    await system.serve(work)
    for (const key of ['a', 'b', 'c'])
      await system
        .open(work)
        .order.with({ key, tags: [key] })
        .start()
    await world.sleep(1_000)
    for (const filter of [undefined, null, {}, { tags: 'a' }, { tag: undefined }, { prefix: '' }, { timeoutMs: 9_000 }])
      await assert.rejects(system.runs.cancel(filter as never), { code: 'option-invalid' })
    await assert.rejects(system.runs.cancel('c', { descendents: true } as never), { code: 'option-invalid' })
    assert.deepEqual((await system.runs.cancel([], { descendants: true })).cancelled, [])
    assert.deepEqual(await system.runs.cancel({ tag: 'a' }), { cancelled: ['a'], unreadable: [] })
    assert.equal(await system.runs.get('b').cancel({ descendants: true }), true)
    await world.sleep(3_000)
    assert.deepEqual(done.toSorted(), ['a called', 'a started', 'b called'])
    assert.deepEqual(await liveKeys(system), ['c'])
  })
})

it('the descendants of any link are found across removed links, and across links in older rows', () => {
  for (let seed = 1; seed <= (isThorough ? 500 : 12); seed++) {
    const random = seededRandom(seed)
    const isMixed = seed % 3 === 0
    const chain: StoredRun[] = []
    for (let depth = 0; depth < 50; depth++) {
      const above = chain.at(-1)
      const spec = { module: 'm', functionName: 'f', input: new Uint8Array(0), retentionMs: 0, startedAtMs: depth }
      const parent = above && { key: above.key, awaits: false, id: runIdOf(above.row) }
      const lineage = isMixed && random.below(4) === 0 ? undefined : above && lineageBelow(above)
      chain.push({
        key: `key-${depth % 5}`,
        version: 1,
        row: firstRow({ ...spec, parent, ...(lineage && { lineage }) }),
      })
    }
    const selected = random.below(30)
    const kept = chain.filter((_, depth) => isMixed || depth % (ancestorsAtEachEnd + 1) === 0).toReversed()
    const descendants = new Descendants()
    descendants.select(chain[selected] as StoredRun)
    for (const run of kept) descendants.consider(run)
    for (const run of kept) assert.equal(descendants.consider(run), run.row.startedAtMs > selected, `seed ${seed}`)
  }
})
