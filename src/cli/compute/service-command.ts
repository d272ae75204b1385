/** `cardumen service` and `cardumen upgrade`: declare, inspect and replace the services that the system keeps running. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { ServiceDescription, ServiceSettings } from '../../compute/keeper/interface.ts'
import type { System } from '../../system/system.ts'
import { addVariable } from './attached-program.ts'
import {
  argument,
  type CommandDefinition,
  defineCommand,
  jsonOption,
  option,
  type OptionsOf,
  repeated,
  type StandardOptions,
  timeOption,
  wholeNumber,
} from '../shell/command.ts'
import { printByPath, printFacts } from '../shell/printed-facts.ts'
import { joinAs, joinExisting } from '../shell/joined.ts'
import { checkedPath } from '../../admin/path-text.ts'
import type { Declaration } from './service-config.ts'
import { printServiceLog, serviceLogInputs } from './print-service-log.ts'
import type { Column } from '../shell/table.ts'
import { note, print } from '../shell/terminal.ts'

type SettingOptions = OptionsOf<typeof declarationInputs>

const tellEveryMs = 3_000
const logLinesDefault = 200
const pathArgument = argument('<path>', 'path of the service')
const detachOption = option('--detach', 'do not wait for the end of the probation')
const declarationInputs = [
  pathArgument,
  argument('<file>', 'program that serves it'),
  argument('[args...]', 'its arguments, after --'),
  option('--copies <n>', 'processes that share the calls (default: 1)', wholeNumber(1, 64)),
  option('--after <path>', 'start only while this service is ready; may be repeated', repeated),
  option('--spread <over>', 'spread the copies over (default: members)').choices(['members', 'hosts']),
  option('--host <name>', 'run only on this host; may be repeated', repeated),
  option('-e, --env <name=value>', 'add to its environment; may be repeated', addVariable),
  option('--env-file <file>', 'add the variables of this file; may be repeated', repeated),
  option('--unset-env <name>', 'remove one of its variables; may be repeated', repeated),
  option('--import <module>', 'load this module first; may be repeated', repeated),
  timeOption('--ready-timeout <time>', 'time to become ready (default: 30 s)'),
  timeOption('--hang-timeout <time>', 'time without an answer to a poll (default: 10 s)'),
  timeOption('--stop-timeout <time>', 'time for running calls at a stop (default: 10 s)'),
  option('--failures-max <n>', 'give up after this many in a row (default: none)', (text) =>
    text === 'none' ? Infinity : wholeNumber(1, 1_000)(text),
  ),
  timeOption('--probation <time>', 'roll back if an upgrade fails this soon (default: 15 s)'),
  option('--allow-removal <name>', 'an operation or service that may go; may be repeated', repeated),
  detachOption,
  jsonOption,
]

const addCommand = defineCommand({
  name: 'add',
  summary: 'declare a service, and wait until it runs',
  description:
    'Stores the program with what it imports, and has the daemons keep it running.\nThe path leads to the first service that the program serves. A declaration replaces an earlier one.',
  inputs: declarationInputs,
  examples: [
    ['cardumen service add /services/db db.ts', 'one copy'],
    ['cardumen service add /services/web web.ts --copies 2 --after /services/db', 'two copies, once db is ready'],
  ],
  async run(options, path: string, file: string, args: readonly string[]) {
    const module = await urlOf(file)
    await declare(options, [{ path: checkedPath(path), module, settings: await settingsOf(options, args) }])
  },
})

const applyCommand = defineCommand({
  name: 'apply',
  summary: 'declare all services of a configuration file',
  description:
    'Declares the services of a file in the order of their dependencies. Those that have changed are upgraded.\nServices that the file does not name stay as they are.',
  inputs: [argument('[file]', 'the configuration', 'cardumen.config.ts'), detachOption, jsonOption],
  examples: [['cardumen service apply', 'apply cardumen.config.ts']],
  async run(options, file: string) {
    await declare(options, await (await import('./service-config.ts')).readConfig(file))
  },
})

const listCommand = defineCommand({
  name: 'ls',
  summary: 'list the services, and why one does not run',
  description: 'Lists the kept services, or shows one with its copies.',
  inputs: [argument('[path]', 'path of one service'), option('--json', 'print JSON, one line per service')],
  examples: [
    ['cardumen service ls', 'all services'],
    ['cardumen service ls /services/web', 'its copies and their processes'],
  ],
  async run(options, path: string | undefined) {
    await using system = await joinExisting(options)
    if (path === undefined)
      return printByPath(columns, await system.services.list(), {
        json: options.json,
        ifEmpty: 'There are no services.',
      })
    const service = await system.services.describe(checkedPath(path))
    if (options.json === true) return print(JSON.stringify(service))
    printFacts([
      ['path', service.path],
      ['state', stateText(service)],
      ['why', service.reason],
      ['module', service.module],
      ['version', `${service.version} (${service.digest.slice(0, 12)})`],
      ['previous', service.previousVersion?.toString()],
      ['after', service.after.join(', ')],
      ['failures', String(service.failures)],
      ...service.copies.map(
        ({ number, state, version, host, daemon, pid = 'unknown' }) =>
          [
            'copy',
            `${state}, version ${version}, on ${host} under ${daemon}, pid ${pid}, #${number} in the log`,
          ] as const,
      ),
    ])
  },
})

const logsCommand = defineCommand({
  name: 'logs',
  summary: 'print the last output of a service',
  description: `Prints the last ${logLinesDefault} lines of its log, as "cardumen logs PATH --tail ${logLinesDefault}" does.`,
  inputs: [
    pathArgument,
    ...serviceLogInputs,
    option('--json', 'print JSON, one line per copy; "cardumen logs" prints one per line').conflicts([
      'follow',
      'tail',
      'since',
      'copy',
    ]),
  ],
  examples: [['cardumen service logs /services/web', 'why it has failed']],
  async run(options, path: string) {
    await using system = await joinExisting(options)
    const tail = options.tail ?? (options.since === undefined ? logLinesDefault : Infinity)
    if (options.json !== true) return await printServiceLog(system.services, checkedPath(path), { ...options, tail })
    for (const output of await system.services.output(checkedPath(path))) print(JSON.stringify(output))
  },
})

const restartCommand = defineCommand({
  name: 'restart',
  summary: 'replace the copies of a service, or start a failed one',
  description: 'Starts new copies of the stored version, and then stops the old ones. It does not read the file again.',
  inputs: [pathArgument, jsonOption],
  examples: [['cardumen service restart /services/web', 'new processes, without a failed call']],
  async run(options, path: string) {
    await using system = await joinExisting(options)
    using _telling = tellingOfWaits(system, path)
    report(await system.services.restart(checkedPath(path)), options)
  },
})

const rollbackCommand = defineCommand({
  name: 'rollback',
  summary: 'return to the previous version of a service',
  description:
    'Brings back the stored module, arguments and environment from before the last upgrade, without a failed call.\nAn upgrade that has not taken over yet is cancelled instead. A second rollback undoes the first.',
  inputs: [pathArgument, jsonOption],
  examples: [['cardumen service rollback /services/web', 'undo the last upgrade']],
  async run(options, path: string) {
    await using system = await joinExisting(options)
    using _telling = tellingOfWaits(system, path)
    report(await system.services.rollback(checkedPath(path)), options)
  },
})

const removeCommand = defineCommand({
  name: 'rm',
  summary: 'stop a service and forget it',
  description: 'Deletes the declaration. The copies finish their calls and end. The name stays in the directory.',
  inputs: [pathArgument],
  examples: [['cardumen service rm /services/web', 'stop it']],
  async run(options, path: string) {
    await using system = await joinExisting(options)
    await system.services.remove(checkedPath(path))
    print(oneLine(`${path}: removed`))
  },
})

export const serviceCommand: CommandDefinition = {
  name: 'service',
  summary: 'keep services running',
  description: 'Declares and shows the services that the daemons start, poll, restart and move.',
  examples: [
    ['cardumen service add /services/web web.ts --copies 2', 'keep two copies running'],
    ['cardumen service ls', 'their states, and why'],
  ],
  parts: [addCommand, applyCommand, listCommand, logsCommand, restartCommand, rollbackCommand, removeCommand],
}

export const upgradeCommand = defineCommand({
  name: 'upgrade',
  summary: 'replace a kept service without a failed call',
  description:
    'Starts the new version beside the old one. When all its copies are ready, they get the calls and the old ones end.\nIf one fails before the end of the probation, or an operation is missing, the old version goes on.\nOptions that are left out keep their values.',
  inputs: declarationInputs,
  examples: [['cardumen upgrade /services/web web.ts', 'run the file as it is now']],
  async run(options, path: string, file: string, args: readonly string[]) {
    const module = await urlOf(file)
    const settings = { ...(await settingsOf(options, args)), waitForProbation: options.detach !== true }
    await using system = await joinExisting(options)
    using _telling = tellingOfWaits(system, path)
    report(await system.services.upgrade(checkedPath(path), module, settings), options)
  },
})

/** Does not wait for a service that lacks a daemon or a dependency, since that may take days. */
async function declare(
  options: StandardOptions & Pick<SettingOptions, 'detach'>,
  declarations: readonly Declaration[],
): Promise<void> {
  await using system = await joinAs(options)
  for (const { path, module, settings } of declarations) {
    const declared = await system.keep(path, module, settings)
    using _telling = tellingOfWaits(system, path)
    const waitForProbation = options.detach !== true
    const service =
      declared.state === 'waiting' ? declared : await system.services.whenRunning(path, { waitForProbation })
    report(service, options)
    if (declared.nextVersion !== undefined && service.state === 'running' && service.version < declared.nextVersion)
      throw new CardumenError(
        'upgrade-failed',
        `${path}: ${service.reason ?? 'another declaration has replaced this one'}`,
      )
  }
}

