/**
 * `Barrier`: blocks a fixed number of parties until all of them have arrived.
 *
 *     words:  phase (20 bits) | broken | arrived (10 bits) || parties || why it broke || who broke it
 *
 * The last party to arrive runs the action, if there is one, starts the next phase and releases the others. Each is
 * told in its own wait row, so a slow thread still passes after the next phase has begun. No party can pass without all
 * the others, so one that gives up, times out or dies breaks the barrier for all, including later arrivals, until
 * `reset`. A thread counts as a party from its first wait on.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount } from '../../base/option-checks.ts'
import { partiesMax } from '../memory/arena.ts'
import { self } from '../memory/parties.ts'
import { serve } from '../sending/remote.ts'
import { pack, type Packed, type Unpack } from '../sending/shareable.ts'
import {
  arrivedMask,
  breaking,
  breakPhase,
  brokenBit,
  openPhase,
  phaseOf,
  resetPhases,
  whyBroken,
  word,
} from './barrier-phase.ts'
import { block, blockAsync, type Waiting } from './block.ts'
import { holdingSlot } from './holdings.ts'
import { existing, type NamedOptions, newHandle, Primitive, type PrimitiveState, Site } from './site.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from './wait-options.ts'
import { stateOfWait, wait, waitRow, waitState } from './wait-table.ts'
import { moduleUrl, ProgramModule } from '../../os/workers/program-module.ts'

/** An exported function, which any thread can load. */
export interface ModuleAction {
  /** Must not use top-level `await`, since it is loaded while other threads are blocked. */
  readonly module: URL | string
  readonly name: string
}

/** Runs when all parties have arrived, before any continues. */
export type BarrierAction = (() => void) | ModuleAction

const actionHint = "Pass the action as { module: new URL('./work.ts', import.meta.url), name: 'report' }."

/** The options of a `Barrier`. */
export interface BarrierOptions extends NamedOptions {
  /**
   * Called once per phase by the last party to arrive, before any party continues. A plain function cannot be sent to
   * another thread.
   */
  readonly action?: BarrierAction
}

interface BarrierState extends PrimitiveState {
  readonly parties: number
  readonly action: BarrierAction | undefined
}

interface Arrival {
  readonly index: number
  readonly phase: number
  readonly isLast: boolean
  /** The barrier's action, which a party in another process learns only from here. */
  readonly action?: BarrierAction | undefined
}

/** Holds threads until all of its parties have arrived. */
export class Barrier extends Primitive {
  readonly #site: Site
  readonly #parties: number
  readonly #action: BarrierAction | undefined

  constructor(parties: number, options: BarrierOptions = {}) {
    const site = new Site('barrier', options, ['name', 'action'], () => newBarrier(parties, options))
    super('barrier', site)
    this.#site = site
    this.#parties = site.state?.parties ?? 0
    this.#action = site.state?.action
  }

  get parties(): number {
    return this.#site.remote === undefined ? this.#parties : this.#site.load(word.parties)
  }

  /** How many parties have arrived in this phase. */
  get arrived(): number {
    return this.#site.load() & arrivedMask
  }

