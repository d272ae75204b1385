/**
 * The rows of group members in the engine. They alone decide who is a member, and which member orders the messages.
 *
 *     group/<id>/<member>  version and `GroupMemberRow` as MessagePack, under the member's lease; written once
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { memberOf } from '../../base/identifiers.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { type Following, follow } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Engine, Entry } from '../../platform/engine.ts'
import type { GroupMemberInfo, GroupMemberId } from '../../protocols/group/messages.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { GroupMember } from './interface.ts'

export interface GroupMemberRow {
  readonly seat: GroupMemberInfo
  /** Opens the member's `GroupMemberService`. */
  readonly capability: Capability
  readonly takesDirect: boolean
}

type Written = Pick<Entry, 'key' | 'value' | 'revision'>

export function memberRowKeyOf(groupId: string, id: GroupMemberId): string {
  return `group/${groupId}/${id}`
}

export function encodeMemberRow(row: GroupMemberRow): Uint8Array {
  return encodeRow(row)
}

export function groupMemberOf({ id, address, host }: GroupMemberInfo): GroupMember {
  return { id, name: memberOf(address), host }
}

/** Oldest first. @throws CardumenError `state-newer`, and what the engine throws. */
export async function readMemberRows(engine: Engine, groupId: string): Promise<GroupMemberRow[]> {
  const rows = inOrder((await engine.list(memberRowKeyOf(groupId, ''))).entries)
  if (rows instanceof CardumenError) throw rows
  return rows
}

/** Reports the members, oldest first, now and after each revision that changes them. */
export function followMemberRows(
  member: Member,
  groupId: string,
  onMemberRows: (rows: GroupMemberRow[] | CardumenError) => void,
): Promise<Following> {
  let rows = new Map<string, Written>()
  return follow(member, memberRowKeyOf(groupId, ''), {
    onListing: (entries) => void (rows = new Map(entries.map((entry) => [entry.key, entry]))),
    onChange(change, revision) {
      if (change.kind === 'put') rows.set(change.key, { ...change, revision })
      else rows.delete(change.key)
    },
    onRevision: () => onMemberRows(inOrder([...rows.values()])),
  })
}

function inOrder(rows: readonly Written[]): GroupMemberRow[] | CardumenError {
  const sorted = rows.toSorted((one, other) => one.revision - other.revision || (one.key < other.key ? -1 : 1))
  try {
    return sorted.map((row) => decodeRow(row) as GroupMemberRow)
  } catch (error) {
    if (isCardumenError(error)) return error
    throw error
  }
}
