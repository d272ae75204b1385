/**
 * Conducts a live run: starts the members, makes the calls of their clients, crashes one on request, and ends the run.
 *
 * It is also the failure detector, which is never wrong because it reports only a member whose end it has waited for.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import { type Address, address, incarnation, memberId, memberOf } from '../../base/identifiers.ts'
import { checkNumber, checkOneOf } from '../../base/option-checks.ts'
import { asError } from '../../base/thrown.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { afterAnyDelay } from '../../platform/clock.ts'
import type { System } from '../../system/system.ts'
import { memberNames } from '../../simulator/scenario.ts'
import { checkSeed } from '../../simulator/search/seed-plans.ts'
import type { Notice } from '../protocol/hosted-machine.ts'
import type { DueCall } from '../protocol/referee.ts'
import type { Variant } from '../protocol/variant.ts'
import { Conductor, type Given, Participant, type Reported, type MemberSetup } from './live-contracts.ts'
import { LiveReferee } from './live-referee.ts'
import type { LiveOptions, JudgedRun } from './live-run.ts'
import { Outbox } from './ordered-sender.ts'

export interface ConductOptions extends LiveOptions {
  readonly members: number
  /** Starts a member that calls `takePart`. Disposing of the result ends it abruptly. */
  launch(setup: MemberSetup, onEnded: (error: Error) => void): Promise<AsyncDisposable>
}

interface Entered {
  readonly capability: Capability
  readonly records: number
  readonly outbox: Outbox<Given>
}

const rounds = 3
/** Caps an algorithm's duration, which is meant for virtual time: a person waits for a live run. */
const workMsMax = 2_000
const quietMsDefault = 15_000
const startMsMax = 120_000
const pollMs = 25
/** A poll that is this late shows that the process was paused. */
const pauseMsMin = 2_000

/** @throws CardumenError `option-invalid`, `cancelled`, `process-failed`, `disk-failed`. */
export async function conduct(system: System, variant: Variant, options: ConductOptions): Promise<JudgedRun> {
  const { members, kill, seed = 1, quietMs = quietMsDefault } = options
  const names = memberNames(members)
  if (kill !== undefined) checkOneOf('kill', kill, names)
  checkNumber('quietMs', quietMs, { kind: 'duration', allowsInfinity: true })
  checkSeed(seed)
  await using run = new ConductedRun(system, variant, { ...options, seed, quietMs, names })
  return await run.play()
}

interface RunOptions extends ConductOptions {
  readonly seed: number
  readonly quietMs: number
  readonly names: readonly string[]
}

class ConductedRun implements AsyncDisposable {
  readonly #system: System
  readonly #algorithm: Variant['algorithm']
  readonly #options: RunOptions
  readonly #workMs: number
  readonly #referee: LiveReferee
  readonly #owned = new AsyncDisposableStack()
  readonly #launched = new Map<Address, Promise<AsyncDisposable | void>>()
  /** The lives whose reports count. */
  readonly #running = new Map<Address, Entered>()
  readonly #probed = new Set<Address>()
  /** The life that is to be killed, until it has crashed. */
  #victim: Address | undefined
  #resumedMs = Number.NEGATIVE_INFINITY
  #startedMs = 0
  #lastDueMs = 0
  #failure: Error | undefined

