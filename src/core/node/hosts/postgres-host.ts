/**
 * The host of a member that has only the URL of a PostgreSQL database. It exists in memory, for as long as the member does.
 *
 * The first member stores the system's authority in the engine, and every member issues its host's certificate with it. So
 * access to the schema admits a host, and there are no tokens and no agent (docs/explanation/security.md).
 */
import { createSocket } from 'node:dgram'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { isIP } from 'node:net'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import { parsePostgresAddress } from '../../../engines/postgres/connection/postgres-address.ts'
import { objectOf, text } from '../../../kernel/schemas.ts'
import type { Engine } from '../../../platform/engine.ts'
import { checkedJson } from '../local/checked-json.ts'
import { createAuthority, issueIntermediate } from './certificates.ts'
import { hostIdentityOf } from './host-identity.ts'
import type { NetworkHost } from './host-network.ts'
import { authorityKey } from './host-rows.ts'
import { isHostAddress } from './listen-on-host.ts'

const authoritySchema = objectOf({ certificate: text(65_536), key: text(65_536) })
const loopback = '127.0.0.1'

/** @throws CardumenError `option-invalid`, `name-invalid`, `state-damaged`, and what the engine throws. */
export async function postgresHost(engine: Engine, url: string, stateFolder: string): Promise<NetworkHost> {
  const identity = hostIdentityOf(stateFolder)
  const [address, stored] = await Promise.all([identity.address ?? addressTowards(url), storedAuthority(engine)])
  const authority = checkedJson(authoritySchema, stored)
  const own = authority && attempt(() => issueIntermediate(authority, { name: identity.id }))
  if (authority === undefined || own === undefined)
    throw new CardumenError('state-damaged', `The row "${authorityKey}" of the engine cannot be read.`, {
      hint: 'Stop all members and delete that row. The next member that joins creates a new authority.',
    })
  return { ...identity, ...own, address, authority: authority.certificate, hasAgent: false, relayEngine: engine }
}

/** Of members that join an empty system together, the first write wins. */
async function storedAuthority(engine: Engine): Promise<Uint8Array> {
  const key = authorityKey
  const stored = await engine.get(key)
  if (stored !== undefined) return stored.value
  const value = Buffer.from(JSON.stringify(createAuthority({ name: 'Cardumen authority' })))
  const { reads } = await engine.transact({
    conditions: [{ kind: 'absent', key }],
    then: [{ kind: 'put', key, value }],
    otherwise: [{ kind: 'get', key }],
  })
  return reads[0]?.value ?? value
}

/**
 * The address from which this machine's packets leave for the database. A UDP socket learns it without sending any. Behind a
 * proxy on this machine it is the loopback address, and other hosts then reach this one through the database.
 */
async function addressTowards(url: string): Promise<string> {
  const { servers } = parsePostgresAddress(url)
  const targets = await Promise.all(
    servers.map(async ({ host, port }) => {
      const found = host.startsWith('/') ? [] : await lookup(host, { all: true, order: 'ipv4first' }).catch(() => [])
      return found.map(({ address }) => ({ address, port }))
    }),
  )
  const owns: string[] = []
  for (const { address, port } of targets.flat()) {
    await using socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4')
    socket.connect(port, address)
    const own = await once(socket, 'connect').then(
      () => socket.address().address,
      () => undefined,
    )
    if (own !== undefined && isHostAddress(own)) owns.push(own)
  }
  // One of several servers may be on this machine.
  return (servers.length > 1 ? owns.find((own) => !/^(?:127\.|::1$)/.test(own)) : undefined) ?? owns[0] ?? loopback
}