  get isBroken(): boolean {
    return (this.#site.load() & brokenBit) !== 0
  }

  /**
   * Blocks until all parties have arrived. Returns this party's position in the order of arrival, from 0.
   * @throws CardumenError `barrier-broken`; if this call breaks the barrier: `timed-out`, `interrupted`, `deadlock`, or
   * what the action throws; `would-block`, `closed`
   */
  wait(options?: WaitOptions): number {
    checkWaitOptions(options)
    const { remote } = this.#site
    this.#site.assertMayBlock('wait')
    if (remote !== undefined) return this.#finish(remote.askBlocking('wait', undefined, options) as Arrival)
    const me = self()
    const { waiting, progress } = this.#waiting(me)
    try {
      block(me, waiting, options)
    } catch (error) {
      throw this.#brokenBy(error, progress.arrival, me)
    }
    return this.#finish(progress.arrival)
  }

  /** Like `wait`, but awaitable. */
  async waitAsync(options?: AsyncWaitOptions): Promise<number> {
    checkWaitOptions(options)
    const arrival = await (this.#site.remote?.ask('wait', undefined, options) ?? this.#arrive(self(), options))
    return this.#finish(arrival as Arrival)
  }

  /** Breaks the barrier: current and later waits fail with `barrier-broken` until `reset`. */
  abort(): void {
    const { remote } = this.#site
    if (remote === undefined) this.#abort(self())
    else remote.askNow('abort')
  }

  /** Makes the barrier usable again, with no arrivals. Current waits fail with `barrier-broken`. */
  reset(): void {
    const { remote, handle } = this.#site
    if (remote !== undefined) return void remote.askNow('reset')
    this.#site.assertOpen()
    resetPhases(handle.index, self())
  }

  override [pack](): Packed {
    if (typeof this.#action !== 'function') return super[pack]()
    const text = `${this.#site.text} cannot be sent to another thread, because its action is a function.`
    throw new CardumenError('cannot-travel', text, { hint: actionHint })
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'wait':
        return this.#arrive(party, options)
      case 'finish':
        return this.#endPhase(...finishOf(argument), party)
      case 'abort':
        return this.#abort(party)
      case 'reset':
        return this.reset()
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  async #arrive(party: number, options: AsyncWaitOptions | undefined): Promise<Arrival> {
    const { waiting, progress } = this.#waiting(party)
    try {
      await blockAsync(party, waiting, options)
    } catch (error) {
      throw this.#brokenBy(error, progress.arrival, party)
    }
    return progress.arrival
  }

  #waiting(party: number): { waiting: Waiting; progress: { arrival: Arrival } } {
    this.#site.assertOpen()
    const { words } = this.#site
    const slot = holdingSlot(party, this.#site.handle)
    const progress: { arrival: Arrival } = { arrival: { index: -1, phase: -1, isLast: false } }
    const attempt = (row: number): boolean => {
      if (progress.arrival.index !== -1) return this.#isOver(row, progress.arrival.phase)
      // From now on the barrier breaks if this party dies.
      Atomics.store(words, slot, 1)
      progress.arrival = this.#tryArrive(row)
      return progress.arrival.isLast
    }
    const more = { target: slot, brokenError: () => this.#broken() }
    return { waiting: this.#site.waiting(attempt, more), progress }
  }

  /** Returns index -1 if the last phase is complete but the next has not begun. */
  #tryArrive(row: number): Arrival {
    const { words, at } = this.#site
    for (;;) {
      const seen = Atomics.load(words, at)
      if ((seen & brokenBit) !== 0) throw this.#broken()
      const phase = phaseOf(seen)
      const index = seen & arrivedMask
      if (index === this.#parties) return { index: -1, phase, isLast: false }
      if (Atomics.compareExchange(words, at, seen, seen + 1) !== seen) continue
      // The thread that releases the others reads the phase from each wait row.
      Atomics.store(words, waitRow(row) + wait.mode, phase + 1)
      return { index, phase, isLast: index + 1 === this.#parties, action: this.#action }
    }
  }

  /** The phase can have ended before this wait was told. If the phase was broken, the wait was raised first. */
  #isOver(row: number, phase: number): boolean {
    const { words, at } = this.#site
    const hasChanged = phaseOf(Atomics.load(words, at)) !== phase
    const state = stateOfWait(row)
    return state === waitState.granted || (hasChanged && state !== waitState.raised)
  }

  /** Runs the action and ends the phase, if this party was the last to arrive. */
  #finish({ index, phase, isLast, action }: Arrival): number {
    if (!isLast) return index
    const { remote } = this.#site
    let isDone = false
    try {
      if (typeof action === 'function') action()
      else if (action !== undefined) ProgramModule.loadNow(String(action.module)).find(action.name)()
      isDone = true
    } finally {
      if (remote === undefined) this.#endPhase(phase, isDone, self())
      else remote.askNow('finish', { phase, isDone })
    }
    return index
  }

  #endPhase(phase: number, isDone: boolean, party: number): void {
    if (!isDone) breakPhase(this.#site.handle.index, phase, breaking.failed, party)
    else if (!openPhase(this.#site.handle.index, phase, this.#parties)) throw this.#broken()
  }

  #abort(party: number): void {
    this.#site.assertOpen()
    breakPhase(this.#site.handle.index, undefined, breaking.aborted, party)
  }

  /** Breaks the barrier if the failed party had already arrived. */
  #brokenBy(error: unknown, arrival: Arrival, party: number): unknown {
    if (arrival.index !== -1 && this.#site.isOpen)
      breakPhase(this.#site.handle.index, arrival.phase, breaking.gaveUp, party)
    return error
  }

  #broken(): CardumenError {
    const why = whyBroken(this.#site.handle.index)
    return new CardumenError('barrier-broken', `${this.#site.text} is broken: ${why}.`, {
      hint: 'Call reset() once all parties have noticed; then it can be used again.',
    })
  }
}

export const unpackBarrier: Unpack = (source) => new Barrier(1, existing(source))

function newBarrier(parties: number, { name, action }: BarrierOptions): BarrierState {
  checkCount('The number of parties', parties, 1, partiesMax - 2)
  const checked = action === undefined || typeof action === 'function' ? action : moduleActionOf(action)
  return { handle: newHandle('barrier', name, [0, parties]), parties, action: checked }
}

function finishOf(argument: unknown): [phase: number, isDone: boolean] {
  if (typeof argument === 'object' && argument !== null && 'phase' in argument && 'isDone' in argument)
    if (typeof argument.phase === 'number') return [argument.phase, argument.isDone === true]
  throw new CardumenError('input-refused', 'The end of a phase must have the fields "phase" and "isDone".')
}

/** Checks the action, and turns its URL into text so that it can be sent. */
function moduleActionOf(action: Partial<ModuleAction> | null): ModuleAction {
  const { module, name } = action ?? {}
  if (typeof name === 'string' && module !== undefined) return { module: moduleUrl(module), name }
  const text = 'The action of a barrier must be a function, or the URL of a module and the name of an export.'
  throw new CardumenError('option-invalid', text, { hint: actionHint })
}
