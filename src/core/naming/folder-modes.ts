/**
 * The permission bits of folders, which only mounts and commands use. A folder without a row has 0o755.
 *
 *     folder-mode/<directory's number>    version, { mode, goneMs }
 *
 * The mode is stored apart from the directory's own row. It outlives its folder by the grace period, for `undelete`.
 */
import { entriesAt } from '../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../platform/engine.ts'
import { decodeRow, encodeRow, type Row } from '../store/row-formats.ts'

export const folderModeDefault = 0o755
export const folderModePrefix = 'folder-mode/'

interface FolderMode {
  readonly folder: number
  readonly mode: number
  /** When a pass found the folder destroyed, by the collector's clock. */
  readonly goneMs?: number
}

export function putFolderMode({ folder, ...content }: FolderMode): Operation {
  const key = folderModePrefix + folder
  return content.mode === folderModeDefault ? { kind: 'delete', key } : { kind: 'put', key, value: encodeRow(content) }
}

export function decodeFolderMode(row: Row): FolderMode {
  return { ...(decodeRow(row) as Omit<FolderMode, 'folder'>), folder: Number(row.key.slice(folderModePrefix.length)) }
}

/** The modes by folder number. Folders with the default mode are left out. */
export async function readFolderModes(engine: Engine, folders: readonly number[]): Promise<Map<number, number>> {
  const keys = folders.map((folder) => folderModePrefix + folder)
  return new Map((await entriesAt(engine, keys)).map(decodeFolderMode).map(({ folder, mode }) => [folder, mode]))
}
