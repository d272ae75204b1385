/** The sampler on etcd. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { join } from '../../../../src/cardumen.ts'
import { joinAsCommand, joinAsDaemon } from '../../../../src/system/node/join.ts'
import { readSeries } from '../../../../src/core/members/metrics/sample-history.ts'
import { readMarks } from '../../../../src/core/members/metrics/history-annotations.ts'
import { offerSampling } from '../../../../src/system/sampling.ts'
import { Sandbox } from '../../../cli/fixtures/sandbox.ts'
import { slowWithEtcd, startEtcd } from '../../../engines/fixtures/etcd.ts'
import { until } from '../../../support/until.ts'

test('on etcd, samples are stored, and a lost lease is told from a leave', slowWithEtcd, async () => {
  await using etcd = await startEtcd()
  await using sandbox = new Sandbox()
  const options = { home: sandbox.home, engine: etcd.access('shop').address, leaseTtlMs: 60_000 }
  await using sampler = await joinAsCommand('test', options)
  await using leaver = await joinAsDaemon({ ...options, name: 'leaver' })
  await using victim = await join({ ...options, name: 'victim' })
  // A caller would leave sampling to the daemon, and its end would get no mark.
  for (const each of [sampler, victim]) await each.offerDirectory()
  const { engine } = sampler.internals.member
  void offerSampling(sampler.internals.member)
  for (const name of ['leaver', 'victim'])
    await until(async () => (await readSeries(engine, Date.now(), 900_000, name)).points.length > 0, name)
  await leaver.close({ timeoutMs: 60_000 })
  await victim.internals.member.engine.close()
  await until(async () => (await readMarks(engine)).length === 2, 'both have a mark')
  const marks = (await readMarks(engine)).map(({ member, kind }) => `${member} ${kind}`)
  assert.deepEqual(marks.toSorted(), ['leaver left', 'victim died'])
})
