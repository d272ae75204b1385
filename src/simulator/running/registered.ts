/**
 * Finds an entry of a simulated world by the URL or path that a program uses for it.
 *
 * A world has no files, and the URL of a module differs between checkouts. Entries are therefore registered under the
 * end of their path (`jobs/resize.ts`) or under the whole URL, and the longest match wins.
 */
export function registeredUnder<Entry>(entries: Readonly<Record<string, Entry>>, url: string): Entry | undefined {
  if (Object.hasOwn(entries, url)) return entries[url]
  const fitting = Object.keys(entries).filter((key) => url.endsWith(`/${key.replace(/^(?:\.?\/)+/, '')}`))
  const [longest] = fitting.toSorted((left, right) => right.length - left.length)
  return longest === undefined ? undefined : entries[longest]
}

/** Lists the entries, for the error about a missing one. */
export function listed(entries: Readonly<Record<string, unknown>>): string {
  const keys = Object.keys(entries)
  return keys.length === 0 ? 'there are none' : `there are ${keys.toSorted().join(', ')}`
}
