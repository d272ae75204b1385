/**
 * How many copies each content should have: the highest number that one of its holders asks for. Holds are sorted by
 * digest, so one scan sees all holders of a content together.
 */
import { pagesOf } from '../../../kernel/engine-rows.ts'
import { type Engine, type Entry, operationsPerTransactionMax } from '../../../platform/engine.ts'
import { type ContentReference, decodeHold, holdKey, holdPrefix } from '../../contents/interface.ts'
import { copiesDefault } from '../interface.ts'
import { decodeRecord, recordPrefix } from '../rows.ts'

export interface Wish extends ContentReference {
  readonly copies: number
}

/** Yields every content that a row needs once, in pages. @throws CardumenError `state-newer`, and those of the engine. */
export async function* allWishes(engine: Engine, prefix = holdPrefix): AsyncGenerator<readonly Wish[]> {
  const wishes = new Map<string, Wish>()
  for await (const { entries, more } of pagesOf(engine, prefix)) {
    for (const wish of await wishesOfHolds(engine, entries))
      if (wish.copies > (wishes.get(wish.digest)?.copies ?? 0)) wishes.set(wish.digest, wish)
    // The last one may have more holders on the next page.
    const complete = [...wishes.values()].slice(0, more ? -1 : undefined)
    for (const { digest } of complete) wishes.delete(digest)
    if (complete.length > 0) yield complete
  }
}

/** 0 if no row needs the content. */
export async function wishedCopies(engine: Engine, digest: string): Promise<number> {
  for await (const [wish] of allWishes(engine, holdKey(digest, ''))) return wish?.copies ?? 0
  return 0
}

/** The holder of a large value may not exist yet, so its hold alone counts. */
async function wishesOfHolds(engine: Engine, entries: readonly Entry[]): Promise<Wish[]> {
  const holds = entries.flatMap((entry) => decodeHold(entry) ?? [])
  const keys = holds.map(({ holder }) => holder).filter((holder) => holder.startsWith(recordPrefix))
  const copiesOf = new Map(keys.map((key) => [key, 0]))
  for (let start = 0; start < keys.length; start += operationsPerTransactionMax) {
    const then = keys.slice(start, start + operationsPerTransactionMax).map((key) => ({ kind: 'get', key }) as const)
    for (const entry of (await engine.transact({ then })).reads)
      if (entry !== undefined) copiesOf.set(entry.key, decodeRecord(entry.value).copies)
  }
  return holds.map(({ digest, sizeBytes, holder }) => ({
    digest,
    sizeBytes,
    copies: copiesOf.get(holder) ?? copiesDefault,
  }))
}
