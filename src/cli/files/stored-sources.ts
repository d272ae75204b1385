/**
 * Finds the files of the system that `get`, `cp` and `du` read.
 *
 * Unlike `files.walk`, it goes on after a folder that cannot be listed, and says what it leaves out.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Files, FileStat, Stat } from '../../files/storage/interface.ts'
import { pathWithin } from '../../admin/path-text.ts'
import { followLinks } from '../../admin/symbolic-links.ts'
import { folderRefused, wrongKind } from '../shell/print-failure.ts'
import type { Source } from './file-transfer.ts'
import { identityOf, notReached } from '../shell/typed-paths.ts'

interface Walk {
  readonly files: Files
  readonly recursive: boolean
  /** True: a source that is a symbolic link stands for what it leads to. Links inside folders always stay links. */
  readonly followsLinks?: boolean
  /** The identities of the folders that the command writes to. Reading them too would never end. */
  readonly written?: ReadonlySet<string>
}

export async function* storedSources(paths: readonly string[], walk: Walk): AsyncGenerator<Source<FileStat>> {
  for (const path of paths) {
    try {
      const stat = walk.followsLinks === true ? (await followLinks(walk.files, path)).stat : await walk.files.stat(path)
      yield* sourcesAt(stat, path, '', walk, new Map())
    } catch (error) {
      yield { kind: 'failure', path, below: '', error }
    }
  }
}

/** @param entered - maps the identity of each folder so far to its path. */
async function* sourcesAt(
  stat: Stat,
  path: string,
  below: string,
  walk: Walk,
  entered: Map<string, string>,
): AsyncGenerator<Source<FileStat>> {
  if (stat.kind === 'file') return yield { kind: 'file', path, below, sizeBytes: stat.sizeBytes, file: stat }
  try {
    if (stat.unreachable !== undefined) throw notReached(path, stat.unreachable)
    if (stat.kind === 'other') throw wrongKind(path, 'not a file that can be read, and was left out')
    if (!walk.recursive) throw folderRefused(path)
    const identity = identityOf(stat.capability)
    const first = entered.get(identity)
    if (first !== undefined) throw wrongKind(path, `the same folder as ${first}, and was left out`)
    if (walk.written?.has(identity) === true) throw wrongKind(path, 'a target of this command, and was left out')
    entered.set(identity, path)
    yield { kind: 'folder', path, below, mode: stat.mode }
    for await (const inner of walk.files.list(stat.capability, { stat: true })) {
      const { name } = inner
      // The folder may be on another server, whose names must not lead out of a target.
      if (/^\.{0,2}$|\//.test(name)) throw new CardumenError('name-invalid', `${path} lists a name that is not valid.`)
      yield* sourcesAt(inner, pathWithin(path, name), below === '' ? name : `${below}/${name}`, walk, entered)
    }
  } catch (error) {
    yield { kind: 'failure', path, below, error }
  }
}
