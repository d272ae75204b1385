/**
 * The scenario `hosts`: members on hosts and sites that are switched off, paused and cut off, with an engine that loses
 * its quorum.
 *
 * Every member serves `where`, and serves the kept identity `office` whenever no other does. While the faults last,
 * clients keep the office busy and compete for names in the directory. Afterwards the director causes faults one at a
 * time, because what must continue can only be demanded when nothing else is wrong.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { text, wholeNumber } from '../../kernel/schemas.ts'
import { type CallContext, defineService } from '../../kernel/service.ts'
import type { System } from '../../system/system.ts'
import { checkOwnership, type Ownership } from '../../simulator/checkers/check-ownership.ts'
import { hostFaultKinds } from '../../simulator/faults/fault.ts'
import { scenarioFactory, persistently, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const Where = defineService('where', { host: { output: text(64), idempotent: true } })
/** Works for so many milliseconds, and returns the number of its shift. */
const Office = defineService('office', { work: { input: wholeNumber(), output: wholeNumber() } })

const leaseTtlMs = 10_000
const timeoutMs = 2_000
const applyRetryDelayMs = 300
/** Time for links to be made again after a fault. */
const settleMs = 8_000

/** A member's time in the office, up to the last moment at which it is known to have acted there. */
interface Term extends Ownership {
  untilMs: number
}

export const hostsScenario = scenarioFactory(() => HostsRun, {
  name: 'hosts',
  about: 'when hosts, sites and the quorum fail, nothing forks, calls continue, and everything recovers',
  members: 5,
  membersMin: 2,
  hosts: 3,
  sites: 2,
  durationMs: 40_000,
  faultKinds: [...hostFaultKinds, 'crash', 'loss', 'break', 'clock-offset', 'clock-jump', 'engine-slow'],
})

class HostsRun extends SystemRun {
  readonly #terms: Term[] = []
  readonly #shifts: { readonly term: Term; readonly endedMs: number }[] = []
  readonly #capabilities = new Map<string, Capability>()
  /** The version with which each name was acknowledged. */
  readonly #entered = new Map<string, number>()
  #hasBegun = false

