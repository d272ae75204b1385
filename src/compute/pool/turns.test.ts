/** Who is next, in a model of people who always have another program to run. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { usedOn } from './allocate-hosts.ts'
import { type Holding, passesMax, takeTurn, type Turn } from './turns.ts'

interface Person {
  readonly user: string
  readonly seconds: number
  readonly cores?: number
  readonly ranks?: number
}

const runs = { numRuns: isThorough ? 300 : 12 }
const between = (min: number, max: number) => fc.integer({ min, max })
const pools = fc.array(between(2, 4), { minLength: 2, maxLength: 3 })

class Model {
  reservations: (Holding & { readonly endsAt: number })[] = []
  tickets: readonly Turn[] = []
  readonly cores: number
  readonly #capacities: (readonly [string, { cores: number }])[]
  readonly #expected = new Map<string, Turn>()
  #now = 0

  constructor(hosts: readonly number[]) {
    this.#capacities = hosts.map((cores, index) => [`h${index}`, { cores }])
    this.cores = hosts.reduce((sum, cores) => sum + cores)
  }

  /** Returns whether a program has started. The person's next request gets its ticket only at the next call. */
  ask({ user, seconds, cores = 1, ranks = 1 }: Person): boolean {
    const capacities = this.#capacities
    const hosts = Array.from({ length: ranks }, () => capacities.map(([host]) => host))
    const turn: Turn = { id: user, user, group: user, reason: '', needs: { cores }, hosts, capacities }
    const standing = { reservations: this.reservations, tickets: this.tickets, expected: [...this.#expected.values()] }
    const { allocation, tickets } = takeTurn(turn, standing)
    this.tickets = tickets
    if (allocation === undefined) return false
    this.reservations.push({ ...allocation, user, endsAt: this.#now + seconds })
    if (seconds < Infinity) this.#expected.set(user, turn)
    for (const [host, capacity] of capacities) assert.ok(usedOn(host, 'cores', this.reservations) <= capacity.cores)
    return true
  }

  /** One second passes. The first person is the quickest to ask, and asks again after every start. */
  tick(people: readonly Person[]): void {
    this.#now++
    this.reservations = this.reservations.filter(({ endsAt }) => endsAt > this.#now)
    for (let hasStarted = true; hasStarted;) hasStarted = people.some((person) => this.ask(person))
  }

  programsOf(user: string): number {
    return this.reservations.filter((each) => each.user === user).length
  }
}

describe('the next program', () => {
  it('is that of the person who holds least, however long their items take', async () => {
    const durations = fc.array(fc.constantFrom(1, 2, 7, 20), { minLength: 2, maxLength: 3 })
    await fc.assert(
      fc.property(pools, durations, (hosts, all) => {
        const model = new Model(hosts)
        const people = all.map((seconds, index) => ({ user: `p${index}`, seconds }))
        for (let second = 0; second < 45; second++) {
          model.tick(people)
          assert.equal(model.reservations.length, model.cores)
          const counts = people.map(({ user }) => model.programsOf(user))
          // The first person has taken the whole pool before the others came.
          if (second >= 20) assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, `${counts.join()} at ${second}`)
        }
      }),
      runs,
    )
  })

  it('is that of the person who holds fewer cores, counting every rank of a gang', async () => {
    const holding = fc.record({ ranks: between(1, 4), cores: between(1, 3) })
    await fc.assert(
      fc.property(holding, holding, (ana, bob) => {
        const [ofAna, ofBob] = [ana.ranks * ana.cores, bob.ranks * bob.cores]
        fc.pre(ofAna !== ofBob)
        const model = new Model([ofAna + ofBob + 1])
        model.ask({ user: 'ana', seconds: Infinity, ...ana })
        model.ask({ user: 'bob', seconds: Infinity, ...bob })
        // Both wait for the last core, and the person who holds more has the earlier ticket.
        model.reservations.push({ needs: { cores: 1 }, shares: [{ host: 'h0', units: {} }], endsAt: 1 })
        const [more, less] = ofAna > ofBob ? (['ana', 'bob'] as const) : (['bob', 'ana'] as const)
        const people = [more, less].map((user) => ({ user, seconds: 1 }))
        for (const person of people) assert.equal(model.ask(person), false)
        model.tick(people)
        assert.deepEqual([model.programsOf(more), model.programsOf(less)], [1, 2])
      }),
      { numRuns: isThorough ? 300 : 50 },
    )
  })

  it('is chosen by turns among people who hold the same', () => {
    const model = new Model([1])
    const people = ['a', 'b', 'c'].map((user) => ({ user, seconds: 1 }))
    const holders = Array.from({ length: 7 }, () => {
      model.tick(people)
      return model.reservations[0]?.user
    })
    assert.equal(holders.join(''), 'aabcabc')
  })

  it('is at last a gang or a large request, whatever else its person holds', async () => {
    await fc.assert(
      fc.property(pools, fc.nat(), between(1, 3), fc.boolean(), (hosts, seed, seconds, isGang) => {
        const model = new Model(isGang ? hosts : [hosts.reduce((sum, cores) => sum + cores)])
        const kept = seed % (model.cores - 1)
        for (let count = 0; count < kept; count++) model.ask({ user: 'ana', seconds: Infinity })
        const large = { user: 'ana', seconds: Infinity, [isGang ? 'ranks' : 'cores']: model.cores - kept }
        const others = [
          { user: 'bob', seconds },
          { user: 'eva', seconds: 1 },
        ]
        model.tick(others)
        for (let second = 0; model.programsOf('ana') === kept; second++) {
          assert.ok(second < passesMax + 2 * seconds, 'it starves')
          model.tick([...others, large])
        }
      }),
      runs,
    )
  })

  it('is a large request for which cores are already idle', () => {
    const model = new Model([4])
    model.ask({ user: 'ana', seconds: Infinity })
    const people = [
      { user: 'bob', seconds: 1 },
      { user: 'ana', seconds: Infinity, cores: 3 },
    ]
    for (let second = 0; second < 3; second++) model.tick(people)
    assert.equal(model.programsOf('ana'), 2)
  })

  it('is that of the person who holds least, also behind an older ticket without capacities', () => {
    const model = new Model([2])
    model.ask({ user: 'ana', seconds: Infinity })
    model.tickets = [{ id: 'old', user: 'ana', group: 'ana', reason: '', needs: { cores: 1 }, hosts: [['h0']] }]
    assert.equal(model.ask({ user: 'bob', seconds: 1 }), true)
  })
})
