/**
 * Finds work for this member's free slots. It follows the ready runs of all queues, and lets the queues take turns.
 *
 * Runs without a queue share an implicit queue. Nothing here reads or watches until this member has code for runs.
 */
import { type Revision, revision } from '../../../base/identifiers.ts'
import { signalSource } from '../../../base/signal.ts'
import { beyond } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import { retryWhile } from '../../../store/retry.ts'
import { readyPrefix, type KnownWorkers, type RunTable } from '../runs/client.ts'
import { queuePrefixOf } from '../runs/state/queue-rows.ts'
import { Claimer, type ClaimerParts } from './claimer.ts'
import { parseReadyKey, queuesFeature } from './rows.ts'
import { QueueUpkeep } from './upkeep.ts'

const allQueuesPrefix = 'queue/'
const scanEntries = 256
const retryDelayMs = 200

interface FollowedQueue {
  readonly claimer: Claimer
  readonly upkeep: QueueUpkeep | undefined
}

export class QueueServer {
  readonly #parts: ClaimerParts
  readonly #closing = signalSource()
  /** By id, the queues that have jobs or have had some lately. The implicit queue has no id. */
  readonly #queues = new Map<string | undefined, FollowedQueue>()
  /** The queues that may have ready runs, in the order of their turns. */
  #turns = new Set<Claimer>()
  #isStarted = false
  #isDealDue = false
  #hasNewRoom = false

  constructor(member: Member, workers: KnownWorkers, table: RunTable) {
    this.#parts = { member, workers, table, deal: () => this.#deal(), repeatTurn: (claimer) => this.#putFirst(claimer) }
    table.onRoom = () => this.#onRoom()
    table.onReferred = (queue, indexKey) => {
      this.#start()
      const { claimer } = this.#queueOf(queue)
      claimer.onReferred(indexKey)
      this.#turns.add(claimer)
      this.#dealSoon()
    }
    workers.changed.add(() => this.#onWorkersChanged())
  }

  close(): Promise<void> {
    this.#closing.abort()
    for (const id of this.#queues.keys()) this.#forget(id)
    return Promise.resolve()
  }

  #onWorkersChanged(): void {
    const { member, workers } = this.#parts
    const own = workers.known(member.address)
    if (own !== undefined && own.modules.size + own.bundles.size > 0) this.#start()
    for (const { claimer, upkeep } of this.#queues.values()) {
      claimer.onWorkersChanged()
      upkeep?.onWorkersChanged()
    }
    this.#dealSoon()
  }

  #start(): void {
    if (this.#isStarted) return
    this.#isStarted = true
    const { member } = this.#parts
    const isWanted = (): boolean => !this.#closing.signal.aborted && member.endError === undefined
    const keepFollowing = (prefix: string): void =>
      void retryWhile(member, 'follow the ready runs', retryDelayMs, isWanted, () => this.#follow(prefix))
    keepFollowing(readyPrefix)
    member.onceInUse(queuesFeature, () => keepFollowing(allQueuesPrefix))
  }

  async #follow(prefix: string): Promise<void> {
    const { engine } = this.#parts.member
    const { signal } = this.#closing
    const { rows, from } = await firstRowsOf(engine, prefix)
    if (signal.aborted) return
    // If an earlier watch has failed, changes may have been missed, so its queues are rebuilt.
    for (const id of this.#queues.keys()) if ((id === undefined) === (prefix === readyPrefix)) this.#forget(id)
    for (const row of rows) {
      const { claimer, upkeep } = this.#queueOf(queueIdIn(row.key))
      claimer.onFound(row.key)
      upkeep?.onRow(row)
      this.#turns.add(claimer)
    }
    this.#dealSoon()
    for await (const { revision, changes: all } of engine.watch(prefix, { from, signal })) {
      for (const [id, changes] of Map.groupBy(all, ({ key }) => queueIdIn(key))) {
        const { claimer, upkeep } = this.#queueOf(id)
        upkeep?.onChanges({ revision, changes })
        claimer.onChanges({ revision, changes })
        if (!claimer.isIdle) this.#turns.add(claimer)
      }
      this.#dealSoon()
    }
  }

  #queueOf(id: string | undefined): FollowedQueue {
    const known = this.#queues.get(id)
    if (known !== undefined) return known
    const claimer = new Claimer(this.#parts, id)
    const upkeep = id === undefined ? undefined : new QueueUpkeep(this.#parts, id, claimer, () => this.#forget(id))
    this.#queues.set(id, { claimer, upkeep })
    return { claimer, upkeep }
  }

  #forget(id: string | undefined): void {
    const { claimer, upkeep } = this.#queues.get(id) as FollowedQueue
    upkeep?.close()
    this.#turns.delete(claimer)
    this.#queues.delete(id)
  }

  #putFirst(claimer: Claimer): void {
    if (this.#turns.has(claimer)) this.#turns = new Set([claimer, ...this.#turns])
  }

  /** Defers `#deal`, so that changes that arrive together are handled together. */
  #dealSoon(): void {
    if (this.#isDealDue || this.#turns.size === 0) return
    this.#isDealDue = true
    this.#parts.member.clock.soon(() => {
      this.#isDealDue = false
      this.#deal()
    })
  }

  /** Calls `#deal` in a microtask, so that a claim shares a commit with the outcome that freed its slot. */
  #onRoom(): void {
    if (this.#hasNewRoom || this.#turns.size === 0) return
    this.#hasNewRoom = true
    void Promise.resolve().then(() => {
      this.#hasNewRoom = false
      this.#deal()
    })
  }

  /** Distributes the free slots, one to each queue in turn. */
  #deal(): void {
    if (this.#parts.member.endError !== undefined) return
    const round = new Map(Array.from(this.#turns, (claimer) => [claimer, claimer.turns()]))
    while (round.size > 0)
      for (const [claimer, turns] of round) {
        const hasTakenSlot = turns.next().done !== true
        if (hasTakenSlot || claimer.isIdle) this.#turns.delete(claimer)
        if (hasTakenSlot) this.#turns.add(claimer)
        else round.delete(claimer)
      }
  }
}

function queueIdIn(key: string): string | undefined {
  return key.startsWith(allQueuesPrefix) ? key.split('/', 2)[1] : undefined
}

/** The first row of each lane and each index of waiting jobs, the pauses, and the revision to watch from. */
async function firstRowsOf(engine: Engine, prefix: string): Promise<{ rows: Entry[]; from: Revision }> {
  const rows: Entry[] = []
  let from: Revision | undefined
  let part = ''
  let after = prefix
  for (;;) {
    const page = await engine.list(prefix, { after, entriesMax: scanEntries })
    from ??= revision(page.revision + 1)
    for (const entry of page.entries) {
      const [, id = '', name = '', rest] = entry.key.split('/', 4)
      const isReady = prefix === readyPrefix || name === 'ready'
      const index = rest === undefined ? entry.key : `${queuePrefixOf(id)}${name}/`
      const next = isReady ? parseReadyKey(entry.key).lanePrefix : index
      if (next !== part && (isReady || name === 'waiting' || name === 'paused')) rows.push(entry)
      part = next
    }
    if (!page.more) return { rows, from }
    after = part.endsWith('/') ? beyond(part) : part
  }
}
