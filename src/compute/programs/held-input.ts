/** Holds the `stdin` of programs while they are being started. */
import { withSource } from '../../base/held-source.ts'
import type { ProgramOptions } from './remote-program.ts'

type WithInput = Pick<ProgramOptions, 'stdin'>

/** @throws CardumenError `input-refused`, before anything is started. */
export function withInput<Options extends WithInput, Result>(
  options: Options,
  start: (held: Options) => Promise<Result>,
): Promise<Result> {
  const given = options?.stdin
  // As in a shell, each program gets what is left of this process's own input.
  if (given === undefined || (given as { readonly fd?: unknown } | null)?.fd === 0) return start(options)
  return withSource(given, { subject: 'The stdin of a program' }, (stdin) => start({ ...options, stdin }))
}

/** Like `withInput`, for several programs. `start` checks that they are an array. */
export function withInputs<Options extends WithInput, Result>(
  programs: readonly Options[],
  start: (held: readonly Options[]) => Promise<Result>,
): Promise<Result> {
  const holdRest = (held: readonly Options[]): Promise<Result> =>
    held.length === programs.length
      ? start(held)
      : withInput(programs[held.length] as Options, (program) => holdRest([...held, program]))
  return Array.isArray(programs) ? holdRest([]) : start(programs)
}
