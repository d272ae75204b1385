/**
 * Finds out whether others can dial this member. If not, hands the servers that start on demand to a substitute
 * (`kernel/member-reach.ts`).
 */
import { ignoreStop, reportAs } from '../../../base/background-errors.ts'
import { backoffMs } from '../../../base/backoff.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { signalSource } from '../../../base/signal.ts'
import { anyOutage, engineOutage } from '../../../base/temporary-errors.ts'
import { isCommand } from '../../../kernel/member-role.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import type { MemberEntry } from '../../../kernel/membership.ts'
import type { Served } from '../../../kernel/serving.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { MemberService, memberServiceName } from './interface.ts'

const substitutesAskedMax = 3
const answerMsMax = 3_000
const witnessesMax = 3
/** The delay before a check. By then most commands have ended, and a new member has begun to serve. */
const settleMs = 250
const pauseMsMin = 1_000
const pauseMsMax = 30_000
const witnessMsMax = 5_000

/** False if this member has to serve the object itself: it has no delegate or substitute that answers. */
export async function askSubstitute(member: Member, capability: Capability): Promise<boolean> {
  const heard = member.reach.substitutes().filter(({ state }) => state === 'live')
  const delegates = member.members().filter(({ id }) => id === member.reach.delegate)
  for (const { id } of [...delegates, ...heard.slice(0, substitutesAskedMax)])
    if (await askToServe(member, id, capability, answerMsMax)) return true
  return false
}

/** Has another member make sure that the object is served. False if it does not answer in time. */
export async function askToServe(
  member: Member,
  other: MemberEntry['id'],
  capability: Capability,
  timeoutMs: number,
): Promise<boolean> {
  try {
    await member.open(MemberService, memberServiceName(other)).ensureServed(capability, { timeoutMs })
    return true
  } catch (error) {
    if (!isCardumenError(error)) throw error
    return false
  }
}

/** Closes the server once there is a substitute. The next caller that needs the server starts it elsewhere. */
export function closeForSubstitute(member: Member, served: Served): void {
  const stop = member.reach.onSubstitute(() => {
    served.close().then(stop, reportAs(member, 'leave a server to a reachable member', engineOutage))
  })
}

type Answer = 'dialled' | 'not-dialled' | 'none'

/**
 * Finds out whether other hosts can dial this member, by asking members there (*witnesses*) to try. A member cannot
 * tell by itself: behind NAT its address is on its own interface. A witness that does not answer proves nothing, so a
 * network partition does not change whether the member is marked as unreachable.
 *
 * Resolves when the member closes. Does not keep the process alive.
 */
export async function keepReachChecked(member: Member): Promise<void> {
  const { clock, reach } = member
  let woken = signalSource()
  let heardHosts = new Set<string>()
  let hasVerdict = false
  // A command is a poor witness, since it soon ends. But no other may be there to clear an "unreachable" mark.
  const mayWitness = (entry: MemberEntry): boolean => !hasVerdict || reach.isUnreachable() || !isCommand(entry)
  member.joined.add((entry) => {
    const isNews = heardHosts.size < witnessesMax && !heardHosts.has(entry.host)
    if (isNews && mayWitness(entry) && reach.elsewhere().includes(entry)) woken.abort()
  })
  void member.ended.then(() => woken.abort())
  const isOpen = (): boolean => !member.isClosing && member.endError === undefined
  for (let round = 0; isOpen(); round++) {
    await sleep(clock, settleMs, undefined, { background: true })
    if (!isOpen()) return
    woken = signalSource()
    const byHost = Map.groupBy(reach.elsewhere().filter(mayWitness), ({ host }) => host)
    const witnesses = [...byHost.values()].flatMap(([first]) => first ?? []).slice(0, witnessesMax)
    const answers = await Promise.all(witnesses.map((witness) => ask(member, witness)))
    heardHosts = new Set(witnesses.filter((_, index) => answers[index] !== 'none').map(({ host }) => host))
    const isUnreachable = answers.includes('not-dialled')
    if (isUnreachable || answers.includes('dialled')) {
      hasVerdict = true
      if (isUnreachable !== reach.isUnreachable()) round = 0
      await reach.mark(isUnreachable).catch(reportAs(member, 'store whether it can be reached', engineOutage))
    }
    const isSettled = !isUnreachable && !answers.includes('none')
    const pauseMs = isSettled ? pauseMsMax : backoffMs(round, pauseMsMin, pauseMsMax)
    await sleep(clock, pauseMs, woken.signal, { background: true }).catch(ignoreStop)
    if (woken.signal.aborted) round = 0
  }
}

async function ask(member: Member, { id }: MemberEntry): Promise<Answer> {
  try {
    const witness = member.open(MemberService, memberServiceName(id))
    return (await witness.dialBack(undefined, { timeoutMs: witnessMsMax })) ? 'dialled' : 'not-dialled'
  } catch (error) {
    member.background.report('ask a member to dial back', error, anyOutage)
    return 'none'
  }
}
