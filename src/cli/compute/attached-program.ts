/** What `run` and `exec` share: they pass on the variables, outputs, signals and exit code of a program on a member. */
import process from 'node:process'
import { InvalidArgumentError } from 'commander'
import { shellCodeOf } from '../../os/child-exit.ts'
import type { ExitStatus, SignalName } from '../../platform/processes.ts'
import type { RemoteProgram } from '../../compute/client.ts'
import { option } from '../shell/command.ts'
import { signalExitCode } from '../shell/exit-code.ts'
import { flushOutput, note, styledError } from '../shell/terminal.ts'

/** If a member has not passed on a signal within this time, it is stopped or gone, and the command exits without it. */
const signalTimeoutMs = 2_000
const endingSignals: readonly SignalName[] = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']
const passedSignals: readonly SignalName[] = [...endingSignals, 'SIGUSR1', 'SIGUSR2']

export const envOption = option(
  '-e, --env <name=value>',
  'add to its environment; may be repeated',
  addVariable,
).default({})

/** Resolves when the program has ended and its outputs, or what `shaped` makes of them, are written. */
export async function passOutputs(
  program: RemoteProgram,
  shaped = (output: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> => output,
): Promise<ExitStatus> {
  const [status] = await Promise.all([
    program.exit,
    pass(shaped(program.stdout), process.stdout),
    pass(shaped(program.stderr), process.stderr),
  ])
  return status
}

/** The exit code that a shell would give. Prints the reason if the program did not end by itself. */
export function reportedCode(status: ExitStatus, subject = 'The program'): number {
  const { signal, limit } = status
  if (limit !== undefined || signal !== undefined)
    note(
      styledError('yellow', `${subject} was ended ${limit === undefined ? `by ${signal}` : `at its ${limit} limit`}.`),
    )
  return shellCodeOf(status)
}

/** Passes a signal on. If the member does not answer in time, ends the command with the code of `endsAs`, if given. */
export async function forward(program: RemoteProgram, name: SignalName, endsAs: string | undefined): Promise<void> {
  const late = setTimeout(() => {
    note(`${program.memberId} does not answer; the program may still be running there.`)
    if (endsAs !== undefined) void flushOutput().then(() => process.exit(signalExitCode(endsAs)))
  }, signalTimeoutMs)
  // Errors are ignored: the program may just have ended.
  await program.kill(name).catch(() => undefined)
  clearTimeout(late)
}

/** Passes the signals of this command on to its running programs. */
export class SignalRelay implements Disposable {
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

/** An error of the stream ends the command (`command-line.ts`). */
async function pass(from: AsyncIterable<Uint8Array>, to: NodeJS.WriteStream): Promise<void> {
  for await (const chunk of from) await new Promise((resolve) => to.write(chunk, resolve))
}

export function addVariable(
  text: string,
  before: Readonly<Record<string, string>> | undefined,
): Readonly<Record<string, string>> {
  const at = text.indexOf('=')
  if (at > 0) return { ...before, [text.slice(0, at)]: text.slice(at + 1) }
  throw new InvalidArgumentError('It must be NAME=VALUE.')
}
