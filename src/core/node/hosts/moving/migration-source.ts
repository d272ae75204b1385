/** The side of a migration that the system leaves: a SQLite file, or a server. */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import { isPostgresAddress } from '../../../../engines/engine-address.ts'
import type { Snapshot } from '../../../../engines/engine-snapshot.ts'
import { lockState } from '../../../../engines/sqlite/state-backup.ts'
import { movedAway } from '../../../../engines/sqlite/sqlite-schema.ts'
import { stateFiles } from '../../../../engines/sqlite/state-files.ts'
import type { Moved, Transfer } from '../../../../engines/engine-transfer.ts'
import type { HostFile } from '../host-file.ts'
import { rootAccessOf } from '../root-access.ts'
import { beginTransfer, checkSameSystem, freeze, snapshotOf, thaw, type TransferOptions } from './transfer-steps.ts'

export interface Source extends AsyncDisposable {
  readonly systemId: string
  /** Absent for a file. */
  readonly transfer?: Transfer
  /** Where the system has gone, if it has. */
  readonly moved: Moved | undefined
  /** Closes the system while `copy` runs, and then for good. If `copy` fails, the system opens again. */
  handOver(copy: (snapshot: Snapshot) => Promise<Moved>): Promise<void>
  /** The error for a target that is not the one where the system has gone. */
  refusal(moved: Moved): CardumenError
}

/** @throws CardumenError `state-in-use`, `state-newer`, `state-damaged`. */
export async function fileSource(folder: string): Promise<Source> {
  const state = await lockState(folder)
  return {
    systemId: state.systemId,
    moved: state.moved,
    handOver: async (copy) => state.markMoved(await copy(state)),
    refusal: (moved) => movedAway(stateFiles(folder).database, moved),
    [Symbol.asyncDispose]: async () => state[Symbol.dispose](),
  }
}

/**
 * @param from - an address, or the host whose etcd it is.
 * @throws CardumenError `system-absent`, `state-in-use`, and the errors of the server.
 */
export async function serverSource(from: string | HostFile, options: TransferOptions): Promise<Source> {
  await using stack = new AsyncDisposableStack()
  const access = typeof from === 'string' ? { address: from } : rootAccessOf(options.folder, options)
  const transfer = stack.use(await beginTransfer(access, options))
  if (transfer.record === undefined)
    throw new CardumenError('system-absent', `There is no system at ${transfer.label}.`)
  const { systemId, stage, taker, closed = '', transfer: id = '' } = transfer.record
  const host = typeof from === 'string' ? undefined : from
  if (host !== undefined) checkSameSystem(transfer, host.systemId)
  const refusal = (): CardumenError =>
    new CardumenError('state-in-use', closed, { hint: 'It cannot be moved to a second place.' })
  // An older record names its taker at this stage, whose SQLite file may be in use already.
  if (stage === 'frozen' && taker !== undefined && taker !== host?.id) throw refusal()
  stack.move()
  return {
    systemId,
    transfer,
    moved: stage === 'emptied' ? { address: taker ?? '', transfer: id } : undefined,
    async handOver(copy) {
      await freeze(transfer, 'migrate')
      let moved: Moved
      try {
        moved = await copy(await snapshotOf(transfer))
      } catch (error) {
        if (taker === undefined) await thaw(transfer)
        throw error
      }
      await transfer.leave(movedText(moved, host !== undefined), moved)
    },
    refusal,
    [Symbol.asyncDispose]: () => transfer[Symbol.asyncDispose](),
  }
}

function movedText({ address }: Moved, hasHosts: boolean): string {
  const leave = hasHosts && !isPostgresAddress(address) ? ' On other hosts, run "cardumen host leave --force".' : ''
  const use = isPostgresAddress(address) ? ' Set CARDUMEN_ENGINE to its URL.' : ''
  return `The system has moved to ${address}.${use} If "cardumen migrate" was interrupted, repeat it.${leave}`
}
