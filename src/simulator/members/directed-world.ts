/**
 * The director's view of the world: waiting in virtual time, acting on members, injecting faults and checking claims.
 *
 * Every wait of the director is an event on the timeline. When the timeline is empty, there is therefore nothing left
 * that the director could be waiting for. Open waits are recorded, so that the report of a stuck run can list them.
 */
import { checkNumber, checkOptionNames } from '../../base/option-checks.ts'
import { CardumenError, literalOf } from '../../base/cardumen-error.ts'
import type { Random } from '../../base/random.ts'
import type { System } from '../../system/system.ts'
import { HistoryRecorder } from '../checkers/history-recorder.ts'
import { checkScript, memberFaultKinds } from '../faults/check-script.ts'
import { type Fault, hostFaultKinds, isOfKind } from '../faults/fault.ts'
import { withHostKinds } from '../faults/host-layout.ts'
import { randomStream } from '../random-streams.ts'
import type { Plan, Violation } from '../scenario.ts'
import { driveClients } from './clients.ts'
import type { MemberLife } from './member-life.ts'
import type { MemberWorld } from './member-world.ts'
import type { Life, SimulationWorld, WorldClient } from './world.ts'

/** The largest number of histories in one run. */
export const historiesMax = 1_000
const labelsMax = 1_000
const pollMs = 1
const calmMsDefault = 120_000
/** Time for the last fault's effects to show before `calm` looks at the members. */
const settleMs = 10

/** What the director has done and is waiting for. It is kept apart, so that a `World` shows only its interface. */
export class DirectorLog {
  readonly histories: HistoryRecorder[] = []
  readonly waits = new Map<object, string>()
  readonly reached = new Set<string>()
  sleeps = 0
  /** The number of operations run on members. */
  operations = 0
  expected = 0

  /** The number of recorded operations and individually checked claims. */
  get checked(): number {
    return this.histories.reduce((sum, history) => sum + Math.floor(history.events.length / 2), this.expected)
  }

  describeWaits(): string {
    if (this.waits.size === 0) return `the simulation ${this.sleeps > 0 ? 'sleeps' : 'waits for a promise of its own'}`
    return [...Map.groupBy(this.waits.values(), (what) => what)]
      .map(([what, { length }]) => `the simulation waits for ${what}${length > 1 ? ` (${length} times)` : ''}`)
      .join('\n')
  }
}

export class DirectedWorld implements SimulationWorld {
  readonly seed: number
  readonly names: readonly string[]
  readonly durationMs: number
  readonly faults: readonly Fault[]
  readonly random: Random
  readonly #world: MemberWorld
  readonly #log: DirectorLog
  readonly #startedMs: number
  readonly #lastFaultMs: number

  constructor(world: MemberWorld, plan: Plan, log: DirectorLog) {
    this.seed = plan.seed
    this.names = world.names
    this.durationMs = plan.durationMs
    this.faults = plan.faults.flatMap((fault) =>
      isOfKind(fault, hostFaultKinds) ? [fault, ...world.options.layout.partsOf(fault)] : [fault],
    )
    this.random = randomStream(plan.seed, 'director')
    this.#world = world
    this.#startedMs = world.timeline.nowMs
    this.#lastFaultMs = Math.max(0, ...plan.faults.map(({ atMs, untilMs }) => untilMs ?? atMs).filter(Number.isFinite))
    this.#log = log
  }

  get nowMs(): number {
    return this.#world.timeline.nowMs - this.#startedMs
  }

  system(name: string): System {
    const system = this.#readyLife(name)?.system
    if (system === undefined) throw this.#isDown(name)
    this.#log.operations++
    return system
  }

  isUp(name: string): boolean {
    return this.#readyLife(name) !== undefined
  }

  on<Result>(name: string, run: (system: System, life: Life) => Promise<Result> | Result): Promise<Result> {
    const life = this.#readyLife(name)
    const system = life?.system
    if (life === undefined || system === undefined) return Promise.reject(this.#isDown(name))
    this.#log.operations++
    return this.#waitFor(
      `an operation on ${name}`,
      life.whileAlive(() => run(system, life.shown)),
    )
  }

