/**
 * One membership of a group. It owns the member's row, machine and service, and connects them to the program's
 * handlers.
 *
 * The row is the only proof of membership. Other members expel this one by deleting the row, which the watch reports.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError, restated, withLastError } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import { checkDuration, checkOptionNames } from '../../base/option-checks.ts'
import { signalSource } from '../../base/signal.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { fromUtf8 } from '../../base/text.ts'
import { messageOf } from '../../base/thrown.ts'
import { closeTimeoutMsDefault } from '../../kernel/closing-time.ts'
import type { Following } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Handlers } from '../../kernel/service.ts'
import type { Served } from '../../kernel/serving.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { sizeOf } from '../../protocols/group/entry-log.ts'
import type { Outcome, GroupMemberInfo, GroupMemberId, ViewEntry } from '../../protocols/group/messages.ts'
import { GroupDriver } from './driver.ts'
import { type Delivered, Inbox, inboxBytesMax } from './inbox.ts'
import type {
  GroupJoinOptions,
  GroupMember,
  GroupView,
  GroupWaitOptions,
  JoinedGroup,
  SendToOneOptions,
} from './interface.ts'
import { encodeMemberRow, followMemberRows, groupMemberOf, memberRowKeyOf, type GroupMemberRow } from './rows.ts'
import { checkSendToOne, checkWaitOptions, encodeSent, GroupMemberService, sendDirect } from './member-service.ts'
import { fetchState, Snapshots } from './state-transfer.ts'

export const groupMembersMax = 64
const outboxBytesMax = 16_777_216
/** How long `ended` waits for the engine to delete the row. The deletion is repeated afterwards. */
const removalMsMax = 1_000

interface Sending {
  readonly sizeBytes: number
  resolve(): void
  reject(error: CardumenError): void
}

export class Membership implements JoinedGroup {
  readonly self: GroupMember
  readonly ended: Promise<CardumenError | undefined>
  /** @internal */
  readonly driver: GroupDriver
  readonly #member: Member
  readonly #group: { readonly id: string; readonly path: string }
  readonly #info: GroupMemberInfo
  readonly #handlers: GroupJoinOptions<unknown, unknown>
  readonly #inbox: Inbox
  readonly #snapshots: Snapshots
  /** Resolves when the first view has been handled, or to the reason why it never will be. */
  readonly #entered = Promise.withResolvers<CardumenError | undefined>()
  readonly #stopped = Promise.withResolvers<CardumenError | undefined>()
  readonly #stopper = signalSource()
  /** The sends in progress, keyed by this member's count of sent messages. */
  readonly #sending = new Map<number, Sending>()
  readonly #expelling = new Set<GroupMemberId>()
  #opening: Promise<void> | undefined
  #served: Served | undefined
  #following: Following | undefined
  #rows: readonly GroupMemberRow[] = []
  #view: GroupView = { number: 0, members: [], joined: [], left: [] }
  #sent = 0
  #sendingBytes = 0
  #isFounder = false
  #hasBegun = false
  #wasAdmitted: boolean
  /** Set once this member takes no more messages to send. */
  #refusal: CardumenError | undefined

