/** Connects a child process that has started to the events and controls of `src/platform/processes.ts`. */
import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import type { ChildProcess, ExitStatus, ProcessEvents, ProcessSpec } from '../../../platform/processes.ts'
import { outputsRead } from '../../../os/child-outputs.ts'

export interface ChildStreams {
  readonly stdin: Writable
  /** Set if the input is a real pipe. */
  readonly inputInode?: number
  readonly stdout: Socket
  readonly stderr: Socket
}

/** The words that come before a program's own command. */
export function launchersOf({ namespace, launcher = [] }: ProcessSpec): string[] {
  return [...(namespace?.launcher ?? []), ...launcher]
}

/** The caller adds `pid` and `signal`. */
export function hostedChild(
  streams: ChildStreams,
  exited: Promise<ExitStatus>,
  events: ProcessEvents,
): Omit<ChildProcess, 'pid' | 'signal'> {
  const { stdin } = streams
  const outputs = [streams.stdout, streams.stderr]
  for (const stream of ['stdout', 'stderr'] as const)
    streams[stream].on('data', (chunk: Uint8Array) => events.onOutput(stream, plain(chunk)))
  stdin.on('drain', () => events.onInputDrain())
  // A child may stop reading its input; the rest of the input is then dropped.
  stdin.on('error', () => events.onInputDrain())
  void outputsRead(outputs, exited).then(async () => events.onExit(await exited))
  return {
    writeInput: (chunk) => !stdin.writable || stdin.write(chunk),
    endInput: () => void stdin.end(),
    pauseOutput: () => outputs.forEach((output) => output.pause()),
    resumeOutput: () => outputs.forEach((output) => output.resume()),
    closeOutput: (stream) => void streams[stream].destroy(),
  }
}

/** Returns a plain view of the chunk, since the `slice` of Node's Buffer does not copy. */
function plain(chunk: Uint8Array): Uint8Array {
  return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength)
}
