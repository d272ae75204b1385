/** How the records of callers and servers become the calls of the window. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { CallRecord } from '../../core/members/status/interface.ts'
import { callsMax, CallWindow, notableCallsMax, type Partner } from './call-window.ts'

const common = { number: '0.1', operation: 'desk.wait', isStream: false, oneIn: 1 }
const made: CallRecord = {
  ...common,
  side: 'caller',
  peer: 'm2#2',
  beganMs: 9,
  startedMs: 10,
  endedMs: 20,
  isAnswered: true,
}
const served: CallRecord = { ...common, side: 'server', peer: 'm1#1', beganMs: 501, startedMs: 503, endedMs: 507 }

for (const [offsetMs, beganMs] of [
  [-490, 11],
  [-3_600_000, 12],
  [3_600_000, 12],
] as const)
  it(`the server's side lies within the caller's and keeps its lengths, with its clock moved by ${offsetMs} ms`, () => {
    const window = new CallWindow()
    window.add('m2#2', served, offsetMs, 0)
    assert.deepEqual(window.changedAfter(0), [])
    window.add('m1#1', made, 0, 0)
    const sides = window
      .changedAfter(0)
      .map(({ atServer }) => [atServer?.beganMs, atServer?.startedMs, atServer?.endedMs])
    assert.deepEqual(sides, [[beganMs, beganMs + 2, beganMs + 6]])
    assert.deepEqual(window.changedAfter(window.changes), [])
  })

for (const [partners, shown] of [
  [['awaited'], 0],
  [['awaited', 'unavailable'], 1],
  [['thinned', 'unavailable'], 0],
] as const)
  it(`one side of a call whose other is ${partners.join(', then ')} is ${shown === 1 ? 'shown' : 'not shown'}`, () => {
    const window = new CallWindow()
    window.add('m1#1', made, 0, 0)
    for (const partner of partners) window.release((member): Partner => (assert.equal(member, 'm2#2'), partner))
    assert.equal(window.changedAfter(0).length, shown)
  })

it('the window is bounded, and failed calls outlast the others', () => {
  const window = new CallWindow()
  const error = { code: 'timed-out', executed: 'no' } as const
  for (let call = 0; call <= notableCallsMax; call++) window.add('m1#1', { ...made, number: `1.${call}`, error }, 0, 0)
  for (let call = 0; call < 2 * callsMax; call++) window.add('m1#1', { ...made, number: `2.${call}` }, 0, 0)
  window.release(() => 'unavailable')
  const counts = Map.groupBy(window.changedAfter(0), ({ notable }) => notable)
  assert.deepEqual([counts.get('failed')?.length, counts.get(undefined)?.length], [notableCallsMax, callsMax])
})

it('a call does not stay in flight when its caller stops reporting', () => {
  const window = new CallWindow()
  window.add('m1#1', { ...made, endedMs: undefined }, 0, 0)
  window.add('m1#1', { ...made, number: '0.2' }, 0, 0)
  window.release(() => 'unavailable')
  const before = window.changes
  window.cutOff('m2#2')
  window.cutOff('m1#1')
  assert.deepEqual(
    window.changedAfter(before).map(({ id, isCutOff }) => [id, isCutOff]),
    [['m1#1>m2#2:0.1', true]],
  )
})
