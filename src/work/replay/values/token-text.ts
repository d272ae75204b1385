/**
 * The format of the tokens of `step.createToken`. A run hands a token out, for example in a link, and waits until
 * someone answers with it.
 *
 * The text has the key of the run, the time of expiry and a secret, so the run can be found without an index. Only the
 * run's own journal stores the whole text. Everything else uses the token's id, a hash of all three parts.
 * `src/base/safe-text.ts` knows this format, and hides the secret wherever a program has put the token.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { fromBase64Url, toBase64Url } from '../../../base/base64url.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { fromUtf8, toUtf8 } from '../../../base/text.ts'

export const tokenSecretBytes = 24
const idBytes = 20
const shape = /^([\w-]{2,1400})\.(never|[0-9]{1,15})\.[\w-]{32}$/

export interface Token {
  readonly id: string
  readonly runKey: string
  /** May be Infinity. */
  readonly expiresAtMs: number
  /** The name of the message that carries its answer. */
  readonly messageName: string
}

export function tokenTextOf(runKey: string, expiresAtMs: number, secret: Uint8Array): string {
  const expiry = expiresAtMs === Infinity ? 'never' : Math.ceil(expiresAtMs)
  return `${toBase64Url(toUtf8(runKey))}.${expiry}.${toBase64Url(secret)}`
}

const refusals = {
  'callback-unknown': 'The token is not valid: it is mistyped or cut off, or its run was removed.',
  'callback-used': 'The token has been used already, and its first answer counts.',
  'callback-expired': 'The token has expired.',
}

export function tokenRefusal(code: keyof typeof refusals): CardumenError {
  return new CardumenError(code, refusals[code])
}

/** For an answer that was stored behind an earlier one, which the run may still refuse. */
export function spareAnswer(): CardumenError {
  const message =
    'The token has an answer that its run has not checked yet. This one counts only if the run refuses that.'
  return new CardumenError('callback-used', message, { executed: 'unknown' })
}

/** Whether this is the `messageName` of a token. */
export function isAnswerName(name: string): boolean {
  return /^token [\da-f]{40}$/.test(name)
}

/** Undefined if the text does not have the form of a token. */
export function parseToken(text: unknown): Token | undefined {
  const parts = typeof text === 'string' ? shape.exec(text) : null
  const keyBytes = fromBase64Url(parts?.[1] ?? '')
  const runKey = keyBytes && fromUtf8(keyBytes)
  if (parts === null || runKey === undefined) return undefined
  const id = sha256(toUtf8(parts[0])).subarray(0, idBytes).toHex()
  return { id, runKey, expiresAtMs: parts[2] === 'never' ? Infinity : Number(parts[2]), messageName: `token ${id}` }
}
