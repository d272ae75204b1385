/** Hosts of one system that all live on the loopback interface. */
import { mkdirSync } from 'node:fs'
import type { EtcdAccess } from '../../../src/engines/etcd/etcd-address.ts'
import { openEtcdEngine } from '../../../src/engines/etcd/etcd-engine.ts'
import {
  createAuthority,
  type Credentials,
  issueIntermediate,
  type Subject,
} from '../../../src/core/node/hosts/certificates.ts'
import { hostFormat, writeHostFile } from '../../../src/core/node/hosts/host-file.ts'
import type { NetworkHost } from '../../../src/core/node/hosts/host-network.ts'
import { stateFolderOf } from '../../../src/core/node/local/state-folder.ts'

export const authority = createAuthority({ name: 'system-under-test' })

export function testHost(subject: Subject, issuer: Credentials = authority): NetworkHost {
  const { name } = subject
  return { id: name, name, address: '127.0.0.1', authority: issuer.certificate, ...issueIntermediate(issuer, subject) }
}

/** Makes `join({ home })` join as a member of the host. It has no agent, and no user in etcd. */
export async function setUpHost(home: string, name: string, access: EtcdAccess): Promise<void> {
  const folder = stateFolderOf({ home })
  mkdirSync(folder, { recursive: true })
  await using engine = await openEtcdEngine({ ...access, folder })
  writeHostFile(folder, { ...testHost({ name }), format: hostFormat, systemId: engine.systemId, engine: access })
}
