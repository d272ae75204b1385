/** What a new host chooses for itself: name, site, address and ports, with their defaults and checks. */
import { once } from 'node:events'
import { connect, isIP, SocketAddress } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { isLoopback, parseEtcdAddress } from '../../engines/etcd/address.ts'
import type { HostPlace } from './host-file.ts'

export type PlaceOptions = { readonly [Field in keyof HostPlace]?: HostPlace[Field] | undefined }

const connectTimeoutMs = 3_000

/** @throws CardumenError `name-invalid`, `option-invalid`; `engine-failed` if no endpoint of the engine can be reached. */
export async function placeOf(options: PlaceOptions, engine: string): Promise<HostPlace> {
  const { name = firstLabelOf(hostname()), site, ports } = options
  checkPlace({ ...options, name })
  return { name, site, address: options.address ?? (await addressTowards(engine)), ports }
}

/** @throws CardumenError `name-invalid`, `option-invalid`. */
export function checkPlace({ name, site, address }: PlaceOptions): void {
  for (const [option, value] of Object.entries({ name, site })) {
    if (value === undefined || /^[a-z0-9][a-z0-9._-]{0,62}$/.test(value)) continue
    const rule = 'use letters from a to z, digits, ".", "_" and "-", at most 63, and begin with a letter or digit'
    throw new CardumenError('name-invalid', `The ${option} ${JSON.stringify(value)} is not valid: ${rule}.`, {
      hint: `Choose another with --${option}.`,
    })
  }
  if (address === undefined) return
  const isAddress = isIP(address) === 0 ? /^[\w-]+(\.[\w-]+)*$/.test(address) : !address.includes('%')
  if (!isAddress || /^[0.:]+$/.test(address))
    throw invalidOption('--address', address, 'an IP address or DNS name that other hosts can reach, without a port')
}

/** Splits `host:port`, where an IPv6 address is in brackets. */
export function hostAndPort(endpoint: string): { readonly host: string; readonly port: number } {
  const colon = endpoint.lastIndexOf(':')
  return { host: endpoint.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(endpoint.slice(colon + 1)) }
}

/**
 * Debian resolves a machine's own name to loopback. If that is the only way to etcd, the name is the address: other hosts
 * reach etcd by it.
 */
async function addressTowards(engine: string): Promise<string> {
  const { endpoints } = parseEtcdAddress({ address: engine })
  const tries = await Promise.allSettled(endpoints.map(localAddressTo))
  const found = tries.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
  const ownNames = endpoints
    .map((endpoint) => hostAndPort(endpoint).host)
    .filter((host) => firstLabelOf(host) === firstLabelOf(hostname()))
  if (found[0] !== undefined) return [...found, ...ownNames].find((each) => !isLoopbackAddress(each)) ?? found[0]
  const reasons = tries.flatMap((each) => (each.status === 'rejected' ? [messageOf(each.reason)] : []))
  throw new CardumenError('engine-failed', `etcd at ${engine} is unreachable (${reasons.join('; ')}).`, {
    hint: 'Start etcd, and open its client port to this machine.',
  })
}

function firstLabelOf(name: string): string {
  return name.toLowerCase().replace(/\..*/, '')
}

export function isLoopbackAddress(address: string): boolean {
  return isLoopback(isIP(address) === 6 ? `[${address}]` : address)
}

/** Whether it is an IP address that no interface of this machine has: a mistake, or that of a router. */
export function isForeignAddress(address: string): boolean {
  if (isIP(address) === 0 || isLoopbackAddress(address)) return false
  const canonical = new SocketAddress({ address, family: isIP(address) === 6 ? 'ipv6' : 'ipv4' }).address
  return !Object.values(networkInterfaces())
    .flat()
    .some((each) => each?.address === canonical)
}

async function localAddressTo(endpoint: string): Promise<string> {
  const socket = connect({ ...hostAndPort(endpoint), timeout: connectTimeoutMs })
  socket.once('timeout', () => socket.destroy(new Error(`no answer from ${endpoint}`)))
  await once(socket, 'connect')
  const address = String(socket.localAddress)
  socket.destroy()
  return address
}
