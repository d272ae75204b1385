/** An invitation: all that a partner needs to use one grant. It holds no capability, and does not name the path. */
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { quoted } from '../base/excerpt.ts'
import { objectOf, text } from '../kernel/schemas.ts'
import { fromCopiedText, toCopiedText } from '../core/node/hosts/copied-text.ts'

export interface Invitation {
  /** The id of the grant. It is not secret. */
  readonly id: string
  readonly secret: string
  /** The fingerprint of the gateway's certificate. */
  readonly certificate: string
  /** `host:port` */
  readonly address: string
}

export const portDefault = 7_443
export const invitationScheme = 'invite:'
const word = text(300)
const schema = objectOf({ id: word, secret: word, certificate: word, address: word })

export function invitationText(invitation: Invitation): string {
  return toCopiedText(invitationScheme, invitation)
}

/** @throws CardumenError `invitation-invalid`, which repeats nothing of the text. */
export function parseInvitation(given: string): Invitation {
  // A caller may pass an unset variable, or a file that was read without an encoding.
  if (typeof given !== 'string')
    throw new CardumenError('invitation-invalid', `An invitation must be a string; this has the type ${typeof given}.`)
  const invitation = fromCopiedText(invitationScheme, schema, given)
  if (invitation !== undefined && isHex(invitation.id) && isHex(invitation.secret)) return invitation
  throw new CardumenError('invitation-invalid', 'This is not a valid invitation: it may be cut off or mistyped.', {
    hint: `Copy the whole text that "cardumen gateway grant" prints, from "${invitationScheme}" to its end.`,
  })
}

/** @throws CardumenError `option-invalid` */
export function parseAddress(address: string): { readonly host: string; readonly port: number } {
  const [, name, ipv6, digits] = /^(?:([\w.-]{1,253})|\[([\da-fA-F:.]{2,45})\]):(\d{1,5})$/.exec(address) ?? []
  const [host, port] = [name ?? ipv6, Number(digits)]
  if (host !== undefined && port >= 1 && port <= 65_535) return { host, port }
  throw invalidOption('The address', quoted(address), `a host and a port, such as example.org:${portDefault}`)
}

export function isHex(given: string): boolean {
  return /^[\da-f]{32,64}$/.test(given)
}
