/**
 * The groups of one member: checks options and rights, joins, sends from outside, and routes frames to its memberships.
 */
import { CardumenError, invalidOption, withLastError } from '../../base/cardumen-error.ts'
import { type Address, incarnationOf } from '../../base/identifiers.ts'
import { checkCount, checkNumber } from '../../base/option-checks.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import type { CloseOptions } from '../../kernel/closing-time.ts'
import { endErrors, refusalAfter } from '../../kernel/member-ending.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { GroupMemberId } from '../../protocols/group/messages.ts'
import { retryCall } from '../../core/store/retry.ts'
import type { Resources, ResourceTarget, ResourceUse } from '../../core/naming/resources/client.ts'
import type { GroupJoinOptions, GroupMember, GroupWaitOptions, JoinedGroup, SendToOneOptions } from './interface.ts'
import { groupMembersMax, Membership } from './group-membership.ts'
import { groupMemberOf, readMemberRows, memberRowKeyOf, type GroupMemberRow } from './rows.ts'
import {
  callFirst,
  checkSendToOne,
  checkWaitOptions,
  encodeSent,
  hostOf,
  sendDirect,
  waitMsDefault,
} from './member-service.ts'
import { decodeMessage } from './group-wire.ts'

const timeLimitMsDefault = 5_000
const timeLimitMsMin = 1_000
const handlerNames = ['onMessage', 'onView', 'onDirect', 'getState', 'setState'] as const
const uses = {
  join: { rights: rights.read | rights.modify, operation: 'join' },
  send: { rights: rights.modify, operation: 'send' },
  members: { rights: rights.read, operation: 'members' },
} as const

export class Groups {
  readonly #member: Member
  readonly #resources: Resources
  readonly #memberships = new Map<GroupMemberId, Membership>()
  #joinCount = 0

