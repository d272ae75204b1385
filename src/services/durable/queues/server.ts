/**
 * Gives every queue an owner: the runner that dispatches durable runs. Members may disagree for a moment on which one
 * that is, so it also claims each queue. Nothing here reads or watches until the system has a queue.
 */
import { ignoreCardumenError } from '../../../base/cardumen-error.ts'
import { linkedSignal, type Signal, type SignalSource, signalSource } from '../../../base/signal.ts'
import { follow } from '../../../kernel/follow.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { offerDuty, type Duty } from '../../../store/duty.ts'
import { retryInBackground } from '../../../store/retry.ts'
import { dispatcherAmong, type Runners } from '../runs/client.ts'
import { queuePrefixOf } from '../runs/queue-rows.ts'
import { ownQueue } from './owner.ts'
import { idsWithRows, ownerKeyOf, queuesFeature, registryPrefix, repairJobRows } from './rows.ts'

/** Jobs hold the id of their queue, so they can reach one that was destroyed. It has an owner until they are gone. */
const strayPollMs = 10_000
const runningCheckedMax = 64

export class QueueServer {
  readonly #member: Member
  readonly #runners: Runners
  #serving: SignalSource | undefined
  #isClosed = false

  constructor(member: Member, runners: Runners) {
    this.#member = member
    this.#runners = runners
    member.onceInUse(queuesFeature, () => {
      runners.changed.add(() => this.#review())
      this.#review()
    })
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.#review()
    return Promise.resolve()
  }

  #review(): void {
    if (this.#isClosed || dispatcherAmong(this.#runners.all()) !== this.#member.address) {
      this.#serving?.abort()
      this.#serving = undefined
    } else if (this.#serving === undefined) {
      this.#serving = signalSource()
      this.#ownAll(this.#serving.signal).catch(ignoreCardumenError)
    }
  }

  async #ownAll(signal: Signal): Promise<void> {
    const { engine, clock } = this.#member
    const queues = new Map<string, SignalSource>()
    const add = (key: string): void => {
      if (queues.has(key) || signal.aborted) return
      const stopper = signalSource()
      queues.set(key, stopper)
      void this.#own(key.slice(registryPrefix.length), stopper.signal)
    }
    const remove = (key: string): void => {
      queues.get(key)?.abort()
      queues.delete(key)
    }
    let registered = new Set<string>()
    const ownOnly = (keys: ReadonlySet<string>): void => {
      for (const key of queues.keys()) if (!keys.has(key)) remove(key)
      for (const key of keys) add(key)
    }
    signal.addEventListener('abort', () => ownOnly(new Set()))
    const following = await retryInBackground(clock, signal, () =>
      follow(this.#member, registryPrefix, {
        onListing: (entries) => ownOnly((registered = new Set(entries.map(({ key }) => key)))),
        onChange: ({ kind, key }) => {
          registered[kind === 'put' ? 'add' : 'delete'](key)
          return kind === 'put' ? add(key) : remove(key)
        },
      }),
    )
    try {
      for (;;) {
        await sleep(clock, strayPollMs, signal, { background: true })
        const ids = await retryInBackground(clock, signal, () => idsWithRows(engine))
        ownOnly(new Set([...registered, ...ids.map((id) => registryPrefix + id)]))
        for (const id of ids) await freeLostSlots(engine, id).catch(ignoreCardumenError)
      }
    } finally {
      await following.close()
    }
  }

  #own(id: string, signal: Signal): Promise<void> {
    const member = this.#member
    const claim: Duty['claim'] = (row) =>
      retryInBackground(member.clock, signal, () => member.ownership.claim(row, signal))
    return offerDuty(member, { key: ownerKeyOf(id), signal, claim }, async (owned) => {
      using term = linkedSignal(signal)
      await ownQueue({ member, runners: this.#runners, id, owned, signal: term.signal })
    })
  }
}

/** A running job that has gone, or cannot be read, never gives up its slot. Only a queue with few slots is held up by that. */
async function freeLostSlots(engine: Engine, id: string): Promise<void> {
  const { entries } = await engine.list(queuePrefixOf(id, 'running'), { entriesMax: runningCheckedMax })
  const jobKeys = entries.map(({ key }) => key)
  await repairJobRows(engine, jobKeys)
}
