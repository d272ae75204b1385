/**
 * What an administrator does, on any host, with etcd's root password: admit hosts and expel them.
 *
 * A host's user in etcd is justified by a row: first its token's, then its own. The row is written before the user, and
 * users without a row are deleted, so a command that is killed at any point leaves nothing behind for good.
 */
import { randomBytes } from 'node:crypto'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { EtcdClient } from '../../../engines/etcd/etcd-client.ts'
import { openEtcdEngine } from '../../../engines/etcd/etcd-engine.ts'
import { leaseIdOf, leaseNumberOf } from '../../../engines/etcd/etcd-layout.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import { decodePortRow, portPrefix } from '../../../kernel/ports/server-rows.ts'
import type { Engine, LeaseId } from '../../../platform/engine.ts'
import { drainedKeyOf } from '../../members/drained-hosts.ts'
import { fingerprintOf, issueIntermediate } from './certificates.ts'
import { addRole, addUser, deleteUser, ignoring, namesOf, newSecret, roleOf, userOf } from './etcd-users.ts'
import { enrolledHost, type HostCredentials, hostFormat, writeHostFile } from './host-file.ts'
import { agentRows, hostReports, hostRows, lendingRows, memberRows, tokenRows, unknownHost } from './host-rows.ts'
import { type PasswordOptions, type RootAccess, rootAccessOf } from './root-access.ts'
import { seal } from './sealing.ts'
import { replaceStoredAuthority, storedAuthority, storeNewAuthority } from './stored-authority.ts'
import { tokenAgentsMax, tokenKey, tokenText } from './token.ts'

export interface TokenReport {
  readonly id: string
  /** Milliseconds since 1970. */
  readonly expiresMs: number
}

const tokenTtlMsMin = 1_000
const tokenTtlMsMax = 30 * 86_400_000

export class Administration implements AsyncDisposable {
  readonly engine: Engine
  readonly #root: RootAccess
  readonly #client: EtcdClient

  /** For an enrolled state folder. */
  static async open(folder: string, options: PasswordOptions): Promise<Administration> {
    const root = rootAccessOf(folder, options)
    return new Administration(
      root,
      await openEtcdEngine({ ...root, folder, systemId: enrolledHost(folder).systemId, acceptsEarlier: true }),
    )
  }

  /** Takes over the engine. */
  constructor(root: RootAccess, engine: Engine) {
    this.engine = engine
    this.#root = root
    this.#client = new EtcdClient(root)
  }

