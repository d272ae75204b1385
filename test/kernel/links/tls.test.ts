/** What the network of a host shows, accepts and refuses, on real sockets. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createConnection, createServer } from 'node:net'
import { test, type TestContext } from 'node:test'
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls'
import { linkKind } from '../../../src/base/frames/frame.ts'
import { encodeHello } from '../../../src/kernel/links/handshake.ts'
import { openingsMax } from '../../../src/kernel/links/links.ts'
import { rawKey } from '../../../src/core/node/platform/host-crypto.ts'
import {
  createAuthority,
  type Credentials,
  issueIntermediate,
  issueLeaf,
} from '../../../src/core/node/hosts/certificates.ts'
import { openHostNetwork } from '../../../src/core/node/hosts/host-network.ts'
import { listenOnHost } from '../../../src/core/node/hosts/listen-on-host.ts'
import type { Certification, Connection, Network } from '../../../src/platform/network.ts'
import { slow } from '../../support/effort.ts'
import { until } from '../../support/until.ts'
import type { LinkMember, Site } from './link-member.ts'
import { RawPeer } from './raw-peer.ts'
import { realSite } from './real-sockets.ts'
import { authority, testHost } from './test-hosts.ts'

const host = testHost({ name: 'a' })

function portOf(site: Site, member: LinkMember): number {
  return Number(site.records.get(member.address)?.endpoints.at(-1)?.split(':').at(-1))
}

/** A new leaf, with the certificates of its issuers. */
function chainOf(issuer: Credentials, ...shown: readonly Credentials[]): ConnectionOptions {
  const leaf = issueLeaf(issuer, { name: 'client' })
  return { key: leaf.key, cert: [leaf, ...shown].map(({ certificate }) => certificate).join('') }
}

/** A client for which OpenSSL checks the member's chain. */
function clientOf(context: TestContext, port: number, options: ConnectionOptions): TLSSocket {
  const socket = connect({
    host: '127.0.0.1',
    port,
    ca: authority.certificate,
    checkServerIdentity: () => undefined,
    ...options,
  })
  context.after(() => socket.destroy())
  return socket
}

/** Lets the test see, and change, each connection that the network dials. */
function onEachDial(network: Network, change: (connection: Connection) => void): void {
  const dial = network.dial.bind(network)
  network.dial = async (endpoint, options) => {
    const connection = await dial(endpoint, options)
    change(connection)
    return connection
  }
}

