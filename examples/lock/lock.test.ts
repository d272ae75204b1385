/** The simulator finds the planted bug, and the one that remains after the first fix; the fixed lock holds. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { isCardumenError } from 'cardumen'
import { simulate } from 'cardumen/simulate'
import { temporaryFolder } from '../../test/support/temporary-folder.ts'
import { takeNumbers, lockOptions } from './lock-scenario.ts'
import type { Store } from './servers.ts'
import { isThorough, slow } from '../../test/support/effort.ts'

const folder = temporaryFolder().path
const seedCount = isThorough ? 60 : 12

async function messageOf(store: Store, seeds: number, shrink = true): Promise<string> {
  const traceFile = join(folder, `${store}.trace.jsonl`)
  const run = simulate({ ...lockOptions(store), seeds, faults: 'swarm', shrink, traceFile }, takeNumbers)
  return run.then(
    () => 'nothing was found',
    (error: unknown) => (isCardumenError(error, 'simulation-failed') ? error.message : Promise.reject(error)),
  )
}

describe('the lock', () => {
  it('gives out a number twice if a holder is paused past its lease and the store trusts it', slow, async (test) => {
    const message = await messageOf('trusting', 100)
    assert.match(message, /"unique-numbers"/)
    test.diagnostic(message)
  })

  it(
    'still does so if only writes are guarded: an old holder writes between a read and its write',
    slow,
    async (test) => {
      const message = await messageOf('guards-writes', 1_000, false)
      assert.match(message, /"unique-numbers"/)
      test.diagnostic(message)
    },
  )

  it(`holds for ${seedCount} seeds if the store refuses every stale token`, slow, async () => {
    const { seeds, checked, faults } = await simulate(
      { ...lockOptions('guards-all'), seeds: seedCount, faults: 'swarm' },
      takeNumbers,
    )
    assert.equal(seeds, seedCount)
    assert.ok((faults.pause ?? 0) > seedCount / 4)
    assert.ok(checked > 50 * seedCount)
  })
})
