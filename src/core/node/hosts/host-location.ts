/** What a new host chooses for itself: name, site, address and ports, with their defaults and checks. */
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { connect, isIP, SocketAddress } from 'node:net'
import { hostname, networkInterfaces } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { quoted } from '../../../base/excerpt.ts'
import { messageOf } from '../../../base/thrown.ts'
import { hostAndPort, isLoopback, parseEtcdAddress } from '../../../engines/etcd/etcd-address.ts'
import type { HostLocation } from './host-file.ts'
import { isHostAddress } from './listen-on-host.ts'

export type HostLocationOptions = {
  readonly [Field in Exclude<keyof HostLocation, 'isAddressOwn'>]?: HostLocation[Field] | undefined
}

const connectTimeoutMs = 3_000
const lookupTimeoutMs = 2_000

/** @throws CardumenError `name-invalid`, `option-invalid`; `engine-failed` if no endpoint of the engine can be reached. */
export async function hostLocationOf(options: HostLocationOptions, engine: string): Promise<HostLocation> {
  const { name = firstLabelOf(hostname()), site, ports } = options
  checkHostLocation({ ...options, name })
  const address = options.address ?? (await addressTowards(engine))
  return { name, site, address, isAddressOwn: await leadsHere(address), ports }
}

/** An address that never led here is that of a router, and cannot be judged from this side. */
export async function hasLostAddress({ address, isAddressOwn }: HostLocation): Promise<boolean> {
  return isAddressOwn === true && (await leadsHere(address)) === false
}

/** Whether an interface of this machine has the address, or one that the name resolves to. Undefined if it does not resolve in time. */
export async function leadsHere(address: string): Promise<boolean | undefined> {
  const late = delay(lookupTimeoutMs, undefined, { ref: false })
  const found = await Promise.race([lookup(address, { all: true }).catch(() => undefined), late])
  return found?.some((each) => !isForeignAddress(each.address))
}

/** @throws CardumenError `name-invalid`, `option-invalid`. */
export function checkHostLocation({ name, site, address }: HostLocationOptions): void {
  for (const [option, value] of Object.entries({ name, site })) {
    if (value === undefined || /^[a-z0-9][a-z0-9._-]{0,62}$/.test(value)) continue
    const rule = 'use letters from a to z, digits, ".", "_" and "-", at most 63, and begin with a letter or digit'
    throw new CardumenError('name-invalid', `The ${option} ${quoted(value)} is not valid: ${rule}.`, {
      hint: `Choose another with --${option}.`,
    })
  }
  if (address !== undefined && !isHostAddress(address))
    throw invalidOption('--address', address, 'an IP address or DNS name that other hosts can reach, without a port')
}

/**
 * A name outlasts a change of the IP address. So if etcd's address has a name for this machine, that is preferred: other
 * hosts already reach etcd by it. Debian resolves a machine's own name to loopback, which here counts only for that name.
 */
async function addressTowards(engine: string): Promise<string> {
  const { endpoints } = parseEtcdAddress({ address: engine })
  const tries = await Promise.allSettled(endpoints.map(localAddressTo))
  const found = tries.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []))
  const names = endpoints.map((endpoint) => hostAndPort(endpoint).host).filter((host) => isIP(host) === 0)
  const areOwn = await Promise.all(names.map(isNameOfThisMachine))
  const ownNames = names.filter((_, index) => areOwn[index])
  if (found[0] !== undefined) return [...ownNames, ...found].find((each) => !isLoopbackAddress(each)) ?? found[0]
  const reasons = tries.flatMap((each) => (each.status === 'rejected' ? [messageOf(each.reason)] : []))
  throw new CardumenError('engine-failed', `etcd at ${engine} is unreachable (${reasons.join('; ')}).`, {
    hint: 'Start etcd, and open its client port to this machine.',
  })
}

async function isNameOfThisMachine(name: string): Promise<boolean> {
  const found = await lookup(name, { all: true }).catch(() => [])
  const isHostName = firstLabelOf(name) === firstLabelOf(hostname())
  // A name with several addresses may be that of all nodes.
  const isOwn = (address: string): boolean => (isLoopbackAddress(address) ? isHostName : !isForeignAddress(address))
  return found.length > 0 && found.every(({ address }) => isOwn(address))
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
