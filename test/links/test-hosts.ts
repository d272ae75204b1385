/** Hosts of one system that all live on the loopback interface. */
import {
  createAuthority,
  type Credentials,
  issueIntermediate,
  type Subject,
} from '../../src/node/hosts/certificates.ts'
import type { NetworkHost } from '../../src/node/hosts/host-network.ts'

export const authority = createAuthority({ name: 'system-under-test' })

export function testHost(subject: Subject, issuer: Credentials = authority): NetworkHost {
  const { name } = subject
  return { id: name, name, address: '127.0.0.1', authority: issuer.certificate, ...issueIntermediate(issuer, subject) }
}
