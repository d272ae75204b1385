/**
 * A scenario of whole members. `simulate` makes one for its users, and Cardumen's own services are tested with them.
 *
 *   boot     every member joins and its program becomes ready; there are no faults yet
 *   work     the director acts while the script's faults happen, for about the plan's duration
 *   end      the director has returned; the run passes if no claim was broken
 *
 * If the director never returns, the run fails once no event is left, or at a limit in virtual time.
 */
import { CardumenError, isCardumenError, literalOf } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { keepStacksAside } from '../../base/error-stacks.ts'
import { isName } from '../../base/name.ts'
import { allFaultKinds, memberFaultKinds, needsHosts } from '../faults/check-script.ts'
import { type Layout, withHostKinds } from '../faults/host-layout.ts'
import { checkedNetwork } from '../faults/network-conditions.ts'
import { layoutOf, memberNames, type Plan, type Report, type Scenario, type Surroundings } from '../scenario.ts'
import type { Ending } from '../time/virtual-timeline.ts'
import { topologyOf } from '../topologies/topology.ts'
import { DirectedWorld, DirectorLog } from './directed-world.ts'
import { textOf } from './member-life.ts'
import { MemberWorld } from './member-world.ts'
import type { Director, ProductScenarioOptions, SimulationWorld } from './world.ts'

const membersDefault = 3
const membersMax = 64
const membersOnHostsMax = 500
const durationMsDefault = 10_000
/** Virtual time for all members to join and become ready, without faults. */
const bootMsMax = 60_000
/** Virtual time after the plan's duration by which the director must have returned. */
const overtimeMsMax = 600_000

/** @throws CardumenError `option-invalid`. */
export function memberScenario(options: ProductScenarioOptions, director: Director<SimulationWorld>): Scenario {
  const { members = membersDefault, name } = options
  const names = typeof members === 'number' ? undefined : checkedNames(members)
  const usual = typeof members === 'number' ? members : members.length
  const most = options.hosts === undefined ? membersMax : membersOnHostsMax
  if (!Number.isInteger(usual) || usual < 1 || usual > most)
    throw refused(`A simulated system has 1 to ${most} members, not ${literalOf(usual)}.`)
  if (typeof name !== 'string' || !/^[a-z0-9][a-z0-9-]{0,63}$/.test(name))
    throw refused(`"${excerptOf(name)}" is not a name for a simulation: use 1 to 64 characters of a-z, 0-9 and "-".`)
  if (typeof director !== 'function') throw refused('A simulation needs a function that acts on its world.')
  if (options.faultKinds !== undefined && !Array.isArray(options.faultKinds))
    throw refused('faultKinds must be a list of fault kinds.')
  const unknown = options.faultKinds?.find((kind) => !allFaultKinds.includes(kind))
  if (unknown !== undefined) throw refused(`There is no kind of fault "${excerptOf(unknown)}".`)
  if (options.program !== undefined && typeof options.program !== 'function')
    throw refused('The program of a simulated member must be a function.')
  const { membersMin = 1, reaches = [] } = options
  if (!Array.isArray(reaches)) throw refused('reaches must be a list of labels.')
  if (!Number.isInteger(membersMin) || membersMin < 1)
    throw refused(`membersMin must be a whole number from 1, not ${literalOf(membersMin)}.`)
  checkedNetwork(options.network)
  const placed = { ...(names !== undefined && { names }), layout: { hosts: options.hosts, sites: options.sites } }
  const { hasHosts } = layoutOf(placed, { members: usual })
  const ofHosts = options.faultKinds?.find(needsHosts)
  if (ofHosts !== undefined && !hasHosts) throw refused(`The fault "${ofHosts}" needs the option hosts.`)
  return {
    name,
    about: options.about ?? `the simulation "${name}"`,
    members: { min: Math.min(membersMin, usual), usual, max: names === undefined ? most : usual },
    ...placed,
    reaches,
    durationMs: options.durationMs ?? durationMsDefault,
    faultKinds: options.faultKinds ?? (hasHosts ? withHostKinds(memberFaultKinds) : memberFaultKinds),
    run: (plan, surroundings) =>
      new MemberRun(options, memberNames(plan.members, names), layoutOf(placed, plan), plan, surroundings).run(
        director,
      ),
  }
}

function checkedNames(names: readonly string[]): readonly string[] {
  const isNames = Array.isArray(names) && names.every((name) => typeof name === 'string')
  if (!isNames || new Set(names).size < names.length)
    throw refused('The members of a simulation must be a number, or a list of names that differ.')
  const wrong = names.find((name) => !isName(name))
  if (wrong !== undefined) throw refused(`"${excerptOf(wrong)}" is not a name for a member.`)
  return names
}

function refused(why: string): CardumenError {
  return new CardumenError('option-invalid', why)
}

