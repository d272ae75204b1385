/**
 * The text of a join token: `join:` and, as base64url, its fields in JSON with a checksum.
 *
 * Two keys derive from its secret. The engine stores the first, with which an agent checks the joiner's proof. The second
 * unseals the new host's credentials and is stored nowhere, so other hosts cannot read them.
 */
import { hkdfSync } from 'node:crypto'
import { fromBase64Url, toBase64Url } from '../../base/base64url.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { crc32 } from '../../base/crc32.ts'
import { listOf, objectOf, text } from '../../kernel/schemas.ts'
import { checkedJson } from './checked-json.ts'

export interface Token {
  /** Becomes the id of the host. It is not secret. */
  readonly id: string
  readonly secret: string
  /** The fingerprint of the system's authority. */
  readonly authority: string
  readonly engine: string
  /** Each is `host:port`. */
  readonly agents: readonly string[]
}

export const tokenAgentsMax = 8
const scheme = 'join:'
const checksumBytes = 4
const word = text(4_096)
const schema = objectOf({ id: word, secret: word, authority: word, engine: word, agents: listOf(word, tokenAgentsMax) })

export function tokenText(token: Token): string {
  const json = Buffer.from(JSON.stringify(token))
  return scheme + toBase64Url(Buffer.concat([json, checksumOf(json)]))
}

/**
 * Ignores white space, which terminals and mail insert into long lines.
 * @throws CardumenError `token-invalid`.
 */
export function parseToken(given: string): Token {
  const compact = given.replaceAll(/\s/g, '')
  const bytes = (compact.startsWith(scheme) && fromBase64Url(compact.slice(scheme.length))) || new Uint8Array(0)
  const json = bytes.subarray(0, -checksumBytes)
  const token = checksumOf(json).equals(bytes.subarray(-checksumBytes)) ? checkedJson(schema, json) : undefined
  if (token !== undefined) return token
  throw new CardumenError('token-invalid', 'This is not a valid token: it may be cut off or mistyped.', {
    hint: `Copy the whole text that "cardumen token create" prints, from "${scheme}" to its end.`,
  })
}

export function tokenKey({ id, secret }: Token, purpose: 'proof' | 'seal'): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, id, `cardumen token ${purpose}`, 32))
}

function checksumOf(bytes: Uint8Array): Buffer {
  const checksum = Buffer.alloc(checksumBytes)
  checksum.writeUInt32BE(crc32(bytes) >>> 0)
  return checksum
}