/** Says why the command takes long, until it is disposed. */
function tellingOfWaits(system: System, path: string): Disposable {
  let told: string | undefined
  const tell = ({ state, reason, version, probationLeftMs }: ServiceDescription): void => {
    const isOnProbation = state === 'running' && probationLeftMs !== undefined
    const news = isOnProbation ? `version ${version}` : reason
    if (news === undefined || news === told) return
    told = news
    if (isOnProbation) note(oneLine(`${path}: ${news} takes the calls, and is ${probationText(probationLeftMs)}`))
    else if (state !== 'running') note(oneLine(`${path} is ${state}: ${news}`))
  }
  return setInterval(() => void system.services.describe(path).then(tell, () => undefined), tellEveryMs)
}

function report(service: ServiceDescription, { json }: StandardOptions): void {
  const { path, state, version, reason, probationLeftMs } = service
  const probation = probationLeftMs === undefined ? '' : `, ${probationText(probationLeftMs)}`
  const text =
    state === 'waiting'
      ? `declared; waiting, because ${reason}`
      : `version ${version} is ${state}, ${readyText(service)} ready${probation}`
  print(json === true ? JSON.stringify(service) : oneLine(`${path}: ${text}`))
}

async function settingsOf(options: SettingOptions, args: readonly string[]): Promise<ServiceSettings> {
  const { copies, after, spread, env, envFile, unsetEnv, failuresMax, allowRemoval, host: hosts } = options
  const times = {
    readyTimeoutMs: options.readyTimeout,
    hangTimeoutMs: options.hangTimeout,
    stopTimeoutMs: options.stopTimeout,
    probationMs: options.probation,
  }
  const launch = { env, envFile, unsetEnv, import: options.import, args: args.length > 0 ? args : undefined }
  const all = { copies, after, spread, failuresMax, allowRemoval, hosts, ...times, ...launch }
  const given = Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined))
  return (await import('./service-config.ts')).withFilesRead(given, '.')
}