  constructor(system: System, variant: Variant, options: RunOptions) {
    const { names: members, seed, kill, onEvent } = options
    this.#system = system
    this.#algorithm = variant.algorithm
    this.#options = options
    this.#workMs = Math.min(variant.algorithm.durationMs, workMsMax)
    this.#victim = kill === undefined ? undefined : lifeOf(kill, 1)
    this.#referee = new LiveReferee(variant, {
      way: 'live',
      members,
      seed,
      rounds,
      durationMs: this.#workMs,
      onEvent,
      nowMs: () => this.#nowMs,
      onDue: (call) => this.#schedule(call),
    })
  }

  async play(): Promise<JudgedRun> {
    const { names, kill, quietMs } = this.#options
    const served = await this.#system.serve(Conductor, {
      enter: ({ life, capability, records }) => this.#onEntered(life as Address, capability, records),
      report: ({ life, batch }) => this.#onReport(life as Address, batch),
    })
    this.#owned.defer(() => served.close({ timeoutMs: 0 }))
    const lives = names.map((name) => lifeOf(name, 1))
    await this.#launch(lives, served.capability)
    this.#startedMs = this.#system.clock.now()
    this.#referee.begin(lives)
    for (const life of lives) this.#start(life)
    if (kill !== undefined) await this.#kill(kill, served.capability)
    const calmAtMs = Math.max(this.#workMs, this.#nowMs + this.#workMs / 2)
    const isOverdue = (): boolean =>
      this.#hasWaited(quietMs, Math.max(calmAtMs, this.#lastDueMs, this.#referee.progressAtMs))
    const seemsOver = (): boolean => this.#nowMs >= calmAtMs && (this.#referee.isSettled() || isOverdue())
    if (await this.#until(seemsOver)) await this.#probe()
    await this.#until(() => {
      const isOver = seemsOver()
      // No later report may change the picture that the claims have accepted.
      if (isOver) this.#running.clear()
      return isOver
    })
    return this.#referee.end()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _ = this.#owned
    this.#running.clear()
    await Promise.all([...this.#launched.keys()].map((life) => this.#end(life)))
  }

  get #nowMs(): number {
    return this.#system.clock.now() - this.#startedMs
  }

  /** A wait begins again after a pause, in which the members may not have run either. */
  #hasWaited(waitMs: number, sinceMs: number): boolean {
    return this.#nowMs > Math.max(sinceMs, this.#resumedMs - this.#startedMs) + waitMs
  }

  /** Returns false if a claim broke first. */
  async #until(isSo: () => boolean): Promise<boolean> {
    const { signal } = this.#options
    for (;;) {
      if (signal?.aborted === true)
        throw new CardumenError('cancelled', 'The live run was cancelled.', { cause: signal.reason })
      if (this.#system.internals.member.endError !== undefined)
        throw new CardumenError('closed', 'The system of the live run has been closed.')
      if (this.#referee.violation !== undefined) return false
      if (this.#failure !== undefined) throw this.#failure
      if (isSo()) return true
      const beforeMs = this.#nowMs
      await this.#system.sleep(pollMs)
      if (this.#nowMs - beforeMs > pauseMsMin) this.#resumedMs = this.#system.clock.now()
    }
  }

  /** Waits until no life is missing. */
  async #untilAll(what: string, missingLives: () => readonly Address[]): Promise<void> {
    const sinceMs = this.#nowMs
    await this.#until(() => {
      const missing = missingLives().map(memberOf)
      if (missing.length === 0 || !this.#hasWaited(startMsMax, sinceMs)) return missing.length === 0
      throw new CardumenError('process-failed', `${missing.join(', ')} did not ${what} within ${startMsMax} ms.`)
    })
  }

  /** A member that loops is as silent as one that has finished, so each must answer before the run can end. */
  async #probe(): Promise<void> {
    for (const { outbox } of this.#running.values()) outbox.add({ kind: 'probe' })
    await this.#untilAll('answer', () => [...this.#running.keys()].filter((life) => !this.#probed.has(life)))
  }

  #fail(error: unknown): void {
    this.#failure ??= asError(error)
  }

  /** Resolves when the new lives and all others have links to each other. */
  async #launch(lives: readonly Address[], conductor: Capability): Promise<void> {
    const { names: members, seed } = this.#options
    for (const life of lives) {
      const onEnded = (error: unknown): void => {
        if (this.#launched.has(life)) this.#fail(error)
      }
      this.#launched.set(life, this.#options.launch({ life, members, seed, conductor }, onEnded).catch(onEnded))
    }
    await this.#untilAll('start', () => lives.filter((life) => !this.#running.has(life)))
    const all = Object.fromEntries(Array.from(this.#running, ([life, { capability }]) => [life, capability]))
    let haveMet = false
    Promise.all(Object.values(all).map((capability) => this.#system.open(Participant, capability).meet(all))).then(
      () => {
        haveMet = true
      },
      (error: unknown) => this.#fail(error),
    )
    await this.#until(() => haveMet)
  }

  #start(life: Address): void {
    this.#running.get(life)?.outbox.add({ kind: 'start', originMs: this.#system.clock.wallMs() - this.#nowMs })
  }

  async #end(life: Address): Promise<void> {
    const launched = this.#launched.get(life)
    this.#launched.delete(life)
    await (await launched)?.[Symbol.asyncDispose]()
  }

  async #kill(member: string, conductor: Capability): Promise<void> {
    const first = lifeOf(member, 1)
    const second = lifeOf(member, 2)
    if (!(await this.#until(() => this.#victim === undefined || this.#nowMs >= this.#workMs / 2))) return
    this.#cutOffVictim()
    await this.#end(first)
    this.#detect('peer down', first)
    if (!this.#algorithm.restarts) return
    await this.#launch([second], conductor)
    const entered = this.#running.get(second)
    if (entered === undefined) return
    this.#start(second)
    this.#detect('peer up', second)
    this.#referee.observe({ kind: 'restarted', member, atMs: this.#nowMs, records: entered.records })
    const sinceMs = this.#nowMs
    await this.#until(() => this.#referee.sees(member) || this.#hasWaited(startMsMax, sinceMs))
  }

  /** This is the moment of the crash: the victim's later steps have no effect, although its process still runs. */
  #cutOffVictim(): void {
    const life = this.#victim
    if (life === undefined || this.#referee.violation !== undefined) return
    this.#victim = undefined
    this.#running.delete(life)
    this.#referee.observe({ kind: 'crashed', member: memberOf(life), atMs: this.#nowMs })
  }

  #detect(kind: 'peer down' | 'peer up', peer: Address): void {
    if (!this.#algorithm.detector) return
    const call: Notice = { kind, peer }
    for (const [life, { outbox }] of this.#running) if (life !== peer) outbox.add({ kind: 'call', call })
  }

  #schedule({ member, call, afterMs }: DueCall): void {
    const entered = [...this.#running].find(([life]) => memberOf(life) === member)?.[1]
    this.#lastDueMs = Math.max(this.#lastDueMs, this.#nowMs + afterMs)
    const make = (): void => this.#attempt(() => entered?.outbox.add({ kind: 'call', call }))
    this.#owned.defer(afterAnyDelay(this.#system.clock, afterMs, make))
  }

  #onEntered(life: Address, capability: Capability, records: number): void {
    const asker = { clock: this.#system.clock, hasLeft: () => !this.#running.has(life) }
    const outbox = new Outbox<Given>(asker, this.#system.open(Participant, capability).give)
    this.#running.set(life, { capability, records, outbox })
  }

  #onReport(life: Address, batch: readonly Uint8Array[]): boolean {
    if (!this.#running.has(life)) return false
    const member = memberOf(life)
    this.#attempt(() => {
      for (const item of batch.map(decode) as Reported[]) {
        if (item.kind === 'disk-failed') throw new CardumenError(item.kind, `${member} cannot write: ${item.text}`)
        if (item.kind === 'probe') this.#probed.add(life)
        else this.#referee.onReported(member, item)
      }
      if (life === this.#victim && this.#referee.hasOutcome(member)) this.#cutOffVictim()
    })
    return this.#running.has(life)
  }

  #attempt(act: () => void): void {
    try {
      act()
    } catch (error) {
      this.#fail(error)
    }
  }
}

function lifeOf(member: string, number: number): Address {
  return address(memberId(member), incarnation(number))
}
