/** The owner of an object is killed between a commit and its replies, and then a new version is deployed. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { until } from '../support/until.ts'
import { longTimeout, Shop } from './fixtures/shop.ts'
import { handlersOn, NewTally, Tally } from './fixtures/tally.ts'

const upTo = (length: number): number[] => Array.from({ length }, (_, index) => index + 1)
const ascending = (numbers: number[]): number[] => numbers.toSorted((left, right) => left - right)

for (const engine of ['SQLite', 'etcd'] as const)
  it(
    `each change and its job count once on ${engine}, across kill -9 and a migration`,
    engine === 'etcd' ? slowWithEtcd : slow,
    async () => {
      await using shop = await Shop.on(engine)
      const doomed = await shop.addMember({ program: 'tally.ts' })
      const [system, old] = [await shop.join(), await shop.join()]
      const tally = system.open(Tally, '/tally')
      await tally.fill(100_000, longTimeout)
      await assert.rejects(tally.fill(100_000_000, longTimeout), { code: 'too-large' })
      const reached = tally.reached(601, longTimeout)

      const add = (each: number) => tally.add(undefined, { ...longTimeout, ...(each % 2 === 1 && { key: `k${each}` }) })
      const adding = Promise.all(upTo(600).map(add))
      await doomed.ended()
      await old.serve(Tally, handlersOn(old))
      const counts = await adding
      assert.deepEqual(ascending(counts), upTo(600))
      assert.equal((await tally.reached(600)).length, 100_000)

      await system.serve(NewTally, handlersOn(system))
      await until(async () => (await tally.reached(0)) === '100000 letters', 'the migration')
      assert.equal(await add(1), counts[0])
      await tally.addLater()
      assert.equal(await reached, '100000 letters')

      await shop.addMember()
      const jobs = await Array.fromAsync(system.runs.list(), ({ key }) =>
        system.runs.get<number>(key).result(longTimeout),
      )
      assert.deepEqual(ascending(jobs), upTo(601))
    },
  )
