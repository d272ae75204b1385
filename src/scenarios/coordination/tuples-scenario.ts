/**
 * The scenario `tuples`: clients add tasks, and workers turn each into a result, while members die with tuples in hand.
 *
 * A task that was acknowledged must end as one result, and a task whose `out` is in doubt as at most one.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { objectOf, oneOf, wholeNumber } from '../../kernel/schemas.ts'
import type { TupleSpace } from '../../coordination/tuples/interface.ts'
import type { System } from '../../system/system.ts'
import { scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'

const Item = objectOf({ kind: oneOf('task', 'result'), number: wholeNumber(), lane: wholeNumber() })
const lanes = [0, 1]
/** Longer than a lease, so that members which died unnoticed are gone. */
const settleMs = 15_000

export const tuplesScenario = scenarioFactory(() => TuplesRun, {
  name: 'tuples',
  about: 'each task in a tuple space becomes one result, and the tuple of a dead worker returns',
  members: 3,
  membersMin: 2,
  hosts: 3,
  durationMs: 10_000,
})

function spaceOf(system: System): TupleSpace<{ kind: 'task' | 'result'; number: number; lane: number }> {
  return system.tuples('/spaces/work', Item)
}

class TuplesRun extends SystemRun {
  /** For each task, the numbers of results that would be right. */
  readonly #expected: (readonly number[])[] = []

  protected async direct(): Promise<void> {
    const { world } = this
    await Promise.all([
      this.interruptEngine(world.names, world.durationMs / 5),
      this.workUntilCalm({ perMember: 2, gapMsMax: 600 }, ({ member }) =>
        world.random.below(2) === 0 ? this.#add(member) : world.on(member, (system) => this.#work(system)),
      ),
    ])
    await world.sleep(settleMs)
    await this.#killWorker()
    const results = await world.on('m1', async (system) => {
      const space = spaceOf(system)
      for (let task; (task = await space.tryIn({ kind: 'task' }));) await task.done({ ...task.tuple, kind: 'result' })
      const numbers: number[] = []
      for (let result; (result = await space.tryIn({})); await result.done()) numbers.push(result.tuple.number)
      return numbers
    })
    for (const [number, allowed] of this.#expected.entries()) {
      const count = results.filter((each) => each === number).length
      world.expect(
        allowed.includes(count),
        'one-result',
        `task ${number} has ${count} results, not ${allowed.join(' or ')}`,
      )
    }
  }

  async #add(member: string, lane: number = this.pick(lanes)): Promise<void> {
    const number = this.#expected.push([0, 1]) - 1
    try {
      await this.world.on(member, (system) => spaceOf(system).out({ kind: 'task', number, lane }, { timeoutMs: 3_000 }))
      this.#expected[number] = [1]
    } catch (error) {
      if (isCardumenError(error) && error.executed === 'no') this.#expected[number] = [0]
      throw error
    }
  }

  async #work(system: System): Promise<void> {
    const { world } = this
    const lane = this.pick(lanes)
    const options = { timeoutMs: this.pick([5, 1_000]), attempts: lane === 0 ? undefined : Infinity }
    await using task = await spaceOf(system).in({ kind: 'task', lane }, options)
    const { tuple } = task
    world.expect(tuple.kind === 'task' && tuple.lane === lane, 'match', `lane ${lane} got ${JSON.stringify(tuple)}`)
    await system.sleep(world.random.below(500))
    if (world.random.below(4) === 0) return this.count('released')
    await task.done({ ...tuple, kind: 'result' })
    this.count('done')
  }

  async #killWorker(): Promise<void> {
    const { world } = this
    const pattern = { kind: 'task', lane: lanes.length } as const
    await this.#add('m1', pattern.lane)
    await world.on('m2', (system) => spaceOf(system).in(pattern))
    const seen = await world.on('m1', (system) => spaceOf(system).tryRd(pattern))
    world.expect(seen === undefined, 'exclusion', 'a tuple that is taken could be read')
    const returned = world.on('m1', (system) => spaceOf(system).rd(pattern, { timeoutMs: settleMs }))
    world.crash('m2', this.pick(['process', 'machine']))
    await returned
    await world.restart('m2')
  }
}
