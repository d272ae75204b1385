/**
 * The system in PostgreSQL that `cardumen join URL` has stored for later commands.
 *
 * A command acts as if the stored variables had been exported, and so passes them on to what it starts. `join()` never
 * joins that system by itself, since a test could then reach production. It asks which system is meant.
 */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { unknownSettings } from '../../../base/option-checks.ts'
import { attempt } from '../../../base/thrown.ts'
import { isPostgresAddress } from '../../../engines/engine-address.ts'
import { readPrivateFile } from './private-file.ts'
import {
  candidatesOf,
  defaultSystem,
  engineVariable,
  enrolmentFolderOf,
  hasState,
  hostNameVariable,
  isEnrolled,
  locationAt,
  mountedLocation,
  stateFolderOf,
  type SystemLocation,
} from './state-folder.ts'

export interface RememberedSystem {
  readonly engine: string
  readonly name?: string | undefined
  readonly site?: string | undefined
  readonly address?: string | undefined
  readonly ports?: string | undefined
  /** Whether it also counts in projects without state of their own. */
  readonly isGlobal?: boolean | undefined
}

export function rememberedPath(home: string): string {
  return join(home, defaultSystem, 'postgres.json')
}

type Warn = (text: string) => void

/** @throws CardumenError `state-damaged`, `state-unwritable`. */
export async function readRemembered(home: string, warn?: Warn): Promise<RememberedSystem | undefined> {
  const path = rememberedPath(home)
  if (!existsSync(path)) return undefined
  const { objectOf, optional, text, truth } = await import('../../../kernel/schemas.ts')
  const { checkedJson } = await import('./checked-json.ts')
  const word = optional(text(Infinity))
  const fields = {
    engine: text(Infinity),
    name: word,
    site: word,
    address: word,
    ports: word,
    isGlobal: optional(truth()),
  }
  const json = readPrivateFile(path) ?? ''
  const given = attempt((): unknown => JSON.parse(json))
  for (const warning of unknownSettings(path, given, Object.keys(fields))) warn?.(warning)
  const remembered = checkedJson(objectOf(fields), json)
  if (isPostgresAddress(remembered?.engine)) return remembered
  throw new CardumenError('state-damaged', `${path} does not name a system in PostgreSQL.`, {
    hint: 'Remove the file, and repeat "cardumen join URL".',
  })
}

export function hostVariablesOf({ name, site, address, ports }: RememberedSystem): Record<string, string> {
  const all = { [hostNameVariable]: name, CARDUMEN_SITE: site, CARDUMEN_ADDRESS: address, CARDUMEN_PORTS: ports }
  return Object.fromEntries(Object.entries(all).flatMap(([variable, value]) => (value ? [[variable, value]] : [])))
}

/** Does nothing if the options, the variables or the working folder select another system. */
export async function useRememberedSystem(options: SystemLocation, warn?: Warn): Promise<void> {
  const found = await findRemembered(options, warn)
  if (found === undefined) return
  const { home, remembered } = found
  for (const [name, value] of Object.entries(hostVariablesOf(remembered))) process.env[name] ??= value
  Object.assign(process.env, { [engineVariable]: remembered.engine, CARDUMEN_HOME: home })
}

/** A program must not fall back on SQLite where commands use another system. @throws CardumenError `option-invalid`. */
export async function refuseBesideRemembered(options: SystemLocation): Promise<void> {
  const found = await findRemembered(options)
  if (found === undefined) return
  throw new CardumenError(
    'option-invalid',
    `No engine is set, but commands here use the system in PostgreSQL that ${rememberedPath(found.home)} names.`,
    {
      hint: `To join it, start the program with "cardumen run FILE", or set ${engineVariable} to its URL. For a system of its own, set ${engineVariable}=sqlite.`,
    },
  )
}

/** Someone who has joined a pool means that, even inside a project without a system. @throws CardumenError `option-invalid`. */
export async function refuseNewBesideJoined(options: SystemLocation): Promise<void> {
  if ((options.engine ?? options.system ?? process.env[engineVariable] ?? process.env['CARDUMEN_SYSTEM']) !== undefined)
    return
  const { own, shared } = candidatesOf(options)
  if (shared === undefined || hasState(own) || (await readRemembered(dirname(shared))) === undefined) return
  throw new CardumenError(
    'option-invalid',
    `You have joined a system in PostgreSQL, but this Node project does not use it, and has no system in ${own}.`,
    {
      hint: `For the joined system, set CARDUMEN_HOME=${dirname(shared)}, or repeat "cardumen join URL" with --global. For one of this project, run "cardumen up".`,
    },
  )
}

async function findRemembered(
  options: SystemLocation,
  warn?: Warn,
): Promise<{ readonly home: string; readonly remembered: RememberedSystem } | undefined> {
  if (engineVariable in process.env) return undefined
  // Errors are ignored here: whatever needs the state folder reports them itself.
  for (const { home, needsGlobal } of attempt(() => homesOf(options)) ?? []) {
    const remembered = await readRemembered(home, warn)
    if (remembered === undefined || (needsGlobal && remembered.isGlobal !== true)) continue
    return allowsSystem(options, stateFolderOf({ home, engine: remembered.engine })) ? { home, remembered } : undefined
  }
  return undefined
}

/** Where `join` would store a system, and then where `join --global` would. */
function homesOf({ home }: SystemLocation): { readonly home: string; readonly needsGlobal: boolean }[] {
  const location = { ...(home !== undefined && { home }), system: defaultSystem }
  const nearest = enrolmentFolderOf(location)
  if (isEnrolled(nearest)) return []
  const { shared } = candidatesOf(location)
  const folders = shared === undefined || hasState(nearest) ? [nearest] : [nearest, shared]
  return folders.map((folder) => ({ home: dirname(folder), needsGlobal: folder !== nearest }))
}

/**
 * False if another system is selected by name. Shells, mounts and members always name the system for their programs,
 * even the default one in SQLite.
 */
function allowsSystem(options: SystemLocation, stateFolder: string): boolean {
  const mounted = (options.home ?? process.env['CARDUMEN_HOME']) ? undefined : mountedLocation()
  const named = options.system ?? (process.env['CARDUMEN_SYSTEM'] || mounted?.system)
  return named === undefined || named === locationAt(stateFolder).system
}
