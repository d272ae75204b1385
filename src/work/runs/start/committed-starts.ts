/**
 * Lets a call follow the starts and messages that programs have committed before it, and that are still staged.
 *
 * A start is *held up* while it cannot take effect, as when an earlier run with its key cleans up, or while it must follow
 * such a start. A cancellation first acts on all other runs, which may be what frees that key, and then waits for the held
 * starts that it means.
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

/** What a control knows of a start that is held up. */
export interface HeldStart {
  readonly key: string
  /** Tells the starts of one key apart. */
  readonly startId: string | undefined
  readonly functionName: string
  readonly tags: readonly string[] | undefined
  readonly queue: string | undefined
  /** The function's defaults are not known yet. They may bring any tag or queue. */
  readonly lacksDefaults: boolean
}

/** The keys of runs, or a test. */
type Meant = readonly string[] | ((start: HeldStart) => boolean)

/** The first row of the system has been staged since the call began. */
class StagedMeanwhile extends Error {}

export class CommittedStarts {
  readonly #member: Participant
  readonly #staged: () => Promise<StagedWrites>

  constructor(member: Participant, staged: () => Promise<StagedWrites>) {
    this.#member = member
    this.#staged = staged
  }

  /** Applies the staged writes. Resolves to the starts that are meant and held up. */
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
   * Resolves when the run has no staged write left. A run that is missing is likely to be in a bulk, if there is one.
   * @param guard - undefined for a read that several callers share. That waits for a held write for the default time.
   */
  async untilFound(key: string, guard: WriteGuard | undefined): Promise<void> {
    const partitions = [runPartitionOf(key)]
    if ((await this.#catchUp({ partitions })).length === 0) return
    const wait = (own: WriteGuard): Promise<void> => this.untilClear(partitions, own)
    await (guard ? wait(guard) : request(this.#member, { subject: `read run ${JSON.stringify(key)}` }, wait))
  }

  /** @param mayPass - asked while a write is held up. True ends the wait. */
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
   * Calls `write` after `catchUp`. While the system has never staged a row, it leaves that out, and lets the commits of the
   * guard check that this is still so.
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

/** Only starts have facts. */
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
