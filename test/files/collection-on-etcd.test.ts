/** Collection, `undelete` and the largest transaction over files, on a real etcd. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { join } from '../../src/cardumen.ts'
import { collect, setGraceMs } from '../../src/files/storage/client.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { until } from '../support/until.ts'

test('etcd takes 32 replacements in 32 folders, and passes delete only the old versions', slowWithEtcd, async () => {
  await using machines = new Machines()
  await using system = await join({ home: (await machines.init()).home })
  const {
    files,
    internals: { member },
  } = system
  // With the audit, each of these transactions has 128 operations.
  const paths = Array.from({ length: 32 }, (_, index) => `/${index}/file`)
  for (const path of paths) await files.put(path, 'first', { parents: true })
  for (const text of ['second', 'third'])
    await files.transaction((all) => Promise.all(paths.map((path) => all.put(path, text))))
  await files.undelete('/7/file', { as: 'back' })

  await setGraceMs(member.engine, 1_000)
  const isCollected = async (): Promise<boolean> => {
    await collect(system.internals)
    return (await member.engine.list('file/')).entries.length <= 33
  }
  await until(isCollected, 'the old versions are deleted', 60_000)
  const texts = await Promise.all(['/7/back', ...paths].map((path) => files.text(path)))
  assert.deepEqual(texts, ['second', ...paths.map(() => 'third')])
  assert.deepEqual(await Array.fromAsync(files.deleted()), [])
})
