/** The items of a sweep, attached or detached: one executable, run for each number or line. Items count from 1. */
import type { ExecOptions } from '../client.ts'

/** A count, or the lines of a file. */
export type Items = number | readonly string[]

export const itemVariable = 'CARDUMEN_ITEM'

export function countOf(items: Items): number {
  return typeof items === 'number' ? items : items.length
}

/** GNU parallel's placeholders other than `{}`. `${#}` belongs to the shell. */
export const linePlaceholder: RegExp = /(?<!\$)\{(?:\.|\/[/.]?|#)\}/g
const anyPlaceholder = new RegExp(`\\{\\}|${linePlaceholder.source}`, 'g')

/** What a placeholder stands for in one item, as in GNU parallel. */
export function partOfItem(placeholder: string, line: string, number: number): string {
  const withoutExtension = (path: string): string => path.replace(/\.[^/.]*$/, '')
  const name = line.slice(line.lastIndexOf('/') + 1)
  if (placeholder === '{#}') return String(number)
  if (placeholder === '{.}') return withoutExtension(line)
  if (placeholder === '{/}') return name
  if (placeholder === '{/.}') return withoutExtension(name)
  if (placeholder !== '{//}') return line
  return line.replace(/(?<=[^/])\/+$/, '').replace(/\/*[^/]*$/, '') || (line.startsWith('/') ? '/' : '.')
}

export function lineOf(items: Items, number: number): string {
  return (typeof items === 'number' ? undefined : items[number - 1]) ?? String(number)
}

/**
 * Puts the item in the place of `{}`. If there is no placeholder, a line becomes the last argument, as in xargs.
 * @param hasLineParts - whether `{.}` and the like are placeholders too.
 */
export function withItem<Options extends ExecOptions>(
  options: Options,
  items: Items,
  number: number,
  hasLineParts = false,
): Options {
  const { args: given = [], env } = options
  const line = lineOf(items, number)
  const placeholder = hasLineParts ? anyPlaceholder : /\{\}/g
  const args = given.map((each) => each.replaceAll(placeholder, (found) => partOfItem(found, line, number)))
  if (typeof items !== 'number' && given.every((each) => each.search(placeholder) === -1)) args.push(line)
  return { ...options, args, env: { ...env, [itemVariable]: String(number) } }
}

export function itemName(sweep: string, number: number): string {
  return `${sweep}/${number}`
}
