/**
 * Which host each member runs on and which site each host stands in, and what a fault of a host or site means for the
 * members. The world needs no mechanism for such a fault: it consists of faults of members, links and the engine.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { isName } from '../../base/name.ts'
import { type Fault, type FaultKind, type HostFault, hostFaultKinds, type PartitionFault } from './fault.ts'

/** A number of groups, which are filled in turn, or the names in each group. */
export type Grouping = number | Readonly<Record<string, readonly string[]>>

/** How simulated members are spread over hosts and sites. */
export interface LayoutOptions {
  /**
   * The number of hosts (`h1`, `h2`…), or the members of each. With hosts, members behave as they do on several
   * machines, and whole hosts can fail.
   */
  readonly hosts?: Grouping | undefined
  /** The number of sites (`s1`, `s2`…), or the hosts of each. */
  readonly sites?: Grouping | undefined
}

/** The kinds of fault that each fault of hosts consists of. */
const partKinds: Readonly<Record<HostFault['kind'], readonly FaultKind[]>> = {
  'host-off': ['crash'],
  'host-pause': ['pause'],
  'host-cut': ['partition', 'engine-unreachable'],
  'engine-no-quorum': ['engine-crash', 'engine-unreachable'],
}

/** Adds the faults of hosts that consist only of these kinds. */
export function withHostKinds(kinds: readonly FaultKind[]): readonly FaultKind[] {
  const added = hostFaultKinds.filter((kind) => partKinds[kind].every((part) => kinds.includes(part)))
  return [...new Set([...kinds, ...added])]
}

export class Layout {
  /** The hosts and sites that have members; empty in a world without hosts. */
  readonly places: readonly string[]
  readonly #names: readonly string[]
  readonly #hostOf: ReadonlyMap<string, string>
  readonly #siteOf: ReadonlyMap<string, string>

  /**
   * Groups may list more names than there are, because a plan can have fewer members than its scenario.
   * @throws CardumenError `option-invalid`.
   */
  constructor(names: readonly string[], { hosts, sites }: LayoutOptions) {
    if (hosts === undefined && sites !== undefined) throw refused('Sites consist of hosts: give the hosts too.')
    this.#names = names
    this.#hostOf = grouped(names, hosts, 'host')
    const hostNames = [...new Set(this.#hostOf.values())]
    this.#siteOf = grouped(hostNames, sites, 'site')
    const siteNames = [...new Set(this.#siteOf.values())]
    const both = siteNames.find((site) => hostNames.includes(site))
    if (both !== undefined) throw refused(`"${both}" is the name of a host and of a site: rename one of them.`)
    this.places = [...hostNames, ...siteNames]
  }

  get hasHosts(): boolean {
    return this.places.length > 0
  }

  /** Without hosts, each member has a machine with its own name. */
  locationOf(member: string): { readonly host: string; readonly site: string | undefined } {
    const host = this.#hostOf.get(member) ?? member
    return { host, site: this.#siteOf.get(host) }
  }

  /** Empty if the target is a host. */
  hostsOf(place: string): readonly string[] {
    return this.places.filter((host) => this.#siteOf.get(host) === place)
  }

  /** The faults that this one consists of. They begin in this order, and end in the opposite one. */
  partsOf(fault: HostFault): readonly Fault[] {
    const window = { atMs: fault.atMs, ...(fault.untilMs !== undefined && { untilMs: fault.untilMs }) }
    const unreachable = (member: string): Fault => ({ kind: 'engine-unreachable', member, ...window })
    // Requests get no answer, and leases do not expire.
    if (fault.kind === 'engine-no-quorum') return [...this.#names.map(unreachable), { kind: 'engine-crash', ...window }]
    const inside = this.#names.filter((name) => Object.values(this.locationOf(name)).includes(fault.place))
    if (fault.kind === 'host-off') return inside.map((member) => ({ kind: 'crash', member, how: 'machine', ...window }))
    if (fault.kind === 'host-pause') return inside.map((member) => ({ kind: 'pause', member, ...window }))
    const outside = this.#names.filter((name) => !inside.includes(name))
    const partition = (shape: PartitionFault['shape'], ...sides: PartitionFault['sides']): Fault => ({
      ...{ kind: 'partition', shape, sides },
      ...window,
    })
    switch (fault.cuts) {
      case 'outgoing':
        return [partition('one-way', inside, outside)]
      case 'incoming':
        return [partition('one-way', outside, inside)]
      case 'links':
        return [partition('both-ways', inside, outside)]
      case 'engine':
        return inside.map(unreachable)
      case 'all':
        return [partition('both-ways', inside, outside), ...inside.map(unreachable)]
    }
  }
}

/** Returns the group of each name. */
function grouped(names: readonly string[], groups: Grouping | undefined, what: 'host' | 'site'): Map<string, string> {
  if (groups === undefined) return new Map()
  if (typeof groups === 'number' && Number.isInteger(groups) && groups >= 1)
    return new Map(names.map((name, index) => [name, `${what[0]}${(index % groups) + 1}`]))
  if (typeof groups !== 'object' || groups === null || !Object.values(groups).every(Array.isArray))
    throw refused(
      `${what}s is ${excerptOf(JSON.stringify(groups))}, but must be a whole number from 1, or a list of names for each ${what}.`,
    )
  const groupOf = (name: string): string => {
    const found = Object.keys(groups).filter((group) => groups[group]?.includes(name))
    const [group = ''] = found
    if (found.length !== 1) throw refused(`"${name}" must be in exactly one ${what}, but is in ${found.length}.`)
    if (!isName(group)) throw refused(`"${group}" is not a name for a ${what}.`)
    return group
  }
  return new Map(names.map((name) => [name, groupOf(name)]))
}

function refused(why: string): CardumenError {
  return new CardumenError('option-invalid', why)
}
