/** Hosts whose timers are late still agree on the gang that runs. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { HandClock } from '../../kernel/fixtures/hand-clock.ts'
import { encodeRow } from '../../core/store/row-formats.ts'
import { heldPrefix } from './reservations.ts'
import { TimeSlices } from './time-slices.ts'

const hosts = ['a', 'b', 'c']
const sliceMs = 250

it('each host runs the gang of the present slice as soon as its timer fires, however late that is', async () => {
  const delays = fc.array(fc.nat(4 * sliceMs), { minLength: 6, maxLength: 12 })
  const property = fc.property(fc.integer({ min: 2, max: 4 }), delays, async (count, lateMs) => {
    const rows = [...Array(count).keys()]
    const entries = rows.map((row) => {
      const shares = hosts.map((host) => ({ host, hostCores: 1, attempt: `${host}${row}` }))
      return { key: heldPrefix + row, value: encodeRow({ row, needs: { cores: 1 }, shares, run: { key: 'run' } }) }
    })
    const engine = { list: () => Promise.resolve({ entries }), runs: { read: () => new Promise(() => undefined) } }
    const time = new HandClock()
    let timers = 0
    let checks = 0
    for (const host of hosts) {
      const running = new Set(rows)
      const after = (delayMs: number, run: () => void) =>
        time.after(delayMs + (lateMs[timers++ % lateMs.length] ?? 0), () => {
          run()
          assert.deepEqual([...running], [Math.floor(time.wallMs() / sliceMs) % count], host)
          checks++
        })
      const slices = new TimeSlices({ engine, clock: { wallMs: () => time.wallMs(), after } } as never)
      for (const row of rows) {
        const suspend = () => Promise.resolve(running.delete(row))
        slices.add(`${host}${row}`, { suspend, resume: () => Promise.resolve(running.add(row)) } as never)
      }
    }
    await time.advance(12 * sliceMs)
    assert.ok(checks >= 2 * hosts.length)
  })
  await fc.assert(property, { numRuns: 20 })
})
