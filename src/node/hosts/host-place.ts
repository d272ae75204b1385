/** What a new host chooses for itself: name, site, address and ports, with their defaults and checks. */
import { once } from 'node:events'
import { connect, isIP } from 'node:net'
import { hostname } from 'node:os'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { isLoopback, parseEtcdAddress } from '../../engines/etcd/address.ts'
import type { HostPlace } from './host-file.ts'

export type PlaceOptions = { readonly [Field in keyof HostPlace]?: HostPlace[Field] | undefined }

const connectTimeoutMs = 3_000

/** @throws CardumenError `name-invalid`, `option-invalid`; `engine-failed` if no endpoint of the engine can be reached. */
export async function placeOf(options: PlaceOptions, engine: string): Promise<HostPlace> {
  const { name = hostname().toLowerCase().replace(/\..*/, ''), site, ports } = options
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

/** Prefers an address beyond loopback, since many systems resolve their own name to loopback. */
async function addressTowards(engine: string): Promise<string> {
  const tries = await Promise.allSettled(parseEtcdAddress({ address: engine }).endpoints.map(localAddressTo))
  const found = tries.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
  const address = found.find((each) => !isLoopbackAddress(each)) ?? found[0]
  if (address !== undefined) return address
  const reasons = tries.flatMap((each) => (each.status === 'rejected' ? [messageOf(each.reason)] : []))
  throw new CardumenError('engine-failed', `etcd at ${engine} is unreachable (${reasons.join('; ')}).`, {
    hint: 'Start etcd, and open its client port to this machine.',
  })
}

export function isLoopbackAddress(address: string): boolean {
  return isLoopback(isIP(address) === 6 ? `[${address}]` : address)
}

async function localAddressTo(endpoint: string): Promise<string> {
  const socket = connect({ ...hostAndPort(endpoint), timeout: connectTimeoutMs })
  socket.once('timeout', () => socket.destroy(new Error(`no answer from ${endpoint}`)))
  await once(socket, 'connect')
  const address = String(socket.localAddress)
  socket.destroy()
  return address
}
