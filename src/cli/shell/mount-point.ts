/** `--mount-point`: the common path of the files, for the commands that set up a machine and for `shell`. */
import { InvalidArgumentError } from 'commander'
import { stateFolderOf, type SystemLocation } from '../../node/local/state-folder.ts'
import { option } from './command.ts'

export const mountPointOption = option(
  '--mount-point <folder>',
  'where your shell and your programs see the files, or "default"; remembered',
  (text: string): string => {
    if (text === 'default' || text.startsWith('/')) return text
    throw new InvalidArgumentError('Give an absolute path such as /shared, or "default".')
  },
)

export async function rememberMountPoint(options: SystemLocation & { readonly mountPoint?: string }): Promise<void> {
  const { mountPoint } = options
  if (mountPoint === undefined) return
  const { checkedMountPoint, chooseMountPoint } = await import('../../node/mount/mount-points.ts')
  chooseMountPoint(stateFolderOf(options), mountPoint === 'default' ? undefined : await checkedMountPoint(mountPoint))
}
