/**
 * The scenario `lease-lock`: a lock under a lease protects a store with fencing tokens, under pauses, cuts, leases that
 * end early, and clock jumps.
 *
 * Two clients may believe at the same time that they hold the lock; the store must still be correct. The accepted
 * writes are read from the engine at the end, so a write whose outcome its client never learned is counted correctly.
 * Each token must also be newer than all that were acquired before its acquisition began.
 *
 * The lock is a row under a lease, which can be written only if it is absent. The row's revision is the fencing token.
 * A client that does not know whether its write succeeded checks whose row it is. Because a lease can end while its
 * holder is alive (after a pause or a cut), the store keeps the newest token it has seen and rejects older ones in the
 * same transaction that writes.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import type { Condition, Engine, Lease } from '../../platform/engine.ts'
import type { System } from '../../system/system.ts'
import { checkExclusion, type Tenure } from '../../simulator/checkers/check-exclusion.ts'
import { type CertainVerdict, held, violated } from '../../simulator/checkers/verdict.ts'
import { scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const ttlMs = 600
const writesMax = 4
const betweenWritesMsMax = 400

/** Faults planted in the lock and the store; `right` has none. */
export type LockVariant = 'right' | 'unfenced' | 'reads-then-writes' | 'own-token'

interface Held {
  readonly token: number
  readonly lease: Lease
}

const lockKey = 'lock'
const fenceKey = 'fence'
const logPrefix = 'log/'
const retryDelayMs = 50
/** How long a faulty store waits between its check and its write, so that few seeds are enough to find the fault. */
const thinksMs = 500

export const leaseLockScenario = scenarioFactory(() => LockRun, {
  name: 'lease-lock',
  about: 'a lock under a lease: the store accepts no stale token, whatever its holders believe',
  members: 4,
  durationMs: 10_000,
})

interface Acquisition {
  readonly holder: string
  readonly token: number
  readonly invokedMs: number
  readonly acquiredMs: number
}

type Outcome = 'accepted' | 'refused' | 'unknown'

class LockRun extends SystemRun<LockVariant> {
  readonly #acquisitions: Acquisition[] = []
  readonly #outcomes = new Map<string, Outcome>()
  #attempts = 0

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 1, gapMsMax: 200 }, ({ member }) =>
      world.on(member, async (system) => void (await this.#useOnce(system))),
    )
    for (const member of world.names)
      await this.expectSuccess(`the lock on ${member}`, () =>
        world.on(member, async (system) => {
          while (!(await this.#useOnce(system))) await system.sleep(50)
        }),
      )
    await this.#check()
    await this.#expectMembers()
  }

  /**
   * Checks that every member that is still running is also a member for all others. A life whose lease has ended must
   * end.
   */
  async #expectMembers(): Promise<void> {
    const { world } = this
    const systems = world.names.map((name) => world.system(name))
    const isAgreed = (): boolean =>
      systems.every(({ internals: { member } }) =>
        systems.every((other) => member.members().some(({ address }) => address === other.internals.member.address)),
      )
    const agreed = world.until(isAgreed, { withinMs: this.withinMs, what: 'agreement on who is a member' })
    await agreed.catch(tolerate)
    world.expect(isAgreed(), 'membership', 'a member is still running that others no longer list')
  }

  /** Uses the lock once; returns whether it was acquired. */
  async #useOnce(system: System): Promise<boolean> {
    const attempt = `${system.name}, attempt ${++this.#attempts}`
    const invokedMs = this.world.nowMs
    const lock = await acquire(system.internals.member, ttlMs, attempt, this.variant)
    if (lock === undefined) return false
    const { token, lease } = lock
    this.#acquisitions.push({ holder: attempt, token, invokedMs, acquiredMs: this.world.nowMs })
    this.count('acquired')
    for (let count = system.random.below(writesMax + 1); count > 0; count--) {
      await this.#write(system, token, `${attempt}, write ${count}`)
      await system.sleep(system.random.next() * betweenWritesMsMax)
    }
    await giveBack(lease, system.clock)
    return true
  }

  async #write(system: System, token: number, write: string): Promise<void> {
    try {
      const isAccepted = await writeFenced(system.internals.member, token, write, this.variant)
      this.#outcomes.set(write, isAccepted ? 'accepted' : 'refused')
      this.count(isAccepted ? 'accepted' : 'refused')
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.executed === 'unknown') this.#outcomes.set(write, 'unknown')
      else this.#outcomes.set(write, 'refused')
    }
  }

  async #check(): Promise<void> {
    const { world } = this
    const entries = await this.expectAnywhere(
      'the listing of what was written',
      async (system) => (await system.internals.member.engine.list(logPrefix)).entries,
    )
    const written = [...(entries ?? [])].sort((left, right) => left.revision - right.revision)
    // The engine's revisions serve as times and as tokens.
    const tenures = this.#acquisitions.map(({ holder, token }): Tenure => ({ holder, token, fromMs: token }))
    const writes = written.map(({ value, revision }) => ({
      token: Number(fromUtf8Lenient(value)),
      atMs: revision,
      isAccepted: true,
    }))
    world.check(checkExclusion({ tenures, writes }))
    world.check(checkTokensGrow(this.#acquisitions))
    const present = new Set(written.map(({ key }) => key.slice(logPrefix.length)))
    for (const [write, outcome] of this.#outcomes) {
      const isRight = outcome === 'unknown' || present.has(write) === (outcome === 'accepted')
      world.expect(isRight, 'truthful', `${write} was ${outcome}, but is ${present.has(write) ? 'present' : 'missing'}`)
    }
  }
}

