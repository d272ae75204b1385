/**
 * `cardumen exec` runs an executable on the most suitable host, once or many times, and `cardumen run` a program on the most
 * suitable member, as if they ran here. If no member offers to run programs, `run` runs it itself.
 */
import { spawnSync } from 'node:child_process'
import { pathToFileURL } from 'node:url'
import { existsSync } from 'node:fs'
import { delimiter, join, resolve } from 'node:path'
import process from 'node:process'
import { Readable } from 'node:stream'
import { usageError } from '../../admin/errors.ts'
import { memberId } from '../../base/identifiers.ts'
import { visible } from '../../base/safe-text.ts'
import { countOf, withItem } from '../../compute/detached/interface.ts'
import { systemFolderOf } from '../../core/node/local/mount-table.ts'
import { locationAt } from '../../core/node/local/state-folder.ts'
import { executablePriorities, type ExitStatus, type TerminalSize } from '../../platform/processes.ts'
import type { ExecOptions, RemoteProgram } from '../../compute/client.ts'
import type { System } from '../../system/system.ts'
import { onInterruption } from '../shell/interruption.ts'
import { envOption, forward, passOutputs, reportedCode, SignalRelay } from './attached-program.ts'
import { execDetached, ownProgram } from './detached.ts'
import { warnOfInheritance } from './inheritance-warnings.ts'
import { countMax, execAwayFrom, failuresOption, readLines, retriesMax, runMany } from './attached-sweep.ts'
import { offeredInput } from './offered-input.ts'
import { gangOf, needsOf, needsOptions } from './needs.ts'
import { megabytes } from '../shell/amounts.ts'
import {
  argument,
  defineCommand,
  option,
  type OptionsOf,
  repeated,
  type StandardOptions,
  timeOption,
  wholeNumber,
} from '../shell/command.ts'
import { joinAs } from '../shell/joined.ts'
import { columnsDefault } from '../shell/terminal.ts'

const atOnceDefault = 32
const atOnceMax = 256
const copyFolderVariable = 'CARDUMEN_COPY_FOLDER'
const stopTimeoutMsDefault = 10_000
const rowsDefault = 24

const systemFolderOption = option('--in <folder>', 'work in this folder of the system; needs no mount')

const execInputs = [
  argument('<file>', 'a name in the PATH of the host, or a path'),
  argument('[args...]', 'its arguments'),
  option('--on <host>', 'run it on this host or member'),
  option('--arch <name>', 'run it on a host with this architecture, such as x64 or arm64'),
  envOption,
  option('-E, --keep-env', 'changes nothing: it always gets your umask and your variables'),
  option('--folder <path>', 'its working folder (default: the current one)'),
  systemFolderOption,
  option('-t, --terminal', 'give it a terminal, for an interactive program'),
  option('--priority <level>', 'its share of busy processors').choices(executablePriorities),
  timeOption('--timeout <time>', 'end it after this time'),
  option('--memory <size>', 'kill it above this much memory, such as 500M or 2G', megabytes),
  option('-n, --count <runs>', 'run it many times; {} is the number of the run', wholeNumber(1, countMax)),
  option(
    '--lines <file>',
    'run it for each line; {} is the line, {.} {/} {//} {/.} are its parts, and - reads the input',
  ).conflicts(['count', 'terminal']),
  option('--input <file>', 'with -n, --lines or --detach: the input of each run; - waits for all of a pipe'),
  option('--retries <n>', 'with -n, --lines or --detach: repeat a failed run so often', wholeNumber(0, retriesMax)),
  failuresOption,
  option(
    '--at-once <runs>',
    `the most runs at a time (default: ${atOnceDefault}; detached, one for each core)`,
    wholeNumber(1, atOnceMax),
  ),
  option('-d, --detach', 'leave it running, and print its name for logs, wait, kill, move and freeze').conflicts(
    'terminal',
  ),
  option('--name <name>', 'with --detach: its name'),
  option(
    '--output <path>',
    'with --detach: also store its output in this file of the system, and errors in PATH.err; {} is the number of the item or rank; /dev/null keeps only the log',
  ),
  timeOption('--stop-timeout <time>', 'with --detach: the time from SIGTERM to SIGKILL, 10 s by default'),
  option('--after <name>', 'with --detach: start when this program or sweep has succeeded; may be repeated', repeated),
  option('--after-any <name>', 'like --after, but it may also have failed or been killed', repeated),
  ...needsOptions,
  option('--literal', 'replace only {}, and neither obey nor refuse #SBATCH lines, {.} and the like'),
]

type ExecFlags = OptionsOf<typeof execInputs>

