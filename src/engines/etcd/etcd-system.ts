/**
 * One system in etcd, as it was when it was opened: its keys, its revisions, and whether it is still the same.
 *
 * A system that was removed, replaced or rolled back must not be used on, since revisions could repeat; nor can one that
 * refuses this host. `onLost` reports both.
 */
import { randomBytes } from 'node:crypto'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { type Revision, revision } from '../../base/identifiers.ts'
import type { Entry } from '../../platform/engine.ts'
import type { CallOptions, EtcdClient, Method } from './etcd-client.ts'
import { compare, type KeyValue, operation, range, rangeAnswer, revisionOf, txn, TxnAnswer } from './kv-messages.ts'
import { systemFormat } from '../system-format.ts'
import { type Layout, layoutOf, leaseIdOf, parseSystemRecord, type SystemRecord } from './etcd-layout.ts'
import type { Fields, Message } from './protobuf.ts'

/** Plain data, for both threads. Revisions are etcd's own. */
export interface OpenedRecord extends SystemRecord {
  readonly text: string
  readonly revision: number
  readonly createdRevision: number
}

/** Reads the system's record. With `creates`, it creates one if there is none and none is expected. */
export async function openRecord(
  client: EtcdClient,
  expectedId: string | undefined,
  options: CallOptions,
  creates = true,
): Promise<OpenedRecord> {
  const { prefix, dataPrefix } = client.address
  const key = layoutOf(client.address).system
  let [found] = rangeAnswer(await client.call('KV/Range', range(key), options)).found
  if (found === undefined && (expectedId !== undefined || !creates)) {
    const hint =
      'Check the address. If etcd has lost its data, restore a backup, or begin again after "cardumen host leave --force".'
    throw new CardumenError('system-absent', `There is no system under ${prefix} in etcd.`, { hint })
  }
  if (found === undefined) {
    const record: SystemRecord = { format: systemFormat, systemId: randomBytes(16).toString('hex'), revisionOffset: 0 }
    const get = operation.get(key)
    const create = txn([compare.noneUnder(dataPrefix)], [operation.put(key, JSON.stringify(record)), get], [get])
    const answer = new TxnAnswer(await client.call('KV/Txn', create, options))
    found = answer.found(answer.succeeded ? 1 : 0)[0]
  }
  if (found === undefined) {
    const hint = 'Choose another prefix, or repeat the restore or migration that was interrupted.'
    throw new CardumenError('state-damaged', `etcd has keys under ${dataPrefix}, but they are not a system.`, { hint })
  }
  const record = usableRecord(found, client, expectedId)
  return { ...record, text: found.value.toString(), revision: found.revision, createdRevision: found.createdRevision }
}

function usableRecord(found: KeyValue, { address }: EtcdClient, expectedId: string | undefined): SystemRecord {
  const record = parseSystemRecord(found.value, address)
  if (record.closed !== undefined) throw new CardumenError('state-in-use', record.closed)
  if (expectedId === undefined || record.systemId === expectedId) return record
  throw new CardumenError('state-damaged', `The prefix ${address.prefix} in etcd belongs to another system.`, {
    hint: 'Give each system a prefix of its own, or enrol this host in the system that is there now.',
  })
}

export class StoredSystem {
  readonly client: EtcdClient
  readonly record: OpenedRecord
  readonly layout: Layout
  /** The conditions that the record is unchanged. Its revision alone could recur in an etcd that was set up again. */
  readonly unchanged: readonly Message[]
  readonly #onLost: (error: CardumenError) => void
  readonly #timeoutMs: number | undefined
  #latestRevision: number
  #checking: Promise<number> | undefined

  constructor(
    client: EtcdClient,
    record: OpenedRecord,
    timeoutMs: number | undefined,
    onLost: (error: CardumenError) => void,
  ) {
    this.client = client
    this.record = record
    this.layout = layoutOf(client.address)
    this.unchanged = [
      compare.revision(this.layout.system, record.revision),
      compare.value(this.layout.system, record.text),
    ]
    this.#onLost = onLost
    this.#timeoutMs = timeoutMs
    this.#latestRevision = record.revision
  }

  /** The highest revision of etcd that an answer has shown. */
  get latestRevision(): number {
    return this.#latestRevision
  }

  async call(method: Method, request: Message, options?: CallOptions): Promise<Fields> {
    const before = this.#latestRevision
    let answer: Fields
    try {
      answer = await this.client.call(method, request, { timeoutMs: this.#timeoutMs, ...options })
    } catch (error) {
      throw isCardumenError(error, 'engine-refused') ? this.#lost(error) : error
    }
    // Only the answers about keys are linearizable.
    if (!method.startsWith('KV/')) return answer
    const now = revisionOf(answer)
    if (now < before) throw this.#replaced(`etcd went back from revision ${before} to ${now}`)
    this.#latestRevision = Math.max(this.#latestRevision, now)
    return answer
  }

  /** Takes etcd's own key and revision. */
  async read(key: string, at?: number): Promise<KeyValue | undefined> {
    return rangeAnswer(await this.call('KV/Range', range(key, { revision: at }))).found[0]
  }

  /** Checks that etcd answers and still has this system, and resolves to a recent revision of etcd. */
  check(): Promise<number> {
    this.#checking ??= this.call('KV/Range', range(this.layout.system))
      .then((answer) => {
        this.checkRecord(rangeAnswer(answer).found[0])
        return revisionOf(answer)
      })
      .finally(() => (this.#checking = undefined))
    return this.#checking
  }

  checkRecord(found: KeyValue | undefined): void {
    if (found === undefined) throw this.#replaced('it was removed')
    if (found.revision === this.record.revision && found.value.toString() === this.record.text) return
    try {
      usableRecord(found, this.client, this.record.systemId)
    } catch (error) {
      throw isCardumenError(error) ? this.#lost(error) : error
    }
    throw this.#replaced('it was restored or moved')
  }

  keyOf(rowKey: string): string {
    return this.layout.rows + rowKey
  }

  revisionOf(etcdRevision: number): Revision {
    return revision(etcdRevision + this.record.revisionOffset)
  }

  etcdRevisionOf(shown: Revision): number {
    return shown - this.record.revisionOffset
  }

  entryOf(found: KeyValue): Entry {
    return {
      key: found.key.slice(this.layout.rows.length),
      value: new Uint8Array(found.value),
      revision: this.revisionOf(found.revision),
      createdRevision: this.revisionOf(found.createdRevision),
      lease: found.lease === 0n ? undefined : leaseIdOf(found.lease),
    }
  }

  #replaced(how: string): CardumenError {
    const message = `The system ${this.client.address.prefix} in etcd is no longer the one that was opened: ${how}.`
    const hint = 'Join again. If etcd has lost data, run `cardumen restore` first.'
    return this.#lost(new CardumenError('state-damaged', message, { hint }))
  }

  #lost(error: CardumenError): CardumenError {
    this.#onLost(error)
    return error
  }
}
