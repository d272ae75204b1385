/** What a close waits for, and what it does not. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, describe, it } from 'node:test'
import { defineService, type System } from '../../../src/cardumen.ts'
import { outcomeOf } from '../../kernel/calls/fixtures/outcomes.ts'
import { Probe } from '../../kernel/calls/fixtures/probe-service.ts'
import { TestSystem, within } from '../../kernel/calls/fixtures/test-system.ts'
import { until } from '../../support/until.ts'

const Closer = defineService('closer', {
  closeService: {},
  closeMember: {},
  watch: { stream: true, endless: true },
})

/** Far more than any of these closes needs. */
const timeoutMs = 3_600_000

describe('a close', () => {
  let test: TestSystem
  let caller: System
  before(async () => {
    test = await TestSystem.begin()
    caller = await test.join({ name: 'caller' })
  })
  after(() => test[Symbol.asyncDispose]())

  it('of a member waits for its handlers, whose callers get their answers', async () => {
    const system = await test.join({ name: 'patient' })
    const running = Promise.withResolvers<void>()
    const probe = await test.serveHere(system, { name: 'patient' }, (what) => {
      if (what === 'running held') running.resolve()
    })
    const held = outcomeOf(caller.open(Probe, 'patient').run({ id: 'held', behaviour: 'ignore' }))
    await running.promise
    const closed = [system.close({ timeoutMs }), system.close()]
    await until(() => caller.internals.member.servers('patient').length === 0, 'its name is gone')
    probe.release('held')
    assert.equal((await within(held, 'the answer')).code, 'answered')
    await within(Promise.all(closed), 'both closes')
  })

  it('does not wait for the handler that asks for it, also when that has awaited something before', async () => {
    const system = await test.join({ name: 'self-closing' })
    const served = await system.serve(
      Closer,
      {
        closeService: async () => {
          await system.sleep(1)
          await served.close({ timeoutMs })
        },
        closeMember: async () => {
          await system.sleep(1)
          await system.close({ timeoutMs })
        },
        watch: () => assert.fail(),
      },
      { name: 'closer' },
    )
    const closer = caller.open(Closer, served.capability)
    await within(closer.closeService(), 'its answer')
    const again = await system.serve(
      Closer,
      {
        closeService: () => assert.fail(),
        closeMember: () => system.close({ timeoutMs }),
        watch: () => assert.fail(),
      },
      { name: 'closer' },
    )
    const outcome = await within(outcomeOf(caller.open(Closer, again.capability).closeMember()), 'its outcome')
    assert.deepEqual(outcome, { code: 'member-died', executed: 'unknown' })
    assert.equal(await within(system.ended, 'its end'), 'left')
  })

  it('ends an endless stream at once', async () => {
    const system = await test.join({ name: 'watched' })
    const served = await system.serve(Closer, {
      closeService: () => undefined,
      closeMember: () => undefined,
      async *watch(_, { signal }) {
        yield
        await once(signal, 'abort')
      },
    })
    const watch = caller.open(Closer, served.capability).watch(undefined, { timeoutMs })[Symbol.asyncIterator]()
    await watch.next()
    const next = outcomeOf(watch.next())
    await within(served.close({ timeoutMs }), 'the close')
    assert.deepEqual(await within(next, 'the end of the watch'), { code: 'member-died', executed: 'unknown' })
  })

  it('that is repeated with no time ends the first, which says what it cut off', async () => {
    const system = await test.join({ name: 'hurried' })
    const running = Promise.withResolvers<void>()
    await test.serveHere(system, { name: 'hurried' }, (what) => {
      if (what === 'running stuck') running.resolve()
    })
    const stuck = outcomeOf(caller.open(Probe, 'hurried').run({ id: 'stuck', behaviour: 'ignore' }))
    await running.promise
    const warned = once(process, 'warning')
    const closed = system.close({ timeoutMs })
    await until(() => caller.internals.member.servers('hurried').length === 0, 'its name is gone')
    await within(system.close({ timeoutMs: 0 }), 'the second close')
    await within(closed, 'the first close')
    assert.deepEqual(await within(stuck, 'its outcome'), { code: 'member-died', executed: 'unknown' })
    const [warning] = (await within(warned, 'the warning')) as readonly Error[]
    assert.match(warning?.message ?? '', /probe\.run \(1\)/)
  })

  for (const identity of [undefined, 'kept'])
    it(`fails the calls of its handlers to its own services at once (identity: ${identity})`, async () => {
      const system = await test.join({ name: 'leaving' })
      const begun = Promise.withResolvers<void>()
      const leaving = Promise.withResolvers<void>()
      const options = { name: 'leaving', ...(identity !== undefined && { identity }) }
      const outcomes: unknown[] = []
      const served = await system.serve(
        Closer,
        {
          closeService: async () => {
            begun.resolve()
            await leaving.promise
            for (const target of ['leaving', served.capability])
              outcomes.push(await outcomeOf(system.open(Closer, target).closeMember()))
          },
          closeMember: () => assert.fail('a closing service ran a call'),
          watch: () => assert.fail(),
        },
        options,
      )
      const call = outcomeOf(caller.open(Closer, 'leaving').closeService())
      await begun.promise
      const closed = system.close({ timeoutMs })
      leaving.resolve()
      await within(closed, 'the close')
      assert.equal((await call).code, 'answered')
      assert.deepEqual(outcomes, [
        { code: 'name-unknown', executed: 'no' },
        { code: 'address-unknown', executed: 'no' },
      ])
    })

  it('refuses an invalid timeout', async () => {
    const system = await test.join({ name: 'strict' })
    await assert.rejects(system.close({ timeoutMs: -1 }), { code: 'option-invalid' })
    await assert.rejects(system.close({ timeoutMs: Number.NaN }), { code: 'option-invalid' })
    await system.close()
  })
})
