/** Has all hosts collect at once, for an erasure that cannot wait for their next passes. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { enrolledHostPrefix, type Uncollected } from './interface.ts'
import { failureOfPeer, ownEntry, type Peer, peersOf, transferOf } from './peers.ts'

const collectionMsMax = 3_600_000

/**
 * Resolves to the hosts on which no member has collected. Every member is asked, since those of one host may have different
 * state folders.
 */
export async function collectOnOtherHosts(member: Member, requestId: string, signal: Signal): Promise<Uncollected[]> {
  if (member.engine.isRemote !== true) return []
  const enrolled = await entriesBelow(member.engine, enrolledHostPrefix)
  const failures = new Map(enrolled.map(({ key }) => [key.slice(enrolledHostPrefix.length), 'No member runs there.']))
  const collectOn = async ([host, peers]: [string, Peer[]]): Promise<void> => {
    let isCollected = false
    for (const { service } of peers) {
      const answer = await collectionBy(service, requestId, signal).catch(failureOfPeer)
      if (isCardumenError(answer)) failures.set(host, answer.message)
      else isCollected = true
    }
    if (isCollected) failures.delete(host)
  }
  await Promise.all(
    Array.from(
      Map.groupBy(peersOf(member), ({ host }) => host),
      collectOn,
    ),
  )
  failures.delete(ownEntry(member)?.host ?? '')
  return Array.from(failures, ([name, message]) => ({ kind: 'host', name, message }))
}

/** The short call comes first, so that a member that cannot be reached does not use up the time of a collection. */
async function collectionBy(service: Peer['service'], requestId: string, signal: Signal): Promise<void> {
  await service.missingContents([], transferOf(0, signal))
  await service.collectContents(requestId, { signal, timeoutMs: collectionMsMax })
}

/** Empty if the collection succeeds. */
export async function uncollectedAfter(
  place: Omit<Uncollected, 'message'>,
  collection: Promise<unknown>,
): Promise<Uncollected[]> {
  const failure = await collection.then(() => undefined, failureOfPeer)
  return failure === undefined ? [] : [{ ...place, message: failure.message }]
}
