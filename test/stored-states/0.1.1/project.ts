/** Restores an archive of 0.1.1. Each is a whole project, with its modules, its state folder and a backup. */
import { rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { StoredState, Way } from '../stored-state.ts'

export const ways: readonly Way[] = ['sqlite', 'sqlite-backup', 'etcd', 'etcd-backup', 'migrated']

export async function restoreProject(state: StoredState): Promise<void> {
  const { cardumen, way } = state
  await state.unpack(way.startsWith('etcd') ? 'etcd.tar.gz' : 'sqlite.tar.gz', state.folder)
  state.install('cardumen')
  // The version of the stored runs is a hash of their modules and of the package.json of this zod.
  state.install('zod', dirname(fileURLToPath(import.meta.resolve('zod-4.6.7/package.json'))))
  state.enterFolder()
  if (way.endsWith('-backup')) {
    rmSync(state.home, { recursive: true })
    await cardumen('restore', 'backup.db')
  } else if (way === 'etcd') await cardumen('host', 'engine', await state.startEtcd('etcd.snapshot'))
  else if (way === 'migrated')
    await cardumen('migrate', '--to', await state.startEtcd(), '--name', 'a', '--address', '127.0.0.1')
}