class MemberRun {
  readonly #plan: Plan
  readonly #surroundings: Surroundings
  readonly #world: MemberWorld
  readonly #log = new DirectorLog()
  #isDirected = false

  constructor(
    options: ProductScenarioOptions,
    names: readonly string[],
    layout: Layout,
    plan: Plan,
    surroundings: Surroundings,
  ) {
    this.#plan = plan
    this.#surroundings = surroundings
    const network = checkedNetwork({ ...options.network, ...topologyOf(plan) })
    this.#world = new MemberWorld({ ...options, seed: plan.seed, names, layout, network, surroundings })
  }

  async run(director: Director<SimulationWorld>): Promise<Report> {
    this.#surroundings.guards?.forget()
    const giveStacksBack = keepStacksAside()
    const stopWatching = this.#surroundings.onStray?.((error, label) => this.#onStray(error, label))
    try {
      if (await this.#boot()) await this.#direct(director)
    } catch (error) {
      this.#onBroken(error)
    } finally {
      // Node reports unhandled rejections of the last event only after its promises have settled.
      if (stopWatching !== undefined) await new Promise<void>((resolve) => this.#surroundings.macrotask(resolve))
      stopWatching?.()
      giveStacksBack()
    }
    for (const error of this.#surroundings.guards?.touched ?? []) this.#world.violated('real-world', error.message)
    return this.#report()
  }

  #onStray(error: unknown, label: string | undefined): void {
    // The guards have recorded this error and report it with more detail.
    if (isCardumenError(error, 'real-world')) return
    this.#world.violated('program', `unhandled rejection in ${label ?? 'a member'}: ${textOf(error)}`)
  }

  #onBroken(error: unknown): void {
    if (isCardumenError(error, 'simulation-stuck'))
      this.#world.violated('stuck', `${error.message}\n${this.#describe()}`)
    else this.#world.violated('invariant', textOf(error))
  }

  async #boot(): Promise<boolean> {
    const { timeline } = this.#world
    this.#world.startAll()
    const isBroken = (): boolean => this.#hasTouched || this.#world.violations.length > 0
    const ending = await timeline.run({ isDone: () => this.#world.isWhole || isBroken(), untilMs: bootMsMax })
    if (ending === 'done') return !isBroken()
    this.#world.violated('progress', `the members did not become ready ${whyOf(ending)}\n${this.#world.describe()}`)
    return false
  }

  async #direct(director: Director<SimulationWorld>): Promise<void> {
    const { timeline } = this.#world
    const startedMs = timeline.nowMs
    this.#world.faults.schedule(this.#plan.faults, (atMs, run) => {
      if (Number.isFinite(atMs)) timeline.enter(startedMs + atMs, run)
    })
    const directed = new DirectedWorld(this.#world, this.#plan, this.#log)
    this.#isDirected = true
    let isOver = false
    timeline.enter(startedMs, () => {
      void this.#inside(async () => director(directed))
        .catch((error: unknown) => this.#onDirectorFailed(error))
        .finally(() => {
          isOver = true
        })
    })
    const untilMs = startedMs + this.#plan.durationMs + overtimeMsMax
    const ending = await timeline.run({ isDone: () => isOver || this.#hasTouched, untilMs })
    if (ending === 'done') return
    this.#world.violated('stuck', `the simulation never ended ${whyOf(ending)}\n${this.#describe()}`)
  }

  /** The run ends when a guard refuses something: what happens after that says nothing about the program. */
  get #hasTouched(): boolean {
    return (this.#surroundings.guards?.touched.length ?? 0) > 0
  }

  #onDirectorFailed(error: unknown): void {
    // The guards have recorded this error and report it with more detail.
    if (isCardumenError(error, 'real-world')) return
    this.#world.violated(isCardumenError(error) ? error.code : 'program', textOf(error))
  }

  #inside<Result>(run: () => Result): Result {
    const { guards } = this.#surroundings
    return guards === undefined ? run() : guards.run('the simulation', run)
  }

  #describe(): string {
    return `${this.#isDirected ? `${this.#log.describeWaits()}\n` : ''}${this.#world.describe()}`
  }

  #report(): Report {
    const { timeline, violations, faults, links, traffic } = this.#world
    for (const { events } of this.#log.histories) for (const event of events) timeline.note(JSON.stringify(event))
    for (const { claim } of violations) timeline.note(claim)
    return {
      violations: [...violations],
      virtualMs: timeline.nowMs,
      events: timeline.events,
      checked: this.#log.checked,
      asked: this.#log.operations + links.connections,
      ...(this.#log.reached.size > 0 && { reached: [...this.#log.reached] }),
      ...(traffic && { traffic }),
      faults: faults.counts,
      digest: timeline.digest,
    }
  }
}

function whyOf(ending: Ending): string {
  return ending === 'quiet' ? '(no event is left that could wake it):' : '(its virtual time ran out):'
}
