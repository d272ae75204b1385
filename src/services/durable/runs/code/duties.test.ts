/** Who gets a duty, and how evenly the work of many queues is spread. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../../../test/support/effort.ts'
import { address, incarnation, memberId } from '../../../../base/identifiers.ts'
import { ownLevel } from '../../../../base/version.ts'
import type { VirtualEngine } from '../../../../simulator/engine/virtual-engine.ts'
import { playOnHosts } from '../../../../simulator/members/fixtures/on-hosts.ts'
import { seniorAmong, shareOf } from './duties.ts'
import type { KnownRunner } from './runners.ts'

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const duties = range(300).map((number) => `queue ${number}`)

function runner(number: number, fields: Partial<KnownRunner> = {}): KnownRunner {
  const usual = {
    modules: new Set(['work.ts']),
    bundles: new Map(),
    isUnreachable: () => false,
    isOutdated: false,
    level: ownLevel,
  }
  return { address: address(memberId(`m${number}`), incarnation(number)), ...usual, ...fields } as KnownRunner
}

/** For each duty, the indexes of the runners that take it. */
function takers(runners: readonly KnownRunner[]): number[][] {
  const shares = runners.map((each) => shareOf(each.address, runners))
  return duties.map((duty) => range(runners.length).filter((index) => shares[index]?.(duty)))
}

describe('duties', () => {
  it('each fall to one runner, and move only to a runner that joins', () => {
    const [before, after] = [3, 4].map((count) => takers(range(count).map((number) => runner(number + 1))))
    assert.ok(after?.every((each, index) => each.length === 1 && (each[0] === 3 || each[0] === before?.[index]?.[0])))
    assert.deepEqual(new Set(after?.flat()), new Set(range(4)))
  })

  for (const [what, fields] of [
    ['is blocked', { isBlocked: true }],
    ['was blocked', { wasBlocked: true }],
    ['has no code', { modules: new Set<string>() }],
    ['cannot be dialled', { isUnreachable: () => true }],
  ] as const)
    it(`go to a runner that ${what} only if there is no other`, () => {
      const [unfit, fit] = [runner(1, fields), runner(2)]
      assert.deepEqual(new Set(takers([unfit, fit]).flat()), new Set([1]))
      assert.equal(seniorAmong([unfit, fit]), fit.address)
      assert.equal(takers([unfit]).flat().length, duties.length)
    })

  it('are never left to an outdated runner', () => {
    const runners = [runner(1, { wasBlocked: true }), runner(2, { isOutdated: true })]
    assert.deepEqual(
      takers(runners).flat(),
      duties.map(() => 0),
    )
    assert.equal(seniorAmong(runners), runners[0]?.address)
  })

  it('of 100 queues cost none of 20 members more than three times the average', slow, (context) => {
    const runners = range(20).map((number) => `m${number}`)
    let calls = 0
    return playOnHosts(
      async (world) => {
        const addRound = async () => {
          const wanted = calls + 5 * runners.length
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
        const before = runners.map((name) => ({ ...trafficOf(name) }))
        await addRound()
        await world.sleep(10_000)
        for (const kind of ['requests', 'rows'] as const) {
          const counts = runners.map((name, index) => trafficOf(name)[kind] - (before[index]?.[kind] ?? 0))
          const ratio = (Math.max(...counts) * counts.length) / counts.reduce((sum, count) => sum + count)
          context.diagnostic(`${kind} of the busiest member: ${ratio.toFixed(2)} times the average`)
          assert.ok(ratio <= 3, `${kind}: ${ratio}`)
        }
      },
      {
        members: [...runners, 'adder'],
        hosts: 1,
        sites: 1,
        program: async (system) => void (system.name !== 'adder' && (await system.offerRun({ threads: 1 }))),
        modules: { 'work.ts': () => ({ work: () => void calls++ }) },
      },
    )
  })
})
