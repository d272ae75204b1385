/** A window of a trace has the events that reading all of it gives, and the same errors. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import type { Address } from '../../base/identifiers.ts'
import type { TraceEvent } from '../../platform/trace.ts'
import { worldEvent } from '../machines/life-trace.ts'
import type { Violation } from '../scenario.ts'
import { generatedTrace } from './fixtures/generated-trace.ts'
import { decodeTrace, encodeTrace, lineLengthMax } from './saved-trace.ts'
import { cutWindow, eventsOf, windowCharactersMax, windowEventsMax } from './trace-window.ts'

const few = generatedTrace({ seed: 1, members: 3, events: 50 })
const sound = saved(few)

function saved(events: readonly TraceEvent[], violation?: Violation): string {
  const plan = { seed: 1, members: 3, durationMs: 1, faults: [] }
  return encodeTrace({ kind: 'run', scenario: 'made-up', plan, digest: '0', ...(violation && { violation }) }, events)
}

/** Event n happens at n ms. */
function numbered(length: number, detail = {}): readonly TraceEvent[] {
  const [event] = few
  assert.ok(event !== undefined)
  return Array.from({ length }, (_, index) => ({
    ...event,
    atMs: index + 1,
    input: { ...event.input, detail },
    effects: [],
  }))
}

function* pieces(text: string, length = 65_536): Generator<string> {
  for (let start = 0; start < text.length; start += length) yield text.slice(start, start + length)
}

describe('a window of a short trace', () => {
  for (const [what, text] of Object.entries({
    'as it was saved': sound,
    'with CRLF': sound.replaceAll('\n', '\r\n'),
    'without the last newline': sound.trimEnd(),
    'without a header': sound.slice(sound.indexOf('\n') + 1),
  }))
    it(`has all of it: ${what}`, async () => {
      for (const around of [undefined, 0, 1, 25, 10_000]) {
        const window = await cutWindow(pieces(text, 7), around)
        assert.deepEqual({ header: window.header, events: eventsOf(window) }, decodeTrace(text))
      }
    })

  for (const [text, message] of [
    ['', /is empty/],
    ['hello\n', /Line 1 .* is not JSON/],
    [sound.slice(0, -20), /the file ends in the middle/],
    [sound.split('\n').toSpliced(5, 1).join('\n'), /part of the file is missing/],
    [sound.split('\n').with(5, '{"v":1}').join('\n'), /Line 6 .* "input" must be/],
    [sound.replace('"v":1', '"v":2'), /has version 2/],
  ] as const)
    it(`is refused as the whole is: ${message.source}`, async () => {
      assert.throws(() => decodeTrace(text), message)
      await assert.rejects(async () => eventsOf(await cutWindow(pieces(text))), message)
    })
})

describe('a window of a long trace', () => {
  const total = 3 * windowEventsMax
  const events = numbered(total)
  const half = windowEventsMax / 2

  it('lies around the event that is asked for, and by default at the end', notQuick, async () => {
    const text = saved(events)
    for (const [around, first] of [
      [1, 1],
      [30_000, 30_001 - half],
      [total, total - windowEventsMax + 1],
      [undefined, total - windowEventsMax + 1],
    ] as const) {
      const window = await cutWindow(pieces(text), around)
      assert.deepEqual([window.first, window.lines.length, window.total], [first, windowEventsMax, total])
      assert.equal(window.lines[0], JSON.stringify(events[first - 1]))
    }
  })

  it('lies around the violation, which is at the end if it has no time', notQuick, async () => {
    const timed = await cutWindow(pieces(saved(events, { claim: 'c', text: '25000.0 ms: broken' })))
    assert.deepEqual([timed.violationAfter, timed.first], [25_000, 25_001 - half])
    assert.equal((await cutWindow(pieces(saved(few, { claim: 'c', text: 'broken' })))).violationAfter, few.length)
  })

  it('marks a violation of whole members where their world recorded it, whatever time its text gives', async () => {
    const ofWorld = (type: string): TraceEvent => worldEvent(0, 1, 'world#0' as Address, type, {})
    const run = numbered(30).with(0, ofWorld('start')).with(20, ofWorld('violation'))
    assert.equal((await cutWindow(pieces(saved(run, { claim: 'c', text: '5.0 ms: broken' })))).violationAfter, 20)
  })

  it('has fewer events if they are large', slow, async () => {
    const text = saved(numbered(200, { text: 'x'.repeat(200_000) }))
    const { first, lines } = await cutWindow(pieces(text), 100)
    assert.ok(lines.join('').length <= windowCharactersMax)
    assert.ok(first < 70 && first + lines.length > 130, `${first}, ${lines.length}`)
  })

  it('does not wait for the end of an endless line', async () => {
    function* endless(): Generator<string> {
      for (;;) yield 'x'.repeat(10_000)
    }
    await assert.rejects(cutWindow(endless()), new RegExp(`Line 1 of the trace has over ${lineLengthMax} characters`))
  })
})