async function urlOf(file: string): Promise<string> {
  return (await import('./service-config.ts')).fileUrlOf(file)
}

function stateText({ state, probationLeftMs, restartInMs }: ServiceDescription): string {
  if (state === 'running' && probationLeftMs !== undefined) return `running, ${probationText(probationLeftMs)}`
  return state === 'starting' && restartInMs !== undefined ? `starting in ${Math.ceil(restartInMs / 1_000)} s` : state
}

function probationText(leftMs: number): string {
  return `on probation for ${Math.ceil(leftMs / 1_000)} s`
}

function readyText({ copiesReady, copiesWanted }: ServiceDescription): string {
  return `${copiesReady}/${copiesWanted}`
}

const columns: readonly Column<ServiceDescription>[] = [
  { title: 'PATH', isWhole: true, cell: ({ path }) => path },
  { title: 'STATE', isWhole: true, cell: stateText },
  { title: 'READY', align: 'right', cell: readyText },
  { title: 'VERSION', align: 'right', cell: ({ version }) => String(version) },
  { title: 'FAILURES', align: 'right', cell: ({ failures }) => String(failures) },
  { title: 'HOSTS', cell: ({ copies }) => [...new Set(copies.map(({ host }) => host))].toSorted().join(' ') },
  { title: 'WHY', isProse: true, cell: ({ reason }) => reason ?? '' },
]
