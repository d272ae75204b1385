/** Makes a server reachable from other hosts. Only servers that speak TLS may use this. */
import { once } from 'node:events'
import { type AddressInfo, isIP, type Server } from 'node:net'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { PortRange } from './host-file.ts'

const anyPort: PortRange = { first: 0, last: 0 }

/** Whether the text is an IP address or a DNS name that another host could dial. */
export function isHostAddress(address: string): boolean {
  const isWellFormed = isIP(address) === 0 ? /^[\w-]+(\.[\w-]+)*$/.test(address) : !address.includes('%')
  return isWellFormed && !/^[0.:]+$/.test(address)
}

/** Reads a range such as `7400-7499`. Undefined if it is not valid. */
export function parsePortRange(text: string): PortRange | undefined {
  const [first = 0, last = 0] = /^\d+-\d+$/.test(text) ? text.split('-').map(Number) : []
  return first > 0 && first < last && last <= 65_535 ? { first, last } : undefined
}

/**
 * Listens on the highest free port of the range, and returns it. If `address` is an IP address of this machine, listens
 * only there. Otherwise listens on all interfaces, since a DNS name or a router's address may lead to any of them.
 * @throws CardumenError `state-unwritable`
 */
export async function listenOnHost(server: Server, address: string, ports = anyPort): Promise<number> {
  let host = isIP(address) !== 0 || address === 'localhost' ? address : undefined
  for (let port = ports.last; port >= ports.first;) {
    try {
      await once(server.listen({ host, port, exclusive: true }), 'listening')
      // A failed accept affects one connection, which its client dials again; the server continues.
      server.on('error', () => {})
      return (server.address() as AddressInfo).port
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException
      if (code === 'EADDRINUSE') port--
      else if (code === 'EADDRNOTAVAIL' && host !== undefined) host = undefined
      else throw new CardumenError('state-unwritable', `The socket could not be created: ${message}.`, { cause })
    }
  }
  throw new CardumenError('state-unwritable', `No port from ${ports.first} to ${ports.last} is free at ${address}.`, {
    hint: 'Each member of a host needs a port: stop some, or widen CARDUMEN_PORTS (with etcd, "ports" in host.json in the state folder).',
  })
}
