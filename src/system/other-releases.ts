/**
 * Finds the members whose release cannot work with this one (`../base/version.ts`).
 *
 * A program does not join beside such a member. A command does, and so does a member that joins again, so members also
 * warn of them. A release with an earlier format never gets this far: the engine refuses it (`src/system/node/conversion/`).
 */
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import type { Signal } from '../base/signal.ts'
import { cardumenVersion, convertedLevel, isCompatible, oldestLevel, ownLevel, versionAt } from '../base/version.ts'
import type { Member } from '../kernel/member.ts'
import type { MemberEntry } from '../kernel/membership.ts'
import { MemberService, memberServiceName } from '../core/members/status/interface.ts'

/** A first call may have to find out that dialling fails, and make a link through the database. */
const answerMsMax = 5_000
const namedMax = 5

export interface Mismatch {
  readonly entry: MemberEntry
  readonly why: string
  readonly cure: string
}

/** Goes only by the members' rows, so a reported member may be dead. */
export function findMismatches(member: Member): Mismatch[] {
  return member.members().flatMap((entry) => mismatchOf(entry, member.levelOf(entry.address)) ?? [])
}

/**
 * Only a member that answers counts, since the row of a dead host stays for as long as its lease, which may be a day.
 * @throws CardumenError `release-mismatch`, and what the engine throws.
 */
export async function checkReleases(member: Member, signal: Signal | undefined): Promise<void> {
  const mismatches = findMismatches(member)
  const answers = await Promise.all(mismatches.map(({ entry }) => isAnswering(member, entry, signal)))
  const [first, ...others] = mismatches.filter((_, index) => answers[index])
  if (first === undefined) return
  const names: string[] = others.slice(0, namedMax).map(({ entry }) => entry.id)
  if (others.length > namedMax) names.push(`and ${others.length - namedMax} more`)
  const rest = others.length === 0 ? '' : ` Also incompatible: ${names.join(', ')}.`
  throw new CardumenError('release-mismatch', first.why + rest, { hint: first.cure })
}

/** Warns about each incompatible member, present or future. */
export function warnOfMismatches(member: Member): void {
  const review = (entry: MemberEntry): void => {
    const mismatch = mismatchOf(entry, member.levelOf(entry.address))
    if (mismatch !== undefined) member.notices.tell(`${mismatch.why} ${mismatch.cure}`)
  }
  member.joined.add(review)
  member.members().forEach(review)
}

function mismatchOf(entry: MemberEntry, level: number | undefined): Mismatch | undefined {
  if (level === undefined || level < convertedLevel || isCompatible(level)) return undefined
  const subject = `The member ${entry.id} (pid ${entry.pid} on ${entry.host})`
  if (level > ownLevel)
    return {
      entry,
      why: `${subject} runs a Cardumen that is ${level - ownLevel} releases after ${cardumenVersion}, and cannot work beside it.`,
      cure: 'Upgrade this program: only neighbouring releases work together.',
    }
  return {
    entry,
    why: `${subject} runs Cardumen ${versionAt(level)}, which cannot work beside ${cardumenVersion}.`,
    cure: `Stop it, or upgrade it to ${versionAt(oldestLevel)} first: only neighbouring releases work together.`,
  }
}

async function isAnswering(member: Member, { id, address }: MemberEntry, signal: Signal | undefined): Promise<boolean> {
  try {
    const client = member.open(MemberService, memberServiceName(id))
    const status = await client.status(undefined, { timeoutMs: answerMsMax, ...(signal && { signal }) })
    // An upgraded successor of the member may have answered under the same name.
    return status.address === address
  } catch (error) {
    if (!isCardumenError(error)) throw error
    return false
  }
}
