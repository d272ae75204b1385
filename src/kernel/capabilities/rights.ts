/**
 * Defines the permission bits of a *capability*, which is a token that names one object, such as a queue or a file, and
 * grants rights to it. An operation states which of the 32 bits it needs, and a capability carries the bits that it
 * grants. Restricting a capability is a bitwise "and", so rights can never be added.
 *
 * The low eight bits are the general rights, as in the Amoeba operating system. The next four apply to directories:
 * like the owner, group and others of Unix, they select which *column* of permissions the holder gets for each entry.
 * Each service defines the upper sixteen itself.
 */
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'
import { quoted } from '../../base/excerpt.ts'
import { isDenseList } from '../../base/option-checks.ts'

/** Named bits that all services share. Bits from 0x1_0000 up belong to the service. */
export const rights = {
  create: 0x1,
  read: 0x2,
  modify: 0x4,
  destroy: 0x8,
  admin: 0x80,
  /** Columns of a directory: they decide what the holder sees of each row. */
  owner: 0x100,
  group: 0x200,
  other: 0x400,
  fourth: 0x800,
} as const

export const allRights = 0xffff_ffff

/** The name of one right, such as `read`. */
export type RightName = keyof typeof rights

/** One name, a list of names, or the bits themselves. `all` is every bit. */
export type Rights = RightName | 'all' | number | readonly RightName[]

/** Converts rights as programs write them to bits. @throws CardumenError `option-invalid`. */
export function rightsOf(given: Rights): number {
  if (typeof given === 'number') return checkedBits(given)
  if (given === 'all') return allRights
  const names: unknown = typeof given === 'string' ? [given] : given
  if (isDenseList(names)) return names.reduce<number>((bits, name) => (bits | bitOf(name)) >>> 0, 0)
  throw new CardumenError('option-invalid', 'Rights must be a name, a list of names, "all", or a number of 32 bits.')
}

/** Whether `held` has every bit of `needed`. */
export function hasRights(held: number, needed: number): boolean {
  return (held & needed) >>> 0 === needed >>> 0
}

/** A text for people: `read modify`, `all` or `none`; unnamed bits are in hexadecimal. */
export function rightsText(bits: number): string {
  if (bits >>> 0 === allRights) return 'all'
  if (bits === 0) return 'none'
  const named = Object.entries(rights).filter(([, bit]) => hasRights(bits, bit))
  const rest = named.reduce((left, [, bit]) => (left & ~bit) >>> 0, bits >>> 0)
  const words = named.map(([name]) => name)
  return [...words, ...(rest === 0 ? [] : [`0x${rest.toString(16)}`])].join(' ')
}

function bitOf(name: unknown): number {
  if (typeof name === 'string' && Object.hasOwn(rights, name)) return rights[name as RightName]
  const told = typeof name === 'string' ? quoted(name) : `A ${typeof name}`
  throw new CardumenError('option-invalid', `${told} is not a right; use ${Object.keys(rights).join(', ')} or all.`)
}

function checkedBits(bits: number): number {
  if (Number.isInteger(bits) && bits >= 0 && bits <= allRights) return bits
  throw new CardumenError(
    'option-invalid',
    `${literalOf(bits)} is not a valid set of rights: use a whole number of 32 bits.`,
  )
}
