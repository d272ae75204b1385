/** An application whose trigger starts a run and sends it a message for each new row. It keeps inserting during an upgrade. */
import { setTimeout as delay } from 'node:timers/promises'
import pg from 'pg'
import { append } from './ledger.ts'

const insertEveryMs = 100
const schemaSql = `
  create table orders (id text primary key);
  create function start_order() returns trigger language plpgsql as $$
  begin
    perform cardumen.start('shop', 'order', jsonb_build_array(new.id, true), jsonb_build_object('key', new.id));
    perform cardumen.send(new.id, 'packed', 'true');
    return null;
  end $$;
  create trigger start_order after insert on orders for each row execute function start_order()`

export class Trigger implements AsyncDisposable {
  readonly #client: pg.Client
  readonly #inserting: Promise<void>
  #isStopped = false

  static async start(url: string, ledger: string): Promise<Trigger> {
    const client = new pg.Client(url)
    await client.connect()
    await client.query(schemaSql)
    return new Trigger(client, ledger)
  }

  private constructor(client: pg.Client, ledger: string) {
    this.#client = client
    this.#inserting = this.#insert(ledger)
    // `stop` reports a failure.
    this.#inserting.catch(() => undefined)
  }

  /** Rejects if an insert has failed. */
  stop(): Promise<void> {
    this.#isStopped = true
    return this.#inserting
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled([this.stop()])
    await this.#client.end()
  }

  async #insert(ledger: string): Promise<void> {
    for (let number = 1; !this.#isStopped; number++) {
      const id = `triggered-${number}`
      await this.#client.query('insert into orders values ($1)', [id])
      append(ledger, { kind: 'accepted', id, by: 'trigger' })
      await delay(insertEveryMs)
    }
  }
}
