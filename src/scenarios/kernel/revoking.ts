/**
 * The scenario `revoking`: capabilities are restricted, handed on and revoked, one branch or a whole generation at a
 * time, while their server moves, dies, is paused and restarts. The checks are:
 *
 * - No server accepts a capability after its revocation was acknowledged, nor one derived from it.
 * - No capability allows more than its restrictions, works after its expiry by the server's clock, or works for anyone
 *   but its holder.
 * - Every refusal has a true reason: parents and siblings of a revoked capability continue to work.
 *
 * At the end each capability is tried, both before and after the server has restarted.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { Capability, type Restriction } from '../../kernel/capabilities/capability.ts'
import { allRights, rights } from '../../kernel/capabilities/rights.ts'
import type { Served } from '../../kernel/serving.ts'
import type { System } from '../../system/system.ts'
import {
  allows,
  type Given,
  lineOf,
  Vault,
  VaultMemory,
  type VaultOperation,
  vaultOperations,
} from './revoking-service.ts'
import { scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const identity = 'vault'
const objects = [1, 2, 3] as const
const timeoutMs = 3_000
const serveGapMsMax = 1_200
/** The most capabilities in one run, because each is tried at the end. */
const givenMax = 20
const depthMax = 4
/** A time in the far future. A unique expiry gives each capability its own branch, and none of these expire. */
const farMs = 2 ** 42

export const revokingScenario = scenarioFactory(() => RevokingRun, {
  name: 'revoking',
  about: 'capabilities are restricted and revoked while their server moves, and no invalid one is accepted',
  members: 3,
  durationMs: 8_000,
})

class RevokingRun extends SystemRun {
  protected override readonly withinMs = 60_000
  readonly #memory = new VaultMemory((claim, text) => this.world.expect(false, claim, text))
  readonly #servings = new Map<System, Served>()
  readonly #given: Given[] = []
  /** For each object, the number of requested revocations of a generation whose outcome is unknown. */
  readonly #doubted = new Map<number, number>()
  #drawn = 0

  protected async direct(): Promise<void> {
    const { world } = this
    for (const object of objects) await this.expectSuccess(`making object ${object}`, () => this.#renew(object))
    const serving = this.#keepServing()
    const working = this.workUntilCalm({ perMember: 2, gapMsMax: 150 }, ({ member }) => this.#operate(member))
    await Promise.all([working, serving])
    await this.#tryAll()
    for (const system of this.#present()) {
      world.crash(system.name)
      await world.restart(system.name)
      this.count('restarted')
    }
    await this.#tryAll()
    const { accepted } = this.#memory
    world.expect(accepted > 0, 'progress', 'no call was accepted in the whole run')
  }

  /** Serves the vault if no member does, and moves it from time to time. */
  async #keepServing(): Promise<void> {
    const { world } = this
    for (;;) {
      await world.sleep(serveGapMsMax * world.random.next())
      if (world.nowMs >= world.durationMs) return
      const [present] = this.#present()
      await this.#move(present, this.pick(world.names)).catch(tolerate)
    }
  }

  async #move(from: System | undefined, target: string): Promise<void> {
    if (from?.name === target || !this.world.isUp(target)) return
    if (from !== undefined) {
      const served = this.#servings.get(from)
      this.#servings.delete(from)
      await this.world.on(from.name, () => served?.close())
      this.count('moved')
    }
    await this.#serve(target)
  }

  async #serve(member: string): Promise<void> {
    await this.world.on(member, async (system) => {
      if (this.#servings.has(system)) return
      this.#servings.set(system, await system.serve(Vault, this.#memory.handlersAt(system), { identity }))
    })
  }

  /** The lives that serve, as far as they know. */
  #present(): readonly System[] {
    return this.systems().filter((system) => this.#servings.has(system))
  }

