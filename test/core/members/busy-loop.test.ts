/** Leases are renewed by the engine's own thread, so a blocked event loop does not end its member. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import type { System } from '../../../src/cardumen.ts'
import { MemberProcess } from '../../kernel/calls/fixtures/member-process.ts'
import { TestSystem } from '../../kernel/calls/fixtures/test-system.ts'
import { slow } from '../../support/effort.ts'
import { until } from '../../support/until.ts'

/** Longer than a member's lease. */
const busyMs = 12_000

describe('an event loop that is blocked for longer than a lease', slow, () => {
  let test: TestSystem
  let watcher: System
  before(async () => {
    test = await TestSystem.begin()
    watcher = await test.join({ name: 'watcher' })
  })
  after(() => test[Symbol.asyncDispose]())

  it('in the program and in a job at once loses no lease', async () => {
    const script = new URL('./fixtures/busy-member.ts', import.meta.url)
    await using busy = new MemberProcess('busy', script, [test.home, String(busyMs)])
    await busy.line('busy')
    const entry = watcher.members().find(({ id }) => id === 'busy')
    assert.ok(entry !== undefined)
    const gone: string[] = []
    watcher.onMemberLeft(({ id }) => gone.push(id))
    await until(() => busy.lines.length > 1 || gone.length > 0, 'the loops end', busyMs + 60_000)
    assert.deepEqual(gone, [])
    assert.deepEqual(busy.lines.slice(1), ['program timed-out, job timed-out'])
    assert.ok(
      watcher.members().some(({ address }) => address === entry.address),
      'it is the same life',
    )
  })
})
