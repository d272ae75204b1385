/** Decides which engines reach PostgreSQL through a pooler of their host (`src/engines/postgres/pooler/connection-pooler.ts`). */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { recoverWith } from '../../../base/cardumen-error.ts'
import {
  parsePostgresAddress,
  type PoolerLocation,
  type PostgresAddress,
} from '../../../engines/postgres/connection/postgres-address.ts'
import { isRenewable } from '../../../engines/postgres/connection/postgres-credentials.ts'
import { addressForPooler } from '../../../engines/postgres/pooler/pooled-database.ts'
import { siblingModule } from '../../../os/sibling-module.ts'
import { hasSocketFiles, openSocketFolder } from '../../../os/socket-folder.ts'

/** The socket of a member's pooler. Its confined programs can connect to that, but can neither find nor start one. */
const poolerVariable = 'CARDUMEN_POOLER_SOCKET'
/** The `loginId` of the member's URL if the host has stored it, which a confined program cannot read. */
const storedLoginVariable = 'CARDUMEN_POOLER_LOGIN'

/** `cardumen join URL` creates this file. */
export function pooledMarkPath(stateFolder: string): string {
  return join(stateFolder, 'pooled')
}

/** `cardumen join URL` stores its login here, for the processes that have an earlier one. */
export function renewalPath(stateFolder: string): string {
  return join(stateFolder, 'login.json')
}

interface Login {
  readonly url: string
  readonly password?: string | undefined
}

/**
 * Undefined if the engine opens its own connections.
 * @param servesPrograms - true for the mounts that members start, which share a pooler on every host.
 */
export async function poolerLocationOf(
  stateFolder: string,
  login: Login,
  servesPrograms = false,
): Promise<PoolerLocation | undefined> {
  if (!hasSocketFiles) return undefined
  if ('permission' in process) return await inheritedPoolerOf(login)
  if (!(servesPrograms || existsSync(pooledMarkPath(stateFolder)))) return undefined
  if ((await openSocketFolder(stateFolder, '').catch(recoverWith(undefined, 'state-unwritable'))) === undefined)
    return undefined
  const entry = fileURLToPath(siblingModule(import.meta.url, '../../../cli/pooler'))
  return { kind: 'own', stateFolder, entry }
}

/** Tells a confined program of its member's pooler. Empty without one, to override a value from another host. */
export async function poolerVariablesOf(address: PostgresAddress): Promise<Record<string, string>> {
  return {
    [poolerVariable]: address.pooler === undefined ? '' : await socketOf(address.pooler, address),
    [storedLoginVariable]: isRenewable(address) ? (address.loginId ?? '') : '',
  }
}

/** Undefined if the program joins another system than its member, or with another login. */
async function inheritedPoolerOf({ url, password }: Login): Promise<PoolerLocation | undefined> {
  const path = process.env[poolerVariable]
  if (!path) return undefined
  const { poolerPathIn } = await import('../../../engines/postgres/pooler/pooler-process.ts')
  const address = addressForPooler(parsePostgresAddress(url, process.env, password))
  const isStored = address.loginId !== undefined && address.loginId === process.env[storedLoginVariable]
  return poolerPathIn(dirname(path), address, isStored) === path ? { kind: 'inherited', path } : undefined
}

async function socketOf(location: PoolerLocation, address: PostgresAddress): Promise<string> {
  const { poolerPathOf } = await import('../../../engines/postgres/pooler/pooler-process.ts')
  return await poolerPathOf(location, addressForPooler(address))
}
