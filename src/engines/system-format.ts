/**
 * The format of a stored system, which has the same number on every engine.
 *
 * No engine serves a system in an earlier format. Its format is first raised, in one commit that shuts the earlier
 * releases out and writes the row that asks for the conversion (`src/platform/carried-runs.ts`). Until then, this
 * release only reads the system, so that the release which has stored it can go on using it.
 */
import { CardumenError } from '../base/cardumen-error.ts'

/** Raise it for a release that cannot run beside the one before it. */
export const systemFormat = 3
/** The format without a run store, in which runs are rows of the engine. */
export const firstFormat = 1

export const convertingText =
  'Converting the system of an earlier release, which can then no longer open it: see docs/guides/operations/upgrading.md.'

export interface LeasedRow {
  readonly key: string
  readonly value: Uint8Array
  /** Its lease was last renewed at most this long ago. */
  readonly idleMs: number
}

export function notConverted(place: string): CardumenError {
  return new CardumenError(
    'state-older',
    `The system at ${place} was stored by an earlier release, and is not converted yet.`,
    { hint: 'Stop its members, take a backup, and start a program of this release.' },
  )
}
