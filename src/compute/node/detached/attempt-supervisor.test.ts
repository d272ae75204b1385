/** The supervisor of a daemon, on a simulated member. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import { type Program, supervisorAt } from '../../detached/interface.ts'
import { offerSupervision } from './attempt-supervisor.ts'

it('a late poll does not start an attempt that was reported as ended', () =>
  playOnHosts(
    (world) =>
      world.on('m1', async (system) => {
        const { member } = system.internals
        await offerSupervision(system)
        await system.sleep(100)
        const supervisor = supervisorAt(member, member.address)
        assert.equal(await supervisor?.stop({ attempt: 'late' }), true)
        const program = { file: 'true', options: { capabilities: {} }, origin: {}, stopTimeoutMs: 1 } as Program
        const run = { key: 'cancelled', startedAtMs: 0 }
        const report = await supervisor?.poll({ attempt: 'late', run, program, shouldStop: false, after: 0 })
        assert.equal(report?.outcome?.kind, 'interrupted')
      }),
    { members: 3 },
  ))
