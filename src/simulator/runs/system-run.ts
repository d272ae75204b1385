/**
 * The generic part of a scenario of whole members: clients, retries, a history and counts.
 *
 * A scenario extends `SystemRun`, and each run gets a new instance. It belongs to no member, so what services record in
 * it survives every crash and counts what really happened. An error that is not a CardumenError fails the run.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { signalSource } from '../../base/signal.ts'
import type { System } from '../../system/system.ts'
import type { HistoryRecorder } from '../checkers/history-recorder.ts'
import { countIn, type Counts } from '../result-counts.ts'
import { repeatOn } from '../members/clients.ts'
import { memberScenario } from '../members/member-scenario.ts'
import type { Life, ProductScenarioOptions, World } from '../members/world.ts'
import { pick } from '../random-streams.ts'
import type { Scenario } from '../scenario.ts'

export interface Client {
  /** The client's name: `m1.1` is the first one on m1. */
  readonly name: string
  readonly member: string
}

type Pace = { readonly perMember: number; readonly gapMsMax: number }

const retryDelayMs = 100
const nextMemberDelayMs = 300

/**
 * Returns the function that makes a scenario. Tests give it a variant with a planted fault, or a map for the counts.
 * @param classOf - a function, so that the class can follow the description in its file.
 */
export function scenarioFactory<Variant>(
  classOf: () => new (variant: Variant, counts?: Counts) => SystemRun<unknown>,
  options: ProductScenarioOptions,
): (variant?: Variant, counts?: Counts) => Scenario {
  return (variant = 'right' as Variant, counts) => systemScenario(options, () => new (classOf())(variant, counts))
}

export function systemScenario(options: ProductScenarioOptions, begin: () => SystemRun<unknown>): Scenario {
  return {
    ...memberScenario(options, () => Promise.resolve()),
    run: (plan, surroundings) => begin().asScenario(options).run(plan, surroundings),
  }
}

export abstract class SystemRun<Variant = 'right'> {
  /** The fault that a test has planted, to show that the checks find it; `right` for none. */
  protected readonly variant: Variant
  protected readonly runnable: Pick<ProductScenarioOptions, 'modules' | 'programs' | 'tags' | 'roles'> = {}
  /** How long `expectSuccess` may take. */
  protected readonly withinMs: number = 30_000
  readonly #counts: Counts | undefined
  #world: World | undefined
  #history: HistoryRecorder | undefined

  constructor(variant: Variant, counts?: Counts) {
    this.variant = variant
    this.#counts = counts
  }

  /** Runs at the start of every life. The first lives start before there is a `world`. */
  protected program?(system: System, life: Life): Promise<void> | void
  protected abstract direct(): Promise<void>

  asScenario(options: ProductScenarioOptions): Scenario {
    const program = (system: System, life: Life) => this.program?.(system, life)
    return memberScenario({ program, ...options, ...this.runnable }, (world) => {
      this.#world = world
      return this.direct()
    })
  }

  protected get world(): World {
    assert(this.#world !== undefined, 'the work has begun')
    return this.#world
  }

  protected get history(): HistoryRecorder {
    this.#history ??= this.world.history()
    return this.#history
  }

  /** By how much the script can lengthen a wait that follows the wall clock. */
  protected get clockJumpsMs(): number {
    return this.world.faults.reduce((sum, fault) => sum + (fault.kind === 'clock-jump' ? Math.abs(fault.jumpMs) : 0), 0)
  }

  /** Many short interruptions, which leave the writes of these members in doubt. */
  protected async interruptEngine(members: readonly string[], durationMs: number): Promise<void> {
    const { world } = this
    for (const untilMs = world.nowMs + durationMs; world.nowMs < untilMs;) {
      await world.sleep(world.random.next() * 10)
      world.inject({ kind: 'engine-unreachable', member: this.pick(members), atMs: 0, untilMs: 1 })
    }
  }

  /** The current lives of the members that are up. */
  protected systems(): System[] {
    return this.world.names.filter((name) => this.world.isUp(name)).map((name) => this.world.system(name))
  }

  protected count(what: string): void {
    countIn(this.#counts, what)
  }

  protected pick<const Choice>(choices: readonly Choice[]): Choice {
    return pick(this.world.random, choices)
  }

  /**
   * Lets each client perform one operation after another, with pauses of up to `gapMsMax`, until the time for faults is
   * over. A client outlives its member and waits while the member is down.
   */
  protected async runClients({ perMember, gapMsMax }: Pace, act: (client: Client) => Promise<void>): Promise<void> {
    const { world } = this
    const clients = world.names.flatMap((member) =>
      Array.from({ length: perMember }, (_, index) => ({ member, name: `${member}.${index + 1}` })),
    )
    await Promise.all(clients.map((client) => repeatOn(world, client.member, gapMsMax, () => act(client))))
  }

  /** Runs clients that tolerate the errors of faults. Resolves when all is calm and they have finished. */
  protected async workUntilCalm(pace: Pace, act: (client: Client) => Promise<void>): Promise<void> {
    const working = this.runClients(pace, (client) => act(client).catch(tolerate))
    await this.world.calm()
    await working
  }

  /** Repeats an operation until it succeeds, and reports a broken `progress` claim if that takes too long. */
  protected async expectSuccess<Result>(what: string, run: () => Promise<Result>): Promise<Result | undefined> {
    const { world, withinMs } = this
    const startedMs = world.nowMs
    for (;;) {
      try {
        const result = await run()
        const tookMs = world.nowMs - startedMs
        world.expect(tookMs <= withinMs, 'progress', `${what} took ${tookMs} ms after everything was calm`)
        return result
      } catch (error) {
        if (!isCardumenError(error)) throw error
        if (world.nowMs - startedMs > withinMs) {
          world.expect(false, 'progress', `${what} still fails (${error.code}: ${error.message}) after calm`)
          return undefined
        }
        await world.sleep(retryDelayMs)
      }
    }
  }

  /** Repeats an operation on one member after another until it succeeds. The caller sets the limit. */
  protected async insist<Result>(operate: (system: System) => Promise<Result>): Promise<Result> {
    const { world } = this
    for (;;) {
      const name = this.pick(world.names)
      try {
        if (world.isUp(name)) return await world.on(name, operate)
      } catch (error) {
        tolerate(error)
      }
      await world.sleep(nextMemberDelayMs)
    }
  }

  /** Like `expectSuccess`, for an operation that any member could do. It runs on the first. */
  protected expectAnywhere<Result>(
    what: string,
    run: (system: System) => Promise<Result>,
  ): Promise<Result | undefined> {
    return this.expectSuccess(what, () => this.world.on('m1', run))
  }
}

/**
 * Repeats an operation that needs the engine until the engine can be reached. For programs. Returns undefined if the
 * member has left; its next life then starts from the beginning.
 */
export async function persistently<Result>(system: System, run: () => Promise<Result>): Promise<Result | undefined> {
  for (;;) {
    try {
      return await run()
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.code === 'closed' || error.code === 'lease-lost') return undefined
    }
    await system.sleep(retryDelayMs)
  }
}

/** Returns a signal that aborts after a delay, or never without one. Disposing of it cancels the timer. */
export function abortAfter({ clock }: System, delayMs: number | undefined, reason?: string) {
  const source = signalSource()
  const cancel = delayMs === undefined ? undefined : clock.after(delayMs, () => source.abort(reason))
  return { signal: source.signal, [Symbol.dispose]: () => cancel?.() }
}

/** Ignores the errors that faults can cause. */
export function tolerate(error: unknown): void {
  if (!isCardumenError(error)) throw error
}
