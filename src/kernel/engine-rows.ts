/** What several parts of a member do with rows of the engine: read all under a prefix, claim one, and refuse one that cannot be read. */
import { CardumenError } from '../base/cardumen-error.ts'
import { chunksOf } from '../base/chunks.ts'
import { decode } from '../base/codec/codec.ts'
import { attempt } from '../base/thrown.ts'
import type { Clock } from '../platform/clock.ts'
import {
  type Condition,
  type Engine,
  type Entry,
  type Listing,
  type Operation,
  operationsPerTransactionMax,
} from '../platform/engine.ts'
import type { Revision } from '../base/identifiers.ts'
import { sleep } from './sleep.ts'

/** The format of all rows, also of those that do not state it. A row of a later one is `[format, …]` in MessagePack. */
export const rowFormat = 1
/** How long to wait for a remote engine where there is a way to do without its answer. */
export const engineWaitMs = 250
const entriesPerPage = 1_000
/** A row of a member that has just died becomes free within moments: how often to look again, and how long to wait. */
const claimLooks = 5
const claimPollMs = 30

/** Yields all entries under a prefix, page by page, in the order of their keys. @param start - only greater keys. */
export async function* pagesOf(engine: Pick<Engine, 'list'>, prefix: string, start?: string): AsyncGenerator<Listing> {
  for (let after = start; ;) {
    const page = await engine.list(prefix, { entriesMax: entriesPerPage, ...(after !== undefined && { after }) })
    yield page
    after = page.entries.at(-1)?.key
    if (!page.more || after === undefined) return
  }
}

/** For a prefix that may have any number of rows: only one page is in memory at a time. */
export async function* entriesOf(engine: Pick<Engine, 'list'>, prefix: string): AsyncGenerator<Entry> {
  for await (const page of pagesOf(engine, prefix)) yield* page.entries
}

/** For a prefix whose rows fit into memory together. */
export async function entriesBelow(engine: Pick<Engine, 'list'>, prefix: string): Promise<Entry[]> {
  const entries: Entry[] = []
  for await (const page of pagesOf(engine, prefix)) entries.push(...page.entries)
  return entries
}

/** Sorts after all keys under a prefix that ends with "/". */
export function beyond(prefix: string): string {
  return `${prefix.slice(0, -1)}0`
}

/**
 * Yields the parts into which the keys under a prefix are divided, with one read for each.
 * @param partOf - the beginning of a key that names its part, with the "/" at its end.
 */
export async function* partsUnder(
  engine: Pick<Engine, 'list'>,
  prefix: string,
  partOf: (key: string) => string,
  start = prefix,
): AsyncGenerator<string> {
  for (let after = start; ;) {
    const [first] = (await engine.list(prefix, { after, entriesMax: 1 })).entries
    if (first === undefined) return
    const part = partOf(first.key)
    yield part
    // A damaged key may belong to no part.
    after = first.key.startsWith(part) ? beyond(part) : first.key
  }
}

/** The condition that a row is as it was read, or still absent. */
export function asRead(key: string, entry: { readonly revision?: Revision | undefined } | undefined): Condition {
  return entry?.revision === undefined ? { kind: 'absent', key } : { kind: 'revision', key, equals: entry.revision }
}

/** The entries of those keys that exist. They may be of different moments. */
export async function entriesAt(engine: Engine, keys: readonly string[]): Promise<Entry[]> {
  const entries: Entry[] = []
  for (let start = 0; start < keys.length; start += operationsPerTransactionMax) {
    const page = keys.slice(start, start + operationsPerTransactionMax)
    const found = await (engine.getMany?.(page) ??
      engine.transact({ then: page.map((key) => ({ kind: 'get', key })) }).then(({ reads }) => reads))
    for (const entry of found) if (entry !== undefined) entries.push(entry)
  }
  return entries
}

/** Takes as many transactions as the number of keys needs. */
export async function deleteRows(engine: Engine, keys: readonly string[]): Promise<void> {
  for (const some of chunksOf(keys, operationsPerTransactionMax))
    await engine.transact({ then: some.map((key) => ({ kind: 'delete', key })) })
}

/**
 * Writes rows on condition that `key` is free, or that its row may be replaced. Returns the revision; or the row that is
 * in the way, if it could be read.
 */
export async function claimRow(
  { engine, clock }: { readonly engine: Engine; readonly clock: Clock },
  key: string,
  then: readonly Operation[],
  mayReplace: (holder: Entry) => boolean = () => false,
): Promise<Revision | Entry | undefined> {
  let condition: Condition = { kind: 'absent', key }
  let holder: Entry | undefined
  for (let look = 0; look < claimLooks; look++) {
    const result = await engine.transact({ conditions: [condition], then, otherwise: [{ kind: 'get', key }] })
    if (result.succeeded) return result.revision
    holder = result.reads[0]
    const replaced = holder !== undefined && mayReplace(holder) ? holder.value : undefined
    condition = replaced === undefined ? { kind: 'absent', key } : { kind: 'value', key, equals: replaced }
    if (replaced !== undefined) continue
    if (holder?.lease !== undefined) engine.suspect(holder.lease)
    await sleep(clock, claimPollMs, undefined)
  }
  return holder
}

/** The error for a row that its reader does not understand: `state-newer` or `state-damaged`. */
export function unreadableRow(key: string, value: Uint8Array | undefined): CardumenError {
  const parts = value && attempt(() => decode(value))
  return Array.isArray(parts) && typeof parts[0] === 'number' && parts[0] > rowFormat ? newerRow(key) : malformed(key)
}

export function newerRow(key: string): CardumenError {
  return new CardumenError('state-newer', `A newer version of cardumen wrote the row ${key}; upgrade this program.`)
}

export function malformed(key: string): CardumenError {
  return new CardumenError('state-damaged', `The row ${key} is malformed; restore the state from a backup.`)
}
