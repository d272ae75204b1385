/** Retries and their verdict on hosts, over generated sweeps. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { preferring } from '../pool/client.ts'
import { countHosts, failingHostsOf, type HostRecord } from './failing-hosts.ts'
import type { Where } from './interface.ts'

const names = ['a', 'b', 'c', 'd']
const someHosts = fc.shuffledSubarray(names, { minLength: 1 })

it('a retry takes its named host, or one where it has not failed, or else the one of its oldest failure', async () => {
  const named = fc.option(fc.constantFrom(...names), { nil: undefined, freq: 2 })
  await fc.assert(
    fc.property(someHosts, someHosts, named, async (able, failedOn, on) => {
      const find = async (where: Where): Promise<string[]> => {
        const found = able.filter((host) => host === (where.on ?? host) && !where.failedOn?.includes(host))
        if (found.length === 0) throw new CardumenError('executable-unavailable', 'No host can run it.')
        return found
      }
      const choices = [
        able.filter((host) => host === on),
        able.filter((host) => !failedOn.includes(host)),
        failedOn.filter((host) => able.includes(host)).slice(0, 1),
      ]
      const expected = choices.find((hosts) => hosts.length > 0)
      assert.deepEqual(await preferring({ on, failedOn, hasStarted: true }, find), expected)
    }),
  )
})

it('a broken host is named, and no host is blamed for broken items', async () => {
  await fc.assert(
    fc.property(fc.subarray(names), fc.nat(30), fc.nat(3), (broken, brokenItems, retries) => {
      const records: HostRecord[] = []
      for (let item = 0; item < 40; item++) {
        const tried = [...names, ...names].slice(item % names.length).slice(0, retries + 1)
        const success = tried.findIndex((host) => !broken.includes(host))
        countHosts(records, { succeededOn: tried[success], failedOn: success === -1 ? tried : tried.slice(0, success) })
      }
      for (let item = 0; item < brokenItems; item++) countHosts(records, { failedOn: ['a', 'b'] })
      const named = failingHostsOf(records).map(({ host }) => host)
      assert.ok(named.every((host) => broken.includes(host)))
      assert.equal(named.length > 0, broken.length > 0 && broken.length < names.length)
    }),
  )
})
