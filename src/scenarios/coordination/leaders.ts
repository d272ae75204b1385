/**
 * The scenario `leaders`: every member stands for one leadership and observes it. Clients add short candidacies with a
 * higher priority, and remove the name from the directory.
 *
 * A leader acts whenever its signal has not aborted. Terms may overlap only under faults that keep a member from noticing
 * the end of its lease in time; their tokens differ in any case.
 */
import type { Leader, Term } from '../../coordination/leaders/interface.ts'
import type { System } from '../../system/system.ts'
import { checkExclusion, type Tenure } from '../../simulator/checkers/check-exclusion.ts'
import type { Fault } from '../../simulator/faults/fault.ts'
import { abortAfter, scenarioFactory, persistently, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const path = '/leaders/reports'
const preferred = 'm2'
const actMs = 100
/** Longer than a lease, so that members which died unnoticed are gone. */
const settleMs = 15_000
const blinding: readonly Fault['kind'][] = ['pause', 'host-pause', 'slow', 'lease-expiry', 'clock-drift']

interface RecordedTerm extends Tenure {
  untilMs: number
}

export const leadersScenario = scenarioFactory(() => LeadersRun, {
  name: 'leaders',
  about: 'one member leads at a time, the highest priority wins, and observers agree',
  members: 3,
  membersMin: 2,
  hosts: 3,
  durationMs: 30_000,
})

class LeadersRun extends SystemRun {
  readonly #terms: RecordedTerm[] = []
  readonly #seen = new Map<System, Leader | undefined>()
  #hasBegun = false

  protected override program(system: System): void {
    if (!this.#hasBegun) return
    const priority = system.name === preferred ? 1 : 0
    void persistently(system, () => system.lead(path, { priority }, (term) => this.#work(system, term)))
    void persistently(system, () => this.#observe(system))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    this.#hasBegun = true
    for (const name of world.names) void world.on(name, (system) => this.program(system)).catch(tolerate)
    await this.runClients({ perMember: 1, gapMsMax: 5_000 }, ({ member }) =>
      world.on(member, (system) => this.#disturb(system)).catch(tolerate),
    )
    await world.calm()
    await world.sleep(settleMs)
    const acting = this.#terms.filter(({ untilMs }) => untilMs > world.nowMs - 2 * actMs)
    const names = acting.map(({ holder }) => holder).join()
    world.expect(names === preferred, 'progress', `after calm the leaders are [${names}], not ${preferred}`)
    for (const system of this.systems())
      world.expect(
        this.#seen.get(system)?.token === acting[0]?.token,
        'observers',
        `${system.name} sees another leader`,
      )
    const tokens = new Set(this.#terms.map(({ token }) => token))
    world.expect(tokens.size === this.#terms.length, 'tokens', 'two terms have the same token')
    const calmMs = world.nowMs
    await this.#cutOffLeader()
    const mayOverlap = world.faults.some(({ kind }) => blinding.includes(kind))
    if (!mayOverlap) this.count('exclusion checked')
    world.check(checkExclusion({ tenures: this.#terms.filter(({ untilMs }) => !mayOverlap || untilMs > calmMs) }))
  }

  /** Few drawn faults keep a leader from the engine for a whole lease. */
  async #cutOffLeader(): Promise<void> {
    const { world } = this
    const heal = world.inject({ kind: 'engine-unreachable', member: preferred, atMs: 0 })
    await world.sleep(settleMs)
    world.expect(this.#terms.at(-1)?.holder !== preferred, 'progress', 'a leader that is cut off was not replaced')
    heal()
  }

  async #disturb(system: System): Promise<void> {
    if (this.world.random.below(3) === 0) {
      await system.directory.remove(this.pick([path, '/leaders']))
      return this.count('name removed')
    }
    const { signal } = abortAfter(system, this.world.random.below(2_000))
    await system.lead(path, { signal, priority: this.pick([0, 2, 3]) }, (term) => this.#work(system, term))
  }

  async #work(system: System, { token, signal }: Term): Promise<void> {
    const { world } = this
    const term = { holder: system.name, token, fromMs: world.nowMs, untilMs: world.nowMs }
    this.#terms.push(term)
    // The last act comes after the signal, as it does for work that has to clean up.
    while (!signal.aborted) {
      await system.sleep(actMs)
      term.untilMs = world.nowMs
    }
  }

  async #observe(system: System): Promise<void> {
    let lastToken = 0
    for await (const leader of system.watchLeader(path)) {
      this.#seen.set(system, leader)
      const token = leader?.token ?? lastToken
      this.world.expect(token >= lastToken, 'observers', `${system.name} saw token ${token} after ${lastToken}`)
      lastToken = token
    }
  }
}
