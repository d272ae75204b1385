/**
 * The rows that say who may own resources and who does, and the choice of an owner. Both are under the member's lease.
 *
 *     place-offer/<sort>/<address>    an `OfferRow`: the member takes resources of this sort
 *     place-claim/<id>                a `ClaimRow`; its revision is the owner's fence
 */
import type { Address } from '../../../base/identifiers.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Engine } from '../../../platform/engine.ts'
import { scoreOf } from '../../store/rendezvous.ts'
import { decodeRow } from '../../store/row-formats.ts'

export interface Candidate {
  readonly address: Address
  /** The version of the data that the member's program writes. Only members with the highest take resources. */
  readonly version: number
  readonly isOverloaded: boolean
  readonly isUnreachable?: boolean
}

export interface OfferRow extends Candidate {
  readonly capability: Capability
}

export interface ClaimRow {
  readonly address: Address
  readonly sort: string
}

export function offerPrefixOf(sort: string): string {
  return `place-offer/${sort}/`
}

export function claimKeyOf(id: string): string {
  return `place-claim/${id}`
}

export async function readClaim(engine: Engine, id: string): Promise<ClaimRow | undefined> {
  const entry = await engine.get(claimKeyOf(id))
  return entry && (decodeRow(entry) as ClaimRow)
}

export function outranks(one: Candidate, other: Candidate): boolean {
  if (displaces(other, one)) return false
  return displaces(one, other) || (other.isOverloaded && !one.isOverloaded)
}

/** Whether `other` must also give up the resources that it has. */
export function displaces(one: Candidate, other: Candidate): boolean {
  if (one.version !== other.version) return one.version > other.version
  return other.isUnreachable === true && one.isUnreachable !== true
}

/** Chooses among the best candidates by rendezvous hashing. */
export function chooseOwner<Each extends Candidate>(id: string, candidates: readonly Each[]): Each | undefined {
  // An id is a hash already.
  const hash = Number.parseInt(id.slice(0, 8), 16)
  const isAhead = (one: Each, other: Each): boolean => scoreOf(hash, one.address) > scoreOf(hash, other.address)
  let best: Each | undefined
  for (const each of candidates)
    if (best === undefined || outranks(each, best) || (!outranks(best, each) && isAhead(each, best))) best = each
  return best
}
