/** What the store on ordered keys needs of its engine. The engine's limits on keys and operations do not apply here. */
import type { Done } from '../../platform/apply-transaction.ts'
import type { CheckedTransaction } from '../../platform/checked-transaction.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Condition, Engine, Entry, Operation, Transaction } from '../../platform/engine.ts'

export interface Keys extends Pick<Engine, 'list' | 'watch' | 'background'> {
  readonly clock: Omit<Clock, 'soon'>
  /** @throws CardumenError `closed`, or the engine's failure. */
  checkOpen(): void
  /** One item for each key, from one moment. */
  read(keys: readonly string[]): Promise<readonly (Entry | undefined)[]>
  /** Executes transactions in the order of the calls. They are not copied, and may have a `PrefixDeletion`. */
  commit(checked: CheckedTransaction): Promise<Done>
  /** Like `Engine.deleteWhileFull`. */
  deleteWhileFull?(deletion: Operation): Promise<void>
}

export const rowsPerPage = 256

export function sized(transaction: Transaction): CheckedTransaction {
  const { conditions = [], then, otherwise = [] } = transaction
  return { transaction, sizeBytes: sizeOf(conditions) + sizeOf(then) + sizeOf(otherwise) }
}

function sizeOf(items: readonly (Condition | Operation)[]): number {
  let sizeBytes = 0
  for (const item of items) {
    sizeBytes += item.key.length
    if (item.kind === 'put') sizeBytes += item.value.length
    else if (item.kind === 'value') sizeBytes += item.equals.length
  }
  return sizeBytes
}

/** With the version 0, the key must be absent. */
export function hasVersion(key: string, version = 0): Condition {
  return version === 0 ? { kind: 'absent', key } : { kind: 'revision', key, equals: version as Entry['revision'] }
}

export function put(key: string, value: Uint8Array): Operation {
  return { kind: 'put', key, value }
}

export function deletion(key: string): Operation {
  return { kind: 'delete', key }
}

export function get(key: string): Operation {
  return { kind: 'get', key }
}

export async function* pagesOf(keys: Keys, prefix: string): AsyncGenerator<readonly Entry[], void> {
  let after = ''
  for (;;) {
    const { entries, more } = await keys.list(prefix, { after, entriesMax: rowsPerPage })
    yield entries
    if (!more) return
    after = entries.at(-1)?.key ?? after
  }
}

export async function latestRevision(keys: Keys): Promise<number> {
  return (await keys.list('runs/none', { entriesMax: 1 })).revision
}
