/** The other members, as sources and destinations of contents. */
import { type CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Member } from '../../kernel/member.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import type { CallOptions, Client } from '../../kernel/service.ts'
import { timerMsMax } from '../../kernel/sleep.ts'
import type { contentOperations } from '../members/content-operations.ts'
import { MemberService, memberServiceName } from '../members/status/interface.ts'

export const answerMsMax = 5_000
/** The slowest transfer that is waited for: 500 kB a second. */
export const bytesPerMsMin = 500

export interface Peer extends Pick<MemberEntry, 'address' | 'host' | 'site'> {
  readonly isElsewhere: boolean
  readonly service: Client<typeof contentOperations>
}

export function ownEntry(member: Member): MemberEntry | undefined {
  return member.members().find(({ address }) => address === member.address)
}

/**
 * The other members, in the order in which to ask them. Members that answer come first; among them, members of other
 * sites, then of other hosts. Within each of these groups callers come last, and the order is otherwise random.
 * Members of this host are included because, without enrolment, they may have other state folders.
 */
export function peersOf(member: Member): Peer[] {
  if (member.engine.isRemote !== true) return []
  const self = ownEntry(member)
  const rankOf = ({ address, site, host, isCaller }: MemberEntry): number =>
    6 * Number(member.isSilent(address)) +
    2 * Number(site === self?.site) +
    2 * Number(host === self?.host) +
    Number(isCaller === true)
  return member
    .members()
    .filter((entry) => entry !== self)
    .map((entry) => ({ entry, rank: rankOf(entry) + member.random.next() }))
    .sort((left, right) => left.rank - right.rank)
    .map(({ entry: { id, address, host, site } }) => {
      let service: Peer['service'] | undefined
      return {
        address,
        host,
        site,
        isElsewhere: host !== self?.host,
        get service() {
          return (service ??= member.open(MemberService, memberServiceName(id)))
        },
      }
    })
}

/** The members of each other host, in the order of `peersOf`. */
export function otherHostsOf(member: Member): (readonly [Peer, ...Peer[]])[] {
  const hosts = new Map<string, [Peer, ...Peer[]]>()
  for (const peer of peersOf(member))
    if (peer.isElsewhere) hosts.set(peer.host, [...(hosts.get(peer.host) ?? []), peer] as [Peer, ...Peer[]])
  return [...hosts.values()]
}

/** The priority lets ordinary calls overtake the transfer. */
export function transferOf(sizeBytes: number, signal: Signal | undefined, bytesPerMs = bytesPerMsMin): CallOptions {
  const timeoutMs = Math.min(timerMsMax, answerMsMax + Math.ceil(sizeBytes / bytesPerMs))
  return { timeoutMs, priority: 2, ...(signal && { signal }) }
}

/** Returns an error after which another peer is worth asking, and throws any other. */
export function failureOfPeer(error: unknown): CardumenError {
  if (isCardumenError(error) && !['cancelled', 'closed', 'lease-lost'].includes(error.code)) return error
  throw error
}
