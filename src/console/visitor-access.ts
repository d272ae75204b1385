/** Who is asking the console, from what the program's `authorize` returns. */
import { invalidOption } from '../base/cardumen-error.ts'
import { Refusal } from '../http/http-failure.ts'

/**
 * What `authorize` returns. A viewer only reads. An operator can reveal hidden fields, and with `allowChanges` make changes.
 * `loginUrl` refuses, and sends the browser there. `true` admits without a name: as an operator if `allowChanges` is set.
 * Any other value refuses.
 */
export type ConsoleAccess =
  | { readonly user: string; readonly role: 'viewer' | 'operator' }
  | { readonly loginUrl: string | URL }
  | boolean
  | undefined

export interface Visitor {
  readonly user: string | undefined
  readonly isOperator: boolean
}

/** The program's own login has refused the request. */
export class SignedOut extends Refusal {
  readonly loginUrl: string | null

  constructor(loginUrl: string | null) {
    super(401, 'session-absent', 'You are not signed in, or may not use this console.')
    this.loginUrl = loginUrl
  }
}

/**
 * Admits only `true`, and a named user with one of the console's roles. A program without types may return anything, such
 * as its record of a customer or `{ ok: false }`.
 * @throws CardumenError `option-invalid` if the login page is not a web address.
 */
export function visitorOf(access: unknown, allowChanges: boolean, page: URL): Visitor | SignedOut {
  if (access === true) return { user: undefined, isOperator: allowChanges }
  const given = Object(access) as { readonly user?: unknown; readonly role?: unknown; readonly loginUrl?: string | URL }
  const { user, role, loginUrl } = given
  const isNamed = (typeof user === 'string' || typeof user === 'number') && Boolean(user)
  if (isNamed && (role === 'viewer' || role === 'operator'))
    return { user: String(user), isOperator: role === 'operator' }
  return new SignedOut(loginUrl ? checked(loginUrl, page) : null)
}

function checked(loginUrl: string | URL, page: URL): string {
  const url = URL.parse(String(loginUrl), page.href)
  if (url !== null && /^https?:$/.test(url.protocol)) return url.href
  throw invalidOption('loginUrl', loginUrl, 'the address of a page, such as /login')
}
