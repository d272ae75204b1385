/**
 * Makes sure that a command acts on the system that its project or its person has chosen, and says which that is.
 *
 * Applications often load `.env`, and commands never do. So a command could succeed on a file left from development while
 * the application uses PostgreSQL. It does not obey that file either, since a script could then purge production.
 */
import { readFileSync, realpathSync, statSync } from 'node:fs'
import { isAbsolute, join, resolve } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../base/thrown.ts'
import { isPostgresAddress } from '../../engines/engine-address.ts'
import {
  engineAddressOf,
  engineVariable,
  isEnrolled,
  projectFolder,
  stateFolderOf,
  type SystemLocation,
} from '../../core/node/local/state-folder.ts'
import { workspaceRootOf } from '../../core/node/local/workspaces.ts'
import { readEnvFiles } from '../../os/env-files.ts'
import { currentFolder } from '../../os/working-folder.ts'
import { note } from './terminal.ts'

interface NamedSystem {
  /** Has no password. */
  readonly label: string
  /** Does not depend on the login, or on the order of the servers. */
  readonly identity: string
}

/** In the order of priority that Next.js and Vite give them. */
const envFileNames = ['.env.local', '.env']

/** @param target - the address or the state folder to which the system moves. */
export async function announceSystem(
  location: SystemLocation & { readonly json?: boolean },
  target?: string,
): Promise<void> {
  const systems = [await systemAt(location)]
  if (target !== undefined) systems.push(isAbsolute(target) ? systemInFolder(target) : await systemOnServer(target))
  // A script may parse both streams together.
  if (location.json !== true) note(`System: ${systems.map(({ label }) => label).join(', moving to ')}`)
}

/** Whether the command line or the environment names a system. That has priority over the project's files. */
export function isSystemNamed(options: SystemLocation & { readonly from?: string }): boolean {
  const { engine, from, home, system } = options
  return (
    (engine ?? from ?? home ?? system ?? process.env[engineVariable] ?? process.env['CARDUMEN_SYSTEM']) !== undefined
  )
}

/** @throws CardumenError `option-invalid` if an environment file of the project names another system than this. */
export async function refuseOtherThanOfProject(location: SystemLocation): Promise<void> {
  for (const path of envFiles()) {
    const refuse = (fact: string): never => {
      throw new CardumenError('option-invalid', `${path} ${fact}`, {
        hint: `Commands do not load that file. Export its variables to act on its system, or set ${engineVariable} to the one that you mean: a URL, or "sqlite".`,
      })
    }
    const named = await systemOfEnvFile(path).catch((error: unknown) =>
      refuse(`may name another system. ${messageOf(error)}`),
    )
    if (named === undefined) continue
    const own = await systemAt(location)
    if (own.identity !== named.identity)
      refuse(`names the system ${named.label}, but this command would use ${own.label}.`)
    return
  }
}

async function systemAt(location: SystemLocation): Promise<NamedSystem> {
  const folder = stateFolderOf(location)
  let address = engineAddressOf(location)
  if (address === undefined && isEnrolled(folder))
    address = (await import('../../core/node/hosts/host-file.ts')).enrolledHost(folder).engine.address
  return address === undefined ? systemInFolder(folder) : await systemOnServer(address)
}

function systemInFolder(folder: string): NamedSystem {
  return { label: `SQLite in ${folder}`, identity: attempt(() => realpathSync(folder)) ?? folder }
}

async function systemOnServer(address: string): Promise<NamedSystem> {
  if (isPostgresAddress(address)) {
    const { parsePostgresAddress } = await import('../../engines/postgres/connection/postgres-address.ts')
    const { nameOf } = await import('../../engines/postgres/connection/server-name.ts')
    const { label, servers, config, schema } = parsePostgresAddress(address)
    return { label, identity: JSON.stringify([servers.map(nameOf).toSorted(), config.database, schema]) }
  }
  const { endpoints, prefix } = (await import('../../engines/etcd/etcd-address.ts')).parseEtcdAddress({ address })
  return { label: address, identity: JSON.stringify([endpoints.toSorted(), prefix]) }
}

/** The environment files, nearest first. Skips a `.env` that is a Python folder or a password manager's pipe. */
function envFiles(): string[] {
  const working = currentFolder()
  if (working === undefined) return []
  const project = projectFolder(working)
  const folders = new Set([working, project, workspaceRootOf(project) ?? project])
  const paths = [...folders].flatMap((folder) => envFileNames.map((name) => join(folder, name)))
  // A file in another encoding cannot be parsed, which must not matter unless it has one of our variables.
  const concernsUs = (path: string): boolean => readFileSync(path, 'latin1').replaceAll('\0', '').includes('CARDUMEN_')
  return paths.filter((path) => attempt(() => statSync(path).isFile() && concernsUs(path)))
}

/** Undefined if the file selects no system. */
async function systemOfEnvFile(path: string): Promise<NamedSystem | undefined> {
  const variables = readEnvFiles([path])
  // Frameworks and Compose expand references such as ${DATABASE_URL}.
  const expand = (reference: string, name: string): string => variables[name] ?? process.env[name] ?? reference
  const valueOf = (name: string): string | undefined =>
    variables[name]?.replaceAll(/\$\{?(\w+)\}?/g, expand) || undefined
  const engine = valueOf('CARDUMEN_ENGINE')
  // As in the programs that load such a file, the environment has priority.
  const home = 'CARDUMEN_HOME' in process.env ? undefined : valueOf('CARDUMEN_HOME')
  const system = valueOf('CARDUMEN_SYSTEM')
  if ((engine ?? home ?? system) === undefined) return undefined
  return await systemAt({ engine, ...(home && { home: resolve(path, '..', home) }), ...(system && { system }) })
}