test('members of one host use its Unix sockets, and members of another never try them', async (context) => {
  const site = await realSite(context, 'tls')
  const localDials = context.mock.method(site.network, 'dial')
  const ana = await site.member('ana#1', openHostNetwork(host, site.network))
  const near = await site.member('near#2', openHostNetwork(host, site.network))
  const far = await site.member('far#3')
  far.send(ana, 'far')
  await ana.gets(1)
  assert.equal(localDials.mock.callCount(), 0)
  near.send(ana, 'near')
  await ana.gets(2)
  assert.match(localDials.mock.calls[0]?.arguments[0] ?? '', /^unix:\//)
  assert.deepEqual([ana.links.hasHeartbeats(near.address), ana.links.hasHeartbeats(far.address)], [false, true])
})

test('a member speaks only TLS 1.3, shows its own key, and resumes no session', async (context) => {
  const site = await realSite(context, 'tls')
  const ana = await site.member('ana#1')
  const [port, chain] = [portOf(site, ana), chainOf(host, host)]
  const first = clientOf(context, port, chain).resume()
  const [session] = (await once(first, 'session')) as [Buffer]
  const second = clientOf(context, port, { ...chain, session })
  await once(second, 'secureConnect')
  assert.equal(second.isSessionReused(), false)
  assert.deepEqual(rawKey(second.getPeerX509Certificate()?.publicKey ?? assert.fail()), ana.signer.publicKey)
  await assert.rejects(once(clientOf(context, port, { ...chain, maxVersion: 'TLSv1.2' }), 'secureConnect'))
})

test('a handshake without TLS gets no answer at the port of a host', async (context) => {
  const site = await realSite(context, 'tls')
  const ana = await site.member('ana#1')
  const raw = await RawPeer.connect(site, ana)
  raw.sendFrame(linkKind.hello, encodeHello(raw.hello(ana)))
  assert.equal(await raw.refusal(), 'closed without a word')
  await raw.until(() => ana.links.status().handshakesRefused === 1, 'the count of refusals')
})

const foreign = testHost({ name: 'a' }, createAuthority({ name: 'system-under-test' }))
const [leaf, below] = [issueLeaf(authority, { name: 'leaf' }), issueIntermediate(host, { name: 'below' })]
const chains: Readonly<Record<string, ConnectionOptions>> = {
  'no certificate': {},
  'a certificate of another authority': chainOf(foreign, foreign),
  'a certificate that the host shown has not signed': chainOf(foreign, host),
  'a certificate issued by a leaf': chainOf(leaf, leaf),
  'a certificate of a host that a host has made': chainOf(below, below, host),
  'the certificate of a host alone': { key: host.key, cert: host.certificate + authority.certificate },
}

for (const [what, chain] of Object.entries(chains)) {
  test(`a client with ${what} is refused`, async (context) => {
    const site = await realSite(context, 'tls')
    const client = clientOf(context, portOf(site, await site.member('ana#1')), chain)
    assert.match(String(await client.toArray()), /handshake-refused.*another system/)
  })
}

test('a member whose certificate contains another key is refused in both roles', async (context) => {
  const site = await realSite(context, 'tls')
  const ana = await site.member('ana#1')
  const bruno = await site.member('bruno#2', { network: openHostNetwork(host, site.network).network })
  for (const [from, to] of [
    [ana, bruno],
    [bruno, ana],
  ] as const) {
    from.send(to, 'hello')
    await from.sees(`unreachable ${to.address} handshake-refused`)
    assert.match(from.unreachable.at(-1)?.message ?? '', /the certificate does not contain the key of bruno#2/)
  }
})

test('a proof that was made for another TLS connection is refused', async (context) => {
  const site = await realSite(context, 'tls')
  const platform = openHostNetwork(host, site.network)
  let first: Uint8Array | undefined
  const rebound = (peer: Certification): Certification =>
    peer.kind === 'certified' ? { ...peer, binding: (first ??= peer.binding) } : peer
  onEachDial(platform.network, (connection) => {
    const handle = connection.handle.bind(connection)
    connection.handle = (events) => handle({ ...events, onEncrypted: (peer) => events.onEncrypted?.(rebound(peer)) })
  })
  const [ana, bruno] = [await site.member('ana#1', platform), await site.member('bruno#2')]
  ana.send(bruno, 'over the first connection')
  await bruno.gets(1)
  ana.links.forget(bruno.address)
  ana.send(bruno, 'over the second')
  await ana.sees('unreachable bruno#2 handshake-refused')
  assert.match(ana.unreachable.at(-1)?.message ?? '', /could not prove its key/)
})

test('a member that is expelled during its handshake gets no link', async (context) => {
  const site = await realSite(context, 'tls')
  const platform = openHostNetwork(host, site.network)
  const signAfterExpulsion = (message: Uint8Array): Uint8Array => {
    site.records.delete(bruno.address)
    ana.links.forget(bruno.address)
    return platform.signer.sign(message)
  }
  const ana = await site.member('ana#1')
  const bruno = await site.member('bruno#2', { ...platform, signer: { ...platform.signer, sign: signAfterExpulsion } })
  bruno.send(ana, 'too late')
  await bruno.sees('down ana#1')
  bruno.send(ana, 'again')
  await bruno.sees('unreachable ana#1 handshake-refused after it was up')
  assert.deepEqual([ana.events, ana.texts], [[], []])
})

test('certificates renew when time passes or the clock jumps, and links live on', async (context) => {
  const site = await realSite(context, 'tls')
  let offsetMs = 0
  site.defaultsOf = (name) => openHostNetwork(testHost({ name }), site.network, { wallMs: () => Date.now() + offsetMs })
  const [ana, bruno] = [await site.member('ana#1'), await site.member('bruno#2')]
  for (const [round, hours] of [0, 2, 24 * 365, -24].entries()) {
    const newcomer = await site.member(`new#${round + 3}`)
    offsetMs = hours * 3_600_000
    bruno.send(ana, 'over the old link')
    newcomer.send(ana, 'over a new link')
    await ana.gets(2 * round + 2)
  }
  assert.equal(bruno.linkTo(ana).breaks, 0)
})

test(
  'strangers that never start TLS hold a bounded number of sockets, and keep no member out',
  slow,
  async (context) => {
    const site = await realSite(context, 'tls')
    const [ana, bruno] = [await site.member('ana#1'), await site.member('bruno#2')]
    const oldest = await RawPeer.connect(site, ana)
    for (let count = 0; count < openingsMax; count++) await RawPeer.connect(site, ana)
    await oldest.until(() => oldest.isClosed, 'the end of the oldest')
    bruno.send(ana, 'hello')
    await ana.gets(1)
    assert.deepEqual(ana.texts, ['hello'])
  },
)

test('part of a TLS record counts as arrived, so a slow link is not silent', async (context) => {
  const site = await realSite(context, 'tls')
  const accepted = Promise.withResolvers<Connection>()
  const listener = await openHostNetwork(host, site.network).network.listen('ana', accepted.resolve)
  const socket = createConnection(Number(listener.endpoints.at(-1)?.split(':').at(-1)), '127.0.0.1')
  context.after(() => socket.destroy())
  context.after(() => listener.close())
  const connection = await accepted.promise
  connection.handle({ onData: () => assert.fail('data'), onDrain: () => {}, onClose: () => {} })
  socket.write(Uint8Array.of(22, 3, 1, 16, 0, 1))
  await until(() => connection.arrivedBytes === 6, 'the first bytes of the record')
})

test('a member listens within the ports of its host, and says so if none is free', async (context) => {
  const site = await realSite(context, 'tls')
  const taken = createServer()
  const last = await listenOnHost(taken, '127.0.0.1')
  context.after(() => taken.close())
  assert.equal((taken.address() as AddressInfo).address, '127.0.0.1')
  const within = (first: number) => openHostNetwork({ ...host, ports: { first, last } }, site.network)
  await assert.rejects(site.member('ana#1', within(last - 1)), { message: /No port from \d+ to \d+ is free/ })
  const port = portOf(site, await site.member('ana#2', within(last - 100)))
  assert.ok(last - 100 < port && port < last)
})

test('a damaged key of the host is refused without being shown', async (context) => {
  const site = await realSite(context, 'tls')
  assert.throws(() => openHostNetwork({ ...host, key: 'secret' }, site.network), {
    code: 'state-damaged',
    message: 'The key or a certificate of the host "a" cannot be read.',
  })
})