export const execCommand = defineCommand({
  name: 'exec',
  summary: 'run any executable on the host that suits best',
  description:
    'Runs an executable, without a shell, on the most suitable host that has it, in the current folder and with your variables.\nInput, output, signals and the exit code are passed on. Options after FILE belong to the executable.\nWith --detach it outlives this terminal, and starts again on another host if its own leaves or dies. No memory moves: it resumes from its own checkpoint.',
  inputs: execInputs,
  passesOptionsOn: true,
  examples: [
    ['cardumen exec -- sort < big.txt', 'sort a local file on the best host'],
    ['cardumen exec -n 8 -- ./render {}', 'run ./render 1 to ./render 8'],
    ['cardumen exec --detach --in /film -- ./render', 'keep it running, on any host'],
    ['cardumen exec -d --lines jobs.txt -- sh -c {}', 'queue a command for each line'],
    ['cardumen exec -d --cores 4 --resource gpu -- ./train', 'wait for four cores and a GPU'],
    ['cardumen exec -d ./job.sbatch', 'submit a script for Slurm, as sbatch does'],
    ['cardumen exec -d --gang 8 -- ./solver {}', 'eight ranks at once, or none'],
    ['cardumen exec -d --after frames -- ./encode', 'start when "frames" has succeeded'],
    ['cardumen exec -t --cores 2 --resource gpu -- bash', 'a shell that holds two cores and a GPU'],
    ['cardumen exec -t --on b -- bash', 'a shell on the host b'],
    ['cardumen exec --on b --timeout 1m -- make test', 'on the host b, for at most a minute'],
  ],
  exitCodes:
    'that of the executable, or 128 plus its signal; 124 at the time limit; 127 if no host can run it. With -n or --lines, that of the failed run with the lowest number. With --detach, 0 once it has started or is queued.',
  async run(typed, file: string, args: readonly string[]) {
    const typedItems = typed.lines === undefined ? typed.count : await readLines(typed.lines)
    checkCombination(typed, typedItems !== undefined)
    const typedGang = gangOf(typed, [file, ...args])
    const place = placeOf(typed)
    refuseOtherProgram(file, place)
    await using system = await joinHere(typed, typed.folder)
    const reviews = await warnOfInheritance(system, args, place)
    const { obeyForeignSyntax } = await import('./foreign-syntax.ts')
    const command = { ...place, file, args, items: typedItems, gang: typedGang, reviews }
    const slurm = typed.literal ? undefined : await obeyForeignSyntax(system, command, typed)
    const options = { ...typed, ...slurm?.settings }
    const { atOnce, retries, maxFailures: failuresMax } = options
    const items = typedItems ?? options.count
    const hasLineParts = typed.literal !== true
    if (items === undefined) refuseSweepOptions(options)
    const needs = needsOf(
      options.detach && items !== undefined && atOnce === undefined ? { cores: 1, ...options } : options,
    )
    const common: ExecOptions = {
      ...placeOf(options),
      arch: options.arch,
      priority: options.priority,
      terminal: options.terminal && terminalSize(),
      timeoutMs: options.timeout,
      memoryMegabytesMax: options.memory,
      ...(slurm && { slurm: slurm.job }),
    }
    const input = options.detach || items !== undefined ? await offeredInput(options) : undefined
    if (options.detach) {
      const { name, stopTimeout: stopTimeoutMs = stopTimeoutMsDefault } = options
      const after = [
        ...(options.after ?? []).map((each) => ({ name: each, acceptsFailure: false })),
        ...(options.afterAny ?? []).map((each) => ({ name: each, acceptsFailure: true })),
      ]
      for (const each of after) each.name = (await ownProgram(system, each.name, 'read'))?.name ?? each.name
      const submission = {
        ...common,
        args,
        name,
        stopTimeoutMs,
        retries,
        items,
        hasLineParts,
        atOnce,
        failuresMax,
        needs,
        gang: gangOf(options, [file, ...args]),
        after,
        output: options.output,
        input: input && (await system.files.create(input, { temporary: true })).capability,
      }
      return await execDetached(system, file, submission)
    }
    using relay = new SignalRelay()
    if (items === undefined) {
      const attached = { ...common, args, stdin: process.stdin }
      const attend = async (program: RemoteProgram): Promise<number> =>
        reportedCode(await (options.terminal ? passTerminal : passOutputs)(relay.add(program)))
      if (needs === undefined) return await attend(await system.exec(file, attached))
      const { execReserved } = await import('./reserved-program.ts')
      return await execReserved(system, file, attached, needs, attend)
    }
    const limits = { atOnce: atOnce ?? atOnceDefault, retries, failuresMax }
    const stdin = (): string | Readable => (input === undefined ? '' : Readable.from(input(0)))
    return await runMany(countOf(items), limits, relay, (number, failedOn) =>
      execAwayFrom(system, failedOn, file, withItem({ ...common, args, stdin: stdin() }, items, number, hasLineParts)),
    )
  },
})

/** @throws CardumenError `option-invalid`. */
function checkCombination(options: ExecFlags, isSweep: boolean): void {
  if (options.count !== undefined && options.terminal) throw usageError('-t and -n exclude each other.')
  const after = [...(options.after ?? []), ...(options.afterAny ?? [])]
  if (options.detach && after.includes('')) throw usageError('--after and --after-any need a name, and one is empty.')
  if (options.detach) return
  if (!isSweep) refuseSweepOptions(options)
  if (!isSweep && options.retries !== undefined) throw usageError('--retries needs -n, --lines or --detach.')
  if (!isSweep && options.input !== undefined)
    throw usageError('--input needs -n, --lines or --detach.', 'Otherwise the program reads the input of this command.')
  if ((options.name ?? options.stopTimeout) !== undefined) throw usageError('--name and --stop-timeout need --detach.')
  if (options.output !== undefined) throw usageError('--output needs --detach.')
  if (after.length > 0)
    throw usageError('--after and --after-any need --detach.', 'To wait in this terminal, use "cardumen wait".')
}

