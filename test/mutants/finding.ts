/** The first seed or test that fails, and how it is read from the output of `search-process.ts` or of a test file. */

export interface Finding {
  readonly seed: number
  /** The claim that the run broke. */
  readonly claim: string
  readonly text: string
}

export interface SearchLine {
  readonly seed?: number
  /** Null if every seed passed. */
  readonly finding?: Finding | null
}

/** How the searching process ended. */
export interface Ending {
  readonly output: string
  readonly errors: string
  /** Whether it had to be killed because a seed or a test did not end. */
  readonly isHung: boolean
  readonly code: number | null
}

/** The ways in which a test's own code fails. Node also gives it the errors of promises and callbacks that it has started. */
const ownFailures: ReadonlySet<unknown> = new Set(['testCodeFailure', 'unhandledRejection', 'uncaughtException'])

/**
 * A run that hangs or ends its process is a finding too.
 * @throws Error if no seed began, as when the planted code cannot be loaded.
 */
export function findingOf({ output, errors, isHung, code }: Ending): Finding | undefined {
  const { seed, finding } = (output.match(/^\{"(?:seed|finding)":.*\}$/gm) ?? []).reduce<SearchLine>(
    (sum, line) => Object.assign(sum, JSON.parse(line) as SearchLine),
    {},
  )
  if (finding !== undefined) return finding ?? undefined
  if (seed === undefined) throw new Error(`The scenario could not be run:\n${errors}`)
  if (isHung) return { seed, claim: 'hangs', text: 'the run never ended' }
  return { seed, claim: 'crashes', text: `the process ended with ${code}: ${errors.slice(-1_000)}` }
}

/**
 * The name of the first test that fails, from a report in TAP.
 * @throws Error if no test ran, or if none accounts for a failure. A bug that only breaks the setup has not been found.
 */
export function failedTestOf({ output, errors, code }: Ending): string | undefined {
  const failures = output.matchAll(/^ *not ok \d+ - (.*)\n[^]*?failureType: '(\w+)'/gm)
  for (const [, name, type] of failures) if (ownFailures.has(type)) return name
  if (code === 0 && /^# pass [1-9]/m.test(output)) return undefined
  throw new Error(`The tests could not be run:\n${output.slice(-2_000)}${errors}`)
}
