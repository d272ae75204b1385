/** Keeps a folder with keys or data out of the repository around it. */
import { statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** An existing `.gitignore` stays as it is, unless a full disk has left it empty. */
export function ignoreInGit(folder: string): void {
  const path = join(folder, '.gitignore')
  if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) === 0) writeFileSync(path, '*\n', { mode: 0o600 })
}
