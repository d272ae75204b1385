/**
 * Owns this member's share of the queues (`../runs/code/duties.ts`). Members may disagree for a moment on who should
 * own a queue, so it also claims each. Nothing here reads or watches until the system has a queue.
 */
import { reportAs } from '../../../base/background-errors.ts'
import type { Address } from '../../../base/identifiers.ts'
import { type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'
import { fromUtf8, toUtf8 } from '../../../base/text.ts'
import { follow } from '../../../kernel/follow.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Entry } from '../../../platform/engine.ts'
import { offerDuty, type Duty } from '../../../store/duty.ts'
import { retryInBackground } from '../../../store/retry.ts'
import { type Channels, type KnownRunner, type Runners, shareOf, stretchOf } from '../runs/client.ts'
import { ownQueue } from './owner.ts'
import { ownerKeyOf, pagesOfQueues, queuesFeature, registryPrefix } from './rows.ts'

/** Jobs hold the id of their queue, so they can reach one that was destroyed. It has an owner until they are gone. */
const strayPollMs = 10_000
/** A search for them pauses after this many reads, so more queues make it longer, and not more costly. */
const strayReadsPerPoll = 4

interface OwnQueue {
  readonly stopper: SignalSource
  isWaiting: boolean
}

export class QueueServer {
  readonly #member: Member
  readonly #runners: Runners
  readonly #drawKey: () => string
  readonly #channels: Channels
  readonly #closing = signalSource()
  /** By id, the queues that this member owns or waits for. */
  readonly #own = new Map<string, OwnQueue>()
  #registered = new Set<string>()
  /** The destroyed queues with rows that this member has found. */
  #strays = new Set<string>()
  #isOwn: (duty: string) => boolean = () => false
  #isServing = false

  constructor(member: Member, runners: Runners, channels: Channels, drawKey: () => string) {
    this.#channels = channels
    this.#drawKey = drawKey
    this.#member = member
    this.#runners = runners
    member.onceInUse(queuesFeature, () => {
      runners.changed.add(() => this.#onRunnersChanged())
      this.#onRunnersChanged()
    })
  }

  async close(): Promise<void> {
    this.#closing.abort()
    for (const id of this.#own.keys()) this.#review(id)
  }

  #onRunnersChanged(): void {
    const [{ address }, all] = [this.#member, this.#runners.all()]
    this.#isOwn = shareOf(address, all)
    for (const id of new Set([...this.#own.keys(), ...this.#registered])) this.#review(id)
    if (all.some(mustNotOwn))
      for (const [id, { stopper, isWaiting }] of this.#own)
        if (isWaiting) this.#evictUnfit(id, stopper.signal).catch(reportAs(this.#member, 'take a queue from its owner'))
    if (this.#isServing || !all.some((runner) => runner.address === address)) return
    this.#isServing = true
    this.#serve().catch(reportAs(this.#member, 'serve queues'))
  }

  #review(id: string): void {
    const isOwn = !this.#closing.signal.aborted && (this.#registered.has(id) ? this.#isOwn(id) : this.#strays.has(id))
    if (isOwn === this.#own.has(id)) return
    if (isOwn) return void this.#offer(id)
    this.#own.get(id)?.stopper.abort()
    this.#own.delete(id)
  }

  async #serve(): Promise<void> {
    const { clock } = this.#member
    const { signal } = this.#closing
    const following = await retryInBackground(clock, signal, () =>
      follow(this.#member, registryPrefix, {
        onListing: (entries) => {
          this.#registered = new Set(entries.map(({ key }) => key.slice(registryPrefix.length)))
          this.#onRunnersChanged()
        },
        onChange: ({ kind, key }) => {
          const id = key.slice(registryPrefix.length)
          this.#registered[kind === 'put' ? 'add' : 'delete'](id)
          this.#review(id)
        },
      }),
    )
    try {
      for (;;) {
        await sleep(clock, strayPollMs, signal, { background: true })
        const found = await retryInBackground(clock, signal, () => this.#findStrays())
        const former = this.#strays
        this.#strays = found
        for (const id of former) this.#review(id)
      }
    } finally {
      await following.close()
    }
  }

  /** Each member searches a stretch of the ids, and owns what it finds. */
  async #findStrays(): Promise<Set<string>> {
    const { engine, clock, address } = this.#member
    const found = new Set<string>()
    const ids = [...this.#registered].sort()
    // There is one gap before each queue, and one after the last.
    const [start, end] = stretchOf(address, this.#runners.all(), ids.length + 1)
    if (start === end) return found
    let reads = 0
    for await (const { byId } of pagesOfQueues(engine, {
      after: ids[start - 1],
      last: ids[end - 1],
      count: end - start,
    })) {
      for (const id of byId.keys()) {
        if (this.#registered.has(id)) continue
        found.add(id)
        this.#strays.add(id)
        this.#review(id)
      }
      if (++reads % strayReadsPerPoll === 0) await sleep(clock, strayPollMs, this.#closing.signal, { background: true })
    }
    return found
  }

  #offer(id: string): Promise<void> {
    const member = this.#member
    const own = { stopper: signalSource(), isWaiting: true }
    const { signal } = own.stopper
    this.#own.set(id, own)
    // An outdated runner competes for the claim, and may win it after the eviction.
    const mayReplace = ({ value }: Entry): boolean =>
      this.#runners.known(fromUtf8(value) as Address)?.isOutdated === true
    const claim: Duty['claim'] = async (row) => {
      own.isWaiting = true
      await this.#evictUnfit(id, signal)
      const owned = await retryInBackground(member.clock, signal, () =>
        member.ownership.claim({ ...row, mayReplace }, signal),
      )
      own.isWaiting = false
      return owned
    }
    return offerDuty(member, { task: 'hand out the jobs of a queue', key: ownerKeyOf(id), signal, claim }, (owned) =>
      ownQueue({ drawKey: this.#drawKey, member, runners: this.#runners, channels: this.#channels, id, owned, signal }),
    )
  }

  /** Ends the claim of an owner that is outdated, or whose event loop is blocked. Its later writes fail at the fence. */
  async #evictUnfit(id: string, signal: Signal): Promise<void> {
    const { engine, clock } = this.#member
    const key = ownerKeyOf(id)
    for (const { address } of this.#runners.all().filter(mustNotOwn))
      await retryInBackground(clock, signal, () =>
        engine.transact({
          conditions: [{ kind: 'value', key, equals: toUtf8(address) }],
          then: [{ kind: 'delete', key }],
        }),
      )
  }
}

function mustNotOwn({ blockedAfter, isOutdated }: KnownRunner): boolean {
  return blockedAfter !== undefined || isOutdated
}
