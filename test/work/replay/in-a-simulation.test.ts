/** The imported `step` in a user's simulation, under its guards. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { simulate } from '../../../src/simulate.ts'
import { slow } from '../../support/effort.ts'
import * as functions from './fixtures/functions.ts'

it('a module that imports step runs unchanged in a simulation', slow, async () => {
  const results: string[] = []
  await simulate(
    {
      members: ['one', 'two'],
      modules: { 'functions.ts': () => functions },
      program: async (system) => void (await system.offerRun()),
      seeds: 2,
    },
    async (world) => {
      await world.on('one', async (system) => {
        const remote = system.import<typeof functions>('file:///functions.ts')
        const run = await remote.parent.with({ key: 'family' }).start()
        results.push(await run.result())
      })
    },
  )
  assert.deepEqual(results, ['A family/child/second', 'A family/child/second'])
})
