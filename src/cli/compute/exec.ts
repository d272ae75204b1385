/**
 * `cardumen exec` runs an executable on the most suitable host, once or many times, and `cardumen run` a program on the most
 * suitable member, as if they ran here. If no member offers to run programs, `run` runs it itself.
 */
import { spawnSync } from 'node:child_process'
import { pathToFileURL } from 'node:url'
import { resolve } from 'node:path'
import process from 'node:process'
import { InvalidArgumentError } from 'commander'
import { usageError } from '../../admin/errors.ts'
import { memberId } from '../../base/identifiers.ts'
import { systemFolderOf } from '../../node/mount/mount-table.ts'
import { locationAt } from '../../node/state-folder.ts'
import { executablePriorities, type ExitStatus, type SignalName, type TerminalSize } from '../../platform/processes.ts'
import type { ExecOptions, RemoteProgram } from '../../services/compute/client.ts'
import type { System } from '../../services/system.ts'
import { onInterruption } from '../shell/interruption.ts'
import { envOption, forward, passOutputs, reportedCode } from './attached-program.ts'
import { execDetached } from './detached.ts'
import { argument, defineCommand, option, type StandardOptions, timeOption, wholeNumber } from '../shell/command.ts'
import { exitCodeOf, signalExitCode } from '../shell/exit-code.ts'
import { printFailure } from '../shell/failure.ts'
import { joinAs } from '../shell/joined.ts'
import { columnsDefault, note, styledError } from '../shell/terminal.ts'
import { wholeLines } from '../../node/programs/whole-lines.ts'

const countMax = 1_000_000
const atOnceDefault = 32
const atOnceMax = 256
const endingSignals: readonly SignalName[] = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']
const passedSignals: readonly SignalName[] = [...endingSignals, 'SIGUSR1', 'SIGUSR2']
const copyFolderVariable = 'CARDUMEN_COPY_FOLDER'
const stopTimeoutMsDefault = 10_000
const rowsDefault = 24

const systemFolderOption = option('--in <folder>', 'work in this folder of the system; needs no mount')

export const execCommand = defineCommand({
  name: 'exec',
  summary: 'run any executable on the host that suits best',
  description:
    'Runs an executable, without a shell, on the most suitable host that has it, in the current folder.\nInput, output, signals and the exit code are passed on. Options after FILE belong to the executable.\nWith --detach it outlives this terminal, and starts again on another host if its own leaves or dies. No memory moves: it resumes from its own checkpoint.',
  inputs: [
    argument('<file>', 'a name in the PATH of the host, or a path'),
    argument('[args...]', 'its arguments'),
    option('--on <host>', 'run it on this host or member'),
    option('--arch <name>', 'run it on a host with this architecture, such as x64 or arm64'),
    envOption,
    option('--folder <path>', 'its working folder (default: the current one)'),
    systemFolderOption,
    option('-t, --terminal', 'give it a terminal, for an interactive program'),
    option('--priority <level>', 'its share of busy processors').choices(executablePriorities),
    timeOption('--timeout <time>', 'end it after this time'),
    option('--memory <size>', 'kill it above this much memory, such as 500M or 2G', megabytes),
    option(
      '-n, --count <runs>',
      'run it many times, without input; {} is the number of the run',
      wholeNumber(1, countMax),
    ),
    option(
      '--at-once <runs>',
      `with -n: the most runs at a time, ${atOnceDefault} by default`,
      wholeNumber(1, atOnceMax),
    ),
    option('-d, --detach', 'leave it running, and print its name for logs, kill, move and freeze').conflicts([
      'terminal',
      'count',
    ]),
    option('--name <name>', 'with --detach: its name'),
    timeOption('--stop-timeout <time>', 'with --detach: the time from SIGTERM to SIGKILL, 10 s by default'),
  ],
  passesOptionsOn: true,
  examples: [
    ['cardumen exec -- sort < big.txt', 'sort a local file on the best host'],
    ['cardumen exec -n 8 -- ./render {}', 'run ./render 1 to ./render 8'],
    ['cardumen exec --detach --in /film -- ./render', 'keep it running, on any host'],
    ['cardumen exec -t --on b -- bash', 'a shell on the host b'],
    ['cardumen exec --on b --timeout 1m -- make test', 'on the host b, for at most a minute'],
  ],
  exitCodes:
    'that of the executable, or 128 plus its signal; 124 at the time limit; 127 if no host can run it. With -n, that of the failed run with the lowest number. With --detach, 0 once it has started.',
  async run(options, file: string, args: readonly string[]) {
    const { on, arch, env, priority, count, atOnce } = options
    if (count === undefined && atOnce !== undefined) throw usageError('--at-once needs -n.')
    if (count !== undefined && options.terminal) throw usageError('-t and -n exclude each other.')
    if (!options.detach && (options.name ?? options.stopTimeout) !== undefined)
      throw usageError('--name and --stop-timeout need --detach.')
    const common: ExecOptions = {
      on,
      arch,
      env: { ...(options.terminal && { TERM: process.env['TERM'] ?? 'dumb' }), ...env },
      priority,
      workingFolder: options.in === undefined ? resolve(options.folder ?? '.') : options.folder,
      systemFolder: options.in,
      copyFolder: process.env[copyFolderVariable] || undefined,
      terminal: options.terminal && terminalSize(),
      timeoutMs: options.timeout,
      memoryMegabytesMax: options.memory,
    }
    await using system = await joinHere(options, options.folder)
    if (options.detach) {
      const { name, stopTimeout: stopTimeoutMs = stopTimeoutMsDefault } = options
      return await execDetached(system, file, { ...common, args, name, stopTimeoutMs })
    }
    using relay = new SignalRelay()
    if (count === undefined) {
      const program = relay.add(await system.exec(file, { ...common, args, stdin: process.stdin }))
      return reportedCode(await (options.terminal ? passTerminal : passOutputs)(program))
    }
    return await runMany(count, atOnce ?? atOnceDefault, relay, (number) =>
      system.exec(file, { ...common, args: args.map((each) => each.replaceAll('{}', String(number))), stdin: '' }),
    )
  },
})

