/** A year of ordinary use in a simulated world. Each month has some work and its upkeep, and then the clocks jump. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { z } from 'zod'
import { slow } from '../../test/support/effort.ts'
import { pagesOf } from '../kernel/engine-rows.ts'
import { defineService } from '../kernel/service.ts'
import { surroundings } from '../simulator/members/fixtures/on-hosts.ts'
import { memberScenario } from '../simulator/members/member-scenario.ts'
import { defineTopic } from '../coordination/topics/interface.ts'
import { collect, setGraceMs } from '../files/storage/client.ts'
import type { System } from './system.ts'

const monthMs = 31 * 86_400_000
const upkeepMs = 660_000
const Orders = defineTopic('orders', z.number())
const Account = defineService(
  'account',
  { pay: { input: z.string() } },
  { state: z.object({ note: z.string().default('') }) },
)

async function work(system: System, month: number): Promise<void> {
  const large = String(month).padEnd(70_000)
  const { echo } = system.import<{ echo(text: unknown): unknown }>('file:///year.ts')
  await (await echo.start(large)).result()
  await (await echo.with({ queue: '/queues/mail', key: `mail-${month}` }).start('small')).result()
  await system.open(Account, '/accounts/busy').pay(large, { key: `payment-${month}` })
  await system.open(Account, `/accounts/idle-${month}`).pay('once', { key: 'payment' })
  await system.transaction((each) => each.open(Account, '/accounts/busy').pay(`${large}.`), { key: `move-${month}` })
  const schedule = await system.schedule(`/schedules/reminder-${month}`, '@yearly', echo)
  await (await schedule.runNow()).result()
  await schedule.remove()
  await system.publish(Orders, month)
  await system.files.put('/report', large)
  await (await system.lock(`/locks/order-${month}`).holdAsync())[Symbol.asyncDispose]()
}

/** Counts the rows by the words that their keys begin with. */
async function census({ internals: { member, contents } }: System): Promise<Map<string, number>> {
  const counts = new Map([['files on the disk', (await Array.fromAsync(contents.files.scan())).flat().length]])
  for await (const { entries } of pagesOf(member.engine, ''))
    for (const { key } of entries) {
      const kind = /^(?:object|durable|metrics|runs)\/[^/]+|^[^/]+/.exec(key)?.[0] ?? key
      counts.set(kind, (counts.get(kind) ?? 0) + 1)
    }
  return counts
}

it('in a year, only the rows of objects and locks that were never destroyed pile up', slow, async () => {
  const counts: Map<string, number>[] = []
  const modules = { 'year.ts': () => ({ echo: (text: unknown) => text }) }
  const scenario = memberScenario({ name: 'year', members: 1, modules }, (world) =>
    world.on('m1', async (system) => {
      await system.offerRun({ threads: 1 })
      await system.serve(Account, { pay: (note, { state }) => void (state.note = note) })
      // One member measures the grace of files by its monotonic clock, which does not jump.
      await setGraceMs(system.internals.member.engine, 60_000)
      for (let month = 1; month <= 12; month++) {
        await work(system, month)
        await collect(system.internals)
        world.inject({ kind: 'clock-jump', member: 'm1', atMs: 0, jumpMs: monthMs })
        await system.sleep(upkeepMs)
        await system.internals.contents.upkeep()
        counts.push(await census(system))
      }
    }),
  )
  const report = await scenario.run({ seed: 1, members: 1, durationMs: 14 * upkeepMs, faults: [] }, surroundings)
  assert.deepEqual(report.violations, [])
  const [half, whole] = [counts[5] ?? assert.fail(), counts[11] ?? assert.fail()]
  const growth = [...whole].map(([kind, count]) => [kind, (count - (half.get(kind) ?? 0)) / 6] as const)
  assert.deepEqual(Object.fromEntries(growth.filter(([, perMonth]) => perMonth >= 0.5)), {
    // The audit is trimmed at `auditRowsMax`, which this year does not reach.
    audit: 5,
    'object/row': 1,
    place: 2,
    'place-origin': 2,
    row: 2,
  })
})
