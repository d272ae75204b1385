/** The etcd engine passes the conformance suite, with etcd's default limits. Every other system has a revision offset. */
import { randomBytes } from 'node:crypto'
import { after, before, describe } from 'node:test'
import { systemFormat } from '../../src/engines/system-format.ts'
import { EtcdSystem } from '../engines/fixtures/etcd-system.ts'
import { type Etcd, slowWithEtcd, startEtcd } from '../engines/fixtures/etcd.ts'
import { engineConformance } from './engine.ts'
import { runStoreConformance } from './run-store.ts'

describe('on one node', slowWithEtcd, () => {
  let etcd: Etcd
  let systems = 0
  before(async () => (etcd = await startEtcd()))
  after(() => etcd.close())

  async function makeEngines(): Promise<EtcdSystem> {
    const system = new EtcdSystem(etcd)
    const record = { format: systemFormat, systemId: randomBytes(16).toString('hex'), revisionOffset: 1_000_000 }
    if (++systems % 2 === 0) await system.rawPut(system.layout.system, JSON.stringify(record))
    return system
  }

  engineConformance('etcd', makeEngines)
  runStoreConformance('etcd', makeEngines)
})
