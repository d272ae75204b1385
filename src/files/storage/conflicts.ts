/**
 * When two writers change a file at once, the loser's version is kept in a separate file, a *conflict*. Programs
 * ignore an error at `close`, so each conflict has a row, and is reported until someone removes or renames it.
 *
 *     file-conflict/<end of its name>    the two paths, the folder, the time, the reason
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { Files } from './interface.ts'
import { leadsNowhere } from './file-records.ts'

export const conflictPrefix = 'file-conflict/'
const idCharacters = 8
/** Keeps a name below 255 bytes. */
const nameCharactersMax = 72
const listedMax = 100

/** The paths begin at the writer's root. */
export interface Conflict {
  readonly original: string
  readonly path: string
  readonly folder: Capability
  readonly atMs: number
  /** Set if the reason is not a race between two writers. */
  readonly why?: string
}

/** @param id - hexadecimal digits that differ for each conflict. */
export function conflictNameOf(name: string, id: string): string {
  return `${name.slice(0, nameCharactersMax).toWellFormed()}.conflict-${id.slice(0, idCharacters)}`
}

export async function recordConflict({ engine, clock }: Member, conflict: Omit<Conflict, 'atMs'>): Promise<void> {
  const value = encodeRow({ ...conflict, folder: Capability.toText(conflict.folder), atMs: clock.wallMs() })
  await engine.transact({ then: [{ kind: 'put', key: conflictPrefix + conflict.path.slice(-idCharacters), value }] })
}

/** Returns the first conflicts that still exist, and deletes the rows of the others. */
export async function remainingConflicts(member: Member, files: Files): Promise<Conflict[]> {
  const { engine } = member
  const { entries, more } = await engine.list(conflictPrefix, { entriesMax: listedMax })
  const looks = entries.map(async (entry) => {
    const row = decodeRow(entry) as Omit<Conflict, 'folder'> & { readonly folder: string }
    const folder = Capability.parse(row.folder)
    try {
      await files.at(folder).stat(row.path.slice(row.path.lastIndexOf('/')))
      return [{ ...row, folder }]
    } catch (error) {
      if (!isCardumenError(error, 'name-unknown') && !leadsNowhere(error)) throw error
      await engine.delete(entry.key)
      return []
    }
  })
  const found = (await Promise.all(looks)).flat()
  return found.length === 0 && more ? await remainingConflicts(member, files) : found
}
