/** A claim that misses the commit of the outcomes before it leaves their slots empty for a whole round trip. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork, join, reportProgress, step } from '../../src/cardumen.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const slots = 3

for (const kind of ['plain', 'withOutput', 'withStep'] as const)
  it(`one claim follows the outcomes of a turn, before the event loop goes on: ${kind}`, async (t) => {
    const allBegun = Promise.withResolvers<void>()
    const gate = Promise.withResolvers<void>()
    let begunCount = 0
    const wait = (): Promise<void> => {
      if (++begunCount === slots) allBegun.resolve()
      return gate.promise
    }
    const work = defineWork('order', {
      plain: () => wait(),
      withOutput: () => wait().then(() => reportProgress(1)),
      withStep: () => step('wait', wait),
    })
    using folder = temporaryFolder()
    await using system = await join({ engine: 'sqlite', home: folder.path })
    const queued = system.open(work)[kind].with({ queue: '/queues/order' })
    await Promise.all(Array.from({ length: slots }, () => queued.start()))
    await system.serve(work, { concurrency: slots })
    await allBegun.promise

    const { engine } = system.internals.member
    const transact = engine.transact.bind(engine)
    const claim = engine.runs.claim.bind(engine.runs)
    const calls: string[] = []
    const firstTurn = Promise.withResolvers<string[]>()
    t.mock.method(engine, 'transact', (transaction: Parameters<typeof transact>[0]) => {
      if (transaction.runs !== undefined) {
        calls.push('end')
        process.nextTick(() => firstTurn.resolve([...calls]))
      }
      return transact(transaction)
    })
    t.mock.method(engine.runs, 'claim', (offer: Parameters<typeof claim>[0]) => {
      calls.push(`claim ${offer.runsMax}`)
      return claim(offer)
    })
    gate.resolve()
    assert.deepEqual(await firstTurn.promise, ['end', 'end', 'end', 'claim 3'])
  })
