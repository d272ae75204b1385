/** Errors of durable work that no caller receives, in a simulated world. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CardumenError } from '../base/cardumen-error.ts'
import type { Engine } from '../platform/engine.ts'
import { playOnHosts } from '../simulator/members/fixtures/on-hosts.ts'
import { defineWork } from './functions/interface.ts'

const work = defineWork('echo', { echo: (text: string) => text })
const refusal = new CardumenError('too-large', 'The engine refuses it.')

function refuseOutcomes(engine: Engine): void {
  const transact = engine.transact.bind(engine)
  engine.transact = (transaction) =>
    transaction.runs?.some(({ put }) => put !== undefined && ['done', 'stopped'].includes(put.facts.state))
      ? Promise.reject(refusal)
      : transact(transaction)
}

for (const [route, options] of Object.entries({ run: {}, job: { queue: '/queues/q' } }))
  test(`a ${route} whose outcome cannot be stored fails the simulation`, async () => {
    const playing = playOnHosts(async (world) => {
      const system = world.system('m1')
      await system.serve(work)
      refuseOutcomes(system.internals.member.engine)
      await system.open(work).echo.with(options).start('a')
      await system.sleep(1_000)
    })
    await assert.rejects(playing, /A background task could not .*\[too-large\] The engine refuses it/)
  })

test('a delayed run starts after claims have failed, with one warning for all failures', () =>
  playOnHosts(async (world) => {
    const system = world.system('m1')
    const { engine, background } = system.internals.member
    const warnings: string[] = []
    background.warn = (text) => warnings.push(text)
    await system.serve(work)
    const run = await system.open(work).echo.with({ delayMs: 5_000 }).start('a')
    await system.sleep(4_000)
    const claim = engine.runs.claim.bind(engine.runs)
    engine.runs.claim = (offer) => (background.count < 3 ? Promise.reject(refusal) : claim(offer))
    assert.equal(await run.result({ timeoutMs: 10_000 }), 'a')
    assert.deepEqual([background.count, warnings.length], [3, 1])
  }))
