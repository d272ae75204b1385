/**
 * Grants: which partner may call which path, and how much. They are rows of the engine, written with their audit entry.
 *
 *     gateway/grant/<id>      the grant, the SHA-256 of its secret, and the root directory of the process that made it
 *     gateway/certificate     the certificate and key that all gateways of the system show
 *
 * A gateway resolves the path from the granter's root and not from its own, so a grant never gives more than its maker had.
 */
import { hash, randomBytes, timingSafeEqual } from 'node:crypto'
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { checkName } from '../base/name.ts'
import { checkOptionNames } from '../base/option-checks.ts'
import { Capability, type Restriction } from '../kernel/capabilities/capability.ts'
import { allRights, type Rights, rightsOf } from '../kernel/capabilities/rights.ts'
import type { Lookup, LookupOptions } from '../kernel/ports/route.ts'
import { listOf, objectOf, optional, text, wholeNumber } from '../kernel/schemas.ts'
import { isOperationName, operationsPerServiceMax } from '../kernel/service.ts'
import type { AuditAct, AuditNote } from '../kernel/standard/audit.ts'
import type { Engine } from '../platform/engine.ts'
import type { System } from '../system/system.ts'
import { createAuthority, type Credentials, fingerprintOf, issueLeaf } from '../core/node/hosts/certificates.ts'
import { Rows } from '../core/node/hosts/host-rows.ts'
import { invitationText, parseAddress, portDefault } from './invitation.ts'
import { type GivenQuota, type Quota, quotaOf } from './quota.ts'
import { ticketKeyBytes } from './gateway-tickets.ts'

/** What a partner system may call through the gateway. */
export interface Grant {
  /** The audit shows it as the branch. It gives no access. */
  readonly id: string
  readonly partner: string
  readonly path: string
  readonly rights: number
  /** Undefined: all that the rights allow. */
  readonly operations?: readonly string[] | undefined
  readonly expiresAtMs?: number | undefined
  readonly quota: Quota
  /** The most rights of an object that is handed to the partner. Unset if none may be. */
  readonly objects?: number | undefined
}

export interface StoredGrant extends Grant {
  readonly secretHash: string
  readonly root: string
  /** Set with `objects`. */
  readonly ticketKey?: string | undefined
}

/** Narrows what `grant` gives a partner. */
export interface GrantOptions extends Pick<Restriction, 'rights' | 'operations' | 'expiresAtMs'> {
  /** Lets the service hand the partner capabilities of objects, which keep at most these rights. By default none crosses. */
  readonly objects?: Rights | undefined
  readonly quota?: GivenQuota
  /** Where the partner reaches the gateway, as `host:port`. Default `127.0.0.1:7443`. */
  readonly address?: string | undefined
}

export const gatewayPrefix = 'gateway/'
const word = text(65_536)
const count = wholeNumber()
export const grantRows = new Rows<StoredGrant>(
  `${gatewayPrefix}grant/`,
  objectOf({
    ...{ id: word, partner: word, path: word, secretHash: word, root: word },
    rights: wholeNumber(allRights),
    operations: optional(listOf(word, operationsPerServiceMax)),
    expiresAtMs: optional(count),
    objects: optional(wholeNumber(allRights)),
    ticketKey: optional(word),
    quota: objectOf({ calls: count, bytes: count, periodMs: count, atOnce: count }),
  }),
)
const gatewayRows = new Rows<Credentials>(gatewayPrefix, objectOf({ certificate: word, key: word }))

/**
 * Lets a partner call the service at a path. Resolves to the invitation, which is secret and cannot be shown again.
 * @throws CardumenError `option-invalid` (also without `rights` and `operations`), `name-invalid`, `name-unknown`,
 * `wrong-kind`.
 */
export async function grant(system: System, partner: string, path: string, options: GrantOptions): Promise<string> {
  checkName(partner)
  checkOptionNames('grant', options, ['rights', 'operations', 'expiresAtMs', 'objects', 'quota', 'address'])
  const { objects, quota, address = `127.0.0.1:${portDefault}`, ...restriction } = options
  parseAddress(address)
  const { rights, operations } = restriction
  if (rights === undefined && operations === undefined)
    throw new CardumenError('option-invalid', 'A grant must say what it allows: give rights, operations or both.')
  const root = system.directory.capability
  // `restrict` checks the values as it does for any capability.
  const { expiresAtMs } = root.restrict(restriction)
  if (expiresAtMs !== undefined && expiresAtMs <= system.clock.wallMs())
    throw invalidOption('expiresAtMs', expiresAtMs, 'a time in the future, such as Date.now() + 3_600_000')
  const wrong = operations?.find((name) => !isOperationName(name))
  if (wrong !== undefined) throw invalidOption('An operation', wrong, 'one of the service, and not a standard one')
  const secret = randomBytes(32).toString('hex')
  const stored: StoredGrant = {
    ...{ id: randomBytes(16).toString('hex'), partner, path, rights: rightsOf(rights ?? 'all'), operations },
    ...{ expiresAtMs, quota: quotaOf(quota), secretHash: hashOf(secret).toString('hex') },
    root: Capability.toText(root),
    ...(objects !== undefined && {
      objects: rightsOf(objects),
      ticketKey: randomBytes(ticketKeyBytes).toString('hex'),
    }),
  }
  await capabilitiesOf(system, stored, {})
  const { engine, audit } = system.internals.member
  const { certificate } = await credentialsOf(engine)
  await engine.transact({
    then: [grantRows.put(stored.id, stored), audit.operation(noteOf(system, 'granted', stored))],
  })
  return invitationText({ id: stored.id, secret, certificate: fingerprintOf(certificate), address })
}