/** Checks that an acquisition which began after another had finished has a newer token. */
function checkTokensGrow(acquisitions: readonly Acquisition[]): CertainVerdict {
  const byEnd = acquisitions.toSorted((left, right) => left.acquiredMs - right.acquiredMs)
  let ended = 0
  let newest: Acquisition | undefined
  for (const each of acquisitions.toSorted((left, right) => left.invokedMs - right.invokedMs)) {
    for (let next = byEnd[ended]; next !== undefined && next.acquiredMs < each.invokedMs; next = byEnd[++ended])
      if (newest === undefined || next.token > newest.token) newest = next
    if (newest !== undefined && each.token <= newest.token)
      return violated(
        'exclusion',
        `${each.holder} got token ${each.token}, after ${newest.holder} had ${newest.token}.`,
      )
  }
  return held
}

/**
 * Acquires the lock; returns undefined if another client has it. The lease is then given back, as it is after an error.
 */
async function acquire(
  { engine, clock }: Member,
  ttlMs: number,
  attempt: string,
  variant: LockVariant,
): Promise<Held | undefined> {
  const lease = await engine.grantLease({ ttlMs })
  try {
    const token = await enter(engine, lease, attempt)
    if (token !== undefined)
      return { token: variant === 'own-token' ? token + (attempt.length % 2) * 100_000 : token, lease }
    await giveBack(lease, clock)
    return undefined
  } catch (error) {
    await giveBack(lease, clock)
    throw error
  }
}

/**
 * Revokes the lease, repeating the attempt until it succeeds, because a lease is renewed as long as its holder lives.
 * `isLive` cannot be used to stop early: it is false while the engine is down but may become true again.
 */
async function giveBack(lease: Lease, clock: Clock): Promise<void> {
  for (;;) {
    try {
      return await lease.revoke()
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.code === 'closed') return
    }
    await sleep(clock, retryDelayMs, undefined)
  }
}

async function enter(engine: Engine, lease: Lease, attempt: string): Promise<number | undefined> {
  const put = { kind: 'put' as const, key: lockKey, value: toUtf8(attempt), lease: lease.id }
  try {
    const { succeeded, revision } = await engine.transact({
      conditions: [{ kind: 'absent', key: lockKey }],
      then: [put],
    })
    return succeeded ? revision : undefined
  } catch (error) {
    if (!isCardumenError(error) || error.executed !== 'unknown') throw error
    const entry = await engine.get(lockKey)
    return entry !== undefined && fromUtf8Lenient(entry.value) === attempt ? entry.revision : undefined
  }
}

/**
 * Writes to the store; returns false without writing if the store has seen a newer token. Tries again if another write
 * came in between.
 */
async function writeFenced(
  { engine, clock }: Member,
  token: number,
  write: string,
  variant: LockVariant,
): Promise<boolean> {
  const log = { kind: 'put' as const, key: logPrefix + write, value: toUtf8(String(token)) }
  const fence = { kind: 'put' as const, key: fenceKey, value: toUtf8(String(token)) }
  for (;;) {
    const entry = await engine.get(fenceKey)
    const newest = entry === undefined ? 0 : Number(fromUtf8Lenient(entry.value))
    if (token < newest && variant !== 'unfenced') return false
    if (variant === 'reads-then-writes') await sleep(clock, thinksMs, undefined)
    const unchanged: Condition =
      entry === undefined
        ? { kind: 'absent', key: fenceKey }
        : { kind: 'revision', key: fenceKey, equals: entry.revision }
    const conditions = variant === 'right' || variant === 'own-token' ? [unchanged] : []
    const { succeeded } = await engine.transact({ conditions, then: [fence, log] })
    if (succeeded) return true
  }
}
