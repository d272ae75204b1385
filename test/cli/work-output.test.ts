/** `cardumen work runs KEY --logs` and `--events`, and what they show of runs on job threads and by name. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork } from '../../src/cardumen.ts'
import * as talker from '../work/fixtures/talker.ts'
import { slow } from '../support/effort.ts'
import { until } from '../support/until.ts'
import { Sandbox } from './fixtures/sandbox.ts'

it('shows the lines, events and progress of a run, wherever its function is', slow, async () => {
  await using box = new Sandbox()
  const system = await box.member('m1')
  const work = defineWork('talker', { ...talker })
  await system.serve(work)
  const onThreads = system.import<typeof talker>(new URL('../work/fixtures/talker.ts', import.meta.url))
  const workRuns = async (...words: string[]): Promise<string> => (await box.run(['work', 'runs', ...words])).stdout
  for (const [key, functions] of Object.entries({ named: system.open(work), file: onThreads })) {
    const run = await functions.talk.with({ key }).start()
    await until(async () => (await run.describe()).state === 'waiting', 'the run waits')
    console.debug('This line belongs to no run.')
    await run.send('go', true)
    assert.match(
      await workRuns(key, '--logs', '--follow'),
      /^\S+ {2}log +- {2}begun\n\S+ {2}debug {2}ask {2}asking the model\n$/,
    )
    assert.deepEqual((await run.describe()).progress, { done: 10_000 })

    const job = await functions.job.with({ queue: '/queues/jobs' }).start()
    assert.deepEqual(await Array.fromAsync(job.events(), ({ value }) => value), [1])
    assert.deepEqual(await Array.fromAsync(job.logs(), ({ text }) => text), ['a plain job'])
    assert.equal((await job.describe()).progress, '[a value that cannot be sent]')
  }
  assert.equal(await workRuns('file', '--events'), '1  ask  "one\\ntwo"\n')
  assert.match(
    await workRuns('file', '--logs', '--step', 'ask', '--json'),
    /^{"offset":2,.*"step":"ask","attempt":1,.*}\n$/,
  )
  assert.match(await workRuns('file'), /^progress {2}{"done":10000}$/m)
  assert.equal((await box.run(['work', 'runs', '--logs'])).code, 2)
})
