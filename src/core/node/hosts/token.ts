/**
 * The text of a join token: `join:` and, as base64url, its fields in JSON with a checksum.
 *
 * Two keys derive from its secret. The engine stores the first, with which an agent checks the joiner's proof. The second
 * unseals the new host's credentials and is stored nowhere, so other hosts cannot read them.
 */
import { hkdfSync } from 'node:crypto'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { listOf, objectOf, text } from '../../../kernel/schemas.ts'
import { fromCopiedText, toCopiedText } from './copied-text.ts'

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
const word = text(4_096)
const schema = objectOf({ id: word, secret: word, authority: word, engine: word, agents: listOf(word, tokenAgentsMax) })

export function tokenText(token: Token): string {
  return toCopiedText(scheme, token)
}

/** @throws CardumenError `token-invalid`. */
export function parseToken(given: string): Token {
  const token = fromCopiedText(scheme, schema, given)
  if (token !== undefined) return token
  throw new CardumenError('token-invalid', 'This is not a valid token: it may be cut off or mistyped.', {
    hint: `Copy the whole text that "cardumen token create" prints, from "${scheme}" to its end.`,
  })
}

export function tokenKey({ id, secret }: Token, purpose: 'proof' | 'seal'): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, id, `cardumen token ${purpose}`, 32))
}
