/**
 * Collects the records of all members' calls. It has no timer: members are asked when a page asks, at most once a round
 * however many pages there are, and they stop recording by themselves when the questions end.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { commandOf, isCommand } from '../../kernel/member-role.ts'
import type { MemberEntry } from '../../kernel/membership.ts'
import type { Client } from '../../kernel/service.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import {
  type CallRecord,
  MemberService,
  memberServiceName,
  recordingMs,
  recordsPerSecondMax,
} from '../../core/members/status/interface.ts'
import type { System } from '../../system/system.ts'
import { callsMax, CallWindow, notableCallsMax, type Partner, type SeenCall } from './call-window.ts'

const roundMsMin = 250
const firstRoundMs = 30
/** A round is longer in a large system, so that the console makes at most 200 calls a second. */
const roundMsPerMember = 5
const roundMsMax = recordingMs / 2
/** The answers of slower members are shown the next time. */
const answerWaitMs = 100
/** How long a record waits for its partner from a member that does not answer. */
const holdMsMax = 1_500
/** All members together record about this many a second, but each at least `recordsPerSecondMin`. */
const allRecordsPerSecond = 1_000
const recordsPerSecondMin = 10
/** A member that thins this much is so busy that it records only `recordsPerSecondWhenBusy`. */
const busyOneIn = 32
const recordsPerSecondWhenBusy = 25
const endsMax = 100
/** As the caller and the server name it. */
const capabilityCheck = /^standard\.info$|\.std\.info$/

export interface MemberEnd {
  readonly member: string
  readonly atMs: number
  /** `gone`: it died or left. A member announces only to its callers that it leaves. */
  readonly how: 'left' | 'died' | 'gone'
}

export interface CallNews {
  /** The `after` of the next question. */
  readonly next: number
  /** Those that are new or have changed. */
  readonly calls: readonly SeenCall[]
  /** How many of the latest calls the window holds, and how many of the latest failed or slow ones. */
  readonly kept: { readonly calls: number; readonly notable: number }
  readonly ends: readonly MemberEnd[]
  /** Members that record now. */
  readonly watched: number
  /** The strongest thinning of any member. */
  readonly oneIn: number
}

interface Watched {
  readonly entry: MemberEntry
  readonly client: Client<typeof MemberService.operations>
  next: number
  isAsked: boolean
  /** When the last question that it answered was asked. */
  heardMs: number
  oneIn: number
  offsetMs: number | undefined
}

export class CallWatch {
  readonly #system: System
  readonly #signal: AbortSignal
  readonly #originMs: number
  readonly #window = new CallWindow()
  readonly #watched = new Map<string, Watched>()
  readonly #ends: MemberEnd[] = []
  #consoles: ReadonlySet<string> = new Set()
  #round = { atMs: -Infinity, done: Promise.resolve() }

