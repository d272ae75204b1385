/** What this release does with a system in an earlier format, on any engine: it reads it, or raises its format. */
import { revision } from '../../../base/identifiers.ts'
import type { Signal } from '../../../base/signal.ts'
import type { LeasedRow } from '../../../engines/system-format.ts'
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import type { EtcdAccess } from '../../../engines/etcd/etcd-address.ts'
import type { Password, SharedPassword } from '../../../engines/shared-password.ts'
import type { Snapshot } from '../../../engines/engine-snapshot.ts'
import { leasedRowsOfState, raiseStateFormat, snapshotOfEarlierState } from '../../../engines/sqlite/earlier-state.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import type { RunSnapshot } from '../../../platform/run-snapshot.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import { readHostFile } from '../../../core/node/hosts/host-file.ts'
import { memberRows } from '../../../core/node/hosts/host-rows.ts'
import { ContentReader } from '../../../core/node/hosts/moving/stored-contents.ts'
import { beginTransfer, snapshotOf } from '../../../core/node/hosts/moving/transfer-steps.ts'
import { engineAddressOf, stateFolderOf, type SystemLocation } from '../../../core/node/local/state-folder.ts'
import { earlierMembersRunning, raiseFormatIfStopped } from './earlier-members.ts'

export interface SystemToOpen {
  readonly folder: string
  /** Undefined for SQLite. For PostgreSQL, only the URL. */
  readonly server: EtcdAccess | undefined
  readonly postgresPassword?: Password | SharedPassword | undefined
  readonly signal?: Signal | undefined
}

/** One moment of a system, without the rows under leases. */
export interface EarlierSnapshot extends AsyncDisposable, Pick<Engine, 'systemId' | 'get' | 'list'> {
  /** Undefined in the first format. */
  readonly runs: RunSnapshot | undefined
  /** @throws CardumenError `content-missing`, also for a value that only other hosts have. */
  load(value: StoredValue): Promise<Uint8Array>
}

export function placeOf(location: SystemLocation, folder: string = stateFolderOf(location)): SystemToOpen {
  const address = engineAddressOf(location)
  const enrolled = isPostgresAddress(address) ? undefined : readHostFile(folder)?.engine
  return { folder, server: address === undefined ? enrolled : { ...enrolled, address } }
}

/** @throws CardumenError `release-mismatch` while earlier members are running; nothing has changed then. */
export async function raiseFormat(place: SystemToOpen): Promise<void> {
  if (place.server === undefined) {
    if (await raiseStateFormat(place.folder)) return
    throw earlierMembersRunning(await memberRowsOf(place))
  }
  await using transfer = await beginTransfer(place.server, place)
  await raiseFormatIfStopped(transfer, place.signal)
}

/** Lists the rows of the members whose leases have not expired. */
export async function earlierMembersOf(place: SystemToOpen): Promise<Pick<Engine, 'list'>> {
  const none = revision(0)
  const rows = await memberRowsOf(place)
  const entries = rows.map(({ key, value }) => ({
    key,
    value,
    revision: none,
    createdRevision: none,
    lease: undefined,
  }))
  return {
    list: async (prefix) => ({
      entries: entries.filter(({ key }) => key.startsWith(prefix)),
      revision: none,
      more: false,
    }),
  }
}

async function memberRowsOf(place: SystemToOpen): Promise<readonly LeasedRow[]> {
  if (place.server === undefined) return await leasedRowsOfState(place.folder, memberRows.prefix)
  await using transfer = await beginTransfer(place.server, place)
  return await transfer.leasedRows(memberRows.prefix)
}

export async function openEarlierSnapshot(place: SystemToOpen): Promise<EarlierSnapshot> {
  const { folder, server } = place
  await using stack = new AsyncDisposableStack()
  const transfer = server && stack.use(await beginTransfer(server, place))
  const snapshot = transfer === undefined ? stack.use(await snapshotOfEarlierState(folder)) : await snapshotOf(transfer)
  const contents = new ContentReader(snapshot, { folder, objectStore: transfer?.objectStore }, {})
  const resources = stack.move()
  return {
    systemId: snapshot.systemId,
    ...readerOf(snapshot),
    runs: snapshot.runs,
    load: async (value) => (value instanceof Uint8Array ? value : await contents.whole(value)),
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  }
}

function readerOf(snapshot: Snapshot): Pick<Engine, 'get' | 'list'> {
  return {
    get: async (key) => (await snapshot.get(key)) as Entry | undefined,
    async list(prefix, { after, entriesMax } = {}) {
      const listing = { entries: [] as Entry[], revision: revision(snapshot.revision) }
      for await (const row of snapshot.rows(prefix, after)) {
        if (listing.entries.length === entriesMax) return { ...listing, more: true }
        listing.entries.push(row as Entry)
      }
      return { ...listing, more: false }
    },
  }
}
