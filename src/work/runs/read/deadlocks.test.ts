/** Runs that await each other are a deadlock exactly if nothing can wake any of them. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { isThorough } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { step } from '../../node/imported-step.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { defineWork } from '../../functions/interface.ts'
import { findRunDeadlocks } from './deadlocks.ts'

/** A package awaits its dependencies as shared children, each directly or through a child of its own. */
interface Package {
  readonly needs: readonly number[]
  readonly isIndirect: boolean
  readonly escape: 'none' | 'timer' | 'message' | 'deadline'
}

const dayMs = 86_400_000

function workOf(packages: readonly Package[]) {
  const optionsOf = (index: number) => ({
    key: `package ${index}`,
    onConflict: 'use-existing' as const,
    ...(packages[index]?.escape === 'deadline' && { deadlineMs: dayMs }),
  })
  const work = defineWork('packages', {
    need: (index: number): Promise<void> => step.with(optionsOf(index)).call(`build ${index}`, work.build, index),
    async build(index: number): Promise<void> {
      const { needs, isIndirect, escape } = packages[index] as Package
      const all = () =>
        Promise.all(needs.map((each) => (isIndirect ? step.call(`need ${each}`, work.need, each) : work.need(each))))
      const other = () => (escape === 'timer' ? step.sleep('limit', dayMs) : step.receive('stop', z.unknown()))
      if (escape === 'timer' || escape === 'message') await step.race('wait', { all, other })
      else await all()
    },
  })
  return { work, optionsOf }
}

/** The packages that wait forever, and whose waits nothing can end. */
function blockedAmong(packages: readonly Package[]): Set<number> {
  const shrink = (set: Set<number>, stays: (each: Package) => boolean): Set<number> => {
    const next = new Set([...set].filter((index) => stays(packages[index] as Package)))
    if (next.size === set.size) return set
    for (const index of set) if (!next.has(index)) set.delete(index)
    return shrink(set, stays)
  }
  const unfinished = new Set(packages.keys())
  shrink(unfinished, ({ needs }) => needs.some((each) => unfinished.has(each)))
  const blocked = new Set(unfinished)
  return shrink(
    blocked,
    ({ needs, escape }) => escape === 'none' && needs.every((each) => blocked.has(each) || !unfinished.has(each)),
  )
}

async function check(packages: readonly Package[]): Promise<void> {
  const { work, optionsOf } = workOf(packages)
  const blocked = blockedAmong(packages)
  await playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        await system.serve(work)
        for (const index of packages.keys()) await system.open(work).build.with(optionsOf(index)).start(index)
        await system.sleep(3_000)
        const { cycles, isCut } = await findRunDeadlocks(system.internals.member.engine)
        assert.deepEqual([cycles.length > 0, isCut], [blocked.size > 0, false])
        for (const cycle of cycles) {
          const indexes = cycle.flatMap((key) => /^package (\d+)$/.exec(key)?.[1] ?? []).map(Number)
          for (const [at, index] of indexes.entries())
            assert.ok(
              blocked.has(index) && packages[index]?.needs.includes(indexes[(at + 1) % indexes.length] as number),
            )
        }
      }),
    { members: 1, hosts: 1, sites: 1 },
  )
}

const plain = (...needs: number[]): Package => ({ needs, isIndirect: false, escape: 'none' })

it('two runs that await each other are a deadlock, unless a time or a message may end the wait', async () => {
  assert.equal(blockedAmong([plain(1), plain(0)]).size, 2)
  for (const escape of ['none', 'timer', 'message', 'deadline'] as const)
    await check([plain(1), { ...plain(0), escape }])
})

it('the deadlocks of generated dependencies are those of a model', async () => {
  const count = 5
  const drawn = fc.record({
    steps: fc.uniqueArray(fc.integer({ min: 1, max: count - 1 }), { maxLength: 2 }),
    isIndirect: fc.boolean(),
    escape: fc.constantFrom<Package['escape']>('none', 'none', 'none', 'none', 'none', 'timer', 'message', 'deadline'),
  })
  const graphs = fc
    .array(drawn, { minLength: count, maxLength: count })
    .map((all) => all.map(({ steps, ...rest }, index) => ({ ...rest, needs: steps.map((by) => (index + by) % count) })))
  await fc.assert(fc.property(graphs, check), { numRuns: isThorough ? 500 : 25 })
})
