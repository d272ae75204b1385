/**
 * Decides what callers see of a row, from the columns that the directory's capability grants and the row's mask for
 * each column.
 *
 * A look-up gives the rights in the union of the masks of the caller's columns, as far as the row's capabilities grant
 * them. Rights do not grow on the way down, unless a mask was set to give them (`withinHeld`). If none are left, the row is hidden: for the caller it does not exist. Holders of the owner's column are the
 * exception: they see its name and can change its masks, but get no rights through it either.
 */
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { allRights, hasRights, type RightName, rights, rightsText } from '../../../kernel/capabilities/rights.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Masks } from './change-types.ts'

export const columnBits = [rights.owner, rights.group, rights.other, rights.fourth] as const

/**
 * A bit of a mask that is not a right. With it, the column gets no more than its holder has in the directory. The owner's
 * mask always works so, and `masksIn` sets it for the column of a creator.
 */
const withinHeld = 0x10
/** The rights that each service defines for itself. A directory has none, so they go with `modify`. */
const serviceRights = 0xffff_0000

/** Default masks of a new row: owners get all rights, others may read. */
export const defaultMasks: Masks = [allRights, rights.read | rights.group | rights.other, rights.read | rights.other, 0]

export function hasColumn(held: number): boolean {
  return columnBits.some((bit) => (held & bit) !== 0)
}

export function isOwner(held: number): boolean {
  return (held & rights.owner) !== 0
}

/** The union of the masks of the columns held. */
export function grantedBy(masks: Masks, held: number): number {
  const limit = held | rights.read | ((held & rights.modify) === 0 ? 0 : serviceRights)
  let granted = 0
  for (const [at, column] of columnBits.entries()) {
    if ((held & column) === 0) continue
    const mask = masks[at] ?? 0
    granted |= isLimited(at, mask) ? mask & limit : mask
  }
  return granted >>> 0
}

function isLimited(columnIndex: number, mask: number): boolean {
  return columnIndex === 0 || (mask !== allRights && (mask & withinHeld) !== 0)
}

export function mayKnowOf(masks: Masks, held: number): boolean {
  return isOwner(held) || grantedBy(masks, held) !== 0
}

/** @throws CardumenError `too-large` if it has been narrowed too often. */
export function narrowed(capability: Capability, mask: number): Capability {
  return mask === allRights || hasRights(mask, capability.rights) ? capability : capability.restrict({ rights: mask })
}

/**
 * Returns the masks to store: always four. Without the owner's column, a caller can give each column only the rights
 * that it already has or that the caller itself gets through the row, so callers cannot gain rights through their own
 * columns. The owner's column has no such limit.
 * @throws CardumenError `access-refused`
 */
export function masksAfter(before: Masks, wanted: Masks, held: number): Masks {
  const after = wholeMasks(wanted)
  const own = grantedBy(before, held)
  const isWider = after.some((mask, at) => {
    const had = before[at] ?? 0
    // Without its limit, a mask would give all its rights to every holder.
    const losesLimit = isLimited(at, had) && !isLimited(at, mask)
    const gainsLimit = at > 0 && isLimited(at, mask) ? withinHeld : 0
    return !hasRights(((losesLimit ? 0 : had) | own | gainsLimit) >>> 0, mask)
  })
  if (!isWider || isOwner(held)) return after
  throw new CardumenError(
    'access-refused',
    'Without the column "owner" you can only give a column rights that it already has or that you get from the row yourself.',
  )
}

/** The rights that both give to each column. */
export function commonMasks(one: Masks, other: Masks): Masks {
  return columnBits.map((_, at) => ((one[at] ?? 0) & (other[at] ?? 0)) >>> 0)
}

export function wholeMasks(given: Masks): Masks {
  return columnBits.map((_, at) => given[at] ?? 0)
}

/** @throws CardumenError `right-missing` */
export function needRight(held: number, name: RightName, operation: string): void {
  if (hasRights(held, rights[name])) return
  throw new CardumenError(
    'right-missing',
    `directory.${operation} needs the right ${name} in the directory that holds the name; you have ${rightsText(held)} there.`,
  )
}

/** @throws CardumenError `access-refused` */
export function needColumn(held: number): void {
  if (!hasColumn(held))
    throw new CardumenError('access-refused', 'The capability of this directory grants none of its columns.')
}

/** The error for an absent row, and for one that the caller may not know of. */
export function absent(): CardumenError {
  return new CardumenError('name-unknown', 'The directory has no row of this name.')
}

/** Only for owners; other callers get `absent`. */
export function hidden(): CardumenError {
  return new CardumenError(
    'access-refused',
    'The masks of this row give no rights to the columns that your capability grants.',
  )
}

/**
 * The masks of the rows that services add for the objects that they create, which follow from the rights of their caller.
 *
 * The default masks let only owners modify, so a creator that is not an owner gives its own column its rights.
 * A reader who shares that column does not get them.
 * @param original - the masks of the row that the new one is a copy of.
 */
export function masksIn(folder: Capability, original?: Masks): { readonly masks?: Masks } {
  const own = ownColumnOf(folder)
  const masks =
    own === 0
      ? undefined
      : columnBits.map((_, at) => (at === 0 ? allRights : at === own ? (folder.rights | withinHeld) >>> 0 : 0))
  if (original !== undefined) return { masks: commonMasks(masks ?? defaultMasks, copyLimitIn(folder, original)) }
  return masks === undefined ? {} : { masks }
}

/** What the creator of a row with the masks of `masksIn` would get from looking it up. */
export function asFoundIn(folder: Capability, entered: Capability): Capability {
  return narrowed(entered, grantedBy(masksIn(folder).masks ?? defaultMasks, folder.rights))
}

/** A copy gives no column more than its original does, except the owners of its folder and the column of its creator. */
export function copyLimitIn(folder: Capability, original: Masks): Masks {
  return columnBits.map((_, at) => (at === 0 || at === ownColumnOf(folder) ? allRights : (original[at] ?? 0)))
}

function ownColumnOf({ rights: held }: Capability): number {
  return columnBits.findIndex((column) => hasRights(held, column))
}

export function mayNotCreate(path: string, needed: string): CardumenError {
  return new CardumenError('right-missing', `${path} does not exist, and creating it needs ${needed}.`, {
    hint: 'Use it once from a process that has these rights.',
  })
}
