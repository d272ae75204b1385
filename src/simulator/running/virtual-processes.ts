/**
 * Child processes in a simulated world: registered programs that run as async functions in virtual time.
 *
 * A program receives everything it needs from its machine as an argument, so nothing it does can leave the simulation.
 * Its promise resolves to the exit code. It ends with its member's life, because it waits by that life's clock. There
 * are no files: a program is registered under the end of its module's path, and its working folder is only a string.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Random } from '../../base/random.ts'
import type { Clock } from '../../platform/clock.ts'
import type { ChildProcess, Processes, ProcessEvents, ProcessSpec } from '../../platform/processes.ts'
import { listed, registeredUnder } from './registered.ts'
import { VirtualChild } from './virtual-child.ts'

export interface ProgramProcess {
  readonly pid: number
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  readonly workingFolder: string | undefined
  /** The process's standard input, which can be read once. */
  readonly input: AsyncIterable<Uint8Array>
  /**
   * Resolves when there is room for more. A program that does not await this ends with an error at `outputHeldBytesMax`
   * unread bytes.
   */
  readonly writeOutput: (chunk: Uint8Array) => Promise<void>
  readonly writeError: (chunk: Uint8Array) => Promise<void>
  /** Stands still while the process is stopped, and ends with it. */
  readonly clock: Clock
  readonly random: Random
  /** Handles a signal, which then no longer ends the process. */
  readonly onSignal: (name: 'SIGTERM' | 'SIGINT', listener: () => void) => void
}

/**
 * A program. It resolves to its exit code; if it throws, the error is written to its standard error and the exit code
 * is 1.
 */
export type VirtualProgram = (process: ProgramProcess) => Promise<number>

/** Programs by URL or by the end of their module's path. */
export type Programs = Readonly<Record<string, VirtualProgram>>

export interface VirtualProcessesOptions {
  /** The clock of the member's life; timers of a life that has ended never fire. */
  readonly clock: Clock
  readonly random: Random
  readonly programs: Programs
  /** Returns a process ID that is unique in the world. */
  nextPid(): number
}

export function virtualProcesses(options: VirtualProcessesOptions): Processes {
  return {
    async start(spec: ProcessSpec, events: ProcessEvents): Promise<ChildProcess> {
      await new Promise<void>((resolve) => options.clock.after(0, resolve))
      const program = registeredUnder(options.programs, spec.module)
      if (program === undefined) throw noProgram(spec.module, options.programs)
      const process = new VirtualChild(options.nextPid(), options, spec, events)
      process.begin(program)
      return process
    },
  }
}

function noProgram(module: string, programs: Programs): CardumenError {
  return new CardumenError('process-failed', `The simulation has no program ${module}; ${listed(programs)}.`, {
    hint: 'Add the program to the option `programs`, under the end of its path.',
  })
}
