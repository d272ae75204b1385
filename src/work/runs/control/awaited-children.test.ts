/** What reaches a child without its parent's code. The parents' worker is away, and the children have their own. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { notQuick } from '../../../../test/support/effort.ts'
import { type Signal, signalSource } from '../../../base/signal.ts'
import { step } from '../../node/imported-step.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { System } from '../../../system/system.ts'
import type { RunHandle } from '../../run-types.ts'
import { defineWork } from '../../functions/interface.ts'

const deadlineMs = 60_000
const calls = ['plain', 'shared', 'cleanup'] as const

interface Bed {
  readonly system: System
  readonly parent: RunHandle
  readonly effects: readonly string[]
  /** Lets the grandchild go on, and gives it the time for that. */
  readonly release: () => Promise<void>
  readonly serveParents: () => Promise<unknown>
}

function play(call: (typeof calls)[number], isInStep: boolean, director: (bed: Bed) => Promise<void>): Promise<void> {
  const effects: string[] = []
  let isReleased = false
  const direct = async (system: System): Promise<void> => {
    const leaves = defineWork('leaves', {
      async leaf() {
        if (!isInStep) await step.receive('go', z.unknown())
        await step('wait', async () => {
          while (!isReleased) await system.sleep(500)
        })
        await step('ship', () => effects.push('ship'))
      },
    })
    const functions = {
      middle: (): Promise<void> => step.with({ key: 'leaf' }).call('leaf', leaves.leaf),
      async parent(): Promise<void> {
        const onConflict = call === 'shared' ? 'use-existing' : 'fail'
        const ask = (): Promise<void> => step.with({ key: 'middle', onConflict }).call('middle', functions.middle)
        try {
          await (call === 'cleanup' ? step.cleanup(ask) : ask())
        } catch (error) {
          await step.cleanup(() => step('refund', () => effects.push('refund')))
          throw error
        }
      },
    }
    const parents = defineWork('parents', functions)
    await system.serve(leaves)
    const served = await system.serve(parents)
    const parent = await system.open(parents).parent.with({ deadlineMs }).start()
    await system.sleep(1_000)
    await served.close()
    const release = async (): Promise<void> => {
      isReleased = true
      const leaf = system.runs.get('leaf')
      if ((await leaf.describe()).state === 'waiting') await leaf.send('go').catch(() => undefined)
      await system.sleep(2_000)
    }
    await director({ system, parent, effects, release, serveParents: () => system.serve(parents) })
  }
  return playOnHosts((world) => world.on('m1', direct), { members: 1 })
}

const controls = {
  cancelled: ({ parent }: Bed) => parent.cancel(),
  'timed-out': ({ system }: Bed) => system.sleep(deadlineMs),
}

for (const [code, control] of Object.entries(controls))
  describe(`a parent that is ${code} while it has no worker`, notQuick, () => {
    for (const call of calls)
      for (const isInStep of [false, true])
        it(`${call === 'plain' ? 'stops' : 'spares'} a ${isInStep ? 'running' : 'waiting'} run below a ${call} call`, () =>
          play(call, isInStep, async (bed) => {
            await control(bed)
            await bed.release()
            assert.deepEqual(bed.effects, call === 'plain' ? [] : ['ship'])
            await bed.serveParents()
            if (call === 'cleanup') return
            await assert.rejects(bed.parent.result(), { code })
            assert.equal(bed.effects.at(-1), 'refund')
          }))
  })

for (const code of ['cancelled', 'timed-out'])
  it(`a parent that is ${code} spares its child until a step with "cancellable: false" has ended`, notQuick, () => {
    const direct = async (system: System): Promise<void> => {
      const effects: string[] = []
      const functions = {
        async credit(this: void): Promise<void> {
          await step.sleep('clear', 5_000)
          await step('credit', () => effects.push('credited'))
        },
        async transfer(): Promise<void> {
          const credited = step.call('credit', functions.credit)
          await step('check', () => 0)
          await step('debit', () => system.sleep(8_000), { cancellable: false })
          await credited
          await step.sleep('stay', 1e9)
        },
      }
      const bank = defineWork('bank', functions)
      await system.serve(bank)
      const limit = code === 'timed-out' ? { deadlineMs: 2_000 } : {}
      const run = await system.open(bank).transfer.with(limit).start()
      await system.sleep(2_000)
      if (code === 'cancelled') await run.cancel()
      await assert.rejects(run.result(), { code })
      assert.deepEqual(effects, ['credited'])
    }
    return playOnHosts((world) => world.on('m1', direct), { members: 1 })
  })

