/** The member that owns all objects of a service, and wakes them, is killed during their alarms. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { slow } from '../support/effort.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { until } from '../support/until.ts'
import { Bell } from './fixtures/bells.ts'
import { longTimeout, Shop } from './fixtures/shop.ts'

const program = 'bells.ts'

for (const engine of ['SQLite', 'etcd'] as const)
  it(
    `the other members share its objects and ring without a call, on ${engine}`,
    engine === 'etcd' ? slowWithEtcd : slow,
    async () => {
      await using shop = await Shop.on(engine)
      const doomed = await shop.addMember({ program, env: { HANGS: '1' } })
      const system = await shop.join()
      const bells = Array.from({ length: 50 }, (_, index) => system.open(Bell, `/bells/${index}`))
      const owners = async () => new Set(await Promise.all(bells.map((bell) => bell.owner(undefined, longTimeout))))
      await Promise.all(bells.map((bell) => bell.set(undefined, longTimeout)))
      const heirs = await Promise.all([shop.addMember({ program }), shop.addMember({ program })])
      await doomed.kill()
      await until(
        async () => (await system.internals.member.engine.list('object/alarm/')).entries.length === 0,
        'all alarms',
      )
      for (const bell of bells) assert.equal((await bell.ringers(undefined, longTimeout)).length, 1)
      assert.deepEqual(await owners(), new Set(heirs.map(({ pid }) => pid)))
      await heirs[0].kill()
      assert.deepEqual(await owners(), new Set([heirs[1].pid]))
    },
  )
