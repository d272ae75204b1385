/**
 * Access to etcd as its root user, which only administration needs: where the password comes from, and how authentication
 * is turned on in a new etcd.
 */
import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { EtcdAccess } from '../../../engines/etcd/etcd-address.ts'
import { EtcdClient } from '../../../engines/etcd/etcd-client.ts'
import { prefixEnd, range, rangeAnswer } from '../../../engines/etcd/kv-messages.ts'
import { layoutOf } from '../../../engines/etcd/etcd-layout.ts'
import { readEditedFile, readPrivateFile, writePrivateFileOnce } from '../local/private-file.ts'
import { addRole, addUser, ignoring, namesOf, newSecret, roleOf } from './etcd-users.ts'
import { enrolledHost } from './host-file.ts'

export interface PasswordOptions {
  readonly passwordFile?: string | undefined
}

export interface RootAccess extends EtcdAccess {
  readonly password: string
}

/** etcd may have been started a moment ago, and still be electing its leader. */
const startMsMax = 30_000
const passwordHint = 'Set CARDUMEN_ENGINE_PASSWORD or give --password-file.'

/** Where `init` leaves a password that it has generated. */
export function passwordPath(folder: string): string {
  return join(folder, 'engine-password')
}

/** @throws CardumenError `system-absent` if the folder is not enrolled, `engine-refused` without a password. */
export function rootAccessOf(folder: string, options: PasswordOptions): RootAccess {
  return asRoot(enrolledHost(folder).engine, rootPassword(folder, options))
}

/**
 * Turns authentication on, unless it is on already. The password is on disk before etcd asks for it.
 * @throws CardumenError `engine-refused` if that could lock other clients out, or the password is needed and missing.
 */
export async function secureEngine(folder: string, access: EtcdAccess, options: PasswordOptions): Promise<RootAccess> {
  const known = rootPassword(folder, options)
  using client = new EtcdClient(access)
  const users = await namesOf(client, 'User', { timeoutMs: startMsMax })
    .catch(ignoring('token-stale'))
    .catch((error: unknown) => {
      const hint =
        'Start a majority of its nodes. Unless "cardumen etcd-config" ran here, give its authority with --engine-ca.'
      throw isCardumenError(error, 'engine-failed') ? restated(error, { hint }) : error
    })
  if (users === undefined) return asRoot(access, known)
  // The role is added first, so it tells the root user of an interrupted attempt from that of an administrator.
  const isRootOurs = known !== undefined && (await namesOf(client, 'Role')).includes(roleOf(client))
  const user = users.find((name) => name !== 'root' || !isRootOurs)
  const sign = user === undefined ? await signOfClients(client) : `it has the user "${user}"`
  if (sign !== undefined) {
    const message = `etcd at ${access.address} has authentication turned off, and turning it on could lock other clients out: ${sign}.`
    const hint = `Stop those clients or give them users, run "etcdctl user add root" and "etcdctl auth enable", and repeat this command with root's password. ${passwordHint}`
    throw new CardumenError('engine-refused', message, { hint })
  }
  const password = known ?? writePrivateFileOnce(passwordPath(folder), `${newSecret()}\n`).trim()
  await addRole(client)
  await client.call('Auth/RoleAdd', { 1: 'root' }).catch(ignoring('exists'))
  await addUser(client, 'root', password, 'root')
  await client.call('Auth/AuthEnable', {}).catch(ignoring('token-stale'))
  return asRoot(access, password)
}

/** Reads the file of `--engine-ca`, however it is indented or wrapped. Only its certificates are kept, since other hosts get a copy. */
export function readEngineCa(path: string): string {
  const blocks = readGiven(path).match(/(?<=-----BEGIN CERTIFICATE-----)[^-]+(?=-----END CERTIFICATE-----)/g) ?? ['']
  try {
    return blocks.map((block) => new X509Certificate(Buffer.from(block, 'base64')).toString()).join('')
  } catch (cause) {
    throw new CardumenError('option-invalid', `${path} is not a certificate in PEM format.`, { cause })
  }
}

/** Ignores the white space that editors and pasting leave around the password in a file. */
export function rootPassword(folder: string, { passwordFile }: PasswordOptions): string | undefined {
  const variable = passwordIn('CARDUMEN_ENGINE_PASSWORD')
  if (passwordFile === undefined && variable !== undefined) return variable
  const password = (
    passwordFile === undefined ? readPrivateFile(passwordPath(folder)) : readGiven(passwordFile)
  )?.trim()
  if (password === '') throw new CardumenError('option-invalid', `${passwordFile ?? passwordPath(folder)} is empty.`)
  return password
}

/** Drops only what `$(cat FILE)` keeps of a file from Windows, so that a password with outer blanks can be given. */
export function passwordIn(variable: string): string | undefined {
  return process.env[variable]?.replaceAll(/^\uFEFF|[\r\n]+$/g, '') || undefined
}

function asRoot({ address, ca }: EtcdAccess, password: string | undefined): RootAccess {
  if (password !== undefined) return { address, ca, user: 'root', password }
  throw new CardumenError('engine-refused', `This needs the password of the user "root" of etcd at ${address}.`, {
    hint: `${passwordHint} If "cardumen init" generated it, it is in the file engine-password in the state folder of that host. To add a host to a system, use "cardumen join".`,
  })
}

async function signOfClients(client: EtcdClient): Promise<string | undefined> {
  const firstKey = async (from: string | Buffer, end: string | Buffer): Promise<string | undefined> =>
    rangeAnswer(await client.call('KV/Range', range(from, { end, limit: 1 }))).found[0]?.key
  const own = `${client.address.prefix}/`
  // As the end of a range, a zero byte means "to the last key".
  const foreign = (await firstKey('\0', own)) ?? (await firstKey(prefixEnd(own), '\0'))
  if (foreign !== undefined) return `it has keys outside ${own}, such as ${JSON.stringify(foreign)}`
  const { holders } = layoutOf(client.address)
  return (await firstKey(holders, prefixEnd(holders))) && 'members of this system are running'
}

function readGiven(path: string): string {
  try {
    return readEditedFile(path)
  } catch (cause) {
    if (isCardumenError(cause)) throw cause
    throw new CardumenError('option-invalid', `${path} cannot be read: ${messageOf(cause)}`, { cause })
  }
}
