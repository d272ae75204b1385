/** Recognises Cardumen's state folders, which hold keys and passwords, so that a copy or an export leaves them out. */
import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { isPostgresFolder } from './state-folder.ts'

const stateFileNames = ['state.db', 'host.json', 'postgres.json']

/**
 * True for the `.cardumen` of any home or project. A folder that was chosen with `--home` may hold other things too, so
 * only the folders of its systems count there. Both paths must be real.
 * @param stateFolder - that of the running system.
 */
export function isStateFolder(path: string, stateFolder: string): boolean {
  if (path === stateFolder || basename(path) === '.cardumen' || basename(dirname(path)) === '.cardumen') return true
  if (dirname(path) !== dirname(stateFolder)) return false
  return isPostgresFolder(path) || stateFileNames.some((name) => existsSync(join(path, name)))
}

/** Whether the path is a state folder, or lies in one that does not also contain `top`. */
export function leadsIntoState(path: string, top: string, stateFolder: string): boolean {
  for (let each = path; each !== dirname(each); each = dirname(each)) {
    if (top === each || top.startsWith(join(each, '/'))) return false
    if (isStateFolder(each, stateFolder)) return true
  }
  return false
}
