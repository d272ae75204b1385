/** One of two servers at a time closes and starts again under load, and no caller notices. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, it } from 'node:test'
import { answered, outcomeOf } from '../../kernel/calls/fixtures/outcomes.ts'
import { Probe } from '../../kernel/calls/fixtures/probe-service.ts'
import { TestSystem, within } from '../../kernel/calls/fixtures/test-system.ts'
import { isThorough } from '../../support/effort.ts'
import { until } from '../../support/until.ts'

const restarts = isThorough ? 4 : 2
const callersCount = 16
const itemsCount = 100

describe('a server that closes and starts again under load', () => {
  it('costs no call its answer, and none runs twice', async () => {
    await using test = await TestSystem.begin()
    const caller = await test.join({ name: 'caller' })
    const servers = [await test.startServer('one'), await test.startServer('two')]
    await until(() => caller.internals.member.servers('probe').length === 2, 'both servers')
    const probe = caller.open(Probe, 'probe')
    const failed: unknown[] = []
    const ids: string[] = []
    let isRestarting = true
    let answers = 0

    const callOn = async (name: string): Promise<void> => {
      for (let number = 0; isRestarting; number++) {
        const id = `${name}-${number}`
        const outcome = await outcomeOf(probe.run({ id, behaviour: number % 2 === 0 ? 'now' : 'work' }))
        ids.push(id)
        if (outcome.code === answered.code) answers++
        else failed.push(outcome)
      }
    }
    const readOn = async (): Promise<void> => {
      while (isRestarting) {
        let count = 0
        for await (const { number } of probe.count({ id: 'stream', count: itemsCount })) {
          assert.equal(number, count++)
        }
        assert.equal(count, itemsCount)
      }
    }
    const load = Promise.all([...Array.from({ length: callersCount }, (_, index) => callOn(`c${index}`)), readOn()])
    load.catch(() => undefined)

    for (let restart = 0; restart < restarts; restart++) {
      const at = restart % servers.length
      const before = answers
      await until(() => answers > before + callersCount, 'calls between two restarts')
      const server = servers[at]
      server?.tell('close')
      await server?.line('ended left')
      await server?.kill()
      servers[at] = await test.startServer(at === 0 ? 'one' : 'two')
    }
    isRestarting = false
    await within(load, 'the last calls')
    assert.deepEqual(failed, [])
    const executed = readFileSync(test.log, 'utf8').trimEnd().split('\n')
    assert.deepEqual(executed.toSorted(), ids.toSorted())
  })
})
