/**
 * Turns the destinations of an offer into real sockets.
 *
 * A host name is resolved for each connection, and the socket gets the address that was checked, never the name. So a
 * name that changes between the check and the connection cannot lead elsewhere.
 */
import { lookup } from 'node:dns/promises'
import { BlockList, isIP, type Socket } from 'node:net'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { checkName } from '../../../base/name.ts'
import { checkCount } from '../../../base/option-checks.ts'
import { messageOf } from '../../../base/thrown.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { chunkBytesMax, destinationsMax, type Dial, type TcpSocket } from '../../network/interface.ts'
import { dialSocket } from '../../../core/node/platform/socket-connection.ts'

/** For resolving a name, and for each of its addresses. */
const dialTimeoutMs = 10_000

/** What an offer allows. */
export interface NetworkRules {
  /** `host:port` by name, such as `{ db: 'db.internal:5432' }`. Nothing else can be reached. */
  readonly destinations: Readonly<Record<string, string>>
  /** The addresses and ranges that host names may resolve to, such as `10.0.0.0/24`. Default: none. */
  readonly addresses?: readonly string[] | undefined
  /** Gives the IP addresses of a host name. Default: the resolver of the operating system. */
  readonly resolve?: ((host: string) => Promise<readonly string[]> | readonly string[]) | undefined
}

/** @throws CardumenError `option-invalid`, `name-invalid`. */
export function dialsOf({ destinations, addresses = [], resolve = resolveHere }: NetworkRules): Map<string, Dial> {
  if (typeof destinations !== 'object' || destinations === null || Array.isArray(destinations))
    throw invalidOption('destinations', destinations, "an object such as { db: 'db.internal:5432' }")
  if (typeof resolve !== 'function') throw invalidOption('resolve', resolve, 'a function')
  checkCount('The number of destinations', Object.keys(destinations).length, 0, destinationsMax)
  const allowed = rangesOf(addresses)
  const allowedAddressesOf = async (host: string): Promise<readonly string[]> => {
    const resolving = (async () => [...(await resolve(host))])()
    if (!(await settlesWithin(hostClock, dialTimeoutMs, resolving))) throw failed(`Resolving ${host}`, 'no answer')
    const found = await resolving.catch((cause: unknown) => Promise.reject(failed(`Resolving ${host}`, cause)))
    const passed = found.filter((each) => isIP(each) !== 0 && allowed.check(each, familyOf(each)))
    if (passed.length > 0) return passed
    const message = `${host} resolves to ${found.join(', ') || 'nothing'}, which "addresses" of the offer does not allow.`
    throw new CardumenError('destination-refused', message)
  }
  const dials = new Map<string, Dial>()
  for (const [name, text] of Object.entries(destinations)) {
    checkName(name)
    const { host, port } = endpointOf(name, text)
    if (isIP(host) === 0 && addresses.length === 0)
      throw new CardumenError('option-invalid', `The destination ${name} has a host name, but no address is allowed.`, {
        hint: `Say what ${host} may resolve to, as in addresses: ['10.0.0.0/24'].`,
      })
    dials.set(name, async (onReadable, signal) => {
      let failure: unknown = 'it was cancelled'
      for (const address of isIP(host) === 0 ? await allowedAddressesOf(host) : [host]) {
        if (signal.aborted) break
        try {
          const target = { host: address, port, allowHalfOpen: true, noDelay: true }
          return tcpSocketOf(await dialSocket(target, text, dialTimeoutMs), onReadable)
        } catch (error) {
          failure = (error as Error).cause ?? error
        }
      }
      throw failed(`Connecting to ${text}`, failure)
    })
  }
  return dials
}

async function resolveHere(host: string): Promise<string[]> {
  return (await lookup(host, { all: true })).map(({ address }) => address)
}

function endpointOf(name: string, text: unknown): { readonly host: string; readonly port: number } {
  const [, bracketed, plain, digits] = /^(?:\[([\da-f:.]+)\]|([\w.-]+)):(\d{1,5})$/i.exec(String(text)) ?? []
  const [host, port] = [bracketed ?? plain, Number(digits)]
  if (host !== undefined && port >= 1 && port <= 65_535) return { host, port }
  throw invalidOption(`The destination ${name}`, text, 'host:port, such as db.internal:5432 or [fd00::5]:5432')
}

function rangesOf(addresses: unknown): BlockList {
  if (!Array.isArray(addresses)) throw invalidOption('addresses', addresses, 'a list')
  const ranges = new BlockList()
  for (const text of addresses) {
    const [, address = '', prefix] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(String(text)) ?? []
    const bitsMax = isIP(address) === 4 ? 32 : 128
    const bits = Number(prefix ?? bitsMax)
    if (isIP(address) === 0 || bits > bitsMax)
      throw invalidOption('An entry of addresses', text, 'an IP address or a range, such as 10.0.0.0/24')
    ranges.addSubnet(address, bits, familyOf(address))
  }
  return ranges
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 4 ? 'ipv4' : 'ipv6'
}

function tcpSocketOf(socket: Socket, onReadable: () => void): TcpSocket {
  const chunks: Uint8Array[] = []
  let waitingBytes = 0
  let failure: unknown
  const broken = (cause: unknown): CardumenError => failed('The connection', failure ?? cause, 'unknown')
  const sent = (send: (done: (error?: Error | null) => void) => void): Promise<void> =>
    new Promise((resolve, reject) => send((error) => (error ? reject(broken(error)) : resolve())))
  socket.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    waitingBytes += chunk.length
    if (waitingBytes >= chunkBytesMax) socket.pause()
    onReadable()
  })
  socket.on('error', (error) => void (failure ??= error))
  socket.on('end', onReadable).on('close', onReadable).resume()
  return {
    read() {
      if (chunks.length > 0) {
        waitingBytes = 0
        socket.resume()
        return chunks.length === 1 ? chunks.pop() : Buffer.concat(chunks.splice(0))
      }
      if (socket.readableEnded) return new Uint8Array(0)
      if (socket.closed) throw broken('it was closed')
      return undefined
    },
    write: (bytes) => sent((done) => socket.write(bytes, done)),
    end: async () => (socket.writableEnded ? undefined : await sent((done) => socket.end(done))),
    close: (isCut) => (isCut ? cut(socket) : void socket.destroy()),
  }
}

/** Resets the connection, so that the peer does not take a part of the bytes for all. Node cannot do that after `end`. */
export function cut(socket: Socket): void {
  if (socket.writableEnded || socket.destroyed) socket.destroy()
  else socket.resetAndDestroy()
}

function failed(what: string, cause: unknown, executed: 'no' | 'unknown' = 'no'): CardumenError {
  return new CardumenError('connection-failed', `${what} failed: ${messageOf(cause)}`, { executed })
}