/** A detached program may also become a sweep through `#SBATCH --array`. */
function refuseSweepOptions({ atOnce, maxFailures }: ExecFlags): void {
  if (atOnce !== undefined) throw usageError('--at-once needs -n or --lines.')
  if (maxFailures !== undefined) throw usageError('--max-failures needs -n or --lines.')
}

/** Where a program runs, and its variables. */
function placeOf(options: ExecFlags): ExecOptions {
  return {
    on: options.on,
    env: { ...(options.terminal && { TERM: process.env['TERM'] ?? 'dumb' }), ...options.env },
    workingFolder: options.in === undefined ? resolve(options.folder ?? '.') : options.folder,
    isFolderImplied: options.folder === undefined,
    systemFolder: options.in,
    copyFolder: process.env[copyFolderVariable] || undefined,
  }
}

/** A name may mean a stored program, as after the activation of a venv. A host finds that only in a folder of the system. */
function refuseOtherProgram(file: string, { env, systemFolder, workingFolder = '.' }: ExecOptions): void {
  if (file.includes('/') || (systemFolder ?? systemFolderOf(workingFolder)) !== undefined) return
  const searchPath = env?.['PATH'] ?? process.env['PATH'] ?? ''
  const folder = searchPath.split(delimiter).find((each) => each !== '' && existsSync(join(each, file)))
  if (folder === undefined || systemFolderOf(folder) === undefined) return
  throw usageError(
    visible(`Here "${file}" is ${join(folder, file)}, which a host finds only from a folder of the system.`),
    'Change to such a folder, or add --in FOLDER.',
  )
}

/** In a mount, the default system is the one that it shows. */
function joinHere(options: StandardOptions, folder = '.'): Promise<System> {
  const mount = systemFolderOf(folder)
  return joinAs({ ...(mount && locationAt(mount.stateFolder)), ...options })
}

function terminalSize(): TerminalSize {
  const screen = [process.stdout, process.stderr].find((stream) => stream.isTTY)
  return { columns: screen?.columns || columnsDefault, rows: screen?.rows || rowsDefault }
}

/** Like `passOutputs`, but the program's terminal takes over from this one: every key goes to it, and every change of size. */
async function passTerminal(program: RemoteProgram): Promise<ExitStatus> {
  const { stdin } = process
  // Node's own listener has read the new size before this one runs.
  const onResize = (): void => void program.resize(terminalSize()).catch(() => undefined)
  process.on('SIGWINCH', onResize)
  if (stdin.isTTY) {
    stdin.setRawMode(true)
    // Node's raw mode still adds a carriage return to each line feed.
    spawnSync('stty', ['-opost'], { stdio: ['inherit', 'ignore', 'ignore'] })
  }
  try {
    return await passOutputs(program)
  } finally {
    process.off('SIGWINCH', onResize)
    if (stdin.isTTY) stdin.setRawMode(false)
  }
}

export const runCommand = defineCommand({
  name: 'run',
  summary: 'run a program on a member',
  description:
    'Runs a TypeScript or JavaScript file in a process of its own, on the most suitable member, in the current folder.\nInput, output, Ctrl-C and the exit code are passed on. Options after FILE belong to the program.',
  inputs: [
    argument('<file>', 'file to run'),
    argument('[args...]', 'its arguments'),
    option('--on <member>', 'run it on this member'),
    envOption,
    systemFolderOption,
    option('--no-send-code', 'run it only on a host that has this version of it'),
  ],
  passesOptionsOn: true,
  examples: [
    ['cardumen run report.ts --month 3', '"--month 3" goes to report.ts'],
    ['cardumen run --on m2 job.ts < input.txt', 'run it on the member m2'],
    ['cardumen run --env LEVEL=debug job.ts', 'set an environment variable'],
  ],
  async run(options, file: string, args: readonly string[]) {
    await using system = await joinHere(options)
    await warnOfInheritance(system, args, options)
    const program = await system.run(options.in === undefined ? moduleUrl(file) : file, {
      args,
      env: options.env,
      sendCode: options.sendCode,
      stdin: process.stdin,
      ...(options.in === undefined ? { workingFolder: process.cwd() } : { systemFolder: options.in }),
      copyFolder: process.env[copyFolderVariable] || undefined,
      ...(options.on !== undefined && { on: memberId(options.on) }),
    })
    using _forwarding = onInterruption((name) => void forward(program, name === 'SIGINT' ? name : 'SIGTERM', name))
    return reportedCode(await passOutputs(program))
  },
})

function moduleUrl(file: string): string {
  return file.startsWith('file:') ? file : pathToFileURL(resolve(file)).href
}
