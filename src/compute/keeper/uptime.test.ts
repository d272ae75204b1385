/** The record of outages as plain state. `src/admin/report/read-report.test.ts` has it with a keeper. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '../../base/codec/codec.ts'
import { failingSinceMs, recorded, resumed, spansMax, type Standing, type UptimeRecord, uptimeSince } from './uptime.ts'

const up: Standing = { life: 'a', ready: 1, wanted: 1, failures: 0, copiesMade: 1 }
const down: Standing = { ...up, ready: 0 }
const first = recorded(undefined, up, 0) ?? assert.fail()

test('a week of flapping leaves a small record with exact sums', () => {
  const [everyMs, count] = [600_000, 1_000]
  let record: UptimeRecord | undefined = first
  for (let failures = 1; failures <= count; failures++) {
    record = recorded(record, { ...down, failures }, failures * everyMs - 2_000)
    record = recorded(record, { ...up, failures }, failures * everyMs)
  }
  assert.ok(record?.spans.length === spansMax && encode(record).length < 4_000)
  const nowMs = count * everyMs
  assert.partialDeepStrictEqual(uptimeSince(record, 0, nowMs), {
    downMs: count * 2_000,
    outages: count,
    copyFailures: count,
  })
  const { outages } = uptimeSince(record, nowMs - 100 * everyMs, nowMs)
  assert.ok(Math.abs(outages - 100) <= 1, `${outages}`)
})

test('a new keeper dates an outage by what it saw, or else by the last sign of the one before', () => {
  const downMsOf = (now: Standing, changedMs?: number): number =>
    uptimeSince(resumed(first, now, { watchedMs: 50, changedMs, nowMs: 100 }) ?? assert.fail(), 0, 100).downMs
  assert.deepEqual([downMsOf(down, 57), downMsOf(down), downMsOf(up)], [43, 50, 0])
})

test('the time under a keeper that has recorded nothing is unobserved, if it has changed the copies', () => {
  const record = resumed(first, { ...up, copiesMade: 3 }, { watchedMs: 50, nowMs: 80 }) ?? assert.fail()
  assert.partialDeepStrictEqual(uptimeSince(record, 0, 100), { upMs: 70, downMs: 0, unobservedMs: 30, outages: 0 })
})

test('a record begins with the first ready copy or failure of each declaration', () => {
  assert.equal(recorded(first, { ...down, life: 'b' }, 10), undefined)
  const failed = recorded(first, { ...down, life: 'b', failures: 1 }, 10) ?? assert.fail()
  assert.partialDeepStrictEqual(uptimeSince(failed, 0, 100), { upMs: 0, downMs: 90, outages: 1, copyFailures: 1 })
})

test('a series of failures begins with the first one after a calm time', () => {
  let record = first
  assert.equal(failingSinceMs(record, 100), undefined)
  for (const [index, atMs] of [10, 500, 550, 640].entries()) {
    record = recorded(record, { ...down, failures: index + 1 }, atMs) ?? assert.fail()
    record = recorded(record, { ...up, failures: index + 1 }, atMs + 5) ?? assert.fail()
  }
  assert.deepEqual([failingSinceMs(record, 100), failingSinceMs(record, 1_000)], [500, 10])
})

test('a clock that is set back makes no time negative', () => {
  const record = recorded(recorded(first, down, 100), up, 40) ?? assert.fail()
  assert.partialDeepStrictEqual(uptimeSince(record, 0, 60), { upMs: 100, downMs: 0, outages: 1 })
})
