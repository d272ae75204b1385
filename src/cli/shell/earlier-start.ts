/**
 * How this host's members were last started, for a command that is repeated to change a setting.
 *
 * Such a command changes only that setting, so it takes the options that it leaves out from here. Any other command
 * starts what its own options say.
 */
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { visible } from '../../base/safe-text.ts'
import { attempt } from '../../base/thrown.ts'
import { listOf, objectOf, oneOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { capacityOf } from '../../compute/node/detached/pool/host-capacity.ts'
import { checkedJson } from '../../core/node/local/checked-json.ts'
import { hasHadDaemons, runningDaemons } from '../../core/node/local/daemon-records.ts'
import { hostSetting, hostSettings } from '../../core/node/local/host-settings.ts'
import { readPrivateFile, writePrivateFile } from '../../core/node/local/private-file.ts'
import { isEnrolled } from '../../core/node/local/state-folder.ts'
import { resolveImport } from '../../os/node-arguments.ts'
import { note } from './terminal.ts'

const flags = {
  members: 'members',
  threads: 'threads',
  logFormat: 'log-format',
  disk: 'disk',
  config: 'config',
  envFile: 'env-file',
  import: 'import',
} as const
const names = Object.keys(flags) as (keyof typeof flags)[]

/** The options that describe one start of the members. */
export interface StartOptions {
  readonly members?: number
  readonly threads?: number
  readonly logFormat?: 'text' | 'json'
  readonly disk?: 'copies' | 'cache'
  readonly config?: string
  readonly envFile?: readonly string[]
  readonly import?: readonly string[]
}

const path = text(Infinity)
const optionsSchema = objectOf({
  members: optional(wholeNumber()),
  threads: optional(wholeNumber()),
  logFormat: optional(oneOf('text', 'json')),
  disk: optional(oneOf('copies', 'cache')),
  config: optional(path),
  envFile: optional(listOf(path, 1_024)),
  import: optional(listOf(path, 1_024)),
})
const recordSchema = objectOf({ startsMembers: truth(), options: optionsSchema })

/** The settings that a state folder remembers, as a text to compare. */
export function rememberedSettings(folder: string): string {
  const settings = hostSettings.map((name) => hostSetting(folder, name))
  return JSON.stringify([settings, attempt(() => capacityOf(folder))])
}

/** False after `join --no-start` and `lend`. A host without a record counts if it has ever had members. */
export function startsMembers(folder: string): boolean {
  return readRecord(folder)?.startsMembers ?? hasHadDaemons(folder)
}

export function asksForMembers(given: StartOptions & { readonly atBoot?: boolean }): boolean {
  return given.atBoot === true || flagsOf(given).length > 0
}

export function rememberStartsMembers(folder: string, starts: boolean): void {
  writePrivateFile(recordPath(folder), JSON.stringify({ options: {}, ...readRecord(folder), startsMembers: starts }))
}

export function rememberStart(folder: string, given: StartOptions): void {
  writePrivateFile(recordPath(folder), JSON.stringify({ startsMembers: true, options: startOptionsOf(given) }))
}

/** Members that are running count before the record, since `host serve` or a program may have started them. */
export function earlierStart(folder: string): StartOptions {
  const recorded = startOptionsOf(readRecord(folder)?.options ?? {})
  const running = runningDaemons(folder)
  if (running.length === 0) return recorded
  const highest = Math.max(...running.map(({ name }) => Number(/(?:^|\.)m(\d+)$/.exec(name)?.[1] ?? 0)))
  const { envFiles = [], imports = [] } = running.find((each) => each.environment !== undefined)?.environment ?? {}
  return {
    ...recorded,
    ...((highest > 0 || isEnrolled(folder)) && { members: highest }),
    ...(envFiles.length > 0 && { envFile: envFiles }),
    ...(imports.length > 0 && { import: imports }),
  }
}

/** Adds the earlier options that the command leaves out, and says which. Files that are gone are left out. */
export function withEarlier<Options extends StartOptions>(given: Options, earlier: StartOptions): Options {
  const envFile = earlier.envFile?.filter((file) => existsSync(file))
  const usable = {
    ...earlier,
    config: earlier.config !== undefined && existsSync(earlier.config) ? earlier.config : undefined,
    envFile: envFile?.length === 0 ? undefined : envFile,
  }
  const isKept = (name: keyof StartOptions): boolean => given[name] === undefined && usable[name] !== undefined
  const kept: StartOptions = Object.fromEntries(names.filter(isKept).map((name) => [name, usable[name]]))
  if (flagsOf(kept).length > 0) note(visible(`The members keep ${flagsOf(kept).join(' ')}.`))
  return { ...given, ...kept }
}

/** Only the options of a start, with paths that hold in any working folder. */
export function startOptionsOf(
  given: { readonly [Name in keyof StartOptions]?: StartOptions[Name] | undefined },
  workingFolder = '.',
): StartOptions {
  const all = {
    ...given,
    config: given.config && resolve(workingFolder, given.config),
    envFile: given.envFile?.map((file) => resolve(workingFolder, file)),
    import: given.import?.map((name) => attempt(() => resolveImport(name, resolve(workingFolder))) ?? name),
  }
  return Object.fromEntries(names.flatMap((name) => (all[name] === undefined ? [] : [[name, all[name]]])))
}

export function flagsOf(options: StartOptions): string[] {
  return names.flatMap((name) => [options[name] ?? []].flat().map((value) => `--${flags[name]}=${value}`))
}

/** The inverse of `flagsOf`. Other words are ignored. */
export function optionsIn(words: readonly string[], workingFolder: string): StartOptions {
  const entries = names.flatMap((name): [string, unknown][] => {
    const start = `--${flags[name]}=`
    const values = words.flatMap((word) => (word.startsWith(start) ? word.slice(start.length) : []))
    if (values.length === 0) return []
    if (name === 'envFile' || name === 'import') return [[name, values]]
    return [[name, name === 'members' || name === 'threads' ? Number(values[0]) : values[0]]]
  })
  return startOptionsOf(checkedJson(optionsSchema, JSON.stringify(Object.fromEntries(entries))) ?? {}, workingFolder)
}

function readRecord(folder: string) {
  return checkedJson(recordSchema, readPrivateFile(recordPath(folder)) ?? '')
}

function recordPath(folder: string): string {
  return join(folder, 'members.json')
}
