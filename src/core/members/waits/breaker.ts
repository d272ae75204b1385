/**
 * Breaks a deadlock by rejecting its youngest wait.
 *
 * Cycles can share a wait, and several members can find the same cycle. So one member breaks at a time, and it confirms
 * each cycle once more just before. No wait fails for a cycle that an earlier rejection has ended.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Client } from '../../../kernel/service.ts'
import { runAsDuty } from '../../store/duty.ts'
import { MemberService, memberServiceName } from '../status/interface.ts'
import { type Confirm, edgeText, type WaitEdge } from '../wait-operations.ts'

type Cycle = readonly WaitEdge[]

export type BreakOutcome =
  | { readonly kind: 'broken'; readonly victim: WaitEdge; readonly message: string }
  | { readonly kind: 'ended' }
  | { readonly kind: 'failed'; readonly reason: string }

const breakerKey = 'waits/breaker'

/** Returns an outcome for each cycle. @param timeoutMs - how long each member has for each answer. */
export async function breakCycles(asker: Member, cycles: readonly Cycle[], timeoutMs: number): Promise<BreakOutcome[]> {
  if (cycles.length === 0) return []
  return await runAsDuty(asker, breakerKey, undefined, async () => {
    const outcomes: BreakOutcome[] = []
    for (const cycle of cycles) outcomes.push(await breakCycle(asker, cycle, timeoutMs).catch(failed))
    return outcomes
  })
}

async function breakCycle(asker: Member, cycle: Cycle, timeoutMs: number): Promise<BreakOutcome> {
  const latestMs = Math.max(...cycle.flatMap(({ begunAtMs }) => begunAtMs ?? []))
  const index = cycle.findIndex(({ begunAtMs }) => begunAtMs === latestMs)
  if (index === -1) return { kind: 'failed', reason: 'None of its waits can be rejected.' }
  const victim = cycle[index] as WaitEdge
  const fromVictim = [...cycle.slice(index), ...cycle.slice(0, index)]
  const { member, node } = (cycle.at(index - 1) as WaitEdge).to
  if (!(await isConfirmed(asker, { kind: 'CONFIRM', to: member, cycle: fromVictim, confirmed: 0 }, timeoutMs)))
    return { kind: 'ended' }
  const message = `The wait for ${victim.waitsFor} was rejected to break a deadlock. ${fromVictim.map(edgeText).join('; ')}.`
  const isRejected = await memberAt(asker, member).rejectWait({ node, id: victim.id, message }, { timeoutMs })
  return isRejected ? { kind: 'broken', victim, message } : { kind: 'ended' }
}

async function isConfirmed(asker: Member, confirm: Confirm, timeoutMs: number): Promise<boolean> {
  const reply = await memberAt(asker, confirm.to).chase({ probes: [], confirms: [confirm] }, { timeoutMs })
  const [next] = reply.confirms
  return next === undefined ? reply.cycles.length > 0 : await isConfirmed(asker, next, timeoutMs)
}

function memberAt(asker: Member, address: string): Client<typeof MemberService.operations> {
  return asker.open(MemberService, memberServiceName(memberOf(address as Address)))
}

function failed(error: unknown): BreakOutcome {
  if (!isCardumenError(error)) throw error
  return { kind: 'failed', reason: error.message }
}
