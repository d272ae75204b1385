/** `cardumen backup` and `cardumen restore`: copy the state of the system to one file, and back. */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { CopyOptions } from '../../engines/sqlite/backup.ts'
import { hasState, stateFolderOf } from '../../node/state-folder.ts'
import { argument, type CommandDefinition, jsonOption, type StandardOptions } from '../command.ts'
import { Interruption } from '../interruption.ts'
import { ProgressBar } from '../progress-bar.ts'
import { print } from '../terminal.ts'
import { size } from '../units.ts'

export const backupCommand: CommandDefinition = {
  name: 'backup',
  summary: 'write the state of the system to a file',
  description:
    'Writes the state that the members share to one file, as it is at this moment. Members may keep running and writing.\nThe file contains keys and capabilities: protect it like a password.',
  inputs: [argument('<file>', 'file to create; it must not exist yet'), jsonOption],
  examples: [
    ['cardumen backup monday.db', 'the state of this project'],
    ['cardumen backup --home /srv/state /backups/$(date +%F).db', 'a new file every day'],
    ['cardumen restore monday.db', 'restore it'],
  ],
  async run(options: StandardOptions, file: string) {
    const folder = stateFolderOf(options)
    if (!hasState(folder)) throw new CardumenError('system-absent', `There is no system state in ${folder}.`)
    const { backUpState } = await import('../../engines/sqlite/backup.ts')
    const copied = await withProgress((copying) => backUpState(folder, file, copying))
    if (options.json === true) print(JSON.stringify(copied))
    else print(`${copied.file}  ${size(copied.sizeBytes)}, revision ${copied.revision}`)
  },
}

export const restoreCommand: CommandDefinition = {
  name: 'restore',
  summary: 'restore the state of the system from a file',
  description:
    'Restores the state that "cardumen backup" wrote, and keeps the current state beside it. No member may be running.\nCapabilities revoked since the backup are valid again: see docs/back-up-and-restore.md.',
  inputs: [argument('<file>', 'a backup'), jsonOption],
  examples: [
    ['cardumen restore monday.db', 'run "cardumen down" first'],
    ['cardumen restore --home /srv/state monday.db', 'to another folder, or on another machine'],
  ],
  async run(options: StandardOptions, file: string) {
    const { restoreState } = await import('../../engines/sqlite/backup.ts')
    const restored = await withProgress((copying) => restoreState(file, stateFolderOf(options), copying))
    if (options.json === true) print(JSON.stringify(restored))
    else {
      print(`Restored in ${restored.folder}; the system continues from revision ${restored.revision}.`)
      if (restored.replaced !== undefined) print(`The previous state was kept as ${restored.replaced}.`)
    }
  },
}

/** Shows the progress of a copy in per cent, and lets Ctrl-C cancel it. */
async function withProgress<Result>(copy: (options: CopyOptions) => Promise<Result>): Promise<Result> {
  using interruption = new Interruption()
  using bar = new ProgressBar('copying', 100)
  return await copy({ signal: interruption.signal, onProgress: (done) => bar.advanceTo(Math.floor(done * 100)) })
}
