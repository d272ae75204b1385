/** Gives the kernel its platform on Node: sockets, the host's certificate, the clock and crypto. */
import { hostname } from 'node:os'
import { AsyncScope } from '../../../os/async-scope.ts'
import { isConfined } from '../../../core/node/local/bundle-variables.ts'
import { registeredTracer } from '../../../core/node/telemetry/registered-tracer.ts'
import { Member, type MemberOptions, type MemberPlatform } from '../../../kernel/member.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Network } from '../../../platform/network.ts'
import { seededRandom } from '../../../base/random.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { hostCrypto } from '../../../core/node/platform/host-crypto.ts'
import type { HostFile } from '../../../core/node/hosts/host-file.ts'
import type { NetworkHost } from '../../../core/node/hosts/host-network.ts'
import { openSocketFolder } from '../../../os/socket-folder.ts'
import { ContainerNetwork, ownContainer } from '../../../core/node/platform/container-network.ts'
import { UnixTcpNetwork } from '../../../core/node/platform/unix-tcp-network.ts'
import { withSystemTime } from '../../../platform/system-time.ts'
import { personName } from '../../../os/user-name.ts'
import type { JoinOptions } from './join-options.ts'

const hostCallScope = new AsyncScope<object>()

/** Where a process joins. This stays the same when it joins again as a new member. */
interface MemberLocation {
  readonly folder: string
  /** Set with PostgreSQL. */
  readonly url: string | undefined
  readonly enrolment: HostFile | undefined
  readonly network: JoinOptions['network']
}

export async function platformOf(
  engine: Engine,
  { folder, url, enrolment, network: kind }: MemberLocation,
): Promise<{ readonly platform: MemberPlatform; readonly host: NetworkHost | undefined }> {
  const host: NetworkHost | undefined =
    url === undefined
      ? enrolment && { ...enrolment, stateFolder: folder }
      : await (await import('../../../core/node/hosts/postgres-host.ts')).postgresHost(engine, url, folder)
  const network = await localNetwork(folder, kind ?? (url === undefined ? 'unix' : 'tcp'))
  const container = engine.isRemote === true ? undefined : ownContainer()
  const platform = {
    engine,
    container,
    network: container === undefined ? network : new ContainerNetwork(network, folder),
    ...(host && (await import('../../../core/node/hosts/host-network.ts')).openHostNetwork(host, network)),
    clock: withSystemTime(hostClock, engine.time),
    crypto: hostCrypto,
    random: seededRandom(new DataView(hostCrypto.randomBytes(4).buffer).getUint32(0)),
    scope: hostCallScope,
    tracerOf: await registeredTracer(),
    process: { pid: process.pid, host: host?.name ?? hostname(), site: host?.site, user: personName() },
  }
  return { platform, host }
}

export async function joinMember(platform: MemberPlatform, options: MemberOptions): Promise<Member> {
  const member = await Member.join(platform, options)
  try {
    if (platform.network instanceof ContainerNetwork) await platform.network.follow(member)
    return member
  } catch (error) {
    await member.close()
    throw error
  }
}

async function localNetwork(stateFolder: string, kind: 'unix' | 'tcp'): Promise<Network> {
  const reopen = (): Promise<string> => openSocketFolder(stateFolder)
  // Confined code has no access to the folder of the sockets.
  return new UnixTcpNetwork(kind === 'tcp' || isConfined() ? { kind: 'tcp' } : { kind, folder: await reopen(), reopen })
}