  constructor(member: Member, resources: Resources) {
    this.#member = member
    this.#resources = resources
    member.groupFrames.onFrame = (from, bytes) => this.#onFrame(from, bytes)
    member.groupFrames.onRelinked = (peer) => {
      for (const { driver } of this.#memberships.values()) driver.call({ kind: 'relinked', peer })
    }
  }

  async join(target: ResourceTarget, options: GroupJoinOptions<unknown, unknown> = {}): Promise<JoinedGroup> {
    checkJoinOptions(options)
    const { signal, resilience = 0, timeLimitMs = timeLimitMsDefault } = options
    const { address, clock } = this.#member
    const leftMs = this.#countdown(options)
    const resource = await this.#resources.open(target, 'group', uses.join, { signal, timeoutMs: leftMs() })
    const group = { id: resource.id, path: typeof target === 'string' ? target : resource.path }
    let membership: Membership | undefined
    const isWorthAnother = (error: CardumenError): boolean =>
      membership?.mayJoinAgain === true && (error.code === 'put-out' || isTemporary(error))
    return await this.#persist({ signal, timeoutMs: leftMs(), isWorthAnother }, async () => {
      if (this.#hasLeft()) throw refusalAfter(this.#member.endError ?? endErrors.left, group.path)
      const id = `${incarnationOf(address)}.${++this.#joinCount}`
      const info = { id, address, host: hostOf(this.#member), resilience, timeLimitMs }
      membership = new Membership(this.#member, group, info, options, membership)
      this.#memberships.set(id, membership)
      void membership.ended.then(() => this.#memberships.delete(id))
      const entered = membership.enter()
      if (!(await settlesWithin(clock, leftMs(), entered, signal)))
        membership.stop(givenUp(this.#member, group.path, options))
      const failure = await entered
      if (failure !== undefined) throw failure
      return membership
    })
  }

  async members(target: ResourceTarget, options: GroupWaitOptions = {}): Promise<GroupMember[]> {
    checkWaitOptions('members', options)
    return (await this.#memberRowsOf(target, uses.members, options)).map(({ seat }) => groupMemberOf(seat))
  }

  async send(target: ResourceTarget, message: unknown, options: GroupWaitOptions = {}): Promise<void> {
    checkWaitOptions('send', options)
    const bytes = encodeSent(message)
    const leftMs = this.#countdown(options)
    const rows = await this.#memberRowsOf(target, uses.send, options)
    const call = { operation: 'relay', bytes, wanted: 'member' } as const
    await callFirst(this.#member, rows, call, { ...options, timeoutMs: leftMs() })
  }

  async sendToOne(target: ResourceTarget, message: unknown, options: SendToOneOptions = {}): Promise<unknown> {
    checkSendToOne(options)
    const bytes = encodeSent(message)
    const leftMs = this.#countdown(options)
    const rows = await this.#memberRowsOf(target, uses.send, options)
    return await sendDirect(this.#member, rows, bytes, { ...options, timeoutMs: leftMs() })
  }

  /** Expels all members of a group that is being destroyed. */
  async remove(id: string): Promise<void> {
    const { engine } = this.#member
    const { entries } = await engine.list(memberRowKeyOf(id, ''), { entriesMax: 2 * groupMembersMax })
    if (entries.length > 0) await engine.transact({ then: entries.map(({ key }) => ({ kind: 'delete', key })) })
  }

  /** Leaves all groups. Calling it again can shorten the wait. */
  async close(options: CloseOptions | null): Promise<void> {
    const timeoutMs = options?.timeoutMs
    const { endError } = this.#member
    const memberships = [...this.#memberships.values()]
    if (endError !== undefined) for (const each of memberships) each.stop(refusalAfter(endError, 'group'))
    await Promise.all(memberships.map((each) => each.leave(timeoutMs === undefined ? {} : { timeoutMs })))
  }

  #onFrame(from: Address, bytes: Uint8Array): boolean {
    const message = decodeMessage(bytes)
    if (message !== undefined) this.#memberships.get(message.to)?.driver.onMessage(from, message)
    return message !== undefined
  }

  async #memberRowsOf(target: ResourceTarget, use: ResourceUse, options: GroupWaitOptions): Promise<GroupMemberRow[]> {
    const { signal } = options
    const { clock, engine } = this.#member
    const leftMs = this.#countdown(options)
    const { id, path } = await this.#resources.open(target, 'group', use, { signal, timeoutMs: leftMs() })
    return await this.#persist({ signal, timeoutMs: leftMs(), isWorthAnother: isTemporary }, async () => {
      const read = readMemberRows(engine, id)
      if (!(await settlesWithin(clock, leftMs(), read, signal))) throw givenUp(this.#member, path, options)
      return await read
    })
  }

  #persist<Result>(
    asking: GroupWaitOptions & { isWorthAnother(error: CardumenError): boolean },
    attempt: () => Promise<Result>,
  ): Promise<Result> {
    const asker = { clock: this.#member.clock, hasLeft: () => this.#hasLeft() }
    return retryCall(asker, { ...asking, mayRunTwice: true }, attempt)
  }

  #countdown({ timeoutMs = waitMsDefault }: GroupWaitOptions): () => number {
    const { clock } = this.#member
    const deadline = clock.now() + timeoutMs
    return () => Math.max(0, deadline - clock.now())
  }

  #hasLeft(): boolean {
    return this.#member.isClosing || this.#member.endError !== undefined
  }
}

function checkJoinOptions(options: GroupJoinOptions<unknown, unknown>): void {
  checkWaitOptions('join', options, ['resilience', 'timeLimitMs', ...handlerNames])
  const { resilience = 0, timeLimitMs = timeLimitMsDefault } = options
  checkCount('resilience', resilience, 0, groupMembersMax - 1)
  checkNumber('timeLimitMs', timeLimitMs, { kind: 'duration', least: timeLimitMsMin })
  for (const name of handlerNames)
    if (options[name] !== undefined && typeof options[name] !== 'function')
      throw invalidOption(name, options[name], 'a function')
}

function givenUp(
  { engine }: Member,
  path: string,
  { signal, timeoutMs = waitMsDefault }: GroupWaitOptions,
): CardumenError {
  if (signal?.aborted !== true)
    return withLastError(
      new CardumenError('timed-out', `The group ${path} did not answer in ${timeoutMs} ms.`),
      engine.lastError,
    )
  return new CardumenError('cancelled', `The wait for the group ${path} was cancelled.`, { cause: signal.reason })
}
