/** The option with which a command changes files that are write-protected. */
import type { ChangeGuard } from '../../http/dav/change-guard.ts'
import type { System } from '../../system/system.ts'
import { option } from './command.ts'

export const forceOption = option('-f, --force', 'also change files and folders that are write-protected')
export const forceHint = 'Add --force to change it anyway.'

export async function guardOf(system: System, { force }: { readonly force?: boolean }): Promise<ChangeGuard> {
  const { ChangeGuard } = await import('../../http/dav/change-guard.ts')
  return new ChangeGuard(system, system.files, { force, hint: forceHint })
}
