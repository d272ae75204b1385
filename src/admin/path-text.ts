/**
 * Directory paths on the command line. They must begin with "/", so that they cannot be confused with service names. The
 * directory itself decides which names are valid.
 */
import { usageError } from './errors.ts'

export function isPath(text: string): boolean {
  return text.startsWith('/')
}

/** Removes a slash at the end. @throws CardumenError `option-invalid` if the path does not begin with a slash. */
export function checkedPath(text: string): string {
  if (!isPath(text)) throw usageError('A directory path must begin with "/".', '"cardumen ls /" lists the root.')
  return text.replace(/(?<!\/)\/+$/, '') || '/'
}

export function pathWithin(folder: string, name: string): string {
  return folder.endsWith('/') ? folder + name : `${folder}/${name}`
}

export function lastName(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1)
}

/** The directory that contains the row of this path. */
export function folderOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/')) || '/'
}

/** All directories on the way to this path, from the root down, and the path itself. */
export function pathsTo(path: string): readonly string[] {
  const names = path.split('/').filter((name) => name !== '')
  return names.map((_, at) => `/${names.slice(0, at + 1).join('/')}`)
}

/** For commands that take `SOURCE… TARGET`. */
export function splitTarget(
  first: string,
  others: readonly string[],
): { readonly sources: readonly string[]; readonly target: string } {
  return { sources: [first, ...others.slice(0, -1)], target: others.at(-1) ?? first }
}

export const patternHelp = `
Quote a pattern, so that the shell leaves it alone: * ? [a-z] {a,b} match within
a name, ** any number of folders. A name that exists is never taken as a pattern.`
