/**
 * Owns this member's share of the queues (`../runs/code/duties.ts`). Members may disagree for a moment on who should
 * own a queue, so it also claims each. Nothing here reads or watches until the system has a queue.
 */
import { ignoreCardumenError } from '../../../base/cardumen-error.ts'
import { type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'
import { toUtf8 } from '../../../base/text.ts'
import { follow } from '../../../kernel/follow.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { offerDuty, type Duty } from '../../../store/duty.ts'
import { retryInBackground } from '../../../store/retry.ts'
import { type Channels, EarlierMembers, type Runners, shareOf, stretchOf } from '../runs/client.ts'
import { queuePrefixOf } from '../runs/state/queue-rows.ts'
import type { MergerParts } from './merger.ts'
import { ownQueue } from './owner.ts'
import { ownerKeyOf, pagesOfQueues, queuesFeature, registryPrefix, segmentsAmong, unpackRows } from './rows.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import { chunksOf } from '../../../base/chunks.ts'

/** Jobs hold the id of their queue, so they can reach one that was destroyed. It has an owner until they are gone. */
const strayPollMs = 10_000
/** A search for them pauses after this many reads, so more queues make it longer, and not more costly. */
const strayReadsPerPoll = 4
const unpackingsAtOnce = 16
/** A start may not yet know of a member that has joined this long ago. */
const joinUnknownMs = 2_000

interface OwnQueue {
  readonly stopper: SignalSource
  isWaiting: boolean
  /** The runners of earlier releases for which its segments were last unpacked. */
  unpackedFor?: string
}

export class QueueServer {
  readonly #member: Member
  readonly #runners: Runners
  readonly #merging: Pick<MergerParts, 'drawKey' | 'earlierMembers'>
  readonly #channels: Channels
  readonly #closing = signalSource()
  /** By id, the queues that this member owns or waits for. */
  readonly #own = new Map<string, OwnQueue>()
  #registered = new Set<string>()
  /** The destroyed queues with rows that this member has found. */
  #strays = new Set<string>()
  #isOwn: (duty: string) => boolean = () => false
  #isServing = false
  /** The passes over a queue that are unpacking its segments. */
  readonly #unpackings = new Set<Promise<void>>()

  constructor(member: Member, runners: Runners, channels: Channels, drawKey: () => string) {
    this.#channels = channels
    this.#merging = { drawKey, earlierMembers: new EarlierMembers(member) }
    this.#member = member
    this.#runners = runners
    member.onceInUse(queuesFeature, () => {
      runners.changed.add(() => this.#onRunnersChanged())
      this.#onRunnersChanged()
    })
  }

  async close(): Promise<void> {
    // After a rollback, no other member can finish them.
    if (this.#unpackings.size > 0) await this.#member.awaitWhileClosing(Promise.allSettled(this.#unpackings), Infinity)
    this.#closing.abort()
    for (const id of this.#own.keys()) this.#review(id)
  }

  #onRunnersChanged(): void {
    const [{ address }, all] = [this.#member, this.#runners.all()]
    this.#isOwn = shareOf(address, all)
    for (const id of new Set([...this.#own.keys(), ...this.#registered])) this.#review(id)
    if (all.some(({ blockedAfter }) => blockedAfter !== undefined))
      for (const [id, { stopper, isWaiting }] of this.#own)
        if (isWaiting) this.#evictBlocked(id, stopper.signal).catch(ignoreCardumenError)
    this.#unpackForEarlier(all.flatMap((runner) => (runner.sharesDuties ? [] : runner.address)).join())
    if (this.#isServing || !all.some((runner) => runner.address === address)) return
    this.#isServing = true
    this.#serve().catch(ignoreCardumenError)
  }

  /** A runner of an earlier release may take the queue, or be the last member after a rollback. */
  #unpackForEarlier(runners: string): void {
    const { engine, clock } = this.#member
    for (const [id, own] of runners === '' ? [] : this.#own) {
      if (own.unpackedFor === runners) continue
      const { signal } = own.stopper
      const unpackAll = (): Promise<void> => {
        const pass = retryInBackground(clock, signal, () => unpackQueue(engine, id))
        this.#unpackings.add(pass)
        return pass.finally(() => this.#unpackings.delete(pass))
      }
      own.unpackedFor = runners
      unpackAll()
        .then(() => sleep(clock, joinUnknownMs, signal, { background: true }))
        .then(unpackAll)
        .catch(ignoreCardumenError)
    }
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

  /** Each member searches a stretch of the ids, and owns what it finds. A runner without a channel would look only beside its own queues. */
  async #findStrays(): Promise<Set<string>> {
    const { engine, clock, address } = this.#member
    const found = new Set<string>()
    const ids = [...this.#registered].sort()
    const searchers = this.#runners.all().filter(({ hasChannel }) => hasChannel)
    // There is one gap before each queue, and one after the last.
    const [start, end] = stretchOf(address, searchers, ids.length + 1)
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
    const claim: Duty['claim'] = async (row) => {
      own.isWaiting = true
      await this.#evictBlocked(id, signal)
      const owned = await retryInBackground(member.clock, signal, () => member.ownership.claim(row, signal))
      own.isWaiting = false
      return owned
    }
    return offerDuty(member, { key: ownerKeyOf(id), signal, claim }, (owned) =>
      ownQueue({ ...this.#merging, member, runners: this.#runners, channels: this.#channels, id, owned, signal }),
    )
  }

  /** Ends the claim of an owner whose event loop is blocked. Its later writes fail at the fence. */
  async #evictBlocked(id: string, signal: Signal): Promise<void> {
    const { engine, clock } = this.#member
    const key = ownerKeyOf(id)
    const blocked = this.#runners.all().filter(({ blockedAfter }) => blockedAfter !== undefined)
    for (const { address } of blocked)
      await retryInBackground(clock, signal, () =>
        engine.transact({
          conditions: [{ kind: 'value', key, equals: toUtf8(address) }],
          then: [{ kind: 'delete', key }],
        }),
      )
  }
}

async function unpackQueue(engine: Engine, id: string): Promise<void> {
  for (const state of ['waiting', 'ready'] as const)
    for await (const { entries } of pagesOf(engine, queuePrefixOf(id, state)))
      for (const segments of chunksOf(segmentsAmong(entries), unpackingsAtOnce)) await unpackRows(engine, segments)
}
