/** The credentials of a request: a shared token, or the text of a capability, in `Authorization: Bearer`. */
import { hash } from 'node:crypto'
import type { IncomingMessage } from 'node:http'
import { CardumenError } from '../base/cardumen-error.ts'
import { Capability } from '../kernel/capabilities/capability.ts'

const tokenCharactersMin = 16
export const tokenRule = `at least ${tokenCharactersMin} ASCII characters, and no spaces`

/**
 * A token that is present but undefined is refused: an environment variable that is not set must not leave a server open.
 * @throws CardumenError `option-invalid`.
 */
export function checkToken(options: { readonly token?: unknown }): void {
  if ('token' in options && !isToken(options.token))
    throw new CardumenError('option-invalid', `The token must have ${tokenRule}.`)
}

export function isToken(token: unknown): token is string {
  return typeof token === 'string' && token.length >= tokenCharactersMin && /^[!-~]+$/.test(token)
}

export function bearerOf({ headers }: IncomingMessage): string | undefined {
  return /^Bearer +(\S+)$/i.exec(headers.authorization ?? '')?.[1]
}

/** Compare secrets by their hashes, so that the time of a comparison tells nothing about them. */
export function hashOf(secret: string): string {
  return hash('sha256', secret, 'base64')
}

/**
 * A capability that a client has shown, for this member to use on its behalf. Only a call shows whether it is genuine.
 * @throws CardumenError `capability-invalid`; `capability-refused` if it is bound to a holder, since anybody may have
 * seen such a capability, and this member may be its holder.
 */
export function presentedCapability(text: string): Capability {
  const capability = Capability.parse(text)
  if (Capability.partsOf(capability).caveats.every(({ kind }) => kind !== 'holder')) return capability
  throw new CardumenError('capability-refused', 'A capability that is bound to a member cannot be used over HTTP.')
}
