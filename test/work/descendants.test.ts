/** Every way to cancel with descendants ends a real chain of `step.start`. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork, step } from '../../src/cardumen.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { openConsole } from '../console/fixtures/open-console.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { simulated } from './fixtures/start-routes.ts'

it('a program, the command and the console cancel the descendants of a run that has ended', slow, async () => {
  await using box = new Sandbox()
  const system = await box.member('m1')
  const { ask } = await openConsole(box)
  const functions = {
    async link(this: void): Promise<void> {
      await step.sleep('pause', 100)
      await step.start('next', functions.link)
    },
  }
  const work = defineWork('chain', functions)
  await system.serve(work)
  const action = { action: 'cancel', descendants: true } as const
  const ways: Record<string, (key: string) => Promise<unknown>> = {
    program: (tag) => system.runs.cancel({ tag }, { descendants: true }),
    command: async (tag) =>
      assert.equal((await box.run(['work', 'runs', '--tag', tag, '--cancel', '--descendants', '--yes'])).code, 0),
    one: (key) => ask('workChangeRun', { key, ...action }),
    ticked: (key) => ask('workChangeListedRuns', { keys: [key], ...action }),
    matching: (prefix) =>
      ask('workChangeRuns', { filter: { prefix }, revision: 0, listedAtMs: Date.now() + 1, ...action }),
  }
  const { runs } = system.internals.member.engine
  for (const [key, cancel] of Object.entries(ways)) {
    await system.open(work).link.with({ key, tags: [key] })()
    await cancel(key)
    const hasEnded = async (): Promise<boolean> =>
      (await runs.count({ states: ['ready', 'running', 'waiting'] }, [])).length === 0
    await until(hasEnded, `the chain "${key}" has ended`)
  }
})

it('by default, the cancellation of a backlog times out only if it stalls', slow, () =>
  simulated(async (system) => {
    const job = system.open(defineWork<{ job(): void }>('backlog')).job.with({ tags: ['all'] })
    const { engine } = system.internals.member
    const read = engine.runs.read.bind(engine.runs)
    await Promise.all(Array.from({ length: 200 }, () => job.start()))
    let delayMs = 40_000
    engine.runs.read = async (...args) => {
      await system.sleep(delayMs)
      return await read(...args)
    }
    await assert.rejects(system.runs.cancel({ tag: 'all' }), { code: 'timed-out' })
    delayMs = 6_000
    assert.equal((await system.runs.cancel({ tag: 'all' })).cancelled.length, 200)
  }),
)
