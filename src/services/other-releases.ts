/**
 * Finds the members whose release cannot work with this one (`../base/version.ts`).
 *
 * A program does not join beside such a member. Releases before 0.3.0 lack that check and can join later, so members also
 * warn of them. `durable/queues/gate.ts` keeps queues safe meanwhile.
 */
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import type { Address } from '../base/identifiers.ts'
import type { Signal } from '../base/signal.ts'
import { cardumenVersion, isCompatible, levels, oldestLevel, ownLevel, versionAt } from '../base/version.ts'
import type { Member } from '../kernel/member.ts'
import type { MemberEntry } from '../kernel/membership.ts'
import { readWorkerRow, type KnownWorkers } from './durable/runs/client.ts'
import { MemberService, memberServiceName } from './members/status/interface.ts'

/** A first call may have to find out that dialling fails, and make a link through the database. */
const answerMsMax = 5_000
const namedMax = 5

export interface Mismatch {
  readonly entry: MemberEntry
  readonly why: string
  readonly cure: string
}

/**
 * Reads only the engine's rows, so a reported member may be dead.
 * @throws CardumenError what the engine throws.
 */
export async function findMismatches(member: Member): Promise<Mismatch[]> {
  const found = member.members().map(async (entry) => {
    const level = member.levelOf(entry.address)
    // Fallback for level 4: such a member differs from level 3 only in its worker row.
    const worker = level === levels['0.2.1'] ? await readWorkerRow(member.engine, entry.address) : undefined
    return mismatchOf(entry, worker?.level ?? level) ?? []
  })
  return (await Promise.all(found)).flat()
}

/**
 * Only a member that answers counts, since the row of a dead host stays for as long as its lease, which may be a day.
 * @throws CardumenError `release-mismatch`, and what the engine throws.
 */
export async function checkReleases(member: Member, signal: Signal | undefined): Promise<void> {
  const mismatches = await findMismatches(member)
  const answers = await Promise.all(mismatches.map(({ entry }) => isAnswering(member, entry, signal)))
  const [first, ...others] = mismatches.filter((_, index) => answers[index])
  if (first === undefined) return
  const names: string[] = others.slice(0, namedMax).map(({ entry }) => entry.id)
  if (others.length > namedMax) names.push(`and ${others.length - namedMax} more`)
  const rest = others.length === 0 ? '' : ` Also incompatible: ${names.join(', ')}.`
  throw new CardumenError('release-mismatch', first.why + rest, { hint: first.cure })
}

/**
 * Warns once about each incompatible member, present or future. It makes no reads of its own, so a worker of 0.2.0 is
 * noticed only if this member already watches the workers.
 */
export function warnOfMismatches(member: Member, workers: KnownWorkers): void {
  const warned = new Set<Address>()
  const review = (entry: MemberEntry): void => {
    const mismatch = mismatchOf(entry, workers.known(entry.address)?.level ?? member.levelOf(entry.address))
    if (mismatch === undefined || warned.has(entry.address)) return
    warned.add(entry.address)
    member.notices.tell(`${mismatch.why} ${mismatch.cure}`)
  }
  member.joined.add(review)
  member.left.add(({ address }) => warned.delete(address))
  workers.changed.add(() => {
    if (workers.isAnyOutdated) member.members().forEach(review)
  })
  member.members().forEach(review)
}

function mismatchOf(entry: MemberEntry, level: number | undefined): Mismatch | undefined {
  if (level === undefined || isCompatible(level)) return undefined
  const subject = `The member ${entry.id} (pid ${entry.pid} on ${entry.host})`
  if (level > ownLevel)
    return {
      entry,
      why: `${subject} runs a Cardumen that is ${level - ownLevel} releases after ${cardumenVersion}, and cannot work beside it.`,
      cure: 'Upgrade this program: only neighbouring releases work together.',
    }
  const version = level <= levels['0.1.1'] ? '0.1.0 or 0.1.1' : versionAt(level)
  return {
    entry,
    why: `${subject} runs Cardumen ${version}, which cannot work beside ${cardumenVersion}.`,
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
