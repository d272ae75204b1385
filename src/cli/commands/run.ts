/**
 * `cardumen run`: runs a program on the most suitable member, as if it ran here: this command passes on its input, outputs,
 * signals and exit code. If no member offers to run programs, this command runs it itself.
 */
import { once } from 'node:events'
import { resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { InvalidArgumentError } from 'commander'
import { memberId } from '../../base/identifiers.ts'
import type { ProgramOutput, RemoteProgram } from '../../services/run/remote-program.ts'
import { argument, type CommandDefinition, option, type StandardOptions } from '../command.ts'
import { signalExitCode } from '../exit-code.ts'
import { onInterruption } from '../interruption.ts'
import { joinAs } from '../joined.ts'
import { flushOutput, note, styledError } from '../terminal.ts'

interface Options extends StandardOptions {
  readonly on?: string
  readonly sendCode: boolean
  readonly env: Readonly<Record<string, string>>
}

/** If a member has not passed on a signal within this time, it is stopped or gone, and the command exits without it. */
const signalTimeoutMs = 2_000

export const runCommand: CommandDefinition = {
  name: 'run',
  summary: 'run a program on a member',
  description:
    'Runs a TypeScript or JavaScript file in a process of its own, on the most suitable member, in the current folder.\nInput, output, Ctrl-C and the exit code are passed on. Options after FILE belong to the program.',
  inputs: [
    argument('<file>', 'file to run'),
    argument('[args...]', 'its arguments'),
    option('--on <member>', 'run it on this member'),
    option('-e, --env <name=value>', 'add to its environment; may be repeated', addVariable, {}),
    option('--no-send-code', 'run it only on a host that has this version of it'),
  ],
  passesOptionsOn: true,
  examples: [
    ['cardumen run report.ts --month 3', '"--month 3" goes to report.ts'],
    ['cardumen run --on m2 job.ts < input.txt', 'run it on the member m2'],
    ['cardumen run --env LEVEL=debug job.ts', 'set an environment variable'],
  ],
  async run(options: Options, file: string, args: readonly string[]) {
    await using system = await joinAs(options)
    const program = await system.run(moduleUrl(file), {
      args,
      env: options.env,
      sendCode: options.sendCode,
      stdin: process.stdin,
      workingFolder: process.cwd(),
      ...(options.on !== undefined && { on: memberId(options.on) }),
    })
    using _forwarding = onInterruption((name) => void forward(program, name))
    const [{ code, signal }] = await Promise.all([
      program.exit,
      pass(program.stdout, process.stdout),
      pass(program.stderr, process.stderr),
    ])
    if (signal === undefined) return code ?? 0
    note(styledError('yellow', `The program was ended by ${signal}.`))
    return signalExitCode(signal)
  },
}

function moduleUrl(file: string): string {
  return file.startsWith('file:') ? file : pathToFileURL(resolve(file)).href
}

async function pass(from: ProgramOutput, to: NodeJS.WriteStream): Promise<void> {
  for await (const chunk of from) if (!to.write(chunk)) await once(to, 'drain')
}

async function forward(program: RemoteProgram, name: string): Promise<void> {
  const late = setTimeout(() => {
    note(`${program.memberId} does not answer; the program may still be running there.`)
    void flushOutput().then(() => process.exit(signalExitCode(name)))
  }, signalTimeoutMs)
  // Errors are ignored: the program may just have ended.
  await program.kill(name === 'SIGINT' ? name : 'SIGTERM').catch(() => undefined)
  clearTimeout(late)
}

function addVariable(text: string, before: Readonly<Record<string, string>>): Readonly<Record<string, string>> {
  const at = text.indexOf('=')
  if (at > 0) return { ...before, [text.slice(0, at)]: text.slice(at + 1) }
  throw new InvalidArgumentError('It must be NAME=VALUE.')
}
