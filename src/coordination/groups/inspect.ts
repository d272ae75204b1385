/** What tools may read of groups: their members, and the view that each has reached. */
import { reportAs } from '../../base/background-errors.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import type { GroupMember } from './interface.ts'
import { GroupMemberService } from './member-service.ts'
import { groupMemberOf, readMemberRows } from './rows.ts'

export interface InspectedMember extends GroupMember {
  readonly resilience: number
  /**
   * The last view that its handlers got; it has no members while the member is still joining. Undefined if the member
   * was not asked, or did not answer.
   */
  readonly view: { readonly number: number; readonly memberCount: number } | undefined
}

const answerMsMax = 1_500

/**
 * Returns the group's members, oldest first. The oldest member orders the messages.
 * @param askedMax - how many of the oldest members are asked for their view.
 * @throws CardumenError `state-newer`, and what the engine throws.
 */
export async function inspectGroup(member: Member, groupId: string, askedMax: number): Promise<InspectedMember[]> {
  const once = { timeoutMs: answerMsMax, semantics: 'at-most-once' } as const
  const inspected = (await readMemberRows(member.engine, groupId)).map(async ({ seat, capability }, at) => {
    const asking = at < askedMax ? member.open(GroupMemberService, capability).view(undefined, once) : undefined
    return {
      ...groupMemberOf(seat),
      resilience: seat.resilience,
      view: await asking?.catch(reportAs(member, 'ask a member for its view of a group', anyOutage)),
    }
  })
  return await Promise.all(inspected)
}
