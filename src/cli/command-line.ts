/**
 * The whole command line: its commands, their help, and how each of them ends.
 *
 * Commander parses the words. Commands are plain definitions (`command.ts`), from which this file builds its objects.
 */
import process from 'node:process'
import { Argument, Command, CommanderError, Help } from 'commander'
import { hideInProcess } from '../admin/hiding.ts'
import { personName } from '../os/user-name.ts'
import { HiddenFields } from '../base/hidden-fields.ts'
import { redactedNames } from './shell/hiding-options.ts'
import { type SystemFolder, systemFolderOf } from '../core/node/local/mount-table.ts'
import { currentFolder } from '../os/working-folder.ts'
import { reachesOf } from './shell/destroying.ts'
import { refuseEmptyOptions } from './shell/empty-options.ts'
import { useRememberedPerson } from './shell/host-setting-options.ts'
import { audited } from './shell/audited.ts'
import { codeIfDeclined } from './shell/question.ts'
import { cardumenVersion } from '../base/version.ts'
import { type CommandDefinition, option, type StandardOptions } from './shell/command.ts'
import { auditCommand } from './naming/audit-command.ts'
import { backupCommand, migrateCommand, restoreCommand } from './system/backup-command.ts'
import { encryptCommand } from './system/encrypt-command.ts'
import { rekeyCommand } from './system/rekey-command.ts'
import { databaseCommand } from './system/database-command.ts'
import { callCommand } from './naming/call.ts'
import { capCommand } from './naming/cap.ts'
import { checkCommand } from './simulator/history-check-command.ts'
import { completionCommand } from './completion/completion-command.ts'
import { consoleCommand } from './serve/console-command.ts'
import { downCommand, upCommand } from './system/daemons.ts'
import { mountCommand, shellCommand } from './files/mount-command.ts'
import { davCommand } from './serve/dav.ts'
import { demoCommand } from './system/demo.ts'
import { doctorCommand } from './system/doctor.ts'
import { etcdConfigCommand, initCommand, joinCommand } from './hosts/enrol.ts'
import { execCommand, runCommand } from './compute/exec-command.ts'
import { exploreCommand } from './simulator/explore-command.ts'
import { collectCommand, copiesCommand, undeleteCommand, usageCommand, verifyCommand } from './files/upkeep-commands.ts'
import {
  catCommand,
  cpCommand,
  duCommand,
  exportCommand,
  getCommand,
  putCommand,
  statCommand,
} from './files/file-commands.ts'
import { forwardCommand } from './serve/forward.ts'
import { gatewayCommand } from './serve/gateway-command.ts'
import { drainCommand, hostCommand, tokenCommand } from './hosts/host-commands.ts'
import { lendCommand } from './hosts/lend-command.ts'
import { httpCommand } from './serve/http-command.ts'
import { gradeCommand, learnCommand } from './lab/course.ts'
import { labCommand } from './lab/lab-command.ts'
import { logsCommand } from './durable/logs.ts'
import { lsCommand } from './naming/ls.ts'
import { metricsCommand } from './serve/metrics.ts'
import { chmodCommand, enterCommand, mkdirCommand, mvCommand, rmCommand } from './naming/name-commands.ts'
import { newCommand } from './project/new.ts'
import { infoCommand, paramsCommand, touchCommand } from './naming/standard.ts'
import { retryCommand, waitCommand } from './compute/batch.ts'
import { freezeCommand, moveProgramCommand } from './compute/detached.ts'
import { killCommand, psCommand } from './compute/program-commands.ts'
import { scheduleCommand } from './lab/schedule-command.ts'
import { serviceCommand, upgradeCommand } from './compute/service-command.ts'
import { simulateCommand } from './simulator/simulate-command.ts'
import { reportCommand } from './system/report-command.ts'
import { statusCommand } from './system/status.ts'
import { tablesCommand } from './lab/tables-command.ts'
import { threadsCommand } from './system/threads-command.ts'
import { traceCommand } from './system/trace-command.ts'
import { treeCommand } from './naming/tree-command.ts'
import { waitsCommand } from './system/waits-command.ts'
import { workCommand } from './durable/work-command.ts'
import { exitCode, exitCodeOf } from './shell/exit-code.ts'
import { printError, printFailure } from './shell/print-failure.ts'
import { useRememberedSystem } from '../core/node/local/remembered-system.ts'
import { locationOf } from '../core/node/local/state-folder.ts'
import { isSystemNamed, refuseOtherThanOfProject } from './shell/chosen-system.ts'
import { noteWarning } from './shell/command-warning.ts'
import { wrapped } from './shell/table.ts'
import { columnsDefault, flushOutput, styled, styledError } from './shell/terminal.ts'