  /** Admits a host whose row exists, without a token. The first one also brings about the role and the authority. */
  async admit(id: string, password: string): Promise<HostCredentials> {
    await addRole(this.#client)
    await storeNewAuthority(this.#client, this.#root.password)
    await this.clearUsers()
    const credentials = await this.#credentialsFor(id, password)
    await this.#addUser(id, password)
    return credentials
  }

  /** @throws CardumenError `system-absent` if no agent is running that could redeem it. */
  async createToken(ttlMs: number): Promise<TokenReport & { readonly token: string }> {
    if (!(ttlMs >= tokenTtlMsMin && ttlMs <= tokenTtlMsMax))
      throw invalidOption('--ttl', `${ttlMs} ms`, 'from 1s to 30d')
    await this.clearUsers()
    const hosts = (await hostReports(this.engine)).toSorted((left, right) => +right.hasAgent - +left.hasAgent)
    if (hosts[0]?.hasAgent !== true)
      throw new CardumenError('system-absent', 'No host of the system is up, so none could redeem a token.')
    const id = randomBytes(8).toString('hex')
    const password = newSecret()
    const credentials = await this.#credentialsFor(id, password)
    const token = {
      id,
      secret: newSecret(),
      authority: fingerprintOf(credentials.authority),
      engine: this.#root.address,
      agents: hosts.flatMap((host) => host.agent ?? []).slice(0, tokenAgentsMax),
    }
    const row = {
      expiresMs: Date.now() + ttlMs,
      proofKey: tokenKey(token, 'proof').toString('hex'),
      sealed: seal(tokenKey(token, 'seal'), JSON.stringify(credentials)),
    }
    const lease = await this.#client.call('Lease/LeaseGrant', { 1: Math.ceil(ttlMs / 1_000) })
    await this.engine.transact({ then: [tokenRows.put(id, row, leaseIdOf(lease.bigint(2)))] })
    await this.#addUser(id, password)
    return { id, expiresMs: row.expiresMs, token: tokenText(token) }
  }

  /** The tokens that have not been used, in the order in which they expire. */
  async tokens(): Promise<TokenReport[]> {
    await this.clearUsers()
    return (await tokenRows.list(this.engine))
      .filter((row) => row.value.redeemer === undefined)
      .map((row) => ({ id: row.name, expiresMs: row.value.expiresMs }))
      .toSorted((left, right) => left.expiresMs - right.expiresMs)
  }

  /** @throws CardumenError `name-unknown`; `token-refused` if a host has used it. */
  async revokeToken(id: string): Promise<void> {
    const deleted = await this.engine.delete(tokenRows.key(id))
    await this.clearUsers()
    const host = (await hostRows.list(this.engine)).find((row) => row.value.id === id)
    if (host !== undefined)
      throw new CardumenError('token-refused', `The token ${id} was already used by the host "${host.name}".`, {
        hint: `To remove that host: cardumen host expel ${host.name}`,
      })
    if (deleted === undefined)
      throw new CardumenError('name-unknown', `No token has the id ${id}.`, { hint: '"cardumen token ls" lists them.' })
  }

  /** @throws CardumenError `name-unknown`. */
  async expel(name: string): Promise<void> {
    await this.clearUsers()
    const host = await hostRows.get(this.engine, name)
    if (host === undefined) throw unknownHost(name)
    // Without its user, the host cannot replace the members that are removed next.
    await deleteUser(this.#client, userOf(this.#client, host.value.id))
    await removeHost(this.engine, this.#client, { name, id: host.value.id })
  }

  /** @throws CardumenError `engine-refused` if the host of this folder was expelled, since none would be left. */
  async checkReplaceable(folder: string): Promise<void> {
    const { id, name } = enrolledHost(folder)
    if ((await hostRows.get(this.engine, name))?.value.id === id) return
    throw new CardumenError('engine-refused', `The host "${name}" no longer belongs to the system.`, {
      hint: 'Run this command on a host that "cardumen host ls" lists.',
    })
  }

  /** Expels all hosts but that of the folder, which gets a new password and a certificate of the new authority. */
  async replaceAuthority(folder: string): Promise<void> {
    const own = enrolledHost(folder)
    for (const { name, value } of await hostRows.list(this.engine)) if (value.id !== own.id) await this.expel(name)
    await replaceStoredAuthority(this.#client, this.#root.password)
    writeHostFile(folder, { ...own, ...(await this.admit(own.id, newSecret())) })
  }

  /** Deletes the users of tokens that have expired, and of hosts that have left. */
  async clearUsers(): Promise<void> {
    const client = this.#client
    // Read in this order, a token that is being created or redeemed is seen in at least one of its rows.
    const users = (await namesOf(client, 'User')).filter((user) => user.startsWith(userOf(client, '')))
    const tokens = (await tokenRows.list(this.engine)).map((row) => row.name)
    const hosts = (await hostRows.list(this.engine)).map((row) => row.value.id)
    const justified = new Set([...tokens, ...hosts].map((id) => userOf(client, id)))
    for (const user of users) if (!justified.has(user)) await deleteUser(client, user)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#client.close()
    await this.engine.close()
  }

  async #credentialsFor(id: string, password: string): Promise<HostCredentials> {
    const authority = await storedAuthority(this.#client, this.#root.password)
    return {
      format: hostFormat,
      systemId: this.engine.systemId,
      id,
      engine: { address: this.#root.address, ca: this.#root.ca, user: userOf(this.#client, id), password },
      authority: authority.certificate,
      ...issueIntermediate(authority, { name: id }),
    }
  }

  #addUser(id: string, password: string): Promise<void> {
    return addUser(this.#client, userOf(this.#client, id), password, roleOf(this.#client))
  }
}

/** Ends the leases of a host's members and agent. Its row goes last, so that an interrupted removal can be repeated. */
export async function removeHost(
  engine: Engine,
  client: EtcdClient,
  { name, id }: { readonly name: string; readonly id: string },
): Promise<void> {
  await engine.delete(tokenRows.key(id))
  const members = (await memberRows.list(engine)).filter((row) => row.value.host === name)
  await reserveIdentities(engine, client, new Set(members.map((row) => row.entry.lease)))
  for (const row of [...members, await agentRows.get(engine, name)]) {
    if (row === undefined) continue
    const { key, lease } = row.entry
    if (lease === undefined) await engine.delete(key)
    else await client.call('Lease/LeaseRevoke', { 1: leaseNumberOf(lease) }).catch(ignoring('lease-absent'))
  }
  await engine.delete(drainedKeyOf(name))
  await engine.delete(lendingRows.key(name))
  await engine.delete(hostRows.key(name))
}

/**
 * An owner that is cut off does not learn that its lease was revoked, and acts until the lease's time is over. So each
 * identity under these leases stays taken for that long, under a new lease that is never renewed.
 */
async function reserveIdentities(
  engine: Engine,
  client: EtcdClient,
  leases: ReadonlySet<LeaseId | undefined>,
): Promise<void> {
  for await (const { entries } of pagesOf(engine, portPrefix)) {
    for (const { key, value, lease, revision } of entries) {
      if (lease === undefined || !leases.has(lease) || decodePortRow(value)?.isKept !== true) continue
      const grantedSeconds = (await client.call('Lease/LeaseTimeToLive', { 1: leaseNumberOf(lease) })).number(4)
      const reserving = leaseIdOf((await client.call('Lease/LeaseGrant', { 1: grantedSeconds + 1 })).bigint(2))
      await engine.transact({
        conditions: [{ kind: 'revision', key, equals: revision }],
        then: [{ kind: 'put', key, value, lease: reserving }],
      })
    }
  }
}
