/**
 * The *key ring*: the row with the system's data keys, which encrypt all values. It has one copy of them for each user's key,
 * encrypted with that key. So a rotation rewrites only this row, and a backup opens with the keys of its time.
 *
 * A rotation also adds a data key. Processes write with the newest that they know, and read the row again when they meet a
 * value with another. Data keys are never removed, since stored values still need them.
 */
import { randomBytes } from 'node:crypto'
import { concatBytes } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { asRead, malformed } from '../../../kernel/engine-rows.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import {
  type Encryption,
  encryptionFeature,
  isEncrypted,
  keyRingKey,
  keyVariable,
} from '../../../platform/encryption.ts'
import type { Engine, Entry, Operation } from '../../../platform/engine.ts'
import { hasMention } from '../../../platform/run-mentions.ts'
import { decodeRow, encodeRow, type Row } from '../../store/row-formats.ts'
import { type EncryptOptions, keyIdOf, SecretKey } from './cipher.ts'

const dataKeyBytes = 32

export interface RingRow {
  /** For each user's key, oldest first: all data keys, oldest first. */
  readonly copies: readonly Uint8Array[]
  /**
   * Unset once all earlier values are encrypted. While it is `converting`, only `cardumen encrypt` may open the system.
   * `incomplete` means that some were out of that command's reach.
   */
  readonly stage?: 'converting' | 'incomplete' | undefined
}

export function userKeyOf(text: string): SecretKey {
  return new SecretKey(Buffer.from(text, 'base64'))
}

export function keyNameOf(id: number | undefined): string {
  return (id ?? 0).toString(16).padStart(8, '0')
}

/** The names of the user's keys that open the system, oldest first. */
export function keyNamesOf({ copies }: RingRow): string[] {
  return copies.map((copy) => keyNameOf(keyIdOf(copy)))
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function ringRowOf(entry: Row): RingRow {
  const row = decodeRow(entry) as Partial<RingRow>
  if (Array.isArray(row.copies) && row.copies.every((copy) => copy instanceof Uint8Array)) return row as RingRow
  throw malformed(keyRingKey)
}

/** The copies of a ring that has these data keys and a new one. */
export function copiesWithNewDataKey(
  userKeys: readonly SecretKey[],
  dataKeys: Uint8Array = new Uint8Array(0),
): Uint8Array[] {
  const all = concatBytes([dataKeys, randomBytes(dataKeyBytes)])
  return userKeys.map((key) => key.encrypt(all))
}

/** @throws CardumenError `encryption-key-wrong`, `state-damaged`. */
export function dataKeysIn(row: RingRow, userKey: SecretKey): Uint8Array {
  const copy = row.copies.find((each) => keyIdOf(each) === userKey.id)
  if (copy === undefined)
    throw new CardumenError(
      'encryption-key-wrong',
      `The system is encrypted with the key ${keyNamesOf(row).join(' or ')}, but this process has the key ${keyNameOf(userKey.id)}.`,
      { hint: `Set ${keyVariable} to the system's key. After a restore, that is the key that it had at the backup.` },
    )
  const dataKeys = userKey.decrypt(copy)
  if (dataKeys === undefined) throw malformed(keyRingKey)
  return dataKeys
}

/** Resolves to false if the row has changed since it was read. */
export async function writeRing(
  engine: Engine,
  before: Entry | undefined,
  row: RingRow,
  also: readonly Operation[] = [],
): Promise<boolean> {
  const then: Operation[] = [
    { kind: 'put', key: keyRingKey, value: encodeRow(row) },
    inUseMark(encryptionFeature),
    ...also,
  ]
  return (await engine.transact({ conditions: [asRead(keyRingKey, before)], then })).succeeded
}

/** The data keys as one process knows them. */
export class KeyRing implements Encryption {
  readonly keyName: string
  readonly #engine: Pick<Engine, 'get'>
  readonly #userKey: SecretKey
  readonly #dataKeys = new Map<number, SecretKey>()
  #newest: SecretKey
  #missCount = 0

  /** @throws CardumenError as `dataKeysIn`. */
  constructor(engine: Pick<Engine, 'get'>, row: RingRow, userKey: SecretKey) {
    this.keyName = keyNameOf(userKey.id)
    this.#engine = engine
    this.#userKey = userKey
    this.#newest = this.#learn(row)
  }

  encrypt(bytes: Uint8Array, options: EncryptOptions = { mayMention: hasMention(bytes) }): Uint8Array {
    return bytes.length === 0 || isEncrypted(bytes) ? bytes : this.#newest.encrypt(bytes, options)
  }

  encryptLarge(bytes: Uint8Array, digest: Uint8Array): Uint8Array {
    return this.#newest.encrypt(bytes, { mayMention: hasMention(bytes), digest })
  }

  async decrypt(bytes: Uint8Array): Promise<Uint8Array> {
    return await this.decryptAll(bytes, (each) => this.decryptNow(each))
  }

  /** Like `decrypt`, but only with the data keys that are known. Call it within `decryptAll`. */
  decryptNow(bytes: Uint8Array): Uint8Array {
    const id = keyIdOf(bytes)
    if (id === undefined) return bytes
    const key = this.#dataKeys.get(id)
    if (key === undefined) this.#missCount++
    return key?.decrypt(bytes) ?? bytes
  }

  /** If `decrypt` meets an unknown data key, this reads the ring and calls it again. */
  decryptAll<Found>(found: Found, decrypt: (found: Found) => Found): Found | Promise<Found> {
    const missCount = this.#missCount
    const clear = decrypt(found)
    return this.#missCount === missCount ? clear : this.#readAgain().then(() => decrypt(found))
  }

  async #readAgain(): Promise<void> {
    const entry = await this.#engine.get(keyRingKey)
    if (entry !== undefined) this.#newest = this.#learn(ringRowOf(entry))
  }

  /** Returns the newest data key. A read that has been overtaken may have fewer than are known. */
  #learn(row: RingRow): SecretKey {
    const secrets = dataKeysIn(row, this.#userKey)
    for (let at = 0; at < secrets.length; at += dataKeyBytes) {
      const key = new SecretKey(secrets.subarray(at, at + dataKeyBytes))
      this.#dataKeys.getOrInsert(key.id, key)
    }
    return [...this.#dataKeys.values()].at(-1) as SecretKey
  }
}
