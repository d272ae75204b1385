/** Where unpacked bundles are, and how a process learns that it runs one. */
import { join } from 'node:path'
import { existsSync } from 'node:fs'

/** Set for a process that runs a bundle: the folder in it that stands for the project. */
export const projectVariable = 'CARDUMEN_BUNDLE_PROJECT'

export const confinedVariable = 'CARDUMEN_CONFINED'

/** The variables alone prove nothing: a program may pass its whole environment on to one on another host. */
export function isConfined(): boolean {
  return process.env[confinedVariable] === '1' && 'permission' in process
}

/** Where a confined program has its files synced (`../platform/sync-relay.ts`). */
export const syncRelayVariable = 'CARDUMEN_SYNC_RELAY'

export const userVariable = 'CARDUMEN_USER_PROCESS'

/** Only chooses the way to the system. What keeps a user process from the engine is in `confinement.ts`. */
export function isUserProcess(): boolean {
  return process.env[userVariable] === '1' && 'permission' in process
}

export function bundleProject(): string | undefined {
  const folder = process.env[projectVariable]
  return folder !== undefined && existsSync(folder) ? folder : undefined
}

export function bundlesPath(stateFolder: string): string {
  return join(stateFolder, 'bundles')
}
