/** Versions that share bytes: what they read, what they cost, and what is left of them after a collection. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough, notQuick } from '../../../test/support/effort.ts'
import { decodeFields } from '../../core/store/row-formats.ts'
import type { Layer, Span } from '../../core/contents/interface.ts'
import { partsAfter } from './access/handle-changes.ts'
import { Assembly } from './assembly.ts'
import { allWantedCopies, repair } from './copies/repair.ts'
import { folderModePrefix } from '../../core/naming/folder-modes.ts'
import { type FileStat, permissionsOf } from './interface.ts'
import { bytesIn, layersOf, planLayers } from './layering.ts'
import { decodeRecord, recordPrefix } from './rows.ts'
import { collectFully, listed, play } from './upkeep/fixtures/passes.ts'

const page = new Uint8Array(4_096).fill(7)

for (const [name, offsetOf] of Object.entries({
  appends: (_: number, sizeBytes: number) => sizeBytes,
  'scattered writes': (count: number, sizeBytes: number) => (count * 7_919 * page.length) % sizeBytes,
}))
  it(`many ${name} keep the layers few, and store each byte a few times`, async (test) => {
    const writes = isThorough ? 100_000 : 2_000
    let sizeBytes = (writes / 2) * page.length
    let layers = layersOf({ digest: 'first', sizeBytes })
    const spans = new Map<string, readonly Span[]>([['first', layers]])
    const spansOf = async ({ digest }: Layer) => spans.get(digest) ?? []
    let storedBytes = 0
    let layersMost = 0
    for (let count = 0; count < writes; count++) {
      const parts = partsAfter(sizeBytes, [{ kind: 'write', offset: offsetOf(count, sizeBytes), bytes: page }])
      const assembly = new Assembly(undefined, parts)
      const { shared, written } = await planLayers(assembly, layers, spansOf)
      const place = { start: written[0]?.start ?? 0, end: written.at(-1)?.end ?? 0, indexEntries: 0 }
      spans.set(`${shared.length}`, written)
      layers = [...shared, { digest: `${shared.length}`, sizeBytes: bytesIn(written), ...place }]
      sizeBytes = assembly.sizeBytes
      storedBytes += bytesIn(written)
      layersMost = Math.max(layersMost, layers.length)
      assert.ok(layers.reduce((sum, layer) => sum + layer.sizeBytes, 0) <= 2 * sizeBytes)
    }
    const times = storedBytes / (writes * page.length)
    test.diagnostic(`${layersMost} layers, ${times} times`)
    assert.ok(layersMost <= 26 && times < 9, `${layersMost} layers, ${times} times`)
  })

it('each layer is repaired, and outlives the version that wrote it', notQuick, () =>
  play(
    async (system, world) => {
      const { files, internals } = system
      await files.put('/f', 'a'.repeat(70_000), { copies: 1 })
      await using handle = await files.open('/f', { mode: 'write' })
      await handle.append('b')
      await files.setCopies('/f', 2)
      assert.equal((await collectFully(system)).deleted.files, 1)
      await internals.contents.upkeep()
      await repair(internals, allWantedCopies(internals.member))
      const contents = (await listed(allWantedCopies(internals.member))).flat()
      assert.deepEqual(new Set(contents.map(({ sizeBytes }) => sizeBytes)), new Set([70_000, 1]))
      for (const { digest } of contents) await internals.contents.files.remove(digest)
      assert.equal(await world.on('m2', (other) => other.files.text('/f', { offset: 69_998 })), 'aab')
    },
    { members: 2, hosts: 2, sites: 1 },
  ),
)

it('a record with layers has a format of its own', () =>
  play(async ({ files, internals }) => {
    const hole = new Assembly(undefined, [{ kind: 'zeros', sizeBytes: 2 ** 40 }])
    await files.withoutHashing().put('/f', hole, { mode: 0o700, lineage: 'a\0b' })
    const [entry] = (await internals.member.engine.list(recordPrefix)).entries
    assert.ok(entry)
    assert.throws(() => decodeFields(entry), { code: 'state-newer' })
    assert.partialDeepStrictEqual(decodeRecord(entry), {
      path: '/f',
      mode: 0o700,
      lineage: 'a\0b',
      layers: [{ sizeBytes: 1 }],
    })
  }))

it('the mode and the executable bit agree after a copy and an edit', () =>
  play(async ({ files }) => {
    for (const [mode, changes, expected] of [
      [0o600, {}, 0o600],
      [0o640, { isExecutable: true }, 0o750],
      [0o750, { isExecutable: false }, 0o640],
      [0o700, { mode: 0o644 }, 0o644],
      [0o755, { mode: 0 }, 0],
    ] as const) {
      await files.put('/f', 'text', { mode })
      await files.copy('/f', '/copy', changes)
      await (await files.edit('/f')).commit(changes)
      for (const path of ['/f', '/copy']) {
        const stat = (await files.stat(path)) as FileStat
        assert.deepEqual([permissionsOf(stat), stat.isExecutable === true], [expected, (expected & 0o100) !== 0])
      }
    }
  }))

it('the mode of a folder follows it, and is collected after it', () =>
  play(async (system) => {
    const { files } = system
    await files.mkdir('/top/a', { parents: true, mode: 0o700 })
    await files.put('/top/a/f', '')
    await assert.rejects(files.setFolderMode('/top/a/f', 0o700), { code: 'wrong-kind' })
    await files.move('/top/a', '/top/b')
    await collectFully(system)
    assert.equal((await listed(files.list('/top', { stat: true })))[0]?.mode, 0o700)
    await files.setFolderMode('/top/b', 0o750)
    await files.remove('/top', { recursive: true })
    await files.undelete('/top')
    assert.deepEqual([(await files.stat('/top')).mode, (await files.stat('/top/b')).mode], [undefined, 0o750])
    await files.remove('/top', { recursive: true })
    await collectFully(system)
    assert.deepEqual((await system.internals.member.engine.list(folderModePrefix)).entries, [])
  }))
