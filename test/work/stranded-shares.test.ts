/** What forks share is taken over after a restore of 0.4.0 has left it behind, whatever has happened to the runs since. */
import assert from 'node:assert/strict'
import { DatabaseSync } from 'node:sqlite'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { stateFiles } from '../../src/engines/sqlite/state-files.ts'
import { openEngine } from '../../src/system/node/joining/open-engine.ts'
import { step } from '../../src/work/node/imported-step.ts'
import { parseRowName, rowNameOf } from '../../src/platform/run-store.ts'
import { adoptShares } from '../../src/work/runs/conversion/stranded-shares.ts'
import { defineWork } from '../../src/work/functions/interface.ts'
import type { System } from '../../src/system/system.ts'
import { memberScenario } from '../../src/simulator/members/member-scenario.ts'
import { nodeSurroundings } from '../../src/simulator/node/surroundings.ts'
import { readyJob } from '../engines/fixtures/ready-job.ts'
import { fc } from '../support/seeded-properties.ts'
import { moveSystem } from '../support/simulated-move.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

/** Each script begins with the order a and its fork b, which share charge 1. A refund is named by its run and its charge. */
const scripts: Record<string, string> = {
  'ship b, strand, adopt, cancel a': '',
  'strand, adopt, cancel a, cancel b': 'b1',
  'strand, ship b, delete b, adopt, cancel a': '',
  'strand, cancel a, delete a, adopt, cancel b': 'a1',
  'strand, cancel a, start a, adopt, cancel a, cancel b': 'a1 a2',
  'strand, cancel a, start a, fork a c, adopt, cancel a, cancel c': 'a1 c2',
  'strand, cancel a, retry a, adopt, cancel a, cancel b': 'a1 a2',
  'ship b, strand, fork a c, adopt, cancel a, cancel c': '',
  'strand, fork a c, fork b d, adopt, cancel a, cancel b, cancel c, cancel d': 'd1',
  'strand, fork a c, restore, cancel a, cancel c, cancel b': 'b1',
}

/** Leaves the rows as the conversion of 0.4.0 does. */
async function strand({ internals: { member } }: System): Promise<void> {
  for (const { key, name, value } of await member.engine.runs.allParts(undefined, 1_000)) {
    if (name !== 'shared/steps') continue
    const put = { kind: 'put', key: `durable/shared/"${key}"/steps`, value } as const
    await member.engine.transact({ then: [put], runs: [{ key, parts: [{ name }] }] })
  }
}

async function refundsAfter(system: System, script: string): Promise<string> {
  const { engine } = system.internals.member
  const refunds: string[] = []
  let charges = 0
  const order = async (): Promise<void> => {
    const { key } = step.run
    await step('charge', () => ++charges, { undo: (charge) => void refunds.push(key + charge) })
    await step('label', () => 'an address')
    await step.receive('packed', z.boolean())
  }
  const shop = defineWork('shop', { order }, { cleanups: 'declared' })
  await system.serve(shop)
  const actions: Record<string, (key: string, other: string) => Promise<unknown>> = {
    start: (key) => system.open(shop).order.with({ key, replace: 'ended' }).start(),
    fork: (source, key) => system.runs.get(source).fork('label', { key }),
    ship: (key) => system.runs.get(key).send('packed', true),
    cancel: (key) => system.runs.get(key).cancel(),
    retry: (key) => system.runs.get(key).retry({ force: true }),
    delete: (key) => system.runs.delete(key),
    strand: () => strand(system),
    adopt: () => Promise.all([adoptShares(engine), adoptShares(engine)]),
    restore: () => moveSystem(system, 'restore'),
  }
  for (const line of `start a, fork a b, ${script}`.split(', ')) {
    const [verb = '', key = '', other = ''] = line.split(' ')
    await (actions[verb] ?? assert.fail(line))(key, other)
    await system.sleep(2_000)
  }
  assert.deepEqual((await engine.list('durable/shared/')).entries, [])
  return refunds.join(' ')
}

describe('a shared charge is refunded at most once, by the last run, after', () => {
  for (const [script, refunds] of Object.entries(scripts))
    it(script, async () => {
      const scenario = memberScenario({ name: 'stranded', members: 1 }, (world) =>
        world.on('m1', async (system) => assert.equal(await refundsAfter(system, script), refunds)),
      )
      const report = await scenario.run({ seed: 1, members: 1, durationMs: 60_000, faults: [] }, nodeSurroundings())
      assert.deepEqual(report.violations, [])
    })
})

it('the conversion of a system moves the stranded rows of its runs, even damaged ones, and drops the others', async () => {
  using folder = temporaryFolder()
  const open = () => openEngine(folder.path, undefined, { engine: '', warn: () => undefined })
  const value = Uint8Array.of(0xc1)
  const keys = ['job', ...Array.from({ length: 40 }, (_, index) => `gone-${index}`)]
  const before = await open()
  await before.transact({
    then: keys.map((key) => ({ kind: 'put', key: `durable/shared/"${key}"/steps`, value })),
    runs: [{ key: 'job', ifVersion: 0, put: readyJob }],
  })
  await before.close()
  {
    using state = new DatabaseSync(stateFiles(folder.path).database)
    state.exec('PRAGMA user_version = 2')
  }
  await using engine = await open()
  assert.deepEqual((await engine.list('durable/')).entries, [])
  assert.partialDeepStrictEqual(await engine.runs.allParts(undefined, 9), [{ key: 'job', name: 'shared/steps', value }])
})

it('a part of any name has a row name of its own, and no other row is taken for a part', async () => {
  const unit = fc.constantFrom('/', '"', '\\', '\n', 'x', 'run', 'part', 'journal', 'shared', 'steps', 'bundle')
  const text = fc.string({ unit, maxLength: 4 })
  await fc.assert(
    fc.property(text, text, (key, part) => assert.deepEqual(parseRowName(rowNameOf(key, part)), { key, part })),
  )
  for (const row of ['durable/bundle/"m"/"v"/', 'durable/trigger/"m"/"f"/k']) assert.equal(parseRowName(row), undefined)
})
