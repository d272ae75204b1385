/** A lane beside a model of the index, with a watch that lags behind its pages. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough, notQuick } from '../../../../test/support/effort.ts'
import { fc } from '../../../../test/support/seeded-properties.ts'
import type { Listing } from '../../../platform/engine.ts'
import { jobKeyOf } from '../runs/state/queue-rows.ts'
import { groupsMax, Lane, type ReadyRun } from './lane.ts'
import { parseReadyKey } from './rows.ts'

function keyOf(group: string, order: number, sinceMs = 1, module = 'work', key = `job-${order}`): string {
  const job = { queue: 'q', group, priority: 1, order } as const
  return jobKeyOf(key, { module, job, state: { kind: 'ready', sinceMs } }) as string
}

/** An index that is computed, so that it can have a million rows. Each group has lost its first `taken` jobs. */
class LargeIndex {
  rowsRead = 0
  readonly taken: number[]
  readonly #jobsPerGroup: number

  constructor(groups: number, jobsPerGroup: number) {
    this.taken = Array.from({ length: groups }, () => 0)
    this.#jobsPerGroup = jobsPerGroup
  }

  *keysAfter(after: string): Generator<string> {
    const [, first = '0', order = '-1'] = /"g(\d+)"(?:.*job-(\d+))?/.exec(after) ?? []
    for (let group = Number(first) + Number(after.endsWith('"0')); group < this.taken.length; group++) {
      const start = Math.max(this.taken[group] ?? 0, group === Number(first) ? Number(order) + 1 : 0)
      for (let job = start; job < this.#jobsPerGroup; job++) {
        this.rowsRead++
        yield keyOf(`g${String(group).padStart(6, '0')}`, job)
      }
    }
  }

  take(lane: Lane): void {
    const run = nextOf(lane, (after) => this.keysAfter(after)) ?? assert.fail('The lane has lost its runs.')
    const group = Number(run.group.slice(2, -1))
    assert.equal(run.key, `job-${this.taken[group]}`)
    this.taken[group] = (this.taken[group] ?? 0) + 1
    lane.remove(run.indexKey)
  }
}

function nextOf(lane: Lane, keysAfter: (after: string) => Iterable<string>): ReadyRun | undefined {
  for (;;) {
    const [next] = lane.inOrder(() => true)
    if (next === undefined || !('onPage' in next)) return next
    const keys: string[] = []
    for (const key of keysAfter(next.after)) if (!key.startsWith(next.prefix) || keys.push(key) > next.entriesMax) break
    const entries = keys.slice(0, next.entriesMax).map((key) => ({ key }))
    next.onPage({ entries, more: keys.length > entries.length } as unknown as Listing, 0)
  }
}

it('reads the parts of any index key back', () => {
  const text = fc.string({ unit: fc.constantFrom('a', '/', '"', '\\', '.', '😀') })
  fc.assert(
    fc.property(text, text, text, fc.nat(), (module, group, key, order) => {
      const parts = { module, group: JSON.stringify(group), key, priority: 1, number: order }
      assert.partialDeepStrictEqual(parseReadyKey(keyOf(group, order, 1, module, key)), parts)
    }),
  )
})

it('gives each run once, and those of a group in order, however late the watch is', () => {
  const action = fc.tuple(fc.constantFrom('add', 'add', 'lose', 'read', 'watch', 'forget'), fc.nat(3), fc.nat(150))
  fc.assert(
    fc.property(fc.array(action, { maxLength: 12 }), (actions) => {
      const lane = new Lane(parseReadyKey(keyOf('', 0)), 'unread')
      const unwatched: (() => unknown)[] = []
      let rows: string[] = []
      let order = 0
      const next = () => nextOf(lane, (after) => rows.filter((key) => key > after))
      for (const [kind, group, count] of actions) {
        if (kind === 'read') next()
        else if (kind === 'forget') lane.invalidate(`"${group}"`)
        else if (kind === 'watch') for (const apply of unwatched.splice(0, count)) apply()
        else if (kind === 'lose') for (const key of rows.splice(group, count)) unwatched.push(() => lane.remove(key))
        else {
          const keys = Array.from({ length: count }, () => keyOf(String(group), order++, count))
          rows = [...rows, ...keys].sort()
          for (const key of keys) unwatched.push(() => lane.add(parseReadyKey(key), 0))
        }
      }
      for (const apply of unwatched) apply()
      for (let run = next(); run !== undefined; run = next()) {
        const { groupPrefix, indexKey } = run
        const first = rows.findIndex((key) => key.startsWith(groupPrefix))
        assert.deepEqual(rows.splice(first, 1), [indexKey])
        lane.remove(indexKey)
      }
      assert.deepEqual([rows, lane.isEmpty], [[], true])
    }),
    { numRuns: isThorough ? 100 : 30 },
  )
})

for (const [groups, jobsPerGroup, rowsMax] of [
  [1, 2_000, 2],
  [1, 1_000_000, 2],
  [10_000, 1, 2],
  [10_000, 100, 70],
] as const)
  it(`reads at most ${rowsMax} rows for a claim among ${groups} groups of ${jobsPerGroup}, which take turns`, () => {
    const index = new LargeIndex(groups, jobsPerGroup)
    const lane = new Lane(parseReadyKey(keyOf('', 0)), 'unread')
    for (let claims = 0; claims < 1_000; claims++) index.take(lane)
    assert.ok(index.rowsRead <= 1_000 * rowsMax, String(index.rowsRead))
    assert.ok(Math.max(...index.taken) - Math.min(...index.taken) <= 1)
  })

it('finds every run of more groups than it can remember', notQuick, () => {
  const index = new LargeIndex(groupsMax + 200, 2)
  const lane = new Lane(parseReadyKey(keyOf('', 0)), 'unread')
  for (let claims = 0; claims < 2 * index.taken.length; claims++) index.take(lane)
  assert.deepEqual(new Set(index.taken), new Set([2]))
})
