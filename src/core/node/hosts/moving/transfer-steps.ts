/**
 * The steps that backups, restores and migrations share, for etcd and PostgreSQL alike.
 *
 * What concerns hosts belongs to one server and is never sent with the state. So a backup does not contain the
 * authority's key, and a restore cannot bring back a host that was expelled.
 */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import type { Signal } from '../../../../base/signal.ts'
import { convertingText, systemFormat } from '../../../../engines/system-format.ts'
import { isPostgresAddress } from '../../../../engines/engine-address.ts'
import type { EtcdAccess } from '../../../../engines/etcd/etcd-address.ts'
import { EtcdTransfer } from '../../../../engines/etcd/etcd-transfer.ts'
import type { Password, SharedPassword } from '../../../../engines/shared-password.ts'
import { type NoteOptions, type Snapshot, withFormatRaised } from '../../../../engines/engine-snapshot.ts'
import { hasAllRows, type Transfer } from '../../../../engines/engine-transfer.ts'
import { deleteUser, namesOf, userOf } from '../etcd-users.ts'
import { agentRows, hostsPrefixes, isHostsKey, memberRows } from '../host-rows.ts'
import { type InitOptions, initSystem } from '../init.ts'

export type TransferOptions = Omit<InitOptions, 'engine' | 'fill' | 'existing'> & NoteOptions

interface BeginOptions {
  readonly signal?: Signal | undefined
  readonly postgresPassword?: Password | SharedPassword | undefined
}

const namesShownMax = 8

/** @param access - for PostgreSQL, only the URL. */
export async function beginTransfer(access: EtcdAccess, { signal, postgresPassword }: BeginOptions): Promise<Transfer> {
  if (!isPostgresAddress(access.address)) return await EtcdTransfer.begin(access)
  const { PostgresTransfer } = await import('../../../../engines/postgres/postgres-transfer.ts')
  return await PostgresTransfer.begin(access.address, signal, postgresPassword)
}

/** Lets `write` put a system on a server. For etcd, it also does what `init` does. Returns the finished transfer. */
export async function writeTo(
  address: string,
  options: TransferOptions,
  write: (target: Transfer) => Promise<void>,
): Promise<{ readonly engine: string; readonly revision: number }> {
  let written = { engine: '', revision: 0 }
  const fill = async (access: EtcdAccess): Promise<void> => {
    await using target = await beginTransfer(access, options)
    await write(target)
    written = { engine: target.label, revision: target.revision }
  }
  if (isPostgresAddress(address)) await fill({ address })
  else await initSystem({ ...options, engine: address, fill })
  return written
}

/** @throws CardumenError `system-absent`, `state-in-use`. */
export function snapshotOf(transfer: Transfer): Promise<Snapshot> {
  checkHasAllRows(transfer)
  return transfer.snapshot(isHostsKey)
}

/** @throws CardumenError `state-in-use` while anything runs on any host. */
export async function freeze(transfer: Transfer, command: 'migrate' | 'restore'): Promise<void> {
  checkHasAllRows(transfer)
  const running = await transfer.freeze(unfinished(command), [agentRows.prefix, memberRows.prefix])
  if (running.length === 0) return
  const names = running.slice(0, namesShownMax).map((key) => key.replace(/^agent\//, 'host ').replace('/', ' '))
  if (running.length > namesShownMax) names.push(`and ${running.length - namesShownMax} more`)
  throw new CardumenError('state-in-use', `The system is running: ${names.join(', ')}.`, {
    hint: 'Stop the containers or run "cardumen down" on every host, and end the programs that joined on their own. A host that has died counts until its leases expire.',
  })
}

/** Opens a frozen system after a failure. If that fails too, the record itself says which command to repeat. */
export async function thaw(transfer: Transfer): Promise<void> {
  await transfer.open().catch(() => undefined)
}

/** Writes the rows, and leaves the system closed. @param kept - the prefixes of rows that stay, besides those of hosts. */
export async function fillWith(
  transfer: Transfer,
  snapshot: Snapshot,
  command: 'migrate' | 'restore',
  options: NoteOptions,
  kept: readonly string[] = [],
): Promise<void> {
  // When the system left, its hosts kept their users only to be told where it had gone.
  if (transfer instanceof EtcdTransfer && transfer.record?.stage === 'emptied')
    for (const user of await namesOf(transfer.client, 'User'))
      if (user.startsWith(userOf(transfer.client, ''))) await deleteUser(transfer.client, user)
  await transfer.fill(withFormatRaised(snapshot), unfinished(command), [...hostsPrefixes, ...kept], options)
  if (snapshot.format < systemFormat) options.onNote?.(convertingText)
}

/** @throws CardumenError `state-in-use` */
export function checkSameSystem({ record, label }: Transfer, systemId: string): void {
  if ((record?.systemId ?? systemId) === systemId) return
  const hint = isPostgresAddress(label)
    ? 'Choose another schema with "?schema=NAME". If a program has created that system by mistake, drop its schema.'
    : 'Check the address, or choose another prefix.'
  throw new CardumenError('state-in-use', `${label} belongs to another system.`, { hint })
}

function checkHasAllRows(transfer: Transfer): void {
  if (transfer.record !== undefined && !hasAllRows(transfer))
    throw new CardumenError('state-in-use', transfer.record.closed ?? '', {
      hint: `${transfer.label} has no current state to copy.`,
    })
}

export function unfinished(command: string): string {
  return `The system is closed until "cardumen ${command}" has finished. If that was interrupted, repeat it.`
}
