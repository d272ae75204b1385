/** A member blocks its event loop. Its lease outlasts the test, so only its own report can move its duties. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { it } from 'node:test'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'
import { longTimeout, type Orders, ordersUrl, Shop } from './fixtures/shop.ts'

for (const [engine, options] of [
  ['SQLite', slow],
  ['PostgreSQL', needsPostgres],
  ['etcd', slowWithEtcd],
] as const)
  it(`a blocked member on ${engine} loses its duties, its unseen jobs and its released locks`, options, async () => {
    await using shop = await Shop.on(engine)
    const member = await shop.addMember({ program: 'blocking-member.ts' })
    const system = await shop.join()
    const { withoutSteps, nap } = system.import<Orders>(ordersUrl)
    const queues = Array.from({ length: 24 }, (_, number) => system.queue(`/queues/q${number}`))
    const runJobs = (round: string) =>
      Promise.all(
        queues.map(async (queue, number) => {
          const job = await withoutSteps.with({ queue }).start(shop.folder, `${round}-${number}`)
          return await job.result(longTimeout)
        }),
      )
    await runJobs('first')
    await system.offerRun({ threads: 1 })

    const unblock = shop.block('loop', member)
    member.tell(join(shop.folder, `loop-${member.pid}`))
    await member.line('blocked')
    assert.deepEqual(new Set(await runJobs('blocked')), new Set([process.pid]))
    assert.equal(await (await nap.start(shop.folder, 50)).result(longTimeout), process.pid)
    await system.semaphore('/locks/units', 2).holdAsync({ count: 2, ...longTimeout })
    const hold = await system.lock('/locks/released').holdAsync(longTimeout)
    await assert.rejects(system.lock('/locks/held').holdAsync({ timeoutMs: 200 }), { code: 'timed-out' })

    unblock()
    let round = 0
    await until(async () => (await runJobs(`later${round++}`)).includes(member.pid), 'a job on the member')
    for (const number of queues.keys()) assert.deepEqual(shop.pidsOf(`blocked-${number}`), [process.pid])
    assert.ok(!member.lines.some((line) => line.startsWith('token')))
    hold.release()
    assert.ok(Number((await member.line('token')).slice('token'.length)) > hold.token)
  })
