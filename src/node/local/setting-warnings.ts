/** Whether a process may create its system, and warnings of settings that may select another system than was meant. */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { intendedName } from '../../base/misspelling.ts'
import { warnOnce } from '../../base/option-checks.ts'
import { sizeOf, stateFiles } from '../../engines/sqlite/state-files.ts'
import type { MemberLog } from './logger.ts'
import { choosesSqlite, engineVariable, hasState, isPostgresFolder, type SystemLocation } from './state-folder.ts'
import { closeTimeoutMsDefault } from '../../kernel/closing-time.ts'

const prefix = 'CARDUMEN_'
const graceVariable = 'CARDUMEN_GRACE_MS'
/** The part of the grace that is kept for handing work over and leaving. */
const leavingMs = 2_000
const createVariable = 'CARDUMEN_CREATE'
/** The variables that choose where data goes, without their prefix. */
const selectingVariables = ['ENGINE', 'HOME', 'SYSTEM', 'CONTENTS', 'CREATE']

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
 * Production creates a system in SQLite only if that was chosen. An empty address or a state folder does not count as a
 * choice, because a deployment that has lost its URL has those too.
 * @throws CardumenError `system-absent`.
 */
export function checkSqliteIsMeant(options: SystemLocation, folder: string): void {
  if (process.env['NODE_ENV'] !== 'production' || choosesSqlite(options) || hasSqliteSystem(folder)) return
  throw new CardumenError(
    'system-absent',
    `NODE_ENV is production, no engine is set, and there is no system in ${folder}. A new one would be lost with that folder.`,
    {
      hint: `Set ${engineVariable} or the option engine to a URL of PostgreSQL, or to "sqlite" if the folder is kept.`,
    },
  )
}

export function warnOfMisspeltVariables(): void {
  for (const name of Object.keys(process.env)) {
    if (!name.toUpperCase().startsWith(prefix)) continue
    const meant = intendedName(name.slice(prefix.length), selectingVariables)
    if (meant !== undefined && process.env[prefix + meant] === undefined)
      warnOnce('CARDUMEN_UNKNOWN_VARIABLE', `The variable ${name} is ignored.`, () => `Did you mean ${prefix}${meant}?`)
  }
}

export function warnOfSystemName(
  { system = process.env['CARDUMEN_SYSTEM'] }: SystemLocation,
  { warn }: MemberLog,
): void {
  if (!system || system === 'main' || isPostgresFolder(system)) return
  warn(
    `The name of the system, ${JSON.stringify(system)}, is ignored: in PostgreSQL, ?schema=NAME in the URL selects a system.`,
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
