/**
 * Where a request comes from, and whom it was meant for. These checks keep web pages away from a server.
 *
 * A page can send requests to any address, but its browser then names the page in `Origin`. It can also make its own name
 * resolve to the server (DNS rebinding), but then that name is in `Host`. A bare IP address cannot be such a name.
 */
import type { IncomingMessage } from 'node:http'
import { isIP } from 'node:net'
import { invalidOption } from '../base/cardumen-error.ts'
import { isDenseList } from '../base/option-checks.ts'
import { Refusal } from './http-failure.ts'

const loopbackHost = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/

/** A name that resolves to a loopback address does not count: any site can make its own name do that. */
export function isForLoopback(request: IncomingMessage): boolean {
  return loopbackHost.test(request.headers.host ?? '')
}

export function isLoopbackAddress(address: string): boolean {
  return /^(?:localhost|::1|(?:::ffff:)?127(?:\.\d{1,3}){3})$/.test(address)
}

export function isEncrypted({ socket }: IncomingMessage): boolean {
  return 'encrypted' in socket
}

/** A request that a proxy on this machine says it has forwarded does not count. */
export function isFromLoopback({ socket, headers }: IncomingMessage): boolean {
  const isForwarded = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via'].some((name) => name in headers)
  return !isForwarded && isLoopbackAddress(socket.remoteAddress ?? '')
}

/** The names for `checkHost`. @throws CardumenError `option-invalid`. */
export function acceptedHosts(hosts: unknown = []): ReadonlySet<string> {
  const isName = (host: unknown): host is string => typeof host === 'string' && /^[\w.-]+$/.test(host)
  if (isDenseList(hosts) && hosts.every(isName))
    return new Set(['localhost', ...hosts.map((host) => host.toLowerCase())])
  throw invalidOption('hosts', hosts, 'a list of host names without ports, such as ["shop.example.com"]')
}

/** @throws Refusal unless the request is for an IP address or one of the names. */
export function checkHost({ headers }: IncomingMessage, names: ReadonlySet<string>): void {
  const host = URL.parse(`http://${headers.host ?? ''}`)?.hostname ?? ''
  if (names.has(host) || isIP(host.replace(/^\[|\]$/g, '')) !== 0) return
  const message = 'This host name is not accepted: use an IP address, or add the name to the accepted hosts.'
  throw new Refusal(403, 'host-refused', message)
}

/** @throws Refusal if a browser has sent the request for a page of another origin. */
export function checkOrigin(request: IncomingMessage): void {
  const { origin, host, 'sec-fetch-site': site = 'none' } = request.headers
  // A request without TLS may have had it as far as a proxy.
  const hasOwnScheme = !isEncrypted(request) || origin?.startsWith('https:') === true
  const isOwn = origin === undefined || (hasOwnScheme && host !== undefined && URL.parse(origin)?.host === host)
  if (!isOwn || (site !== 'none' && site !== 'same-origin'))
    throw new Refusal(403, 'origin-refused', 'This server does not answer pages of other origins.')
}
