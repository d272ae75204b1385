/** Opens etcd for a state folder: as the user of its host, or without a user where `join` is given only an address. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Signal } from '../../../base/signal.ts'
import { openEtcdEngine } from '../../../engines/etcd/etcd-engine.ts'
import type { Engine } from '../../../platform/engine.ts'
import { enrolledHost, type HostFile } from './host-file.ts'
import { type HostReport, hostReports, hostRows } from './host-rows.ts'

/** Never creates a system, and refuses any but the host's own. */
export function openHostEngine(folder: string, host: HostFile, signal?: Signal): Promise<Engine> {
  return openEtcdEngine({ ...host.engine, systemId: host.systemId, folder, signal })
}

/** For the rows of hosts, which are the same before the system is converted. */
export function openHostRows(folder: string, host: HostFile): Promise<Engine> {
  return openEtcdEngine({ ...host.engine, systemId: host.systemId, folder, acceptsEarlier: true })
}

export async function listHosts(folder: string): Promise<HostReport[]> {
  await using engine = await openHostRows(folder, enrolledHost(folder))
  return await hostReports(engine)
}

/** @throws CardumenError `engine-refused` if the system has hosts, whose members could not reach this one. */
export async function openUnenrolledEngine(
  folder: string,
  address: string,
  signal?: Signal,
  creates?: boolean,
): Promise<Engine> {
  const engine = await openEtcdEngine({ address, folder, signal, creates })
  try {
    if ((await hostRows.list(engine)).length === 0) return engine
    throw new CardumenError('engine-refused', `The system at ${address} has hosts, and ${folder} is not one of them.`, {
      hint: 'Enrol this host with "cardumen join TOKEN".',
    })
  } catch (error) {
    await engine.close()
    throw error
  }
}
