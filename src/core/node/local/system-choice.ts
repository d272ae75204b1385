/** Whether a process may create its system, and the refusal of settings that may select another system than was meant. */
import { statfsSync } from 'node:fs'
import { dirname } from 'node:path'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { intendedName } from '../../../base/misspelling.ts'
import { attempt } from '../../../base/thrown.ts'
import { sizeOf, stateFiles } from '../../../engines/sqlite/state-files.ts'
import {
  choosesSqlite,
  engineVariable,
  hasState,
  isPostgresFolder,
  networkFileSystem,
  type SystemLocation,
} from './state-folder.ts'
import { closeTimeoutMsDefault } from '../../../kernel/closing-time.ts'

const prefix = 'CARDUMEN_'
const graceVariable = 'CARDUMEN_GRACE_MS'
/** The part of the grace that is kept for handing work over and leaving. */
const leavingMs = 2_000
const createVariable = 'CARDUMEN_CREATE'
/** The variables that choose where and how data is stored, without their prefix. */
const selectingVariables = ['ENGINE', 'HOME', 'SYSTEM', 'CONTENTS', 'CREATE', 'ENCRYPTION_KEY', 'ENCRYPTION_KEY_FILE']

/** For a process without the option `create`. @throws CardumenError `option-invalid`. */
export function createsByDefault(): boolean {
  const text = process.env[createVariable] || 'yes'
  if (/^(?:yes|true|1)$/i.test(text)) return true
  if (/^(?:no|false|0)$/i.test(text)) return false
  throw invalidOption(createVariable, text, 'yes or no')
}

/** An empty file counts as no system, since a failed copy leaves one. */
export function hasSqliteSystem(folder: string): boolean {
  return hasState(folder) && sizeOf(stateFiles(folder).database) > 0
}

/**
 * In production and on a network file system, a system in SQLite is created only if that was chosen. An empty address or a
 * state folder does not count as a choice, because a deployment that has lost its URL has those too.
 * @throws CardumenError `system-absent`.
 */
export function checkSqliteIsMeant(options: SystemLocation, folder: string, typeOf = fileSystemTypeOf): void {
  if (choosesSqlite(options) || hasSqliteSystem(folder)) return
  if (process.env['NODE_ENV'] === 'production')
    throw new CardumenError(
      'system-absent',
      `NODE_ENV is production, no engine is set, and there is no system in ${folder}. A new one would be lost with that folder.`,
      {
        hint: `Set ${engineVariable} or the option engine to a URL of PostgreSQL, or to "sqlite" if the folder is kept.`,
      },
    )
  const network = networkFileSystem(typeOf(folder))
  if (network !== undefined)
    throw new CardumenError(
      'system-absent',
      `There is no system in ${folder}, and SQLite could damage a new one there, since that is on a network file system (${network}).`,
      {
        hint: `Set CARDUMEN_HOME to a folder on a local disk, or ${engineVariable} to a URL of PostgreSQL. If only this machine ever opens the folder, set ${engineVariable}=sqlite.`,
      },
    )
}

/** The folder need not exist yet. */
function fileSystemTypeOf(folder: string): number {
  const parent = dirname(folder)
  return attempt(() => statfsSync(folder).type) ?? (parent === folder ? 0 : fileSystemTypeOf(parent))
}

/** @throws CardumenError `option-invalid`. */
export function refuseMisspeltVariables(): void {
  for (const name of Object.keys(process.env)) {
    if (!name.toUpperCase().startsWith(prefix)) continue
    const meant = intendedName(name.slice(prefix.length), selectingVariables)
    if (meant !== undefined && process.env[prefix + meant] === undefined)
      throw new CardumenError('option-invalid', `Cardumen has no variable ${name}. Did you mean ${prefix}${meant}?`, {
        hint: 'Correct or remove it, since ignoring it could put your data in another place.',
      })
  }
}

/** Beside a URL without a schema, the name of a system would not keep two systems apart. @throws CardumenError `option-invalid`. */
export function refuseIgnoredName({ system = process.env['CARDUMEN_SYSTEM'] }: SystemLocation, url: string): void {
  if (!system || system === 'main' || isPostgresFolder(system) || /[?&]schema=(?!public(?:&|$))/.test(url)) return
  throw new CardumenError(
    'option-invalid',
    `The name ${JSON.stringify(system)} does not select a system in PostgreSQL.`,
    {
      hint: 'Add schema=NAME to the URL, or schema=cardumen for the default. Or remove CARDUMEN_SYSTEM and the option system.',
    },
  )
}

/** How long running work may go on after SIGTERM. @throws CardumenError `option-invalid`. */
export function drainMs(): number {
  return statedDrainMs() ?? closeTimeoutMsDefault
}

/** Like `drainMs`, but undefined unless `CARDUMEN_GRACE_MS` gives the time between SIGTERM and SIGKILL. */
export function statedDrainMs(): number | undefined {
  const text = process.env[graceVariable]?.trim()
  if (text === undefined || text === '') return undefined
  if (!/^\d{4,9}$/.test(text)) throw invalidOption(graceVariable, text, 'milliseconds from 1000 on, such as 5000')
  return Math.max(Number(text) / 2, Number(text) - leavingMs)
}
