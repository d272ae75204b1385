/** `cardumen convert`: shuts the members of releases before 0.4.0 out, and converts their state. */
import { accessSync, constants, existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { usageError } from '../../admin/errors.ts'
import { someOf } from '../../admin/units.ts'
import { messageOf } from '../../base/thrown.ts'
import { engineAddressOf } from '../../node/state-folder.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { defineCommand, jsonOption, option } from '../shell/command.ts'
import { note, print } from '../shell/terminal.ts'
import { backUp, existingFolder, finishConversion } from './backup.ts'
import { printUpgradeSql } from './doctor.ts'

export const convertCommand = defineCommand({
  name: 'convert',
  summary: 'shut out releases before 0.4.0, and convert their state',
  description:
    'Ends the members and refuses the thin clients of releases before 0.4.0, and moves their runs into the run store.\nWhat they were executing continues on the new workers, as after a crash. It does nothing to a converted system.\nIf the command is interrupted, repeat it. Once all earlier members are stopped, any program converts by itself.',
  inputs: [
    option('--backup <file>', 'write their final state to this new file, which the earlier release can restore'),
    option('--sql', 'only print the SQL that shuts them out of PostgreSQL, for an administrator').conflicts([
      'backup',
      'json',
    ]),
    jsonOption,
  ],
  examples: [
    ['cardumen convert --backup before.db', 'as the first step of a rolling deployment'],
    ['cardumen convert --sql', 'if your role may not create tables'],
  ],
  async run(options) {
    if (options.sql === true) return await printUpgradeSql(options, true)
    const { placeOf, shutOutEarlier } = await import('../../node/conversion/earlier-system.ts')
    const place = placeOf(options)
    const engine = engineAddressOf({})
    if (place.server === undefined) existingFolder(place.folder)
    await announceSystem(options)
    const write = async (file: string): Promise<void> => {
      const { incomplete } = await backUp({ ...options, engine }, file)
      if (incomplete !== undefined)
        note(`The backup lacks large values of ${someOf(incomplete)}, which this host does not have.`)
    }
    const { backup: file } = options
    const backup = file === undefined ? undefined : { check: () => checkIsFree(file), write: () => write(file) }
    const wasEarlier = await shutOutEarlier(place, backup)
    await finishConversion(place.folder, engine)
    if (!wasEarlier && file !== undefined)
      note(`${file} was not written, since the earlier releases were shut out before.`)
    if (options.json === true) print(JSON.stringify({ wasEarlier }))
    else print('The system is converted. Processes of releases before 0.4.0 are refused.')
  },
})

function checkIsFree(file: string): void {
  if (existsSync(file)) throw usageError(`${file} already exists: choose another name.`)
  try {
    accessSync(dirname(file), constants.W_OK)
  } catch (error) {
    throw usageError(`${file} cannot be written: ${messageOf(error)}`)
  }
}
