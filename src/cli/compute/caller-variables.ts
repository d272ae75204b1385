/** The variables of this command that make sense on another host. */
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import process from 'node:process'
import { isHostVariable } from '../../os/host-variables.ts'
import { systemFolderOf } from '../../node/local/mount-table.ts'

export function callerVariables(): [name: string, value: string][] {
  return Object.entries(process.env).flatMap(([name, value = '']) => (isHostVariable(name) ? [] : [[name, value]]))
}

/** The path of the stored program that a name means in this terminal, as after the activation of a venv. */
export function storedProgramNamed(name: string): string | undefined {
  if (name.includes('/')) return undefined
  const folder = process.env['PATH']?.split(delimiter).find((each) => each !== '' && existsSync(join(each, name)))
  return folder === undefined || systemFolderOf(folder) === undefined ? undefined : join(folder, name)
}
