/**
 * A row of short lives does what one long life would. A generated week of workflows, staged starts and controls is played
 * twice: with a permanent worker, and with a `workOff` in a new process every five minutes. Each generated workflow is
 * also judged by the reference interpreter.
 *
 * `npm test -- --thorough test/week` plays all seven days, and `PROPERTY_SEED=7` other ones.
 */
import assert from 'node:assert/strict'
import process from 'node:process'
import { before, describe, it } from 'node:test'
import { isThorough, slow } from '../support/effort.ts'
import { calendarOf } from './calendar.ts'
import { type Played, playWeek } from './week.ts'

const hours = isThorough ? 7 * 24 : 4
const calendar = await calendarOf(Number(process.env['PROPERTY_SEED'] ?? 1), hours)

/** A killed worker repeats an effect. */
const once = <Item>(items: Iterable<Item>): Item[] => [...new Set(items)]

describe(`${hours} hours with workers on demand`, slow, () => {
  let long: Played
  let short: Played
  before(async () => {
    long = await playWeek(calendar, 'long')
    short = await playWeek(calendar, 'short')
  })

  it('end every run as a permanent worker does, with the same effects', (test) => {
    const { direct, transaction, sql } = short.starts
    test.diagnostic(
      `${direct} direct starts, ${transaction} in transactions, ${sql} from SQL; ${short.effects.life} lives`,
    )
    assert.deepEqual(short.states, long.states)
    assert.deepEqual(once(short.effects.lines).toSorted(), once(long.effects.lines).toSorted())
  })

  it('execute the jobs of each group in the order of their commits', () => {
    const edits = calendar.entries.flatMap(({ happening }) => (happening.kind === 'edits' ? happening.edits : []))
    for (const [article, own] of Map.groupBy(edits, (edit) => edit.article))
      for (const { effects } of [long, short])
        assert.deepEqual(
          once(effects.indexed.get(article) ?? []),
          own.map(({ version }) => version),
        )
  })

  it('stop the runs that never fit into a call', () => {
    assert.deepEqual(once(short.badStates.values()), ['stopped'])
    const kills = calendar.entries.filter(({ happening }) => happening.kind === 'kill -9').length
    assert.ok(short.effects.begun.endless <= (4 + Math.min(kills, 2)) * short.badStates.size)
  })

  it('try a run that waits for other code at most once an hour', () => {
    assert.ok(short.effects.begun.diverging <= 5 * (hours + 6), `${short.effects.begun.diverging} executions`)
  })

  it('leave no more in the store than a permanent worker, and nothing of a removed run', (test) => {
    const [ofLong, ofShort] = [long.sizes[0], short.sizes[0]]
    assert.ok(ofLong !== undefined && ofShort !== undefined)
    test.diagnostic(`${ofShort.sizeBytes} bytes are left, and ${ofLong.sizeBytes} by a permanent worker`)
    assert.deepEqual([ofLong.hasPlantedText, ofShort.hasPlantedText], [false, false])
    // The last report may expire between two calls, and each duty keeps a row that says when it is due.
    const larger = Object.entries(ofShort.counts).filter(([folder, count]) => count > (ofLong.counts[folder] ?? 0) + 8)
    assert.deepEqual(larger, [])
    assert.ok(ofShort.sizeBytes <= ofLong.sizeBytes + 4_096)
  })

  it('add nothing to the store by idle calls', () => {
    assert.deepEqual(short.sizes[1]?.counts, short.sizes[0]?.counts)
  })
})
