/** A site whose members talk over real sockets of this machine, and that cleans up after itself. */
import { rm } from 'node:fs/promises'
import type { TestContext } from 'node:test'
import { openHostNetwork } from '../../../src/core/node/hosts/host-network.ts'
import { UnixTcpNetwork } from '../../../src/core/node/platform/unix-tcp-network.ts'
import { temporaryFolder } from '../../support/temporary-folder.ts'
import { Site } from './link-member.ts'
import { testHost } from './test-hosts.ts'

export const transports = ['unix', 'tcp', 'tls'] as const
export type Transport = (typeof transports)[number]

export async function realSite(context: TestContext, transport: Transport): Promise<Site> {
  const folder = temporaryFolder().path
  const site = new Site(new UnixTcpNetwork(transport === 'tcp' ? { kind: 'tcp' } : { kind: 'unix', folder }))
  if (transport === 'tls') site.defaultsOf = (name) => openHostNetwork(testHost({ name }), site.network)
  context.after(async () => {
    await site.close()
    await rm(folder, { recursive: true, force: true })
  })
  return site
}
