/** The system's time on machines whose clocks are skewed, drift, step, and stand still in a suspension. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../test/support/seeded-properties.ts'
import { SystemTime, systemTimeFields } from './system-time.ts'

const hourMs = 3_600_000

function machineOf(skewMs: number, drift: number) {
  const clocks = { engineMs: 1.8e12, monotonicMs: 5_000, dateMs: 1.8e12 + skewMs }
  const machine = { monotonicMs: () => clocks.monotonicMs, dateMs: () => Math.floor(clocks.dateMs) }
  const time = new SystemTime(machine, new Float64Array(systemTimeFields))
  const pass = (ms: number): void => {
    clocks.engineMs += ms
    clocks.monotonicMs += ms * (1 + drift)
    clocks.dateMs += ms * (1 + drift)
  }
  const measure = (thereMs: number, backMs: number): void => {
    const sentMs = clocks.monotonicMs
    pass(thereMs)
    const engineMs = Math.round(clocks.engineMs)
    pass(backMs)
    time.add({ sentMs, engineMs, receivedMs: clocks.monotonicMs })
  }
  measure(3, 1)
  return { clocks, machine, time, pass, measure }
}

it("is within a round trip of the engine's time, and never runs backwards", async () => {
  const skews = fc.integer({ min: -hourMs, max: hourMs })
  const kind = fc.constantFrom('renewal', 'step', 'suspension')
  const events = fc.array(fc.record({ kind, ms: skews, thereMs: fc.nat(40), backMs: fc.nat(40) }), { maxLength: 30 })
  await fc.assert(
    fc.property(skews, fc.integer({ min: -400, max: 400 }), events, (skewMs, driftPpm, all) => {
      const { clocks, time, pass, measure } = machineOf(skewMs, driftPpm / 1e6)
      let lastMs = 0
      for (const { kind, ms, thereMs, backMs } of all) {
        if (kind === 'step') clocks.dateMs += ms
        if (kind === 'suspension') {
          clocks.engineMs += 2_000 + Math.abs(ms)
          clocks.dateMs += 2_000 + Math.abs(ms)
          assert.ok(time.isStale)
        } else assert.ok(Math.abs(time.nowMs() - clocks.engineMs) < 85)
        measure(thereMs, backMs)
        const { offsetMs, uncertaintyMs } = time.offset
        assert.ok(Math.abs(clocks.dateMs - clocks.engineMs - offsetMs) <= uncertaintyMs + 2)
        assert.ok(time.nowMs() >= lastMs && !time.isStale)
        assert.equal(time.offset.step, undefined)
        pass(2_000)
        lastMs = time.nowMs()
      }
    }),
  )
})

it('is the date of a machine whose clock is right', () => {
  const { clocks, time, pass, measure } = machineOf(0, 0)
  measure(30, 0)
  for (let count = 0; count < 100; count++) {
    pass(0.3)
    assert.equal(time.nowMs(), Math.floor(clocks.dateMs))
  }
})

it("slows down until it meets an engine's clock that was set back a little", () => {
  const { clocks, time, pass, measure } = machineOf(0, 0)
  const beforeMs = time.nowMs()
  clocks.engineMs -= 900
  measure(1, 1)
  pass(400)
  assert.equal(time.nowMs() - beforeMs, 201)
  pass(20_000)
  assert.ok(Math.abs(time.nowMs() - clocks.engineMs) < 20)
})

it("follows and reports steps of the engine's clock both ways, on every thread", async () => {
  const sizes = fc.oneof(fc.integer({ min: -3_000, max: 3_000 }), fc.integer({ min: -hourMs, max: hourMs }))
  await fc.assert(
    fc.property(sizes, fc.array(sizes), (skewMs, steps) => {
      const { clocks, machine, time, pass, measure } = machineOf(skewMs, 0)
      const readers = [time]
      for (const byMs of steps) {
        clocks.engineMs += byMs
        measure(2, 2)
        readers.push(new SystemTime(machine, time.shared))
        const isStep = Math.abs(byMs) > 1_050
        for (const reader of readers) assert.ok(Math.abs(reader.nowMs() - clocks.engineMs) < (isStep ? 20 : 1_020))
        if (isStep) assert.ok(Math.abs((time.offset.step?.byMs ?? NaN) - byMs) < 550)
        pass(2_100)
        for (const reader of readers) assert.ok(Math.abs(reader.nowMs() - clocks.engineMs) < 20)
      }
      pass(hourMs * 1.01)
      assert.equal(time.offset.step, undefined)
    }),
  )
})

it('learns nothing from an answer that a long freeze has delayed', () => {
  const { clocks, time, measure } = machineOf(hourMs, 0)
  measure(100_000, 1)
  assert.ok(Math.abs(time.nowMs() - clocks.engineMs) < 100)
})
