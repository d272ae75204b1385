/**
 * Follows the symbolic links among stored files, for the commands, WebDAV and the console.
 *
 * A link is followed only within the root of `files`. An absolute target is a path of some machine, and not of the system,
 * so it is refused.
 */
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { visible } from '../base/safe-text.ts'
import { fileNamesIn } from '../files/storage/inspect.ts'
import type { Files, FileStat, Stat } from '../files/storage/interface.ts'

/** Linux has the same limits. */
const linksFollowedMax = 40
const targetBytesMax = 4_096

export interface Followed {
  /** It leads through no link. */
  readonly path: string
  readonly stat: Stat
}

export function isLink(stat: Stat | undefined): stat is FileStat & { readonly isSymbolicLink: true } {
  return stat?.kind === 'file' && stat.isSymbolicLink === true
}

/** @throws CardumenError `wrong-kind` if a link leads nowhere or out of the root, and those of `files.stat`. */
export async function followLinks(files: Files, path: string): Promise<Followed> {
  try {
    const stat = await files.stat(path)
    if (!isLink(stat)) return { path, stat }
  } catch (error) {
    if (!isCardumenError(error, 'not-a-directory')) throw error
  }
  return await followNames(files, path)
}

async function followNames(files: Files, given: string): Promise<Followed> {
  const refused = (reason: string): CardumenError =>
    new CardumenError('wrong-kind', `${visible(given)} leads through a symbolic link ${reason}.`)
  const left = fileNamesIn(given)
  const reached: string[] = []
  let target: string | undefined
  let linksFollowed = 0
  for (let name = left.shift(); name !== undefined; name = left.shift()) {
    if (name === '' || name === '.') continue
    if (name === '..') {
      if (reached.pop() === undefined) throw refused('that points out of the root')
      continue
    }
    const stat = await files.stat(`/${[...reached, name].join('/')}`).catch((error: unknown) => {
      const isMissing = isCardumenError(error, 'name-unknown') || isCardumenError(error, 'not-a-directory')
      throw isMissing && target !== undefined ? refused(`to ${visible(target)}, and to nothing that exists`) : error
    })
    if (!isLink(stat)) {
      reached.push(stat.name)
      continue
    }
    linksFollowed++
    if (linksFollowed > linksFollowedMax) throw refused('that is part of a loop')
    target = await files.text(stat.capability, { sizeBytes: targetBytesMax })
    if (target.startsWith('/')) throw refused(`to the absolute path ${visible(target)}, which only a mount can follow`)
    left.unshift(...target.split('/'))
  }
  const path = `/${reached.join('/')}`
  return { path, stat: await files.stat(path) }
}
