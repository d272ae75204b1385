/** Rendezvous hashing: a thing belongs to the member with the highest score, so things spread evenly and members agree without a message. */
import { type Address, incarnationOf } from '../../base/identifiers.ts'

/** The finaliser of MurmurHash3 mixes the member into the thing's hash. */
export function scoreOf(hash: number, member: Address): number {
  let score = hash ^ Math.imul(incarnationOf(member), 0x9e3779b1)
  score = Math.imul(score ^ (score >>> 16), 0x85ebca6b)
  score = Math.imul(score ^ (score >>> 13), 0xc2b2ae35)
  return score ^ (score >>> 16)
}
