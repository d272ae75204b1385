/** The process that executes a run is killed at one point after the other. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { isThorough, sample, slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { longTimeout, type Orders, ordersUrl, Shop } from './fixtures/shop.ts'

/** The points are the same on both engines, so etcd gets fewer. An odd stride alternates between before and after a write. */
const strides = isThorough ? { SQLite: 1, etcd: 5 } : { SQLite: 3, etcd: 9 }

for (const engine of ['SQLite', 'etcd'] as const)
  it(`a run on ${engine} survives kill -9 inside each step, and before and after each write`, {
    ...(engine === 'etcd' ? slowWithEtcd : slow),
    timeout: 900_000,
  }, async () => {
    await using shop = await Shop.on(engine)
    const steps = ['mail', 'charge', 'ship']
    for (const step of engine === 'etcd' ? sample(steps) : steps) assert.ok(await killAt(shop, step))
    let point = 1
    while (await killAt(shop, String(point))) point += strides[engine]
    assert.ok(point > 10, `there is no point ${point}`)
  })

/** Kills the process that starts and executes a run, and finishes the run here. Returns false if it has no such point. */
async function killAt(shop: Shop, point: string): Promise<boolean> {
  const key = `order-at-${point}`
  await using heir = await shop.join()
  await using victim = await shop.addMember({ env: { DIE_AT: point } })
  const run = heir.runs.get<Record<string, unknown>>(key)
  await shop.start(victim, key, { functionName: 'everything' }).catch(async () => {
    // A start that was not acknowledged is repeated, whether or not it was stored.
    await heir.import<Orders>(ordersUrl).everything.with({ key }).start(shop.folder)
  })
  await run.send('approved', true)
  await until(async () => victim.hasEnded || (await run.describe()).state === 'done', `the end of ${key}`)
  const wasKilled = victim.hasEnded
  if (wasKilled) assert.equal(await victim.ended(), null, victim.complaints)
  const recorded = (await run.describe()).steps.filter(({ state, type }) => state === 'done' && type === 'step')

  await heir.offerRun({ threads: 1 })
  const result = await run.result(longTimeout)
  const pidsOf = (step: string): number[] => shop.pidsOf(`${key}/${step}`)
  for (const step of recorded) assert.equal(pidsOf(step.name).at(-1), step.result, `${key}: ${step.name} ran again`)
  assert.ok(pidsOf('mail').length <= 1, `${key}: the mail was sent twice`)
  assert.deepEqual(result, {
    charge: pidsOf('charge').at(-1),
    mail: point === 'mail' || result['mail'] === 'unknown' ? 'unknown' : pidsOf('mail')[0],
    approved: true,
    delivery: pidsOf('delivery/ship').at(-1),
  })
  return wasKilled
}
