/** Offers TCP destinations of this host to the system, and uses those of others. The rest is loaded at the first call. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../../base/option-checks.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import { namesToRow } from '../../../core/naming/directory/client.ts'
import type { System } from '../../../system/system.ts'
import type { NetworkRules } from './destinations.ts'
import type { RemoteSocket, RemoteSocketOptions } from './remote-socket.ts'

const idleMsDefault = 600_000
/** Each connection has up to three calls in progress, and one member can have 1,024 with another. */
const connectionsLimit = 256

/** The options of `offerNetwork`. */
export interface OfferNetworkOptions extends NetworkRules {
  /** A connection is closed after this long without a byte in either direction. Default 600,000. */
  readonly idleMs?: number | undefined
  /** From 1 to 256, which is the default. */
  readonly connectionsMax?: number | undefined
}

/** The destinations that `offerNetwork` serves. */
export interface OfferedNetwork extends AsyncDisposable {
  /** The right `create` lets its holder connect, and `read` list the destinations. */
  readonly capability: Capability
  /** Removes the name, and cuts all connections. */
  close(): Promise<void>
}

/** The destinations that some member offers. */
export interface RemoteNetwork {
  destinations(): Promise<readonly string[]>
  /** Starts to connect, as `net.connect` does. */
  connect(destination: string, options?: RemoteSocketOptions): RemoteSocket
  /** A socket that waits for a call of its `connect`, for libraries that make this call themselves, as `pg` does. */
  socket(destination: string, options?: RemoteSocketOptions): RemoteSocket
}

/**
 * Makes connections to the named destinations for all that can use `path`. Creates missing directories.
 * @throws CardumenError `option-invalid`, `name-invalid`, `name-exists`; `port-taken` if a live member offers this path.
 */
export async function offerNetwork(
  system: System,
  path: string,
  options: OfferNetworkOptions,
): Promise<OfferedNetwork> {
  return await system.memberships.keep(`the network ${path}`, () => offerOnMember(system, path, options))
}

async function offerOnMember(system: System, path: string, options: OfferNetworkOptions): Promise<OfferedNetwork> {
  checkOptionNames('offerNetwork', options, ['destinations', 'addresses', 'resolve', 'idleMs', 'connectionsMax'])
  const { idleMs = idleMsDefault, connectionsMax = connectionsLimit } = options
  checkCount('idleMs', idleMs, 1)
  checkCount('connectionsMax', connectionsMax, 1, connectionsLimit)
  const names = namesToRow(path)
  const destinations = (await import('./destinations.ts')).dialsOf(options)
  const { NetworkServer } = await import('../../network/server.ts')
  const { enterAt, identityAt, removeAt } = await import('../../../core/node/local/served-path.ts')
  const { member, directory } = await internalsOf(system)
  const identity = identityAt('network', directory, names)
  const server = await NetworkServer.start(member, { path, identity, destinations, idleMs, connectionsMax })
  const { capability } = server
  await enterAt(directory, names, capability).catch(async (error: unknown) => {
    await server.close()
    throw error
  })
  const end = async (): Promise<void> => {
    try {
      // The name goes first: as long as the identity is served, the row cannot be that of a later offer.
      if (member.endError === undefined) await removeAt(directory, names, capability)
    } finally {
      await server.close()
    }
  }
  let closing: Promise<void> | undefined
  const close = (): Promise<void> => (closing ??= end())
  return { capability, close, [Symbol.asyncDispose]: close }
}

/** Opens an offered network by its path or capability. Nothing is sent before its first use. */
export async function openNetwork(system: System, target: string | Capability): Promise<RemoteNetwork> {
  if (!(target instanceof Capability) && !(typeof target === 'string' && target.startsWith('/')))
    throw invalidOption('The network', typeof target, 'a path or a capability')
  const { RemoteSocket } = await import('./remote-socket.ts')
  const { ConnectionService, NetworkService } = await import('../../network/interface.ts')
  // The sockets need the real system, not a stand-in.
  await internalsOf(system)
  const network = system.open(NetworkService, target)
  const socket: RemoteNetwork['socket'] = (destination, options = {}) => {
    checkOptionNames('A socket', options, ['allowHalfOpen'])
    return new RemoteSocket(async () => {
      const capability = await network.connect(destination)
      return { capability, client: system.internals.member.open(ConnectionService, capability), isHolder: true }
    }, options)
  }
  return { destinations: () => network.destinations(), socket, connect: (...given) => socket(...given).connect() }
}

/**
 * A socket for a connection that another has made. If that was handed on, this member becomes its holder.
 * @throws CardumenError `connection-failed`, `address-unknown`, and what refuses a capability.
 */
export async function attachConnection(
  system: System,
  capability: Capability,
  options: RemoteSocketOptions = {},
): Promise<RemoteSocket> {
  if (!((capability as unknown) instanceof Capability))
    throw invalidOption('The connection', typeof capability, 'a capability')
  checkOptionNames('attachConnection', options, ['allowHalfOpen'])
  const { RemoteSocket } = await import('./remote-socket.ts')
  const { ConnectionService } = await import('../../network/interface.ts')
  const client = (await internalsOf(system)).member.open(ConnectionService, capability)
  const isHolder = await client.attach()
  return new RemoteSocket(() => Promise.resolve({ capability, client, isHolder }), options).connect()
}

/** In a job, the system may be a stand-in whose member is still joining. Awaiting a property gives the real one. */
function internalsOf(system: System): Promise<System['internals']> {
  return Promise.resolve(system.internals)
}
