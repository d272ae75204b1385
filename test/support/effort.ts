/**
 * How much the tests do, and why one does not run. `scripts/test-reporter.ts` tells the reasons apart by their first words.
 *
 * `npm run test:quick` has 45 seconds, for the pure layers. `npm test` has 3 minutes, for every feature. `npm test -- --thorough`, which `.ci/full` runs in parts,
 * adds the slow tests and more rounds of the others.
 */
import process from 'node:process'

export interface SkipOptions {
  readonly skip: string | false
}

export const isThorough = process.env['THOROUGH'] === '1'
const isQuick = process.env['QUICK'] === '1'
const slowReason = 'slow: npm test -- --thorough'

/** The options of a test or suite that only `--thorough` runs. */
export const slow: SkipOptions = { skip: !isThorough && slowReason }

/** The options of a test or suite of a pure layer that `npm test` runs, but `npm run test:quick` does not. */
export const notQuick: SkipOptions = { skip: isQuick && slowReason }

/**
 * The options of a test or suite that needs something installed. In CI nothing may be missing, so there it throws.
 * @param missing - what is missing and how to install it; undefined if nothing is.
 */
export function needing(missing: string | undefined): SkipOptions {
  if (missing !== undefined && process.env['CI'] === 'true') throw new Error(missing)
  return { skip: missing ?? false }
}

/** The options of a test that makes sense only on some systems or for some users. No installation would make it run elsewhere. */
export function onlyIf(applies: boolean, where: string): SkipOptions {
  return { skip: !applies && `not applicable: only ${where}` }
}

/** For a table of slow cases. Each call of the result gives the options of one case, and only `--thorough` runs those after the first. */
export function firstCaseOnly(): () => SkipOptions {
  let cases = 0
  return () => (cases++ === 0 ? notQuick : slow)
}