  protected override async program(system: System): Promise<void> {
    const served = await persistently(system, () =>
      system.serve(Where, { host: () => hostOf(system) }, { name: 'where' }),
    )
    if (served !== undefined) this.#capabilities.set(system.name, served.capability)
    void persistently(system, () => this.#takeOffice(system))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    this.#hasBegun = true
    await Promise.all([
      this.runClients({ perMember: 2, gapMsMax: 2_000 }, ({ member }) => this.#visit(member).catch(tolerate)),
      this.runClients({ perMember: 1, gapMsMax: 3_000 }, ({ member }) => this.#enter(member).catch(tolerate)),
    ])
    await world.calm()
    await world.sleep(settleMs)
    await world.calm()
    await this.#checkNearness()
    await this.#loseQuorum()
    await (world.random.next() < 0.5 ? this.#switchOff() : this.#cutOffOwner())
    await this.#checkRecovery()
    world.check(checkOwnership(this.#terms))
  }

  async #takeOffice(system: System): Promise<void> {
    while (!this.#hasBegun || system.internals.member.servers('office').length > 0)
      await system.sleep(applyRetryDelayMs)
    const term = { object: 'the office', owner: system.internals.member.address, fromMs: 0, untilMs: 0 }
    const work = (ms: number, context: CallContext): Promise<number> => this.#work(system, term, ms, context)
    const served = await system.serve(Office, { work }, { name: 'office', identity: 'office' })
    // After a pause, the answer to a claim can be older than the end of the lease.
    while (!served.isOurs()) await system.sleep(applyRetryDelayMs)
    term.fromMs = term.untilMs = this.world.nowMs
    if (this.#terms.push(term) > 1) this.count('taken over')
  }

  /** A handler acts as the owner when it begins, as long as its signal has not aborted, and if its result is used. */
  async #work(system: System, term: Term, ms: number, { signal }: CallContext): Promise<number> {
    const { world } = this
    term.untilMs = world.nowMs
    await system.sleep(ms)
    // No signal can abort while the host stands still.
    const mayBeLate = world.faults.some((fault) => fault.kind === 'pause' && fault.member === system.name)
    if (!signal.aborted && !mayBeLate) term.untilMs = world.nowMs
    return this.#shifts.push({ term, endedMs: world.nowMs }) - 1
  }

  async #visit(member: string, ms: number = this.pick([0, 0, 500, 4_000])): Promise<void> {
    const number = await this.world.on(member, (system) => system.open(Office).work(ms, { timeoutMs: 20_000 }))
    const shift = this.#shifts[number]
    if (shift !== undefined) shift.term.untilMs = Math.max(shift.term.untilMs, shift.endedMs)
    this.count('worked')
  }

  /** Clients that act at about the same time ask for the same name. */
  async #enter(member: string): Promise<void> {
    const name = `/n${Math.floor(this.world.nowMs / 3_000)}`
    const version = await this.world.on(member, ({ directory }) => directory.enter(name, directory.capability))
    this.world.expect(!this.#entered.has(name), 'no-fork', `${member} has entered ${name} a second time`)
    this.#entered.set(name, version)
    this.count('entered')
  }

  async #checkNearness(): Promise<void> {
    for (const name of this.world.names) {
      const host = await this.world.on(name, (system) => system.open(Where).host())
      const own = hostOf(this.world.system(name))
      this.world.expect(host === own, 'near-first', `a call of ${name} on ${own} went to ${host}`)
    }
  }

  async #loseQuorum(): Promise<void> {
    const { world } = this
    const regain = world.inject({ kind: 'engine-no-quorum', atMs: 0 })
    await world.sleep(this.pick([0, leaseTtlMs]))
    const caller = this.pick(world.names)
    const targets = ['where', this.pick([...this.#capabilities.values()])]
    for (const target of targets) {
      const outcome = await this.#outcomeOn(caller, (system) =>
        system.open(Where, target).host(undefined, { timeoutMs }),
      )
      world.expect(
        outcome === 'answered',
        'calls-continue',
        `without a quorum, a call of ${caller} ended as ${outcome}`,
      )
    }
    const outcomes = await Promise.all([
      this.#outcomeOn(caller, (system) => system.directory.lookup('/n0', { timeoutMs })),
      this.#outcomeOn(caller, (system) => system.open(Where, 'nowhere').host(undefined, { timeoutMs })),
    ])
    for (const outcome of outcomes) {
      const isClear = outcome === 'timed-out' || outcome === 'engine-failed'
      world.expect(isClear, 'clear-error', `without a quorum, a look-up of ${caller} ended as ${outcome}`)
    }
    regain()
  }

  async #outcomeOn(member: string, run: (system: System) => Promise<unknown>): Promise<string> {
    const { world } = this
    const startedMs = world.nowMs
    const outcome = await world.on(member, run).then(
      () => 'answered',
      (error: unknown) => (isCardumenError(error) ? error.code : String(error)),
    )
    const tookMs = world.nowMs - startedMs
    world.expect(tookMs < 1.1 * timeoutMs, 'deadline', `a call of ${member} with ${timeoutMs} ms took ${tookMs} ms`)
    return outcome
  }

  /** The host stays off, so that only the end of its leases can tell the others. */
  async #switchOff(): Promise<void> {
    const { world } = this
    const lostHost = hostOf(this.pick(this.systems()))
    if (lostHost === hostOf(world.system('m1'))) return
    world.inject({ kind: 'host-off', place: lostHost, atMs: 0 })
    await world.sleep(leaseTtlMs + 1_000)
    for (const system of this.systems()) {
      const isListed = system.members().some(({ host }) => host === lostHost)
      world.expect(!isListed, 'death-noticed', `${system.name} still lists members of ${lostHost}`)
    }
    this.count('switched off')
  }

  /** The owner calls itself, since all members that still have the engine stop listening to it. */
  async #cutOffOwner(): Promise<void> {
    const { world } = this
    await world.sleep(timeoutMs)
    const owner = this.systems().find(({ internals: { member } }) => member.address === this.#terms.at(-1)?.owner)
    if (owner === undefined) return
    const heal = world.inject({ kind: 'host-cut', place: hostOf(owner), cuts: this.pick(['engine', 'all']), atMs: 0 })
    const visit = async (): Promise<void> => {
      await world.sleep(world.random.below(1.2 * leaseTtlMs))
      await this.#visit(owner.name, world.random.below(leaseTtlMs)).catch(tolerate)
    }
    await Promise.all(Array.from({ length: 10 }, visit))
    heal()
    await world.sleep(timeoutMs)
    await world.calm()
    this.count('owner cut off')
  }

  async #checkRecovery(): Promise<void> {
    for (const { name } of this.systems()) await this.expectSuccess(`a visit of ${name}`, () => this.#visit(name))
    for (const [name, version] of this.#entered) {
      const found = await this.expectAnywhere(`a look-up of ${name}`, (system) => system.directory.lookup(name))
      this.world.expect(found?.version === version, 'no-fork', `${name} has version ${found?.version}, not ${version}`)
    }
  }
}

function hostOf(system: System): string {
  return system.members().find(({ id }) => id === system.name)?.host ?? ''
}
