/**
 * Tells the declaration that a restart repeats from a change, such as a customer's.
 *
 * A restart can repeat only the first declaration that a process makes of a schedule. So the schedule's row keeps a digest
 * of the latest such declaration for each release. Any declaration with another digest is a change, and so is one by a
 * process that has already set the schedule.
 */
import { withoutAnnotation } from '../../base/codec/annotations.ts'
import { encode } from '../../base/codec/codec.ts'
import type { Crypto } from '../../platform/crypto.ts'
import { isSameRelease } from '../runs/client.ts'
import { declarationIn, declaredTimeOf, type Repeat, type ScheduleDeclaration, type ScheduleRow } from './rows.ts'

const releasesKeptMax = 8
const digestBytes = 8

/** What became of this process's earlier declarations of a schedule. */
export type OwnHistory = 'none' | 'waited' | 'applied'

export interface Judgement {
  readonly isRepeat: boolean
  /** To be stored in the schedule's row. */
  readonly repeats: readonly Repeat[]
}

/** @param standbys - the declarations of other releases. With the row's own, they stand in for the `repeats` that an older row lacks. */
export function judgeDeclaration(
  crypto: Crypto,
  declaration: ScheduleDeclaration,
  history: OwnHistory,
  row: ScheduleRow | undefined,
  standbys: readonly ScheduleDeclaration[],
): Judgement {
  const repeatOf = (each: ScheduleDeclaration): Repeat => ({ declarer: each.declarer, digest: digestOf(crypto, each) })
  const known = row === undefined ? [] : (row.repeats ?? [...standbys, declarationIn(row)].map(repeatOf))
  const own = repeatOf(declaration)
  const { declarer } = own
  if (declarer === undefined) return { isRepeat: false, repeats: known }
  const ofRelease = known.find((each) => isSameRelease(declarer, each.declarer ?? {}))
  // An older row does not say which release has declared it.
  const earlier = ofRelease ?? known.find((each) => each.declarer === undefined)
  const isRepeat = history !== 'applied' && earlier?.digest === own.digest
  if (history !== 'none' || ofRelease?.digest === own.digest) return { isRepeat, repeats: known }
  return { isRepeat, repeats: [...known.filter((each) => each !== ofRelease), own].slice(-releasesKeptMax) }
}

function digestOf(crypto: Crypto, declaration: ScheduleDeclaration): string {
  const { timing, timeZone } = declaredTimeOf(declaration)
  const { missed, overlap, endAtMs, runsMax, template } = declaration
  const call = [template.functionName, withoutAnnotation(template.input), ...givenOptionsOf(declaration)]
  const fields = [timing, timeZone, missed, overlap, endAtMs, runsMax, ...call]
  return crypto
    .sha256(encode(fields.map((each) => each ?? null)))
    .subarray(0, digestBytes)
    .toHex()
}

/** The options of its runs, if they can be told from defaults. Those may differ between two starts of one release. */
function givenOptionsOf({ asGiven, template }: ScheduleDeclaration): readonly unknown[] {
  if (asGiven === undefined && (template.given === undefined || template.place !== undefined)) return []
  const { job, place, delayMs, retries, attemptTimeoutMs, deadlineMs, tags } = asGiven ?? template
  const { group, priority } = place ?? job ?? {}
  return [job?.queue, group, priority, delayMs, retries, attemptTimeoutMs, deadlineMs, tags]
}
