/** Warns of the parts of a configuration that have no effect. */
import { existsSync, statSync } from 'node:fs'
import { unknownSettings } from '../../base/option-checks.ts'
import { attempt } from '../../base/thrown.ts'
import { noteWarning } from './command-warning.ts'

const configKeys = ['members', 'services']
const configForm = 'Write: export default defineConfig({ members: { … }, services: { … } })'

export function warnOfIgnoredConfig(file: string, exported: { readonly default?: unknown }): void {
  if (attempt(() => statSync(file).size) === 0) return
  const config = exported.default
  if (typeof config !== 'object' || config === null || config instanceof Promise)
    return noteWarning(`${file} is ignored, because its default export is not an object with settings. ${configForm}`)
  for (const text of unknownSettings(file, config, configKeys)) noteWarning(text)
  for (const name of configKeys)
    if (name in exported && !(name in config)) noteWarning(`The export "${name}" of ${file} is ignored. ${configForm}`)
}

/** @param missing - the paths at which a configuration was looked for. */
export function warnOfMisnamedConfig(missing: readonly string[]): void {
  for (const path of new Set(missing))
    for (const extension of ['js', 'mjs', 'cjs', 'mts', 'cts', 'json']) {
      const other = path.replace(/ts$/, extension)
      if (existsSync(other)) noteWarning(`${other} is ignored. Put its settings into ${path}.`)
    }
}
