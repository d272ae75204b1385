/** More calls wait than one member can have in progress at another, and the call that they wait for still gets through. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../system/system.ts'
import { Purse, purseHandlers } from './fixtures/purses.ts'

const length = 1_100
const crowd = <Result>(call: () => Promise<Result>) => Promise.all(Array.from({ length }, call))
const play = (run: (system: System) => Promise<void>) =>
  playOnHosts(
    async (world) => {
      await world.on('m2', (system) => system.serve(Purse, purseHandlers(system)))
      await world.on('m1', (system) => system.open(Purse, '/a').balance())
      await world.on('m1', run)
    },
    { members: 3 },
  )

describe('a crowd of one member', slow, () => {
  it('can wait for a guard', () =>
    play(async (system) => {
      const purse = system.open(Purse, '/a')
      await Promise.all([crowd(() => purse.atLeast(101)), system.sleep(100).then(() => purse.add(1))])
    }))

  it('can wait for a transaction', () =>
    play(async (system) => {
      let adding: Promise<number[]> | undefined
      await system.transaction(async ({ open }) => {
        await open(Purse, '/a').add(1)
        adding ??= crowd(() => system.open(Purse, '/a').add(1))
        await system.sleep(100)
      })
      assert.equal(Math.max(...((await adding) ?? [])), 101 + length)
    }))

  it('can consist of transactions, of which some give up', () =>
    play(async (system) => {
      const read = (timeoutMs: number) => system.transaction(({ open }) => open(Purse, '/a').balance(), { timeoutMs })
      await Promise.all([
        crowd(() => read(60_000)),
        crowd(() => assert.rejects(read(1), { code: 'timed-out', executed: 'no', message: /128 other/ })),
      ])
      assert.equal(await read(1_000), 100)
    }))
})
