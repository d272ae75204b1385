/**
 * Calls that tell members about each other's lives: one has ended, or a new one has started. In production, the kernel
 * tells its machines the same, as reported by the engine.
 *
 * Live members are told some time later and in any order. A new life receives the current lives of the others when it
 * starts.
 */
import { type Address, type MemberId, memberId, memberOf } from '../../base/identifiers.ts'
import type { PlannedCall } from '../../simulator/explorer/exploration.ts'

type Parted = { readonly kind: 'parted'; readonly peer: Address }
type Joined = { readonly kind: 'joined'; readonly address: Address }

export function partedCalls(members: readonly MemberId[], peer: Address): PlannedCall<Parted>[] {
  return others(members, peer).map((member) => ({ member, call: { kind: 'parted', peer }, endsWithLife: true }))
}

export function joinedCalls(members: readonly MemberId[], address: Address): PlannedCall<Joined>[] {
  return others(members, address).map((member) => ({ member, call: { kind: 'joined', address }, endsWithLife: true }))
}

function others(members: readonly MemberId[], life: Address): MemberId[] {
  return members.filter((name) => name !== memberOf(life))
}

/** Returns the member names of a built-in model: m1, m2, … */
export function membersNamed(count: number): MemberId[] {
  return Array.from({ length: count }, (_, index) => memberId(`m${index + 1}`))
}