  constructor(system: System, signal: AbortSignal) {
    const {
      clock,
      internals: { member },
    } = system
    this.#system = system
    this.#signal = signal
    this.#originMs = clock.wallMs() - clock.now()
    const stops = [
      member.leftGracefully.add((address) => this.#onEnd(address, true)),
      member.left.add(({ address }) => this.#onEnd(address, false)),
    ]
    signal.addEventListener('abort', () => stops.forEach((stop) => stop()))
  }

  async news(after: number): Promise<CallNews> {
    const roundMs = Math.min(Math.max(roundMsMin, this.#watched.size * roundMsPerMember), roundMsMax)
    const atMs = this.#nowMs()
    const sinceMs = atMs - this.#round.atMs
    if (sinceMs >= roundMs) this.#round = { atMs, done: sinceMs > recordingMs ? this.#begin() : this.#askAll() }
    await this.#round.done
    const all = [...this.#watched.values()]
    const recording = all.filter(({ heardMs }) => atMs - heardMs < recordingMs)
    const next = this.#window.changes
    return {
      next,
      // A page that has outlived another console is ahead of this one.
      calls: this.#window.changedAfter(after > next ? 0 : after),
      kept: { calls: callsMax, notable: notableCallsMax },
      ends: this.#ends,
      watched: recording.length,
      oneIn: Math.max(1, ...recording.map(({ oneIn }) => oneIn)),
    }
  }

  #nowMs(): number {
    return this.#originMs + this.#system.clock.now()
  }

  /** The first question only starts the recordings. A second one gives the page of a busy system something to draw. */
  async #begin(): Promise<void> {
    await this.#askAll()
    await sleep(this.#system.clock, firstRoundMs, undefined)
    await this.#askAll()
  }

  /** Commands are not asked: most end within a round, and their servers report their calls. */
  async #askAll(): Promise<void> {
    const entries = this.#system.members()
    this.#consoles = new Set(entries.filter((entry) => commandOf(entry) === 'console').map(({ address }) => address))
    const members = entries.filter((entry) => !isCommand(entry))
    const share = Math.floor(allRecordsPerSecond / members.length)
    const perSecond = Math.min(Math.max(recordsPerSecondMin, share), recordsPerSecondMax)
    const answers = members.map((entry) => this.#ask(this.#watched.get(entry.address) ?? this.#watch(entry), perSecond))
    await settlesWithin(this.#system.clock, answerWaitMs, Promise.all(answers))
    this.#window.release((member, sinceMs) => this.#partnerAt(member, sinceMs))
  }

  #watch(entry: MemberEntry): Watched {
    const client = this.#system.open(MemberService, memberServiceName(entry.id))
    const watched: Watched = {
      entry,
      client,
      next: 0,
      isAsked: false,
      heardMs: -Infinity,
      oneIn: 1,
      offsetMs: undefined,
    }
    this.#watched.set(entry.address, watched)
    return watched
  }

  async #ask(watched: Watched, share: number): Promise<void> {
    if (watched.isAsked) return
    watched.isAsked = true
    const perSecond = watched.oneIn >= busyOneIn ? Math.min(share, recordsPerSecondWhenBusy) : share
    try {
      const askedMs = this.#nowMs()
      const answer = await watched.client.calls({ after: watched.next, perSecond }, { timeoutMs: recordingMs })
      // The name may already lead to the member's next life.
      if (answer.member !== watched.entry.address || this.#signal.aborted) return
      const nowMs = this.#nowMs()
      // The member read its clock between question and answer (Cristian, 1989). Each round can narrow that down.
      const [least, most] = [askedMs - answer.nowMs, nowMs - answer.nowMs]
      const offsetMs = Math.min(Math.max(watched.offsetMs ?? (least + most) / 2, least), most)
      if (watched.next > 0 && nowMs - watched.heardMs > recordingMs) this.#window.cutOff(answer.member)
      Object.assign(watched, { next: answer.next, heardMs: askedMs, oneIn: answer.oneIn, offsetMs })
      for (const record of answer.records)
        if (!this.#isOwn(answer.member, record)) this.#window.add(answer.member, record, offsetMs, nowMs)
    } catch (error) {
      // The member is asked again in the next round: it is starting, stopped or gone.
      if (!isCardumenError(error)) throw error
    } finally {
      watched.isAsked = false
    }
  }

  /** In a program's process, the console's calls are those of the program; only the check of its capability is known. */
  #isOwn(member: string, { side, peer = '', operation }: CallRecord): boolean {
    const caller = side === 'caller' ? member : peer
    return (
      this.#consoles.has(caller) ||
      (caller === this.#system.internals.member.address && capabilityCheck.test(operation))
    )
  }

  #partnerAt(member: string, sinceMs: number): Partner {
    const watched = this.#watched.get(member)
    if (watched === undefined) return 'unavailable'
    if (watched.heardMs <= sinceMs && this.#nowMs() - sinceMs < holdMsMax) return 'awaited'
    return watched.oneIn > 1 ? 'thinned' : 'unavailable'
  }

  #onEnd(member: string, hasLeft: boolean): void {
    const watched = this.#watched.get(member)
    if (watched === undefined) return
    this.#watched.delete(member)
    this.#window.cutOff(member)
    const how = hasLeft ? 'left' : Number.isFinite(watched.heardMs) ? 'died' : 'gone'
    if (this.#ends.push({ member, atMs: this.#nowMs(), how }) > endsMax) this.#ends.shift()
  }
}
