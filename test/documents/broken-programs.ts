/**
 * The programs in the last release's manual that this release breaks on purpose. Any other must still compile and run.
 *
 * The list starts empty after each release.
 */
import assert from 'node:assert/strict'

export interface BrokenProgram {
  /** The page in the last release, and the line on which the code starts. */
  readonly source: string
  /** Matches the failure, so that the entry hides no other. */
  readonly failure: RegExp
  /** Words of the step in the changelog that tells users what to edit. */
  readonly upgradeStep: string
}

export const brokenPrograms: readonly BrokenProgram[] = []

/** The check of a program must pass, or else fail as its entry says. */
export async function assertAsListed(check: () => Promise<void>, entry: BrokenProgram | undefined): Promise<void> {
  if (entry === undefined) await check()
  else await assert.rejects(check, { message: entry.failure })
}

/** Returns the sections of the newest release that tell users what they must do. */
export function upgradeStepsOf(changelog: string): string {
  const [, newest = ''] = changelog.split(/^## /m)
  return newest
    .split(/^### /m)
    .filter((section) => /^(?:Upgrade steps|Breaks|Removed names)\n/.test(section))
    .join('')
}
