/** What the table's cells do not show of `work discard`: work that has ended or is overdue, a copy, and an interruption. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { signalSource } from '../../src/base/signal.ts'
import { toUtf8 } from '../../src/base/text.ts'
import { carriedPrefix } from '../../src/platform/staging.ts'
import { type DiscardOptions, discardWork, totalOf } from '../../src/system/discard.ts'
import { updateOf } from '../../src/work/runs/client.ts'
import { existingRun } from '../../src/work/runs/state/rows.ts'
import { pauseWork, resumeWork } from '../../src/core/members/work-pause.ts'
import { firstRelease } from './controls.ts'
import { shop } from './fixtures/application.ts'
import { kindDrivers } from './kinds.ts'
import { simulated } from './simulated-site.ts'
import type { Site } from './site.ts'

const deadlineMs = 3_600_000
const termsOf = (id: string) => ({ id, moment: 'running', deadlineMs }) as const
const pause = (site: Site) => site.on((system) => pauseWork(system.internals.member))

/** Resolves to the count of each kind that it has found. */
async function discard(site: Site, options?: DiscardOptions): Promise<Record<string, number>> {
  const work = Object.entries(await site.on((system) => discardWork(system, options)))
  return Object.fromEntries(work.flatMap(([kind, { count }]) => (count > 0 ? [[kind, count]] : [])))
}

async function assertNothingBegins(site: Site, ids: readonly string[]): Promise<void> {
  const begun = (): number[] => ids.map((id) => site.ledger.begun(id))
  const before = begun()
  await site.on((system) => resumeWork(system.internals.member))
  if (site.releases.size === 0) await site.startWorkers(firstRelease, deadlineMs)
  await site.settle()
  await site.settle()
  assert.deepEqual(begun(), before)
  const kinds = (await site.problems()).map(({ kind }) => kind)
  assert.deepEqual(
    kinds.filter((kind) => kind !== 'runs-failed'),
    [],
  )
}

describe('work discard', () => {
  it('needs a pause, and a dry run changes nothing', () =>
    simulated(async (site) => {
      await site.on((system) => system.open(shop).nothing.start())
      await assert.rejects(discard(site), { code: 'state-in-use', hint: /work pause/ })
      assert.deepEqual(await discard(site, { isDryRun: true }), { runs: 1 })
      await pause(site)
      assert.deepEqual(await discard(site), { runs: 1 })
      assert.deepEqual(await discard(site), {})
    }))

  it('ends what a copy still shows as running on a member of its original', () =>
    simulated(async (site) => {
      await site.startWorkers(firstRelease, deadlineMs)
      const ids = ['workflow', 'undo', 'alarm', 'subscription'] as const
      for (const id of ids) await kindDrivers[id].begin(site, termsOf(id))
      await site.backUp()
      await site.stopWorkers(firstRelease, 'kill')
      await site.restore()
      await pause(site)
      const listed = await discard(site, { isDryRun: true })
      assert.deepEqual(listed, { runs: 2, alarms: 1, messages: 1 })
      assert.deepEqual(await discard(site), listed)
      await assertNothingBegins(site, ids)
      assert.equal(await site.on((system) => system.runs.get('undo').retryUndos()), false)
    }))

  it('gives up owed undos and due failure handlers', () =>
    simulated(async (site) => {
      await site.startWorkers(firstRelease, deadlineMs)
      const undo = await kindDrivers.undo.begin(site, termsOf('undo'))
      await undo.cancel?.(true)
      const handler = await kindDrivers['failure handler'].begin(site, termsOf('failure-handler'))
      await handler.cancel?.(true)
      await site.stopWorkers(firstRelease, 'close')
      // As a worker without the handler would have stored the failure.
      await site.on(async ({ runs, internals }) => {
        const [failed] = await Array.fromAsync(runs.list({ functionName: 'fail' }))
        const { engine } = internals.member
        await engine.transact(updateOf(await existingRun(engine, failed?.key ?? ''), { failures: undefined }))
      })
      await pause(site)
      assert.deepEqual(await discard(site), { undos: 1, handlers: 1 })
      await assertNothingBegins(site, ['undo', 'failure-handler'])
      assert.equal(await site.on((system) => system.runs.get('undo').retryUndos()), false)
    }))

  it('drops missed instants and carried staged writes, and the schedule goes on', () =>
    simulated(async (site) => {
      const path = '/schedules/hourly'
      await site.on(async (system) => {
        await system.schedule(path, { every: 60_000 }, system.open(shop).block, { args: ['tick'], missed: 'all' })
        await system.internals.member.engine.put(`${carriedPrefix}1/id`, toUtf8('lane\0value'))
        await system.sleep(180_000)
      })
      await pause(site)
      const dueAtMs = () => site.on(async (system) => (await system.schedules.get(path).describe()).nextAtMs ?? 0)
      assert.deepEqual(await discard(site), { staged: 1, schedules: 1 })
      assert.ok((await dueAtMs()) > (await site.on(async (system) => system.clock.wallMs())))
      assert.deepEqual(await discard(site), {})
    }))

  it('works in pages, and continues where it was interrupted', () =>
    simulated(async (site) => {
      const count = 600
      await site.on((system) => Promise.all(Array.from({ length: count }, () => system.open(shop).block.start('job'))))
      await pause(site)
      const stop = signalSource()
      const onProgress = (done: number): void => (done > 0 ? stop.abort() : undefined)
      await assert.rejects(discard(site, { signal: stop.signal, onProgress }))
      const left = totalOf(await site.on((system) => discardWork(system)))
      assert.ok(left > 0 && left < count)
      await assertNothingBegins(site, ['job'])
    }))
})
