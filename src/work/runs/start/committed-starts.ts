/**
 * Makes a call see the starts and messages that were committed before it, even if they have not reached the engine yet.
 *
 * A program can start a run inside its own database transaction. The start is then *staged*: it waits in a table until
 * a process applies it to the engine. A later start, message or cancellation could overtake it. So those calls first
 * apply the staged writes of their *partitions*. A partition is a set of writes that must take effect in order, such as
 * those of one run.
 *
 * A staged start is *held up* (blocked) while it cannot take effect, for example because an earlier run with its key is
 * still cleaning up. So is every write that must follow it. A cancellation of many runs first cancels those that exist,
 * which may free the key, and then waits for the held starts that it applies to.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Transaction } from '../../../platform/engine.ts'
import type { Concern } from '../../../core/store/absorber.ts'
import { request, type RequestOptions, type WriteGuard } from '../../../core/store/engine-request.ts'
import type { HeldWrite } from '../../../core/store/held-rows.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { StagedWrites } from '../../../core/store/staged-writes.ts'
import type { RunFilter } from '../../run-types.ts'
import { runPartitionOf } from '../state/rows.ts'

const pollMs = 100

/** What an operation such as `cancel` can see of a held start, to decide whether it applies to that start. */
export interface HeldStart {
  readonly key: string
  /** Tells the starts of one key apart. */
  readonly startId: string | undefined
  readonly functionName: string
  readonly tags: readonly string[] | undefined
  readonly queue: string | undefined
  /** The function's defaults are not known yet, so the run may still get any tag or queue. */
  readonly lacksDefaults: boolean
}

/** Selects the starts that an operation applies to: by the keys of their runs, or by a predicate. */
type Meant = readonly string[] | ((start: HeldStart) => boolean)

/** Thrown if the system's very first staged write has appeared since the call began. */
class StagedMeanwhile extends Error {}

export class CommittedStarts {
  readonly #member: Participant
  readonly #staged: () => Promise<StagedWrites>

  constructor(member: Participant, staged: () => Promise<StagedWrites>) {
    this.#member = member
    this.#staged = staged
  }

  /** Applies the staged writes that `meant` selects. Resolves to the starts among them that are still held up. */
  async apply({ signal, timeoutMs }: RequestOptions = {}, meant: Meant = () => true): Promise<readonly HeldStart[]> {
    if (this.#member.engine.staging === undefined) return []
    const asked = { subject: 'apply committed starts', signal, timeoutMs }
    return startsAmong(await request(this.#member, asked, () => this.#catchUp(concernOf(meant))))
  }

  /** Resolves when these starts have taken effect, or were refused. */
  async untilApplied(starts: readonly HeldStart[], { signal, timeoutMs }: RequestOptions): Promise<void> {
    const asked = { subject: 'wait for committed starts', signal, timeoutMs, executedIfGivenUp: 'unknown' } as const
    const ids = new Set(starts.map(({ key, startId }) => startId ?? key))
    const concern = concernOf(starts.map(({ key }) => key))
    await request(this.#member, asked, async (guard) => {
      for (;;) {
        const held = startsAmong(await this.#catchUp(concern)).find(({ key, startId }) => ids.has(startId ?? key))
        if (held === undefined) return
        guard.obstacle = `All other runs are cancelled, but the start of ${JSON.stringify(held.key)} has yet to take effect. ${cleanupText}: repeat the call later.`
        await sleep(this.#member.clock, pollMs, guard.signal)
      }
    })
  }

  /** Applies the staged writes of the partitions. Resolves to one of them in which a write is held up, if there is any. */
  async heldPartition(partitions: readonly string[]): Promise<string | undefined> {
    const held = await this.#catchUp({ partitions, mayPassBulk: true })
    return partitions.find((partition) => held.some((write) => write.partitions.includes(partition)))
  }

  /**
   * Resolves when the run has no staged write left. Call it after a read has missed the run. Unlike `untilClear`, it
   * also waits for a bulk of staged writes, since the missing start is likely to be in it.
   * @param guard - undefined for a read that several callers share. The default timeout then limits the wait.
   */
  async untilFound(key: string, guard: WriteGuard | undefined): Promise<void> {
    const partitions = [runPartitionOf(key)]
    if ((await this.#catchUp({ partitions })).length === 0) return
    const wait = (own: WriteGuard): Promise<void> => this.untilClear(partitions, own)
    await (guard ? wait(guard) : request(this.#member, { subject: `read run ${JSON.stringify(key)}` }, wait))
  }

  /**
   * Resolves when the partitions have no staged write left.
   * @param mayPass - asked while a write is held up. True ends the wait.
   */
  async untilClear(partitions: readonly string[], guard: WriteGuard, mayPass?: () => Promise<boolean>): Promise<void> {
    for (;;) {
      const [held] = await this.#catchUp({ partitions, mayPassBulk: true })
      if (held === undefined || (await mayPass?.()) === true) break
      guard.obstacle = `The call follows a staged write that has yet to take effect. ${cleanupText}; "cardumen work staged --waiting" lists such writes.`
      await sleep(this.#member.clock, pollMs, guard.signal)
    }
    guard.obstacle = undefined
  }

  /**
   * Calls `catchUp` and then `write`. A system that has never staged a write has nothing to catch up on. There,
   * `catchUp` is skipped, and each commit of `write` has the condition that nothing has been staged yet.
   */
  async follow<Answer>(guard: WriteGuard, catchUp: () => Promise<void>, write: () => Promise<Answer>): Promise<Answer> {
    const { engine } = this.#member
    const { staging } = engine
    if (staging === undefined) return await write()
    if (!(staging.isInUse ?? (await staging.checkUse()))) {
      guard.writer = {
        async transact(transaction) {
          const result = await engine.transact(ifNeverStaged(transaction))
          if (!result.succeeded && (await staging.checkUse())) throw new StagedMeanwhile()
          return result
        },
      }
      try {
        return await write()
      } catch (error) {
        const isOutdated = isCardumenError(error, 'run-exists')
          ? await staging.checkUse()
          : error instanceof StagedMeanwhile
        if (!isOutdated) throw error
      } finally {
        guard.writer = engine
      }
    }
    await catchUp()
    return await write()
  }

  async #catchUp(concern: Concern): Promise<readonly HeldWrite[]> {
    if ((await this.#member.engine.staging?.checkUse()) !== true) return []
    return await (await this.#staged()).catchUp(concern)
  }
}

const cleanupText = 'An earlier run with its key, or with that of a start before it, may be cleaning up'

export function ifNeverStaged(transaction: Transaction): Transaction {
  return { ...transaction, runs: transaction.runs?.map((write) => ({ ...write, ifNeverStaged: true })) }
}

function concernOf(meant: Meant): Concern {
  if (typeof meant !== 'function') return { partitions: meant.map(runPartitionOf) }
  return { matches: (facts) => facts !== undefined && meant(facts as HeldStart) }
}

/** Leaves out the messages: only a staged start has `facts`. */
function startsAmong(writes: readonly HeldWrite[]): HeldStart[] {
  return writes.flatMap(({ facts }) => (facts === undefined ? [] : [facts as HeldStart]))
}

export function mayMatch(start: HeldStart, { prefix = '', functionName, tag }: RunFilter): boolean {
  if (!start.key.startsWith(prefix) || (functionName ?? start.functionName) !== start.functionName) return false
  return tag === undefined || start.lacksDefaults || start.tags?.includes(tag) === true
}

export function mayJoinQueue({ queue, lacksDefaults }: HeldStart, id: string): boolean {
  return queue === undefined ? lacksDefaults : queue === id
}
