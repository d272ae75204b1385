/** Checks the settings of a service, and fills in those that were left out. */
import { invalidOption, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { capabilitiesText, capabilitySet, type CapabilitySet } from '../../core/naming/environment.ts'
import { checkTarget } from '../../core/naming/resources/interface.ts'
import { argumentsMax, checkVariables, environmentMax } from '../interface.ts'
import type { KeepOptions } from './interface.ts'
import type { Launch, Placement, Version } from './rows.ts'

export const copiesMax = 64
export const dependenciesMax = 64
export const hostsListedMax = 256
export const failuresLimitMax = 1_000
/** Arguments and environment together. The row of a service has them for each of its versions. */
export const launchCharactersMax = 32_768
export const serviceTimeMsMin = 100
export const serviceTimeMsMax = 3_600_000
const namesListedMax = 256
/** Room for those that the daemon sets. */
const variablesAdded = 8

const placementDefaults: Placement = { copies: 1, spread: 'members', hosts: [], failuresMax: Infinity }
const launchDefaults = { args: [], env: {}, readyTimeoutMs: 30_000, hangTimeoutMs: 10_000, stopTimeoutMs: 10_000 }
const otherNames = ['after', 'capabilities', 'unsetEnv', 'import', 'probationMs', 'allowRemoval']
export const settingNames = [...Object.keys({ ...placementDefaults, ...launchDefaults }), ...otherNames]

/** @throws CardumenError `option-invalid`, `name-invalid`. */
export function checkSettings(path: string, options: KeepOptions): void {
  checkPath(path)
  checkOptionNames(path, options, [...settingNames, 'signal', 'timeoutMs'])
  try {
    checkValues(options)
  } catch (error) {
    // A configuration declares many services.
    throw isCardumenError(error) ? restated(error, { message: `${path}: ${error.message}` }) : error
  }
}

function checkValues(options: KeepOptions): void {
  const { spread = 'members', after = [], hosts = [], args = [], env = {}, failuresMax = Infinity } = options
  if (options.copies !== undefined) checkCount('copies', options.copies, 1, copiesMax)
  if (failuresMax !== Infinity) checkCount('failuresMax', failuresMax, 1, failuresLimitMax)
  if (options.probationMs !== undefined) checkCount('probationMs', options.probationMs, 0, serviceTimeMsMax)
  for (const name of ['readyTimeoutMs', 'hangTimeoutMs', 'stopTimeoutMs'] as const)
    if (options[name] !== undefined) checkCount(name, options[name], serviceTimeMsMin, serviceTimeMsMax)
  if (!['members', 'hosts'].includes(spread)) throw invalidOption('spread', spread, 'members or hosts')
  checkTexts('after', after, dependenciesMax)
  checkTexts('hosts', hosts, hostsListedMax)
  checkTexts('args', args, argumentsMax)
  if (Object(env) !== env || Array.isArray(env)) throw invalidOption('env', 'not valid', 'an object with texts')
  checkTexts('unsetEnv', options.unsetEnv ?? [], namesListedMax)
  checkTexts('allowRemoval', options.allowRemoval ?? [], namesListedMax)
  checkTexts('import', [options.import ?? []].flat(), namesListedMax)
  for (const name of options.unsetEnv ?? [])
    if (name.includes('='))
      throw invalidOption('A name in unsetEnv', `${name.split('=')[0]}=…`, 'a name without a value')
  checkVariables(env)
  after.forEach(checkPath)
  checkSize(args, env)
  if (options.capabilities !== undefined) capabilitiesText(capabilitySet(options.capabilities))
}

function checkSize(args: Launch['args'], env: Launch['env']): void {
  checkCount('The number of variables in env', Object.keys(env).length, 0, environmentMax - variablesAdded)
  const characters = [...args, ...Object.entries(env).flat()].join('').length
  checkCount('The length of args and env', characters, 0, launchCharactersMax)
}

export function checkPath(path: string): void {
  if (typeof path !== 'string') throw invalidOption('The type of the path', typeof path, 'a string')
  checkTarget(path, 'service')
}

export function placementOf(options: KeepOptions, before: Placement = placementDefaults): Placement {
  const probationMs = options.probationMs ?? before.probationMs
  return {
    copies: options.copies ?? before.copies,
    spread: options.spread ?? before.spread,
    hosts: options.hosts ?? before.hosts,
    failuresMax: options.failuresMax ?? before.failuresMax,
    ...(probationMs !== undefined && { probationMs }),
  }
}

/** @throws CardumenError `option-invalid` if the variables are too many with those from before. */
export function launchOf(options: KeepOptions, own: CapabilitySet, before: Launch | undefined): Launch {
  const { args, env, readyTimeoutMs, hangTimeoutMs, stopTimeoutMs } = before ?? launchDefaults
  const given = options.capabilities && capabilitiesText(options.capabilities)
  const variables = Object.entries({ ...env, ...options.env }).filter(
    ([name]) => options.unsetEnv?.includes(name) !== true,
  )
  const imports = [options.import ?? []].flat()
  const launch = {
    args: options.args ?? args,
    env: Object.fromEntries(variables),
    capabilities: given ?? before?.capabilities ?? capabilitiesText(own),
    readyTimeoutMs: options.readyTimeoutMs ?? readyTimeoutMs,
    hangTimeoutMs: options.hangTimeoutMs ?? hangTimeoutMs,
    stopTimeoutMs: options.stopTimeoutMs ?? stopTimeoutMs,
    ...(imports.length > 0 && { imports }),
  }
  checkSize(launch.args, launch.env)
  return launch
}

/** The imports that an upgrade to `module` keeps. If that is in another release's folder, they are that release's files. */
export function keptImports(
  before: Pick<Version, 'module'> & { launch: Pick<Launch, 'imports'> },
  module: string,
): string[] {
  const [from, to] = [before.module.split('/').slice(0, -1), module.split('/').slice(0, -1)]
  while (from.length > 0 && from.at(-1) === to.at(-1)) for (const folders of [from, to]) folders.pop()
  const [left, entered] = [[...from, ''].join('/'), [...to, ''].join('/')]
  const hasMoved = !left.startsWith(entered) && !entered.startsWith(left)
  const { imports = [] } = before.launch
  return imports.map((url) => (hasMoved && url.startsWith(left) ? entered + url.slice(left.length) : url))
}

/** Does not show the texts, which may be secret. */
function checkTexts(name: string, list: unknown, most: number): void {
  if (!Array.isArray(list) || list.length > most)
    throw invalidOption(name, 'not valid', `a list of at most ${most} texts`)
  const wrong = list.findIndex((item) => typeof item !== 'string')
  if (wrong !== -1) throw invalidOption(`The type of ${name}[${wrong}]`, typeof list[wrong], 'string')
}
