/**
 * The variables and preloaded modules that `--env-file` and `--import` give to daemons, and whether a running daemon has them.
 *
 * A daemon's record has 16 bits of a hash for each of its variables: enough to name those that differ, and too few to
 * recover a value.
 */
import { hash } from 'node:crypto'
import { resolve } from 'node:path'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { readEnvFiles } from '../../../os/env-files.ts'
import { resolveImport, valuesOfOption } from '../../../os/node-arguments.ts'
import type { MemberSettings } from '../../../compute/keeper/interface.ts'
import { engineAddressOf, locationAt, stateFolderOf, type SystemLocation } from './state-folder.ts'
import { keyFileVariable, keyVariable } from '../../../platform/encryption.ts'
import { encryptionKeyOf } from './encryption-key.ts'

export interface MemberEnvironment {
  /** Absolute paths. */
  readonly envFiles: readonly string[]
  /** URLs. */
  readonly imports: readonly string[]
  /** The variables that the files name. As in Node, those that this process has keep their values. */
  readonly variables: Readonly<Record<string, string>>
}

/** As the record of a daemon has it. */
export interface RecordedEnvironment extends Omit<MemberEnvironment, 'variables'> {
  readonly checksums: Readonly<Record<string, string>>
}

const namesShownMax = 8

/** @throws CardumenError `option-invalid`. */
export function memberEnvironmentOf(options: MemberSettings & SystemLocation): MemberEnvironment {
  const envFiles = listOfNames('envFile', options.envFile).map((path) => resolve(path))
  const imports = listOfNames('import', options.import).map((name) => resolveImport(name))
  const { CARDUMEN_HOME: home, CARDUMEN_SYSTEM: system, CARDUMEN_ENGINE: engine, ...variables } = variablesOf(envFiles)
  if (engine && engine !== 'sqlite' && options.engine === undefined && engineAddressOf(options) === undefined)
    throw new CardumenError(
      'option-invalid',
      'CARDUMEN_ENGINE is in the environment file, but this command does not have it.',
      {
        hint: 'Export it for every command: the others read no file, and would not find the members.',
      },
    )
  if ((variables[keyVariable] || variables[keyFileVariable]) && encryptionKeyOf() === undefined)
    throw new CardumenError(
      'option-invalid',
      `${keyVariable} is in the environment file, but this command does not have it.`,
      {
        hint: 'Export it for every command: they read no file, and could not open the encrypted system.',
      },
    )
  const folder = stateFolderOf(options)
  const named = stateFolderOf({ ...(home && { home }), ...(system && { system }), ...options })
  // The other commands read no file, and would not find the members there.
  if (named !== folder) {
    const location = locationAt(named)
    throw new CardumenError(
      'option-invalid',
      `CARDUMEN_HOME or CARDUMEN_SYSTEM in the environment file selects ${named}, but this command selects ${folder}.`,
      { hint: `Give every command --home ${location.home} --system ${location.system}, or export these variables.` },
    )
  }
  return { envFiles, imports, variables }
}

/** What this process was started with. */
export function ownEnvironment(envFiles: readonly string[]): RecordedEnvironment {
  const checksums = Object.entries(process.env).map(([name, value = '']) => [name, checksumOf(value)] as const)
  return { envFiles, imports: valuesOfOption('--import'), checksums: Object.fromEntries(checksums) }
}

/** Says what a daemon has instead of `wanted`, without any value. An older record has no environment. */
export function differenceFrom(wanted: MemberEnvironment, has: RecordedEnvironment | undefined): string | undefined {
  const { imports = [], envFiles = [], checksums = {} } = has ?? {}
  const names = Object.entries(wanted.variables).flatMap(([name, value]) =>
    checksums[name] === checksumOf(value) || name.startsWith('CARDUMEN_') ? [] : name,
  )
  const shown = names.slice(0, namesShownMax).join(', ') + (names.length > namesShownMax ? ' and more' : '')
  const differences = [
    names.length > 0 && `another value or none for ${shown}`,
    ...envFiles.map((path) => !wanted.envFiles.includes(path) && `--env-file ${path}`),
    imports.join() !== wanted.imports.join() && (imports.map((url) => `--import ${url}`).join(' ') || 'no --import'),
  ]
  return differences.filter(Boolean).join('; ') || undefined
}

export function variablesOf(envFiles: readonly string[]): Record<string, string> {
  const entries = Object.entries(readEnvFiles(envFiles))
  const kept = entries.filter(([name]) => isPassedOn(name))
  return Object.fromEntries(kept.map(([name, value]) => [name, process.env[name] ?? value]))
}

/** Not npm's variables about its command, what describes a program, or etcd's root password: none concerns a daemon or its programs. */
export function isPassedOn(variable: string): boolean {
  return !/^(npm_.*|INIT_CWD|NODE_TEST_CONTEXT|CARDUMEN_(PERSON|PROGRAM_ID|SUBMIT_FOLDER)|CARDUMEN_ENGINE_(OLD_)?PASSWORD)$/.test(
    variable,
  )
}

function checksumOf(value: string): string {
  return hash('sha1', value).slice(0, 4)
}

export function listOfNames(option: string, given: unknown): readonly string[] {
  const list = [given ?? []].flat()
  if (list.every((each) => typeof each === 'string' && each !== '')) return list as string[]
  throw invalidOption(
    option,
    list.includes('') ? 'empty' : given,
    'a name that is not empty, or an array of such names',
  )
}
