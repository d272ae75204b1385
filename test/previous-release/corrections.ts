/**
 * The tests of the previous release that expect a wrong result, or depend on internals that this release has changed. Any other failure is a broken promise.
 *
 * The list starts empty after each release.
 */

export interface Correction {
  /** The path in the previous release. */
  readonly file: string
  readonly test: string
  /** Matches the failure, so that the entry hides no other. */
  readonly failure: RegExp
  /** The words that announce it in the newest section of CHANGELOG.md. */
  readonly changelog: string
}

export interface Outcome {
  readonly file: string
  readonly test: string
  /** Unset if the test has passed. */
  readonly failure?: string
}

export const corrections: readonly Correction[] = []

/** Returns the failures that are not listed, and the entries that match no failure. */
export function differences(outcomes: readonly Outcome[], listed: readonly Correction[]): readonly string[] {
  const unlisted = outcomes.filter(
    (outcome) => outcome.failure !== undefined && !listed.some((entry) => explains(entry, outcome)),
  )
  const stale = listed.filter((entry) => !outcomes.some((outcome) => explains(entry, outcome)))
  return [
    ...unlisted.map(({ file, test, failure }) => `${test} (${file})\n${failure}`),
    ...stale.map(({ file, test }) => `${test} (${file})\nIt does not fail as corrections.ts says. Remove its entry.`),
  ]
}

function explains(entry: Correction, { file, test, failure }: Outcome): boolean {
  return entry.file === file && entry.test === test && failure !== undefined && entry.failure.test(failure)
}
