/** Reads `cardumen.config.ts`, which declares several kept services at once. */
import { existsSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { usageError } from '../../admin/errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { listOfNames } from '../../core/node/local/member-environment.ts'
import { engineVariable, hostVariableNames } from '../../core/node/local/state-folder.ts'
import { readEnvFiles } from '../../os/env-files.ts'
import { resolveImport } from '../../os/node-arguments.ts'
import { checkSettings, circleThrough, dependencyCircle } from '../../compute/keeper/client.ts'
import type { Config, MemberSettings, ServiceSettings } from '../../compute/keeper/interface.ts'
import { importSettings } from '../../admin/text-file.ts'
import { warnOfIgnoredConfig } from '../shell/ignored-settings.ts'
import { noteWarning } from '../shell/command-warning.ts'

export interface Declaration {
  readonly path: string
  readonly module: string
  readonly settings: ServiceSettings
}

/** Checks the whole file, and returns each service after those that it depends on. */
export async function readConfig(file: string): Promise<Declaration[]> {
  const loaded: { readonly default?: Partial<Config> } = await importSettings(fileUrlOf(file))
  warnOfIgnoredConfig(file, loaded)
  const services = loaded.default?.services
  if (
    services === undefined ||
    Object(services) !== services ||
    (Object.keys(services).length === 0 && loaded.default?.members !== undefined)
  )
    throw usageError(`${file} declares no services.`, 'Write: export default defineConfig({ services: { … } })')
  const declared = new Map<string, Declaration>()
  for (const [path, entry] of Object.entries(services)) {
    const { module, ...given } = { ...entry }
    const named = typeof module === 'string' ? module : (module as typeof module | undefined)?.href
    if (typeof named !== 'string') throw usageError(`${path} in ${file} has no "module".`)
    const settings = withFilesRead(given, dirname(file))
    checkSettings(path, settings)
    declared.set(path, { path, module: fileUrlOf(named, dirname(file)), settings })
  }
  const after = (path: string): readonly string[] => declared.get(path)?.settings.after ?? []
  const ordered = new Set<Declaration>()
  const add = (path: string): void => {
    const declaration = declared.get(path)
    if (declaration === undefined || ordered.has(declaration)) return
    const circle = circleThrough(path, after)
    if (circle !== undefined) throw dependencyCircle(circle)
    after(path).forEach(add)
    ordered.add(declaration)
  }
  for (const path of declared.keys()) add(path)
  return [...ordered]
}

const joiningVariables = new Set(['CARDUMEN_HOME', 'CARDUMEN_SYSTEM', engineVariable, ...hostVariableNames])

/** Adds the variables of `envFile` to `env`, which has priority, and resolves `import`. @throws CardumenError `option-invalid`. */
export function withFilesRead(given: ServiceSettings & MemberSettings, folder: string): ServiceSettings {
  const { envFile, ...settings } = given
  const files = listOfNames('envFile', envFile).map((path) => resolve(folder, path))
  // A copy always joins the system of its daemon, on that host. The engine's URL must not be stored with the service.
  const entries = Object.entries(readEnvFiles(files))
  const variables = Object.fromEntries(entries.filter(([name]) => !joiningVariables.has(name)))
  const dropped = entries.map(([name]) => name).filter((name) => joiningVariables.has(name))
  if (dropped.length > 0)
    noteWarning(
      `The service does not get ${dropped.join(', ')} from ${files.join(', ')}: a copy always joins the system of its daemon.`,
    )
  const imports = listOfNames('import', given.import).map((name) => resolveImport(name, folder))
  return {
    ...settings,
    ...(files.length > 0 && typeof (given.env ?? {}) === 'object' && { env: { ...variables, ...given.env } }),
    ...(given.import !== undefined && { import: imports }),
  }
}

/** @throws CardumenError `module-failed` unless it is a file. */
export function fileUrlOf(file: string, folder = '.'): string {
  const url = file.startsWith('file:') ? URL.parse(file) : pathToFileURL(resolve(folder, file))
  if (url !== null && existsSync(url) && statSync(url).isFile()) return url.href
  throw new CardumenError('module-failed', `There is no file ${file}.`)
}
