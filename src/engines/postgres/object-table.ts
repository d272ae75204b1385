/**
 * `ObjectStore` in a table beside the engine's, with a row for each part. Its statements take neither the writers' lock
 * nor their connection, so a large file delays no transaction.
 */
import { plainView } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { DatabaseFacts, ObjectStore } from '../../platform/object-store.ts'
import { identityReader } from './system/copy-facts.ts'
import type { Database } from './connection/database.ts'

/** Keeps each statement of a removal short. */
const partsPerDeletionMax = 64

/** Compression would cost the server's CPU, which all members share, and most large files are compressed already. */
export const objectTable = `
create table @.content_parts (object text collate "C", part int, bytes bytea not null, primary key (object, part));
alter table @.content_parts alter bytes set storage external;`

/** A repetition that finds the part inserts nothing, and must still wait for the standby, which may lack the first commit. */
const insertSql = `
insert into @.content_parts select $1::text, $2::int, $3::bytea where @.durably() is not null on conflict do nothing`

export class ObjectTable implements ObjectStore {
  readonly name = 'database'
  readonly partBytes = 1_048_576
  readonly identity: () => Promise<DatabaseFacts>
  readonly #database: Database

  constructor(database: Database) {
    this.identity = identityReader(database)
    this.#database = database
  }

  async put(object: string, bytes: Uint8Array, signal?: Signal): Promise<void> {
    await this.putPart(object, '', 0, bytes, signal)
  }

  beginUpload(): Promise<string> {
    return Promise.resolve('')
  }

  async putPart(object: string, _upload: string, index: number, bytes: Uint8Array, signal?: Signal): Promise<string> {
    const values = [object, index, Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)]
    await this.#database.query(insertSql, values, { signal })
    return ''
  }

  /** A failover during a long upload may have lost parts without losing any revision. */
  async completeUpload(object: string, _upload: string, receipts: readonly string[], signal?: Signal): Promise<void> {
    const sql = 'select count(*)::int as parts from @.content_parts where object = $1'
    const { rows } = await this.#database.query<{ parts: number }>(sql, [object], { signal, isRead: true })
    if (rows[0]?.parts !== receipts.length)
      throw new CardumenError('store-failed', `${this.#database.address.label} has lost a part of the upload.`, {
        hint: 'Send it again from the start.',
      })
  }

  async read(object: string, offset: number, sizeBytes: number, signal?: Signal): Promise<Uint8Array | undefined> {
    const { rows } = await this.#database.query<{ bytes: Buffer }>(
      'select substr(bytes, $3, $4) as bytes from @.content_parts where object = $1 and part = $2',
      [object, Math.floor(offset / this.partBytes), 1 + (offset % this.partBytes), sizeBytes],
      { signal, isRead: true, isBinary: true },
    )
    const bytes = rows[0]?.bytes
    // A small buffer is part of a pool, which its reader must not see or transfer.
    return bytes && (bytes.length === bytes.buffer.byteLength ? plainView(bytes) : new Uint8Array(bytes))
  }

  async readAll(objects: readonly string[]): Promise<ReadonlyMap<string, Uint8Array>> {
    // The subquery keeps the plan on the index, also if the table was small when the statement was prepared.
    const { rows } = await this.#database.query<{ name: string; bytes: Buffer }>(
      `select name, bytes from unnest($1::text[]) name,
         lateral (select bytes from @.content_parts where object = name and part = 0 limit 1) found`,
      [objects],
      { isRead: true, isBinary: true },
    )
    return new Map(rows.map(({ name, bytes }) => [name, new Uint8Array(bytes)]))
  }

  async remove(object: string): Promise<void> {
    const sql = `
      with gone as (delete from @.content_parts where object = $1 and part = any (array(
        select part from @.content_parts where object = $1 order by part desc limit ${partsPerDeletionMax})))
      select count(*)::int as parts from (select from @.content_parts where object = $1 limit ${partsPerDeletionMax + 1}) before`
    for (let parts = Infinity; parts > partsPerDeletionMax;)
      parts = (await this.#database.query<{ parts: number }>(sql, [object])).rows[0]?.parts ?? 0
  }
}
