/** This machine as a host, as far as daemons and commands need to know it, whichever engine it has. */
import type { HostLocation } from '../../../core/node/hosts/host-file.ts'
import { isPostgresFolder } from '../../../core/node/local/state-folder.ts'

export type LocalHost = Pick<HostLocation, 'name' | 'ports'> & {
  /** Only a host that is enrolled in etcd has an agent. */
  readonly hasAgent: boolean
}

/** @throws CardumenError `system-absent` unless the folder is that of a host; `name-invalid`, `option-invalid`. */
export async function localHostOf(folder: string): Promise<LocalHost> {
  const hasAgent = !isPostgresFolder(folder)
  const { name, ports } = hasAgent
    ? (await import('../../../core/node/hosts/host-file.ts')).enrolledHost(folder)
    : (await import('../../../core/node/hosts/host-identity.ts')).hostIdentityOf(folder)
  return { name, ports, hasAgent }
}
