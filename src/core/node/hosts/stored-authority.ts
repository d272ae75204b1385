/**
 * The system's authority as etcd keeps it: outside the keys that hosts may read, and sealed with the root password, so that
 * neither a snapshot of etcd nor a gap in its permissions reveals the key. It is never written to a host's disk.
 */
import { scryptSync } from 'node:crypto'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { EtcdClient } from '../../../engines/etcd/etcd-client.ts'
import { compare, operation, range, rangeAnswer, txn } from '../../../engines/etcd/kv-messages.ts'
import { objectOf, text } from '../../../kernel/schemas.ts'
import { checkedJson } from '../local/checked-json.ts'
import { createAuthority, type Credentials } from './certificates.ts'
import { passwordIn } from './root-access.ts'
import { seal, unseal } from './sealing.ts'

const schema = objectOf({ certificate: text(65_536), sealedKey: text(65_536) })
const oldPasswordVariable = 'CARDUMEN_ENGINE_OLD_PASSWORD'

/** Does nothing if the system has an authority. */
export async function storeNewAuthority(client: EtcdClient, password: string): Promise<void> {
  await store(client, password, createAuthority({ name: 'Cardumen authority' }), 0)
}

/** Needs neither the old authority nor the password that it was sealed with. */
export async function replaceStoredAuthority(client: EtcdClient, password: string): Promise<void> {
  const [row] = rangeAnswer(await client.call('KV/Range', range(keyOf(client)))).found
  await store(client, password, createAuthority({ name: 'Cardumen authority' }), row?.revision ?? 0)
}

/** @throws CardumenError `state-damaged`; `engine-refused` if the key was sealed with another password. */
export async function storedAuthority(client: EtcdClient, password: string): Promise<Credentials> {
  const [row] = rangeAnswer(await client.call('KV/Range', range(keyOf(client)))).found
  const stored = checkedJson(schema, row?.value)
  if (row === undefined || stored === undefined)
    throw new CardumenError('state-damaged', `The key ${keyOf(client)} in etcd is missing or damaged.`)
  const { certificate, sealedKey } = stored
  for (const tried of [password, passwordIn(oldPasswordVariable)]) {
    const key = tried === undefined ? undefined : unseal(sealingKey(tried, certificate), sealedKey)
    if (key === undefined) continue
    if (tried !== password) await store(client, password, { certificate, key }, row.revision)
    return { certificate, key }
  }
  throw new CardumenError(
    'engine-refused',
    `The authority's key is sealed with an earlier password of the user "root".`,
    {
      hint: `Run this command once with that password in ${oldPasswordVariable}.`,
    },
  )
}

async function store(client: EtcdClient, password: string, authority: Credentials, revision: number): Promise<void> {
  const { certificate, key } = authority
  const json = JSON.stringify({ certificate, sealedKey: seal(sealingKey(password, certificate), key) })
  await client.call('KV/Txn', txn([compare.revision(keyOf(client), revision)], [operation.put(keyOf(client), json)]))
}

function keyOf(client: EtcdClient): string {
  return `${client.address.adminPrefix}authority`
}

/** The certificate is unique, so it serves as the salt. */
function sealingKey(password: string, certificate: string): Buffer {
  return scryptSync(password, certificate, 32)
}