  sleep(ms: number): Promise<void> {
    if (!Number.isFinite(ms) || ms < 0)
      return Promise.reject(
        new CardumenError('option-invalid', `Cannot sleep for ${literalOf(ms)} ms: use a finite number, 0 or more.`),
      )
    return new Promise((resolve) => {
      this.#log.sleeps++
      this.#world.timeline.after(ms, () => {
        this.#log.sleeps--
        resolve()
      })
    })
  }

  async until(condition: () => boolean, options: { readonly withinMs: number; readonly what?: string }): Promise<void> {
    checkOptionNames('until', options, ['withinMs', 'what'])
    const { withinMs, what = 'a condition' } = options
    checkNumber('withinMs', withinMs, { kind: 'duration', allowsInfinity: true })
    const endMs = this.nowMs + withinMs
    const wait = {}
    this.#log.waits.set(wait, what)
    try {
      while (!condition()) {
        if (this.nowMs >= endMs)
          throw new CardumenError(
            'timed-out',
            `${what} did not come true within ${withinMs} virtual ms.\n${this.#world.describe()}`,
          )
        await this.sleep(pollMs)
      }
    } finally {
      this.#log.waits.delete(wait)
    }
  }

  async calm(options: { readonly withinMs?: number } = {}): Promise<void> {
    checkOptionNames('calm', options, ['withinMs'])
    const { withinMs = calmMsDefault } = options
    const overMs = this.#lastFaultMs + settleMs
    if (this.nowMs < overMs) await this.sleep(overMs - this.nowMs)
    await this.until(() => this.#world.isWhole, { withinMs, what: 'all members to be ready again' })
  }

  inject(fault: Fault): () => void {
    const { places } = this.#world.options.layout
    // Copied, because the same object injected twice must count as two faults.
    const [checked] = checkScript([{ ...fault }], { names: this.names, places, kinds: withHostKinds(memberFaultKinds) })
    if (checked === undefined) return () => undefined
    const { timeline, faults } = this.#world
    let state: 'waiting' | 'on' | 'lifted' = 'waiting'
    const begin = (): void => {
      if (state === 'lifted') return
      state = 'on'
      faults.begin(checked)
    }
    const lift = (): void => {
      if (state === 'on') faults.end(checked)
      state = 'lifted'
    }
    if (checked.atMs === 0) begin()
    else timeline.after(checked.atMs, begin)
    if (checked.untilMs !== undefined && Number.isFinite(checked.untilMs)) timeline.after(checked.untilMs, lift)
    return lift
  }

  crash(name: string, how: 'process' | 'machine' = 'process'): void {
    this.inject({ kind: 'crash', member: name, how, atMs: 0 })
  }

  async restart(name: string): Promise<System> {
    this.#checkName(name)
    this.#world.lift('crash', name)
    this.#world.restart(name)
    await this.until(() => this.isUp(name), { withinMs: calmMsDefault, what: `${name} to be ready again` })
    return this.system(name)
  }

  pause(name: string): void {
    this.inject({ kind: 'pause', member: name, atMs: 0 })
  }

  resume(name: string): void {
    this.#checkName(name)
    this.#world.lift('pause', name)
  }

  partition(side: readonly string[], otherSide: readonly string[]): () => void {
    return this.inject({ kind: 'partition', shape: 'both-ways', sides: [side, otherSide], atMs: 0 })
  }

  history(): HistoryRecorder {
    if (this.#log.histories.length >= historiesMax)
      throw new CardumenError('too-large', `A run has at most ${historiesMax} histories.`)
    const history = new HistoryRecorder(() => this.nowMs)
    this.#log.histories.push(history)
    return history
  }

  clients(clients: readonly WorldClient[]): Promise<HistoryRecorder> {
    return driveClients(this, clients)
  }

  note(text: string, member?: string): void {
    if (member !== undefined) this.#checkName(member)
    this.#world.trace('note', { text }, member ?? '')
  }

  reached(label: string): void {
    const { reached } = this.#log
    if (reached.size >= labelsMax && !reached.has(label))
      throw new CardumenError('too-large', `A run reaches at most ${labelsMax} different labels.`)
    reached.add(label)
    this.#world.trace('reached', { text: label }, '')
  }

  check(result: { readonly holds: boolean | undefined } & Partial<Violation>): void {
    this.#log.expected++
    if (result.holds === true) return
    const { claim = 'claim', text = 'a checker reported a violation' } = result
    this.#world.violated(result.holds === undefined ? 'undecided' : claim, text)
  }

  expect(holds: boolean, claim: string, text: string): void {
    this.#log.expected++
    if (!holds) this.#world.violated(claim, `${this.nowMs.toFixed(1)} ms: ${text}`)
  }

  async #waitFor<Result>(what: string, promise: Promise<Result>): Promise<Result> {
    const wait = {}
    this.#log.waits.set(wait, what)
    try {
      return await promise
    } finally {
      this.#log.waits.delete(wait)
    }
  }

  #readyLife(name: string): MemberLife | undefined {
    this.#checkName(name)
    const life = this.#world.life(name)
    return life?.state === 'ready' ? life : undefined
  }

  #checkName(name: string): void {
    if (this.names.includes(name)) return
    const hint = `It has ${this.names.join(', ')}.`
    throw new CardumenError('name-unknown', `The world has no member "${name}".`, { hint })
  }

  #isDown(name: string): CardumenError {
    return new CardumenError('member-died', `${name} is down.`)
  }
}