it('a worker that does not answer fails no cancellation that has little time', notQuick, () => {
  const workOn = (system: System) => {
    const functions = {
      job: (): Promise<void> => system.sleep(600_000),
      parent: (): Promise<void> => step.call('job', functions.job),
      async flow(): Promise<void> {
        await step('first', () => 0)
        await step('second', () => system.sleep(600_000))
      },
    }
    return defineWork('slow', functions)
  }
  return playOnHosts(
    (world) =>
      world.on('m2', async (system) => {
        await world.on('m1', (own) => own.serve(workOn(own)))
        const { flow, parent } = system.open(workOn(system))
        const runs = await Promise.all([flow.start(), flow.start(), parent.start(), parent.start()])
        await system.sleep(2_000)
        world.pause('m1')
        const soon = (): Signal => {
          const source = signalSource()
          system.clock.after(300, () => source.abort())
          return source.signal
        }
        assert.equal(await runs[0].cancel({ signal: soon() }), true)
        assert.equal(await runs[1].cancel({ signal: soon(), force: true }), true)
        assert.equal((await system.runs.cancel([runs[2].key], { signal: soon() })).cancelled.length, 1)
        assert.equal(await runs[3].cancel({ timeoutMs: 300 }), true)
        world.resume('m1')
      }),
    { members: 2 },
  )
})

describe('the deadline of a retried run', notQuick, () => {
  const inSystem = (direct: (system: System) => Promise<void>): Promise<void> =>
    playOnHosts((world) => world.on('m1', direct), { members: 1 })
  const functions = {
    hang: (): Promise<void> => step.sleep('long', 1e9),
    call: (onConflict: 'fail' | 'use-existing', limitMs?: number): Promise<void> =>
      step.with({ key: 'child', onConflict, deadlineMs: limitMs }).call('hang', functions.hang),
    outer: (): Promise<void> => step.call('call', functions.call, 'use-existing', 2_000),
  }
  const work = defineWork('work', functions, { cleanups: 'declared' })
  const timedOut = { message: /deadline/ }

  it('is dropped once it has passed, unless the retry gives a new one', () =>
    inSystem(async (system) => {
      await system.serve(work)
      const queue = system.queue('/queues/q')
      const run = await system.open(work).hang.with({ queue, deadlineMs: 2_000 }).start()
      await assert.rejects(run.result(), timedOut)
      await assert.rejects(run.retry({ deadlineMs: -1 }), { code: 'option-invalid' })
      for (const retry of [() => run.retry({ deadlineMs }), () => queue.retryFailed({ deadlineMs })]) {
        const sinceMs = system.clock.wallMs()
        await retry()
        await assert.rejects(run.result(), timedOut)
        assert.ok(system.clock.wallMs() - sinceMs >= deadlineMs)
      }
      await run.retry()
      assert.equal((await run.describe()).deadlineAtMs, undefined)
    }))

  it('is renewed for a shared child, by a retry of its grandparent', () =>
    inSystem(async (system) => {
      await system.serve(work)
      const run = await system.open(work).outer.start()
      await assert.rejects(run.result(), timedOut)
      await run.retry()
      await assert.rejects(run.result(), timedOut)
    }))

  it('is that of its own start, if the call of a shared child gives none', () =>
    inSystem(async (system) => {
      await system.serve(work)
      await system.open(work).hang.with({ key: 'child', deadlineMs: 2_000 }).start()
      const run = await system.open(work).call.start('use-existing')
      for (let count = 0; count < 3; count++) {
        const sinceMs = system.clock.wallMs()
        await assert.rejects(run.result(), timedOut)
        assert.ok(system.clock.wallMs() - sinceMs < 3_000)
        await run.retry()
      }
    }))

  it('is renewed for a child that was cancelled with its parent', () =>
    inSystem(async (system) => {
      await system.serve(work)
      const run = await system.open(work).call.start('fail', 2_000)
      await system.sleep(1_000)
      await run.cancel()
      await system.sleep(5_000)
      await run.retry()
      await assert.rejects(run.result(), timedOut)
    }))
})
