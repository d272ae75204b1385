/** Which signals are a second request to stop. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { StopRequests } from './stop-requests.ts'

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

for (const first of signals)
  it(`after ${first}, a signal counts only when the copies have passed, and SIGTERM never`, async (test) => {
    test.mock.timers.enable({ apis: ['setTimeout'] })
    const requests = new StopRequests()
    const countEach = () => signals.map((signal) => requests.count(signal))
    assert.equal(requests.count(first), 'first')
    test.mock.timers.tick(5_000)
    assert.deepEqual(countEach(), ['copy', 'copy', 'copy'], 'the thread was busy all that time')
    await new Promise(setImmediate)
    assert.deepEqual(countEach(), ['second', 'copy', 'second'])
  })
