/** Who gets a duty, and how evenly the work of many queues is spread. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../../test/support/effort.ts'
import { address, incarnation, memberId } from '../../../base/identifiers.ts'
import { ownLevel } from '../../../base/version.ts'
import type { VirtualEngine } from '../../../simulator/engine/virtual-engine.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { oldestAmong, shareOf } from './duties.ts'
import type { KnownWorker } from './live-workers.ts'

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const duties = range(300).map((number) => `queue ${number}`)

function worker(number: number, fields: Partial<KnownWorker> = {}): KnownWorker {
  const usual = {
    modules: new Set(['work.ts']),
    bundles: new Map(),
    isUnreachable: () => false,
    isOutdated: false,
    level: ownLevel,
  }
  return { address: address(memberId(`m${number}`), incarnation(number)), ...usual, ...fields } as KnownWorker
}

/** For each duty, the indexes of the workers that take it. */
function eligible(workers: readonly KnownWorker[]): number[][] {
  const shares = workers.map((each) => shareOf(each.address, workers))
  return duties.map((duty) => range(workers.length).filter((index) => shares[index]?.(duty)))
}

describe('duties', () => {
  it('each fall to one worker, and move only to a worker that joins', () => {
    const [before, after] = [3, 4].map((count) => eligible(range(count).map((number) => worker(number + 1))))
    assert.ok(after?.every((each, index) => each.length === 1 && (each[0] === 3 || each[0] === before?.[index]?.[0])))
    assert.deepEqual(new Set(after?.flat()), new Set(range(4)))
  })

  for (const [what, fields] of [
    ['is blocked', { isBlocked: true }],
    ['was blocked', { wasBlocked: true }],
    ['has no code', { modules: new Set<string>() }],
    ['cannot be dialled', { isUnreachable: () => true }],
  ] as const)
    it(`go to a worker that ${what} only if there is no other`, () => {
      const [unfit, fit] = [worker(1, fields), worker(2)]
      assert.deepEqual(new Set(eligible([unfit, fit]).flat()), new Set([1]))
      assert.equal(oldestAmong([unfit, fit]), fit.address)
      assert.equal(eligible([unfit]).flat().length, duties.length)
    })

  it('are never left to an outdated worker', () => {
    const workers = [worker(1, { wasBlocked: true }), worker(2, { isOutdated: true })]
    assert.deepEqual(
      eligible(workers).flat(),
      duties.map(() => 0),
    )
    assert.equal(oldestAmong(workers), workers[0]?.address)
  })

  it('of 100 queues cost none of 20 members more than three times the average', slow, (context) => {
    const workers = range(20).map((number) => `m${number}`)
    let calls = 0
    return playOnHosts(
      async (world) => {
        const addRound = async () => {
          const wanted = calls + 5 * workers.length
          await world.on('adder', async (system) => {
            const { work } = system.import<{ work: (number: number) => void }>('file:///work.ts')
            await work.startMany(range(wanted - calls), (number) => ({ queue: `/queues/q${number}` }))
          })
          await world.until(() => calls >= wanted, { withinMs: 20_000 })
        }
        const trafficOf = (name: string) =>
          (world.system(name).internals.member.engine as VirtualEngine).connection.traffic
        // The first round creates the queues, which is the directory's work.
        await addRound()
        const before = workers.map((name) => ({ ...trafficOf(name) }))
        await addRound()
        await world.sleep(10_000)
        for (const kind of ['requests', 'rows'] as const) {
          const counts = workers.map((name, index) => trafficOf(name)[kind] - (before[index]?.[kind] ?? 0))
          const ratio = (Math.max(...counts) * counts.length) / counts.reduce((sum, count) => sum + count)
          context.diagnostic(`${kind} of the busiest member: ${ratio.toFixed(2)} times the average`)
          assert.ok(ratio <= 3, `${kind}: ${ratio}`)
        }
      },
      {
        members: [...workers, 'adder'],
        hosts: 1,
        sites: 1,
        program: async (system) => void (system.name !== 'adder' && (await system.offerRun({ threads: 1 }))),
        modules: { 'work.ts': () => ({ work: () => void calls++ }) },
      },
    )
  })
})
