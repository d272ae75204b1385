/** The arithmetic of the pool, over generated hosts, requests and ends. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import type { Reservation } from './reservations.ts'
import { allocate, type Allocation, type Amounts, type Demand, rowsMax, usedOn } from './allocate-hosts.ts'
import { stoppedIn } from './time-slices.ts'

const names = ['a', 'b', 'c']
const upTo = (max: number) => fc.integer({ min: 1, max })
const pools = fc
  .array(fc.record({ cores: upTo(4), memory: upTo(16), gpu: fc.nat(4) }), { minLength: 3, maxLength: 3 })
  .map((all) => new Map<string, Amounts>(all.map((capacity, index) => [names[index] ?? '', capacity])))
const demands: fc.Arbitrary<Demand> = fc.record({
  needs: fc.oneof(fc.record({ cores: upTo(2) }), fc.record({ cores: upTo(2), memory: upTo(4), gpu: upTo(2) })),
  hosts: fc.array(fc.shuffledSubarray(names, { minLength: 1 }), { minLength: 1, maxLength: 4 }),
  perHost: fc.option(upTo(2), { nil: undefined, freq: 2 }),
  isSliced: fc.boolean(),
})
const crowds = fc.array(demands, { minLength: 12, maxLength: 20 })

describe('the room of a pool', () => {
  it('is never given twice in a slice, and every gang runs in some slice', async () => {
    await fc.assert(
      fc.property(pools, crowds, (capacities, crowd) => {
        const reservations: Reservation[] = []
        for (const [index, demand] of crowd.entries()) {
          if (index % 5 === 0) reservations.shift()
          const found = allocate(demand, { capacities, reservations, ahead: [] })
          const shares = found?.shares.map((share) => ({ ...share, hostCores: capacities.get(share.host)?.['cores'] }))
          if (found !== undefined) reservations.push({ ...found, shares } as unknown as Reservation)
        }
        const gpus = reservations.flatMap(({ shares }) =>
          shares.flatMap(({ host, units }) => units['gpu']?.map((n) => host + n) ?? []),
        )
        assert.equal(new Set(gpus).size, gpus.length)
        const slices = Array.from({ length: rowsMax }, (_, slice) =>
          reservations.filter((each) => !stoppedIn(slice, reservations).includes(each)),
        )
        assert.equal(new Set(slices.flat()).size, reservations.length)
        for (const [host, capacity] of capacities)
          for (const [name, amount] of Object.entries(capacity))
            for (const users of name === 'cores' ? slices : [reservations])
              assert.ok(usedOn(host, name, users) <= amount)
      }),
    )
  })

  it('is found for a gang exactly if some choice of hosts fits', async () => {
    await fc.assert(
      fc.property(pools, demands, (capacities, demand) => {
        const { needs, hosts, perHost = Infinity } = demand
        const fits = (choice: readonly string[]) =>
          choice.every((host, rank) => {
            const ranks = choice.filter((each) => each === host).length
            const hasRoom = Object.entries(needs).every(([name, n]) => n * ranks <= (capacities.get(host)?.[name] ?? 0))
            return hasRoom && ranks <= perHost && hosts[rank]?.includes(host)
          })
        const choices = hosts.reduce<string[][]>(
          (all, able) => all.flatMap((each) => able.map((host) => [...each, host])),
          [[]],
        )
        const found = allocate(demand, { capacities, reservations: [], ahead: [] })?.shares.map(({ host }) => host)
        assert.ok(found === undefined ? !choices.some(fits) : fits(found) && found.length === hosts.length)
      }),
      { numRuns: 500 },
    )
  })

  it('is kept for a waiting request, however many come after it', async () => {
    await fc.assert(
      fc.property(pools, demands, crowds, (capacities, first, crowd) => {
        const reservations: Allocation[] = []
        fc.pre(allocate(first, { capacities, reservations, ahead: [] }) !== undefined)
        for (const demand of crowd) {
          const found = allocate(demand, { capacities, reservations, ahead: [first] })
          if (found !== undefined) reservations.push(found)
        }
        assert.ok(allocate(first, { capacities, reservations, ahead: [] }))
      }),
    )
  })
})
