/**
 * Encrypted values: which values a system encrypts, and how to recognise one. `src/core/node/encryption/` does the work.
 *
 * In an encrypted system, services get an engine that encrypts what they write and decrypts what they read. So they compare,
 * replay and search values as in any other system. Only code that stores a value elsewhere uses `Encryption` itself.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import { partRowPrefixes, rowNameOf } from './run-store.ts'

/** The row with the system's data keys. The system is encrypted if it exists. */
export const keyRingKey = 'encryption'
/** Marked together with that row. A member without a key leaves when it sees the mark. */
export const encryptionFeature = 'encryption'
export const keyVariable = 'CARDUMEN_ENCRYPTION_KEY'
export const keyFileVariable = 'CARDUMEN_ENCRYPTION_KEY_FILE'

/**
 * The kinds of values that users store, each with the beginnings of its keys in the engine. These rows are encrypted, and so
 * are the large values that they hold. A row under a lease only coordinates members, and stays readable.
 *
 * `test/secrets/` does not compile unless it plants a text in each kind.
 */
export const storedKinds = {
  /** The run store has these, apart from a restore or a migration that is under way. */
  runs: [rowNameOf(''), ...partRowPrefixes, 'durable/shared/'],
  replacedRuns: ['durable/ended/'],
  /** Copies of parts of runs: notices of owed undos, the capabilities that runs mention, and the errors of a bulk change. */
  notesOnRuns: ['durable/owed/', 'file-upkeep/mentioned', 'console/'],
  /** Those that wait are in `Staging`. */
  stagedCalls: ['staged/refused/'],
  /** They are in the program's own database. */
  receipts: [],
  objects: ['object/'],
  topics: ['topic/'],
  schedules: ['schedule/'],
  tuples: ['tuple/'],
  programs: ['program-variables/', 'program-output/'],
  keptServices: ['service/row/', 'service-log/'],
} as const satisfies Record<string, readonly string[]>

export type StoredKind = keyof typeof storedKinds

export const encryptedPrefixes: readonly string[] = Object.values(storedKinds).flat()

/** An encrypted value begins with these bytes. No MessagePack begins with the first, and the last is the format. */
export const encryptedStart: Uint8Array = Uint8Array.of(0xc1, 0x45, 0x4e, 1)
/** The beginning of an encrypted value that may mention a file or a directory. The collector of files decrypts only those. */
export const mentioningStart: Uint8Array = Uint8Array.of(...encryptedStart, 1)

export interface Encryption {
  /** Tells the user's key from others, and reveals nothing of it. */
  readonly keyName: string
  /** Returns empty bytes, and those that are encrypted already, as they are. */
  encrypt(bytes: Uint8Array): Uint8Array
  /**
   * Like `encrypt`, but equal values give equal bytes until the next rotation, so that they share one content.
   * @param digest - the SHA-256 of the bytes.
   */
  encryptLarge(bytes: Uint8Array, digest: Uint8Array): Uint8Array
  /**
   * Returns the same object if it is not encrypted, or cannot be decrypted.
   * @throws CardumenError `encryption-key-wrong`, and what the engine throws.
   */
  decrypt(bytes: Uint8Array): Promise<Uint8Array>
}

/** Whether an encrypted system encrypts the row with this key, and its large values. */
export function hasUserValues(key: string): boolean {
  return encryptedPrefixes.some((prefix) => key.startsWith(prefix))
}

export function isEncrypted(bytes: Uint8Array): boolean {
  return beginsWith(bytes, encryptedStart)
}

export function beginsWith(bytes: Uint8Array, start: Uint8Array): boolean {
  for (let at = 0; at < start.length; at++) if (bytes[at] !== start[at]) return false
  return true
}

/** For a value that no later step would recognise as damaged. @throws CardumenError `state-damaged`, and as `decrypt`. */
export async function decrypted(
  encryption: Encryption | undefined,
  bytes: Uint8Array,
  subject: string,
): Promise<Uint8Array> {
  if (encryption === undefined) return bytes
  const clear = await encryption.decrypt(bytes)
  if (clear !== bytes || !isEncrypted(bytes)) return clear
  throw new CardumenError('state-damaged', `${subject} is damaged, or was encrypted with a key that the system lacks.`)
}

export function keyMissing(): CardumenError {
  return new CardumenError('encryption-key-wrong', 'The system is encrypted, and this process has no key.', {
    hint: `Set ${keyVariable} to the system's key.`,
  })
}

/**
 * Returns the key without the spaces around it. The error leaves out the text, which may be nearly right.
 * @throws CardumenError `option-invalid`.
 */
export function checkedKey(source: string, given: unknown): string {
  const text = typeof given === 'string' ? given.trim() : ''
  if (/^[\w+/-]{43,256}={0,2}$/.test(text)) return text
  throw new CardumenError('option-invalid', `${source} must be a key of at least 32 random bytes in base64.`, {
    hint: 'Make one with: openssl rand -base64 32',
  })
}
