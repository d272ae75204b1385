/** How servings of one kept identity follow each other on one member, and what a name leads to when its service is revoked. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { System } from '../../system/system.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { Director } from '../../simulator/members/world.ts'

import { text } from '../schemas.ts'
import { defineService } from '../service.ts'
import type { Served, ServeOptions } from '../serving.ts'

const Echo = defineService('echo', { say: { input: text(100), output: text(100) } })

async function inWorld(check: Director): Promise<void> {
  const scenario = memberScenario({ name: 'hosting', members: 2 }, check)
  const macrotask = (turn: () => void): void => void setImmediate(turn)
  const report = await scenario.run({ seed: 1, members: 2, durationMs: 30_000, faults: [] }, { macrotask })
  assert.deepEqual(report.violations, [])
}

function serveOn(system: System, options: ServeOptions): Promise<Served> {
  return system.serve(Echo, { say: (said) => said }, { name: 'echo', ...options })
}

it('a kept identity is still served when its earlier server on this member is closed again', () =>
  inWorld((world) =>
    world.on('m1', async (system) => {
      const first = await serveOn(system, { identity: 'echo' })
      await first.close()
      const second = await serveOn(system, { identity: 'echo' })
      await first.close()
      const said = await world.on('m2', (other) => other.open(Echo, second.capability).say('hello'))
      assert.equal(said, 'hello')
      assert.equal(await system.open(Echo, 'echo').say('again'), 'again')
    }),
  ))

for (const [kind, options] of [
  ['kept', { identity: 'echo', nameRights: 'read' }],
  ['drawn', { nameRights: 'read' }],
] as const)
  it(`the name of a ${kind} server still leads to it on all members after the service itself is revoked`, () =>
    inWorld((world) =>
      world.on('m1', async (system) => {
        const served = await serveOn(system, options)
        const calls = (other: System): Promise<string> => other.open(Echo, 'echo').say('by name')
        assert.equal(await world.on('m2', calls), 'by name')
        const revoked = served.revokeAll(0)
        assert.equal(await world.on('m2', calls), 'by name', 'while it is being written')
        await revoked
        assert.deepEqual([await calls(system), await world.on('m2', calls)], ['by name', 'by name'])
        const { rights, branch } = system.internals.member.servers('echo')[0]?.capability ?? assert.fail('no server')
        const fresh = served.capabilityFor(0, 'read')
        assert.deepEqual([rights, branch], [fresh.rights, fresh.branch])
        await system.revoke(served.capabilityFor(0))
        assert.deepEqual([await calls(system), await world.on('m2', calls)], ['by name', 'by name'])
        await assert.rejects(system.open(Echo, served.capability).say('old'), { code: 'capability-revoked' })
      }),
    ))

it('a member that leaves while it begins to serve says that it has left', () =>
  inWorld((world) =>
    world.on('m1', async (system) => {
      const begun = assert.rejects(serveOn(system, { identity: 'echo' }), { code: 'closed', executed: 'no' })
      await system.close()
      await begun
    }),
  ))

it('a close with an invalid option is refused, and the member can still be closed', () =>
  inWorld((world) =>
    world.on('m1', async (system) => {
      for (const timeoutMs of [-1, Number.NaN])
        await assert.rejects(system.close({ timeoutMs }), { code: 'option-invalid' })
      const served = await serveOn(system, {})
      assert.equal(await system.open(Echo, 'echo').say('still here'), 'still here')
      await served.close(null as unknown as undefined)
      const closed = system.close()
      await assert.rejects(system.close({ timeoutMs: -1 }), { code: 'option-invalid' })
      await closed
    }),
  ))

it('a handler may end although the engine cannot delete the row of its service', () =>
  inWorld((world) =>
    world.on('m1', async (system) => {
      const [begun, end] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()]
      const say = (): Promise<string> => {
        begun.resolve()
        return end.promise
      }
      const served = await system.serve(Echo, { say }, { name: 'echo' })
      const said = world.on('m2', (other) => other.open(Echo, 'echo').say('hello'))
      await begun.promise
      const { engine } = system.internals.member
      const transact = engine.transact.bind(engine)
      engine.transact = () => Promise.reject(new Error('the disk is full'))
      let isClosed = false
      const closed = served.close().catch((error: unknown) => {
        isClosed = true
        return String(error)
      })
      await system.sleep(100)
      assert.equal(isClosed, false)
      end.resolve('goodbye')
      assert.equal(await said, 'goodbye')
      assert.match(String(await closed), /the disk is full/)
      engine.transact = transact
      await served.close()
    }),
  ))

it('a member that leaves lets its own calls of its own services end too', () =>
  inWorld((world) =>
    world.on('m1', async (system) => {
      const Steps = defineService('steps', { list: { output: text(10), stream: true } })
      const list = async function* (): AsyncGenerator<string> {
        yield 'one'
        await system.sleep(50)
        yield 'two'
      }
      await system.serve(Steps, { list }, { name: 'steps' })
      const steps = Array.fromAsync(system.open(Steps, 'steps').list())
      await system.sleep(10)
      const closed = system.close()
      assert.deepEqual(await steps, ['one', 'two'])
      await closed
    }),
  ))
