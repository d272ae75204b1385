/**
 * Carries the state from the oldest member to newcomers, as a stream beside the ordered messages.
 *
 * The state is encoded once, when the program reaches the view that admits them. The group continues meanwhile.
 */
import { concatBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { decode, encodeWithin } from '../../base/codec/codec.ts'
import type { Signal } from '../../base/signal.ts'
import { toUtf8 } from '../../base/text.ts'
import { messageOf } from '../../base/thrown.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import type { GroupMemberId } from '../../protocols/group/messages.ts'
import type { GroupMemberRow } from './rows.ts'
import { GroupMemberService } from './member-service.ts'

export const groupStateBytesMax = 536_870_912
const partBytes = 262_144

type Snapshot = Uint8Array | CardumenError

/** The states that newcomers have yet to fetch; at most one for each member. */
export class Snapshots {
  readonly #clock: Clock
  readonly #byMember = new Map<GroupMemberId, PromiseWithResolvers<Snapshot>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Call this when the view is delivered, which may be long before the program reaches it. */
  expect(newcomers: readonly GroupMemberId[]): void {
    for (const id of newcomers) this.#byMember.set(id, Promise.withResolvers())
  }

  async take(newcomers: readonly GroupMemberId[], getState: (() => unknown) | undefined): Promise<void> {
    const snapshot = getState === undefined ? new Uint8Array(0) : await snapshotOf(getState)
    for (const id of newcomers) this.#byMember.get(id)?.resolve(snapshot)
  }

  keepOnly(rows: readonly GroupMemberRow[]): void {
    for (const [id, { resolve }] of this.#byMember) {
      if (rows.some(({ seat }) => seat.id === id)) continue
      resolve(noState())
      this.#byMember.delete(id)
    }
  }

  async *partsFor(id: GroupMemberId, signal: Signal): AsyncGenerator<Uint8Array> {
    const taken = this.#byMember.get(id)?.promise
    if (taken === undefined || !(await settlesWithin(this.#clock, Infinity, taken, signal))) throw noState()
    const snapshot = await taken
    this.#byMember.delete(id)
    if (snapshot instanceof CardumenError) throw snapshot
    for (let at = 0; at < snapshot.length; at += partBytes) yield snapshot.subarray(at, at + partBytes)
  }
}

/** Undefined if the oldest member has no `getState`. */
export async function fetchState(
  member: Member,
  oldest: GroupMemberRow,
  id: GroupMemberId,
  signal: Signal,
): Promise<{ readonly state: unknown } | undefined> {
  const parts: Uint8Array[] = []
  const options = { signal, timeoutMs: Infinity, priority: 2 } as const
  for await (const part of member.open(GroupMemberService, oldest.capability).state(toUtf8(id), options))
    parts.push(part)
  return parts.length === 0 ? undefined : { state: decode(concatBytes(parts.splice(0))) }
}

async function snapshotOf(getState: () => unknown): Promise<Snapshot> {
  try {
    const bytes = encodeWithin(await getState(), groupStateBytesMax)
    return bytes ?? new CardumenError('too-large', `The state is over the limit of ${groupStateBytesMax} bytes.`)
  } catch (cause) {
    return new CardumenError('handler-failed', `getState of the oldest member failed: ${messageOf(cause)}`, { cause })
  }
}

function noState(): CardumenError {
  return new CardumenError('address-unknown', 'This member has no state for the newcomer.')
}
