/** Duties that several members offer, in a simulated world. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { signalSource, whenAborted } from '../../base/signal.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import { type Duty, offerDuty } from './duty.ts'

test('a duty is claimed again after a failed term, and passes to another member when its offer ends', () =>
  playOnHosts(async (world) => {
    const terms: string[] = []
    const offer = (name: string): (() => Promise<void>) => {
      const { member } = world.system(name).internals
      const stopper = signalSource()
      const { signal } = stopper
      const duty: Duty = {
        task: 'work',
        key: 'duty',
        signal,
        retryDelayMs: 100,
        claim: (row) => member.ownership.claim(row, signal),
      }
      const offered = offerDuty(member, duty, async (owned) => {
        if (terms.push(name) === 1) throw new CardumenError('engine-failed', 'The first term fails.')
        await new Promise<void>((resolve) => whenAborted(owned.signal, resolve))
      })
      return () => {
        stopper.abort()
        return offered
      }
    }
    const system = world.system('m3')
    const endFirst = offer('m1')
    await system.sleep(1_000)
    const endSecond = offer('m2')
    await system.sleep(1_000)
    assert.deepEqual(terms, ['m1', 'm1'])
    await endFirst()
    await system.sleep(1_000)
    assert.deepEqual(terms, ['m1', 'm1', 'm2'])
    await endSecond()
    assert.equal(await system.internals.member.engine.get('duty'), undefined)
  }))
