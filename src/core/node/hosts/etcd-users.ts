/**
 * A system's part of etcd's Auth API: one role, which may read and write only the system's data, and a user with that role
 * for each host. Every step may be repeated.
 */
import { randomBytes } from 'node:crypto'
import type { CallOptions, EtcdClient } from '../../../engines/etcd/etcd-client.ts'
import { type Reason, reasonOf } from '../../../engines/etcd/etcd-failure.ts'
import { prefixEnd } from '../../../engines/etcd/kv-messages.ts'

const readAndWrite = 2

/** For `catch`: ignores the error with which etcd says that a step was already done. */
export function ignoring(reason: Reason): (error: unknown) => undefined {
  return (error) => {
    if (reasonOf(error) !== reason) throw error
  }
}

export function newSecret(): string {
  return randomBytes(24).toString('hex')
}

export function roleOf(client: EtcdClient): string {
  return `cardumen:${client.address.prefix}`
}

export function userOf(client: EtcdClient, hostId: string): string {
  return `${roleOf(client)}:${hostId}`
}

export async function namesOf(client: EtcdClient, kind: 'User' | 'Role', options?: CallOptions): Promise<string[]> {
  return (await client.call(`Auth/${kind}List`, {}, options)).repeated(2).map(String)
}

export async function addRole(client: EtcdClient): Promise<void> {
  const { dataPrefix } = client.address
  await client.call('Auth/RoleAdd', { 1: roleOf(client) }).catch(ignoring('exists'))
  const permission = { 1: readAndWrite, 2: dataPrefix, 3: prefixEnd(dataPrefix) }
  await client.call('Auth/RoleGrantPermission', { 1: roleOf(client), 2: permission })
}

/** A user that exists gets the new password. */
export async function addUser(client: EtcdClient, user: string, password: string, role: string): Promise<void> {
  const added = await client.call('Auth/UserAdd', { 1: user, 2: password, 3: {} }).catch(ignoring('exists'))
  if (added === undefined) await client.call('Auth/UserChangePassword', { 1: user, 2: password })
  await client.call('Auth/UserGrantRole', { 1: user, 2: role })
}

export async function deleteUser(client: EtcdClient, user: string): Promise<void> {
  await client.call('Auth/UserDelete', { 1: user }).catch(ignoring('absent'))
}