/** Runs one command and ends the process. */
export async function runCommandLine(args: readonly string[]): Promise<never> {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', onOutputError)
  const code = await runToEnd(args)
  await flushOutput()
  process.exit(code)
}

/** Exits at once; other members notice that. It is not a failure if the reader has closed the pipe, as `head` does. */
function onOutputError(error: NodeJS.ErrnoException): never {
  if (error.code === 'EPIPE') process.exit(exitCode.ok)
  printFailure(error)
  process.exit(exitCode.failed)
}

/** Runs one command and returns its exit code, after printing its error if it has failed. */
export async function runToEnd(args: readonly string[]): Promise<number> {
  if (isColourRefused(args)) {
    delete process.env['FORCE_COLOR']
    process.env['NO_COLOR'] = '1'
  }
  let code: number = exitCode.ok
  try {
    await commandLine((result) => {
      code = result
    }).parseAsync(args, { from: 'user' })
    return code
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? exitCode.ok : exitCode.usage
    // Node prints a warning in a later tick, and it may explain the error.
    await new Promise((resolve) => process.nextTick(resolve))
    printFailure(error)
    return exitCodeOf(error)
  }
}

/** The commands by family, in the order of the help. */
const families: Readonly<Record<string, readonly CommandDefinition[]>> = {
  System: [
    upCommand,
    downCommand,
    statusCommand,
    doctorCommand,
    newCommand,
    demoCommand,
    backupCommand,
    restoreCommand,
    migrateCommand,
    completionCommand,
  ],
  Monitor: [consoleCommand, logsCommand, metricsCommand, reportCommand, traceCommand, waitsCommand, threadsCommand],
  Hosts: [
    etcdConfigCommand,
    initCommand,
    tokenCommand,
    joinCommand,
    hostCommand,
    drainCommand,
    lendCommand,
    rekeyCommand,
    encryptCommand,
  ],
  Naming: [
    lsCommand,
    treeCommand,
    enterCommand,
    mkdirCommand,
    rmCommand,
    mvCommand,
    chmodCommand,
    callCommand,
    capCommand,
    infoCommand,
    touchCommand,
    paramsCommand,
    auditCommand,
  ],
  Compute: [
    runCommand,
    execCommand,
    psCommand,
    waitCommand,
    retryCommand,
    killCommand,
    moveProgramCommand,
    freezeCommand,
    serviceCommand,
    upgradeCommand,
  ],
  Durable: [workCommand, databaseCommand],
  Files: [
    putCommand,
    getCommand,
    catCommand,
    cpCommand,
    statCommand,
    duCommand,
    exportCommand,
    undeleteCommand,
    verifyCommand,
    copiesCommand,
    collectCommand,
    usageCommand,
  ],
  Serve: [httpCommand, davCommand, mountCommand, shellCommand, gatewayCommand, forwardCommand],
  Simulator: [simulateCommand, checkCommand, exploreCommand],
  Lab: [labCommand, tablesCommand, scheduleCommand, learnCommand, gradeCommand],
}

export const commands: readonly CommandDefinition[] = Object.values(families).flat()

const programDefinition: CommandDefinition = {
  name: 'cardumen',
  summary: '',
  description: 'Your machines as one TypeScript program.',
  examples: [
    ['cardumen up', 'start members on this machine'],
    ['cardumen status', 'show the members and their state'],
    ['cardumen run job.ts --depth 3', 'run a program on the most suitable member'],
    ['cardumen down', 'stop the members'],
  ],
  exitCodes:
    '0 done, 1 failed, 2 wrong usage, 3 nothing is running; "run" and "exec" end with the code of their program.',
  parts: commands,
}

