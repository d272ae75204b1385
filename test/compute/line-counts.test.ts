/** Generated outputs pass through every layer that drops lines, and the log must show or count each line once. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { linesBetween, withLinesBefore } from '../../src/base/counted-lines.ts'
import { AttemptLog } from '../../src/compute/detached/attempt-log.ts'
import { UnreportedLines } from '../../src/compute/node/detached/unreported-lines.ts'
import type { Clock } from '../../src/platform/clock.ts'
import type { LineItem } from '../../src/platform/run-output.ts'
import { OutputWriter } from '../../src/work/replay/output-writer.ts'
import { countedRow, type LineCounts } from '../../src/work/runs/state/line-counts.ts'
import { PendingOutput } from '../../src/work/runs/output/pending-output.ts'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

const filler = ' '.repeat(8_000)

/** A run's log with its owner, on a clock that the test moves. */
class Log {
  readonly lines: (LineItem & { readonly offset: number })[] = []
  nowMs = 0
  pending = new PendingOutput()
  #counts: LineCounts = {}
  readonly writer = new OutputWriter({
    clock: { now: () => this.nowMs, wallMs: () => this.nowMs, after: () => () => undefined } as unknown as Clock,
    secrecy: {},
    generation: 0,
    position: () => 'start',
    hasRunningSteps: () => false,
    send: (item) => this.pending.add(item),
  })

  follow(rank: number): AttemptLog {
    return new AttemptLog(`a${rank}`, `[${rank}] `, (level, text, count) =>
      this.writer.addLine(level, text, undefined, count),
    )
  }

  store(): void {
    this.writer.flush()
    for (const part of this.pending.parts()) {
      const { lines, counts } = countedRow(this.#counts, this.lines.length, part as LineItem[])
      this.#counts = counts
      for (const line of withLinesBefore(lines, this.lines.length + lines.length))
        this.lines.push({ ...line, offset: this.lines.length + 1 })
    }
    this.pending = new PendingOutput()
  }

  /** Checks the count as a person would, from the texts, for every place at which the log may be trimmed. */
  assertAccountsFor(printed: number): void {
    let count = 0
    for (const line of this.lines) {
      assert.equal(linesBetween(undefined, line, 0), count)
      count += countIn(line.text)
    }
    assert.equal(count, printed)
  }
}

function countIn(text: string): number {
  return text === 'remark' ? 0 : Number(/\[(\d+) lines were left out/.exec(text.slice(0, 50))?.[1] ?? 1)
}

it('each line of each rank is shown in its place or counted there, whatever is lost on the way', async () => {
  const round = fc.record({
    counts: fc.array(fc.constantFrom(0, 1, 3, 9, 150), { minLength: 3, maxLength: 3 }),
    event: fc.constantFrom('commit', 'second', 'lost poll', 'new step', 'dead owner'),
  })
  const property = fc.property(fc.array(round, { minLength: 4, maxLength: 10 }), (rounds) => {
    const log = new Log()
    const ranks = [0, 1, 2].map((rank) => ({ rank, printed: 0, lines: new UnreportedLines(), copy: log.follow(rank) }))
    for (const { counts, event } of rounds) {
      log.writer.addLine('info', 'remark', undefined, { weight: 0 })
      if (event === 'second') log.nowMs += 1_000
      if (event === 'dead owner') log.pending = new PendingOutput()
      for (const each of ranks) {
        if (event === 'new step' || event === 'dead owner') each.copy = log.follow(each.rank)
        each.lines.add(
          'log',
          Array.from({ length: counts[each.rank] ?? 0 }, () => `${++each.printed}${filler}`),
        )
        const report = each.lines.report(each.copy.after)
        if (event !== 'lost poll') each.copy.add({ ...report, outcome: undefined })
      }
      if (event === 'commit') log.store()
    }
    for (const { copy, lines } of ranks) {
      copy.add({ ...lines.report(copy.after), outcome: undefined })
      copy.add({ lines: [], outcome: { kind: 'interrupted', reason: 'Lost.' } })
    }
    log.store()
    log.assertAccountsFor(ranks.reduce((sum, { printed }) => sum + printed, 0))
    for (const { rank } of ranks) {
      let number = 0
      for (const { text, level } of log.lines.filter((line) => line.text.startsWith(`[${rank}]`))) {
        number += countIn(text)
        if (level === 'log') assert.equal(text.trim(), `[${rank}] ${number}`)
      }
    }
  })
  await fc.assert(property, { numRuns: isThorough ? 500 : 20 })
})

it('a lost report is sent again', () => {
  const lines = new UnreportedLines()
  lines.add('error', ['Traceback'])
  assert.deepEqual(
    [0, 0, 1].map((after) => lines.report(after).lines.length),
    [1, 1, 0],
  )
})

it('a long outage drops notices and numbered lines, but not their counts', () => {
  const log = new Log()
  log.follow(0).add({ lines: [{ level: 'log', text: '7' }], numbers: { end: 7, printed: 7 }, outcome: undefined })
  for (; log.nowMs < 10_000; log.nowMs += 10) log.writer.print('log', filler, undefined)
  log.store()
  assert.match(log.lines[0]?.text ?? '', /the engine did not answer/)
  log.assertAccountsFor(1_007)
})
