/**
 * What hosts keep in the engine, as JSON:
 *
 *     host/<name>      an enrolled host, whether it is up or down
 *     agent/<name>     the process of its agent, under the agent's lease
 *     lending/<name>   whether a workstation is lent; under the lease of `lend`, unless the host is enrolled
 *     token/<id>       a join token, under a lease that ends when the token expires
 *     engine-address   the address that all hosts are to use, once `host engine` has changed it
 *     authority        in PostgreSQL, the certificate and the key that admit hosts
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { isDaemon, type Tags } from '../../../kernel/member-role.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import { checked, listOf, objectOf, oneOf, optional, type Schema, text, wholeNumber } from '../../../kernel/schemas.ts'
import type { Condition, Engine, Entry, LeaseId, Operation } from '../../../platform/engine.ts'
import { enrolledHostPrefix } from '../../contents/interface.ts'
import { drainedPrefix, readDrainedHosts } from '../../members/drained-hosts.ts'
import { checkedJson } from '../local/checked-json.ts'

export interface Row<Value> {
  readonly name: string
  readonly value: Value
  readonly entry: Entry
}

/** The rows under one prefix. A row that does not fit the schema counts as absent. */
export class Rows<Value> {
  readonly prefix: string
  readonly #schema: Schema<Value>

  constructor(prefix: string, schema: Schema<Value>) {
    this.prefix = prefix
    this.#schema = schema
  }

  key(name: string): string {
    return this.prefix + name
  }

  async get(engine: Engine, name: string): Promise<Row<Value> | undefined> {
    const entry = await engine.get(this.key(name))
    return entry && this.#read(entry)
  }

