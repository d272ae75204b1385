/**
 * Shows the names of files as their readers write them.
 *
 * A character becomes an escape, such as `%{430}`, only if it would mislead: it is invisible, or it disguises a word as
 * one of another script. Whether Russian "роса" or an en dash misleads depends on the folder, so such a name is marked
 * only beside the name that it looks like.
 */
import type { Directory } from '../../core/naming/directory/client.ts'
import {
  dashLookAlikes,
  lookAlikes,
  looksLatin,
  nameEscapes,
  slashLookAlikes,
} from '../../core/naming/directory/interface.ts'
import { escapeOf, exists, fileNameOf, fileNamesIn, rowNameOf, unescaped } from './file-names.ts'

const words = /[\p{L}\p{M}]+/gu
const invisible = /[\p{Cf}\p{Default_Ignorable_Code_Point}\u2800]/gu
/** Joiners and variation selectors are part of the spelling of emoji, Persian and Indic scripts, but not of ASCII text. */
const misleading = new RegExp(
  [
    String.raw`[\p{Cc}\p{Co}\p{Cn}\p{Zl}\p{Zp}]|^[\p{Z}\p{M}]|\p{Z}$|(?<=\p{M}{4})\p{M}`,
    String.raw`(?![\u200c\u200d\p{Variation_Selector}\u{e0020}-\u{e007f}])${invisible.source}`,
    String.raw`(?<=^|[\0-~])(?!\ufe0f\u20e3)(?:${invisible.source})`,
    String.raw`(?!\p{L})${slashLookAlikes.source}`,
  ].join('|'),
  'gu',
)
const otherLookAlike = new RegExp(`[${lookAlikes.others}]`, 'gu')
const onlyLatinLookAlikes = new RegExp(`^[${lookAlikes.latins}]+$`)

/** The name with escapes for what would mislead in any folder. */
export function markedName(name: string): string {
  if (/^[\w.-]*$/.test(name)) return name
  const marked = new Set<number>()
  for (const { index } of [...name.matchAll(nameEscapes), ...name.matchAll(misleading)]) marked.add(index)
  for (const { 0: word, index } of name.matchAll(words))
    for (const letter of disguisedIn(word)) marked.add(index + letter.index)
  return name.replace(/[^]/gu, (character, index: number) => (marked.has(index) ? escapeOf(character) : character))
}

export function markedPath(path: string): string {
  return path.split('/').map(markedName).join('/')
}

/** The real name for one that a listing shows. Any other text stays as it is. */
export function unmarkedName(shown: string): string {
  const name = unescaped(shown)
  return name !== undefined && [markedName(name), rowNameOf(name)].includes(shown) ? name : shown
}

/** The plainest name that this one could pass for. */
export function plainFormOf(name: string): string {
  const latinOf = (letter: string): string => lookAlikes.latins[lookAlikes.others.indexOf(letter)] ?? letter
  return name
    .replace(invisible, '')
    .replace(words, (word) => (looksLatin(word) ? word.replace(otherLookAlike, latinOf) : word))
    .normalize('NFKC')
    .replace(new RegExp(dashLookAlikes, 'gu'), '-')
}

/** @param folderPath - the real names on the way from `root` to the row. */
export async function shownNameOf(root: Directory, folderPath: string, rowName: string): Promise<string> {
  const name = fileNameOf(rowName)
  // The directory takes only names that pass for no other.
  if (name === rowName) return name
  const plain = plainFormOf(name)
  const path = `${folderPath.replace(/\/$/, '')}/${plain}`
  // A row that cannot be looked up may still be listed.
  const hasTwin = plain !== name && (await exists(root, path).catch(() => true))
  return hasTwin ? rowName : markedName(name)
}

/** @param path - consists of real names. */
export async function shownPathOf(root: Directory, path: string): Promise<string> {
  const names = fileNamesIn(path)
  const shown = names.map((name, at) => shownNameOf(root, `/${names.slice(0, at).join('/')}`, rowNameOf(name)))
  return `/${(await Promise.all(shown)).join('/')}`
}

/** In a word of two scripts, the letters of one script if all of them look like letters of the other. */
function disguisedIn(word: string): Iterable<{ readonly index: number }> {
  const latin = [...word.matchAll(/\p{Script=Latin}/gu)].filter(([letter]) => !looksLatin(letter))
  const others = [...word.matchAll(/[\p{Script=Cyrillic}\p{Script=Greek}\p{Script=Armenian}\p{Script=Cherokee}ɡ]/gu)]
  if (latin.length === 0 || others.length === 0) return []
  if (others.every(([letter]) => looksLatin(letter) || !/[\p{Script=Cyrillic}\p{Script=Greek}]/u.test(letter)))
    return others
  const isCyrillic = others.every(([letter]) => /\p{Script=Cyrillic}/u.test(letter))
  return isCyrillic && onlyLatinLookAlikes.test(latin.join('')) ? latin : []
}
