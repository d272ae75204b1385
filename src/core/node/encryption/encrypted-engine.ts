/**
 * An engine that encrypts users' values before another engine stores them. It sends the same requests, in the same order.
 *
 * A value that is not encrypted is read as it is. That serves calls from SQL, and a system that is being converted. A value
 * that cannot be decrypted is also read as it is, so its reader finds it damaged, and writes it back unchanged.
 */
import { viewOf } from '../../../base/object-view.ts'
import { hasUserValues } from '../../../platform/encryption.ts'
import type {
  Change,
  Engine,
  Entry,
  Operation,
  Transaction,
  TransactionResult,
  WatchBatch,
} from '../../../platform/engine.ts'
import { mentionsIn } from '../../../platform/run-mentions.ts'
import type { CommittedRow, StagedRow, Staging } from '../../../platform/staging.ts'
import { encryptedRuns, encryptedWrite, throwAsExecuted } from './encrypted-runs.ts'
import type { KeyRing } from './key-ring.ts'

/** These parts of an engine neither take nor return a value of a user. `objectStore` gets large values that are encrypted already. */
type WithoutValues =
  | ('systemId' | 'failure' | 'background' | 'lastError' | 'isRemote' | 'writeCount' | 'time' | 'measureTime' | 'tidy')
  | (
      | 'objectStore'
      | 'objectSpace'
      | 'delete'
      | 'deleteWhileFull'
      | 'untilChanged'
      | 'endClients'
      | 'forgetHistory'
      | 'query'
    )
  | ('grantLease' | 'inheritedLeases' | 'onServerStarted' | 'endLeaseOfDead' | 'suspect')
  | ('close' | typeof Symbol.asyncDispose)

/** A new method of `Engine` does not compile until it is either listed above or replaced below. */
type Replaced = { readonly [Name in Exclude<keyof Engine, WithoutValues>]: Engine[Name] }

export function encryptedEngine(stored: Engine, ring: KeyRing): Engine {
  const clearEntry = <Row extends Pick<Entry, 'key' | 'value'>>(row: Row): Row =>
    hasUserValues(row.key) ? { ...row, value: ring.decryptNow(row.value) } : row
  const clearIfAny = (entry: Entry | undefined): Entry | undefined => entry && clearEntry(entry)
  const clearEntries = (entries: readonly Entry[]): readonly Entry[] => entries.map(clearEntry)
  const clearChange = (change: Change): Change => (change.kind === 'put' ? clearEntry(change) : change)
  const clearBatch = (batch: WatchBatch): WatchBatch => ({ ...batch, changes: batch.changes.map(clearChange) })
  const clearReads = (result: TransactionResult): TransactionResult => ({
    ...result,
    reads: result.reads.map(clearIfAny),
  })
  const decryptReads = (result: TransactionResult): TransactionResult | Promise<TransactionResult> => {
    const clear = result.reads.length === 0 ? result : ring.decryptAll(result, clearReads)
    return clear instanceof Promise ? clear.catch(throwAsExecuted) : clear
  }
  const getMany = stored.getMany?.bind(stored)
  const whenBlocked = stored.whenBlocked?.bind(stored)
  const replaced: Replaced = {
    encryption: ring,
    unencrypted: stored,
    runs: encryptedRuns(stored.runs, ring),
    staging: stored.staging && encryptedStaging(stored.staging, ring),
    get: async (key) => await ring.decryptAll(await stored.get(key), clearIfAny),
    getMany: getMany && (async (keys) => await ring.decryptAll(await getMany(keys), clearEntries)),
    async list(prefix, options) {
      const listing = await stored.list(prefix, options)
      return { ...listing, entries: await ring.decryptAll(listing.entries, clearEntries) }
    },
    transact: async (transaction) => await decryptReads(await stored.transact(encryptedTransaction(ring, transaction))),
    put: async (key, value, options) =>
      await stored.put(key, encryptedValue(ring, key, value, options?.lease), options),
    watch: (prefix, options) => mapped(stored.watch(prefix, options), (batch) => ring.decryptAll(batch, clearBatch)),
    whenBlocked: whenBlocked && ((transaction, onMade) => whenBlocked(encryptedTransaction(ring, transaction), onMade)),
  }
  return viewOf(() => stored, replaced as Partial<Engine>)
}

function encryptedValue(ring: KeyRing, key: string, value: Uint8Array, lease: string | undefined): Uint8Array {
  return lease === undefined && hasUserValues(key) ? ring.encrypt(value) : value
}

function encryptedTransaction(ring: KeyRing, transaction: Transaction): Transaction {
  const { then, otherwise, runs } = transaction
  const encrypted = (operation: Operation): Operation =>
    operation.kind === 'put'
      ? { ...operation, value: encryptedValue(ring, operation.key, operation.value, operation.lease) }
      : operation
  const mentions = runs && mentionsIn(runs)
  return {
    ...transaction,
    then: then.map(encrypted),
    ...(otherwise && { otherwise: otherwise.map(encrypted) }),
    runs: runs?.map((write) => encryptedWrite(ring, write, mentions?.length !== 0)),
    mentions: mentions && ring.encrypt(mentions),
  }
}

function encryptedStaging(staging: Staging, ring: KeyRing): Staging {
  const encrypted = (row: StagedRow): StagedRow => ({ ...row, value: ring.encrypt(row.value) })
  const clearRows = (rows: readonly CommittedRow[]): readonly CommittedRow[] =>
    rows.map((row) => ({ ...row, value: ring.decryptNow(row.value), storedBytes: row.value.length }))
  return viewOf(() => staging, {
    addIn: (transaction, row) => staging.addIn(transaction, encrypted(row)),
    add: (row) => staging.add(encrypted(row)),
    rewrite: (rows) => staging.rewrite(rows.map(encrypted)),
    read: async (among) => await ring.decryptAll(await staging.read(among), clearRows),
  })
}

/** Unlike a generator, this can be ended while it waits for an item. */
function mapped<Item>(items: AsyncIterable<Item>, map: (item: Item) => Item | Promise<Item>): AsyncIterable<Item> {
  return {
    [Symbol.asyncIterator]() {
      const iterator = items[Symbol.asyncIterator]()
      const end = async (): Promise<IteratorResult<Item>> =>
        (await iterator.return?.()) ?? { done: true, value: undefined }
      const next = async (): Promise<IteratorResult<Item>> => {
        const step = await iterator.next()
        try {
          return step.done === true ? step : { done: false, value: await map(step.value) }
        } catch (error) {
          await end()
          throw error
        }
      }
      return { next, return: end }
    },
  }
}
