/** How long a member that closes waits for a peer that does not answer, in virtual time. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { memberId } from '../base/identifiers.ts'
import { defineService } from '../kernel/service.ts'
import { playOnHosts } from '../simulator/members/fixtures/on-hosts.ts'
import { MemberService, memberServiceName } from '../core/members/status/interface.ts'

const Bell = defineService('bell', { ring: {} })

for (const [peer, isClient, leastMs, mostMs] of [
  ['has only asked for its status', false, 0, 1_000],
  ['has called one of its services', true, 3_000, 5_000],
] as const)
  it(`a member that closes waits ${leastMs} to ${mostMs} ms for a stopped peer that ${peer}`, () =>
    playOnHosts(
      async (world) => {
        await world.on('m1', (system) => system.serve(Bell, { ring: () => undefined }, { name: 'bell' }))
        await world.on('m2', async (system) => {
          await system.open(MemberService, memberServiceName(memberId('m1'))).status()
          if (isClient) await system.open(Bell, 'bell').ring()
        })
        world.pause('m2')
        const sinceMs = world.nowMs
        await world.on('m1', (system) => system.close())
        const tookMs = world.nowMs - sinceMs
        assert.ok(leastMs <= tookMs && tookMs <= mostMs, `${tookMs} ms`)
      },
      { members: 2, hosts: 1, sites: 1 },
    ))
