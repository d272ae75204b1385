/** The seeded jobs, and the check that a contender has run them. Nothing is timed here. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { checkExecutions, drawJobs, type Execution, FUNCTIONS, idealMs } from './job.ts'

describe('the jobs of a working day', () => {
  it('follow from their seed, and use every function and option', () => {
    const jobs = drawJobs('a', 100, [20, 300])
    assert.deepEqual(drawJobs('a', 100, [20, 300]), jobs)
    assert.deepEqual(new Set(jobs.map(({ name }) => name)), new Set(FUNCTIONS))
    assert.equal(new Set(jobs.map(({ payload }) => payload.text)).size, jobs.length)
    for (const option of ['tag', 'priority', 'group', 'delayMs'] as const)
      assert.equal(new Set(jobs.map((job) => job[option] === undefined)).size, 2, option)
  })

  it('ideally end with the slot that is busy longest', () => {
    assert.equal(idealMs(drawJobs('a', 5, [10, 10]), 2), 30)
  })

  it('fail their check if one is lost, repeated or foreign', () => {
    const jobs = drawJobs('a', 2, [1, 1])
    const ran = (...keys: string[]): Execution[] => keys.map((key) => ({ key, beganAtMs: 0 }))
    checkExecutions(jobs, ran('a-1', 'a-0'))
    assert.throws(() => checkExecutions(jobs, ran('a-0')), /a-1 has 0 executions/)
    assert.throws(() => checkExecutions(jobs, ran('a-0', 'a-0')), /a-0 has 2 executions/)
    assert.throws(() => checkExecutions(jobs, ran('a-0', 'a-1', 'b-0')), /b-0 ran/)
  })
})
