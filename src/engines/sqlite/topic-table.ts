/**
 * Where in the log each topic has last changed, so that a watch skips the changes of other topics without reading them.
 *
 * It is a hash table of fixed size in the row of `counters`, whose page every commit writes anyway; an index on the log
 * would add a page for each topic to each commit. Topics that share a slot cost a needless search.
 *
 * An older file may lack the column, or have changes that it does not cover. So the table begins with the last change that it describes,
 * and if the log ends elsewhere, every topic counts as changed.
 */
import { hashOf, segmentsLength } from '../key-hash.ts'
import type { Connection } from './state-connection.ts'

/** As many as fit into the page. */
const slots = 479
const numberBytes = 8
const tableBytes = (1 + slots) * numberBytes

interface CountersRow {
  readonly sequence: number
  readonly compacted_sequence: number
  readonly topics?: Uint8Array | null
}

export function slotOf(topic: string, length: number = topic.length): number {
  return 1 + (hashOf(topic, length) % slots)
}

export class TopicTable {
  /** The last change that was removed from the log, and the last that it has. */
  readonly removed: number
  readonly last: number
  readonly #hasColumn: boolean
  #numbers: DataView | undefined

  constructor(connection: Connection) {
    const row = connection.statement('SELECT * FROM counters').get() as unknown as CountersRow
    const { topics } = row
    this.removed = row.compacted_sequence
    this.last = row.sequence
    this.#hasColumn = topics !== undefined
    if (topics?.length !== tableBytes) return
    const numbers = new DataView(topics.buffer, topics.byteOffset, tableBytes)
    if (numbers.getFloat64(0, true) === row.sequence) this.#numbers = numbers
  }

  /** False only if no change from this sequence number on is in the slot. The empty topic covers all keys. */
  mayHaveChanged(slot: number, from: number): boolean {
    return (
      (slot === everything ? this.last : (this.#numbers?.getFloat64(slot * numberBytes, true) ?? this.last)) >= from
    )
  }

  /** A prefix may end before the second slash, so the first segment has a slot too. */
  note(key: string, sequence: number): void {
    const numbers = (this.#numbers ??= this.#allChanged())
    numbers.setFloat64(slotOf(key, segmentsLength(key, 1)) * numberBytes, sequence, true)
    numbers.setFloat64(slotOf(key, segmentsLength(key, 2)) * numberBytes, sequence, true)
  }

  /** The value for the column, which this adds if it is missing. Call it within the transaction. */
  toStore(connection: Connection, sequence: number): Uint8Array {
    if (!this.#hasColumn && connection.statement(selectColumn).get() === undefined)
      connection.database.exec('ALTER TABLE counters ADD COLUMN topics BLOB')
    const numbers = this.#numbers ?? this.#allChanged()
    numbers.setFloat64(0, sequence, true)
    return new Uint8Array(numbers.buffer, numbers.byteOffset, tableBytes)
  }

  #allChanged(): DataView {
    const numbers = new DataView(new ArrayBuffer(tableBytes))
    for (let slot = 1; slot <= slots; slot++) numbers.setFloat64(slot * numberBytes, this.last, true)
    return numbers
  }
}

const everything = slotOf('')
const selectColumn = "SELECT 1 FROM pragma_table_info('counters') WHERE name = 'topics'"
