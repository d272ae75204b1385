/**
 * Connections between the processes of one machine, over Unix sockets or over TCP on the loopback interface.
 *
 * Members use Unix sockets, in the folder of `socket-folder.ts`, or on Windows named pipes. TCP needs no folder, and shows that the layers above do
 * not depend on the transport. Every user of the machine can connect to it, so only the handshake protects it.
 */
import { unlink } from 'node:fs/promises'
import { type AddressInfo, createServer, type ListenOptions, type NetConnectOpts, type Server } from 'node:net'
import type { Connection, Endpoint, Listener, Network } from '../../../platform/network.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { acceptedConnection, dialSocket, Reads, SocketConnection } from './socket-connection.ts'
import {
  keepSocket,
  pipePrefix,
  privateFolder,
  removeStaleSockets,
  socketAddress,
  socketPath,
} from '../../../os/socket-folder.ts'

const backlog = 511
const loopback = '127.0.0.1'

/**
 * `folder` comes from `openSocketFolder`. `reopen` creates it again after it was removed, perhaps in another location.
 */
export type NetworkKind =
  { readonly kind: 'unix'; readonly folder: string; readonly reopen?: () => Promise<string> } | { readonly kind: 'tcp' }

export class UnixTcpNetwork implements Network {
  readonly #kind: NetworkKind

  constructor(kind: NetworkKind) {
    this.#kind = kind
  }

  async listen(
    name: string,
    onConnection: (connection: Connection) => void,
    onMoved?: (endpoints: readonly Endpoint[]) => Promise<void>,
  ): Promise<Listener> {
    const makeServer = (): Server =>
      createServer({ pauseOnConnect: true, noDelay: true }, (socket) => onConnection(acceptedConnection(socket)))
    return this.#kind.kind === 'tcp' ? listenTcp(makeServer()) : listenUnix(makeServer, this.#kind, name, onMoved)
  }

  async dial(endpoint: Endpoint, options: { readonly timeoutMs: number }): Promise<Connection> {
    const target = targetOf(endpoint)
    if (target === undefined) throw new CardumenError('unreachable', `${JSON.stringify(endpoint)} is not an endpoint.`)
    const reads = new Reads()
    return new SocketConnection(await dialSocket({ ...target, onread: reads }, endpoint, options.timeoutMs), reads)
  }
}

/** Undefined if the text is not a valid endpoint. */
function targetOf(endpoint: Endpoint): NetConnectOpts | undefined {
  if (endpoint.startsWith('unix:/') || endpoint.startsWith(`unix:${pipePrefix}`))
    return { path: endpoint.slice('unix:'.length) }
  const [, host, port] = /^tcp:(.+):(\d{1,5})$/.exec(endpoint) ?? []
  if (host === undefined || Number(port) > 65_535) return undefined
  return { host, port: Number(port), noDelay: true }
}

async function listenTcp(server: Server): Promise<Listener> {
  await listening(server, { host: loopback, port: 0, backlog })
  const { port } = server.address() as AddressInfo
  return { endpoints: [`tcp:${loopback}:${port}`], close: () => closed(server) }
}

/** If the socket's file is removed, it is created again, at the same path if its folder can be restored. */
async function listenUnix(
  makeServer: () => Server,
  { folder, reopen = () => privateFolder(folder) }: Extract<NetworkKind, { kind: 'unix' }>,
  name: string,
  onMoved?: (endpoints: readonly Endpoint[]) => Promise<void>,
): Promise<Listener> {
  let [path, server, isClosed] = [socketPath(folder, name), makeServer(), false]
  await listenAt(server, folder, path)
  const restore = async (): Promise<void> => {
    const newFolder = await reopen()
    // Closing removes the file at the old path, which may be the new one too.
    server.close()
    server = makeServer()
    const newPath = socketPath(newFolder, name)
    await listenAt(server, newFolder, newPath)
    if (isClosed) server.close()
    else if (newPath !== path) await onMoved?.([`unix:${newPath}`])
    path = newPath
  }
  const stopLooking = keepSocket(() => path, restore)
  const close = (): Promise<void> => {
    isClosed = true
    stopLooking()
    return closed(server)
  }
  return { endpoints: [`unix:${socketAddress(path)}`], close }
}

async function listenAt(server: Server, folder: string, path: string): Promise<void> {
  await removeStaleSockets(folder).catch((cause: unknown) => {
    throw new CardumenError('state-unwritable', `The folder for sockets, ${folder}, cannot be read.`, { cause })
  })
  // Each incarnation of a member has its own listener name, so an existing file is left from a failed attempt.
  await unlink(path).catch(() => {})
  await listening(server, { path: socketAddress(path), backlog })
}

function listening(server: Server, where: ListenOptions): Promise<void> {
  return new Promise((settle, fail) => {
    server.once('error', (cause) =>
      fail(new CardumenError('state-unwritable', `The socket could not be created: ${cause.message}.`, { cause })),
    )
    server.listen(where, () => {
      // A failed accept affects one connection, which its client dials again; the server continues.
      server.removeAllListeners('error').on('error', () => {})
      settle()
    })
  })
}

/** Stops accepting connections. Existing ones continue, and this does not wait for them. */
function closed(server: Server): Promise<void> {
  server.close()
  return Promise.resolve()
}