/** All grants, expired ones included, the oldest first. */
export async function listGrants(system: System): Promise<readonly Grant[]> {
  const rows = await grantRows.list(system.internals.member.engine)
  return rows
    .toSorted((left, right) => left.entry.createdRevision - right.entry.createdRevision)
    .map(({ value: { secretHash: _hash, root: _root, ticketKey: _key, objects, ...shown } }) =>
      objects === undefined ? shown : { ...shown, objects },
    )
}

/**
 * Revokes the grant with this id, or all grants of the partner with this name, and resolves to them. No call starts
 * afterwards, and gateways cancel those that are running.
 * @throws CardumenError `name-unknown`
 */
export async function revokeGrants(system: System, partnerOrId: string): Promise<readonly Grant[]> {
  const { engine, audit } = system.internals.member
  const grants = (await listGrants(system)).filter(({ id, partner }) => partnerOrId === id || partnerOrId === partner)
  if (grants.length === 0)
    throw new CardumenError('name-unknown', 'No grant has this partner or id.', {
      hint: '"cardumen gateway ls" lists them.',
    })
  for (const each of grants) {
    const key = grantRows.key(each.id)
    await engine.transact({
      conditions: [{ kind: 'present', key }],
      then: [{ kind: 'delete', key }, audit.operation(noteOf(system, 'grant-revoked', each))],
    })
  }
  return grants
}

/** Finds the capabilities at the grant's path, narrowed to the rights that both the grant and the caller have. */
export function lookupOf(system: System, stored: StoredGrant, callerRights: number): Lookup {
  const { objects, operations } = stored
  // A handler may hand back the capability with which it was called.
  const limits = objects === undefined || operations === undefined ? {} : { operations }
  const narrowed = (each: Capability): Capability =>
    each.restrict({ rights: (stored.rights & callerRights) >>> 0, ...limits })
  return async (options) => {
    const capabilities = await capabilitiesOf(system, stored, options)
    for (const capability of capabilities) {
      const copies = await system.internals.compute.kept.copiesAt(capability, options)
      if (copies !== undefined) return { forNow: copies.map(narrowed) }
    }
    return capabilities.map(narrowed)
  }
}

/** @throws CardumenError `wrong-kind` unless the path leads to a service, and the errors of a look-up. */
async function capabilitiesOf(
  system: System,
  stored: StoredGrant,
  options: LookupOptions,
): Promise<readonly Capability[]> {
  const root = Capability.parse(stored.root)
  const { capabilities } = await system.openDirectory(root).lookup(stored.path, options)
  for (const each of capabilities) {
    if (!(await isBuiltIn(system, each))) continue
    if (isDirectory(system, each) || (await system.internals.resources.keptService(each)) === undefined)
      throw new CardumenError('wrong-kind', `${stored.path} is not a service, but a directory, a lock or the like.`, {
        hint: 'Only services can be granted. Serve one that does what the partner needs.',
      })
  }
  return capabilities
}

/** Whether it is for a directory, a lock or the like, through which a partner could write to our state. */
export async function isBuiltIn(system: System, capability: Capability): Promise<boolean> {
  return isDirectory(system, capability) || (await system.internals.resources.isResource(capability))
}

function isDirectory({ directory }: System, capability: Capability): boolean {
  return Capability.portOf(capability) === Capability.portOf(directory.capability)
}

export function isSecretOf({ secretHash }: StoredGrant, secret: string): boolean {
  const [expected, given] = [Buffer.from(secretHash, 'hex'), hashOf(secret)]
  return expected.length === given.length && timingSafeEqual(expected, given)
}

/** Creates them at their first use. If two processes do so at once, both use those of the first. */
export async function credentialsOf(engine: Engine): Promise<Credentials> {
  const known = await gatewayRows.get(engine, 'certificate')
  if (known !== undefined) return known.value
  const made = issueLeaf(createAuthority({ name: 'gateway authority' }), { name: 'gateway' })
  await engine.transact({
    conditions: [{ kind: 'absent', key: gatewayRows.key('certificate') }],
    then: [gatewayRows.put('certificate', made)],
  })
  const stored = await gatewayRows.get(engine, 'certificate')
  if (stored !== undefined) return stored.value
  throw new CardumenError('state-damaged', "The row of the gateway's certificate in the engine cannot be read.")
}

export function noteOf(system: System, what: AuditAct, { id, partner, path }: Grant): AuditNote {
  return { what, who: system.internals.member.address, name: `${partner} ${path}`, branch: id }
}

function hashOf(secret: string): Buffer {
  return hash('sha256', secret, 'buffer')
}