  async list(engine: Pick<Engine, 'list'>): Promise<Row<Value>[]> {
    const pages = await Array.fromAsync(pagesOf(engine, this.prefix))
    return pages.flatMap((page) => page.entries).flatMap((entry) => this.#read(entry) ?? [])
  }

  put(name: string, value: Value, lease?: LeaseId): Operation {
    const json = Buffer.from(JSON.stringify(value))
    return { kind: 'put', key: this.key(name), value: json, ...(lease !== undefined && { lease }) }
  }

  #read(entry: Entry): Row<Value> | undefined {
    const value = checkedJson(this.#schema, entry.value)
    return value === undefined ? undefined : { name: entry.key.slice(this.prefix.length), value, entry }
  }
}

const word = text(256)
const tags = checked('an object', (value): value is Tags | null => typeof value === 'object')
export const hostRows = new Rows(
  enrolledHostPrefix,
  objectOf({
    id: word,
    site: optional(word),
    address: word,
    agentPort: optional(wholeNumber(65_535)),
    certifiedUntilMs: optional(wholeNumber()),
  }),
)
export const agentRows = new Rows('agent/', objectOf({ pid: wholeNumber() }))
export const lendingRows = new Rows(
  'lending/',
  objectOf({ state: oneOf('lent', 'in-use'), sinceMs: wholeNumber(), failure: optional(text(4_096)) }),
)
export const tokenRows = new Rows(
  'token/',
  objectOf({
    expiresMs: wholeNumber(),
    proofKey: word,
    sealed: text(1_048_576),
    /** The hash of the attempt that has redeemed the token; only that one may do so again. */
    redeemer: optional(word),
  }),
)
/** The kernel's rows, as far as they concern hosts. */
export const memberRows = new Rows(
  'member/',
  objectOf({
    host: word,
    site: optional(word),
    role: optional(word),
    tags: optional(tags),
    endpoints: optional(listOf(text(4_096), 16)),
  }),
)
export const engineAddressKey = 'engine-address'
export const authorityKey = 'authority'

/** The rows that belong to the hosts of one engine, and are meaningless in any other. */
export const hostsPrefixes = [
  engineAddressKey,
  authorityKey,
  hostRows.prefix,
  agentRows.prefix,
  lendingRows.prefix,
  tokenRows.prefix,
  drainedPrefix,
]

export function isHostsKey(key: string): boolean {
  return hostsPrefixes.some((prefix) => key.startsWith(prefix))
}

export function unknownHost(name: string): CardumenError {
  return new CardumenError('name-unknown', `No host is named "${name}".`, { hint: '"cardumen host ls" lists them.' })
}

export interface HostReport {
  readonly name: string
  readonly site?: string | undefined
  readonly address: string
  /** `up` if its agent or any member runs. */
  readonly state: 'up' | 'down'
  /** Set in PostgreSQL, where a host has no agent, and is listed only while it has members or is drained. */
  readonly isUnenrolled?: true
  readonly hasAgent: boolean
  /** Only after `cardumen drain`: `draining` while the host still has daemons. */
  readonly drain?: 'draining' | 'drained' | undefined
  /** Only after `cardumen lend`. */
  readonly lending?: 'lent' | 'in-use' | undefined
  /** Where its agent listens, or last did, as `host:port`. */
  readonly agent?: string | undefined
  /** When the certificate of an enrolled host expires. Its agent records that. Unset in older rows. */
  readonly certifiedUntilMs?: number | undefined
}

/**
 * Sorted by site, then by name.
 * @param shown - leaves out the unenrolled hosts that have none of these members, such as that of a command.
 * @param dead - unenrolled hosts that are listed although they have no members.
 */
export async function hostReports(
  engine: Pick<Engine, 'list'>,
  shown?: readonly { readonly host: string }[],
  dead: readonly string[] = [],
): Promise<HostReport[]> {
  const [hosts, agents, members, drained, lendings] = await Promise.all([
    hostRows.list(engine),
    agentRows.list(engine),
    memberRows.list(engine),
    readDrainedHosts(engine),
    lendingRows.list(engine),
  ])
  const counted = members.filter(({ value }) => shown?.some(({ host }) => host === value.host) ?? true)
  const known =
    hosts.length > 0 ? hosts : unenrolledHosts(counted, [...drained, ...dead, ...lendings.map(({ name }) => name)])
  const reports = known.map(({ name, value: { site, address, agentPort, certifiedUntilMs } }): HostReport => {
    const hasAgent = agents.some((row) => row.name === name)
    const state = hasAgent || members.some((row) => row.value.host === name) ? 'up' : 'down'
    const agent =
      agentPort === undefined ? undefined : `${address.includes(':') ? `[${address}]` : address}:${agentPort}`
    const hasDaemons = members.some(({ value }) => value.host === name && isDaemon(value))
    const drain = hasDaemons ? 'draining' : 'drained'
    return {
      name,
      site,
      address,
      state,
      hasAgent,
      agent,
      ...(certifiedUntilMs !== undefined && { certifiedUntilMs }),
      ...(hosts.length === 0 && { isUnenrolled: true }),
      ...(drained.has(name) && { drain }),
      ...(lendings.some((row) => row.name === name) && { lending: hasDaemons ? 'lent' : 'in-use' }),
    }
  })
  const order = new Intl.Collator('en', { numeric: true })
  return reports.toSorted(
    (left, right) => order.compare(left.site ?? '', right.site ?? '') || order.compare(left.name, right.name),
  )
}

type RowOf<Table> = Table extends Rows<infer Value> ? Pick<Row<Value>, 'name' | 'value'> : never

function unenrolledHosts(
  members: readonly RowOf<typeof memberRows>[],
  others: readonly string[],
): RowOf<typeof hostRows>[] {
  return [...new Set([...members.map(({ value }) => value.host), ...others])].map((name) => {
    const { site, endpoints = [] } = members.find(({ value }) => value.host === name)?.value ?? {}
    const [address = '-'] = endpoints.flatMap((endpoint) => /^tls:(.+):\d+$/.exec(endpoint)?.[1] ?? [])
    return { name, value: { id: name, site, address, agentPort: undefined } }
  })
}

/**
 * Enters a host, and replaces the row that an interrupted attempt of the same host has left. With `also`, it rewrites
 * another row in the same transaction. False if one of the rows has changed meanwhile.
 * @throws CardumenError `name-taken`.
 */
export async function enterHost(
  engine: Engine,
  { id, name, site, address }: Pick<HostReport, 'name' | 'site' | 'address'> & { readonly id: string },
  also?: { readonly entry: Entry; readonly put: Operation },
): Promise<boolean> {
  const hosts = await hostRows.list(engine)
  if (hosts.some((row) => row.name === name && row.value.id !== id))
    throw new CardumenError('name-taken', `The system already has a host named "${name}".`, {
      hint: `Choose another name with --name. To replace that host, first run "cardumen host expel ${name}" on another one.`,
    })
  const earlier = hosts.find((row) => row.value.id === id)?.entry
  const key = hostRows.key(name)
  const unchanged = [earlier, also?.entry].filter((entry) => entry !== undefined)
  const conditions: Condition[] = unchanged.map((entry) => ({
    kind: 'revision',
    key: entry.key,
    equals: entry.revision,
  }))
  const then = [hostRows.put(name, { id, site, address })]
  if (earlier?.key !== key) conditions.push({ kind: 'absent', key })
  if (earlier !== undefined && earlier.key !== key) then.push({ kind: 'delete', key: earlier.key })
  if (also !== undefined) then.push(also.put)
  return (await engine.transact({ conditions, then })).succeeded
}
