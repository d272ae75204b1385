/** The variables that a program gets from the process that submits it, and those that its host adds. */
import { delimiter } from 'node:path'
import process from 'node:process'
import { programIdVariable } from '../platform/processes.ts'
import { jobPidVariable } from '../platform/slurm-job.ts'
import { loginFileVariable } from './host-login.ts'
import { cachesByVariable, isHostVariable } from './host-variables.ts'
import { ownLocale } from './inherited-state.ts'
import { accountHomeVariable } from './user-name.ts'

/** Names further variables of a member that its programs get, separated by commas. */
export const sharedNamesVariable = 'CARDUMEN_SHARED_VARIABLES'

/** These describe the host's installation. A name cannot show that a value is no secret, so no other is passed on. */
const installationName =
  /^(?:PATH|SHELL|LANG|LANGUAGE|LC_\w+|TZ|LD_LIBRARY_PATH|CUDA_(?:VISIBLE_DEVICES|DEVICE_ORDER)|NODE_(?:ENV|OPTIONS|EXTRA_CA_CERTS|USE_SYSTEM_CA)|SSL_CERT_(?:FILE|DIR)|APPDATA|LOCALAPPDATA|PATHEXT|COMSPEC)$/i
const ownSecretName = /^CARDUMEN_(?:CONTENTS_|ENCRYPTION_|.*(?:PASSWORD|SECRET|TOKEN))/
const addedForSlurm = /^(?:SLURMD?|HYDRA|OMPI_MCA|PRTE_MCA)_/
const addedByNpm = /^(?:npm_config_.*|npm_(?:node_)?execpath|INIT_CWD)$/

/** All that make sense on another host, with PATH and the locale. */
export function portableVariables(): [name: string, value: string][] {
  return Object.entries(process.env).flatMap<[string, string]>(([name, value = '']) =>
    isHostVariable(name) || isDerived(name) || isPasswordOfSystem(name) ? [] : [[name, value]],
  )
}

/** PATH and the locale are left out. They travel in `Submitter`, since a host adapts them. */
export function submittedVariables(): Record<string, string> {
  const locale = ownLocale()
  return Object.fromEntries(portableVariables().filter(([name]) => name.toUpperCase() !== 'PATH' && !(name in locale)))
}

/** PGPASSWORD is that of the system's own database if its URL has none, and no host has given this process a login. */
function isPasswordOfSystem(name: string): boolean {
  if (name !== 'PGPASSWORD' || loginFileVariable in process.env) return false
  const url = process.env['CARDUMEN_ENGINE']?.trim() ?? ''
  return /^postgres/i.test(url) && !/\/\/[^:/@]*:[^?]+@|[?&]password=[^&]/.test(url)
}

/** Whether npm or a host has set the variable for this process. The next program gets its own value. */
function isDerived(name: string): boolean {
  if (addedByNpm.test(name) && 'npm_execpath' in process.env) return true
  if (name.startsWith('BASH_FUNC_')) return process.env[name]?.includes('/cardumen-work-') === true
  if (addedForSlurm.test(name)) return jobPidVariable in process.env
  if (name === 'CUDA_VISIBLE_DEVICES') return programIdVariable in process.env
  if (!(accountHomeVariable in process.env)) return false
  if (name === 'OMP_NUM_THREADS') return process.env[name] === process.env['CARDUMEN_CORES']
  return process.env[name]?.startsWith(`${process.env['XDG_CACHE_HOME']}/`) === true && name in cachesByVariable
}

/** What a person's program gets of this member's variables. Its submitter's have priority. */
export function variablesForPrograms(): Record<string, string> {
  const shared = new Set(sharedNamesOf(process.env))
  const isPassedOn = (name: string): boolean =>
    !ownSecretName.test(name) && (isHostVariable(name) || installationName.test(name) || shared.has(name))
  return Object.fromEntries(
    Object.entries(process.env).flatMap(([name, value = '']) => (isPassedOn(name) ? [[name, value]] : [])),
  )
}

export function sharedNamesOf(variables: NodeJS.ProcessEnv): string[] {
  return variables[sharedNamesVariable]?.split(/[\s,]+/).filter(Boolean) ?? []
}

/** The submitter's PATH, and then what only this host's has, so that a program finds the host's Node and Cardumen. */
export function withHostSearchPath(submitted: string): string {
  const known = new Set(submitted.split(delimiter))
  const further = process.env['PATH']?.split(delimiter).filter((folder) => folder !== '' && !known.has(folder)) ?? []
  return [submitted, ...new Set(further)].join(delimiter)
}