  constructor(
    member: Member,
    group: { readonly id: string; readonly path: string },
    info: GroupMemberInfo,
    handlers: GroupJoinOptions<unknown, unknown>,
    earlierAttempt: Membership | undefined,
  ) {
    this.#wasAdmitted = earlierAttempt !== undefined && earlierAttempt.#wasAdmitted
    this.#member = member
    this.#group = group
    this.#info = info
    this.#handlers = handlers
    this.self = groupMemberOf(info)
    this.#snapshots = new Snapshots(member.clock)
    this.#inbox = new Inbox(
      (delivered) => this.#handle(delivered),
      (cause) => this.stop(handlerFailed(`A handler of the group ${group.path} threw, so this member left`, cause)),
    )
    this.driver = new GroupDriver(member, info.id, {
      onOutcome: (outcome) => this.#onOutcome(outcome),
      onBroken: () => this.stop(this.#putOut('an internal invariant did not hold')),
    })
    this.ended = this.#stopped.promise.then(async (reason) => {
      await settlesWithin(member.clock, removalMsMax, this.#release())
      return reason
    })
  }

  get view(): GroupView {
    return this.#view
  }

  /** @internal False once a handler of the program has run, and also if the group's state has been lost. */
  get mayJoinAgain(): boolean {
    return !this.#hasBegun && !this.#isStateLost
  }

  /** The group had a state during this call of `join`, and no member that has it is left. */
  get #isStateLost(): boolean {
    return this.#isFounder && this.#wasAdmitted && this.#handlers.setState !== undefined
  }

  /**
   * @internal Writes the member's row. Resolves to undefined when the member has joined, else to the reason why it has
   * not.
   */
  enter(): Promise<CardumenError | undefined> {
    this.#opening = this.#open().catch((error: unknown) => this.#stopFor(error))
    return this.#entered.promise
  }

  send(message: unknown, options?: GroupWaitOptions): Promise<void> {
    try {
      if (options === undefined) return this.#submit(encodeSent(message))
      checkWaitOptions('send', options)
      return this.#submitWithin(encodeSent(message), options)
    } catch (error) {
      return Promise.reject(error as Error)
    }
  }

  async sendToOne(message: unknown, options: SendToOneOptions = {}): Promise<unknown> {
    checkSendToOne(options)
    if (this.#refusal !== undefined) throw restated(this.#refusal, { executed: 'no' })
    return await sendDirect(this.#member, this.#rows, encodeSent(message), options)
  }

  async leave(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    checkOptionNames('leave', options, ['timeoutMs'])
    const { timeoutMs = closeTimeoutMsDefault } = options
    checkDuration('timeoutMs', timeoutMs)
    this.#refusal ??= this.#hasLeft()
    this.#inbox.close()
    if (this.#hasBegun) {
      this.driver.call({ kind: 'leave' })
      await settlesWithin(this.#member.clock, timeoutMs, this.#stopped.promise)
    }
    this.stop(undefined)
    await this.ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave()
  }

  /** @internal Ends the membership at once. The first reason counts. */
  stop(reason: CardumenError | undefined): void {
    if (this.#stopper.signal.aborted) return
    const refusal = reason ?? this.#hasLeft()
    this.#refusal = refusal
    this.#stopper.abort()
    this.driver.close()
    this.#inbox.close()
    this.#snapshots.keepOnly([])
    const inDoubt = restated(refusal, { executed: 'unknown' })
    for (const sending of this.#sending.values()) sending.reject(inDoubt)
    this.#sending.clear()
    this.#entered.resolve(refusal)
    this.#stopped.resolve(reason)
  }

  get #key(): string {
    return memberRowKeyOf(this.#group.id, this.#info.id)
  }

  /** The row is put only once, because an expelled member must never return. */
  async #open(): Promise<void> {
    const member = this.#member
    this.#served = await member.serve(GroupMemberService, this.#serviceHandlers(), { speaksForItself: true })
    if (this.#stopper.signal.aborted) return
    const takesDirect = this.#handlers.onDirect !== undefined
    const value = encodeMemberRow({ seat: this.#info, capability: this.#served.capability, takesDirect })
    await member.engine.put(this.#key, value, { lease: member.ownership.leaseId })
    this.#following = await followMemberRows(member, this.#group.id, (rows) => this.#onMemberRows(rows))
  }

  async #release(): Promise<void> {
    await this.#opening
    const key = this.#key
    const removed = this.#member.ownership.remove({ kind: 'present', key }, [key])
    await Promise.allSettled([removed, this.#following?.close(), this.#served?.close()])
  }

  #onMemberRows(rows: readonly GroupMemberRow[] | CardumenError): void {
    if (rows instanceof CardumenError) return this.stop(rows)
    if (rows.findIndex(({ seat }) => seat.id === this.#info.id) >= groupMembersMax)
      return this.stop(
        new CardumenError('capacity-reached', `The group ${this.#group.path} already has ${groupMembersMax} members.`),
      )
    this.#rows = rows
    this.#snapshots.keepOnly(rows)
    this.driver.call({ kind: 'seats', seats: rows.map(({ seat }) => seat) })
  }

  #onOutcome(outcome: Outcome): void {
    switch (outcome.kind) {
      case 'founded':
        this.#isFounder = true
        return
      case 'deliver':
        return this.#onDelivered(outcome)
      case 'too-slow':
        void this.#expel(outcome.seat)
        return
      case 'ended':
        this.#wasAdmitted ||= outcome.how === 'orphaned'
        if (outcome.how === 'left') return this.stop(undefined)
        return this.stop(
          this.#putOut(
            outcome.how === 'orphaned'
              ? 'the oldest member went before it had sent the state'
              : `it did not keep up for ${this.#info.timeLimitMs} ms, or lost its lease, or the group was destroyed`,
          ),
        )
    }
  }

  #onDelivered(delivered: Delivered): void {
    const { entry } = delivered
    if (entry.kind === 'view' && this.#isOldestIn(entry)) this.#snapshots.expect(entry.newcomers)
    if (entry.kind === 'message' && entry.sender === this.#info.id) this.#onSent(entry.count)
    if (!this.#inbox.add(delivered))
      this.stop(this.#putOut(`more than ${inboxBytesMax} bytes of messages waited for its handlers`))
  }

  #onSent(count: number): void {
    const sending = this.#sending.get(count)
    this.#sending.delete(count)
    this.#sendingBytes -= sending?.sizeBytes ?? 0
    // On the sequencer a send may complete without I/O, so a loop of sends would starve the event loop.
    if (this.driver.state.sequencer === undefined) sending?.resolve()
    else this.#member.clock.soon(() => sending?.resolve())
  }

  async #expel(id: GroupMemberId): Promise<void> {
    if (this.#expelling.has(id)) return
    this.#expelling.add(id)
    const then = [{ kind: 'delete', key: memberRowKeyOf(this.#group.id, id) }] as const
    // The machine asks again if the engine fails, unless the member has answered meanwhile.
    await this.#member.engine
      .transact({ conditions: [{ kind: 'present', key: this.#key }], then })
      .catch(reportAs(this.#member, 'put a member out of its group', engineOutage))
    this.#expelling.delete(id)
  }

  #handle({ number, entry }: Delivered): unknown {
    if (entry.kind === 'view') return this.#handleView(number, entry)
    const from = this.#view.members.find(({ id }) => id === entry.sender) as GroupMember
    // Byte arrays in the message would otherwise share their memory with the log.
    return this.#handlers.onMessage?.(decode(entry.bytes.slice()), { number, from })
  }

  async #handleView(number: number, entry: ViewEntry): Promise<void> {
    if (this.#isStateLost) return this.stop(stateLost(this.#group.path))
    if (!this.#hasBegun && !this.#isFounder) await this.#loadState()
    if (this.#refusal !== undefined) return
    this.#hasBegun = true
    if (this.#isOldestIn(entry) && entry.newcomers.length > 0)
      await this.#snapshots.take(entry.newcomers, this.#handlers.getState)
    if (this.#refusal !== undefined) return
    const before = this.#view.members
    const members = entry.seats.map(groupMemberOf)
    this.#view = { number, members, joined: without(members, before), left: without(before, members) }
    await this.#handlers.onView?.(this.#view)
    this.#entered.resolve(undefined)
    // Let `join` resolve before the first message is handled, so that the handlers can use its result.
    if (before.length === 0) await new Promise<void>((resolve) => this.#member.clock.soon(resolve))
  }

  async #loadState(): Promise<void> {
    this.#wasAdmitted = true
    const oldest = this.#rows[0] as GroupMemberRow
    const fetched = await fetchState(this.#member, oldest, this.#info.id, this.#stopper.signal).catch(
      (error: unknown) => this.#stopFor(error),
    )
    if (this.#refusal !== undefined) return
    this.#hasBegun = true
    this.driver.call({ kind: 'loaded' })
    if (fetched !== undefined) await this.#handlers.setState?.(fetched.state)
  }

  #submit(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#refusal !== undefined) throw restated(this.#refusal, { executed: 'no' })
      const sizeBytes = sizeOf(bytes)
      if (this.#sendingBytes + sizeBytes > outboxBytesMax)
        throw new CardumenError('capacity-reached', `Messages of ${outboxBytesMax} bytes already wait to be sent.`, {
          hint: 'Await earlier sends first.',
        })
      this.#sendingBytes += sizeBytes
      this.#sending.set(++this.#sent, { sizeBytes, resolve, reject })
      this.driver.call({ kind: 'send', bytes })
    })
  }

  async #submitWithin(bytes: Uint8Array, { signal, timeoutMs = Infinity }: GroupWaitOptions): Promise<void> {
    const sent = signal?.aborted === true ? undefined : this.#submit(bytes)
    if (sent !== undefined && (await settlesWithin(this.#member.clock, timeoutMs, sent, signal))) return await sent
    const executed = sent === undefined ? 'no' : 'unknown'
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', 'The wait for the send was cancelled.', { executed, cause: signal.reason })
    const late = new CardumenError('timed-out', `The message was not ordered within ${timeoutMs} ms.`, { executed })
    throw withLastError(late, this.#member.engine.lastError)
  }

  #serviceHandlers(): Handlers<typeof GroupMemberService.operations> {
    return {
      state: (id, { signal }) => this.#snapshots.partsFor(fromUtf8(id) ?? '', signal),
      direct: (bytes, { caller }) => this.#onDirect(bytes, caller),
      relay: async (bytes) => {
        await this.#whenServing()
        await this.#submit(bytes.slice())
        return new Uint8Array(0)
      },
      view: () => ({ number: this.#view.number, memberCount: this.#view.members.length }),
    }
  }

  async #onDirect(bytes: Uint8Array, caller: Address): Promise<Uint8Array> {
    await this.#whenServing()
    try {
      return encode(await this.#handlers.onDirect?.(decode(bytes), { name: memberOf(caller) }))
    } catch (cause) {
      throw restated(handlerFailed(`onDirect of ${this.self.name} failed`, cause), { executed: 'yes' })
    }
  }

  async #whenServing(): Promise<void> {
    await this.#entered.promise
    if (this.#refusal !== undefined) throw new CardumenError('address-unknown', `${this.self.name} has left the group.`)
  }

  #isOldestIn({ seats }: ViewEntry): boolean {
    return seats[0]?.id === this.#info.id
  }

  #stopFor(error: unknown): undefined {
    if (!isCardumenError(error)) throw error
    this.stop(restated(error, { executed: 'no' }))
  }

  #putOut(why: string): CardumenError {
    return new CardumenError('put-out', `This member was put out of the group ${this.#group.path}: ${why}.`, {
      hint: 'Join again; that brings the current state.',
    })
  }

  #hasLeft(): CardumenError {
    return new CardumenError('closed', `This member has left the group ${this.#group.path}.`)
  }
}

function stateLost(path: string): CardumenError {
  return new CardumenError('put-out', `The last member of the group ${path} went before it had sent the state.`, {
    hint: 'The state is lost. Join again to start the group with the state that this process has.',
  })
}

function handlerFailed(what: string, cause: unknown): CardumenError {
  return new CardumenError('handler-failed', `${what}: ${messageOf(cause)}`, { cause })
}

function without(members: readonly GroupMember[], others: readonly GroupMember[]): GroupMember[] {
  return members.filter(({ id }) => !others.some((other) => other.id === id))
}
