/**
 * The scenario `names`: members come and go, and enter and leave names all the time. At the end all members must have
 * the same information.
 *
 * During faults, a member's information may be outdated but never invented: every listed server did enter that name,
 * each member is listed once, and no older life is listed after a newer one. When all is calm, every member lists
 * exactly the existing members and servers, and a call by name reaches one of them.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { type Address, incarnationOf, memberOf } from '../../base/identifiers.ts'
import { text } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { Served } from '../../kernel/serving.ts'
import type { System } from '../../system/system.ts'
import { scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'

const names = ['fish', 'bird', 'beast'] as const
type Name = (typeof names)[number]

const Where = defineService('where', { ask: { output: text(200), idempotent: true } })

const timeoutMs = 2_000
/** Time after the last fault for the lease of a dead machine to end and for all members to be told. */
const agreedWithinMs = 30_000
/** The most names that one member serves at once. */
const servedMax = 4

/** Faults planted in the servers; `right` has none. */
export type NamesVariant = 'right' | 'forgets-to-leave' | 'wrong-address'

export const namesScenario = scenarioFactory(() => NamesRun, {
  name: 'names',
  about: 'names lead to servers that entered them, and after faults every member knows the same members and servers',
  members: 4,
  durationMs: 12_000,
})

interface Entered {
  readonly name: Name
  readonly served: Served
}

class NamesRun extends SystemRun<NamesVariant> {
  readonly #lives = new Map<System, Entered[]>()
  /** All names ever entered, as `name address`. */
  readonly #everEntered = new Set<string>()
  /** For each observing life, the newest incarnation of each member it has listed. */
  readonly #newest = new Map<System, Map<string, number>>()

  protected override program(system: System): void {
    this.#lives.set(system, [])
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 2, gapMsMax: 300 }, ({ member }) =>
      world.on(member, (system) => this.#operate(system)),
    )
    await this.#expectAgreement()
    await this.#expectReachable()
  }

  async #operate(system: System): Promise<void> {
    const kind = this.pick(['enter', 'enter', 'leave', 'look', 'look', 'call'])
    if (kind === 'enter') await this.#enter(system)
    else if (kind === 'leave') await this.#leave(system)
    else if (kind === 'look') this.#look(system)
    else await this.#call(system, this.pick(names))
    this.count(kind)
  }

  async #enter(system: System): Promise<void> {
    const entered = this.#lives.get(system) ?? []
    if (entered.length >= servedMax) return
    const name = this.pick(names)
    const { address } = system.internals.member
    this.#everEntered.add(`${name} ${address}`)
    const handlers = { ask: () => (this.variant === 'wrong-address' ? `${name} nobody#1` : `${name} ${address}`) }
    const served = await system.serve(Where, handlers, { name })
    entered.push({ name, served })
  }

  async #leave(system: System): Promise<void> {
    const entered = this.#lives.get(system) ?? []
    const [first] = entered.splice(this.world.random.below(Math.max(1, entered.length)), 1)
    if (first === undefined || this.variant === 'forgets-to-leave') return
    await first.served.close()
  }

  #look(system: System): void {
    const { world } = this
    for (const name of names) {
      for (const { address } of system.internals.member.servers(name)) {
        const isReal = this.#everEntered.has(`${name} ${address}`)
        world.expect(isReal, 'names', `${system.name} lists ${address} for ${name}, which never entered it`)
      }
    }
    const members = system.members().map((entry) => entry.address)
    const ids = new Set(members.map(memberOf))
    world.expect(ids.size === members.length, 'members', `${system.name} lists a member twice: ${members.join(', ')}`)
    const newest = this.#newest.getOrInsertComputed(system, () => new Map<string, number>())
    for (const address of members) this.#expectNewest(system, newest, address)
  }

  #expectNewest(system: System, newest: Map<string, number>, address: Address): void {
    const before = newest.get(memberOf(address)) ?? 0
    const text = `${system.name} lists ${address} after it had listed life ${before}`
    this.world.expect(incarnationOf(address) >= before, 'members', text)
    newest.set(memberOf(address), Math.max(before, incarnationOf(address)))
  }

  async #call(system: System, name: Name): Promise<void> {
    const answer = await system.open(Where, name).ask(undefined, { timeoutMs })
    const isReal = this.#everEntered.has(answer) && answer.startsWith(`${name} `)
    this.world.expect(isReal, 'names', `a call of ${name} by ${system.name} was answered by ${answer}`)
  }

  async #expectAgreement(): Promise<void> {
    const { world } = this
    const expected = this.#truth()
    const isAgreed = (): boolean => world.names.every((member) => knownTo(world.system(member)) === expected)
    try {
      await world.until(isAgreed, { withinMs: agreedWithinMs, what: 'agreement' })
      world.expect(true, 'agreement', '')
    } catch (error) {
      if (!isCardumenError(error, 'timed-out')) throw error
      const known = world.names.map((member) => `${member} knows ${knownTo(world.system(member))}`)
      world.expect(false, 'agreement', [`there is  ${expected}`, ...known].join('\n'))
    }
  }

  #truth(): string {
    const { world } = this
    const systems = world.names.map((member) => world.system(member))
    const servers = systems.flatMap((system) =>
      (this.#lives.get(system) ?? []).map(({ name }) => `${name} ${system.internals.member.address}`),
    )
    return described(
      systems.map((system) => system.internals.member.address),
      servers,
    )
  }

  async #expectReachable(): Promise<void> {
    const { world } = this
    for (const name of names) {
      if (world.system(world.names[0] ?? '').internals.member.servers(name).length === 0) continue
      for (const member of world.names)
        await this.expectSuccess(`a call from ${member} to ${name}`, () =>
          world.on(member, (system) => this.#call(system, name)),
        )
    }
  }
}

function knownTo({ internals: { member } }: System): string {
  const servers = names.flatMap((name) => member.servers(name).map(({ address }) => `${name} ${address}`))
  return described(
    member.members().map(({ address }) => address),
    servers,
  )
}

function described(members: readonly string[], servers: readonly string[]): string {
  return `members ${members.toSorted().join(', ')}; servers ${servers.toSorted().join(', ')}`
}
