/** When a link counts as silent. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { beatMs, Heartbeat, silentBeats } from './heartbeat.ts'

class End {
  bytes = 0
  nowMs = 0
  readonly heartbeat = new Heartbeat(() => this.bytes)

  /** @param missedByPeer - in the BEAT that arrives before each of ours; none arrives if it is left out. */
  beats(count: number, missedByPeer?: number): boolean {
    for (let beat = 0; beat < count; beat++) {
      if (missedByPeer !== undefined) {
        this.bytes++
        this.heartbeat.onPeerBeat(missedByPeer)
      }
      this.heartbeat.beat((this.nowMs += beatMs))
    }
    return this.heartbeat.isSilent
  }
}

test('a link is silent after five beats without a byte, until the next byte', () => {
  const end = new End()
  assert.equal(end.beats(silentBeats - 1), false)
  assert.equal(end.beats(1), true)
  end.bytes++
  assert.equal(end.heartbeat.isSilent, false)
})

test('a link is silent while the peer says that it hears nothing', () => {
  const end = new End()
  assert.equal(end.beats(10, silentBeats - 1), false)
  assert.equal(end.beats(1, silentBeats), true)
  assert.equal(end.beats(1, 0), false)
})

test('beats that the peer missed before it fell silent itself count too', () => {
  const end = new End()
  end.beats(10, 2)
  assert.equal(end.beats(silentBeats - 2), true)
})

test('a member that was paused does not blame its peer', () => {
  const end = new End()
  end.beats(10, 0)
  end.nowMs += 60_000
  assert.equal(end.beats(1), false)
  assert.equal(end.beats(2, silentBeats), false)
})