/** A run that fails does not stop the others. After one that cannot start, no more are started. */
async function runMany(
  count: number,
  atOnce: number,
  relay: SignalRelay,
  start: (number: number) => Promise<RemoteProgram>,
): Promise<number> {
  let next = 1
  let isRefused = false
  let firstFailure = { number: Number.POSITIVE_INFINITY, code: 0 }
  const runOne = async (number: number): Promise<number> => {
    let program: RemoteProgram | undefined
    try {
      program = relay.add(await start(number))
      const status = await passOutputs(program, wholeLines)
      const subject = `Run ${number} on ${program.memberId}`
      const code = reportedCode(status, subject)
      if (code !== 0 && code === status.code) note(styledError('yellow', `${subject} exited with ${code}.`))
      return code
    } catch (error) {
      note(styledError('yellow', `Run ${number} ${program === undefined ? 'could not start' : 'was lost'}.`))
      if (program !== undefined || !isRefused) printFailure(error)
      isRefused ||= program === undefined
      return exitCodeOf(error)
    }
  }
  const mayStart = (): boolean => next <= count && !isRefused && relay.ending === undefined
  const runQueued = async (): Promise<void> => {
    while (mayStart()) {
      const number = next++
      const code = await runOne(number)
      if (code !== 0 && number < firstFailure.number) firstFailure = { number, code }
    }
  }
  await Promise.all(Array.from({ length: atOnce }, runQueued))
  if (next > count) return firstFailure.code
  note(styledError('yellow', `Runs from ${next} on were not started.`))
  return firstFailure.code || signalExitCode(relay.ending ?? 'SIGTERM')
}

/** Passes the signals of this command on to its running programs. */
class SignalRelay implements Disposable {
  /** The latest of the `endingSignals` that this command has received. */
  ending: SignalName | undefined
  readonly #programs = new Set<RemoteProgram>()
  readonly #onSignal = (name: SignalName): void => {
    const isEnding = endingSignals.includes(name)
    // A program that is just starting is killed when this member is gone.
    if (isEnding && this.#programs.size === 0) process.exit(signalExitCode(name))
    if (isEnding) this.ending = name
    for (const program of this.#programs) void forward(program, name, isEnding ? name : undefined)
  }

  constructor() {
    for (const name of passedSignals) process.on(name, this.#onSignal)
  }

  add(program: RemoteProgram): RemoteProgram {
    const remove = (): boolean => this.#programs.delete(program)
    this.#programs.add(program)
    program.exit.then(remove, remove)
    if (this.ending !== undefined) void forward(program, this.ending, this.ending)
    return program
  }

  [Symbol.dispose](): void {
    for (const name of passedSignals) process.off(name, this.#onSignal)
  }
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

function megabytes(text: string): number {
  const [, digits, unit = 'M'] = /^(\d+(?:\.\d+)?) ?(?:([MG])(?:I?B)?)?$/.exec(text.toUpperCase()) ?? []
  const value = Math.round(Number(digits) * (unit === 'G' ? 1_024 : 1))
  if (value >= 1) return value
  throw new InvalidArgumentError('Give a size such as 500M or 2G; a number alone means megabytes.')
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
