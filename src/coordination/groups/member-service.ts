/** The service of a group member, and how callers choose a member. All of it uses ordinary calls. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { decode, encodeWithin } from '../../base/codec/codec.ts'
import { checkOneOf, checkOptionNames, checkWait } from '../../base/option-checks.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import { objectOf, wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { GroupWaitOptions, SendToOneOptions } from './interface.ts'
import type { GroupMemberRow } from './rows.ts'

export const groupMessageBytesMax = 1_048_576
export const waitMsDefault = 30_000
const hostChoices = ['any-host', 'same-host', 'other-host']

export const GroupMemberService = defineService('group', {
  /** Yields the state for the newcomer with this id in parts; none if there is no `getState`. */
  state: { raw: true, stream: true },
  direct: { raw: true },
  /** Sends to all, for a process that is not a member. */
  relay: { raw: true },
  /** The last view that was delivered, for tools. */
  view: { output: objectOf({ number: wholeNumber(), memberCount: wholeNumber() }) },
})

/** @throws CardumenError `cannot-travel`, `too-large`. */
export function encodeSent(message: unknown): Uint8Array {
  const bytes = encodeWithin(message, groupMessageBytesMax)
  if (bytes !== undefined) return bytes
  throw new CardumenError('too-large', `The message is too large; a group takes ${groupMessageBytesMax} bytes.`)
}

export function checkWaitOptions(subject: string, options: GroupWaitOptions, others: readonly string[] = []): void {
  checkOptionNames(subject, options, [...others, 'signal', 'timeoutMs'])
  checkWait(options)
}

export function checkSendToOne(options: SendToOneOptions): void {
  checkWaitOptions('sendToOne', options, ['on'])
  if (options.on !== undefined) checkOneOf('on', options.on, hostChoices)
}

export function hostOf(member: Member): string {
  return member.members().find(({ address }) => address === member.address)?.host ?? ''
}

export async function sendDirect(
  member: Member,
  rows: readonly GroupMemberRow[],
  bytes: Uint8Array,
  { on = 'any-host', ...options }: SendToOneOptions,
): Promise<unknown> {
  const host = hostOf(member)
  const fitting = rows.filter(
    ({ seat, takesDirect }) => takesDirect && (on === 'any-host' || (seat.host === host) === (on === 'same-host')),
  )
  const first = member.random.below(Math.max(1, fitting.length))
  const rotated = [...fitting.slice(first), ...fitting.slice(0, first)]
  const wanted = `member with onDirect${on === 'any-host' ? '' : ` on ${on === 'same-host' ? 'this' : 'another'} host`}`
  return decode(await callFirst(member, rotated, { operation: 'direct', bytes, wanted }, options))
}

/** Tries the members in turn, as long as the call surely did not run. Those that are known to be silent come last. */
export async function callFirst(
  member: Member,
  rows: readonly GroupMemberRow[],
  { operation, bytes, wanted }: { operation: 'direct' | 'relay'; bytes: Uint8Array; wanted: string },
  { signal, timeoutMs = waitMsDefault }: GroupWaitOptions,
): Promise<Uint8Array> {
  const deadline = member.clock.now() + timeoutMs
  const silence = ({ seat }: GroupMemberRow): number => Number(member.isSilent(seat.address))
  let cause: CardumenError | undefined
  for (const { capability } of rows.toSorted((one, other) => silence(one) - silence(other))) {
    const options = { timeoutMs: Math.max(0, deadline - member.clock.now()), ...(signal && { signal }) }
    try {
      return await member.open(GroupMemberService, capability)[operation](bytes, options)
    } catch (error) {
      if (!isCardumenError(error) || error.executed !== 'no' || error.code === 'timed-out') throw error
      if (!isTemporary(error)) throw error
      cause = error
    }
  }
  throw new CardumenError('group-empty', `The group has no ${wanted}${cause ? ' that answers' : ''}.`, { cause })
}