  /** Ends a generation at the server itself, whatever was requested before, and starts a line in the new one. */
  async #renew(object: number): Promise<void> {
    if (this.#present().length === 0) await this.#serve(this.pick(this.world.names))
    const [server] = this.#present()
    const served = server && this.#servings.get(server)
    if (server === undefined || served === undefined) return
    await this.#endGeneration(object, () =>
      this.world.on(server.name, async () => {
        await served.revokeAll(object)
        return served.capabilityFor(object)
      }),
    )
  }

  /** @param end - resolves to the first capability of the next generation. */
  async #endGeneration(object: number, end: () => Promise<Capability>): Promise<void> {
    this.#ask(this.#given.filter((given) => given.object === object))
    const doubted = this.#doubted.get(object) ?? 0
    this.#doubted.set(object, doubted + 1)
    const settled = (): void => void this.#doubted.set(object, (this.#doubted.get(object) ?? 1) - 1)
    try {
      const fresh = await end()
      settled()
      this.#beginLine(fresh, object)
    } catch (error) {
      if (isCardumenError(error) && error.executed === 'no') settled()
      throw error
    }
  }

  #beginLine(capability: Capability, object: number): void {
    const { generation } = Capability.partsOf(capability)
    const before = this.#memory.generations.get(object) ?? 0
    this.#memory.generations.set(object, Math.max(before, generation))
    this.#add({
      capability,
      object,
      generation,
      parent: undefined,
      rights: allRights,
      operations: vaultOperations,
      expiresAtMs: Number.POSITIVE_INFINITY,
      holder: undefined,
      // A revocation requested earlier may still be in transit.
      revoked: (this.#doubted.get(object) ?? 0) === 0 ? 'no' : 'asked',
    })
  }

  #add(given: Given): void {
    this.#given.push(this.#memory.add(given))
  }

  async #operate(member: string): Promise<void> {
    const kind = this.pick(['use', 'use', 'use', 'use', 'use', 'narrow', 'narrow', 'revoke', 'renew'])
    switch (kind) {
      case 'use':
        return this.#use(member, this.pick(this.#given), this.pick(vaultOperations)).then(() => undefined)
      case 'narrow':
        return this.#narrow(member)
      case 'revoke':
        return this.#revoke(member)
      case 'renew':
        return this.#revokeAll(member)
    }
  }

  /** Uses a capability; returns `accepted` or the code of the error. */
  async #use(member: string, given: Given, operation: VaultOperation): Promise<string> {
    try {
      await this.world.on(member, (system) => system.open(Vault, given.capability)[operation](undefined, { timeoutMs }))
      this.count('accepted')
      return 'accepted'
    } catch (error) {
      if (!isCardumenError(error)) throw error
      this.count(error.code)
      this.#checkRefusal(member, given, operation, error)
      return error.code
    }
  }

  #checkRefusal(member: string, given: Given, operation: VaultOperation, { code }: CardumenError): void {
    const isJust: Readonly<Partial<Record<string, () => boolean>>> = {
      'capability-refused': () => given.holder !== undefined,
      'capability-revoked': () => this.#memory.isRevoked(given) !== 'no',
      'capability-expired': () => given.expiresAtMs < farMs,
      'right-missing': () => !allows(given, operation),
      'handler-failed': () => false,
    }
    const text = `${operation} of ${member} with ${String(given.capability)} was refused as ${code}, which is not true`
    this.world.expect(isJust[code]?.() ?? true, 'just', text)
  }

  async #narrow(member: string): Promise<void> {
    const parent = this.pick(this.#given)
    if (this.#given.length >= givenMax || lineOf(parent).length > depthMax) return
    await this.world.on(member, (system) => {
      const kind = this.pick(['rights', 'operations', 'expiry', 'holder', 'nothing'])
      const operation = this.pick(vaultOperations)
      const expiresAtMs = farMs + ++this.#drawn
      const narrower = (restriction: Restriction, known: Partial<Given>): void =>
        this.#add({
          ...parent,
          ...known,
          parent,
          revoked: 'no',
          capability: parent.capability.restrict(restriction).restrict({ expiresAtMs }),
        })
      this.count(`narrowed ${kind}`)
      switch (kind) {
        case 'rights': {
          const bits = (operation === 'look' ? rights.read : rights.modify) | rights.admin
          return narrower({ rights: bits }, { rights: (parent.rights & bits) >>> 0 })
        }
        case 'operations': {
          const operations = parent.operations.filter((each) => each === operation)
          return narrower({ operations: [operation, 'std.revoke'] }, { operations })
        }
        case 'expiry': {
          const expiresAtMs = Math.floor(system.clock.wallMs() + this.world.random.next() * 4_000)
          return narrower({ expiresAtMs }, { expiresAtMs: Math.min(parent.expiresAtMs, expiresAtMs) })
        }
        case 'holder': {
          const own = system.members().find(({ address }) => address === system.internals.member.address)
          if (parent.holder !== undefined || own === undefined) return
          return narrower({ holder: own.publicKey }, { holder: own.address })
        }
        case 'nothing':
          return narrower({}, {})
      }
    })
  }

  /**
   * Revokes a capability, either with the capability it was derived from, or with the right to administer and the name
   * of its branch.
   */
  async #revoke(member: string): Promise<void> {
    const given = this.pick(this.#given)
    const { parent, capability, object } = given
    if (parent === undefined) return
    const isByName = this.world.random.below(2) === 0
    const [shown = parent] = isByName
      ? this.#given.filter((each) => isWhole(each) && each.object === object).slice(-1)
      : []
    this.#ask([given])
    await this.world.on(member, (system) =>
      system.revoke(shown.capability, { branch: isByName ? capability.branch : capability }),
    )
    given.revoked = 'acknowledged'
    this.count(isByName ? 'revoked by name' : 'revoked')
  }

  /**
   * Revokes a whole generation remotely, with the first capability of a line. If an earlier attempt has an unknown
   * outcome, does it at the server.
   */
  async #revokeAll(member: string): Promise<void> {
    if (this.world.random.below(3) > 0) return
    const object = this.pick(objects)
    const [whole] = this.#given.filter((each) => isWhole(each) && each.object === object).slice(-1)
    if (whole === undefined) return
    if (whole.revoked !== 'no') return this.#renew(object)
    await this.#endGeneration(object, () => this.world.on(member, (system) => system.revoke(whole.capability)))
    this.count('generation revoked')
  }

  /**
   * Marks capabilities as possibly revoked: a revocation may take effect as soon as it is requested, and may be lost
   * until it is acknowledged.
   */
  #ask(asked: readonly Given[]): void {
    for (const given of asked) if (given.revoked === 'no') given.revoked = 'asked'
  }

  /** Tries every capability when all is calm; each must allow exactly what it says. */
  async #tryAll(): Promise<void> {
    const { world } = this
    await this.expectSuccess('serving the identity', async () => {
      if (this.#present().length === 0) await this.#serve(this.pick(world.names))
    })
    for (const given of this.#given)
      for (const operation of vaultOperations)
        await this.expectSuccess(`an answer to ${String(given.capability)}`, () => this.#tryOne(given, operation))
  }

  async #tryOne(given: Given, operation: VaultOperation): Promise<void> {
    const { world } = this
    const [server] = this.#present()
    const wallMs = server?.clock.wallMs() ?? 0
    const outcome = await this.#use(this.pick(world.names), given, operation)
    const expected = this.#expectedOf(given, operation, wallMs)
    if (!decisive.has(outcome)) throw new CardumenError('try-again', `The answer was ${outcome}.`)
    const isRight = expected === undefined || expected === outcome || given.holder !== undefined
    world.expect(isRight, 'tried', `${operation} with ${String(given.capability)}: ${outcome}, not ${expected}`)
  }

  /** Returns the expected result, or undefined if it cannot be known. */
  #expectedOf(given: Given, operation: VaultOperation, wallMs: number): string | undefined {
    const revoked = this.#memory.isRevoked(given)
    if (revoked === 'asked') return undefined
    if (revoked === 'acknowledged') return 'capability-revoked'
    if (given.expiresAtMs <= wallMs) return 'capability-expired'
    // The capability may expire during the call.
    if (given.expiresAtMs < wallMs + timeoutMs) return undefined
    return allows(given, operation) ? 'accepted' : 'right-missing'
  }
}

/** The results that are the server's decision on a capability; all others are failures on the way. */
const decisive: ReadonlySet<string> = new Set([
  'accepted',
  'capability-refused',
  'capability-revoked',
  'capability-expired',
  'right-missing',
])

function isWhole({ parent }: Given): boolean {
  return parent === undefined
}
