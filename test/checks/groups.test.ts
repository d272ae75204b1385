/** Groups and shards lose no file, and are even. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { Effort } from '../../scripts/kept-results.ts'
import { testFiles } from '../../scripts/source-files.ts'
import { groupsOf, needsWholeMachine, pathsOfShard, secondsAt } from '../../scripts/test-groups.ts'
import { root } from '../../scripts/tools.ts'
import { fc } from '../support/seeded-properties.ts'

const folders = fc.constantFrom('src/kernel', 'test/cli', 'test/core/members', 'test/package')
const tables = fc
  .array(fc.tuple(folders, fc.nat(200)), { maxLength: 60, size: 'max' })
  .map((rows) => Object.fromEntries(rows.map(([folder, seconds], index) => [`${folder}/f${index}.test.ts`, seconds])))

const sumOf = (paths: readonly string[], secondsOf: (path: string) => number) =>
  paths.reduce((sum, path) => sum + secondsOf(path), 0)

it('each file is in one shard, whatever their order, and shards differ by at most the longest file', async () => {
  await fc.assert(
    fc.property(tables, fc.integer({ min: 1, max: 9 }), (slow, count) => {
      const paths = Object.keys(slow)
      const secondsOf = secondsAt('slow', { slow })
      const shards = Array.from({ length: count }, (_, at) =>
        pathsOfShard(at % 2 === 0 ? paths : paths.toReversed(), { index: at + 1, count }, secondsOf),
      )
      assert.deepEqual(shards.flat().toSorted(), paths.toSorted())
      const sums = shards.map((shard) => sumOf(shard, secondsOf))
      assert.ok(Math.max(...sums) - Math.min(...sums) <= Math.max(0, ...paths.map(secondsOf)))
    }),
  )
})

it('each file is in one group, a long one is alone, and the longest group starts first', async () => {
  await fc.assert(
    fc.property(tables, (slow) => {
      const paths = Object.keys(slow)
      const secondsOf = secondsAt('thorough', { slow })
      const groups = groupsOf(paths, secondsOf).map((group) => group.paths)
      assert.deepEqual(groups.flat().toSorted(), paths.toSorted())
      assert.ok(groups.every((group) => group.length === 1 || group.every((path) => secondsOf(path) < 10)))
      const sums = groups.map((group) => sumOf(group, secondsOf))
      assert.deepEqual(
        sums,
        sums.toSorted((left, right) => right - left),
      )
    }),
  )
})

it('only the campaigns have the machine to themselves, and only if they run', () => {
  const paths = testFiles(root)
  const loneAt = (effort: Effort) =>
    groupsOf(paths, secondsAt(effort))
      .filter((group) => needsWholeMachine(group, effort))
      .flatMap((group) => group.paths)
  const campaigns = paths.filter((path) => path.startsWith('test/campaign/'))
  assert.ok(campaigns.length > 0)
  for (const effort of ['slow', 'thorough'] as const) assert.deepEqual(loneAt(effort).toSorted(), campaigns.toSorted())
  assert.deepEqual(loneAt('plain'), [])
})
