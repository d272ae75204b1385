/** Finds files by a part of their name. No index has names, so it walks the console's directory, upper folders first. */
import { setTimeout as delay } from 'node:timers/promises'
import { folderOf, isPath, lastName, pathWithin } from '../../admin/path-text.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { fileNameOf, rowPathOf } from '../../files/storage/inspect.ts'
import { mayBeResource } from '../../core/naming/resources/inspect.ts'
import type { ConsoleContext } from '../console-operation.ts'
import { rowsPerPage, type Scanned } from './list-bounds.ts'

const foldersMax = 200
const rowsMax = 20_000
/** A search reads this many rows of a folder, so that a large one does not hide all others. */
const rowsPerFolderMax = 5_000
const walkMsMax = 3_000
const statMsMax = 2_000

/**
 * Resolves to the paths of the matching files. If `text` is a path, only its folder is searched, with its last name as
 * a prefix.
 */
export async function findFiles(context: ConsoleContext, text: string, asked: AbortSignal): Promise<Scanned<string>> {
  const signal = AbortSignal.any([asked, AbortSignal.timeout(walkMsMax)])
  const candidates = new Map<string, Capability>()
  const isCut = await walk(context, text, signal, candidates)
  // Only an object's server knows whether it is a file, and that server may be unavailable.
  const late = delay(statMsMax, { kind: 'late' } as const, { ref: false })
  const stats = await Promise.all(
    Array.from(candidates.values(), (each) =>
      Promise.race([
        context.system.files
          .withoutHashing()
          .stat(each)
          .catch(() => undefined),
        late,
      ]),
    ),
  )
  return {
    rows: [...candidates.keys()].filter((_, at) => stats[at]?.kind === 'file'),
    isCut: isCut || signal.aborted || stats.some((stat) => stat?.kind === 'late'),
  }
}

/** Resolves to whether it has left names out. */
async function walk(
  { system, capability: top }: ConsoleContext,
  text: string,
  signal: AbortSignal,
  candidates: Map<string, Capability>,
): Promise<boolean> {
  const directory = system.openDirectory(top)
  const folders = [isPath(text) ? folderOf(text) : '/']
  const entered = new Set<number | undefined>()
  const wanted = text.normalize().toLowerCase()
  let rows = 0
  let isCut = false
  for (const folder of folders) {
    let rowsOfFolder = 0
    try {
      const prefix = isPath(text) && lastName(text) !== '' && { prefix: lastName(rowPathOf(text)) }
      for await (const row of directory.list(rowPathOf(folder), { capabilities: true, signal, ...prefix })) {
        rows++
        if (rows > rowsMax || candidates.size === rowsPerPage) return true
        rowsOfFolder++
        if (rowsOfFolder > rowsPerFolderMax) break
        const name = fileNameOf(row.name)
        const path = pathWithin(folder, name)
        const capability = row.capabilities?.[0]
        if (!row.isDirectory) {
          const isMatch = (text.includes('/') ? path : name).normalize().toLowerCase().includes(wanted)
          if (isMatch && capability !== undefined && !mayBeResource(capability)) candidates.set(path, capability)
        } else if (!isPath(text) && !entered.has(row.directory)) {
          entered.add(row.directory)
          if (folders.length < foldersMax) folders.push(path)
          else isCut = true
        }
      }
    } catch (error) {
      // The text is not a valid path, or the folder is gone or may not be read.
      if (!isCardumenError(error)) throw error
    }
    isCut ||= rowsOfFolder > rowsPerFolderMax
  }
  return isCut
}