/** These may precede or follow the command: `cardumen --home X status` and `cardumen status --home X` are the same. */
const standardOptions = [
  option('--home <folder>', 'state folder (default: CARDUMEN_HOME, else .cardumen in the project or its workspace)'),
  option('--system <name>', 'name of the system in the state folder (default: CARDUMEN_SYSTEM, else main)'),
  option('--everyone', 'reach the homes of all people, and not only your own'),
  option('--no-color', 'print no colours; NO_COLOR does the same'),
]

function commandLine(onEnd: (code: number) => void): Command {
  const program = new Command().enablePositionalOptions()
  const build = (command: Command, definition: CommandDefinition): Command => {
    const { name, summary, description, inputs = [], passesOptionsOn = false } = definition
    configured(command).name(name).summary(summary).description(description).passThroughOptions(passesOptionsOn)
    for (const input of [...inputs, ...standardOptions]) {
      if (input instanceof Argument) command.addArgument(input)
      else command.addOption(input)
    }
    command.helpOption('-h, --help', 'print this help')
    command.addHelpText('after', () => (isOverview(command) ? '' : helpTextOf(definition)))
    if ('parts' in definition) {
      for (const part of definition.parts) command.addCommand(build(new Command(), part).helpGroup(headingOf(part)))
      if (command === program) command.commandsGroup('Help:')
      return command.helpCommand('help [command]', 'print the help of a command')
    }
    return command.action(async () => {
      const given = { ...program.opts(), ...command.parent?.opts(), ...command.opts() }
      const options: StandardOptions = { ...given, command: program.args[0] ?? name, program }
      hideInProcess(new HiddenFields(given['reveal'] === true ? false : redactedNames(given)).forPerson(personName()))
      if (definition !== joinCommand) await chooseSystem(options)
      const run = async (all: StandardOptions): Promise<number> =>
        (await definition.run(all as never, ...(command.processedArgs as never[]))) ?? exitCode.ok
      const checked = checkWhatItReaches(command, options).then(() => audited(command, options, run))
      onEnd(await checked.catch(codeIfDeclined))
    })
  }
  return build(program, programDefinition)
    .configureHelp({
      ...program.configureHelp(),
      subcommandTerm: (command) => command.name(),
      formatHelp: (_, help) => (isOverview(program) ? overviewOf(program, help) : new Help().formatHelp(program, help)),
    })
    .version(cardumenVersion, '-V, --version', 'print the version')
    .addHelpText('beforeAll', ({ command }) => refuseUnknown(program, command))
}

/** These act on no system, or on the one that their arguments name. */
const withoutSystem: ReadonlySet<string> = new Set(
  [
    newCommand,
    demoCommand,
    completionCommand,
    etcdConfigCommand,
    initCommand,
    ...(families['Simulator'] ?? []),
    ...(families['Lab'] ?? []),
  ].map(({ name }) => name),
)

async function chooseSystem(options: StandardOptions): Promise<void> {
  const mayBeOther = !isSystemNamed(options) && !withoutSystem.has(options.command)
  await useRememberedSystem(options, noteWarning)
  useRememberedPerson(options)
  if (mayBeOther) await refuseOtherThanOfProject(locationOf(options))
}

/** With an empty option, or in a mounted home, a command that destroys may reach more than the person has meant. */
async function checkWhatItReaches(command: Command, options: StandardOptions): Promise<void> {
  const name = nameOf(command).replace(/^\S+ /, '')
  const operands = command.registeredArguments.map((each, at) => [each.name(), command.processedArgs[at]] as const)
  const reaches = reachesOf(name, { ...options, ...Object.fromEntries(operands) })
  refuseEmptyOptions({ ...options }, reaches.length > 0)
  const mount = reaches.length === 0 ? undefined : mountAround()
  if (mount !== undefined) await (await import('./shell/destructive-reach.ts')).checkReach(reaches, mount, options)
}

/** In `cardumen shell --root`, the root also holds in a local folder. */
function mountAround(): SystemFolder | undefined {
  const ofShell = systemFolderOf(process.env['CARDUMEN_MOUNT'] ?? '/', { isReal: true })
  return systemFolderOf(currentFolder() ?? '/', { isReal: true }) ?? ofShell
}

