/**
 * What a notification says about the changed keys besides their topics. A topic may have many keys, so without this a
 * process that watches one of them would read the log after every write of any other.
 *
 * A *mark* is a hash of a whole key, or of its first three segments.
 */
import type { Transaction } from '../../platform/engine.ts'
import type { News } from '../engine-thread.ts'
import { hashOf, segmentsLength, topicOf } from '../key-hash.ts'
import { topicBytesMax } from './engine-sql.ts'

/** With more, a notification has none, since it holds only 8,000 characters. */
const marksMax = 2_048
const markedSegments = 3
const hashCount = 2 ** 16

/** Counts the watches of an engine object in shared memory, so that its listener knows which commits may concern them. */
export class WatchedKeys {
  /** By mark, and after those by the hash of the topic, for the watches without a mark. */
  readonly counts: Uint16Array

  constructor(
    counts: Uint16Array = new Uint16Array(new SharedArrayBuffer(2 * hashCount * Uint16Array.BYTES_PER_ELEMENT)),
  ) {
    this.counts = counts
  }

  count({ prefix, mark }: { readonly prefix: string; readonly mark: number | undefined }, change: 1 | -1): void {
    Atomics.add(this.counts, mark ?? hashCount + hashOf(topicOf(prefix)), change)
  }

  mayBeIn({ topics = [''], marks = '' }: News): boolean {
    const isCounted = (index: number): boolean => Atomics.load(this.counts, index) > 0
    const isWatched = (topic: string): boolean =>
      !isWholeTopic(topic) ||
      [0, segmentsLength(topic, 1), topic.length].some((length) => isCounted(hashCount + hashOf(topic, length)))
    return topics.some(isWatched) || (unpackMarks(marks)?.values().some(isCounted) ?? true)
  }
}

/** Whether a topic has both of its segments, also in a notification. No other topic then begins with it. */
export function isWholeTopic(topic: string): boolean {
  return topic !== '' && segmentsLength(topic, 2) === topic.length && Buffer.byteLength(topic) <= topicBytesMax
}

/** The mark that every change for this watch has. Undefined if the prefix is too short. */
export function markOf(prefix: string, isExact: boolean): number | undefined {
  const length = isExact ? prefix.length : segmentsLength(prefix, markedSegments)
  return length === 0 ? undefined : hashOf(prefix, length)
}

/** The marks of all keys that these transactions may write, as text. Empty if there are too many. */
export function packMarks(transactions: readonly { readonly transaction: Transaction }[]): string {
  const marks = new Set<number>()
  for (const { transaction } of transactions) {
    for (const branch of [transaction.then, transaction.otherwise ?? []])
      for (const { kind, key } of branch)
        if (kind !== 'get') marks.add(hashOf(key)).add(hashOf(key, segmentsLength(key, markedSegments)))
    if (marks.size > marksMax) return ''
  }
  const bytes = Buffer.alloc(2 * marks.size)
  let at = 0
  for (const mark of marks) at = bytes.writeUInt16LE(mark, at)
  return bytes.toString('base64')
}

/** Undefined if any key may have changed. */
export function unpackMarks(text: string): ReadonlySet<number> | undefined {
  if (text === '') return undefined
  const bytes = Buffer.from(text, 'base64')
  return new Set(Array.from({ length: bytes.length >> 1 }, (_, index) => bytes.readUInt16LE(2 * index)))
}
