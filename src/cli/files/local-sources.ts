/**
 * Finds the files that `put` reads from this machine.
 *
 * A source that the user names is taken for what it leads to, also if it is a link or a pipe. Inside a folder only regular
 * files and folders count, and links only on request: a link could lead to files that the user never meant to share.
 */
import { isUtf8 } from 'node:buffer'
import type { BigIntStats } from 'node:fs'
import { lstat, readdir, realpath, stat } from 'node:fs/promises'
import process from 'node:process'
import { CardumenError } from '../../base/cardumen-error.ts'
import { pathWithin } from '../../admin/path-text.ts'
import { isStateFolder, leadsIntoState } from '../../core/node/local/own-state.ts'
import { folderRefused, wrongKind } from '../shell/print-failure.ts'
import type { Source } from './file-transfer.ts'

/** A stream is standard input, a pipe or a device: it can be read only once, and its size is not known. */
export type LocalFile = 'regular' | 'stream' | 'link'

interface Walk {
  readonly recursive?: boolean
  readonly follow?: boolean
  readonly links?: boolean
  /** The real path of the running system's state folder. */
  readonly stateFolder: string
}

/** A folder that contains a source. */
type Above = BigIntStats & { readonly realPath: string }

export async function* localSources(paths: readonly string[], walk: Walk): AsyncGenerator<Source<LocalFile>> {
  for (const path of paths) {
    if (path === '-') yield { kind: 'file', path, below: '', sizeBytes: 0, file: 'stream' }
    else yield* sourcesAt(path, '', walk, [])
  }
}

/** @param above - the folders that contain the path. */
async function* sourcesAt(
  path: string,
  below: string,
  walk: Walk,
  above: readonly Above[],
): AsyncGenerator<Source<LocalFile>> {
  try {
    const isNamed = below === ''
    const stats = await (isNamed || walk.follow === true ? stat(path, { bigint: true }) : lstat(path, { bigint: true }))
    // Only a folder, or a link that is followed, can lead into a state folder.
    const mayLeadIn = stats.isDirectory() || (!isNamed && walk.follow === true)
    const realPath = mayLeadIn ? await realpath(path) : path
    if (mayLeadIn && isNamed && isStateFolder(realPath, walk.stateFolder))
      throw wrongKind(
        path,
        'a state folder of Cardumen, which has keys and passwords',
        'To save a system, use "cardumen backup".',
      )
    if (mayLeadIn && leadsIntoState(realPath, above[0]?.realPath ?? realPath, walk.stateFolder))
      yield { kind: 'state', path, below }
    else if (stats.isFile()) yield { kind: 'file', path, below, sizeBytes: Number(stats.size), file: 'regular' }
    else if (stats.isDirectory()) {
      if (walk.recursive !== true) throw folderRefused(path)
      if (above.some(({ dev, ino }) => dev === stats.dev && ino === stats.ino))
        throw wrongKind(path, 'a link to a folder that contains it, and was left out')
      yield* folderSources(path, below, walk, [...above, Object.assign(stats, { realPath })])
    } else if (stats.isSymbolicLink() && walk.links === true)
      yield { kind: 'file', path, below, sizeBytes: Number(stats.size), file: 'link' }
    else if (stats.isSymbolicLink())
      throw wrongKind(path, 'a symbolic link, and was left out', 'Add --follow to store what links lead to.')
    else if (isNamed && !stats.isSocket()) yield { kind: 'file', path, below, sizeBytes: 0, file: 'stream' }
    else
      throw wrongKind(path, `a ${stats.isSocket() ? 'socket' : stats.isFIFO() ? 'pipe' : 'device'}, and was left out`)
  } catch (error) {
    yield { kind: 'failure', path, below, error }
  }
}

async function* folderSources(
  path: string,
  below: string,
  walk: Walk,
  above: readonly Above[],
): AsyncGenerator<Source<LocalFile>> {
  const names = await readdir(path, { encoding: 'buffer' })
  const mode = process.platform === 'win32' ? undefined : Number(above.at(-1)?.mode) & 0o777
  yield { kind: 'folder', path, below, mode }
  for (const bytes of names.sort((left, right) => left.compare(right))) {
    const name = isUtf8(bytes) ? bytes.toString() : withByteEscapes(bytes)
    const inner = { path: pathWithin(path, name), below: below === '' ? name : `${below}/${name}` }
    if (isUtf8(bytes)) yield* sourcesAt(inner.path, inner.below, walk, above)
    else yield { kind: 'failure', ...inner, error: notUtf8(inner.path) }
  }
}

function withByteEscapes(bytes: Buffer): string {
  return bytes.toString('latin1').replaceAll(/[\u0080-\u00ff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`)
}

function notUtf8(path: string): CardumenError {
  return new CardumenError('name-invalid', `${path} has a name that is not UTF-8, and was left out.`, {
    hint: 'Rename it; "convmv" converts the names of a whole folder.',
  })
}