function headingOf(command: CommandDefinition): string {
  const [family = 'Commands'] = Object.entries(families).find(([, members]) => members.includes(command)) ?? []
  return `${family}:`
}

/** `cardumen --help` prints an overview that fits a screen of 24 lines; `cardumen help` prints the summary of each command. */
function isOverview(command: Command): boolean {
  return command.parent === null && command.args[0] !== 'help'
}

function overviewOf(program: Command, help: Help): string {
  const section = (title: string, rows: readonly (readonly [term: string, text: string])[]): string[] => {
    const width = Math.max(...rows.map(([term]) => term.length))
    return [help.styleTitle(title), ...rows.map(([term, text]) => help.formatItem(term, width, text, help)), '']
  }
  const names = Object.entries(families).map(
    ([family, members]) => [family, members.map(({ name }) => name).join(' ')] as const,
  )
  const options = help
    .visibleOptions(program)
    .filter(({ long }) => long !== '--everyone')
    .map(({ flags, description }) => [flags, description.replace(/ \(default.*/, '')] as const)
  return [
    `${help.styleTitle('Usage:')} ${help.commandUsage(program)}`,
    '',
    ...section('Commands:', names),
    ...section('Options:', options),
    'Start with "cardumen up". "cardumen help" says what each command does.',
    'Exit codes: 0 done, 1 failed, 2 wrong usage, 3 nothing is running.\n',
  ].join('\n')
}

function helpTextOf({ notes = [], examples, exitCodes }: CommandDefinition): string {
  const width = Math.max(...examples.map(([line]) => line.length))
  const columns = process.stdout.columns || columnsDefault
  const beside = examples.map(([line, meaning]) => `  $ ${line.padEnd(width)}  ${meaning}`)
  const below = examples.map(([line, meaning]) => `  $ ${line}\n      ${wrapped(meaning, columns - 6, '      ')}`)
  const lines = beside.every((line) => line.length <= columns) ? beside : below
  if (exitCodes !== undefined) lines.push('', wrapped(`Exit codes: ${exitCodes}`, columns, ''))
  return [...notes, '\nExamples:', ...lines].join('\n')
}

/** Makes Commander throw instead of ending the process, print errors in our format, and omit colours in a pipe. */
function configured(command: Command): Command {
  return command
    .exitOverride()
    .configureOutput({
      outputError: (text) => printError('usage', firstLine(text), `${nameOf(command)} --help`),
      getOutHasColors: () => styled('bold', '') !== '',
      getErrHasColors: () => styledError('bold', '') !== '',
    })
    .configureHelp({ styleTitle: (text) => styled('bold', text), sortSubcommands: false, minWidthToWrap: 10 })
    .showSuggestionAfterError(true)
}

/** Asked for the help of an unknown command, Commander prints that of a known one; this reports an error instead. */
function refuseUnknown(program: Command, shown: Command): string {
  const end = program.args.findIndex((word) => word.startsWith('-'))
  const words = program.args.slice(0, end === -1 ? undefined : end).filter((word) => word !== 'help')
  let command = program
  for (const word of words) {
    if (command.commands.length === 0) break
    const next = command.commands.find((each) => each.name() === word)
    command = next ?? command.error(`unknown command '${word}'`)
  }
  // Commander supports "help cap", but not "help cap show".
  if (program.args[0] === 'help' && command !== shown) command.help()
  return ''
}

/** Commander prints "error: …", and its suggestion on a separate line; this joins them and removes the prefix. */
function firstLine(text: string): string {
  return text
    .trim()
    .replace(/^error: /, '')
    .replaceAll('\n', ' ')
}

function nameOf(command: Command): string {
  return command.parent === null ? command.name() : `${nameOf(command.parent)} ${command.name()}`
}

/** Checked before parsing, since usage errors are coloured too. Arguments after the file of `run` or `exec` belong to the program. */
function isColourRefused(args: readonly string[]): boolean {
  const run = args.findIndex((word) => word === 'run' || word === 'exec')
  return (run === -1 ? args : args.slice(0, run)).includes('--no-color')
}
