/** Which errors count as the same. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { RunSummary } from '../../work/run-types.ts'
import { failureGroupsOf, patternOf } from './failure-groups.ts'

function failed(failure: string, endedAtMs = 0): RunSummary {
  return { key: 'ana', module: '', functionName: 'ship', state: 'failed', startedAtMs: 0, endedAtMs, failure }
}

it('a pattern leaves out numbers, ids, addresses and the key of the run', () => {
  for (const [failure, pattern] of Object.entries({
    'order-42 costs 12.50, not 7.': '… costs …, not ….',
    'no user 3f2b8c1e-77aa-4e1b-9c3d-0a1b2c3d4e5f or deadbeef': 'no user … or …',
    'connect ECONNREFUSED 127.0.0.1:5432': 'connect ECONNREFUSED …',
    'bo@example.com has bounced for ana': '… has bounced for …',
    'at step "pack.17": the carrier is closed': 'at step "pack.…": the carrier is closed',
    'Request 17 failed with status code 503': 'Request … failed with status code 503',
    'HTTP 402 for order 402': 'HTTP 402 for order …',
    'at step "ask": 429 slow down': 'at step "ask": 429 slow down',
    'GET /7 502 Bad Gateway': 'GET /… 502 Bad Gateway',
    'row 12 is refused (code 23505)': 'row … is refused (code 23505)',
    'no zip code 90210 after 500 ms': 'no zip code … after … ms',
    '': '…',
  }))
    assert.equal(patternOf(failed(failure)), pattern)
})

it('groups come largest first, with their times and the step of the latest run', () => {
  const runs = [
    failed('closed', 9),
    failed('at step "pay" (number 2): card 7', 5),
    failed('at step "pay" (number 3): card 8', 2),
  ]
  assert.partialDeepStrictEqual(failureGroupsOf(runs), [
    { count: 2, firstAtMs: 2, lastAtMs: 5, functionNames: ['ship'], step: { name: 'pay', occurrence: 2 } },
    { pattern: 'closed', count: 1, step: undefined },
  ])
})
