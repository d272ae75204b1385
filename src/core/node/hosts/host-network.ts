/**
 * The network of one member on a host of a system on several machines: the machine's own network to members of the same host, TLS to all others.
 *
 * A member publishes both kinds of endpoint: `local:<host id>:unix:/path` and `tls:<address>:<port>`. The same path may
 * exist on every host, so only members of the host that it names dial a local endpoint. With PostgreSQL there is a third,
 * `relay:<id>`, at which the engine carries the same TLS (`stream-relay.ts`).
 */
import { createServer, type Server } from 'node:net'
import type { Clock } from '../../../platform/clock.ts'
import type { Signer } from '../../../platform/crypto.ts'
import type { Engine, LeaseId } from '../../../platform/engine.ts'
import type { Connection, Endpoint, Listener, Network } from '../../../platform/network.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { dialSocket } from '../platform/socket-connection.ts'
import { type HostFile, onAddressChanged, type PortRange } from './host-file.ts'
import { listenOnHost } from './listen-on-host.ts'
import { type CertifiedHost, MemberCertificates } from './member-certificates.ts'
import { Relay } from './stream-relay.ts'
import { TlsConnection } from './tls-connection.ts'

export type NetworkHost = CertifiedHost &
  Pick<HostFile, 'id' | 'site' | 'address' | 'ports'> & {
    /** Where `host.json` is, if the host is enrolled, so that the member follows a change of the address. */
    readonly stateFolder?: string
    /** Default true. */
    readonly hasAgent?: boolean
    /** Carries the links to members that cannot be dialled. */
    readonly relayEngine?: Engine
  }

const relayScheme = 'relay:'

interface TlsListener {
  readonly server: Server
  readonly address: string
  readonly port: number
}

/**
 * The network's certificates contain the key of `signer`, so one member must use both.
 * @param local - connects the members of this host.
 * @throws CardumenError `state-damaged`
 */
export function openHostNetwork(
  host: NetworkHost,
  local: Network,
  clock: Pick<Clock, 'wallMs'> = hostClock,
): { readonly network: Network; readonly signer: Signer } {
  const certificates = new MemberCertificates(host, clock)
  return { network: new HostNetwork(host, local, certificates), signer: certificates.signer }
}

class HostNetwork implements Network {
  readonly #host: NetworkHost
  readonly #local: Network
  readonly #localPrefix: string
  readonly #certificates: MemberCertificates
  /** Set from `listen` on, if the host has one. */
  relay?: NonNullable<Network['relay']>

  constructor(host: NetworkHost, local: Network, certificates: MemberCertificates) {
    this.#host = host
    this.#local = local
    this.#localPrefix = `local:${host.id}:`
    this.#certificates = certificates
  }

  async listen(
    name: string,
    onConnection: (connection: Connection) => void,
    onMoved?: (endpoints: readonly Endpoint[]) => Promise<void>,
    lease?: LeaseId,
  ): Promise<Listener> {
    const { stateFolder, relayEngine, hasAgent = true } = this.#host
    const ports = this.#host.ports && hasAgent ? portsOfMembers(this.#host.ports) : this.#host.ports
    using opened = new DisposableStack()
    const listenAt = async (address: string): Promise<TlsListener> => {
      const server = createServer({ pauseOnConnect: true, noDelay: true }, (socket) =>
        onConnection(new TlsConnection(socket, 'acceptor', this.#certificates)),
      )
      return { server, address, port: await listenOnHost(server, address, ports) }
    }
    let tls = await listenAt(this.#host.address)
    opened.defer(() => void tls.server.close())
    const relay = relayEngine && lease !== undefined ? new Relay(relayEngine, lease) : undefined
    if (relay !== undefined) opened.defer(await this.#relayWith(relay, onConnection))
    let locals: readonly Endpoint[] = []
    // A dial that fails reports the error of the last endpoint.
    const published = (): Endpoint[] => [
      ...(relay === undefined ? [] : [relayScheme + relay.id]),
      ...locals.map((each) => this.#localPrefix + each),
      `tls:${tls.address}:${tls.port}`,
    ]
    const onLocalMoved =
      onMoved && ((moved: readonly Endpoint[]): Promise<void> => ((locals = moved), onMoved(published())))
    const local = await this.#local.listen(name, onConnection, onLocalMoved)
    locals = local.endpoints
    const owned = opened.move()
    if (stateFolder !== undefined && onMoved !== undefined)
      owned.use(
        onAddressChanged(stateFolder, tls.address, async (address) => {
          if (address !== tls.address || !tls.server.listening) {
            // The range may have no port to spare. Open links outlive their server.
            tls.server.close()
            tls = await listenAt(address)
          }
          if (owned.disposed) tls.server.close()
          else await onMoved(published())
        }),
      )
    const close = (): Promise<void> => {
      owned.dispose()
      return local.close()
    }
    return { endpoints: published(), close }
  }

  async dial(endpoint: Endpoint, options: { readonly timeoutMs: number }): Promise<Connection> {
    if (endpoint.startsWith(this.#localPrefix))
      return await this.#local.dial(endpoint.slice(this.#localPrefix.length), options)
    const [, host, port] = /^tls:(.+):(\d{1,5})$/.exec(endpoint) ?? []
    if (host === undefined || Number(port) > 65_535)
      throw new CardumenError('unreachable', `The host "${this.#host.name}" cannot dial ${JSON.stringify(endpoint)}.`)
    const socket = await dialSocket({ host, port: Number(port), noDelay: true }, endpoint, options.timeoutMs)
    return new TlsConnection(socket, 'dialler', this.#certificates)
  }

  isRemote(endpoints: readonly Endpoint[]): boolean {
    return !endpoints.some((endpoint) => endpoint.startsWith(this.#localPrefix))
  }

  /** Returns the function that closes the relay. */
  async #relayWith(relay: Relay, onConnection: (connection: Connection) => void): Promise<() => void> {
    const close = await relay.listen((stream) =>
      onConnection(new TlsConnection(stream, 'acceptor', this.#certificates)),
    )
    this.relay = (endpoints) => {
      const id = endpoints.find((endpoint) => endpoint.startsWith(relayScheme))?.slice(relayScheme.length)
      return id === undefined ? undefined : new TlsConnection(relay.dial(id), 'dialler', this.#certificates)
    }
    return () => void close()
  }
}

/** The first port of a host belongs to its agent, even while that is not running. */
function portsOfMembers({ first, last }: PortRange): PortRange {
  return { first: Math.min(first + 1, last), last }
}
