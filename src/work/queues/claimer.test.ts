/** When a claimer sends a claim, and when it waits. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Claimed } from '../../platform/run-store.ts'
import type { RunContext, RunTable, WorkerScope } from '../runs/client.ts'
import { Claimer } from './claimer.ts'

const slots = 2
const run = { facts: { queue: 'q' } } as Claimed['runs'][number]
const outOfWork: Claimed = { runs: [run], retryInMs: undefined, isUnlimited: true }

/** A claimer that was out of work, has heard of a new run, and has sent a claim for it. */
async function withOpenClaim(): Promise<{ claimer: Claimer; answer: (claimed: Claimed) => Promise<void> }> {
  let claim = Promise.withResolvers<Claimed>()
  let work = Promise.withResolvers<void>()
  let nowMs = 0
  const engine = { runs: { until: () => (work = Promise.withResolvers()).promise } }
  const context = {
    member: { engine, clock: { wallMs: () => 0, now: () => nowMs } },
    offer: { has: () => true, workOf: () => ({ slots: { count: slots } }) },
  }
  const table = {
    unfitRoutesOf: () => undefined,
    roomFor: () => ({ runsMax: slots, fullQueues: [] }),
    claim: () => (claim = Promise.withResolvers()).promise,
  }
  const answer = async (claimed: Claimed): Promise<void> => {
    claim.resolve(claimed)
    await claim.promise
  }
  const claimer = new Claimer(context as unknown as RunContext, table as unknown as RunTable, () => undefined)
  nowMs = 60_000
  const scope: WorkerScope = { module: 'm', queue: undefined, queues: { except: [] }, routes: { except: [] } }
  claimer.setTerms({ scope, others: [], version: '', hasPeers: false })
  assert.ok(claimer.claimIfDue())
  await answer(outOfWork)
  work.resolve()
  await work.promise
  assert.ok(claimer.claimIfDue())
  return { claimer, answer }
}

describe('a job that ends during the claim of a worker that was out of work', () => {
  const cases: readonly (readonly [name: string, Claimed, claimsAgain: boolean])[] = [
    ['causes no claim if slots stay free', outOfWork, false],
    ['causes a claim if the answer fills the offer', { ...outOfWork, runs: [run, run] }, true],
    ['causes a claim if the answer has met a limit', { runs: [], retryInMs: undefined }, true],
  ]
  for (const [name, claimed, claimsAgain] of cases)
    it(name, async () => {
      const { claimer, answer } = await withOpenClaim()
      claimer.onRoom('m')
      assert.equal(claimer.claimIfDue(), false)
      await answer(claimed)
      assert.equal(claimer.claimIfDue(), claimsAgain)
    })
})
