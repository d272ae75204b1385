/** Whole members over TLS: a caller learns why a link is refused, and its calls work again when the cause is gone. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Member } from '../../../src/kernel/member.ts'
import { defineService } from '../../../src/kernel/service.ts'
import { createAuthority } from '../../../src/core/node/hosts/certificates.ts'
import { type NetworkHost, openHostNetwork } from '../../../src/core/node/hosts/host-network.ts'
import { UnixTcpNetwork } from '../../../src/core/node/platform/unix-tcp-network.ts'
import { until } from '../../support/until.ts'
import { TestSystem } from '../calls/fixtures/test-system.ts'
import { slow } from '../../support/effort.ts'
import { testHost } from './test-hosts.ts'

const Bell = defineService('bell', { ring: {} })
const dayMs = 86_400_000
const [a, b] = [testHost({ name: 'a' }), testHost({ name: 'b' })]
const longTimeout = { timeoutMs: 120_000 }

/** The member serves `Bell` under the name of its host. */
async function memberOn(system: TestSystem, host: NetworkHost, wallMs = Date.now): Promise<Member> {
  const { network, signer } = openHostNetwork(host, new UnixTcpNetwork({ kind: 'tcp' }), { wallMs })
  const member = await system.memberOver(network, host.name, signer)
  await member.serve(Bell, { ring: () => undefined }, { name: host.name })
  return member
}

function ringEachOther(left: Member, right: Member): Promise<unknown>[] {
  return [left.open(Bell, right.id), right.open(Bell, left.id)].map((bell) => bell.ring(undefined, longTimeout))
}

async function assertRefused(left: Member, right: Member, message: RegExp): Promise<void> {
  const expected = { code: 'unreachable', executed: 'no', message }
  await Promise.all(ringEachOther(left, right).map((call) => assert.rejects(call, expected)))
}

describe('calls in both directions name the cause, and recover', { concurrency: true }, () => {
  for (const [how, days] of [
    ['ahead', 1],
    ['behind', -1],
  ] as const) {
    it(`with a clock that is a day ${how}`, slow, async () => {
      await using system = await TestSystem.begin()
      let offsetMs = days * dayMs
      const [right, wrong] = [await memberOn(system, a), await memberOn(system, b, () => Date.now() + offsetMs)]
      await assertRefused(
        right,
        wrong,
        /member on "[ab]" (expired at|is not valid before) .* set the clocks of both hosts/,
      )
      offsetMs = 0
      await until(() => right.members().every(({ state }) => state === 'live'), 'a link without a call')
      await Promise.all(ringEachOther(right, wrong))
    })
  }

  const validity = { fromMs: Date.now() - 2 * dayMs, untilMs: Date.now() - dayMs }
  for (const [what, host, message] of [
    ['an expired certificate', testHost({ name: 'b', validity }), /the host "b" expired at .* enrol the host again/],
    ['a member of another system', testHost({ name: 'b' }, createAuthority({ name: 'other' })), /another system/],
  ] as const) {
    it(`with ${what}`, slow, async () => {
      await using system = await TestSystem.begin()
      const [right, wrong] = [await memberOn(system, a), await memberOn(system, host)]
      await assertRefused(right, wrong, message)
      const waiting = right.open(Bell, 'b').ring(undefined, { ...longTimeout, semantics: 'at-least-once' })
      await wrong.close()
      const other = await memberOn(system, b)
      await Promise.all([waiting, ...ringEachOther(right, other)])
    })
  }
})

it('a member whose row was removed loses its link and gets no new one, although it keeps running', slow, async () => {
  await using system = await TestSystem.begin()
  const [staying, expelled] = [await memberOn(system, a), await memberOn(system, b)]
  await Promise.all(ringEachOther(staying, expelled))
  await staying.engine.delete('member/b')
  await until(() => expelled.status().links.peers.every(({ connections }) => connections === 0), 'the end of the link')
  await assert.rejects(expelled.open(Bell, 'a').ring(undefined, { timeoutMs: 100 }), { code: 'timed-out' })
  await until(() => expelled.isSilent(staying.address), 'the first refusal')
  const message = /b#\d+ is not a member/
  await assert.rejects(expelled.open(Bell, 'a').ring(undefined, longTimeout), { code: 'unreachable', message })
  assert.deepEqual(staying.status().links.peers, [])
})
